//! Apps that use the bramble's image builder, gateway and devices.

use std::{fs, os::unix::fs::symlink};

use serde_json::json;
use tests::{apps::Bramble, hosts::Host};

use super::{Operator, has_docker, sign_in};

const COMPOSE: &str = "name: sensor
services:
  reader:
    build: {context: reader, target: small, args: {ROOM: kitchen}}
    command: [sleep, infinity]
    stop_signal: SIGKILL
    devices: [/dev/ttyUSB0:/dev/sensor]
";

const DOCKERFILE: &str = "FROM debian-tools:test AS small
ARG ROOM
ENV ROOM=$ROOM
COPY request /request
FROM small
ENV ROOM=wrong
";

const REQUEST: &str = "POST /function/echo HTTP/1.0\r\nContent-Length: 10\r\n\r\n21 degrees";

fn plug_in_sensor(host: &Host) {
    fs::create_dir_all(host.root().join("dev")).unwrap();
    symlink("/proc", host.root().join("proc")).unwrap();
    symlink("/dev/zero", host.root().join("dev/ttyUSB0")).unwrap();
}

#[test]
fn app_built_from_source_can_use_allowed_devices_and_call_functions() {
    let Some(bramble) = has_docker()
        .then(|| Bramble::start_with(1, plug_in_sensor))
        .flatten()
    else {
        return;
    };
    bramble.push("tools");
    let operator = Operator::new();
    sign_in(&operator, &bramble, 0);
    fs::create_dir(operator.home.path().join("reader")).unwrap();
    operator.write_file("compose.yaml", COMPOSE);
    operator.write_file("reader/Dockerfile", DOCKERFILE);
    operator.write_file("reader/request", REQUEST);

    let refused = operator.run("app up compose.yaml");
    assert!(
        refused.err.contains("have not been allowed: serial"),
        "{refused:?}"
    );
    operator.succeeds(&format!("nodes devices {} --allow serial", bramble.name(0)));
    operator.succeeds("app up compose.yaml");
    assert_eq!(
        bramble.exec("sensor", "echo $ROOM $(head -c 3 /dev/sensor | wc -c)"),
        "kitchen 3"
    );

    let function = json!({"service": "echo", "image": "bramble/echo:latest"});
    bramble.change("POST", "/system/functions", &function);
    bramble.wait("the function's response", || {
        let response = bramble.exec("sensor", "socat -t 30 - TCP:gateway:8080,shut-none </request");
        response.ends_with("21 degrees").then_some(())
    });

    operator.succeeds(&format!("nodes devices {} --none", bramble.name(0)));
    bramble.wait_for_status("sensor", "failing");
    bramble.wait("the device to be taken away", || {
        bramble.containers("sensor").is_empty().then_some(())
    });
}
