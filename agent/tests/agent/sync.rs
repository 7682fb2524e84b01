//! Tests an agent against a scripted leader, over real mutual TLS and with a simulated engine.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    net::SocketAddr,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use agent::{
    Agent, AgentConfig, Counts, EngineConfig, Heartbeat, LeaveHandle, Members,
    engine::{
        Ending,
        fake::{FakeEngine, SharedFakeEngine},
    },
};
use api::{
    FunctionSpec, Generation, NodeId, ReplicaId,
    light::Light,
    namespaces::Egress,
    openfaas::FunctionDeployment,
    sync::{DesiredReplica, MAX_WAIT, Orders, Phase, Routes, SYNC_PATH, SyncAnswer, SyncRequest},
    totals::{FunctionTotals, Totals},
    versioned,
};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use gateway::{Gateway, GatewayConfig};
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::{body::Incoming, service::service_fn};
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
    sync::watch,
    time::{sleep, timeout},
};
use tokio_util::sync::{CancellationToken, DropGuard};
use transport::{Authority, Client, Identity, PeerId, PeerStatus};

const R1: ReplicaId = ReplicaId(1);

/// A scripted controller that follows the protocol and records its requests.
#[derive(Clone)]
struct Leader {
    id: NodeId,
    address: SocketAddr,
    answer: watch::Sender<SyncAnswer>,
    heard: Arc<Mutex<Vec<(Instant, SyncRequest)>>>,
    /// Whether it tells every node that it was removed.
    removes: Arc<AtomicBool>,
    _stop: Arc<DropGuard>,
}

impl Leader {
    async fn start(authority: &Authority) -> Self {
        let identity = Arc::new(Identity::issued_by(authority).unwrap());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stop = CancellationToken::new();
        let leader = Self {
            id: identity.id(),
            address: listener.local_addr().unwrap(),
            answer: watch::Sender::new(SyncAnswer::NotAdmitted),
            heard: Arc::default(),
            removes: Arc::default(),
            _stop: Arc::new(stop.clone().drop_guard()),
        };
        let (answer, heard) = (leader.answer.clone(), leader.heard.clone());
        let service = service_fn(move |request: Request<Incoming>| {
            let (mut answer, heard) = (answer.subscribe(), heard.clone());
            async move {
                assert_eq!(request.uri().path(), SYNC_PATH);
                let peer = *request.extensions().get::<PeerId>().unwrap();
                let body = request.into_body().collect().await.unwrap().to_bytes();
                let request: SyncRequest = versioned::decode(&body).unwrap();
                assert_ne!(peer.0, NodeId::default());
                heard.lock().unwrap().push((Instant::now(), request.clone()));
                // Holds the request open until something changes for this node.
                let is_news = |answer: &SyncAnswer| match answer {
                    SyncAnswer::Orders(orders) => request.generation != Some(orders.generation),
                    _ => true,
                };
                _ = timeout(MAX_WAIT, answer.wait_for(is_news)).await;
                let mut answer = answer.borrow().clone();
                if let SyncAnswer::Orders(orders) = &mut answer {
                    orders
                        .desired
                        .take_if(|_| request.generation == Some(orders.generation));
                    let known = request.routes;
                    orders.routes.take_if(|routes| known == Some(routes.revision));
                }
                Ok::<_, Infallible>(Response::new(Full::new(Bytes::from(versioned::encode(&answer)))))
            }
        });
        let removes = leader.removes.clone();
        let admitted = move |_| match removes.load(Ordering::Relaxed) {
            true => PeerStatus::Removed,
            false => PeerStatus::Member,
        };
        tokio::spawn(transport::serve(listener, identity, admitted, service, stop));
        leader
    }

    /// Makes it respond that it is not the leader and knows no leader.
    fn steps_down(&self) {
        self.answer.send_replace(SyncAnswer::NotLeader { leader: None });
    }

