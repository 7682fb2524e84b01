//! A Compose file's limits on access hold.

use std::{
    io::{Read as _, Write as _},
    net::{Ipv4Addr, TcpListener, TcpStream},
    thread,
};

use serde_json::json;
use tests::apps::Bramble;

use super::start;

const LAPTOP: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 254);

/// The settings of a service that greets each client on port 80.
pub(super) const GREETER: &str = "image: 'debian-tools:test', command: [socat, 'TCP-LISTEN:80,fork,reuseaddr', 'SYSTEM:echo hello'], stop_signal: SIGKILL";

/// Returns whether the laptop is greeted at this address.
pub(super) fn greets_laptop(bramble: &Bramble, address: Ipv4Addr, port: u16) -> bool {
    bramble.lan.on_laptop(|| {
        let mut text = String::new();
        let stream = TcpStream::connect_timeout(&(address, port).into(), wait::LIMIT);
        stream.is_ok_and(|mut stream| stream.read_to_string(&mut text).is_ok() && text.contains("hello"))
    })
}

/// Starts a server on the laptop, and returns its address.
pub(super) fn serve_on_laptop(bramble: &Bramble) -> String {
    let listener = bramble.lan.on_laptop(|| TcpListener::bind((LAPTOP, 0)).unwrap());
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        listener
            .incoming()
            .flatten()
            .for_each(|mut client| _ = client.write_all(b"hello"))
    });
    address
}

/// Returns whether a container on `host` can connect to `address`.
pub(super) fn reaches(bramble: &Bramble, host: usize, container: &str, address: &str) -> bool {
    let to = format!("TCP:{address},connect-timeout=2");
    bramble
        .engine(host)
        .docker(&["exec", container, "socat", "-u", "/dev/null", &to])
        .is_ok()
}

#[test]
fn private_ports_stay_closed_and_internal_services_reach_only_their_app() {
    let Some(bramble) = start(1) else { return };
    bramble.push("tools");
    let (pi, second) = (bramble.lan.hosts[0].address(), Ipv4Addr::new(10, 77, 0, 200));
    bramble.lan.hosts[0].run(&format!("ip address add {second}/24 dev eth0"));
    let compose = format!(
        "services:
  web: {{{GREETER}, networks: [default, back], ports: ['8001:80']}}
  db: {{{GREETER}, networks: [back], ports: ['8003:80']}}
  proxy: {{{GREETER}, ports: ['8004:80']}}
  other: {{{GREETER}, networks: [apart], cap_add: [NET_RAW]}}
networks:
  apart:
  back: {{internal: true}}"
    );
    let ports = format!("services: {{web: {{ports: !override ['{pi}:8001:80', '10.77.0.201:8002:80']}}}}");
    let overrides = [json!({"name": "compose.override.yaml", "compose": ports})];
    bramble.change(
        "PUT",
        "/api/v1/apps/shop",
        &json!({"compose": compose, "overrides": overrides}),
    );
    bramble.wait_for_status("shop", "running");
    for (address, port) in [(pi, 8001), (pi, 8004), (second, 8004)] {
        bramble.wait("the published port", || greets_laptop(&bramble, address, port));
    }
    for (address, port) in [(second, 8001), (pi, 8002), (second, 8002), (pi, 8003)] {
        assert!(!greets_laptop(&bramble, address, port), "{address}:{port}");
    }
    let warnings = || bramble.app("shop")["warnings"].to_string();
    assert!(warnings().contains("10.77.0.201:8002"), "{}", warnings());
    bramble.lan.hosts[0].run("ip address add 10.77.0.201/24 dev eth0");

    let container = |service| {
        let filter = format!("name=bramble-app-shop-.*-{service}$");
        bramble
            .engine(0)
            .docker(&["ps", "-q", "--filter", &filter])
            .unwrap()
    };
    let (web, db, laptop) = (container("web"), container("db"), serve_on_laptop(&bramble));
    assert!(reaches(&bramble, 0, &web, "db:80") && reaches(&bramble, 0, &db, "web:80"));
    let (proxy, other) = (container("proxy"), container("other"));
    assert!(reaches(&bramble, 0, &proxy, "web:80") && reaches(&bramble, 0, &other, &laptop));
    let docker = |arguments: &[&str]| bramble.engine(0).docker(arguments);
    for (from, name, to) in [(&proxy, "db", &db), (&db, "proxy", &proxy), (&other, "web", &web)] {
        let resolves = |name| {
            let to = format!("UDP4-SENDTO:{name}:9");
            docker(&["exec", from, "timeout", "5", "socat", "-u", "/dev/null", &to]).is_ok()
        };
        assert!(resolves("localhost") && !resolves(name), "{name}");
        let format = "--format={{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}";
        for address in docker(&["inspect", format, to]).unwrap().split_whitespace() {
            assert!(!reaches(&bramble, 0, from, &format!("{address}:80")), "{name}");
        }
    }
    let bridges =
        bramble.lan.hosts[0].run("ip -4 -o address | grep -o 'br-.* inet [0-9.]*' | grep -o '[0-9.]*$'");
    let on_pi = bridges
        .lines()
        .map(str::to_owned)
        .chain([pi.to_string()])
        .map(|address| format!("{address}:8080"));
    for address in on_pi.chain([laptop.clone()]) {
        assert!(!reaches(&bramble, 0, &db, &address), "{address}");
    }
    assert!(reaches(&bramble, 0, &web, &laptop) && reaches(&bramble, 0, &web, "gateway:8080"));
    bramble.wait("the port on the new address", || {
        greets_laptop(&bramble, [10, 77, 0, 201].into(), 8002)
    });

    let joined = compose
        .replace("[apart]", "[default]")
        .replace("[back]", "[default]");
    bramble.change("PUT", "/api/v1/apps/shop", &json!({"compose": joined}));
    bramble.wait("the database's port", || greets_laptop(&bramble, pi, 8003));
    bramble.wait_for_status("shop", "running");
    assert!(reaches(&bramble, 0, &container("other"), "db:80"));
    let networks = docker(&["network", "ls", "-q", "--filter", "name=bramble-app-shop"]).unwrap();
    assert_eq!(networks.lines().count(), 1);
}
