//! The simulated controller: a single Raft voter that uses the real log code, on a disk that can lose power.
//!
//! Proposals are written in batches, and applied once their batch is durable. Other events happen in the meantime, so
//! plans can become stale. Like the real reconciler, the simulated one proposes one action at a time, and makes a new
//! plan once all actions are applied.

mod queue;

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use api::{
    Cpu, Memory, NodeId, Timestamp,
    leader::sync::{MAX_WAIT, SyncRequest, SyncResponse},
};
use cluster::{
    Action, Command, LeaderMemory, Moment, NodeAction, Outcome, PlacementAction, Refusal, State,
    leader::{lights, sync},
    placement::{FunctionPrecondition, NodePrecondition},
};
use openraft::{
    EntryPayload, LogId,
    entry::RaftEntry,
    impls::{Entry, leader_id_adv::LeaderId},
};
use raft::{
    Enveloped, Types,
    log::{Disk, Record, Wal, sim::SimDisk},
};

use super::{Bug, checks};
use queue::Calls;

type Log = Types<State>;

/// The simulation's start date, 2026-11-21.
const START_MS: u64 = 1_795_219_200_000;

/// Identifies a request by its node number, agent boot count and request number.
pub(super) type RequestId = (usize, u64, u64);

/// A controller and its disk.
#[derive(Debug)]
pub(super) struct Controller {
    /// The node that the controller runs on.
    id: NodeId,
    bug: Option<Bug>,
    disk: SimDisk,
    /// The number of times that the process has started.
    pub(super) incarnation: u64,
    pub(super) process: Option<Process>,
    /// All acknowledged commands, in log order.
    pub(super) acknowledged: Vec<Command>,
    /// The state at the time of the last crash.
    last_state: State,
    pub(super) stale: u64,
}

/// The state that is lost in a crash.
#[derive(Debug)]
pub(super) struct Process {
    wal: Wal<Log>,
    pub(super) state: State,
    pub(super) memory: LeaderMemory,
    queue: VecDeque<Proposal>,
    /// The proposals being written; empty if the disk is idle.
    writing: Vec<Proposal>,
    proposed: u64,
    applied: u64,
    /// The actions of the last plan that have not been proposed yet.
    planned: VecDeque<Action>,
    /// The proposal that the reconciler waits for.
    awaited: u64,
    long_polls: BTreeMap<NodeId, LongPoll>,
    calls: Calls,
}

#[derive(Debug)]
struct Proposal {
    number: u64,
    command: Command,
}

/// A sync request that is held open until the leader has new orders for the node.
#[derive(Debug)]
struct LongPoll {
    request_id: RequestId,
    request: Box<SyncRequest>,
    until: u64,
    /// The last proposal that must be applied before responding.
    after: u64,
}

impl Controller {
    pub(super) fn new(id: NodeId, bug: Option<Bug>) -> Self {
        let controller = Self {
            id,
            bug,
            disk: SimDisk::new(),
            incarnation: 0,
            process: None,
            acknowledged: Vec::new(),
            last_state: State::default(),
            stale: 0,
        };
        controller.inject_disk_bug();
        controller
    }

    fn inject_disk_bug(&self) {
        if self.bug == Some(Bug::SkippedSync) {
            self.disk.skip_syncs();
        }
    }

    /// Starts the process, replays the log, and checks that nothing was lost.
    pub(super) fn start(&mut self, now: u64) -> Result<(), String> {
        self.incarnation += 1;
        let disk: Arc<dyn Disk> = Arc::new(self.disk.clone());
        let (wal, recovered) = Wal::<Log>::open(disk)
            .map_err(|error| format!("the log cannot be read after a crash: {error}"))?;
        let commands = recovered.entries.into_values().map(|entry| match entry.payload {
            EntryPayload::Normal(Enveloped(command)) => command,
            other => panic!("the simulation never wrote {other:?}"),
        });
        let commands: Vec<Command> = commands.collect();
        checks::nothing_lost(&self.acknowledged, &commands)?;
        let mut state = State::default();
        for command in &commands {
            apply(&mut state, command.clone(), self.bug);
        }
        if commands.len() == self.acknowledged.len() && state != self.last_state {
            return Err("replaying the log gives another state".to_owned());
        }
        // Unacknowledged commands may have survived the crash. Treat them as acknowledged from now on.
        self.acknowledged = commands;
        self.process = Some(Process {
            wal,
            memory: LeaderMemory::new(&state, moment(now)),
            state,
            queue: VecDeque::new(),
            writing: Vec::new(),
            proposed: 0,
            applied: 0,
            planned: VecDeque::new(),
            awaited: 0,
            long_polls: BTreeMap::new(),
            calls: Calls::default(),
        });
        Ok(())
    }

