//! Tests look-ups against fake name servers.

use std::fs;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::sync::Arc;
use std::thread;

use parking_lot::Mutex;
use simple_dns::rdata::{A, AAAA, CNAME, RData};
use simple_dns::{CLASS, Name, Packet, PacketFlag, QTYPE, RCODE, ResourceRecord, TYPE};
use tempfile::TempDir;

use super::*;

/// How the fake server responds to a query.
#[derive(Clone)]
enum Behaviour {
    Addresses(Vec<IpAddr>),
    /// Responds with this many IPv4 addresses, which is too many for a UDP packet.
    Many(u8),
    /// A forged response, followed by the real response with this address.
    AfterForgery(IpAddr),
    /// Responds with an alias (CNAME) whose target has this address.
    Alias(IpAddr),
    NoSuchName,
    Failure,
    Silence,
}

/// A name server, and the queries that it received.
struct Server {
    queries: Arc<Mutex<Vec<String>>>,
    port: u16,
}

impl Server {
    /// Starts a server at `address`. `behaviour` receives the queried name and whether the query is for IPv6.
    fn start(
        address: Ipv4Addr,
        port: u16,
        behaviour: impl Fn(&str, bool) -> Behaviour + Clone + Send + 'static,
    ) -> Self {
        // Retry until the port is free for both UDP and TCP.
        let (udp, tcp, port) = loop {
            let udp = UdpSocket::bind((address, port)).unwrap();
            let port = udp.local_addr().unwrap().port();
            if let Ok(tcp) = TcpListener::bind((address, port)) {
                break (udp, tcp, port);
            }
        };
        let queries = Arc::new(Mutex::new(Vec::new()));
        let (log, tcp_behaviour) = (queries.clone(), behaviour.clone());
        thread::spawn(move || {
            let mut bytes = [0; 512];
            while let Ok((length, client)) = udp.recv_from(&mut bytes) {
                for response in build_responses(&bytes[..length], &behaviour, false, &log) {
                    udp.send_to(&response, client).unwrap();
                }
            }
        });
        let log = queries.clone();
        thread::spawn(move || {
            for stream in tcp.incoming() {
                let mut stream = stream.unwrap();
                let mut length = [0; 2];
                stream.read_exact(&mut length).unwrap();
                let mut bytes = vec![0; usize::from(u16::from_be_bytes(length))];
                stream.read_exact(&mut bytes).unwrap();
                for response in build_responses(&bytes, &tcp_behaviour, true, &log) {
                    let length = u16::try_from(response.len()).unwrap().to_be_bytes();
                    stream.write_all(&[&length, &response[..]].concat()).unwrap();
                }
            }
        });
        Self { queries, port }
    }

    fn queries(&self) -> Vec<String> {
        self.queries.lock().clone()
    }
}

