//! A simulated node, with an engine whose containers outlive the agent's process, and an agent that runs the real
//! `agent::Replicas` logic.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use agent::{
    Replicas,
    engine::{ExitInfo, ObservedReplica, SandboxStock, State, VacantSandbox, fake::FakeEngine},
    replicas::{ProbeKind, plan::Step},
};
use api::{
    FunctionName, Generation, Memory, NodeFacts, NodeId, NodeVitals, ReplicaId, Timestamp,
    functions::sandboxes::SandboxKind,
    leader::{
        sync::{FunctionCounters, Orders, Routes, SyncRequest},
        totals::Totals,
    },
    nodes::facts::EngineKind,
};

/// Typical classroom boards, as short name, usable memory in MiB, and platforms.
const BOARDS: [(&str, u32, &[&str]); 5] = [
    ("pi-3b-plus", 924, &["linux/arm64", "linux/arm/v7"]),
    ("pi-3b", 924, &["linux/arm64", "linux/arm/v7"]),
    ("pi-zero-2", 426, &["linux/arm64", "linux/arm/v7"]),
    ("pi-2b", 924, &["linux/arm/v7"]),
    ("pi-4b", 1848, &["linux/arm64", "linux/arm/v7"]),
];

/// How long an invocation waits for a replica before it gives up, in milliseconds.
const INVOCATION_TIMEOUT_MS: u64 = 10_000;

/// A function's name and creation time. The time distinguishes the function from earlier functions of the same name.
pub(super) type FunctionKey = (FunctionName, Option<Timestamp>);

/// One Pi.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) id: NodeId,
    pub(super) facts: NodeFacts,
    /// The number of times that the node has been powered on.
    pub(super) power: u64,
    pub(super) powered: bool,
    /// Whether the node is reachable over the network.
    pub(super) connected: bool,
    /// The number of times that the agent's process has started.
    pub(super) boot: u64,
    pub(super) engine: FakeEngine,
    /// The unused sandboxes, which outlive the agent like other containers.
    pub(super) sandboxes: Vec<VacantSandbox>,
    pub(super) agent: Option<Agent>,
    /// The generation of the newest orders that this node has accepted from the leader. It is kept across agent
    /// restarts.
    newest: Generation,
}

/// The state that is lost when the agent's process exits.
#[derive(Debug)]
pub(super) struct Agent {
    pub(super) replicas: Replicas,
    pub(super) routes: Routes,
    routed: bool,
    requests: u64,
    /// The number and send time of the sync request in flight.
    pub(super) pending_request: Option<(u64, u64)>,
    /// Invocations that ended, by function.
    pub(super) ended: BTreeMap<FunctionKey, u64>,
    /// The invocation totals that the leader last reported.
    leader_totals: Totals,
    /// The highest invocation total that the leader has reported for each function.
    pub(super) max_totals: BTreeMap<FunctionKey, u64>,
    /// The arrival times of invocations that are waiting for a replica.
    waiting: BTreeMap<FunctionKey, Vec<u64>>,
    /// The number of clients that call each function in a loop.
    pub(super) clients: BTreeMap<FunctionName, u32>,
    /// Queued calls that the leader makes through this gateway.
    pub(super) queued: BTreeMap<FunctionName, u32>,
}

impl Node {
    pub(super) fn new(number: usize) -> Self {
        let id = NodeId::from_number(number as u128 + 1);
        let (board, mib, platforms) = BOARDS[number % BOARDS.len()];
        let facts = NodeFacts {
            name: format!("{board}-{}", id.tail()),
            board: board.to_owned(),
            address: format!("10.0.{}.{}:7443", number / 250, number % 250)
                .parse()
                .expect("an address"),
            memory: Memory::from_mib(mib),
            platforms: platforms
                .iter()
                .map(|platform| platform.parse().expect("a platform"))
                .collect(),
            engine: EngineKind::Fake,
            ..fixtures::facts()
        };
        Self {
            id,
            facts,
            power: 1,
            powered: true,
            connected: true,
            boot: 0,
            engine: FakeEngine::new(),
            sandboxes: Vec::new(),
            agent: None,
            newest: Generation::default(),
        }
    }

    pub(super) fn start_agent(&mut self) {
        self.boot += 1;
        self.agent = Some(Agent {
            replicas: Replicas::new(self.facts.memory),
            routes: Routes::default(),
            routed: false,
            requests: 0,
            pending_request: None,
            ended: BTreeMap::new(),
            leader_totals: Totals::default(),
            max_totals: BTreeMap::new(),
            waiting: BTreeMap::new(),
            clients: BTreeMap::new(),
            queued: BTreeMap::new(),
        });
    }

