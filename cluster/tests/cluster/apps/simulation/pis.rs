//! Models the Pis and their messages, after `agent::apps` and `controller::apps::orders`.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use api::{
    Generation, NodeFacts, NodeId,
    apps::sync::{CopyPhase, Disk, LEASE, Order, Orders, Report, ServiceReport, Task},
    sync::SyncRequest,
    updates::{SystemFacts, UpdateReport},
};
use cluster::{
    apps::orders::{digest, orders},
    nodes::NodePhase,
};

use super::{Bug, History, invariants::Data};
use crate::apps::{Leader, facts, pi};

/// The id of each Pi's USB disk.
pub(super) const DISK: &str = "usb";

/// The seconds after which a Pi gives up a request.
const ANSWER_LIMIT: u64 = 10;

/// The most seconds that a Pi needs to notice the end of its lease and stop the containers.
const LEASE_DELAY: u64 = 16;

/// The most seconds for which a new process leaves containers running without orders.
const WITHOUT_ORDERS: u64 = 30;

/// The number of failed steps after which a Pi gives up a transfer.
const ATTEMPTS: u32 = 30;

pub(super) struct Pi {
    facts: NodeFacts,
    /// The system that it has written, and will start next.
    next_system: Option<SystemFacts>,
    /// The second at which it starts, while it is off.
    off_until: Option<u64>,
    pub(super) cut_off_until: u64,
    /// Its complete copies.
    pub(super) copies: BTreeMap<Generation, Data>,
    /// The copies that have containers.
    pub(super) running: BTreeSet<Generation>,
    process: Process,
}

/// Everything that a Pi forgets when its process restarts.
#[derive(Default)]
struct Process {
    /// The second at which it started, which is also its incarnation.
    started: u64,
    orders: Option<Rc<Orders>>,
    /// When it sent the request that it is waiting for.
    asked: Option<u64>,
    /// When it sent the last request that was answered.
    renewed: u64,
    report: Report,
    /// The copies that it is receiving.
    partial: BTreeMap<Generation, Data>,
    failures: BTreeMap<Generation, u32>,
}

pub(super) struct Request {
    from: NodeId,
    sent: u64,
    arrival: u64,
    report: Report,
}

pub(super) struct Answer {
    to: NodeId,
    asked: u64,
    arrival: u64,
    orders: Orders,
}

impl Pi {
    fn new(number: u128, now: u64) -> Self {
        let system = SystemFacts {
            version: "0.7.0".to_owned(),
            architecture: "arm64".to_owned(),
        };
        Self {
            facts: facts(number),
            next_system: Some(system),
            off_until: Some(now),
            cut_off_until: 0,
            copies: BTreeMap::new(),
            running: BTreeSet::new(),
            process: Process::default(),
        }
    }

    pub(super) fn power_off(&mut self, until: u64) {
        (self.off_until, self.process) = (Some(until), Process::default());
        self.running.clear();
    }

    /// Restarts the process, which leaves the containers running. A crash loop is not modelled.
    pub(super) fn restart_process(&mut self, now: u64) {
        if self.process.orders.is_some() {
            self.process = Process {
                started: now,
                ..Process::default()
            };
        }
    }

    fn is_reachable(&self, now: u64) -> bool {
        self.off_until.is_none() && self.cut_off_until <= now
    }
}

impl History {
    fn pi(&mut self, id: NodeId) -> &mut Pi {
        self.pis.get_mut(&id).unwrap()
    }

    pub(super) fn run_pis(&mut self) {
        let now = self.second();
        // A new Pi takes the place of each removed one.
        if self
            .pis
            .keys()
            .filter(|id| !self.leader.state.is_removed(**id))
            .count()
            < 4
        {
            let number = self.pis.len() as u128 + 1;
            self.pis.insert(pi(number), Pi::new(number, now));
        }
        for id in Vec::from_iter(self.pis.keys().copied()) {
            let pi = self.pi(id);
            if pi.off_until.take_if(|until| *until <= now).is_some() {
                pi.process.started = now;
                pi.facts.system = pi.next_system.take().or(pi.facts.system.take());
            }
            if pi.is_reachable(now) && self.election.is_none() {
                self.sync(id);
            }
            if self.pi(id).off_until.is_none() {
                self.work(id);
            }
        }
        self.deliver();
    }

    /// Sends the agent's regular report, and the report about apps.
    fn sync(&mut self, id: NodeId) {
        let (now, arrival) = (self.second(), self.arrival());
        let (state, pi) = (&self.leader.state, self.pis.get_mut(&id).unwrap());
        let incarnation = pi.process.started;
        let turn = state.node(id).filter(|node| node.phase == NodePhase::Down);
        if turn
            .and_then(|node| node.power)
            .is_some_and(|order| order.incarnation == incarnation)
        {
            return pi.power_off(now + 20);
        }
        let mut request = SyncRequest {
            incarnation,
            ..fixtures::report(pi.facts.clone())
        };
        if let Some(update) = state
            .updates()
            .latest
            .as_ref()
            .filter(|update| update.turn == Some(id))
            && let Some(system) = pi.facts.system.clone()
            && system.version != update.version.to_string()
        {
            pi.next_system = Some(SystemFacts {
                version: update.version.to_string(),
                ..system
            });
            request.update = Some(UpdateReport {
                number: update.number,
                words: String::new(),
                words_i18n: None,
                failed: false,
                needs_reboot: true,
            });
        }
        let is_member = state.node(id).is_some();
        let Some(actions) = self.leader.hear(id, &request) else {
            pi.process.orders = Some(Rc::default());
            return;
        };
        if pi.process.asked.is_none_or(|asked| asked + ANSWER_LIMIT <= now) {
            pi.process.asked = Some(now);
            let disk = Disk {
                id: DISK.to_owned(),
                free_bytes: Some(1 << 30),
                ..Disk::default()
            };
            let report = Report {
                disks: vec![disk],
                ..pi.process.report.clone()
            };
            self.requests.push(Request {
                from: id,
                sent: now,
                arrival,
                report,
            });
        }
        for action in actions {
            match is_member {
                true => self.propose(action),
                false => self.leader.does(action),
            }
        }
    }