fn build_responses(
    bytes: &[u8],
    behaviour: &impl Fn(&str, bool) -> Behaviour,
    over_tcp: bool,
    log: &Mutex<Vec<String>>,
) -> Vec<Vec<u8>> {
    let query = Packet::parse(bytes).unwrap();
    let (name, is_v6) = (
        query.questions[0].qname.to_string(),
        query.questions[0].qtype == QTYPE::TYPE(TYPE::AAAA),
    );
    log.lock().push(format!(
        "{name} {}{}",
        if is_v6 { "AAAA" } else { "A" },
        if over_tcp { " by TCP" } else { "" }
    ));
    let id = query.id();
    let mut response = query.clone().into_reply();
    let add = |response: &mut Packet<'_>, name: &str, data: RData<'static>| {
        let name = Name::new(name).unwrap().into_owned();
        response
            .answers
            .push(ResourceRecord::new(name, CLASS::IN, 60, data));
    };
    let data = |address: &IpAddr| match address {
        IpAddr::V4(address) => RData::A(A::from(*address)),
        IpAddr::V6(address) => RData::AAAA(AAAA::from(*address)),
    };
    match behaviour(&name, is_v6) {
        Behaviour::Addresses(addresses) => {
            for address in addresses.iter().filter(|address| address.is_ipv6() == is_v6) {
                add(&mut response, &name, data(address));
            }
        }
        Behaviour::Many(count) if !is_v6 => {
            for last in 1..=count {
                add(&mut response, &name, data(&Ipv4Addr::new(10, 0, 0, last).into()));
            }
            if !over_tcp {
                // Truncate in the middle of a record, as some real servers do.
                let mut bytes = response.build_bytes_vec().unwrap();
                bytes.truncate(512);
                bytes[2] |= 2;
                return vec![bytes];
            }
        }
        Behaviour::AfterForgery(address) if !is_v6 => {
            let mut forged = Packet::new_reply(id.wrapping_add(1));
            forged.set_flags(PacketFlag::RESPONSE);
            add(&mut forged, &name, data(&Ipv4Addr::new(6, 6, 6, 6).into()));
            add(&mut response, &name, data(&address));
            let noise = b"not a packet".to_vec();
            return vec![
                noise,
                forged.build_bytes_vec().unwrap(),
                response.build_bytes_vec().unwrap(),
            ];
        }
        Behaviour::Alias(address) if !is_v6 => {
            let alias = RData::CNAME(CNAME(Name::new("real.example").unwrap()));
            add(&mut response, &name, alias);
            add(&mut response, "real.example", data(&address));
        }
        Behaviour::Many(_) | Behaviour::AfterForgery(_) | Behaviour::Alias(_) => {}
        Behaviour::NoSuchName => *response.rcode_mut() = RCODE::NameError,
        Behaviour::Failure => *response.rcode_mut() = RCODE::ServerFailure,
        Behaviour::Silence => return Vec::new(),
    }
    vec![response.build_bytes_vec_compressed().unwrap()]
}

/// Creates a resolver with the given `hosts` and `resolv.conf` contents.
fn resolver(port: u16, hosts: &str, settings: &str) -> (TempDir, Resolver) {
    let folder = TempDir::new().unwrap();
    let names = Resolver {
        hosts: folder.path().join("hosts"),
        settings: folder.path().join("resolv.conf"),
        port,
        max_timeout: Duration::from_secs(30),
    };
    fs::write(&names.hosts, hosts).unwrap();
    fs::write(&names.settings, settings).unwrap();
    (folder, names)
}

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

fn look_up(resolver: &Resolver, name: &str) -> Result<Vec<IpAddr>, ResolveError> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap()
        .block_on(resolver.addresses(name))
}

const LOCAL_SETTINGS: &str = "nameserver 127.0.0.1\noptions timeout:1 attempts:1\n";

#[test]
fn lookup_queries_both_a_and_aaaa_records() {
    let server = Server::start(Ipv4Addr::LOCALHOST, 0, |_, _| {
        Behaviour::Addresses(vec![ip("fd00::7"), ip("10.0.0.7"), ip("10.0.0.8")])
    });
    let (_folder, resolver) = resolver(server.port, "", LOCAL_SETTINGS);

    let found = look_up(&resolver, "db.room.one").unwrap();

    assert_eq!(found, [ip("10.0.0.7"), ip("10.0.0.8"), ip("fd00::7")]);
    let mut queries = server.queries();
    queries.sort();
    assert_eq!(queries, ["db.room.one A", "db.room.one AAAA"]);
}

#[test]
fn name_in_hosts_file_resolves_without_a_query() {
    let server = Server::start(Ipv4Addr::LOCALHOST, 0, |_, _| Behaviour::Failure);
    let (_folder, resolver) = resolver(server.port, "10.1.1.1 db", LOCAL_SETTINGS);

    assert_eq!(look_up(&resolver, "db").unwrap(), [ip("10.1.1.1")]);
    assert!(server.queries().is_empty());
}

#[test]
fn resolver_queries_localhost_if_config_files_are_missing() {
    let server = Server::start(Ipv4Addr::LOCALHOST, 0, |_, _| {
        Behaviour::Addresses(vec![ip("10.0.0.7")])
    });
    let (folder, resolver) = resolver(server.port, "", "");
    fs::remove_file(folder.path().join("hosts")).unwrap();
    fs::remove_file(folder.path().join("resolv.conf")).unwrap();

    assert_eq!(look_up(&resolver, "db").unwrap(), [ip("10.0.0.7")]);
}

