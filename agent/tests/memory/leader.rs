//! Runs the leader's decisions and the sync protocol, as the controller does.

use std::collections::BTreeSet;

use agent::replicas::Advice;
use api::{
    FunctionName, Memory, NodeVitals, Timestamp,
    apps::MOSQUITTO_IMAGE,
    leader::sync::{Orders, SyncRequest},
};
use cluster::{
    AccessAction, Action, AppAction, Command, LeaderMemory, Moment, NodeAction, PlacementAction, State,
    access::namespaces::Namespace,
    apps::{Outline, Place, ServiceOutline},
    leader::{lights, sync},
    sealed::Sealed,
    state::command::Expect,
};

use crate::{
    pi::Pi,
    script::{Ms, Script},
    world::{Event, Slot, World},
};

/// The time that a write to the log takes.
const COMMIT: Ms = 20;

/// The time that a sync request takes to reach the leader.
pub(crate) const LATENCY: Ms = 10;

/// The interval of passes and reports while there are no calls. The real ones are shorter, but would take most of a
/// history's processor time.
const IDLE_INTERVAL: Ms = 3000;

pub(crate) struct Leader {
    pub(crate) state: State,
    pub(crate) memory: LeaderMemory,
    /// The name of each function in the script.
    pub(crate) names: Vec<FunctionName>,
    next_pass: Slot,
    /// When the actions of the last pass will have been applied.
    busy_until: Ms,
}

impl Leader {
    pub(crate) fn new(script: &Script, pis: &[Pi]) -> Self {
        let mut state = State::default();
        let mut apply = |action: Action| {
            state
                .apply(Command::by_bramble(Timestamp::default(), action))
                .into_result()
                .unwrap();
        };
        apply(Action::Node(NodeAction::Found {
            name: "bramble".to_owned(),
            may_rename: false,
        }));
        for pi in pis {
            apply(Action::Node(NodeAction::AdmitNode {
                id: pi.id,
                facts: Box::new(pi.facts.clone()),
                controller: pi.id == pis[0].id,
                awaited: false,
            }));
        }
        let namespaces: BTreeSet<_> = script
            .functions
            .iter()
            .map(|function| function.namespace)
            .collect();
        for name in namespaces {
            let put = AccessAction::PutNamespace {
                name: name.to_owned(),
                namespace: Namespace::default(),
                expect: Expect::Any,
            };
            apply(put.into());
        }
        let functions = script.functions.iter().enumerate();
        Self {
            memory: LeaderMemory::new(&state, Moment::default()),
            state,
            names: functions.map(|(index, function)| function.name(index)).collect(),
            next_pass: Slot::default(),
            busy_until: 0,
        }
    }
}

impl World {
    pub(crate) fn moment(&self) -> Moment {
        Moment::new(self.time())
    }

    /// Applies a user's change, which must be accepted.
    pub(crate) fn change(&mut self, action: Action) {
        let command = Command::by_bramble(Timestamp::from_millis(self.now), action);
        self.leader.state.apply(command).into_result().unwrap();
        self.after(0, Event::Commit(Vec::new()));
    }

    pub(crate) fn install_app(&mut self, pi: usize, mib: u32) {
        if self.cache_mib(pi) < mib {
            return;
        }
        let service = ServiceOutline {
            image: MOSQUITTO_IMAGE.to_owned(),
            ..ServiceOutline::default()
        };
        let put = AppAction::PutApp {
            name: format!("app{}", self.next_id()),
            replaces: None,
            definition: Sealed(String::new()),
            outline: Outline {
                services: [("main".to_owned(), service)].into(),
                memory: Memory::from_mib(mib),
                ..Outline::default()
            },
            images: [].into(),
            namespaces: [].into(),
            place: Place {
                node: self.pis[pi].id,
                disk: None,
            },
            restoring: false,
            stopped: false,
        };
        self.change(put.into());
        self.pis[pi].app_mib += mib;
        self.sync(pi);
        self.count("app");
    }

    pub(crate) fn tick_leader(&mut self) {
        if self.calls.values().any(|call| call.is_waiting()) || !self.jobs.is_empty() {
            self.pass_within(250);
            (0..self.pis.len()).for_each(|pi| self.sync_within(pi, 1000));
        }
    }

    fn pass_within(&mut self, delay: Ms) {
        let delay = delay.max(self.leader.busy_until.saturating_sub(self.now));
        self.leader.next_pass = self.within(self.leader.next_pass, delay, Event::LeaderPass);
    }

    pub(crate) fn sync_within(&mut self, pi: usize, delay: Ms) {
        self.pis[pi].next_sync = self.within(self.pis[pi].next_sync, delay, Event::Sync(pi));
    }

    fn interval(&self) -> Ms {
        if self.calls.is_empty() && self.now > self.changed_at + 1000 {
            IDLE_INTERVAL
        } else {
            1000
        }
    }

