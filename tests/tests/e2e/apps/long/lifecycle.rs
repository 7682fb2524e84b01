//! Tests starting an app's services.

use std::{fs, process::Command};

use serde_json::{Value, json};
use tests::apps::Bramble;

use crate::apps::{FILES, Operator, start_with_operator};

const SHARED: &str = "services:
  writer:
    image: debian-tools:test
    command: sh -c 'echo run >>/d/runs'
    volumes: [files:/d]
  reader:
    image: debian-tools:test
    command: [sleep, infinity]
    stop_signal: SIGKILL
    volumes: ['files:/d:ro', '/srv/media:/media:ro']
    depends_on:
      writer: {condition: service_completed_successfully}
volumes:
  files:
";

#[test]
fn apps_start_again_after_removal_or_exit() {
    let Some((bramble, operator)) = start_with_operator() else {
        return;
    };
    // This step comes first, because it waits until Docker has no volumes.
    volume_mounted_read_only_keeps_its_data_after_app_removal(&bramble, &operator);
    exited_service_is_not_reported_as_running_and_can_be_restarted(&bramble, &operator);
}

fn volume_mounted_read_only_keeps_its_data_after_app_removal(bramble: &Bramble, operator: &Operator) {
    operator.write_file("compose.yaml", SHARED);
    for runs in ["1", "2"] {
        operator.succeeds("app up --name files");
        assert_eq!(bramble.exec("files", "wc -l </d/runs"), runs);
        assert_eq!(
            bramble.exec("files", "touch /d/new /media/new 2>&1 | grep -c Read-only"),
            "2"
        );
        operator.succeeds("app remove files");
        bramble.wait("Docker's volumes to be removed", || {
            bramble.engine(0).docker(&["volume", "ls", "-q"]) == Ok(String::new())
        });
    }
}

fn exited_service_is_not_reported_as_running_and_can_be_restarted(bramble: &Bramble, operator: &Operator) {
    let command =
        "sh -c 'cd /data; until [ -s code ]; do sleep 0.2; done; read code <code; rm code; exit $$code'";
    operator.write_file("compose.yaml", &FILES.replace("[sleep, infinity]", command));
    operator.succeeds("app up --name exits");
    for (code, status, command) in [
        ("0", "stopped", "app start exits"),
        ("0", "stopped", "app up --name exits"),
        ("3", "failing", "app start exits"),
    ] {
        fs::write(bramble.copies("exits")[0].1.join("volumes/data/code"), code).unwrap();
        bramble.wait_for_status("exits", status);
        assert!(operator.succeeds(command).contains("is running"));
        assert_eq!(
            bramble.containers("exits").len(),
            1,
            "{command} after code {code}"
        );
    }
}

/// Docker finishes creating a network even if a new deployment has cancelled the request, and repeats it.
#[test]
fn app_starts_despite_a_duplicate_docker_network() {
    let Some((bramble, operator)) = start_with_operator() else {
        return;
    };
    operator.write_file("compose.yaml", FILES);
    operator.succeeds("app up --name files");
    let engine = bramble.engine(0);
    let list = || {
        engine
            .docker(&[
                "network",
                "ls",
                "--filter=name=bramble-app-",
                "--format={{.Name}}",
            ])
            .unwrap()
    };
    let name = list();
    let original: Value =
        serde_json::from_str(&engine.docker(&["network", "inspect", &name]).unwrap()).unwrap();
    // The docker command refuses to create a duplicate, and so does the API from Docker 25 on.
    let duplicate = json!({"Name": name, "Labels": original[0]["Labels"]}).to_string();
    let socket = engine.address().trim_start_matches("unix://");
    let mut curl = Command::new("curl");
    curl.args([
        "--unix-socket",
        socket,
        "--json",
        &duplicate,
        "http://localhost/networks/create",
    ]);
    assert!(curl.output().unwrap().status.success());

    operator.write_file("compose.yaml", &FILES.replace("infinity", "1d"));
    operator.succeeds("app up --name files");
    assert_eq!(list(), name);
}
