//! Carries calls through the gateways, as [`policy`] decides, and runs their handlers.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::{ReplicaId, leader::sync::FunctionCounters};
use gateway::{
    Activity,
    policy::{self, AbandonedCall, Move, WaitingCall},
};

use crate::{
    leader::LATENCY,
    script::{Act, Ms, Style, TIME_LIMIT, Work},
    world::{Event, World, millis},
};

/// The gateway's time limit for a call.
const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) type CallId = u64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The call waits for a route or, once it has a target, for that replica to load.
    Waiting,
    Computing,
    /// The handler waits for its nested calls or its job.
    Calling,
    /// The handler has ended after its client left, and the gateway does not know that yet.
    Ended,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    pub(crate) pi: usize,
    pub(crate) replica: ReplicaId,
}

#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) work: Work,
    pub(crate) parent: Option<CallId>,
    pub(crate) stage: Stage,
    pub(crate) target: Option<Target>,
    /// When the call reached its target or, later, its handler.
    pub(crate) since: Ms,
    pub(crate) left_at: Option<Ms>,
    /// The Pi at which the call entered.
    gateway: usize,
    depth: u8,
    /// When the call stops waiting.
    pub(crate) deadline: Ms,
    tried: BTreeSet<ReplicaId>,
    /// Whether the target's gateway counts the call as in flight.
    is_counted: bool,
}

impl Call {
    pub(crate) fn is_waiting(&self) -> bool {
        self.stage == Stage::Waiting
    }

    pub(crate) fn is_running(&self) -> bool {
        matches!(self.stage, Stage::Computing | Stage::Calling)
    }

    pub(crate) fn is_at(&self, replica: ReplicaId) -> bool {
        self.target.is_some_and(|target| target.replica == replica)
    }

    pub(crate) fn is_on(&self, pi: usize) -> bool {
        self.target.is_some_and(|target| target.pi == pi)
    }
}

/// A gateway's record of one local replica.
#[derive(Debug, Default)]
pub(crate) struct Usage {
    pub(crate) started: u64,
    finished_at: Option<Ms>,
}

impl World {
    fn call(&mut self, id: CallId) -> &mut Call {
        self.calls.get_mut(&id).unwrap()
    }

    pub(crate) fn handlers(&self, replica: ReplicaId) -> impl Iterator<Item = &Call> {
        self.calls
            .values()
            .filter(move |call| call.is_running() && call.is_at(replica))
    }

    pub(crate) fn children(&self, id: CallId) -> impl Iterator<Item = &Call> {
        self.calls.values().filter(move |call| call.parent == Some(id))
    }

    pub(crate) fn activity(&self, pi: usize) -> BTreeMap<ReplicaId, Activity> {
        let mut all = BTreeMap::new();
        for (replica, usage) in &self.pis[pi].usage {
            let idle_for = usage.finished_at.map(|at| Duration::from_millis(self.now - at));
            all.insert(
                *replica,
                Activity {
                    started: usage.started,
                    idle_for,
                    ..Activity::default()
                },
            );
        }
        for call in self.calls.values().filter(|call| call.is_counted) {
            if let Some(activity) = call.target.and_then(|target| all.get_mut(&target.replica)) {
                activity.in_flight += 1;
                activity.depth = activity.depth.max(call.depth);
                activity.is_calling |= call.stage == Stage::Calling;
            }
        }
        all
    }

    pub(crate) fn counters(&self, pi: usize) -> Vec<FunctionCounters> {
        let open: Vec<_> = self
            .calls
            .values()
            .filter(|call| call.gateway == pi && call.left_at.is_none())
            .collect();
        let counters = self.pis[pi].started.iter().map(|(&function, &started)| {
            let mut replicas: BTreeMap<_, u32> = BTreeMap::new();
            let mut waiting = 0;
            for call in open.iter().filter(|call| call.work.function == function) {
                match call.target {
                    Some(target) => *replicas.entry(target.replica).or_default() += 1,
                    None => waiting += 1,
                }
            }
            let in_flight: u32 = replicas.values().sum();
            FunctionCounters {
                function: self.leader.names[function].clone(),
                created: None,
                started,
                finished: [(200, started - u64::from(in_flight) - u64::from(waiting))].into(),
                durations: Vec::new(),
                in_flight,
                waiting,
                replicas,
                error: None,
            }
        });
        counters.collect()
    }