    /// Kills the agent and all containers.
    pub(super) fn lose_power(&mut self) {
        self.powered = false;
        self.sandboxes.clear();
        self.agent = None;
        for replica in self.engine.list().into_keys() {
            self.engine.kill(
                replica,
                ExitInfo {
                    code: 137,
                    ..ExitInfo::default()
                },
            );
        }
    }

    /// Reads the container engine's state, probes the running replicas, and returns the engine operations to run next.
    pub(super) fn poll(&mut self, now: u64, probe_succeeds: &mut dyn FnMut() -> bool) -> Vec<Step> {
        let Some(agent) = &mut self.agent else {
            return Vec::new();
        };
        let time = Duration::from_millis(now);
        agent.replicas.observe(self.engine.list(), time);
        for (replica, (_, run)) in agent.replicas.running() {
            if probe_succeeds() {
                agent
                    .replicas
                    .record_probe(replica, &run, ProbeKind::Both, Ok(()), time);
            }
        }
        // A replica that has begun to start takes no second sandbox.
        let started = agent
            .replicas
            .memory_report(time)
            .residences
            .into_iter()
            .filter(|(_, residence)| residence.holds_memory());
        agent.replicas.set_sandboxes(SandboxStock {
            vacant: self.sandboxes.clone(),
            occupied: started.map(|(replica, _)| (replica, false)).collect(),
            ..SandboxStock::default()
        });
        let steps = agent.replicas.steps(time);
        if let Some(policy) = agent.replicas.start_policy() {
            // The engine removes surplus sandboxes at once, and creates missing ones one by one.
            self.sandboxes
                .retain(|spare| !policy.discard.contains(&spare.key));
            self.sandboxes.extend(policy.refill.map(|pool| VacantSandbox {
                key: format!("{now} {}", pool.size),
                kind: pool.kind,
                namespace: None,
                imports: pool.imports,
                parent: Memory::ZERO,
                vacant_for: Duration::ZERO,
            }));
        }
        for step in &steps {
            if let Step::Start { desired, .. } = step
                && let Some(kind) = SandboxKind::of(&desired.spec, desired.egress.clone())
                && let Some(taken) = self.sandboxes.iter().position(|spare| spare.kind == kind)
            {
                self.sandboxes.remove(taken);
            }
        }
        steps
    }

    /// Completes a container engine operation, which can take effect even if the agent that started it has exited.
    pub(super) fn finish_step(&mut self, now: u64, boot: u64, step: &Step, fails: bool) {
        if !fails {
            self.engine.run(step);
        }
        if self.boot == boot
            && let Some(agent) = &mut self.agent
        {
            let result = if fails {
                Err("the card is slow today".to_owned())
            } else {
                Ok(())
            };
            agent
                .replicas
                .finish_step(step, result.map_err(Into::into), Duration::from_millis(now));
        }
    }

    /// Returns the next sync request, unless one is in flight.
    pub(super) fn request(&mut self, now: u64) -> Option<(u64, Box<SyncRequest>)> {
        let agent = self.agent.as_mut()?;
        // A long poll lasts one second, so a request counts as lost after three seconds.
        if agent
            .pending_request
            .is_some_and(|(_, since)| now < since + 3_000)
        {
            return None;
        }
        agent.requests += 1;
        agent.pending_request = Some((agent.requests, now));
        let request = SyncRequest {
            incarnation: self.boot,
            facts: self.facts.clone(),
            vitals: NodeVitals::default(),
            generation: agent.replicas.generation(),
            routes: agent.routed.then_some(agent.routes.revision),
            replicas: agent.replicas.report(Duration::from_millis(now)),
            counters: agent.counters(),
            holdings: api::functions::images::Holdings::default(),
            rejected_peers: Vec::new(),
            update: None,
            update_on_stick: None,
            systems_on_stick: Vec::new(),
            urgent: None,
            accepts_route_changes: true,
            changed_replicas: None,
            memory: Some(agent.replicas.memory_report(Duration::from_millis(now))),
            brief: false,
            totals: agent.leader_totals.clone(),
        };
        Some((agent.requests, Box::new(request)))
    }