    /// Orders these replicas from now on.
    fn order(&self, number: u64, replicas: &[ReplicaId]) {
        let generation = Generation { epoch: 1, number };
        let written = FunctionDeployment {
            service: "env".to_owned(),
            image: "bramble/env:latest".to_owned(),
            ..FunctionDeployment::default()
        };
        let desired = DesiredReplica {
            version: 1,
            spec: FunctionSpec::check(&written, "").unwrap(),
            image: None,
            secrets: Default::default(),
            devices: Default::default(),
            source: None,
            egress: None,
        };
        self.answer.send_replace(SyncAnswer::Orders(Orders {
            urgent: Default::default(),
            pools: Vec::new(),
            generation,
            desired: Some(
                replicas
                    .iter()
                    .map(|replica| (*replica, desired.clone()))
                    .collect(),
            ),
            routes: Some(Routes {
                revision: generation,
                nodes: [(self.id, self.address)].into(),
                controllers: [self.id].into(),
                leader: Some(self.id),
                ..Routes::default()
            }),
            route_changes: None,
            job_callers: [].into(),
            accepts_brief: false,
            brief: false,
            light: Light::default(),
            holdings: None,
            holders: BTreeMap::new(),
            first_visit_code: None,
            modified_by_user: false,
            dissolved: None,
            power: None,
            name: None,
            update: None,
            totals: Default::default(),
        }));
    }

    fn last(&self) -> Option<SyncRequest> {
        self.heard
            .lock()
            .unwrap()
            .last()
            .map(|(_, request)| request.clone())
    }

    /// Waits for a request for which `is_it` holds.
    async fn hears(&self, what: &str, is_it: impl Fn(&SyncRequest) -> bool) -> SyncRequest {
        let began = Instant::now();
        loop {
            match self.last() {
                Some(request) if is_it(&request) => return request,
                last => assert!(
                    began.elapsed() < Duration::from_secs(10),
                    "timed out waiting until {what}; last request: {last:?}"
                ),
            }
            sleep(Duration::from_millis(5)).await;
        }
    }

    /// Waits for a request after the first `known` that satisfies `is_it`. Later requests may contain less.
    async fn hears_after(&self, known: usize, what: &str, is_it: impl Fn(&SyncRequest) -> bool) {
        let began = Instant::now();
        let is_heard = || {
            let heard = self.heard.lock().unwrap();
            heard[known..].iter().any(|(_, request)| is_it(request))
        };
        while !is_heard() {
            assert!(
                began.elapsed() < Duration::from_secs(10),
                "timed out waiting until {what}"
            );
            sleep(Duration::from_millis(5)).await;
        }
    }

    async fn hears_phase(&self, replica: ReplicaId, phase: Phase) -> SyncRequest {
        let is_it = |request: &SyncRequest| {
            request
                .replicas
                .as_ref()
                .is_some_and(|all| all.get(&replica).is_some_and(|one| one.phase == phase))
        };
        self.hears(&format!("{replica} is {phase}"), is_it).await
    }
}

