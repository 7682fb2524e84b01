//! Writing and deploying a function with only the `bramble` command.

use std::process::Command;

use tests::demo::Demo;

use super::operator::{Operator, two_nodes};
use crate::engines::packages::{set_index, wheel, wheel_file_name};

#[test]
fn data_files_are_deployed_together_with_packages() {
    let demo = two_nodes();
    set_index(&demo, &[]);
    let uploaded = demo.client().send(
        "PUT",
        &format!("/api/v1/packages/wheels/{}", wheel_file_name("dice")),
        wheel("dice", ""),
    );
    assert_eq!(uploaded.status, 204, "{}", uploaded.text());
    let operator = Operator::new();
    operator.log_in(&demo);
    let folder = operator.home.path().join("quiz");
    std::fs::create_dir_all(folder.join("my data")).unwrap();
    operator.write_file(
        "quiz/handler.py",
        "import dice\nprint(dice.NAME, len(open('my data/größe.csv').read()))\n",
    );
    operator.write_file("quiz/my data/größe.csv", &"1,2\n".repeat(750_000));

    operator.write_file("quiz/requirements.txt", "dice=1.0\n");
    let typo = operator.run("up quiz");
    assert!(
        typo.code == 2 && typo.err.contains("cowsay==6.1") && !typo.err.contains("Internet"),
        "{typo:?}"
    );

    std::fs::write(folder.join("requirements.txt"), b"# W\xfcrfel\ndice\n").unwrap();
    assert!(
        operator
            .succeeds("up quiz")
            .contains("Uploading: my data/größe.csv")
    );
    assert_eq!(
        operator.run_with_input(&["invoke", "quiz"], "").out,
        "dice 3000000\n"
    );
    assert!(!operator.succeeds("up quiz").contains("Uploading"));

    operator.write_file(
        "old.yaml",
        "provider: {name: openfaas}\nfunctions: {old: {lang: python, handler: ./quiz}}\n",
    );
    let result = operator.run("up old.yaml");
    let notice = api::functions::templates::outdated_notice("python").unwrap();
    assert!(result.code == 0 && result.err.contains(&notice), "{result:?}");
}

#[test]
fn invalid_project_is_rejected_before_contacting_the_bramble() {
    let operator = Operator::new();
    operator.write_file("notes.txt", "");
    operator.write_file(
        "stack.yaml",
        "provider:\n  name: openfaas\nfunctions:\n  a:\n    lang: ruby\n    handler: .\n",
    );
    std::fs::create_dir(operator.home.path().join("empty")).unwrap();
    operator.write_file(
        "outside.yaml",
        "provider: {name: openfaas}\nconfiguration: {copy: [../common]}\nfunctions: {a: {lang: shell, handler: empty}}\n",
    );
    for (line, code, message) in [
        ("up outside.yaml", 2, "`../common` is not inside the project"),
        ("up", 5, "a: template ruby was not found"),
        ("up empty", 5, "nothing to deploy in"),
        ("up empty --filter a", 2, "this folder has none"),
        ("up nowhere", 5, "nowhere"),
        ("up notes.txt", 2, "is not a stack file"),
        ("new", 2, "--lang"),
        ("new dice --lang cobol", 2, "python3-http"),
        ("new Dice --lang node", 2, "lowercase letters"),
    ] {
        let result = operator.run(line);
        assert_eq!(result.code, code, "bramble {line}: {result:?}");
        assert!(result.err.contains(message), "bramble {line}: {result:?}");
    }
}

