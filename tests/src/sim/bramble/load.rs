//! Generates sustained load and queued calls.

use std::collections::{BTreeMap, BTreeSet};

use api::FunctionName;
use cluster::{
    Action, PlacementAction, QueueAction,
    queue::{Answer, QueuedCall},
};

use super::Bramble;
use crate::sim::{checks, world::Event};

/// The first this many functions receive queued calls, and are never removed.
pub(super) const QUEUED: u16 = 2;

/// The controller's node, whose gateway runs the queued calls.
const LEADER: usize = 0;

pub(super) fn name(function: u16) -> FunctionName {
    FunctionName::new(&format!("f{function}"), "").expect("a name")
}

impl Bramble {
    /// Changes the number of clients that call a random function in a loop on a random node. Half of the time, the new
    /// number is zero.
    pub(super) fn load_changes(&mut self) {
        let (node, function) = (self.some_node(), self.some_function());
        let clients = if self.world.happens(0.5) {
            self.world.luck.u32(1..12)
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
    pub(super) fn calls_come(&mut self) {
        let mut calls = Vec::new();
        for _ in 0..self.world.within(1..5) {
            self.queued += 1;
            calls.push(QueuedCall::new(
                format!("call {}", self.queued),
                name(self.world.luck.u16(0..QUEUED)),
            ));
        }
        let action = Action::Queue(QueueAction::QueueCalls {
            file: format!("{:032x}", self.queued),
            bytes: 1_000,
            calls,
            fired: BTreeMap::new(),
        });
        self.controller.propose(self.world.now, None, action);
        self.controller_woken();
        let pause = self.world.within(500..4_000);
        self.world.after(pause, Event::CallsCome);
    }

    /// Returns the queued calls that have failed permanently.
    pub(super) fn failed_calls(&self) -> BTreeSet<u64> {
        let processes = self.controller.process.iter();
        let calls = processes.flat_map(|process| process.state.queue().calls());
        let failed = calls.filter(|(_, call, _)| call.failed.is_some());
        failed.map(|(number, ..)| number).collect()
    }

    /// Starts the queued calls that are due.
    pub(super) fn make_calls(&mut self) -> Result<(), String> {
        for number in self.controller.next_calls(self.world.now)? {
            let took = self.world.within(20..1_500);
            let life = self.controller.life;
            self.world.after(took, Event::CallEnds { life, number });
        }
        if let Some(agent) = &mut self.nodes[LEADER].agent {
            agent.queued = self.controller.calls_under_way();
        }
        Ok(())
    }

    /// Completes a queued call, unless the leader has restarted since. The response comes from the function, or from
    /// the gateway if no replica is ready.
    pub(super) fn call_ends(&mut self, life: u64, number: u64) {
        if life != self.controller.life {
            return;
        }
        let agent = self.nodes[LEADER].agent.as_ref();
        let is_ready = agent
            .zip(self.controller.called(number))
            .is_some_and(|(agent, name)| {
                let route = agent.routes.functions.get(name);
                route.is_some_and(|route| !route.ready.is_empty())
            });
        let status = match is_ready {
            true if self.world.happens(0.1) => 500,
            true => 200,
            false => 503,
        };
        let answer = Answer {
            status,
            by_gateway: !is_ready,
            retry_after: None,
        };
        if let Some(id) = self.controller.call_ended(self.world.now, number, answer) {
            *self.made.entry(id).or_default() += 1;
        }
    }

    /// Checks that no accepted call was lost, and adds queue and autoscaling statistics to the summary.
    pub(super) fn account_for_calls(&mut self) -> Result<(), String> {
        let process = self.controller.process.as_ref().ok_or("the controller is gone")?;
        let commands = &self.controller.acknowledged;
        checks::calls_made(&process.state, commands, &self.made)?;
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
                    self.summary.given_up += failed.len() as u64
                }
                _ => {}
            }
        }
        self.summary.repeated = self.made.values().filter(|times| **times > 1).count() as u64;
        Ok(())
    }
}