    /// Accepts a call at `gateway`. Its depth follows from its sender alone, whatever headers it has.
    pub(crate) fn add_call(&mut self, work: Work, gateway: usize, parent: Option<CallId>) -> CallId {
        let id = self.next_id();
        let caller = parent.map(|parent| &self.calls[&parent]);
        let sender = caller.map(|caller| self.activity(gateway)[&caller.target.unwrap().replica]);
        let time_left =
            caller.map(|caller| Duration::from_millis((caller.since + TIME_LIMIT).saturating_sub(self.now)));
        let depth = policy::call_depth(sender.as_ref());
        self.trace(format_args!(
            "call {id} to f{} from {parent:?}, depth {depth}, {} ms, {:?}",
            work.function, work.ms, work.style
        ));
        if let Style::Impatient(patience) = work.style {
            self.after(patience, Event::ClientLeaves(id));
        }
        *self.pis[gateway].started.entry(work.function).or_default() += 1;
        let call = Call {
            work,
            parent,
            stage: Stage::Waiting,
            target: None,
            since: self.now,
            left_at: None,
            gateway,
            depth,
            deadline: self.now + millis(policy::load_limit(TIMEOUT, time_left)),
            tried: BTreeSet::new(),
            is_counted: true,
        };
        if self.route(gateway, call.work.function).is_empty() {
            self.sync_within(gateway, LATENCY);
        }
        self.calls.insert(id, call);
        id
    }

    fn route(&self, pi: usize, function: usize) -> Vec<Target> {
        let route = self.pis[pi].routes.functions.get(&self.leader.names[function]);
        let ready = route.into_iter().flat_map(|route| &route.ready);
        ready
            .map(|(&replica, &node)| Target {
                pi: self.pi_of(node),
                replica,
            })
            .collect()
    }

    /// Whether the target's Pi knows the replica, and a connection to it would not be refused.
    pub(crate) fn accepts(&self, Target { pi, replica }: Target) -> bool {
        let pi = &self.pis[pi];
        pi.addresses
            .get(&replica)
            .is_some_and(|address| address.is_none() || pi.engine.life(replica).is_some())
    }

    fn is_awake(&self, Target { pi, replica }: Target) -> bool {
        let pi = &self.pis[pi];
        matches!(pi.addresses.get(&replica), Some(Some(_))) && !pi.replicas.is_held(replica)
    }

