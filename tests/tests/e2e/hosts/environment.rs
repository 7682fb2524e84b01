//! Tests the settings that the SD card image passes to the node as environment variables.

use std::{
    io::{BufRead as _, BufReader},
    net::TcpListener,
    os::unix::fs::symlink,
};

use serde_json::json;
use tests::hosts::Lan;

use super::{CARD, FOUNDING_TIMEOUT, TIMEOUT};

fn one_node(environment: &[(&'static str, String)]) -> Option<Lan> {
    let mut lan = Lan::create()?;
    lan.add(1, CARD);
    lan.hosts[0].environment = environment.to_vec();
    lan.hosts[0].power_on_alone();
    lan.wait_for_one_bramble(FOUNDING_TIMEOUT);
    Some(lan)
}

#[test]
fn schedules_use_the_system_time_zone() {
    // In the SD card image, /etc/localtime is a symlink to another symlink in /run.
    let folder = tempfile::tempdir().unwrap();
    let [etc, run] = ["etc", "run"].map(|name| folder.path().join(name));
    symlink("/usr/share/zoneinfo/Asia/Tokyo", &run).unwrap();
    symlink(run, &etc).unwrap();
    let Some(lan) = one_node(&[("TZ", etc.display().to_string())]) else {
        return;
    };
    let client = lan.hosts[0].client().with_timeout(TIMEOUT);
    let bell =
        json!({"service": "bell", "image": "bramble/env:latest", "annotations": {"schedule": "0 8 * * *"}});
    assert_eq!(client.post_json("/system/functions", &bell).status, 202);
    let next = &client.get("/api/v1/functions/openfaas-fn/bell").json()["trigger"]["next"];
    assert!(next.as_str().unwrap().ends_with("T23:00:00Z"), "{next}");
}

#[test]
fn callbacks_respect_the_proxy_environment_variables() {
    let environment = [
        ("BRAMBLE_PROXY", "http://127.0.0.1:3128".to_owned()),
        ("BRAMBLE_PROXY_EXCEPTIONS", "203.0.113.2".to_owned()),
    ];
    let Some(lan) = one_node(&environment) else { return };
    let (host, function) = (
        &lan.hosts[0],
        json!({"service": "env", "image": "bramble/env:latest"}),
    );
    let client = host.client().with_timeout(TIMEOUT);
    assert_eq!(client.post_json("/system/functions", &function).status, 202);
    host.run("ip route add local 203.0.113.0/24 dev lo");
    for (url, receiver, expected) in [
        (
            "http://203.0.113.1:81/a",
            "127.0.0.1:3128",
            "POST http://203.0.113.1:81/a HTTP/1.1",
        ),
        ("http://203.0.113.2:81/b", "203.0.113.2:81", "POST /b HTTP/1.1"),
    ] {
        let listener = host.inside(|| TcpListener::bind(receiver).unwrap());
        listener.set_nonblocking(true).unwrap();
        let caller = client.clone().with("x-callback-url", url);
        lan.wait("the call to be queued", TIMEOUT, |_| {
            caller.post("/async-function/env", "").status == 202
        });
        let (stream, _) = lan.wait(url, TIMEOUT, |_| listener.accept().ok());
        assert_eq!(BufReader::new(stream).lines().next().unwrap().unwrap(), expected);
    }
}
