//! Updating an app, and rolling it back.

use serde_json::Value;
use tests::apps::Bramble;

use super::{Operator, start_with_operator};

/// An app that appends its version to a file in its volume on every start. Version 3 and later exit immediately,
/// with code 0.
const SITE: &str = "services:
  web:
    image: site:latest
    command: [sh, -c, 'echo started $$VERSION; echo $$VERSION >>/data/versions; test $$VERSION -ge 3 || exec sleep 1d']
    stop_signal: SIGKILL
    volumes: [data:/data]
volumes:
  data:
";

/// Makes `site:latest` and `site:VERSION` refer to a new image on the first host.
fn release(bramble: &Bramble, version: u32) {
    let docker = |arguments: &[&str]| bramble.engine(0).docker(arguments).unwrap();
    let container = docker(&["create", "debian-tools:test"]);
    let change = format!("--change=ENV VERSION={version}");
    docker(&["commit", &change, &container, "site:latest"]);
    docker(&["tag", "site:latest", &format!("site:{version}")]);
    docker(&["rm", &container]);
}

fn versions(bramble: &Bramble) -> String {
    bramble.wait_for_status("site", "running");
    bramble.exec("site", "echo $VERSION: $(uniq /data/versions)")
}

fn retained_volumes(bramble: &Bramble) -> Vec<Value> {
    let apps = bramble.send("GET", "/api/v1/apps", &Value::Null).json();
    apps["kept"].as_array().unwrap().clone()
}

fn any_copy_can_be_used_and_the_switch_undone(bramble: &Bramble, operator: &Operator) {
    let copies = retained_volumes(bramble);
    let ids = Vec::from_iter(copies.iter().map(|copy| copy["id"].as_str().unwrap()));
    let [newer, oldest] = ids[..] else {
        panic!("{copies:?}")
    };
    operator.succeeds(&format!("app cp {newer}:data/versions newer"));
    let written = std::fs::read_to_string(operator.home.path().join("newer"));
    assert_eq!(written.unwrap(), "1\n2\n3\n4\n");
    let list = operator.succeeds("app copies site");
    assert_eq!(list.matches("site:latest (").count(), 2, "{list}");

    let used = operator.run(&format!("app use-copy site {oldest}"));
    assert_eq!(used.code, 0, "{used:?}");
    assert_eq!(versions(bramble), "1: 1");
    let undo = used.err.split('`').find_map(|part| part.strip_prefix("bramble "));
    operator.succeeds(undo.unwrap());
    assert_eq!(versions(bramble), "2: 1 2");
}

fn deletions_are_confirmed_on_a_terminal(bramble: &Bramble, operator: &Operator) {
    let copies = retained_volumes(bramble);
    let delete = format!("app volumes --delete {}", copies[0]["id"].as_str().unwrap());
    for line in [delete.as_str(), "app remove site --volumes"] {
        let (code, shown) = operator.answers(line, "no");
        assert!(code == 1 && shown.contains("permanently"), "{shown}");
    }
    assert_eq!(versions(bramble), "2: 1 2");
    assert_eq!(operator.answers(&delete, "yes").0, 0);
    assert_eq!(retained_volumes(bramble).len(), copies.len() - 1);
}

fn a_removed_apps_data_is_copied_before_another_image_uses_it(bramble: &Bramble, operator: &Operator) {
    operator.succeeds("app remove site");
    release(bramble, 0);
    // An update that cannot begin does not bring the app back.
    let request = serde_json::json!({"compose": SITE, "give_up": ["none"]});
    assert_eq!(bramble.send("PUT", "/api/v1/apps/site", &request).status, 409);
    assert_eq!(bramble.send("GET", "/api/v1/apps/site", &Value::Null).status, 404);
    bramble
        .engine(0)
        .docker(&["tag", "debian-tools:test", "setup:latest"])
        .unwrap();
    let setup = "services:\n  setup: {image: 'setup:latest', pull_policy: never, command: 'true'}";
    operator.write_file("compose.yaml", &SITE.replace("services:", setup));
    // The new service exits too, but it is not a long-running one.
    operator.succeeds("app up --name site");
    assert_eq!(versions(bramble), "0: 1 2 0");
    assert_eq!(retained_volumes(bramble).len(), 2);
}

fn a_terminal_asks_about_half_an_update_and_offers_the_matching_copy(bramble: &Bramble, operator: &Operator) {
    bramble.engine(0).docker(&["rmi", "setup:latest"]).unwrap();
    bramble
        .engine(0)
        .docker(&["tag", "site:2", "site:latest"])
        .unwrap();
    let (code, shown) = operator.answers("app update site", "no");
    assert!(code == 1 && shown.contains("only these services"), "{shown}");
    // A script does not start the earlier image on the current data.
    let refused = operator.run("app update site");
    assert!(
        refused.code == 1 && refused.err.contains("add --yes"),
        "{refused:?}"
    );
    assert_eq!(versions(bramble), "0: 1 2 0");
    let (code, shown) = operator.answers("app update site", "yes\ncopy");
    assert!(code == 0 && shown.contains("To undo this"), "{shown}");
    assert_eq!(versions(bramble), "2: 1 2");
}

