//! Generates sustained load and queued calls.

use std::collections::{BTreeMap, BTreeSet};

use api::FunctionName;
use cluster::{
    Action, PlacementAction, QueueAction,
    queue::{AttemptResponse, QueuedCall},
};

use super::Bramble;
use crate::sim::{checks, world::Event};

/// Functions with an index below this number receive queued calls, and are never removed.
pub(super) const QUEUED_FUNCTIONS: u16 = 2;

/// The controller's node, whose gateway runs the queued calls.
const LEADER: usize = 0;

pub(super) fn name(function: u16) -> FunctionName {
    FunctionName::new(&format!("f{function}"), "").expect("a name")
}

impl Bramble {
    /// Changes the number of clients that call a random function in a loop on a random node. Half of the time, the new
    /// number is zero.
    pub(super) fn change_load(&mut self) {
        let (node, function) = (self.random_node(), self.random_function());
        let clients = if self.world.happens(0.5) {
            self.world.rng.u32(1..12)
        } else {
            0
        };
        if let Some(agent) = &mut self.nodes[node].agent {
            agent.clients.insert(name(function), clients);
        }
        let pause = self.world.within(500..5_000);
        self.world.after(pause, Event::LoadChanges);
    }

    /// Queues some calls. They are accepted once the controller has acknowledged them.
    pub(super) fn queue_calls(&mut self) {
        let mut calls = Vec::new();
        for _ in 0..self.world.within(1..5) {
            self.queued += 1;
            calls.push(QueuedCall::new(
                format!("call {}", self.queued),
                name(self.world.rng.u16(0..QUEUED_FUNCTIONS)),
            ));
        }
        let action = Action::Queue(QueueAction::QueueCalls {
            file: format!("{:032x}", self.queued),
            bytes: 1_000,
            calls,
            fired: BTreeMap::new(),
        });
        self.controller.propose(self.world.now, None, action);
        self.wake_controller();
        let pause = self.world.within(500..4_000);
        self.world.after(pause, Event::CallsQueued);
    }

    /// Returns the queued calls that have failed permanently.
    pub(super) fn failed_calls(&self) -> BTreeSet<u64> {
        let processes = self.controller.process.iter();
        let calls = processes.flat_map(|process| process.state.queue().calls());
        let failed = calls.filter(|(_, call, _)| call.failed.is_some());
        failed.map(|(number, ..)| number).collect()
    }

    /// Starts the queued calls that are due.
    pub(super) fn dispatch_calls(&mut self) -> Result<(), String> {
        for number in self.controller.next_calls(self.world.now)? {
            let duration = self.world.within(20..1_500);
            let incarnation = self.controller.incarnation;
            self.world
                .after(duration, Event::CallEnds { incarnation, number });
        }
        if let Some(agent) = &mut self.nodes[LEADER].agent {
            agent.queued = self.controller.calls_in_flight();
        }
        Ok(())
    }

    /// Completes a queued call, unless the leader has restarted since. The response comes from the function, or from
    /// the gateway if no replica is ready.
    pub(super) fn finish_call(&mut self, incarnation: u64, number: u64) {
        if incarnation != self.controller.incarnation {
            return;
        }
        let agent = self.nodes[LEADER].agent.as_ref();
        let is_ready = agent
            .zip(self.controller.called_function(number))
            .is_some_and(|(agent, name)| {
                let route = agent.routes.functions.get(name);
                route.is_some_and(|route| !route.ready.is_empty())
            });
        let status = if !is_ready {
            503
        } else if self.world.happens(0.1) {
            500
        } else {
            200
        };
        let response = AttemptResponse {
            status,
            by_gateway: !is_ready,
            retry_after: None,
        };
        if let Some(id) = self.controller.call_ended(self.world.now, number, response) {
            *self.completions.entry(id).or_default() += 1;
        }
    }

    /// Checks that no accepted call was lost, and adds queue and autoscaling statistics to the summary.
    pub(super) fn account_for_calls(&mut self) -> Result<(), String> {
        let process = self.controller.process.as_ref().ok_or("the controller is gone")?;
        let commands = &self.controller.acknowledged;
        checks::no_call_lost(&process.state, commands, &self.completions)?;
        for command in commands {
            match &command.action {
                // Scaling to one replica is a wake-up, so it does not count as autoscaling.
                Action::Placement(PlacementAction::Rescale {
                    reason,
                    replicas: 2..,
                    ..
                }) if !reason.is_empty() => self.summary.scaled += 1,
                Action::Queue(QueueAction::QueueCalls { calls, .. }) => {
                    self.summary.queued += calls.len() as u64
                }
                Action::Queue(QueueAction::SettleCalls { failed, .. }) => {
                    self.summary.dead_letters += failed.len() as u64
                }
                _ => {}
            }
        }
        self.summary.repeated = self.completions.values().filter(|times| **times > 1).count() as u64;
        Ok(())
    }
}
