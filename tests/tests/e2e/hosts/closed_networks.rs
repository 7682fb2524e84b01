//! Network rules for containers. The agent's engine runs on a host with a separate Docker Engine, and another computer on
//! the network provides local and Internet addresses.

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
    FunctionSpec, Generation, NodeId, ReplicaId, functions::openfaas::FunctionDeployment,
    leader::sync::DesiredReplica,
};
use tests::{docker::builtin_dir, hosts::Lan};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

use super::{CARD, SOON, docker::has_docker};

/// Stands in for an internet address. It is reserved for documentation, so it is never in use.
const ON_THE_INTERNET: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 9);

/// The port on which every computer responds. Only the node also responds on the gateway's port.
const PORT: u16 = 9000;
const GATEWAY_PORT: u16 = 8080;

struct World {
    config: DockerConfig,
    engine: DockerEngine,
    /// The host's own address.
    node: Ipv4Addr,
    /// `printer` and `camera` are other devices on the local network.
    printer: Ipv4Addr,
    camera: Ipv4Addr,
}

/// Runs `test` in the network of a host whose Docker has addresses for this many networks, which must be a power of two.
fn on_a_host(networks: u8, test: impl AsyncFnOnce(&mut World) + Send) {
    if !has_docker() {
        return;
    }
    let Some(mut lan) = Lan::lay() else { return };
    lan.add(1, CARD);
    let (printer, camera) = (lan.fresh_address(), lan.fresh_address());
    let host = &mut lan.hosts[0];
    let length = 24 - networks.ilog2();
    host.start_docker(&[
        "--bip=172.29.0.1/24",
        &format!("--default-address-pool=base=172.30.0.0/{length},size=24"),
    ]);
    let engine = host.docker.as_ref().expect("started above");
    engine.wait();
    let place = Some(engine.place().to_owned());
    host.run(&format!("ip route add {ON_THE_INTERNET} dev eth0"));
    let others = lan.elsewhere(|| {
        for address in [printer, camera, ON_THE_INTERNET] {
            run(&format!("ip addr add {address}/32 dev eth0"));
        }
        listen(PORT).unwrap()
    });
    let host = &lan.hosts[0];
    let config = DockerConfig {
        place: place.clone(),
        node: NodeId::from_number(fastrand::u128(..)),
        bramble: "test".to_owned(),
        builtin_dir: builtin_dir(),
        secrets_dir: host.folder().join("secrets"),
        sources_dir: host.folder().join("sources"),
        packages_dir: host.folder().join("packages"),
        app_logs_dir: host.folder().join("app-logs"),
        sandboxes_dir: host.folder().join("sandboxes"),
        mock_pins: false,
        root: "/".into(),
        image_store: DockerImageStore::new(place),
        sources: Sources::none(),
    };
    let node = host.address();
    host.inside(|| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.unwrap().block_on(async {
            for listener in [others, listen(PORT).unwrap(), listen(GATEWAY_PORT).unwrap()] {
                tokio::spawn(answer(listener));
            }
            let mut world = World {
                engine: DockerEngine::new(config.clone()),
                config,
                node,
                printer,
                camera,
            };
            world.restart_agent().await;
            test(&mut world).await;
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
async fn answer(listener: std::net::TcpListener) {
    let listener = TcpListener::from_std(listener).unwrap();
    while let Ok((mut stream, _)) = listener.accept().await {
        tokio::spawn(async move {
            let answer = b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\nConnection: close\r\n\r\nhello";
            // A client that only probes the port sends nothing.
            _ = stream.read(&mut [0; 1024]).await;
            _ = stream.write_all(answer).await;
        });
    }
}

impl World {
    /// Simulates an agent restart by creating a new engine with no state.
    async fn restart_agent(&mut self) {
        self.engine = DockerEngine::new(self.config.clone());
        let opened = self.engine.open().await;
        opened.unwrap_or_else(|error| panic!("{}", api::ToMessage::message(&error)));
    }

    async fn run(&self, step: Step) {
        let progress: agent::engine::Progress = std::sync::Arc::new(|_| {});
        let done = self.engine.run(&step, &progress).await;
        done.unwrap_or_else(|error| panic!("{}", api::ToMessage::message(&error)));
    }

    /// Starts a replica with this egress setting, and returns its address once it is listening.
    async fn start(&self, replica: u64, egress: &str) -> SocketAddr {
        let text = r#"{"service": "curl", "image": "bramble/curl:latest"}"#;
        let written: FunctionDeployment = serde_json::from_str(text).unwrap();
        let desired = DesiredReplica {
            version: 1,
            spec: FunctionSpec::check(&written, "").unwrap(),
            image: None,
            secrets: Default::default(),
            devices: Default::default(),
            source: None,
            egress: Some(egress.parse().unwrap()),
        };
        let replica = ReplicaId(replica);
        self.run(Step::Start {
            replica,
            desired: Box::new(desired),
            generation: Generation::default(),
        })
        .await;
        wait::Wait::up_to(SOON)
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

    /// Waits until all of Bramble's firewall rules are gone. Docker may take a moment to release a network.
    async fn no_rule_is_left(&self) {
        wait::Wait::up_to(SOON)
            .until_async("the rules to be removed", async || {
                self.engine.list().await.unwrap();
                let rules = run("iptables-save");
                if rules.contains("BRAMBLE") {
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
    let place = format!("http://{host}:{port}/");
    let mut stream = TcpStream::connect(function).await.unwrap();
    let call = format!(
        "POST / HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{place}",
        place.len()
    );
    stream.write_all(call.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    match &answer[9..12] {
        "200" => true,
        "502" if answer.contains("cannot be reached") => false,
        _ => panic!("{place}: {answer}"),
    }
}

#[test]
fn functions_reach_only_the_gateway_and_their_allowed_egress() {
    on_a_host(8, async |world| {
        let (node, printer, camera) = (world.node, world.printer, world.camera);
        let open = world.start(1, "internet,lan").await;
        let open_too = world.start(2, "internet,lan").await;
        let usual = world.start(3, "internet").await;
        let usual_too = world.start(4, "internet").await;
        let printing = world.start(5, &format!("internet,{printer}")).await;
        let alone = world.start(6, "none").await;

        for function in [open, usual, printing, alone] {
            assert!(reaches(function, "gateway", GATEWAY_PORT).await, "{function}");
        }
        for function in [open, usual, printing] {
            assert!(reaches(function, ON_THE_INTERNET, PORT).await, "{function}");
        }
        assert!(!reaches(alone, ON_THE_INTERNET, PORT).await);

        // The unrestricted function proves that each target is reachable.
        for (host, port) in [
            (node, GATEWAY_PORT),
            (node, PORT),
            (printer, PORT),
            (camera, PORT),
        ] {
            assert!(reaches(open, host, port).await, "{host}:{port}");
            assert!(!reaches(usual, host, port).await, "{host}:{port}");
            assert!(!reaches(alone, host, port).await, "{host}:{port}");
            assert_eq!(
                reaches(printing, host, port).await,
                host == printer,
                "{host}:{port}"
            );
        }
        assert!(reaches(open, "gateway", PORT).await);
        assert!(!reaches(usual, "gateway", PORT).await, "another port of the node");
        assert!(reaches(open, open_too.ip(), open_too.port()).await);
        assert!(!reaches(usual, usual_too.ip(), usual_too.port()).await);
        assert!(!reaches(usual, open.ip(), open.port()).await);
    });
}

#[test]
fn network_rules_are_not_inherited_and_are_removed_when_unused() {
    // One network is for unrestricted functions, so restricted functions must reuse the addresses of the other.
    on_a_host(2, async |world| {
        let (printer, camera) = (world.printer, world.camera);
        let first = world.start(1, &format!("internet,{printer}")).await;
        assert!(reaches(first, printer, PORT).await);
        world.stop(1).await;
        world.no_rule_is_left().await;

        let second = world.start(2, &format!("internet,{camera}")).await;
        assert_eq!(second, first, "this shows nothing if the address is another");
        assert!(reaches(second, camera, PORT).await);
        assert!(!reaches(second, printer, PORT).await);

        // A restarted agent adopts the rules, and restores any that were removed.
        for meanwhile in ["true", "iptables -P FORWARD ACCEPT && iptables -F"] {
            run(meanwhile);
            world.restart_agent().await;
            assert!(reaches(second, camera, PORT).await, "{meanwhile}");
            assert!(!reaches(second, printer, PORT).await, "{meanwhile}");
        }
        // Starting another function also restores the rules.
        run("iptables -F");
        assert!(reaches(second, printer, PORT).await, "nothing prevents it now");
        let third = world.start(3, &format!("internet,{camera}")).await;
        for function in [second, third] {
            assert!(!reaches(function, printer, PORT).await);
        }

        world.stop(2).await;
        world.stop(3).await;
        world.no_rule_is_left().await;
    });
}
