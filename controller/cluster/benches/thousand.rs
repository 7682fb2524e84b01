//! Measures the leader's time and memory use with 1000 nodes and 30,000 replicas, including when a third of the nodes
//! fail at once.
//!
//! The benchmark covers the leader's decisions (reports, orders, plans and the state) and the JSON encoding of reports
//! and orders. It does not cover Raft, TLS or sending routes. Every function receives calls through the first node.

#![expect(
    clippy::disallowed_methods,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark measures, prints figures, and fails by panicking"
)]

use std::{
    hint::black_box,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::{Duration, Instant},
};

use api::{
    FunctionSpec, Memory, NodeFacts, NodeId, Timestamp,
    encoding::versioned::{decode, encode},
    leader::sync::{FunctionCounters, Phase, ReplicaReport, SyncRequest, SyncResponse},
};
use cluster::{
    Action, Command, FunctionAction, LeaderMemory, Moment, NodeAction, State,
    leader::{lights, sync},
    placement::{capacity, routes::routes},
    state::command::Expect,
};
use serde_json::json;

const NODES: u32 = 1000;
const FUNCTIONS: usize = 300;
const REPLICAS_EACH: usize = 100;

struct Leader {
    state: State,
    memory: LeaderMemory,
    now: Duration,
    /// The time spent computing.
    busy: Duration,
}

fn id(node: u32) -> NodeId {
    NodeId::from_number(u128::from(node) + 1)
}

/// Returns the report of a node whose assigned replicas are all ready.
fn report(state: &State, node: u32, now: Duration) -> SyncRequest {
    let replicas = sync::desired(state, id(node)).into_iter().map(|(id, desired)| {
        let report = ReplicaReport {
            function: desired.spec.name,
            phase: Phase::Ready,
            reason: "".into(),
            restarts: 0,
            address: None,
            usage: None,
            source: None,
            tried: None,
            limit_s: None,
        };
        (id, report)
    });
    let facts = NodeFacts {
        name: format!("pi-{node}"),
        address: SocketAddr::from((Ipv4Addr::from_bits(0x0a00_0001 + node), 7443)),
        memory: Memory::from_mib(2048),
        ..fixtures::facts()
    };
    let called = state.functions().keys().filter(|_| node == 0);
    let counters = called.map(|name| FunctionCounters {
        function: name.clone(),
        created: None,
        started: now.as_secs(),
        finished: [(200, now.as_secs())].into(),
        durations: Vec::new(),
        in_flight: 0,
        waiting: 0,
        replicas: Default::default(),
        error: None,
    });
    SyncRequest {
        routes: Some(state.routes_revision()),
        counters: counters.collect(),
        generation: state.generation(id(node)),
        replicas: Some(replicas.collect()),
        ..fixtures::report(facts)
    }
}

impl Leader {
    fn decide(&mut self, step: impl FnOnce(&State, &mut LeaderMemory, Moment) -> Vec<Action>) {
        let started = Instant::now();
        for action in step(&self.state, &mut self.memory, Moment::new(self.now)) {
            self.state
                .apply(Command::by_bramble(Timestamp::from_millis(0), action));
        }
        self.busy += started.elapsed();
    }

    /// Simulates one second: `nodes` nodes report once and get their orders, and the leader plans four times.
    fn run_second(&mut self, nodes: u32) {
        for node in 0..nodes {
            let report = encode(&report(&self.state, node, self.now));
            self.decide(|state, memory, now| {
                let report = decode(&report).unwrap();
                let actions = sync::receive(state, memory, id(node), &report, now).unwrap();
                if let Some(mut orders) = sync::orders_now(state, id(node), &report) {
                    let now = lights::Now {
                        wall: Timestamp::default(),
                        minute_of_day: 0,
                    };
                    memory.complete(&mut orders, state, id(node), now);
                    black_box(encode(&SyncResponse::Orders(orders)));
                }
                actions
            });
        }
        for _ in 0..4 {
            self.now += Duration::from_millis(250);
            self.decide(|state, memory, now| memory.pass(state, id(0), now));
        }
    }

    /// Runs until all replicas are serving on the first `nodes` nodes.
    fn settle(&mut self, label: &str, nodes: u32) {
        self.busy = Duration::ZERO;
        let seconds = (1..600).find(|_| {
            self.run_second(nodes);
            let replicas = self.state.replicas().values();
            replicas
                .filter(|replica| replica.node < id(nodes) && self.state.is_serving(replica))
                .count()
                == FUNCTIONS * REPLICAS_EACH
        });
        let seconds = seconds.expect("all replicas are serving again");
        println!(
            "{label:<24} {seconds:>3} rounds of reports, {:.2} s of computing",
            self.busy.as_secs_f64()
        );
        for (node, requested) in capacity::requested(&self.state) {
            assert!(requested.fits(capacity::for_replicas(&self.state.node(node).unwrap().facts)));
        }
    }
}

fn deployment(number: usize) -> Action {
    let replicas = REPLICAS_EACH.to_string();
    let deployment = json!({
        "service": format!("function-{number}"),
        "image": "bramble/env:latest",
        "requests": {"memory": "32Mi", "cpu": "50m"},
        "labels": {"com.openfaas.scale.min": replicas, "com.openfaas.scale.max": replicas},
    });
    let spec = FunctionSpec::check(&serde_json::from_value(deployment).unwrap(), "").unwrap();
    Action::Function(FunctionAction::PutFunction {
        spec: Arc::new(spec),
        expect: Expect::Any,
    })
}

fn main() {
    let (state, now) = (State::default(), Duration::ZERO);
    let mut leader = Leader {
        memory: LeaderMemory::new(&state, Moment::new(now)),
        state,
        now,
        busy: Duration::ZERO,
    };
    leader.decide(|_, _, _| {
        vec![Action::Node(NodeAction::Found {
            name: "bramble".to_owned(),
            may_rename: false,
        })]
    });
    leader.run_second(NODES);
    leader.decide(|_, _, _| (0..FUNCTIONS).map(deployment).collect());

    println!("{NODES} nodes, {} replicas", FUNCTIONS * REPLICAS_EACH);
    leader.settle("all are placed", NODES);
    leader.settle("nothing changes", NODES);
    leader.settle("a third is lost", NODES * 2 / 3);

    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let peak = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:"))
        .unwrap();
    let routes = serde_json::to_vec(&routes(&leader.state)).unwrap();
    println!(
        "memory at most {}; a snapshot has {} kB, the routes {} kB",
        peak.trim(),
        encode(&leader.state).len() >> 10,
        routes.len() >> 10
    );
}
