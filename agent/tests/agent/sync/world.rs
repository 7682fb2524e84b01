//! An agent with a simulated engine, connected to a scripted leader.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use agent::{
    Agent, AgentConfig, Counts, EngineConfig, Heartbeat, LeaveHandle, Members,
    engine::fake::{FakeEngine, SharedFakeEngine},
};
use api::{NodeId, leader::sync::Phase};
use futures_util::future::BoxFuture;
use gateway::{Gateway, GatewayConfig};
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};
use tokio_util::sync::CancellationToken;
use transport::{Authority, Client, Identity};

use super::{R1, leader::Leader};

pub(super) struct World {
    pub(super) leader: Leader,
    pub(super) engine: SharedFakeEngine,
    pub(super) gateway: Gateway,
    pub(super) authority: Authority,
    pub(super) state: TempDir,
    pub(super) identity: Arc<Identity>,
    /// How many times the agent's heartbeat has fired.
    pub(super) beats: Arc<AtomicUsize>,
    pub(super) stop: CancellationToken,
    pub(super) counts: Option<Counts>,
    /// The handle that makes the node leave the bramble, and a future that completes once all its replicas have
    /// stopped.
    pub(super) leave: Option<(LeaveHandle, BoxFuture<'static, ()>)>,
}

impl Drop for World {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

/// Responds to every request with 200, on behalf of the fake engine's replicas.
async fn start_healthy_server() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let mut request = [0; 1024];
                _ = stream.read(&mut request).await;
                _ = stream
                    .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
                    .await;
            });
        }
    });
    address
}

impl World {
    /// Creates a world whose agent has not started yet.
    pub(super) async fn without_agent() -> Self {
        // A paused clock jumps to the next timer whenever all tasks are waiting, even if they are waiting for a socket.
        // A 1 ms timer keeps those jumps short.
        tokio::spawn(async {
            loop {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        });
        let authority = Authority::create().unwrap();
        let identity = Arc::new(Identity::issued_by(&authority).unwrap());
        let config = GatewayConfig {
            node: identity.id(),
            name: "pi".to_owned(),
            version: "test".to_owned(),
            ..GatewayConfig::default()
        };
        Self {
            leader: Leader::start(&authority).await,
            engine: SharedFakeEngine::new(FakeEngine::listening_at(start_healthy_server().await)),
            gateway: Gateway::new(config, Client::new(identity.clone())),
            authority,
            state: tempfile::tempdir().unwrap(),
            identity,
            beats: Arc::default(),
            stop: CancellationToken::new(),
            counts: None,
            leave: None,
        }
    }

    pub(super) fn start_agent(&mut self, controllers: Vec<(NodeId, SocketAddr)>) {
        self.stop.cancel();
        self.stop = CancellationToken::new();
        let config = AgentConfig {
            node: self.identity.id(),
            name: "pi-3b-7f2a".to_owned(),
            bramble: "test".to_owned(),
            version: "0.1.0".to_owned(),
            address: agent::OwnAddress::Fixed("127.0.0.1:7443".parse().unwrap()),
            state_dir: self.state.path().to_owned(),
            root: "/".into(),
            builtin_dir: "/nonexistent".into(),
            engine: EngineConfig::Docker { address: None },
            rejected_peers: agent::RejectedPeers::default(),
            virtual_board: None,
        };
        let before = agent::SavedCluster {
            controllers,
            members: None,
        };
        let members = Members::new(
            config.node,
            config.address.clone(),
            before,
            self.gateway.clone(),
            None,
        );
        let agent = Agent::new(
            config,
            members,
            Client::new(self.identity.clone()),
            Client::bulk(self.identity.clone()),
        )
        .unwrap();
        let beats = self.beats.clone();
        let agent = agent.with_heartbeat(Heartbeat::new(move || _ = beats.fetch_add(1, Ordering::Relaxed)));
        self.counts = Some(agent.counts());
        self.leave = Some((agent.leave(), Box::pin(agent.wait_until_empty())));
        tokio::spawn(agent.run_with(self.engine.clone(), self.stop.clone()));
    }

    pub(super) async fn new() -> Self {
        let mut world = Self::without_agent().await;
        world.leader.order(1, &[]);
        world.start_agent(vec![(world.leader.id, world.leader.address)]);
        world
    }

    /// Creates a world in which R1 is ready.
    pub(super) async fn with_r1() -> Self {
        let world = Self::new().await;
        world.leader.order(2, &[R1]);
        world.leader.wait_for_phase(R1, Phase::Ready).await;
        world
    }

    /// Creates a world in which replica `R1` is running and the agent knows a second controller.
    pub(super) async fn with_r1_and_another_controller() -> (Self, Leader) {
        let mut world = Self::without_agent().await;
        let other = Leader::start(&world.authority).await;
        world.leader.order(1, &[R1]);
        world.start_agent(vec![
            (world.leader.id, world.leader.address),
            (other.id, other.address),
        ]);
        world.leader.wait_for_phase(R1, Phase::Ready).await;
        (world, other)
    }
}