/// Deploys a folder with a token and a built `dist/`, and follows the command's advice.
fn files_that_git_ignores_are_left_out_but_never_withdrawn(demo: &Demo, operator: &Operator) {
    let folder = operator.home.path().join("site");
    std::fs::create_dir_all(folder.join("dist")).unwrap();
    for file in ["handler.sh", "token.txt", "forced.key", "dist/app.js", ".env"] {
        operator.write_file(&format!("site/{file}"), "true");
    }
    operator.write_file("site/.gitignore", "token.txt\n*.key\n");
    for arguments in [&["init", "--quiet"][..], &["add", "--force", "forced.key"]] {
        let git = Command::new("git").args(arguments).current_dir(&folder).status();
        assert!(git.unwrap().success());
    }
    let deployed = || {
        let source = demo
            .client()
            .get("/api/v1/functions/openfaas-fn/site/source")
            .json();
        Vec::from_iter(source["files"].as_object().unwrap().keys().cloned())
    };
    let result = operator.run("up site");
    assert!(
        result.code == 0
            && result.err.contains("Git ignores: token.txt\n")
            && result.err.contains(": .env\n"),
        "{result:?}"
    );
    assert_eq!(deployed(), ["dist/app.js", "forced.key", "handler.sh"]);

    operator.write_file("site/.gitignore", "token.txt\n*.key\ndist/\n");
    let result = operator.run("up site");
    assert!(
        result.code == 1
            && result
                .err
                .contains("lose files that Git ignores: dist/\nTo keep sending them"),
        "{result:?}"
    );
    assert_eq!(deployed(), ["dist/app.js", "forced.key", "handler.sh"]);

    operator.write_file("site/.dockerignore", "token.txt\n*.key\n");
    let result = operator.run("up site");
    assert!(
        result.code == 0 && result.err.contains(".dockerignore lists: forced.key, token.txt"),
        "{result:?}"
    );
    assert_eq!(deployed(), ["dist/app.js", "handler.sh"]);

    std::fs::remove_file(folder.join(".dockerignore")).unwrap();
    operator.write_file("site/.gitignore", "*\n");
    let result = operator.run("up site");
    assert!(
        result.code == 2 && result.err.contains("Git ignores the handler"),
        "{result:?}"
    );
}

mod smoke {
    use super::*;

    #[test]
    fn up_command_deploys_and_updates_source_code_without_docker() {
        let demo = two_nodes();
        let operator = Operator::new();
        operator.log_in(&demo);
        assert!(operator.succeeds("new --list").contains("python3-http"));
        let out = operator.succeeds("new loud --lang shell");
        assert!(
            out.contains("loud/handler.sh") && out.contains("stack.yaml"),
            "{out}"
        );
        let taken = operator.run("new loud --lang shell");
        assert!(
            taken.code == 1 && taken.err.contains("choose another name"),
            "{taken:?}"
        );

        let out = operator.succeeds("up");
        for expected in [
            "Deploying loud as source code",
            "Deploying: loud.",
            "loud is ready after",
        ] {
            assert!(out.contains(expected), "no {expected:?} in\n{out}");
        }
        assert_eq!(operator.run_with_input(&["invoke", "loud"], "hello").out, "HELLO");

        // As soon as `bramble up` reports that the function is ready, the existing replica must be running the new version.
        for (script, expected) in [("rev", "olleh"), ("cat nothing || wc -c", "5")] {
            operator.write_file("loud/handler.sh", script);
            operator.succeeds("up loud");
            let result = operator.run_with_input(&["invoke", "loud"], "hello");
            assert!(result.out.contains(expected), "{script}: {result:?}");
        }
        demo.wait("the error in the log", || {
            let log = operator.succeeds("logs loud --tail=false");
            log.contains("cat: nothing").then_some(())
        });

        // `configuration.copy` adds shared files to the function's folder.
        for folder in ["project/common", "project/cc"] {
            std::fs::create_dir_all(operator.home.path().join(folder)).unwrap();
        }
        operator.write_file("project/common/util.py", "GREETING = 'hello from common'\n");
        operator.write_file(
            "project/cc/handler.py",
            "from .common import util\ndef handle(event, context):\n    return util.GREETING\n",
        );
        operator.write_file(
            "project/stack.yaml",
            "provider: {name: openfaas}\nconfiguration: {copy: [./common]}\n\
         functions: {cc: {lang: python3-http, handler: ./cc}}\n",
        );
        assert!(operator.succeeds("up project").contains("as source code"));
        assert_eq!(
            operator.run_with_input(&["invoke", "cc"], "").out,
            "hello from common"
        );

        // Without a stack file, the function has no handler template. Setting `lang` selects a template, and the command
        // reports that change.
        std::fs::create_dir(operator.home.path().join("classic")).unwrap();
        operator.write_file(
            "classic/handler.py",
            "def handle(req):\n    print('Hello ' + req)\n",
        );
        operator.succeeds("up classic");
        assert_eq!(operator.run_with_input(&["invoke", "classic"], "Ada").out, "");
        operator.write_file(
            "classic.yaml",
            "provider: {name: openfaas}\nfunctions: {classic: {lang: python3, handler: ./classic}}\n",
        );
        let result = operator.run("up classic.yaml");
        assert!(
            result.code == 0 && result.err.contains("conventions of the template python3"),
            "{result:?}"
        );
        demo.wait("the classic response", || {
            (operator.run_with_input(&["invoke", "classic"], "Ada").out == "Hello Ada\n").then_some(())
        });

        files_that_git_ignores_are_left_out_but_never_withdrawn(&demo, &operator);
    }
}
