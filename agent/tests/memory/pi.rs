//! Drives a Pi's [`Replicas`] as the reconciler does: only after events, and when a pass is due.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::Duration,
};

use agent::{Replicas, engine::Step, replicas::ProbeKind};
use api::{
    Memory, NodeFacts, NodeId, ReplicaId,
    leader::sync::{Phase, Routes, SyncRequest},
    memory::{
        EngineHealth,
        tuning::{BUSY_CHECK, ENGINE_LATE, PEAK_CHECK},
    },
    nodes::facts::memory_for_replicas,
};

use crate::{
    calls::Usage,
    engine::{CREATE, Engine, Life},
    leader::LATENCY,
    script::{Condition, Ms, PI_4, PI_ZERO},
    world::{Event, Slot, TICK, World, millis},
};

/// The time between routine measurements of memory.
const MEASUREMENT_INTERVAL: Ms = 3000;

pub(crate) struct Pi {
    pub(crate) id: NodeId,
    pub(crate) facts: NodeFacts,
    pub(crate) capacity_mib: u32,
    pub(crate) app_mib: u32,
    pub(crate) intruder_mib: u32,
    /// The replicas that have lost a handler since their last measurement.
    pub(crate) killed: BTreeSet<ReplicaId>,
    /// The number of calls that each replica had ended at that measurement.
    pub(crate) measured_calls: BTreeMap<ReplicaId, u64>,
    pub(crate) replicas: Replicas,
    pub(crate) engine: Engine,
    /// When the engine's condition last changed.
    pub(crate) condition_since: Ms,

    pub(crate) routes: Routes,
    pub(crate) addresses: BTreeMap<ReplicaId, Option<SocketAddr>>,
    pub(crate) usage: BTreeMap<ReplicaId, Usage>,
    /// The number of calls to each function that have entered at this gateway.
    pub(crate) started: BTreeMap<usize, u64>,
    pub(crate) watches_activity: bool,
    pub(crate) avoided: BTreeSet<NodeId>,
    pub(crate) starts_hang: bool,

    /// The sync request that the leader is holding open.
    pub(crate) request: Option<SyncRequest>,
    pub(crate) urgent: BTreeSet<ReplicaId>,
    pub(crate) next_sync: Slot,
    news: News,

    next_pass: Slot,
    tasks: BTreeMap<ReplicaId, (u64, Step)>,
    probed: BTreeMap<ReplicaId, (SocketAddr, String)>,
    pinged_at: Option<Ms>,
}

/// The parts of a report whose changes are sent at once.
#[derive(Default)]
struct News {
    phases: Vec<(ReplicaId, Phase)>,
    engine: EngineHealth,
    blocked: BTreeSet<ReplicaId>,
    overuse: Memory,
}

impl Pi {
    pub(crate) fn new(index: usize, capacity_mib: u32) -> Self {
        let reserve = match capacity_mib {
            PI_ZERO => 150,
            PI_4 => 256,
            _ => 200,
        };
        let memory = Memory::from_mib(capacity_mib + reserve);
        assert_eq!(memory_for_replicas(memory), Memory::from_mib(capacity_mib));
        let mut replicas = Replicas::new(memory);
        replicas.observe(BTreeMap::new(), Duration::ZERO);
        Self {
            id: NodeId::from_number(index as u128 + 1),
            facts: NodeFacts {
                name: format!("pi{index}"),
                address: format!("10.0.0.{}:7443", index + 1).parse().unwrap(),
                memory,
                ..fixtures::facts()
            },
            capacity_mib,
            app_mib: 0,
            intruder_mib: 0,
            killed: BTreeSet::new(),
            measured_calls: BTreeMap::new(),
            starts_hang: false,
            avoided: BTreeSet::new(),
            replicas,
            engine: Engine::default(),
            condition_since: 0,
            routes: Routes::default(),
            addresses: BTreeMap::new(),
            usage: BTreeMap::new(),
            started: BTreeMap::new(),
            watches_activity: false,
            request: None,
            urgent: BTreeSet::new(),
            next_sync: Slot::default(),
            news: News::default(),
            next_pass: Slot::default(),
            tasks: BTreeMap::new(),
            probed: BTreeMap::new(),
            pinged_at: None,
        }
    }

