//! Writing and deploying a function with only the `bramble` command.

use super::operator::{Operator, two_nodes};
use crate::engines::packages::{file, set_index, wheel};

#[test]
fn a_function_is_written_deployed_and_changed_without_docker() {
    let demo = two_nodes();
    let operator = Operator::new();
    operator.logs_in(&demo);
    assert!(operator.succeeds("new --list").contains("python3-http"));
    let out = operator.succeeds("new loud --lang shell");
    assert!(
        out.contains("loud/handler.sh") && out.contains("stack.yaml"),
        "{out}"
    );
    let taken = operator.does("new loud --lang shell");
    assert!(
        taken.code == 1 && taken.err.contains("choose another name"),
        "{taken:?}"
    );

    let out = operator.succeeds("up");
    for said in [
        "Deploying loud as source code",
        "Deploying: loud.",
        "loud is ready after",
    ] {
        assert!(out.contains(said), "no {said:?} in\n{out}");
    }
    assert_eq!(operator.type_in(&["invoke", "loud"], "hello").out, "HELLO");

    // The existing replica runs each new version as soon as `up` reports that it is ready.
    for (script, answer) in [("rev", "olleh"), ("cat nothing || wc -c", "5")] {
        operator.file("loud/handler.sh", script);
        operator.succeeds("up loud");
        let done = operator.type_in(&["invoke", "loud"], "hello");
        assert!(done.out.contains(answer), "{script}: {done:?}");
    }
    demo.wait("its complaint in the log", || {
        let log = operator.succeeds("logs loud --tail=false");
        log.contains("cat: nothing").then_some(())
    });

    // `configuration.copy` adds shared files to the function's folder.
    for folder in ["project/common", "project/cc"] {
        std::fs::create_dir_all(operator.home.path().join(folder)).unwrap();
    }
    operator.file("project/common/util.py", "GREETING = 'hello from common'\n");
    operator.file(
        "project/cc/handler.py",
        "from .common import util\ndef handle(event, context):\n    return util.GREETING\n",
    );
    operator.file(
        "project/stack.yaml",
        "provider: {name: openfaas}\nconfiguration: {copy: [./common]}\n\
         functions: {cc: {lang: python3-http, handler: ./cc}}\n",
    );
    assert!(operator.succeeds("up project").contains("as source code"));
    assert_eq!(operator.type_in(&["invoke", "cc"], "").out, "hello from common");

    // Without a stack file, no template applies. Setting `lang` selects one, and the command reports the change.
    std::fs::create_dir(operator.home.path().join("classic")).unwrap();
    operator.file(
        "classic/handler.py",
        "def handle(req):\n    print('Hello ' + req)\n",
    );
    operator.succeeds("up classic");
    assert_eq!(operator.type_in(&["invoke", "classic"], "Ada").out, "");
    operator.file(
        "classic.yaml",
        "provider: {name: openfaas}\nfunctions: {classic: {lang: python3, handler: ./classic}}\n",
    );
    let done = operator.does("up classic.yaml");
    assert!(
        done.code == 0 && done.err.contains("conventions of the template python3"),
        "{done:?}"
    );
    demo.wait("the classic response", || {
        (operator.type_in(&["invoke", "classic"], "Ada").out == "Hello Ada\n").then_some(())
    });
}

#[test]
fn data_files_are_deployed_together_with_packages() {
    let demo = two_nodes();
    set_index(&demo, &[]);
    let uploaded = demo.client().send(
        "PUT",
        &format!("/api/v1/packages/wheels/{}", file("dice")),
        wheel("dice", ""),
    );
    assert_eq!(uploaded.status, 204, "{}", uploaded.text());
    let operator = Operator::new();
    operator.logs_in(&demo);
    let folder = operator.home.path().join("quiz");
    std::fs::create_dir_all(folder.join("my data")).unwrap();
    operator.file(
        "quiz/handler.py",
        "import dice\nprint(dice.NAME, len(open('my data/größe.csv').read()))\n",
    );
    operator.file("quiz/my data/größe.csv", &"1,2\n".repeat(750_000));

    operator.file("quiz/requirements.txt", "dice=1.0\n");
    let typo = operator.does("up quiz");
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
    assert_eq!(operator.type_in(&["invoke", "quiz"], "").out, "dice 3000000\n");
    assert!(!operator.succeeds("up quiz").contains("Uploading"));

    operator.file(
        "old.yaml",
        "provider: {name: openfaas}\nfunctions: {old: {lang: python, handler: ./quiz}}\n",
    );
    let done = operator.does("up old.yaml");
    let notice = api::functions::templates::outdated_notice("python").unwrap();
    assert!(done.code == 0 && done.err.contains(&notice), "{done:?}");
}

#[test]
fn an_invalid_project_is_rejected_before_anything_is_sent() {
    let operator = Operator::new();
    operator.file("notes.txt", "");
    operator.file(
        "stack.yaml",
        "provider:\n  name: openfaas\nfunctions:\n  a:\n    lang: ruby\n    handler: .\n",
    );
    std::fs::create_dir(operator.home.path().join("empty")).unwrap();
    operator.file(
        "outside.yaml",
        "provider: {name: openfaas}\nconfiguration: {copy: [../common]}\nfunctions: {a: {lang: shell, handler: empty}}\n",
    );
    for (line, code, words) in [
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
        let done = operator.does(line);
        assert_eq!(done.code, code, "bramble {line}: {done:?}");
        assert!(done.err.contains(words), "bramble {line}: {done:?}");
    }
}
