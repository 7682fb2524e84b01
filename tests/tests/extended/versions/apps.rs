//! Tests that an app deployed by an older release survives while the Pis are updated one at a time.

use serde_json::{Value, json};
use tests::{apps::Bramble, demo::program, hosts::Lan};

use super::{Release, release, released};

const FILE: &str = "/api/v1/apps/diary/file?path=/data/entries";

/// Deploys an app that runs as a non-root user, and waits until it runs with the given `EDITION` value.
fn deploy(bramble: &Bramble, edition: &str) {
    let compose = format!(
        "services:
  diary:
    image: debian-tools:test
    command: [sleep, 1d]
    user: '1000'
    stop_signal: SIGKILL
    environment: [EDITION={edition}]
    volumes: [./data:/data]
"
    );
    let request = json!({"compose": compose, "node": bramble.name(1)});
    bramble.change("PUT", "/api/v1/apps/diary", &request);
    bramble.wait(&format!("the {edition} edition"), || {
        let (host, id) = bramble.containers("diary").pop()?;
        let running = bramble
            .engine(host)
            .docker(&["exec", &id, "sh", "-c", "echo $EDITION"]);
        (running.ok()? == edition).then_some(())
    });
}

fn update(bramble: &mut Bramble, host: usize) {
    let host = &mut bramble.lan.hosts[host];
    host.shut_down();
    host.program = program();
    host.power_on();
}

fn write(bramble: &Bramble, entry: &str) {
    bramble.wait_for_status("diary", "running");
    bramble.exec("diary", &format!("echo {entry} >>/data/entries"));
}

#[test]
fn an_app_keeps_its_data_while_the_pis_are_updated() {
    if release() < Release::V0_7 {
        println!("omitted: this release has no apps");
        return;
    }
    let Some(mut lan) = Lan::create() else { return };
    lan.add(2, "");
    for host in &mut lan.hosts {
        host.program = released();
    }
    let mut bramble = Bramble::start_on(lan, |_| {}).unwrap();
    bramble.push("tools");
    deploy(&bramble, "first");
    write(&bramble, "released");
    let containers = bramble.containers("diary");

    update(&mut bramble, 0);
    write(&bramble, "new-leader");
    assert_eq!(bramble.containers("diary"), containers);
    let response = bramble.lan.hosts[0].client().get(FILE).text();
    if release() < Release::V0_8 {
        assert!(response.contains("need version 0.8"), "{response}");
    } else {
        assert_eq!(response, "released\nnew-leader\n");
    }
    deploy(&bramble, "second");
    write(&bramble, "edited");
    for (host, entry) in [(0, "moved"), (1, "moved-back")] {
        bramble.move_to("diary", host);
        write(&bramble, entry);
    }

    update(&mut bramble, 1);
    deploy(&bramble, "third");
    write(&bramble, "updated");
    assert_eq!(
        bramble.send("GET", FILE, &Value::Null).text(),
        "released\nnew-leader\nedited\nmoved\nmoved-back\nupdated\n"
    );
}