    /// Returns whether the leader must hear from this Pi at once.
    fn update_news(&mut self, now: Duration) -> bool {
        let memory = self.replicas.memory_report(now);
        let reports = self.replicas.report(now).unwrap_or_default();
        let news = News {
            phases: reports
                .iter()
                .map(|(replica, report)| (*replica, report.phase))
                .collect(),
            engine: memory.engine,
            blocked: memory.blocked.into_keys().collect(),
            overuse: memory
                .peaks
                .into_values()
                .chain(memory.kills.map(|kills| kills.withheld))
                .sum(),
        };
        let is_urgent = news.phases != self.news.phases
            || news.engine != self.news.engine
            || news.overuse > self.news.overuse
            || !news.blocked.is_subset(&self.news.blocked);
        self.news = news;
        is_urgent
    }
}

impl World {
    pub(crate) fn pi_of(&self, node: NodeId) -> usize {
        self.pis.iter().position(|pi| pi.id == node).unwrap()
    }

    pub(crate) fn wake(&mut self, pi: usize) {
        self.reconcile_within(pi, 2);
    }

    fn reconcile_within(&mut self, pi: usize, delay: Ms) {
        self.pis[pi].next_pass = self.within(self.pis[pi].next_pass, delay, Event::Reconcile(pi));
    }

    pub(crate) fn reconcile(&mut self, index: usize) {
        let now = self.time();
        let activity = self.activity(index);
        let pi = &mut self.pis[index];
        pi.replicas.set_activity(&activity, now);
        pi.replicas.set_sandboxes(pi.engine.stock(self.now));
        pi.replicas.set_starts_hang(pi.starts_hang);
        let steps = pi.replicas.steps_with(now, |replica| {
            activity.get(&replica).is_none_or(|calls| calls.in_flight == 0)
        });
        if pi.replicas.has_listing() {
            pi.addresses = pi.replicas.addresses();
        }
        pi.watches_activity = pi.replicas.watches_activity();
        if let Some(policy) = pi.replicas.start_policy() {
            pi.engine.set_policy(policy, self.now);
        }
        if pi.update_news(now) {
            self.sync_within(index, LATENCY);
        }
        steps.into_iter().for_each(|step| self.begin_step(index, step));
        if self.pis[index].engine.works() && self.pis[index].engine.tend_pools() {
            self.count("container for a pool");
            self.changed_at = self.now;
            self.after(CREATE, Event::SandboxCreated(index));
        }
        self.start_probes(index);
        if let Some(due) = self.pis[index].replicas.due(now) {
            self.reconcile_within(index, millis(due - now));
        }
        self.advance_calls();
    }

    fn begin_step(&mut self, pi: usize, step: Step) {
        let replica = step.replica();
        self.check_step(pi, &step);
        let (name, ms) = self.pis[pi].engine.begin(&step, &self.script.functions, self.now);
        let function = self.pis[pi]
            .engine
            .containers
            .get(&replica)
            .map(|container| container.function);
        self.trace(format_args!(
            "pi{pi} {} {replica} of {function:?}: {name}",
            step.name()
        ));
        self.count(name);
        self.changed_at = self.now;
        let task = self.next_id();
        self.pis[pi].tasks.insert(replica, (task, step));
        self.after(ms, Event::StepEnds { pi, replica, task });
    }

    pub(crate) fn end_step(&mut self, index: usize, replica: ReplicaId, task: u64) {
        let now = self.time();
        let has_handlers = self.handlers(replica).next().is_some();
        let pi = &mut self.pis[index];
        if pi.tasks.get(&replica).is_none_or(|(current, _)| *current != task) {
            return;
        }
        let container = pi.engine.containers.get(&replica);
        let is_held_up = match pi.engine.condition {
            Condition::Hung => true,
            // Docker cannot remove a container while it is starting it.
            Condition::Stuck => container.is_some_and(|container| container.creating_since().is_some()),
            _ => false,
        };
        let pause = match pi.engine.life(replica) {
            _ if is_held_up => Some(TICK),
            Some(Life::Stopping) => has_handlers.then_some(TICK),
            _ => pi.engine.create(replica, &self.script.functions, self.now),
        };
        if let Some(pause) = pause {
            let is_pulling = pi
                .engine
                .containers
                .get(&replica)
                .is_some_and(|container| container.is_pulling());
            if pi.replicas.slow_steps().contains_key(&replica) != is_pulling {
                pi.replicas
                    .progress(replica, if is_pulling { "fetching image" } else { "" }.into());
                self.wake(index);
            }
            self.after(
                pause,
                Event::StepEnds {
                    pi: index,
                    replica,
                    task,
                },
            );
            return;
        }
        let (_, step) = pi.tasks.remove(&replica).unwrap();
        if pi.engine.responds() {
            pi.engine.finish(&step, self.now);
            pi.replicas.finish_step(&step, Ok(()), now);
            pi.replicas.observe(pi.engine.listing.list(), now);
        } else {
            pi.replicas
                .finish_step(&step, Err("Docker is not running".into()), now);
        }
        self.wake(index);
    }

