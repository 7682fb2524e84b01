//! A Docker that answers every request, but whose runtime never creates a container.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt as _,
};

use serde_json::{Value, json};
use tests::{demo::STEP_TIMEOUT, rack::Rack};

use crate::memory::lab::{image, may_sleep};

const BROKEN: usize = 1;

/// Stands in for runc. Creating a container hangs for as long as the file `hang` exists beside it.
const RUNTIME: &str = r#"#!/bin/sh
case " $* " in *" create "*) while [ -e "${0%/*}/hang" ]; do sleep 0.5; done ;; esac
exec runc "$@"
"#;

#[test]
fn work_leaves_a_pi_whose_starts_hang_and_returns_after_its_repair() {
    let folder = tempfile::tempdir().unwrap();
    let (runtime, hang) = (folder.path().join("runtime"), folder.path().join("hang"));
    fs::write(&runtime, RUNTIME).unwrap();
    fs::set_permissions(&runtime, Permissions::from_mode(0o755)).unwrap();
    let Some(mut rack) = Rack::new(2) else { return };
    rack.pis[BROKEN].docker_options = vec![
        format!("--add-runtime=faulty={}", runtime.display()),
        "--default-runtime=faulty".to_owned(),
    ];
    rack.start_all();
    let client = rack.lan.hosts[0].client().with_timeout(STEP_TIMEOUT);
    let serving_node = |name: &str| {
        let response = client.get(&format!("/function/{name}"));
        assert_eq!(response.status, 200, "{name}: {}", response.text());
        response.header("x-bramble-node").to_owned()
    };
    let wait_for_problem = |is_listed: bool| {
        rack.wait("the problem list to reflect Docker's state", || {
            let problems = rack.send("GET", "/api/v1/problems", &Value::Null).text();
            (problems.contains("starts no containers") == is_listed)
                .then_some(())
                .ok_or(problems)
        });
    };
    let pinned = |name: &str| {
        let mut function = image(name);
        function["constraints"] = json!([format!("node={}", rack.name(BROKEN))]);
        function
    };
    rack.change("POST", "/system/functions", &pinned("earlier"));
    rack.wait("a response", || client.get("/function/earlier").status == 200);

    fs::write(&hang, "").unwrap();
    let names = ["a", "b", "c", "d", "e", "f"];
    for (number, name) in names.into_iter().enumerate() {
        let function = if number < 3 {
            image(name)
        } else {
            may_sleep(image(name))
        };
        rack.change("POST", "/system/functions", &function);
    }
    wait_for_problem(true);
    for name in names {
        assert_eq!(serving_node(name), rack.name(0));
    }
    assert_eq!(serving_node("earlier"), rack.name(BROKEN), "running work stays");

    fs::remove_file(&hang).unwrap();
    wait_for_problem(false);
    rack.change("POST", "/system/functions", &pinned("later"));
    assert_eq!(serving_node("later"), rack.name(BROKEN));
}
