//! Tests that an app deployed by an earlier release survives while the Pis are updated one at a time.

use std::{fs, net::TcpStream, path::PathBuf, thread, time::Duration};

use serde_json::{Value, json};
use tests::{apps::Bramble, demo::program, hosts::Lan};

use super::{released, too_old};

const FILE: &str = "/api/v1/apps/diary/file?path=/data/entries";

/// Deploys an app that runs as a non-root user, and waits until it runs with the given `EDITION` value.
fn deploy(bramble: &Bramble, edition: &str) {
    deploy_image(bramble, edition, "debian-tools:test");
}

fn deploy_image(bramble: &Bramble, edition: &str, image: &str) {
    let compose = format!(
        "services:
  diary:
    image: {image}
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

fn earlier_copies(bramble: &Bramble) -> Vec<Value> {
    let copies = bramble.app("diary")["updates"]["copies"].take();
    serde_json::from_value(copies).unwrap()
}

/// Switches to an earlier copy, and returns its entries.
fn use_copy(bramble: &Bramble, copy: &Value) -> String {
    let path = format!("/api/v1/app-volumes/{}/use", copy["id"].as_str().unwrap());
    bramble.change("POST", &path, &Value::Null);
    bramble.wait("the switch", || {
        bramble.app("diary")["updates"]["progress"].is_null()
    });
    bramble.wait_for_status("diary", "running");
    bramble.send("GET", FILE, &Value::Null).text()
}

/// Updates the app twice on the second Pi, which runs the previous release, and returns to the older of the two copies.
fn released_pi_keeps_earlier_copies(bramble: &mut Bramble) {
    let entries = bramble.send("GET", FILE, &Value::Null).text();
    // Both Pis have the image, but only the one that received the upload knows its name.
    let (host, running) = bramble.containers("diary").pop().unwrap();
    let inspect = ["inspect", "--format={{.Image}}", &running];
    let image = bramble.engine(host).docker(&inspect).unwrap();
    for tag in ["diary:1", "diary:2"] {
        let docker = |arguments: &[&str]| bramble.engine(0).docker(arguments).unwrap();
        let container = docker(&["create", &image]);
        docker(&["commit", &format!("--change=ENV TAG={tag}"), &container, tag]);
        deploy_image(bramble, tag, tag);
        write(bramble, tag);
        bramble.wait("the update's trial to end", || {
            bramble.app("diary")["updates"]["on_trial"] != true
        });
    }
    bramble.lan.hosts[1].shut_down();
    bramble.lan.hosts[1].power_on();
    let copies = bramble.wait("two measured and usable copies", || {
        let is_ready = |copy: &Value| copy["bytes"].is_u64() && copy["cannot_use"].is_null();
        Some(earlier_copies(bramble)).filter(|copies| copies.len() == 2 && copies.iter().all(is_ready))
    });
    assert_eq!(use_copy(bramble, &copies[1]), entries);
    assert_eq!(
        (earlier_copies(bramble).len(), bramble.copies("diary").len()),
        (2, 3)
    );
}

#[test]
fn an_app_keeps_its_data_while_the_pis_are_updated() {
    let Some(mut bramble) = start(&[released(), released()]) else {
        return;
    };
    deploy(&bramble, "first");
    write(&bramble, "released");
    let containers = bramble.containers("diary");

    update(&mut bramble, 0);
    write(&bramble, "new-leader");
    assert_eq!(bramble.containers("diary"), containers);
    let response = bramble.lan.hosts[0].client().get(FILE).text();
    assert_eq!(response, "released\nnew-leader\n");
    deploy(&bramble, "second");
    write(&bramble, "edited");
    for (host, entry) in [(0, "moved"), (1, "moved-back")] {
        bramble.move_to("diary", host);
        write(&bramble, entry);
    }
    released_pi_keeps_earlier_copies(&mut bramble);

    update(&mut bramble, 1);
    deploy(&bramble, "third");
    write(&bramble, "updated");
    assert_eq!(
        bramble.send("GET", FILE, &Value::Null).text(),
        "released\nnew-leader\nedited\nmoved\nmoved-back\nupdated\n"
    );
    let replaced = use_copy(&bramble, &earlier_copies(&bramble)[0]);
    assert!(replaced.ends_with("moved-back\ndiary:1\ndiary:2\n"), "{replaced}");
}

#[test]
fn app_loses_the_access_that_its_file_rules_out_and_keeps_its_data() {
    let Some(mut bramble) = start(&[released()]) else {
        return;
    };
    let service = "image: 'debian-tools:test', command: [socat, 'TCP-LISTEN:80,fork', 'SYSTEM:echo hello'], stop_signal: SIGKILL";
    let pi = bramble.lan.hosts[0].address();
    let compose = format!(
        "services:
  db: {{{service}, networks: [back], ports: ['8001:80'], volumes: ['./data:/data']}}
  web: {{{service}, ports: ['{pi}:8002:80', '10.77.0.200:8003:80', '80']}}
networks:
  back: {{internal: true}}"
    );
    bramble.change("PUT", "/api/v1/apps/diary", &json!({"compose": compose}));
    bramble.wait_for_status("diary", "running");
    let run = |bramble: &Bramble, service: &str, script: &str| {
        let (engine, filter) = (bramble.engine(0), format!("name=-{service}$"));
        let id = engine.docker(&["ps", "-q", "--filter", &filter]).ok()?;
        engine.docker(&["exec", &id, "sh", "-c", script]).ok()
    };
    let open_ports = |bramble: &Bramble| {
        let is_open = |port: &u16| bramble.lan.on_laptop(|| TcpStream::connect((pi, *port)).is_ok());
        Vec::from_iter([8001, 8002, 8003, 30000].into_iter().filter(is_open))
    };
    let connect = "timeout 3 socat -u /dev/null TCP:db:80";
    run(&bramble, "db", "echo kept >/data/entries").unwrap();
    bramble.wait("every port to open", || open_ports(&bramble).len() == 4);
    assert!(run(&bramble, "web", connect).is_some());

    update(&mut bramble, 0);
    bramble.wait("the ports to close", || open_ports(&bramble) == [8002, 30000]);
    bramble.wait_for_status("diary", "running");
    assert_eq!(run(&bramble, "db", "cat /data/entries").unwrap(), "kept");
    assert!(run(&bramble, "web", "true").is_some() && run(&bramble, "web", connect).is_none());
    let problems = || bramble.send("GET", "/api/v1/problems", &Value::Null).text();
    for advice in ["db:80/tcp. To open one", "share a network", "10.77.0.200:8003"] {
        bramble.wait(advice, || problems().contains(advice));
    }
}

/// Starts a bramble with one Pi for each of `programs`.
pub(super) fn start(programs: &[PathBuf]) -> Option<Bramble> {
    let mut lan = Lan::create()?;
    lan.add(programs.len(), "");
    for (host, program) in lan.hosts.iter_mut().zip(programs) {
        host.program.clone_from(program);
    }
    let bramble = Bramble::start_on(lan, |_| {})?;
    bramble.push("tools");
    Some(bramble)
}

#[test]
fn app_on_a_pi_that_is_too_old_keeps_its_data() {
    let Some(mut bramble) = start(&[too_old(), too_old()]) else {
        return;
    };
    deploy(&bramble, "first");
    write(&bramble, "kept");
    let copies = bramble.copies("diary");
    bramble.lan.hosts[1].shut_down();
    update(&mut bramble, 0);

    bramble.lan.hosts[1].power_on();
    bramble.wait("the message", || {
        let screen = fs::read_to_string(bramble.lan.hosts[1].folder().join("sign"));
        screen.is_ok_and(|screen| screen.contains("too old"))
    });
    // Leave time for several rounds of orders.
    thread::sleep(Duration::from_secs(20));
    assert_eq!(bramble.copies("diary"), copies);
    assert_ne!(bramble.app("diary")["status"], "running");

    update(&mut bramble, 1);
    write(&bramble, "updated");
    assert_eq!(bramble.send("GET", FILE, &Value::Null).text(), "kept\nupdated\n");
}