    pub(crate) fn leader_pass(&mut self) {
        let now = self.moment();
        let actions = self.leader.memory.pass(&self.leader.state, self.pis[0].id, now);
        if !actions.is_empty() {
            self.leader.busy_until = self.now + COMMIT;
            self.after(COMMIT, Event::Commit(actions));
        }
        self.pass_within(self.interval());
        if self.leader.memory.has_urgent() {
            (0..self.pis.len()).for_each(|pi| self.respond_if_changed(pi));
        }
    }

    pub(crate) fn commit(&mut self, actions: Vec<Action>) {
        for action in actions {
            if let Action::Placement(PlacementAction::Assign { place, drain, .. }) = &action {
                let place: Vec<_> = place
                    .iter()
                    .map(|new| (new.function.name(), self.pi_of(new.node)))
                    .collect();
                self.trace(format_args!("log: place {place:?}, drain {drain:?}"));
            } else {
                self.trace(format_args!("log: {action}"));
            }
            self.check_action(&action);
            self.count("write");
            _ = self
                .leader
                .state
                .apply(Command::by_bramble(Timestamp::from_millis(self.now), action));
        }
        self.changed_at = self.now;
        self.pass_within(1);
        (0..self.pis.len()).for_each(|pi| self.respond_if_changed(pi));
    }

    /// Ends the Pi's open request, and sends the next one.
    pub(crate) fn sync(&mut self, index: usize) {
        let pi = &self.pis[index];
        let open = pi.request.as_ref();
        if let Some(orders) = open.and_then(|request| sync::orders_now(&self.leader.state, pi.id, request)) {
            self.follow(index, orders);
        }
        let activity = self.activity(index);
        let time = self.time();
        self.pis[index].replicas.set_activity(&activity, time);
        let request = self.request(index);
        let now = self.moment();
        let Leader { state, memory, .. } = &mut self.leader;
        let actions = sync::receive(state, memory, self.pis[index].id, &request, now).unwrap();
        if memory.has_new_callers(&request) {
            self.pass_within(0);
        }
        if !actions.is_empty() {
            self.after(COMMIT, Event::Commit(actions));
        }
        self.trace(format_args!("pi{index} reports {:?}", request.memory));
        self.pis[index].request = Some(request);
        self.sync_within(index, self.interval());
        self.respond_if_changed(index);
    }

    fn request(&self, index: usize) -> SyncRequest {
        let pi = &self.pis[index];
        SyncRequest {
            vitals: NodeVitals {
                memory_available: self.available(index),
                calls: pi
                    .usage
                    .iter()
                    .map(|(replica, usage)| (*replica, usage.started))
                    .collect(),
                ..NodeVitals::default()
            },
            generation: pi.replicas.generation(),
            routes: pi.replicas.generation().map(|_| pi.routes.revision),
            accepts_route_changes: true,
            replicas: pi.replicas.report(self.time()),
            memory: Some(pi.replicas.memory_report(self.time())),
            counters: self.counters(index),
            urgent: Some(pi.urgent.clone()),
            ..fixtures::report(pi.facts.clone())
        }
    }

    fn respond_if_changed(&mut self, index: usize) {
        let pi = &self.pis[index];
        let Some(request) = &pi.request else { return };
        let orders = if self.leader.memory.has_new_urgent_replicas(pi.id, request) {
            sync::orders_now(&self.leader.state, pi.id, request)
        } else {
            sync::orders_if_changed(&self.leader.state, pi.id, request)
        };
        if let Some(orders) = orders {
            self.follow(index, orders);
            self.sync_within(index, LATENCY);
        }
    }

    fn follow(&mut self, index: usize, mut orders: Orders) {
        let time = self.time();
        let pi = &mut self.pis[index];
        let now = lights::Now {
            wall: Timestamp::from_millis(self.now),
            minute_of_day: 12 * 60,
        };
        self.leader
            .memory
            .complete(&mut orders, &self.leader.state, pi.id, now);
        pi.request = None;
        if let Some(routes) = orders.routes {
            pi.routes = routes;
        }
        if let Some(changes) = orders.route_changes {
            pi.routes.apply(changes);
        }
        pi.urgent.clone_from(&orders.urgent);
        pi.avoided = orders.avoid;
        let mut has_changed = pi.replicas.advise(Advice {
            urgent: orders.urgent,
            pools: orders.pools,
            app_memory: orders.app_memory.unwrap_or_default(),
            peaks: orders.peaks,
            jobs: orders.job_callers.iter().cloned().collect(),
        });
        if let Some(desired) = orders.desired {
            pi.replicas.order(orders.generation, desired, time).unwrap();
            has_changed = true;
        }
        if has_changed {
            self.wake(index);
        }
        self.advance_calls();
    }
}