struct World {
    leader: Leader,
    engine: SharedFakeEngine,
    gateway: Gateway,
    authority: Authority,
    state: TempDir,
    identity: Arc<Identity>,
    /// The number of the agent's heartbeats.
    beats: Arc<AtomicUsize>,
    stop: CancellationToken,
    counts: Option<Counts>,
    /// The handle for leaving, and a future that completes when no replicas are left.
    leave: Option<(LeaveHandle, BoxFuture<'static, ()>)>,
}

impl Drop for World {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

/// Responds to every request with 200, on behalf of the fake engine's replicas.
async fn healthy() -> SocketAddr {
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
    /// A node without its agent.
    async fn without_agent() -> Self {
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
            engine: SharedFakeEngine::new(FakeEngine::answering_at(healthy().await)),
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

    fn start_agent(&mut self, controllers: Vec<(NodeId, SocketAddr)>) {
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
            engine: EngineConfig::Docker { place: None },
            rejected_peers: agent::RejectedPeers::default(),
            virtual_board: None,
        };
        let before = agent::BeforeStart {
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
        self.leave = Some((agent.leave(), Box::pin(agent.is_empty())));
        tokio::spawn(agent.run_with(self.engine.clone(), self.stop.clone()));
    }

    async fn new() -> Self {
        let mut world = Self::without_agent().await;
        world.leader.order(1, &[]);
        world.start_agent(vec![(world.leader.id, world.leader.address)]);
        world
    }

    /// A world whose replica R1 is ready.
    async fn with_r1() -> Self {
        let world = Self::new().await;
        world.leader.order(2, &[R1]);
        world.leader.hears_phase(R1, Phase::Ready).await;
        world
    }

    /// Creates a world with R1 in which the agent knows a second controller.
    async fn with_r1_and_another_controller() -> (Self, Leader) {
        let mut world = Self::without_agent().await;
        let other = Leader::start(&world.authority).await;
        world.leader.order(1, &[R1]);
        world.start_agent(vec![
            (world.leader.id, world.leader.address),
            (other.id, other.address),
        ]);
        world.leader.hears_phase(R1, Phase::Ready).await;
        (world, other)
    }
}

#[tokio::test]
async fn a_node_warns_if_it_cannot_enforce_network_restrictions() {
    let mut world = World::without_agent().await;
    world.engine.lock().is_open = true;
    world.leader.order(1, &[R1]);
    world.start_agent(vec![(world.leader.id, world.leader.address)]);
    let ready = world.leader.hears_phase(R1, Phase::Ready).await;
    assert!(ready.vitals.warnings.is_empty(), "it may reach everything");
    world.leader.answer.send_modify(|answer| {
        let SyncAnswer::Orders(orders) = answer else {
            return;
        };
        orders.generation.number += 1;
        let ordered = orders.desired.iter_mut().flat_map(BTreeMap::values_mut);
        ordered.for_each(|desired| desired.egress = Some(Egress::INTERNET));
    });
    let warns = |request: &SyncRequest| {
        let mut warnings = request.vitals.warnings.iter();
        warnings.any(|warning| warning.contains("restrictions need Docker"))
    };
    let request = world.leader.hears("it warns", warns).await;
    let id = request.vitals.warnings_i18n[0].as_ref().unwrap();
    assert_eq!(id.id, "engine.network-unrestricted");
}

#[tokio::test]
async fn orders_are_executed_and_reported_immediately() {
    let world = World::new().await;
    let hello = world
        .leader
        .hears("the orders are accepted", |r| r.generation.is_some())
        .await;
    assert_eq!(
        (hello.facts.name.as_str(), hello.facts.version.as_str()),
        ("pi-3b-7f2a", "0.1.0")
    );
    assert_eq!(hello.replicas, Some(BTreeMap::new()));
    assert!(hello.vitals.memory_available.bytes() > 0 && hello.vitals.disk_total_bytes > 0);

    let began = Instant::now();
    world.leader.order(2, &[R1]);
    let request = world.leader.hears_phase(R1, Phase::Ready).await;
    assert!(
        began.elapsed() < MAX_WAIT,
        "a phase change should not wait for the open request: {:?}",
        began.elapsed()
    );
    let generation = Generation { epoch: 1, number: 2 };
    assert_eq!(
        (request.generation, request.routes),
        (Some(generation), Some(generation))
    );
    assert_eq!(world.gateway.routes().revision, generation);
}

#[tokio::test]
async fn the_heartbeat_fires_with_or_without_a_leader() {
    let mut world = World::with_r1().await;
    assert!(world.beats.load(Ordering::Relaxed) > 0);
    for controllers in [vec![], vec![(world.leader.id, "127.0.0.1:9".parse().unwrap())]] {
        world.start_agent(controllers);
        let before = world.beats.load(Ordering::Relaxed);
        sleep(Duration::from_secs(3)).await;
        assert!(world.beats.load(Ordering::Relaxed) >= before + 2);
    }
}

#[tokio::test]
async fn an_idle_node_syncs_about_once_a_second() {
    let world = World::with_r1().await;
    let before = world.leader.heard.lock().unwrap().len();
    sleep(Duration::from_millis(2500)).await;
    let asked = world.leader.heard.lock().unwrap().len() - before;
    assert!((2..=4).contains(&asked), "{asked} requests in 2.5 s");
}

#[tokio::test]
async fn an_unwanted_replica_is_drained_and_removed() {
    let world = World::with_r1().await;
    world.leader.order(3, &[]);
    world.leader.hears_phase(R1, Phase::Draining).await;
    assert_eq!(world.engine.lock().list().len(), 1);
    world
        .leader
        .hears("it is gone", |r| r.replicas == Some(BTreeMap::new()))
        .await;
    assert!(world.engine.lock().list().is_empty());
}

#[tokio::test]
async fn a_node_that_leaves_alone_stops_its_replicas_gracefully_and_ignores_later_orders() {
    let mut world = World::without_agent().await;
    world.leader.order(1, &[R1]);
    world.start_agent(vec![(world.leader.id, world.leader.address)]);
    let (leave, empty) = world.leave.take().unwrap();
    world.leader.hears_phase(R1, Phase::Ready).await;
    leave.leave();
    world.leader.hears_phase(R1, Phase::Draining).await;
    world.leader.order(2, &[R1]);
    timeout(Duration::from_secs(10), empty)
        .await
        .expect("it is empty");
    assert!(world.engine.lock().list().is_empty());
    sleep(Duration::from_millis(300)).await;
    assert!(
        world.engine.lock().list().is_empty(),
        "no replica should start again"
    );
}

#[tokio::test]
async fn a_crashed_replica_is_reported_and_restarted() {
    let world = World::with_r1().await;
    world.engine.lock().kill(
        R1,
        Ending {
            code: 3,
            ..Ending::default()
        },
    );
    world.engine.notify();
    let request = world.leader.hears_phase(R1, Phase::Failing).await;
    let report = &request.replicas.unwrap()[&R1];
    assert!(report.reason.contains("exited with code 3"), "{report:?}");
    let id = serde_json::to_string(&report.reason_i18n).unwrap();
    assert!(id.contains("replicas.exited"), "{id}");
    let request = world.leader.hears_phase(R1, Phase::Ready).await;
    assert_eq!(request.replicas.unwrap()[&R1].restarts, 1);
}

#[tokio::test]
async fn older_orders_are_rejected_without_a_request_storm() {
    let world = World::with_r1().await;
    world.leader.order(1, &[]);
    let before = world.leader.heard.lock().unwrap().len();
    sleep(Duration::from_millis(1500)).await;
    assert_eq!(world.engine.lock().list().len(), 1);
    let request = world.leader.last().unwrap();
    assert_eq!(request.generation, Some(Generation { epoch: 1, number: 2 }));
    let asked = world.leader.heard.lock().unwrap().len() - before;
    assert!(asked < 10, "{asked} requests");
}

#[tokio::test]
async fn a_redirect_from_a_follower_is_followed() {
    let mut world = World::without_agent().await;
    let follower = Leader::start(&world.authority).await;
    let leader = Some((world.leader.id, world.leader.address));
    follower.answer.send_replace(SyncAnswer::NotLeader { leader });
    world.leader.order(1, &[R1]);
    world.start_agent(vec![(follower.id, follower.address)]);
    world.leader.hears_phase(R1, Phase::Ready).await;
    assert_eq!(follower.heard.lock().unwrap().len(), 1);
}

#[tokio::test]
async fn a_disconnected_node_keeps_its_replicas_and_tries_the_next_controller() {
    let (world, other) = World::with_r1_and_another_controller().await;
    // For a while there is no leader.
    world.leader.steps_down();
    other.steps_down();
    other.hears("the other controller is contacted", |_| true).await;
    sleep(Duration::from_millis(500)).await;
    assert_eq!(world.engine.lock().list().len(), 1);

    other.order(2, &[R1, ReplicaId(2)]);
    other.hears_phase(ReplicaId(2), Phase::Ready).await;
}

#[tokio::test]
async fn totals_are_sent_to_the_next_leader_once_and_survive_a_planned_stop() {
    let (mut world, other) = World::with_r1_and_another_controller().await;
    let mut its = FunctionTotals::default();
    its.observe(NodeId::from_number(9), 1, 100);
    let totals = Totals([("env".parse().unwrap(), its)].into());
    let knows = |leader: &Leader| {
        leader.order(2, &[R1]);
        leader.answer.send_modify(|answer| {
            if let SyncAnswer::Orders(orders) = answer {
                orders.totals = totals.clone();
            }
        });
    };
    let tells = |request: &SyncRequest| request.totals == totals;
    knows(&world.leader);
    let heard = |r: &SyncRequest| r.generation.is_some_and(|seen| seen.number == 2);
    let request = world.leader.hears("the orders are accepted", heard).await;
    assert!(
        request.totals.is_empty(),
        "totals should not be sent back to their source"
    );

    world.leader.steps_down();
    other.hears("the totals are reported", tells).await;
    knows(&other);
    other
        .hears("the totals are no longer reported", |request| {
            request.totals.is_empty()
        })
        .await;

    world.stop.cancel();
    world.counts.take().unwrap().keep();
    let known = other.heard.lock().unwrap().len();
    world.start_agent(vec![(other.id, other.address)]);
    other
        .hears_after(known, "the saved totals are reported", tells)
        .await;
    assert!(
        !world.state.path().join("totals").exists(),
        "the file should be removed after reading"
    );
}

#[tokio::test]
async fn an_unresponsive_engine_is_reported_and_its_replicas_are_unknown() {
    let world = World::with_r1().await;
    world.engine.set_reachable(false);
    let request = world
        .leader
        .hears("replicas are not known", |r| r.replicas.is_none())
        .await;
    let warnings: Vec<_> = request.vitals.warnings.iter().map(String::as_str).collect();
    assert_eq!(warnings, ["the fake engine is not responding: simulated outage"]);
    world.engine.set_reachable(true);
    let request = world.leader.hears_phase(R1, Phase::Ready).await;
    assert!(request.vitals.warnings.is_empty());
    assert_eq!(request.replicas.unwrap()[&R1].restarts, 0);
}

#[tokio::test]
async fn a_restarted_agent_adopts_running_replicas() {
    let mut world = World::with_r1().await;
    let first = world.leader.last().unwrap().incarnation;
    let before = world.engine.lock().list();
    world.leader.answer.send_replace(SyncAnswer::NotAdmitted);
    world.start_agent(vec![(world.leader.id, world.leader.address)]);
    let request = world
        .leader
        .hears("the restarted agent reports", |r| {
            r.incarnation != first && r.replicas.is_some()
        })
        .await;
    assert_eq!(request.generation, None);
    assert!(request.replicas.unwrap().contains_key(&R1));
    world.leader.order(2, &[R1]);
    world
        .leader
        .hears("the orders are accepted", |r| {
            r.incarnation != first && r.generation.is_some()
        })
        .await;
    world.leader.hears_phase(R1, Phase::Ready).await;
    assert_eq!(world.engine.lock().list(), before);
}

#[tokio::test]
async fn a_removed_node_stops_its_replicas_and_stops_syncing() {
    let world = World::with_r1().await;
    world.leader.removes.store(true, Ordering::Relaxed);
    let began = Instant::now();
    while !world.engine.lock().list().is_empty() {
        assert!(
            began.elapsed() < Duration::from_secs(10),
            "the replicas were not stopped"
        );
        sleep(Duration::from_millis(20)).await;
    }
    world.leader.removes.store(false, Ordering::Relaxed);
    let before = world.leader.heard.lock().unwrap().len();
    sleep(Duration::from_millis(1_500)).await;
    assert_eq!(world.leader.heard.lock().unwrap().len(), before, "it has left");
}

#[tokio::test]
async fn a_non_member_cannot_make_a_node_leave() {
    let (world, liar) = World::with_r1_and_another_controller().await;
    // This controller was itself removed, but still has its certificate.
    liar.removes.store(true, Ordering::Relaxed);
    // Makes the node try other controllers.
    world.leader.steps_down();
    sleep(Duration::from_secs(3)).await;
    assert_eq!(world.engine.lock().list().len(), 1);
    world.leader.order(3, &[R1]);
    world
        .leader
        .hears("it still takes orders", |request| {
            request.generation == Some(Generation { epoch: 1, number: 3 })
        })
        .await;
}

#[tokio::test]
async fn route_changes_are_applied_if_they_fit_and_otherwise_all_routes_are_requested() {
    let world = World::with_r1().await;
    let revision = |number| Generation { epoch: 1, number };
    for (since, number, then) in [(2, 3, Some(revision(3))), (7, 8, None)] {
        let known = world.leader.heard.lock().unwrap().len();
        world.leader.answer.send_modify(|answer| {
            if let SyncAnswer::Orders(orders) = answer {
                (orders.generation, orders.routes) = (revision(number), None);
                orders.route_changes = Some(api::sync::RouteChanges {
                    since: revision(since),
                    revision: revision(number),
                    functions: BTreeMap::new(),
                });
            }
        });
        world
            .leader
            .hears_after(known, "the changes are handled", |request| request.routes == then)
            .await;
        assert_eq!(world.gateway.routes().revision, revision(3));
    }
    let heard = world.leader.heard.lock().unwrap();
    assert!(
        heard.iter().all(|(_, request)| !request.brief),
        "this leader does not accept brief requests"
    );
}
