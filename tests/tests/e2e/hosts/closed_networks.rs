//! Tests the network rules for containers. The agent's container code runs on a simulated host with its own Docker
//! Engine. Another simulated computer stands in for both local devices and the Internet.

use std::{
    fmt::Display,
    io,
    net::{Ipv4Addr, SocketAddr},
    process::Command,
    time::Duration,
};

use agent::{
    engine::{
        Engine, State,
        docker::{DockerConfig, DockerEngine, DockerImageStore},
    },
    images::Sources,
    replicas::plan::Step,
};
use api::{
    Generation, NodeId, ReplicaId, functions::openfaas::FunctionDeployment, leader::sync::DesiredReplica,
};
use tests::{docker::builtin_dir, hosts::Lan};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

use super::{CARD, TIMEOUT, docker::has_docker};

/// Stands in for an internet address. It is reserved for documentation, so it is never in use.
const INTERNET_ADDRESS: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 9);

/// The port on which every computer responds. Only the node also responds on the gateway's port.
const PORT: u16 = 9000;
const GATEWAY_PORT: u16 = 8080;

struct Fixture {
    config: DockerConfig,
    engine: DockerEngine,
    /// The host's own address.
    node: Ipv4Addr,
    /// `printer` and `camera` are other devices on the local network.
    printer: Ipv4Addr,
    camera: Ipv4Addr,
}

/// Runs `test` in a host's network namespace. The host's Docker address pool has room for `networks` networks, and that
/// number must be a power of two.
fn with_host(networks: u8, test: impl AsyncFnOnce(&mut Fixture) + Send) {
    if !has_docker() {
        return;
    }
    let Some(mut lan) = Lan::create() else { return };
    lan.add(1, CARD);
    let (printer, camera) = (lan.fresh_address(), lan.fresh_address());
    let host = &mut lan.hosts[0];
    let prefix_length = 24 - networks.ilog2();
    host.start_docker(&[
        "--bip=172.29.0.1/24",
        &format!("--default-address-pool=base=172.30.0.0/{prefix_length},size=24"),
    ]);
    let engine = host.docker.as_ref().expect("started above");
    engine.wait();
    let place = Some(engine.address().to_owned());
    host.run(&format!("ip route add {INTERNET_ADDRESS} dev eth0"));
    let others = lan.on_laptop(|| {
        for address in [printer, camera, INTERNET_ADDRESS] {
            run(&format!("ip addr add {address}/32 dev eth0"));
        }
        listen(PORT).unwrap()
    });
    let host = &lan.hosts[0];
    let config = DockerConfig {
        address: place.clone(),
        node: NodeId::from_number(fastrand::u128(..)),
        bramble: "test".to_owned(),
        builtin_dir: builtin_dir(),
        secrets_dir: host.folder().join("secrets"),
        sources_dir: host.folder().join("sources"),
        packages_dir: host.folder().join("packages"),
        app_logs_dir: host.folder().join("app-logs"),
        sandboxes_dir: host.folder().join("sandboxes"),
        is_virtual: false,
        root: "/".into(),
        image_store: DockerImageStore::new(place),
        sources: Sources::none(),
    };
    let node = host.address();
    host.inside(|| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.unwrap().block_on(async {
            for listener in [others, listen(PORT).unwrap(), listen(GATEWAY_PORT).unwrap()] {
                tokio::spawn(serve(listener));
            }
            let mut fixture = Fixture {
                engine: DockerEngine::new(config.clone()),
                config,
                node,
                printer,
                camera,
            };
            fixture.restart_agent().await;
            test(&mut fixture).await;
        });
    });
}

/// Runs a shell command that must succeed in this thread's network namespace, and returns its output.
fn run(line: &str) -> String {
    let output = Command::new("sh").args(["-c", line]).output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    assert!(output.status.success(), "{line}: {}", text(&output.stderr));
    text(&output.stdout)
}

