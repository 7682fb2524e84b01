//! Decides which of the starts that have their image may create a container.
//!
//! After a reboot or a large deployment, the planner lets all images and reserved replicas start at once, because their
//! downloads can overlap. They take turns here.

use std::collections::{BTreeMap, BTreeSet};

use api::{ReplicaId, memory::tuning::CONCURRENT_LOADS};

/// Identifies a start among the [`Turns`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket(u64);

/// The starts that are creating a container, or waiting to.
#[derive(Debug, Default)]
pub struct Turns {
    /// In the order of their arrival.
    starts: BTreeMap<Ticket, Start>,
    last: Ticket,
    urgent: BTreeSet<ReplicaId>,
}

#[derive(Debug)]
struct Start {
    /// `None` for a pool's sandbox.
    replica: Option<ReplicaId>,
    turn: Option<Turn>,
}

#[derive(Clone, Copy, Debug)]
struct Turn {
    is_urgent: bool,
}

impl Turns {
    /// Adds the start of `replica`, or of a pool's sandbox.
    pub fn join(&mut self, replica: Option<ReplicaId>) -> Ticket {
        self.last.0 += 1;
        self.starts.insert(self.last, Start { replica, turn: None });
        self.grant();
        self.last
    }

    /// Removes a start that has ended, or is no longer wanted.
    pub fn leave(&mut self, ticket: Ticket) {
        self.starts.remove(&ticket);
        self.grant();
    }

    /// Sets the replicas that calls are waiting for.
    pub fn set_urgent(&mut self, urgent: &BTreeSet<ReplicaId>) {
        self.urgent.clone_from(urgent);
        self.grant();
    }

    /// Whether that start may go ahead.
    pub fn has_turn(&self, ticket: Ticket) -> bool {
        self.starts.get(&ticket).is_some_and(|start| start.turn.is_some())
    }

    /// Whether no container is being started.
    pub fn is_idle(&self) -> bool {
        self.starts.is_empty()
    }

    fn grant(&mut self) {
        while let Some((ticket, turn)) = self.next() {
            self.starts
                .entry(ticket)
                .and_modify(|start| start.turn = Some(turn));
        }
    }

    /// Returns the start that gets the next turn. Those that no call waits for leave half of the turns to the others.
    fn next(&self) -> Option<(Ticket, Turn)> {
        let running = || self.starts.values().filter_map(|start| start.turn);
        if running().count() >= CONCURRENT_LOADS {
            return None;
        }
        let has_spare_turn = running().filter(|turn| !turn.is_urgent).count() < CONCURRENT_LOADS / 2;
        let mut queued = self.starts.iter().filter(|(_, start)| start.turn.is_none());
        queued.find_map(|(ticket, start)| {
            let is_urgent = start
                .replica
                .is_some_and(|replica| self.urgent.contains(&replica));
            (is_urgent || has_spare_turn).then_some((*ticket, Turn { is_urgent }))
        })
    }
}
