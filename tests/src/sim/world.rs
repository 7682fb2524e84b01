//! The simulation's event queue, random numbers and unreliable network.

use std::collections::BTreeMap;

use agent::replicas::plan::Step;
use api::leader::sync::{SyncRequest, SyncResponse};

/// The maximum time to deliver a message or complete a container engine operation.
pub(super) const MAX_DELAY_MS: u64 = 8_000;

/// An index into the list of nodes.
pub(super) type NodeNumber = usize;

/// A scheduled event.
#[derive(Clone, Debug)]
pub(super) enum Event {
    /// An agent's process starts, after powering on its node if necessary.
    AgentStarts(NodeNumber),
    /// An agent's timer fires. `boot` identifies the agent's process.
    AgentTick { node: NodeNumber, boot: u64 },
    /// A container engine operation started by an agent finishes.
    StepEnds {
        node: NodeNumber,
        boot: u64,
        power: u64,
        step: Box<Step>,
        fails: bool,
    },
    /// A sync request reaches the controller.
    SyncRequest {
        node: NodeNumber,
        boot: u64,
        number: u64,
        request: Box<SyncRequest>,
    },
    /// A sync response reaches an agent.
    SyncResponse {
        node: NodeNumber,
        boot: u64,
        number: u64,
        response: Box<SyncResponse>,
    },
    /// The controller's process starts.
    ControllerStarts,
    /// The controller's timer fires. `incarnation` identifies the controller's process.
    ControllerTick { incarnation: u64 },
    /// The disk has written and synced a batch.
    DiskDone { incarnation: u64 },
    /// A user performs an action.
    UserActs,
    /// A user invokes a function.
    Invocation,
    /// A change in how many clients are calling a function in a loop.
    LoadChanges,
    /// A user queues calls.
    CallsQueued,
    /// A queued call finishes. `incarnation` identifies the controller process that started it.
    CallEnds { incarnation: u64, number: u64 },
    /// A random fault occurs.
    Fault,
    /// A node becomes reachable again.
    Reconnects(NodeNumber),
}

/// The clock, the event queue and the random number generator.
#[derive(Debug)]
pub(super) struct World {
    /// Milliseconds since the start.
    pub(super) now: u64,
    pub(super) rng: fastrand::Rng,
    /// Ordered by time, then by insertion order.
    events: BTreeMap<(u64, u64), Event>,
    sequence: u64,
    /// Whether messages can be lost or duplicated.
    pub(super) unreliable: bool,
    pub(super) lost_messages: u64,
}

impl World {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            now: 0,
            rng: fastrand::Rng::with_seed(seed),
            events: BTreeMap::new(),
            sequence: 0,
            unreliable: true,
            lost_messages: 0,
        }
    }

    /// Schedules `event` for `after_ms` from now.
    pub(super) fn after(&mut self, after_ms: u64, event: Event) {
        self.sequence += 1;
        self.events.insert((self.now + after_ms, self.sequence), event);
    }

    /// Returns the next event, and advances the clock to its time.
    pub(super) fn next(&mut self) -> Option<Event> {
        let ((at, _), event) = self.events.pop_first()?;
        self.now = at;
        Some(event)
    }

    /// Returns `true` with the given probability.
    pub(super) fn happens(&mut self, probability: f64) -> bool {
        self.rng.f64() < probability
    }

    /// Returns a random number in `range`.
    pub(super) fn within(&mut self, range: std::ops::Range<u64>) -> u64 {
        self.rng.u64(range)
    }

    /// Sends a message, which may be delayed, duplicated, reordered or lost.
    pub(super) fn send(&mut self, message: Event) {
        if self.unreliable && self.happens(0.02) {
            self.lost_messages += 1;
            return;
        }
        if self.unreliable && self.happens(0.02) {
            let delay = self.delay();
            self.after(delay, message.clone());
        }
        let delay = self.delay();
        self.after(delay, message);
    }

    fn delay(&mut self) -> u64 {
        if self.unreliable && self.happens(0.03) {
            self.within(100..MAX_DELAY_MS / 2)
        } else {
            self.within(1..15)
        }
    }
}