#[test]
fn search_domains_are_tried_until_a_name_resolves() {
    let server = Server::start(Ipv4Addr::LOCALHOST, 0, |name, _| match name {
        "db.school.example" => Behaviour::Addresses(vec![ip("10.0.0.7")]),
        _ => Behaviour::NoSuchName,
    });
    let settings = format!("{LOCAL_SETTINGS}search lan school.example\n");
    let (_folder, resolver) = resolver(server.port, "", &settings);

    assert_eq!(look_up(&resolver, "db").unwrap(), [ip("10.0.0.7")]);
    let unknown = look_up(&resolver, "web").unwrap_err();
    assert!(
        unknown.to_string().contains("the name `web` is unknown"),
        "{unknown}"
    );
    let queries = server.queries();
    assert!(queries.contains(&"db.lan A".to_owned()), "{queries:?}");
    assert!(!queries.contains(&"db A".to_owned()), "{queries:?}");
    assert!(queries.contains(&"web A".to_owned()), "{queries:?}");
}

#[test]
fn truncated_response_is_retried_over_tcp() {
    let server = Server::start(Ipv4Addr::LOCALHOST, 0, |_, _| Behaviour::Many(100));
    let (_folder, resolver) = resolver(server.port, "", LOCAL_SETTINGS);

    let found = look_up(&resolver, "db").unwrap();

    assert_eq!(found.len(), 100);
    assert!(
        server.queries().contains(&"db A by TCP".to_owned()),
        "{:?}",
        server.queries()
    );
}

#[test]
fn forged_response_is_ignored() {
    let server = Server::start(Ipv4Addr::LOCALHOST, 0, |_, _| {
        Behaviour::AfterForgery(ip("10.0.0.7"))
    });
    let (_folder, resolver) = resolver(server.port, "", LOCAL_SETTINGS);

    assert_eq!(look_up(&resolver, "db").unwrap(), [ip("10.0.0.7")]);
}

#[test]
fn cname_resolves_to_the_addresses_of_its_target() {
    let server = Server::start(Ipv4Addr::LOCALHOST, 0, |_, _| Behaviour::Alias(ip("10.0.0.7")));
    let (_folder, resolver) = resolver(server.port, "", LOCAL_SETTINGS);

    assert_eq!(look_up(&resolver, "www.example").unwrap(), [ip("10.0.0.7")]);
}

#[test]
fn next_server_is_tried_after_an_error_or_timeout() {
    for first in [Behaviour::Failure, Behaviour::Silence] {
        let second = Server::start(Ipv4Addr::new(127, 0, 0, 53), 0, |_, _| {
            Behaviour::Addresses(vec![ip("10.0.0.7")])
        });
        let first = Server::start(Ipv4Addr::LOCALHOST, second.port, move |_, _| first.clone());
        let settings = format!("{LOCAL_SETTINGS}nameserver 127.0.0.53\n");
        let (_folder, resolver) = resolver(second.port, "", &settings);

        assert_eq!(look_up(&resolver, "db").unwrap(), [ip("10.0.0.7")]);
        assert!(first.queries().contains(&"db A".to_owned()));
    }
}

#[test]
fn lookup_reports_the_last_error_if_all_servers_fail() {
    let failing = Server::start(Ipv4Addr::LOCALHOST, 0, |_, _| Behaviour::Failure);
    let (_folder, resolver) = resolver(failing.port, "", LOCAL_SETTINGS);
    let error = look_up(&resolver, "db").unwrap_err().to_string();
    assert!(
        error.contains("`db`") && error.contains("127.0.0.1") && error.contains("ServerFailure"),
        "{error}"
    );

    let silent = Server::start(Ipv4Addr::LOCALHOST, 0, |_, _| Behaviour::Silence);
    let resolver = Resolver {
        port: silent.port,
        ..resolver
    };
    let error = look_up(&resolver, "db").unwrap_err().to_string();
    assert!(error.contains("the query timed out"), "{error}");
}

#[test]
fn lookup_succeeds_if_only_the_aaaa_query_fails() {
    let server = Server::start(Ipv4Addr::LOCALHOST, 0, |_, is_v6| {
        if is_v6 {
            Behaviour::Failure
        } else {
            Behaviour::Addresses(vec![ip("10.0.0.7")])
        }
    });
    let (_folder, resolver) = resolver(server.port, "", LOCAL_SETTINGS);

    assert_eq!(look_up(&resolver, "db").unwrap(), [ip("10.0.0.7")]);
}