    /// Cuts the power, perhaps in the middle of a write.
    pub(super) fn crash(&mut self, rng: &mut fastrand::Rng) {
        let Some(mut process) = self.process.take() else {
            return;
        };
        if !process.writing.is_empty() {
            self.disk.fail_after(rng.u64(0..2));
            let records = records(self.acknowledged.len(), self.id, &process.writing);
            _ = process.wal.write(records);
        }
        self.last_state = process.state;
        self.disk = self.disk.crash(rng.u64(..));
        self.inject_disk_bug();
    }

    /// Proposes a user's change. If the controller is down, the user gets no response.
    pub(super) fn propose(&mut self, now: u64, user: Option<&str>, action: Action) {
        if let Some(process) = &mut self.process {
            process.propose(now, user, action);
        }
    }

    /// Handles a sync request. A rejection is returned at once, and any other response comes from
    /// [`Self::due_responses`].
    pub(super) fn sync(
        &mut self,
        now: u64,
        from: NodeId,
        request_id: RequestId,
        request: Box<SyncRequest>,
    ) -> Option<SyncResponse> {
        let process = self.process.as_mut()?;
        let Ok(actions) = sync::receive(&process.state, &mut process.memory, from, &request, moment(now))
        else {
            return Some(SyncResponse::NotAdmitted);
        };
        for mut action in actions {
            if let Action::Node(NodeAction::AdmitNode { id, controller, .. }) = &mut action {
                *controller = *id == self.id;
            }
            process.propose(now, None, action);
        }
        let long_poll = LongPoll {
            request_id,
            request,
            until: now + u64::try_from(MAX_WAIT.as_millis()).expect("a second"),
            after: process.proposed,
        };
        process.long_polls.insert(from, long_poll);
        None
    }

    /// Completes the long polls that are due, and returns their responses.
    pub(super) fn due_responses(&mut self, now: u64) -> Vec<(RequestId, SyncResponse)> {
        let Some(process) = &mut self.process else {
            return Vec::new();
        };
        let Process {
            long_polls: pending,
            state,
            memory,
            applied,
            ..
        } = process;
        let mut responses = Vec::new();
        pending.retain(|from, pending| {
            if pending.after > *applied {
                return true;
            }
            let response = match sync::orders_if_changed(state, *from, &pending.request) {
                None if now < pending.until => return true,
                None => sync::orders_now(state, *from, &pending.request),
                changed => changed,
            };
            let response = response.map_or(SyncResponse::NotAdmitted, |mut orders| {
                memory.complete(&mut orders, state, *from, lights(now));
                SyncResponse::Orders(orders)
            });
            responses.push((pending.request_id, response));
            false
        });
        responses
    }

    /// Runs one step of the reconciler, which either continues its current plan or creates a new one.
    pub(super) fn reconcile(&mut self, now: u64) {
        let Some(process) = &mut self.process else { return };
        if !process.state.is_founded() || process.applied < process.awaited {
            return;
        }
        if process.planned.is_empty() {
            let Process {
                state,
                memory,
                planned,
                ..
            } = process;
            planned.extend(memory.pass(state, self.id, moment(now)));
        }
        if let Some(action) = process.planned.pop_front() {
            process.awaited = process.propose(now, None, action);
        }
    }