mod long {
    use serde_json::json;

    use super::{
        super::{
            deploy,
            long::{DESCRIBE, FILL},
            post, start,
        },
        *,
    };

    #[test]
    fn update_and_rollback_survive_a_power_cut_at_each_step() {
        // The app's node is also the leader, so each power cut interrupts both the app and the leader.
        let Some(mut bramble) = start(1) else { return };
        bramble.push("tools");
        release(&bramble, 1);
        deploy(&bramble, "site", SITE, 0);
        bramble.exec("site", FILL);
        let content = bramble.exec("site", DESCRIBE);
        release(&bramble, 2);
        let cut_power = |bramble: &mut Bramble| {
            bramble.lan.hosts[0].cut_power();
            bramble.lan.hosts[0].restore_power();
        };
        let cases = [
            ("accepted", "accepted"),
            ("stopped", "stopped"),
            ("copying", "switched"),
            ("copied", "accepted"),
            ("switched", "stopped"),
        ];
        for (in_update, in_rollback) in cases {
            for (route, step, expected) in
                [("update", in_update, "2: 1 2"), ("rollback", in_rollback, "1: 1")]
            {
                let (copies, containers) = (bramble.copies("site"), bramble.containers("site"));
                match route {
                    "update" => bramble.change("POST", "/api/v1/apps/site/update", &json!({})),
                    _ => post(&bramble, "/api/v1/apps/site/rollback"),
                }
                bramble.wait(step, || {
                    let new = bramble
                        .copies("site")
                        .into_iter()
                        .find(|copy| !copies.contains(copy));
                    let new = new.map(|(_, path)| path);
                    match step {
                        "accepted" => true,
                        "stopped" => bramble.containers("site") != containers,
                        "copying" => new.is_some_and(|path| path.join("volumes").exists()),
                        "copied" => new.is_some_and(|path| path.extension().is_none_or(|end| end != "part")),
                        _ => bramble.app("site")["updates"]["progress"].is_null(),
                    }
                });
                cut_power(&mut bramble);
                assert_eq!(versions(&bramble), expected, "{route}, {step}");
                assert_eq!(bramble.exec("site", DESCRIBE), content, "{route}, {step}");
                assert_eq!(
                    (bramble.copies("site").len(), retained_volumes(&bramble).len()),
                    (2, 1),
                    "{route}, {step}"
                );
            }
            let path = format!(
                "/api/v1/app-volumes/{}",
                retained_volumes(&bramble)[0]["id"].as_str().unwrap()
            );
            bramble.change("DELETE", &path, &Value::Null);
            bramble.wait("the newer data to be deleted", || {
                bramble.copies("site").len() == 1
            });
        }
    }

    #[test]
    fn two_failed_updates_are_undone_by_one_rollback() {
        let Some((bramble, operator)) = start_with_operator() else {
            return;
        };
        let up = |compose: &str| {
            operator.write_file("compose.yaml", compose);
            let result = operator.run("app up --name site --no-wait");
            assert_eq!(result.code, 0, "{result:?}");
            result.err
        };
        release(&bramble, 1);
        let pinned = SITE.replace("    stop_signal", "    pull_policy: missing\n    stop_signal");
        up(&pinned);
        assert_eq!(versions(&bramble), "1: 1");
        assert!(operator.succeeds("app update site").contains("is up to date"));
        assert!(
            operator
                .run("app rollback site")
                .err
                .contains("has no earlier version")
        );

        release(&bramble, 2);
        assert!(!up(&pinned).contains("changes from"));
        assert!(
            operator
                .succeeds("app update site --check")
                .contains("site:latest (")
        );
        assert_eq!(versions(&bramble), "1: 1");
        assert!(operator.succeeds("app update site").contains("is running"));
        assert_eq!(versions(&bramble), "2: 1 2");
        assert!(operator.succeeds("app volumes").contains("for rollback"));

        release(&bramble, 3);
        assert!(up(SITE).contains("Service web changes from site:latest ("));
        bramble.wait_for_status("site", "failing");
        release(&bramble, 4);
        let failed = operator.run("app update site --no-copy");
        assert!(
            failed.code != 0 && failed.err.contains("app rollback site"),
            "{failed:?}"
        );
        let logs = |options: &str| {
            let logs = operator.succeeds(&format!("app logs site{options}"));
            String::from_iter(logs.lines().filter_map(|line| line.split("started ").nth(1)))
        };
        assert_eq!([logs(""), logs(" web --tail 2")], ["1234", "34"]);

        operator.succeeds("app rollback site");
        assert_eq!(versions(&bramble), "2: 1 2");
        let project = bramble.send("GET", "/api/v1/apps/site/project", &Value::Null);
        assert_eq!(project.json()["compose"], pinned);
        any_copy_can_be_used_and_the_switch_undone(&bramble, &operator);
        deletions_are_confirmed_on_a_terminal(&bramble, &operator);
        a_removed_apps_data_is_copied_before_another_image_uses_it(&bramble, &operator);
        a_terminal_asks_about_half_an_update_and_offers_the_matching_copy(&bramble, &operator);
    }
}
