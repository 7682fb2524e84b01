//! Compares a published DNS port with nginx's UDP proxy. Like a resolver, the client opens a new socket for each lookup.
//!
//! `make bench PART=dns` runs it, as root.

use std::{
    fs,
    net::{Ipv4Addr, UdpSocket},
    thread,
    time::{Duration, Instant},
};

use serde_json::json;
use simple_dns::{CLASS, Name, Packet, QTYPE, Question, TYPE};
use tests::apps::Bramble;

const ROUNDS: u32 = 5;
const CLIENTS: u32 = 8;

/// The number of lookups per client and round, for a total of 100,000.
const LOOKUPS: u32 = 100_000 / ROUNDS / CLIENTS;

/// A lookup counts as lost after this time, and is not repeated.
const TIMEOUT: Duration = Duration::from_secs(2);

const NGINX_PORT: u16 = 5300;

/// A Compose file for a DNS server with one record and no upstream server. It uses the Mosquitto image, because that
/// image contains all of the host's programs.
const COMPOSE: &str = r#"services:
  dns:
    image: bramble/mosquitto:latest
    command: /usr/sbin/dnsmasq --no-daemon --user= --group= --conf-file=/dev/null --no-resolv --no-hosts --address=/pi.test/192.0.2.1
    ports: ["53:53/udp"]
"#;

/// Returns whether a lookup from a new socket succeeds.
fn look_up(server: (Ipv4Addr, u16)) -> bool {
    let mut query = Packet::new_query(fastrand::u16(..));
    let name = Name::new("pi.test").unwrap();
    query
        .questions
        .push(Question::new(name, QTYPE::TYPE(TYPE::A), CLASS::IN.into(), false));
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).unwrap();
    socket.connect(server).unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket.send(&query.build_bytes_vec().unwrap()).unwrap();
    let mut bytes = [0; 512];
    socket.recv(&mut bytes).is_ok_and(|length| {
        Packet::parse(&bytes[..length])
            .is_ok_and(|response| response.id() == query.id() && response.answers.len() == 1)
    })
}

/// Returns the lookups per second of one round, and the number that were lost.
fn round(bramble: &Bramble, server: (Ipv4Addr, u16)) -> (f64, usize) {
    bramble.lan.on_laptop(|| {
        let started = Instant::now();
        let lost: usize = thread::scope(|scope| {
            let client = || (0..LOOKUPS).filter(|_| !look_up(server)).count();
            let clients: Vec<_> = (0..CLIENTS).map(|_| scope.spawn(client)).collect();
            clients.into_iter().map(|client| client.join().unwrap()).sum()
        });
        (
            f64::from(CLIENTS * LOOKUPS) / started.elapsed().as_secs_f64(),
            lost,
        )
    })
}

/// Returns the median number of lookups per second, and the total number of lost lookups.
fn summarise(mut rounds: Vec<(f64, usize)>) -> (f64, usize) {
    rounds.sort_by(|one, other| one.0.total_cmp(&other.0));
    (
        rounds[rounds.len() / 2].0,
        rounds.iter().map(|round| round.1).sum(),
    )
}

/// Starts nginx on both hosts. The second nginx forwards to the first, as Bramble nodes do, but without encryption.
fn start_nginx(bramble: &Bramble) {
    let hosts = &bramble.lan.hosts;
    let format = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
    let id = &bramble.containers("dns")[0].1;
    let container = bramble.engine(0).docker(&["inspect", "-f", format, id]).unwrap();
    let upstreams = [
        format!("{container}:53"),
        format!("{}:{NGINX_PORT}", hosts[0].address()),
    ];
    for (host, upstream) in hosts.iter().zip(upstreams) {
        let folder = host.folder().display();
        let config = format!(
            "load_module /usr/lib/nginx/modules/ngx_stream_module.so; worker_processes 2; pid {folder}/nginx.pid;\n\
             events {{}} stream {{ server {{ listen {NGINX_PORT} udp reuseport; proxy_responses 1; proxy_pass {upstream}; }} }}"
        );
        fs::write(host.folder().join("nginx.conf"), config).unwrap();
        // nginx exits when its host is shut down.
        host.run(&format!(
            "nginx -e {folder}/nginx.log -c {folder}/nginx.conf >/dev/null 2>&1"
        ));
    }
}

fn main() {
    let Some(bramble) = Bramble::start(2) else { return };
    let request = json!({"compose": COMPOSE, "node": bramble.name(0)});
    bramble.change("PUT", "/api/v1/apps/dns", &request);
    bramble.wait_for_status("dns", "running");
    start_nginx(&bramble);
    println!(
        "\nA published DNS port ({} lookups from new sockets, {CLIENTS} at a time; median of {ROUNDS} rounds, in turn)",
        ROUNDS * CLIENTS * LOOKUPS
    );
    println!(
        "{:<14} {:>10} {:>6} {:>10} {:>6} {:>9}",
        "through", "nginx/s", "lost", "Bramble/s", "lost", "of nginx"
    );
    for (host, route) in bramble.lan.hosts.iter().zip(["the app's Pi", "another Pi"]) {
        let servers = [NGINX_PORT, 53].map(|port| (host.address(), port));
        bramble.wait("the first responses", || {
            bramble.lan.on_laptop(|| servers.into_iter().all(look_up))
        });
        let rounds = (0..ROUNDS).map(|_| (round(&bramble, servers[0]), round(&bramble, servers[1])));
        let (nginx, published): (Vec<_>, Vec<_>) = rounds.unzip();
        let ((nginx, nginx_lost), (published, lost)) = (summarise(nginx), summarise(published));
        println!(
            "{route:<14} {nginx:>10.0} {nginx_lost:>6} {published:>10.0} {lost:>6} {:>7.0} %",
            100.0 * published / nginx
        );
    }
}
