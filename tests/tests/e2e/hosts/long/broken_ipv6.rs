//! A network that announces IPv6, and silently drops it.

use std::{
    fs,
    io::{BufRead as _, BufReader},
    net::TcpListener,
};

use serde_json::json;
use tests::hosts::Lan;

use crate::hosts::{CARD, FOUNDING_TIMEOUT, TIMEOUT};

/// Starts a host on which `server.example` is the laptop, but has several dead IPv6 addresses too.
fn start(environment: &[(&'static str, String)]) -> Option<Lan> {
    let mut lan = Lan::create()?;
    lan.add(1, CARD);
    let host = &mut lan.hosts[0];
    let names = host.folder().join("hosts");
    let addresses = ["2001:db8:1::1", "2001:db8:1::2", "10.77.0.254"];
    fs::write(
        &names,
        addresses
            .map(|address| format!("{address} server.example\n"))
            .concat(),
    )
    .unwrap();
    // No machine has the router's hardware address, so packets vanish without an error.
    host.run(&format!(
        "mount --bind {} /etc/hosts && ip addr add 2001:db8::2/64 dev eth0 nodad \
         && ip neigh add 2001:db8::1 lladdr 02:00:00:00:00:01 dev eth0 && ip -6 route add default via 2001:db8::1",
        names.display()
    ));
    let resolved = host.run("getent ahosts server.example");
    assert!(
        resolved.starts_with("2001:db8:1::"),
        "IPv6 comes first: {resolved}"
    );
    host.environment = environment.to_vec();
    // Without this, glibc may read only the first matching line of /etc/hosts.
    host.environment.push(("RESOLV_MULTI", "on".to_owned()));
    host.power_on_alone();
    lan.wait_for_one_bramble(FOUNDING_TIMEOUT);
    Some(lan)
}

/// Queues a call with a callback to `url`, and returns the first line that arrives at the laptop's `port`.
fn callback(lan: &Lan, url: &str, port: u16) -> String {
    let listener = lan.on_laptop(|| TcpListener::bind(("0.0.0.0", port)).unwrap());
    listener.set_nonblocking(true).unwrap();
    let client = lan.hosts[0].client().with_timeout(TIMEOUT);
    let function = json!({"service": "env", "image": "bramble/env:latest"});
    assert_eq!(client.post_json("/system/functions", &function).status, 202);
    let caller = client.with("x-callback-url", url);
    lan.wait("the call to be queued", TIMEOUT, |_| {
        caller.post("/async-function/env", "").status == 202
    });
    let (stream, _) = lan.wait("a connection over IPv4", TIMEOUT, |_| listener.accept().ok());
    BufReader::new(stream).lines().next().unwrap().unwrap()
}

#[test]
fn server_is_reached_over_ipv4() {
    let Some(lan) = start(&[]) else { return };
    assert_eq!(
        callback(&lan, "http://server.example:81/a", 81),
        "POST /a HTTP/1.1"
    );
}

#[test]
fn proxy_is_reached_over_ipv4() {
    let proxy = ("BRAMBLE_PROXY", "http://server.example:3128".to_owned());
    let Some(lan) = start(&[proxy]) else { return };
    assert_eq!(
        callback(&lan, "http://receiver.example/a", 3128),
        "POST http://receiver.example/a HTTP/1.1"
    );
}