    pub(crate) fn advance_calls(&mut self) {
        let pending = self
            .calls
            .iter()
            .filter(|(_, call)| call.is_waiting() || call.left_at.is_some());
        for id in pending.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.advance_call(id);
        }
    }

    pub(crate) fn advance_call(&mut self, id: CallId) {
        let Some(call) = self.calls.get(&id) else { return };
        match (call.target, call.left_at) {
            (None, _) => self.choose_target(id),
            (Some(target), Some(left_at)) => self.watch_abandoned(id, target, left_at),
            (Some(target), None) if !self.accepts(target) => self.leave(id, target),
            (Some(target), None) if self.is_awake(target) => self.start_handler(id, target),
            (Some(target), None) => self.wait(id, target),
        }
    }

    fn choose_target(&mut self, id: CallId) {
        let call = &self.calls[&id];
        let mut targets = self.route(call.gateway, call.work.function);
        targets.retain(|target| self.accepts(*target));
        self.rng.shuffle(&mut targets);
        let load = |replica| self.calls.values().filter(|other| other.is_at(replica)).count();
        let best = targets.into_iter().min_by_key(|target| {
            let is_loaded_here =
                target.pi == call.gateway && self.pis[target.pi].addresses[&target.replica].is_some();
            (
                call.tried.contains(&target.replica),
                self.pis[call.gateway].avoided.contains(&self.pis[target.pi].id),
                load(target.replica),
                !is_loaded_here,
            )
        });
        match best {
            Some(target) => self.send(id, target),
            None if self.now >= call.deadline => self.give_up(id),
            None => {}
        }
    }

    pub(crate) fn send(&mut self, id: CallId, target: Target) {
        self.call(id).target = Some(target);
        self.call(id).since = self.now;
        self.pis[target.pi]
            .usage
            .entry(target.replica)
            .or_default()
            .started += 1;
        if self.is_awake(target) {
            self.start_handler(id, target);
        } else {
            self.trace(format_args!(
                "call {id} waits for {} on pi{}",
                target.replica, target.pi
            ));
            self.wake(target.pi);
        }
    }

    fn wait(&mut self, id: CallId, target: Target) {
        let call = &self.calls[&id];
        let route = self.route(target.pi, call.work.function);
        let obstacle = self.pis[target.pi].replicas.obstacles().get(&target.replica);
        let waiting = WaitingCall {
            depth: call.depth,
            obstacle: obstacle.copied().unwrap_or_default(),
            waited: Duration::from_millis(self.now - call.since),
            limit: Duration::from_millis(call.deadline.saturating_sub(call.since)),
            is_replaced: !route.is_empty() && !route.contains(&target),
            has_untried: route
                .iter()
                .any(|other| *other != target && !call.tried.contains(&other.replica)),
        };
        match policy::next_move(&waiting) {
            Move::Stay => {}
            Move::Leave => self.leave(id, target),
            Move::Fail => self.give_up(id),
        }
    }

    fn leave(&mut self, id: CallId, target: Target) {
        self.trace(format_args!("call {id} leaves {}", target.replica));
        self.count("moved call");
        self.wake(target.pi);
        let call = self.call(id);
        call.target = None;
        call.tried.insert(target.replica);
        if call.work.style == Style::Item {
            return self.end(id);
        }
        self.choose_target(id);
        if let Some(call) = self.calls.get(&id).filter(|call| call.target.is_none()) {
            self.sync_within(call.gateway, LATENCY);
        }
    }

    fn give_up(&mut self, id: CallId) {
        self.trace(format_args!("call {id} fails"));
        self.check_failure(id);
        self.count("failed call");
        self.end(id);
    }

    fn start_handler(&mut self, id: CallId, target: Target) {
        self.trace(format_args!(
            "call {id} runs in {} on pi{}",
            target.replica, target.pi
        ));
        self.check_delivery(id, target);
        if let Some(container) = self.pis[target.pi].engine.containers.get_mut(&target.replica) {
            container.has_worked = true;
            let function = &self.script.functions[container.function];
            if function.used_mib > function.mib {
                self.count("overuse");
            }
        }
        self.call(id).stage = Stage::Computing;
        self.call(id).since = self.now;
        self.after(self.calls[&id].work.ms, Event::Computed(id));
        self.count(match self.calls[&id].work.style {
            Style::Console => "console",
            Style::Item => "job item",
            Style::Steady => "steady call",
            _ if self.calls[&id].parent.is_some() => "nested call",
            _ => "outer call",
        });
    }

    pub(crate) fn make_nested_calls(&mut self, id: CallId) {
        let Some(call) = self.calls.get_mut(&id) else {
            return;
        };
        call.stage = Stage::Calling;
        let pi = call.target.unwrap().pi;
        let work = call.work.clone();
        self.notify(pi);
        if let Style::Job(items) = work.style {
            self.start_job(id, pi, items);
        }
        let nested: Vec<_> = work
            .nested
            .into_iter()
            .map(|work| self.add_call(work, pi, Some(id)))
            .collect();
        nested.into_iter().for_each(|call| self.advance_call(call));
        self.end_if_answered(id);
    }

    pub(crate) fn end_if_answered(&mut self, id: CallId) {
        if self.children(id).next().is_none()
            && !self.jobs.contains_key(&id)
            && let Some(call) = self.calls.get_mut(&id)
        {
            call.stage = Stage::Ended;
            if call.left_at.is_none() {
                self.end(id);
            }
        }
    }

    fn end(&mut self, id: CallId) {
        let Some(call) = self.calls.remove(&id) else {
            return;
        };
        self.trace(format_args!("call {id} ends"));
        if matches!(call.work.style, Style::Loop(until) if self.now < until) {
            self.after(1, Event::Act(Act::Call(call.work.clone())));
        }
        match call.target {
            Some(target) if call.is_waiting() => self.wake(target.pi),
            Some(target) if call.is_counted => self.release(target),
            _ => {}
        }
        if let Some(parent) = call.parent {
            self.end_if_answered(parent);
        }
    }

    fn release(&mut self, target: Target) {
        self.pis[target.pi]
            .usage
            .entry(target.replica)
            .or_default()
            .finished_at = Some(self.now);
        self.notify(target.pi);
    }

    fn notify(&mut self, pi: usize) {
        if self.pis[pi].watches_activity {
            self.wake(pi);
        }
    }

    pub(crate) fn abandon(&mut self, id: CallId) {
        if self.calls.get(&id).is_some_and(Call::is_running) {
            self.trace(format_args!("call {id} loses its client"));
            self.call(id).left_at = Some(self.now);
            self.count("abandoned handler");
        } else {
            self.end(id);
        }
    }

    fn watch_abandoned(&mut self, id: CallId, target: Target, left_at: Ms) {
        let call = &self.calls[&id];
        let handlers = u32::try_from(self.handlers(target.replica).count()).unwrap();
        let abandoned = AbandonedCall {
            elapsed: Duration::from_millis(self.now - left_at),
            time_limit: Duration::from_millis(TIME_LIMIT),
            reported: self.script.functions[call.work.function]
                .runtime
                .map(|_| handlers),
            is_draining: !self.route(target.pi, call.work.function).contains(&target),
        };
        if call.is_counted && !policy::is_still_running(&abandoned) {
            self.call(id).is_counted = false;
            self.release(target);
        } else if !call.is_counted && call.stage == Stage::Ended {
            self.end(id);
        }
    }

    pub(crate) fn kill_handlers(&mut self, is_hit: impl Fn(&Call) -> bool) {
        let killed = self
            .calls
            .iter()
            .filter(|(_, call)| is_hit(call) && !call.is_waiting());
        for id in killed.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.count("killed call");
            self.end(id);
        }
    }
}