    /// Delivers the messages that are due. The leader also gets requests that their senders have given up.
    fn deliver(&mut self) {
        let now = self.second();
        for request in Vec::from_iter(self.requests.extract_if(.., |request| request.arrival <= now)) {
            let (arrival, moment, Leader { state, memory, .. }) =
                (self.arrival(), self.leader.now(), &mut self.leader);
            if self.election.is_some() {
                continue;
            }
            memory.apps.record(state, request.from, request.report);
            if state
                .node(request.from)
                .is_some_and(|node| node.phase == NodePhase::Up)
            {
                memory.apps.note_lease(request.from, moment);
                let orders = orders(state, request.from);
                self.answers.push(Answer {
                    to: request.from,
                    asked: request.sent,
                    arrival,
                    orders,
                });
            }
        }
        for answer in Vec::from_iter(self.answers.extract_if(.., |answer| answer.arrival <= now)) {
            let pi = self.pi(answer.to);
            if !pi.is_reachable(now) || pi.process.asked != Some(answer.asked) {
                continue;
            }
            (pi.process.asked, pi.process.renewed) = (None, answer.asked);
            if pi.process.orders.as_deref() != Some(&answer.orders) {
                pi.process.report.digest = digest(&answer.orders);
                pi.process.orders = Some(Rc::new(answer.orders));
            }
        }
    }

    /// Takes at most one step for each copy. The report on its containers is always one step behind.
    fn work(&mut self, id: NodeId) {
        let (now, heeds_lease) = (self.second(), self.bug != Some(Bug::IgnoredLease));
        let pi = self.pi(id);
        let Some(orders) = pi.process.orders.clone() else {
            if now >= pi.process.started + WITHOUT_ORDERS {
                pi.running.clear();
            }
            return;
        };
        pi.running.retain(|copy| orders.copies.contains_key(copy));
        pi.process
            .report
            .copies
            .retain(|copy, _| orders.copies.contains_key(copy));
        let has_lease = !heeds_lease || now < pi.process.renewed + LEASE.as_secs() + LEASE_DELAY;
        for (&copy, order) in &orders.copies {
            if order.task == (Task::Run { leased: true }) && !has_lease {
                self.pi(id).running.remove(&copy);
            } else if !self.one_in(3) {
                let was_running = self.pi(id).running.contains(&copy);
                let phase = self.step(id, copy, order);
                let report = self.pi(id).process.report.copies.entry(copy).or_default();
                report.phase = phase.unwrap_or(report.phase);
                report.services = was_running
                    .then(|| ("db".to_owned(), ServiceReport::default()))
                    .into_iter()
                    .collect();
            }
        }
    }

    /// Works on the order, and returns the copy's new phase, if any.
    fn step(&mut self, id: NodeId, copy: Generation, order: &Order) -> Option<CopyPhase> {
        let is_unlucky = !self.is_calm() && self.one_in(40);
        let pi = self.pi(id);
        let exists = pi.copies.contains_key(&copy);
        if !matches!(order.task, Task::Run { .. }) && pi.running.remove(&copy) {
            return None;
        }
        Some(match order.task {
            Task::Keep | Task::Run { .. } if !exists => CopyPhase::Missing,
            Task::Run { .. } => {
                pi.running.insert(copy);
                CopyPhase::Present
            }
            Task::Keep | Task::Create | Task::Receive { .. } if exists => CopyPhase::Present,
            Task::Create => {
                pi.copies.insert(
                    copy,
                    Data {
                        origin: copy,
                        last_write: 0,
                    },
                );
                return None;
            }
            Task::Prepare if is_unlucky => CopyPhase::Failed,
            Task::Prepare => CopyPhase::Prepared,
            Task::Receive { from, source } => return self.receive((id, copy), from, source),
            Task::Discard if pi.copies.remove(&copy).is_some() => return None,
            Task::Discard => CopyPhase::Gone,
            Task::Keep | Task::Await => return None,
        })
    }

    /// Continues to fill the copy of `reader`. It gets the data that the source had at the start.
    fn receive(
        &mut self,
        reader: (NodeId, Generation),
        from: NodeId,
        source: Generation,
    ) -> Option<CopyPhase> {
        let (now, (id, copy), is_done) = (self.second(), reader, self.one_in(4));
        let sender = self.pi(from);
        let order = sender
            .process
            .orders
            .as_ref()
            .and_then(|orders| orders.copies.get(&source));
        let task = order
            .filter(|order| order.reader == Some(reader))
            .map(|order| order.task);
        if task == Some(Task::Keep) {
            sender.running.remove(&source);
        }
        let data = sender
            .copies
            .get(&source)
            .copied()
            .filter(|_| task.is_some() && sender.is_reachable(now));
        let pi = self.pi(id);
        let Some(data) = data.filter(|_| pi.is_reachable(now)) else {
            pi.process.partial.remove(&copy);
            let failures = pi.process.failures.entry(copy).or_default();
            *failures += 1;
            return (*failures >= ATTEMPTS).then_some(CopyPhase::Failed);
        };
        let data = *pi.process.partial.entry(copy).or_insert(data);
        if is_done {
            pi.copies.insert(copy, data);
        }
        (self.bug == Some(Bug::PresentEarly)).then_some(CopyPhase::Present)
    }
}