    /// Starts writing the queued proposals if the disk is idle. Returns whether a write started.
    pub(super) fn begin_write(&mut self) -> bool {
        let Some(process) = &mut self.process else {
            return false;
        };
        if !process.writing.is_empty() || process.queue.is_empty() {
            return false;
        }
        process.writing = process.queue.drain(..).collect();
        true
    }

    /// Completes the current write, then applies and acknowledges its proposals.
    pub(super) fn finish_write(&mut self) -> Result<(), String> {
        let Some(process) = &mut self.process else {
            return Ok(());
        };
        let batch = std::mem::take(&mut process.writing);
        let records = records(self.acknowledged.len(), self.id, &batch);
        process
            .wal
            .write(records)
            .map_err(|error| format!("cannot write the log: {error}"))?;
        for Proposal { number, command } in batch {
            let before = process.state.clone();
            let outcome = apply(&mut process.state, command.clone(), self.bug);
            process.applied = number;
            match &outcome {
                Outcome::Applied(_) => checks::placements_valid(&before, &process.state, &command)?,
                Outcome::Refused(Refusal::Stale(_)) => self.stale += 1,
                Outcome::Refused(_) => {}
            }
            self.acknowledged.push(command);
        }
        Ok(())
    }

    /// Returns whether the controller is running with no planned, queued or unwritten proposals.
    pub(super) fn is_idle(&self) -> bool {
        let idle = |process: &Process| {
            process.queue.is_empty() && process.writing.is_empty() && process.planned.is_empty()
        };
        self.process.as_ref().is_some_and(idle)
    }
}

impl Process {
    fn propose(&mut self, now: u64, user: Option<&str>, action: Action) -> u64 {
        self.proposed += 1;
        let at = Timestamp::from_millis(START_MS + now);
        let command = match user {
            Some(user) => Command::by_user(user, at, action),
            None => Command::by_bramble(at, action),
        };
        self.queue.push_back(Proposal {
            number: self.proposed,
            command,
        });
        self.proposed
    }
}

/// Converts simulated milliseconds to a [`Moment`].
pub(super) fn moment(now: u64) -> Moment {
    Moment::new(Duration::from_millis(now))
}

/// Returns the current time in the form that the status light logic expects.
fn lights(now: u64) -> lights::Now {
    lights::Now {
        wall: Timestamp::from_millis(START_MS + now),
        minute_of_day: 12 * 60,
    }
}

fn records(first_index: usize, leader: NodeId, batch: &[Proposal]) -> Vec<Record<Log>> {
    let entry = |(offset, proposal): (usize, &Proposal)| {
        let leader = LeaderId {
            term: 1,
            node_id: leader,
        };
        let log_id = LogId::new(leader, (first_index + offset) as u64);
        Record::Entry(Entry::new(
            log_id,
            EntryPayload::Normal(Enveloped(proposal.command.clone())),
        ))
    };
    batch.iter().enumerate().map(entry).collect()
}

fn apply(state: &mut State, mut command: Command, bug: Option<Bug>) -> Outcome {
    if bug == Some(Bug::StaleAssign) {
        overwrite_preconditions(state, &mut command.action);
    }
    state.apply(command)
}

/// Implements [`Bug::StaleAssign`] by rewriting a plan's preconditions to match the current state.
fn overwrite_preconditions(state: &State, action: &mut Action) {
    let Action::Placement(PlacementAction::Assign { relies_on, place, .. }) = action else {
        return;
    };
    for (name, precondition) in &mut relies_on.functions {
        if let Some(function) = state.function(name) {
            *precondition = FunctionPrecondition {
                version: function.version,
                wanted: function.wanted,
            };
            let placements = place.iter_mut().filter(|placement| placement.function == *name);
            placements.for_each(|placement| placement.version = function.version);
        }
    }
    for (id, precondition) in &mut relies_on.nodes {
        if let Some(node) = state.node(*id) {
            *precondition = NodePrecondition {
                epoch: node.epoch,
                memory: Memory::from_bytes(u64::MAX),
                cpu: Cpu::from_millis(u32::MAX),
            };
        }
    }
}