/// Listens on all addresses in this thread's network namespace.
fn listen(port: u16) -> io::Result<std::net::TcpListener> {
    let listener = std::net::TcpListener::bind((Ipv4Addr::UNSPECIFIED, port))?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

/// Responds to every client for the duration of the test.
async fn serve(listener: std::net::TcpListener) {
    let listener = TcpListener::from_std(listener).unwrap();
    while let Ok((mut stream, _)) = listener.accept().await {
        tokio::spawn(async move {
            let response = b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\nConnection: close\r\n\r\nhello";
            // A client that only probes the port sends nothing.
            _ = stream.read(&mut [0; 1024]).await;
            _ = stream.write_all(response).await;
        });
    }
}

impl Fixture {
    /// Simulates an agent restart by creating a new engine with no state.
    async fn restart_agent(&mut self) {
        self.engine = DockerEngine::new(self.config.clone());
        let opened = self.engine.open().await;
        opened.unwrap_or_else(|error| panic!("{}", api::ToMessage::message(&error)));
    }

    async fn run(&self, step: Step) {
        let progress: agent::engine::Progress = std::sync::Arc::new(|_| {});
        let result = self.engine.run(&step, &progress).await;
        result.unwrap_or_else(|error| panic!("{}", api::ToMessage::message(&error)));
    }

    /// Starts a replica with this egress setting, and returns its address once it is listening.
    async fn start(&self, replica: u64, egress: &str) -> SocketAddr {
        let text = r#"{"service": "curl", "image": "bramble/curl:latest"}"#;
        let deployment: FunctionDeployment = serde_json::from_str(text).unwrap();
        let desired = DesiredReplica {
            egress: Some(egress.parse().unwrap()),
            ..fixtures::desired(&deployment)
        };
        let replica = ReplicaId(replica);
        self.run(Step::Start {
            replica,
            desired: Box::new(desired),
            generation: Generation::default(),
            allows_init: true,
        })
        .await;
        wait::Wait::up_to(TIMEOUT)
            .until_async(&format!("replica {replica} to listen"), async || {
                let State::Running { address } = self.engine.list().await.unwrap().remove(&replica)?.state
                else {
                    return None;
                };
                TcpStream::connect(address).await.is_ok().then_some(address)
            })
            .await
    }

    async fn stop(&self, replica: u64) {
        self.run(Step::Stop {
            replica: ReplicaId(replica),
            grace: Duration::from_secs(2),
        })
        .await;
    }

    /// Waits until the rules of all closed networks are gone. Docker may take a moment to release a network.
    async fn wait_for_no_rules(&self) {
        wait::Wait::up_to(TIMEOUT)
            .until_async("the rules to be removed", async || {
                self.engine.list().await.unwrap();
                let rules = run("iptables-save");
                if rules.contains("--ctdir REPLY") {
                    Err(rules)
                } else {
                    Ok(())
                }
            })
            .await;
    }
}

/// Returns whether the function at this address can reach `host` on `port`.
async fn reaches(function: SocketAddr, host: impl Display, port: u16) -> bool {
    let url = format!("http://{host}:{port}/");
    let mut stream = TcpStream::connect(function).await.unwrap();
    let call = format!(
        "POST / HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{url}",
        url.len()
    );
    stream.write_all(call.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    match &response[9..12] {
        "200" => true,
        "502" if response.contains("cannot be reached") => false,
        _ => panic!("{url}: {response}"),
    }
}

#[test]
fn functions_reach_only_the_gateway_and_their_allowed_egress() {
    with_host(8, async |fixture| {
        let (node, printer, camera) = (fixture.node, fixture.printer, fixture.camera);
        let open = fixture.start(1, "internet,lan").await;
        let open_too = fixture.start(2, "internet,lan").await;
        let internet_only = fixture.start(3, "internet").await;
        let internet_only_too = fixture.start(4, "internet").await;
        let printing = fixture.start(5, &format!("internet,{printer}")).await;
        let isolated = fixture.start(6, "none").await;

        for function in [open, internet_only, printing, isolated] {
            assert!(reaches(function, "gateway", GATEWAY_PORT).await, "{function}");
        }
        for function in [open, internet_only, printing] {
            assert!(reaches(function, INTERNET_ADDRESS, PORT).await, "{function}");
        }
        assert!(!reaches(isolated, INTERNET_ADDRESS, PORT).await);

        // The unrestricted function proves that each target is reachable.
        for (host, port) in [
            (node, GATEWAY_PORT),
            (node, PORT),
            (printer, PORT),
            (camera, PORT),
        ] {
            assert!(reaches(open, host, port).await, "{host}:{port}");
            assert!(!reaches(internet_only, host, port).await, "{host}:{port}");
            assert!(!reaches(isolated, host, port).await, "{host}:{port}");
            assert_eq!(
                reaches(printing, host, port).await,
                host == printer,
                "{host}:{port}"
            );
        }
        assert!(reaches(open, "gateway", PORT).await);
        assert!(
            !reaches(internet_only, "gateway", PORT).await,
            "another port of the node"
        );
        assert!(reaches(open, open_too.ip(), open_too.port()).await);
        assert!(!reaches(internet_only, internet_only_too.ip(), internet_only_too.port()).await);
        assert!(!reaches(internet_only, open.ip(), open.port()).await);

        // A host that turns away incoming connections, as with ufw, still admits functions to the gateway.
        run("iptables -A INPUT -p tcp --syn -j REJECT --reject-with tcp-reset");
        for function in [open, isolated] {
            assert!(reaches(function, "gateway", GATEWAY_PORT).await, "{function}");
        }
        assert!(!reaches(open, "gateway", PORT).await);
        assert!(!reaches(open, node, GATEWAY_PORT).await);
        for (change, is_blocked) in [("-I", true), ("-D", false)] {
            run(&format!(
                "iptables {change} INPUT -p tcp --dport {GATEWAY_PORT} -j REJECT --reject-with tcp-reset"
            ));
            let expected = Vec::from_iter(is_blocked.then(hardware::doctor::gateway_blocked));
            assert_eq!(fixture.engine.warnings().await, expected);
        }
    });
}

#[test]
fn reused_ip_address_does_not_keep_old_firewall_rules() {
    // Allow only two Docker networks. Unrestricted functions take one, so each restricted function must reuse the
    // address range of the second network.
    with_host(2, async |fixture| {
        let (printer, camera) = (fixture.printer, fixture.camera);
        let first = fixture.start(1, &format!("internet,{printer}")).await;
        assert!(reaches(first, printer, PORT).await);
        fixture.stop(1).await;
        fixture.wait_for_no_rules().await;

        let second = fixture.start(2, &format!("internet,{camera}")).await;
        assert_eq!(second, first, "the test requires the address to be reused");
        assert!(reaches(second, camera, PORT).await);
        assert!(!reaches(second, printer, PORT).await);

        // A restarted agent adopts the rules, and restores any that were removed.
        for command in ["true", "iptables -P FORWARD ACCEPT && iptables -F"] {
            run(command);
            fixture.restart_agent().await;
            assert!(reaches(second, camera, PORT).await, "{command}");
            assert!(!reaches(second, printer, PORT).await, "{command}");
        }
        // Starting another function also restores the rules, even if the previous start found them intact.
        fixture.start(4, &format!("internet,{camera}")).await;
        run("iptables -F");
        assert!(reaches(second, printer, PORT).await, "nothing prevents it now");
        let third = fixture.start(3, &format!("internet,{camera}")).await;
        for function in [second, third] {
            assert!(!reaches(function, printer, PORT).await);
        }

        // A start also notices that the node has joined another network.
        assert!(reaches(third, INTERNET_ADDRESS, PORT).await);
        run("ip addr add 203.0.113.1/24 dev eth0");
        fixture.start(5, &format!("internet,{camera}")).await;
        assert!(run("iptables-save").contains("-d 203.0.113.0/24"));

        for replica in 2..=5 {
            fixture.stop(replica).await;
        }
        fixture.wait_for_no_rules().await;
    });
}
