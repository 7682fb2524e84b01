//! Updating an app, and rolling it back.

use serde_json::Value;
use tests::apps::Bramble;

use super::start_with_operator;

/// An app that appends its version to a file in its volume on every start. Version 3 and later exit immediately.
const SITE: &str = "services:
  web:
    image: site:latest
    command: [sh, -c, 'echo started $$VERSION; echo $$VERSION >>/data/versions; test $$VERSION -lt 3 && exec sleep 1d']
    stop_signal: SIGKILL
    volumes: [data:/data]
volumes:
  data:
";

/// Makes `site:latest` refer to a new image on the first host.
fn release(bramble: &Bramble, version: u32) {
    let docker = |arguments: &[&str]| bramble.engine(0).docker(arguments).unwrap();
    let container = docker(&["create", "debian-tools:test"]);
    let change = format!("--change=ENV VERSION={version}");
    docker(&["commit", &change, &container, "site:latest"]);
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
    let newer = retained_volumes(&bramble);
    assert_eq!(newer.len(), 1, "{newer:?}");
    let folder = format!("site-{}", newer[0]["id"].as_str().unwrap());
    let copies = bramble.copies("site");
    let (_, newer) = copies.iter().find(|(_, copy)| copy.ends_with(&folder)).unwrap();
    let written = std::fs::read_to_string(newer.join("volumes/data/versions"));
    assert_eq!(written.unwrap(), "1\n2\n3\n4\n");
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
}
