//! Error messages and exit codes of commands.

use serde_json::json;
use tests::demo::Demo;

use super::operator::{Operator, two_nodes};

#[test]
fn failing_commands_suggest_a_fix_and_set_the_right_exit_code() {
    let demo = two_nodes();
    demo.deploy(json!({"service": "figlet", "image": "bramble/figlet:latest"}));
    let operator = Operator::new();
    let (portal, password) = (&demo.portal, &demo.password);
    operator.write_file(
        "bad.yaml",
        "provider:\n  name: openfaas\nfunctions:\n  a:\n    image: x\n   b: y\n",
    );
    operator.write_file(
        "open.yaml",
        "provider:\n  name: openfaas\nfunctions:\n  a:\n    image: ${x\n",
    );
    operator.write_file(
        "none.yaml",
        "provider:\n  name: openfaas\nfunctions:\n  a:\n    lang: go\n",
    );

    // These commands run before signing in.
    let rows: &[(&str, i32, &str)] = &[
        ("nodes -g GATEWAY", 4, "run `bramble login -g http://127.0.0.1:"),
        ("functions -g GATEWAY", 4, "Not signed in to http://127.0.0.1:"),
        ("deploy -g GATEWAY --image x --name y", 4, "bramble login"),
        (
            "invoke figlt -g GATEWAY --body x",
            5,
            "Function figlt was not found",
        ),
        ("login -g GATEWAY", 2, "--password-stdin"),
        (
            "login -g GATEWAY --password wrong",
            4,
            "Incorrect user name or password",
        ),
        ("login -g GATEWAY --password wrong", 4, "can see a password"),
        (
            "nodes -g http://127.0.0.1:1",
            3,
            "Check that the node is switched on",
        ),
        ("nodes -g http://nowhere.invalid", 3, "Check the host name"),
        ("nodes -g ftp://x", 2, "must start with http"),
        ("nodes --nonsense", 2, "unexpected argument"),
        ("fly", 2, "unrecognized subcommand"),
    ];
    let check = |rows: &[(&str, i32, &str)]| {
        for (line, code, message) in rows {
            let line = line.replace("GATEWAY", portal);
            let result = operator.run(&line);
            assert_eq!(result.code, *code, "bramble {line}: {result:?}");
            assert!(result.err.contains(message), "bramble {line}: {result:?}");
            assert!(!result.err.contains(password.as_str()), "{result:?}");
        }
    };
    check(rows);

    operator.log_in(&demo);
    check(&[
        ("describe figlte", 5, "Did you mean figlet?"),
        ("why figlte", 5, "Did you mean figlet?"),
        ("scale figlte 2", 5, "Did you mean figlet?"),
        ("remove figlte", 5, "Did you mean figlet?"),
        ("logs figlte --tail=false", 5, "Did you mean figlet?"),
        ("invoke figlte --body x", 5, "Did you mean figlet?"),
        ("describe other", 5, "Run `bramble functions`"),
        ("describe 'no name'", 2, "invalid function name"),
        ("calls show 999", 5, "queued call 999 not found"),
        ("invoke figlet --file missing", 5, "file missing does not exist"),
        ("invoke figlet -H nonsense --body x", 2, "Name: value"),
        ("invoke figlet -m 'NO METHOD'", 2, "not a valid HTTP method"),
        ("deploy", 2, "this folder has no stack.yaml"),
        ("deploy -f missing.yaml", 5, "file missing.yaml does not exist"),
        ("deploy -f bad.yaml", 2, "line 6"),
        ("deploy -f open.yaml", 2, "line 5"),
        ("deploy -f none.yaml", 2, "a has no image"),
        ("deploy -f none.yaml --filter z*", 5, "the file contains a"),
        ("deploy -f none.yaml --filter a --regex a", 2, "not both"),
        ("deploy -f GATEWAY/nothing.yaml", 5, "nothing.yaml was not found"),
        ("deploy --image x", 2, "--name"),
        (
            "deploy --image bramble/env:latest --name x --memory-limit lots",
            1,
            "limits.memory",
        ),
        (
            "deploy --image bramble/env:latest --name x -e novalue",
            2,
            "NAME=VALUE",
        ),
        (
            "deploy --image bramble/env:latest --name x --secret nobody-made-it",
            1,
            "nobody-made-it",
        ),
        (
            "deploy --image bramble/figlet:latest --name figlet --update=false",
            1,
            "figlet",
        ),
        (
            "deploy --image bramble/env:latest --name big --memory-request 900Gi --wait --timeout 2",
            1,
            "big is not ready",
        ),
        ("logs figlet --since soon", 2, "30s, 5m or 1h"),
        ("store inspect figlte", 5, "Did you mean figlet?"),
        ("store deploy nothing-like-it", 5, "`bramble store list`"),
        ("store deploy figlet --platform s390x", 5, "not for s390x"),
        (
            "store list --url GATEWAY/healthz",
            1,
            "not a valid function store",
        ),
        (
            "secret update nobody-made-it --from-literal x",
            5,
            "Secret nobody-made-it was not found",
        ),
        (
            "secret remove nobody-made-it",
            5,
            "Secret nobody-made-it was not found",
        ),
        ("secret create big/name --from-literal x", 1, "name"),
    ]);
    let created = operator.run("secret create twice --from-literal x");
    assert!(
        created.code == 0 && created.err.contains("can see a secret"),
        "{created:?}"
    );
    check(&[("secret create twice --from-literal x", 1, "twice")]);

    // A function's error response is printed and results in exit code 1.
    let deployed = operator.run_with_input(
        &[
            "deploy",
            "--image",
            "bramble/sh:latest",
            "--name",
            "fails",
            "--fprocess",
            "false",
            "--wait",
        ],
        "",
    );
    assert_eq!(deployed.code, 0, "{deployed:?}");
    let result = operator.run("invoke fails --body x");
    assert_eq!(result.code, 1, "{result:?}");
    assert!(result.err.contains("fails returned 500"), "{result:?}");

    // Invalidate the saved login, as if the demo had restarted with a different password.
    let file = operator.home.path().join("logins/config.yml");
    let saved = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, saved.replace("token: ", "token: eDp5 # ")).unwrap();
    check(&[("nodes", 4, "no longer accepts the saved login")]);
}

#[test]
fn commands_warn_about_stale_data_after_loss_of_quorum() {
    let demo = Demo::builder().nodes(3).controllers(3).engine("process").start();
    let operator = Operator::new();
    operator.log_in(&demo);
    let unplugged = &demo.node_names()[..2];
    unplugged.iter().for_each(|node| demo.plug("unplug", node));
    let shown = demo.wait("the warning", || {
        let result = operator.run("nodes");
        result.err.contains("Too many Pis are offline").then_some(result)
    });
    assert_eq!((shown.code, shown.err.lines().count()), (0, 1), "{shown:?}");
    let (advice, age) = ("Plug one of the Pis back in. Missing: ", "This information is ");
    assert!(shown.err.contains(advice) && shown.err.contains(age), "{shown:?}");
    assert_eq!(shown.out.matches(" down ").count(), 2, "{shown:?}");
    let refused = operator.run("sleep 30m");
    assert_eq!(refused.code, 1, "{refused:?}");
    assert!(
        refused.err.contains("Plug one of the Pis back in. Missing: "),
        "{refused:?}"
    );
}