    /// Applies the leader's orders, unless they are a late response to an earlier sync request.
    pub(super) fn apply_orders(&mut self, now: u64, number: u64, orders: Orders) -> Result<(), String> {
        let Some(agent) = &mut self.agent else {
            return Ok(());
        };
        if agent.pending_request.map(|(pending, _)| pending) != Some(number) {
            return Ok(());
        }
        agent.pending_request = None;
        for (name, totals) in &orders.totals.0 {
            let max = agent
                .max_totals
                .entry((name.clone(), totals.created))
                .or_default();
            *max = totals.total().max(*max);
        }
        agent.leader_totals = orders.totals;
        agent.replicas.advise(agent::replicas::Advice {
            urgent: orders.urgent,
            pools: orders.pools,
            peaks: orders.peaks,
            ..Default::default()
        });
        let name = &self.facts.name;
        if let Some(routes) = orders.routes {
            if agent.routed && routes.revision < agent.routes.revision {
                return Err(format!("{name} was sent routes older than those it has"));
            }
            agent.routes = routes;
            agent.routed = true;
        }
        if let Some(changes) = orders.route_changes {
            if changes.since != agent.routes.revision {
                return Err(format!("{name} was sent changes to routes that it does not have"));
            }
            agent.routes.apply(changes);
        }
        if let Some(desired) = orders.desired {
            let time = Duration::from_millis(now);
            let result = agent.replicas.order(orders.generation, desired, time);
            result.map_err(|error| format!("{name} was sent old orders: {error}"))?;
            if orders.generation < self.newest {
                return Err(format!(
                    "{name} took orders {} after {}",
                    orders.generation, self.newest
                ));
            }
            self.newest = orders.generation;
        }
        Ok(())
    }

    pub(super) fn running(&self) -> BTreeSet<ReplicaId> {
        let running = |seen: &ObservedReplica| matches!(seen.state, State::Running { .. });
        self.engine
            .list()
            .into_iter()
            .filter(|(_, seen)| running(seen))
            .map(|(id, _)| id)
            .collect()
    }

    /// Completes the waiting invocations that now have a ready replica or have timed out. Returns how many were
    /// completed for each function.
    pub(super) fn serve_waiting(&mut self, now: u64) -> Vec<(FunctionKey, u64)> {
        let Some(agent) = &mut self.agent else {
            return Vec::new();
        };
        let mut ended = Vec::new();
        for (key, since) in &mut agent.waiting {
            let ready = agent
                .routes
                .functions
                .get(&key.0)
                .is_some_and(|route| !route.ready.is_empty());
            let before = since.len();
            since.retain(|since| !ready && now < since + INVOCATION_TIMEOUT_MS);
            ended.push((key.clone(), (before - since.len()) as u64));
        }
        agent.waiting.retain(|_, since| !since.is_empty());
        for (key, count) in &ended {
            *agent.ended.entry(key.clone()).or_default() += count;
        }
        ended
    }
}

impl Agent {
    /// Handles an invocation at this node's gateway. Returns the function's key if it completes immediately. Without a
    /// ready replica, the invocation waits.
    pub(super) fn invoke(&mut self, now: u64, name: &FunctionName) -> Option<FunctionKey> {
        let route = self.routes.functions.get(name)?;
        let key = (name.clone(), route.created);
        if route.ready.is_empty() {
            self.waiting.entry(key).or_default().push(now);
            return None;
        }
        *self.ended.entry(key.clone()).or_default() += 1;
        Some(key)
    }

    /// Returns whether any invocation is waiting for a replica.
    pub(super) fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    fn counters(&self) -> Vec<FunctionCounters> {
        let counters = self.routes.functions.iter().map(|(name, route)| {
            let key = (name.clone(), route.created);
            let ended = self.ended.get(&key).copied().unwrap_or(0);
            let waiting = self.waiting.get(&key).map_or(0, Vec::len);
            let waiting = u32::try_from(waiting).unwrap_or(u32::MAX);
            let callers = self.clients.get(name).unwrap_or(&0) + self.queued.get(name).unwrap_or(&0);
            let (in_flight, waiting) = if route.ready.is_empty() {
                (0, waiting + callers)
            } else {
                (callers, waiting)
            };
            FunctionCounters {
                function: name.clone(),
                created: route.created,
                started: ended,
                finished: BTreeMap::from([(200, ended)]),
                durations: Vec::new(),
                in_flight,
                waiting,
                replicas: BTreeMap::new(),
                error: None,
            }
        });
        counters.collect()
    }
}