    fn start_probes(&mut self, pi: usize) {
        let running = self.pis[pi].replicas.running();
        for (&replica, target) in &running {
            if self.pis[pi].probed.get(&replica) != Some(target)
                && let Some(container) = self.pis[pi].engine.containers.get(&replica)
            {
                let boot_ms = self.script.functions[container.function].boot_ms;
                self.after(
                    if container.life == Life::Starting {
                        boot_ms
                    } else {
                        50
                    },
                    Event::Responds {
                        pi,
                        replica,
                        run: target.1.clone(),
                    },
                );
            }
        }
        self.pis[pi].probed = running;
    }

    pub(crate) fn probe(&mut self, index: usize, replica: ReplicaId, run: &str) {
        let now = self.time();
        let pi = &mut self.pis[index];
        if pi.probed.get(&replica).is_some_and(|(_, current)| current == run)
            && matches!(pi.engine.life(replica), Some(Life::Starting | Life::Serving))
            && !self.script.functions[pi.engine.containers[&replica].function].is_broken
        {
            pi.engine.set_life(replica, Life::Serving);
            pi.replicas
                .record_probe(replica, run, ProbeKind::Both, Ok(()), now);
            self.wake(index);
        }
    }

    pub(crate) fn tick_pi(&mut self, index: usize) {
        self.kill_if_full(index);
        let is_needed =
            self.now.is_multiple_of(millis(BUSY_CHECK)) && self.pis[index].replicas.needs_measurement();
        let is_due = is_needed || self.now.is_multiple_of(MEASUREMENT_INTERVAL);
        if is_due
            || self.now.is_multiple_of(millis(PEAK_CHECK)) && self.now < self.called_at + MEASUREMENT_INTERVAL
        {
            self.measure(index, is_due);
        }
        let now = self.time();
        let pi = &mut self.pis[index];
        pi.engine.try_start(self.now);
        let starts_hang = pi.engine.turns.starts_hang(now);
        let has_changed = std::mem::replace(&mut pi.starts_hang, starts_hang) != starts_hang;
        if pi.engine.condition == Condition::Hung
            && pi.pinged_at.is_none()
            && self.now >= pi.condition_since + millis(pi.replicas.ping_interval())
        {
            pi.pinged_at = Some(self.now);
            self.after(millis(ENGINE_LATE), Event::Ping(index));
        }
        if is_needed || has_changed {
            self.wake(index);
        }
    }

    /// Tells the agent about a ping that is overdue.
    pub(crate) fn ping(&mut self, index: usize) {
        let pi = &mut self.pis[index];
        pi.replicas.record_ping(pi.pinged_at.map(Duration::from_millis));
        self.wake(index);
    }

    pub(crate) fn set_condition(&mut self, index: usize, condition: Condition) {
        let now = self.time();
        let pi = &mut self.pis[index];
        pi.engine.condition = condition;
        pi.condition_since = self.now;
        if pi.engine.responds() {
            pi.pinged_at = None;
            pi.replicas.record_ping(None);
            pi.replicas.observe(pi.engine.listing.list(), now);
        }
        match condition {
            Condition::Healthy => {}
            Condition::Slow => self.count("slow engine"),
            Condition::Crawling => self.count("crawling engine"),
            Condition::Stuck => self.count("stuck engine"),
            Condition::Hung => return self.count("hung engine"),
            Condition::Dead => {
                pi.engine.kill_all();
                pi.replicas.mark_engine_lost();
                for (replica, (task, _)) in pi.tasks.clone() {
                    self.end_step(index, replica, task);
                }
                self.kill_handlers(|call| call.is_on(index));
                self.count("dead engine");
            }
        }
        self.wake(index);
    }
}
