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
    let pi = bramble.lan.hosts[0].address();
    let compose = format!(
        "services:
  web: {{{GREETER}, networks: [default, back], ports: ['{pi}:8001:80', '172.17.0.1:8002:80']}}
  db: {{{GREETER}, networks: [back], ports: ['8003:80']}}
networks:
  back: {{internal: true}}"
    );
    let deployed = bramble.send("PUT", "/api/v1/apps/shop", &json!({"compose": compose}));
    assert!(
        deployed.json()["notes"].to_string().contains("is not published"),
        "{}",
        deployed.text()
    );
    bramble.wait_for_status("shop", "running");
    for port in [8001, 8003] {
        bramble.wait("the published port", || greets_laptop(&bramble, pi, port));
    }
    assert!(!greets_laptop(&bramble, pi, 8002));

    let container = |service| {
        let filter = format!("name=bramble-app-shop-.*-{service}$");
        bramble
            .engine(0)
            .docker(&["ps", "-q", "--filter", &filter])
            .unwrap()
    };
    let (web, db, laptop) = (container("web"), container("db"), serve_on_laptop(&bramble));
    assert!(reaches(&bramble, 0, &web, "db:80") && reaches(&bramble, 0, &db, "web:80"));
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
    assert!(bramble.app("shop")["exposure"].is_null());
}
