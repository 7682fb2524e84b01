//! The simulation's main loop, which dispatches events, generates user actions and faults, and checks invariants.

mod load;

use std::{collections::BTreeMap, sync::Arc};

use agent::replicas::plan::Step;
use api::{
    FunctionSpec, Memory, NodeId, encoding::versioned::encode, functions::openfaas::FunctionDeployment,
    leader::sync::SyncResponse,
};
use cluster::{Action, FunctionAction, NodeAction, PlacementAction, QueueAction, state::command::Expect};

use super::{
    Scenario, Summary, Violation, checks,
    controller::Controller,
    node::{FunctionKey, Node},
    world::{Event, MAX_DELAY_MS, NodeNumber, World},
};

/// How often an agent checks its state if no event wakes it, in milliseconds.
const AGENT_TICK_MS: u64 = 250;

/// The tick interval of the real controller.
const CONTROLLER_TICK_MS: u64 = 250;

/// The time limit for settling after the last fault. It allows for the maximum back-off of one minute.
const SETTLE_TIMEOUT_MS: u64 = 180_000 + QUIET_MS;

/// The time without changes after which the bramble counts as settled. It allows for the last delayed message of the
/// busy phase, the 6 s autoscaling window set in the functions' labels, and 5 s to measure a call rate.
const QUIET_MS: u64 = 12_000 + MAX_DELAY_MS;

/// How long a settled bramble is observed to check that it writes nothing.
const OBSERVATION_MS: u64 = 5_000;

/// The state of one simulation run.
#[derive(Debug)]
pub(super) struct Bramble {
    scenario: Scenario,
    world: World,
    controller: Controller,
    nodes: Vec<Node>,
    /// The true number of completed invocations, by function.
    actual_invocations: BTreeMap<FunctionKey, u64>,
    /// The number of attempts to queue a call.
    queued: u64,
    /// The number of final responses to each queued call, by call id.
    completions: BTreeMap<String, u64>,
    summary: Summary,
}

impl Bramble {
    pub(super) fn new(scenario: Scenario) -> Self {
        Self {
            scenario,
            world: World::new(scenario.seed),
            controller: Controller::new(NodeId::from_number(1), scenario.bug),
            nodes: (0..usize::from(scenario.nodes)).map(Node::new).collect(),
            actual_invocations: BTreeMap::new(),
            queued: 0,
            completions: BTreeMap::new(),
            summary: Summary::default(),
        }
    }

    pub(super) fn run(mut self) -> Result<Summary, Violation> {
        self.simulate().map_err(|message| Violation {
            seed: self.scenario.seed,
            at_ms: self.world.now,
            message,
        })?;
        Ok(self.summary)
    }

    fn simulate(&mut self) -> Result<(), String> {
        self.controller.start(0)?;
        let found = Action::Node(NodeAction::Found {
            name: "bramble".to_owned(),
            may_rename: false,
        });
        self.controller.propose(0, None, found);
        for function in 0..load::QUEUED_FUNCTIONS {
            let spec = self.random_spec(function);
            let expect = Expect::Any;
            self.controller.propose(
                0,
                Some("ada"),
                Action::Function(FunctionAction::PutFunction { spec, expect }),
            );
        }
        self.wake_controller();
        self.world.after(
            CONTROLLER_TICK_MS,
            Event::ControllerTick {
                incarnation: self.controller.incarnation,
            },
        );
        for node in 0..self.nodes.len() {
            let after = self.world.within(0..1_000);
            self.world.after(after, Event::AgentStarts(node));
        }
        self.world.after(2_000, Event::UserActs);
        self.world.after(3_000, Event::Invocation);
        self.world.after(3_000, Event::LoadChanges);
        self.world.after(3_000, Event::CallsQueued);
        self.world.after(4_000, Event::Fault);
        while self.world.now < self.scenario.busy_ms {
            self.step()?;
        }
        self.stop_faults();
        self.wait_until_settled()?;
        self.check_stays_settled()
    }

    /// Stops all faults and user requests, and keeps the load constant.
    fn stop_faults(&mut self) {
        self.world.unreliable = false;
        for number in 0..self.nodes.len() {
            self.nodes[number].connected = true;
            if self.nodes[number].agent.is_none() {
                self.world.after(0, Event::AgentStarts(number));
            }
        }
        if self.controller.process.is_none() {
            self.world.after(0, Event::ControllerStarts);
        }
    }

    fn wait_until_settled(&mut self) -> Result<(), String> {
        let started = self.world.now;
        let (mut commands, mut changed) = (self.controller.acknowledged.len(), started);
        loop {
            let until = self.world.now + 500;
            while self.world.now < until {
                self.step()?;
            }
            if self.controller.acknowledged.len() != commands {
                (commands, changed) = (self.controller.acknowledged.len(), self.world.now);
            }
            self.summary.settled_after_ms = self.world.now - started;
            match self.check_settled() {
                Ok(()) if self.world.now - changed >= QUIET_MS => return Ok(()),
                result if self.summary.settled_after_ms > SETTLE_TIMEOUT_MS => {
                    result?;
                    let last = self
                        .controller
                        .acknowledged
                        .last()
                        .ok_or("nothing ever happened")?;
                    return Err(format!("the bramble never settles: the last change is `{last}`"));
                }
                _ => {}
            }
        }
    }

    fn check_stays_settled(&mut self) -> Result<(), String> {
        let commands = self.controller.acknowledged.len();
        let until = self.world.now + OBSERVATION_MS;
        while self.world.now < until {
            self.step()?;
        }
        self.check_settled()?;
        if let Some(command) = self.controller.acknowledged.get(commands) {
            return Err(format!("a bramble at rest wrote `{command}` to its card"));
        }
        self.account_for_calls()?;
        let process = self.controller.process.as_ref().ok_or("the controller is gone")?;
        checks::counted_once(process, &self.nodes, &self.actual_invocations)?;
        self.summary.commands = commands as u64;
        self.summary.stale = self.controller.stale;
        self.summary.lost_messages = self.world.lost_messages;
        self.summary.invocations = self.actual_invocations.values().sum();
        self.summary.state = encode(&process.state);
        Ok(())
    }

    fn check_settled(&self) -> Result<(), String> {
        let process = self.controller.process.as_ref().ok_or("the controller is gone")?;
        if !self.controller.is_idle() {
            return Err("the controller is still busy".to_owned());
        }
        checks::settled(process, &self.nodes)
    }

    /// Processes the next event.
    fn step(&mut self) -> Result<(), String> {
        let event = self.world.next().ok_or("the event queue is empty")?;
        let busy = self.world.now < self.scenario.busy_ms;
        match event {
            Event::AgentStarts(number) => self.start_agent(number),
            Event::AgentTick { node, boot } => self.agent_tick(node, boot),
            Event::StepEnds {
                node,
                boot,
                power,
                step,
                fails,
            } => self.finish_step(node, boot, power, &step, fails),
            Event::SyncRequest {
                node,
                boot,
                number,
                request,
            } => {
                if self.nodes[node].connected {
                    let (id, now) = (self.nodes[node].id, self.world.now);
                    let request_id = (node, boot, number);
                    if let Some(response) = self.controller.sync(now, id, request_id, request) {
                        self.reply(request_id, response);
                    }
                    self.wake_controller();
                }
            }
            Event::SyncResponse {
                node,
                boot,
                number,
                response,
            } => self.handle_response(node, boot, number, *response)?,
            Event::ControllerStarts => {
                if self.controller.process.is_none() {
                    self.controller.start(self.world.now)?;
                    self.world.after(
                        CONTROLLER_TICK_MS,
                        Event::ControllerTick {
                            incarnation: self.controller.incarnation,
                        },
                    );
                    self.wake_controller();
                }
            }
            Event::ControllerTick { incarnation } => {
                if incarnation == self.controller.incarnation && self.controller.process.is_some() {
                    self.world
                        .after(CONTROLLER_TICK_MS, Event::ControllerTick { incarnation });
                    self.wake_controller();
                }
            }
            Event::DiskDone { incarnation } => {
                if incarnation == self.controller.incarnation && self.controller.process.is_some() {
                    self.controller.finish_write()?;
                    self.wake_controller();
                }
            }
            Event::UserActs if busy => self.run_user_action(),
            Event::Invocation if busy => self.invoke(),
            Event::LoadChanges if busy => self.change_load(),
            Event::CallsQueued if busy => self.queue_calls(),
            Event::Fault if busy => self.inject_fault(),
            Event::UserActs | Event::Invocation | Event::LoadChanges | Event::CallsQueued | Event::Fault => {}
            Event::CallEnds { incarnation, number } => self.finish_call(incarnation, number),
            Event::Reconnects(number) => self.nodes[number].connected = true,
        }
        self.dispatch_calls()
    }

    /// Lets the controller continue planning, responding and writing after a change.
    fn wake_controller(&mut self) {
        let now = self.world.now;
        self.controller.reconcile(now);
        for (request_id, response) in self.controller.due_responses(now) {
            self.reply(request_id, response);
        }
        if self.controller.begin_write() {
            // SD cards occasionally stall during garbage collection.
            let stalls = self.world.unreliable && self.world.happens(0.05);
            let duration = if stalls {
                self.world.within(200..2_000)
            } else {
                self.world.within(2..20)
            };
            self.world.after(
                duration,
                Event::DiskDone {
                    incarnation: self.controller.incarnation,
                },
            );
        }
    }

    fn reply(&mut self, (node, boot, number): (NodeNumber, u64, u64), response: SyncResponse) {
        let response = Box::new(response);
        self.world.send(Event::SyncResponse {
            node,
            boot,
            number,
            response,
        });
    }

    fn start_agent(&mut self, number: NodeNumber) {
        let node = &mut self.nodes[number];
        if node.agent.is_some() {
            return;
        }
        if !node.powered {
            node.powered = true;
            node.power += 1;
        }
        node.start_agent();
        self.world.after(
            0,
            Event::AgentTick {
                node: number,
                boot: node.boot,
            },
        );
    }

    fn agent_tick(&mut self, number: NodeNumber, boot: u64) {
        if self.nodes[number].boot == boot && self.nodes[number].agent.is_some() {
            self.world
                .after(AGENT_TICK_MS, Event::AgentTick { node: number, boot });
            self.poll_agent(number);
        }
    }

    fn poll_agent(&mut self, number: NodeNumber) {
        let world = &mut self.world;
        let node = &mut self.nodes[number];
        let steps = node.poll(world.now, &mut || world.rng.f64() < 0.4);
        for step in steps {
            let slow = world.happens(0.1);
            let duration = match &step {
                Step::Start { .. } if slow => world.within(1_000..MAX_DELAY_MS),
                Step::Start { .. } => world.within(50..1_500),
                _ => world.within(20..500),
            };
            let fails = world.unreliable && world.happens(0.03);
            let (boot, power) = (node.boot, node.power);
            let step = Box::new(step);
            world.after(
                duration,
                Event::StepEnds {
                    node: number,
                    boot,
                    power,
                    step,
                    fails,
                },
            );
        }
        for (key, ended) in node.serve_waiting(world.now) {
            *self.actual_invocations.entry(key).or_default() += ended;
        }
        if let Some((request_number, request)) = node.request(world.now) {
            let boot = node.boot;
            if node.connected {
                world.send(Event::SyncRequest {
                    node: number,
                    boot,
                    number: request_number,
                    request,
                });
            }
        }
    }

    fn finish_step(&mut self, number: NodeNumber, boot: u64, power: u64, step: &Step, fails: bool) {
        let orphaned = self.nodes[number].boot != boot || self.nodes[number].agent.is_none();
        let takes_effect = !orphaned || self.world.happens(0.5);
        let node = &mut self.nodes[number];
        if node.powered && node.power == power && takes_effect {
            node.finish_step(self.world.now, boot, step, fails);
            if !orphaned {
                self.poll_agent(number);
            }
        }
    }

    fn handle_response(
        &mut self,
        number: NodeNumber,
        boot: u64,
        request: u64,
        response: SyncResponse,
    ) -> Result<(), String> {
        let node = &mut self.nodes[number];
        if node.boot != boot || !node.connected {
            return Ok(());
        }
        match response {
            SyncResponse::Orders(orders) => node.apply_orders(self.world.now, request, orders)?,
            other => return Err(format!("{} received {other:?}", node.facts.name)),
        }
        self.poll_agent(number);
        self.summary.sandboxes = self
            .summary
            .sandboxes
            .max(self.nodes[number].sandboxes.len() as u64);
        checks::sandboxes_fit(&self.nodes[number])
    }

    fn random_node(&mut self) -> NodeNumber {
        self.world.rng.usize(0..self.nodes.len())
    }

    fn random_function(&mut self) -> u16 {
        self.world.rng.u16(0..self.scenario.functions)
    }

    fn run_user_action(&mut self) {
        let function = self.random_function();
        let name = load::name(function);
        let action = match self.world.rng.u8(0..20) {
            0..7 => self.random_deployment(function),
            7..14 => Action::Placement(PlacementAction::scale(
                name,
                self.world.rng.u32(0..2 + u32::from(self.scenario.nodes) * 2),
                "",
            )),
            14..16 if function >= load::QUEUED_FUNCTIONS => {
                Action::Function(FunctionAction::RemoveFunction { name })
            }
            16 => Action::Queue(QueueAction::RetryCalls {
                calls: self.failed_calls(),
            }),
            _ => {
                let node = self.random_node();
                Action::Node(NodeAction::Cordon {
                    id: self.nodes[node].id,
                    cordoned: self.world.happens(0.4),
                })
            }
        };
        self.controller.propose(self.world.now, Some("ada"), action);
        self.wake_controller();
        let pause = self.world.within(50..1_500);
        self.world.after(pause, Event::UserActs);
    }

    fn random_deployment(&mut self, function: u16) -> Action {
        let expectations = [Expect::Any, Expect::Absent, Expect::Present];
        Action::Function(FunctionAction::PutFunction {
            spec: self.random_spec(function),
            expect: self
                .world
                .rng
                .choice(expectations)
                .expect("the list is not empty"),
        })
    }

    fn random_spec(&mut self, function: u16) -> Arc<FunctionSpec> {
        let rng = &mut self.world.rng;
        let mib = rng
            .choice([16, 40, 64, 64, 128, 300])
            .expect("the list is not empty");
        let label = match rng.u8(0..4) {
            0 => r#","com.openfaas.scale.min":"2""#,
            1 => r#","com.openfaas.scale.max":"3""#,
            _ => "",
        };
        let constraint = match rng.u8(0..6) {
            0 => r#""board=pi-3b-plus""#,
            1 => r#""kubernetes.io/arch=arm64""#,
            _ => "",
        };
        let image = if function.is_multiple_of(2) {
            "python"
        } else {
            "env"
        };
        let text = format!(
            r#"{{"service":"f{function}","image":"bramble/{image}",
                "labels":{{"com.openfaas.scale.down.window":"6s"{label}}},
                "annotations":{{"com.openfaas.retry.attempts":"3","com.openfaas.retry.min_wait":"1s",
                    "com.openfaas.retry.max_wait":"2s"}},
                "constraints":[{constraint}],"requests":{{"memory":"{mib}Mi","cpu":"50m"}},
                "envVars":{{"write_timeout":"2s","healthcheck_interval":"1s"}}}}"#
        );
        let deployment: FunctionDeployment = serde_json::from_str(&text).expect("a deployment");
        Arc::new(FunctionSpec::check(&deployment, "").expect("a valid spec"))
    }

    fn invoke(&mut self) {
        let number = self.random_node();
        let name = load::name(self.random_function());
        let now = self.world.now;
        if let Some(agent) = &mut self.nodes[number].agent
            && let Some(key) = agent.invoke(now, &name)
        {
            *self.actual_invocations.entry(key).or_default() += 1;
        }
        let pause = self.world.within(20..200);
        self.world.after(pause, Event::Invocation);
    }

    fn inject_fault(&mut self) {
        let number = self.random_node();
        match self.world.rng.u8(0..10) {
            0..2 => self.crash_controller(),
            2..4 => self.crash_agent(number),
            4..6 => self.cut_power(number),
            6..8 => {
                self.nodes[number].connected = false;
                let pause = self.world.within(500..15_000);
                self.world.after(pause, Event::Reconnects(number));
            }
            _ => self.kill_replica(number),
        }
        // Schedule faults more often in larger brambles.
        let max_pause = 15_000 / u64::from(self.scenario.nodes).max(1);
        let pause = self.world.within(100..max_pause.max(200));
        self.world.after(pause, Event::Fault);
    }

    fn crash_controller(&mut self) {
        if self.controller.process.is_some() {
            self.controller.crash(&mut self.world.rng);
            self.summary.controller_crashes += 1;
            let pause = self.world.within(100..3_000);
            self.world.after(pause, Event::ControllerStarts);
        }
    }

    fn crash_agent(&mut self, number: NodeNumber) {
        if self.nodes[number].agent.take().is_some() {
            self.summary.node_crashes += 1;
            let pause = self.world.within(100..3_000);
            self.world.after(pause, Event::AgentStarts(number));
        }
    }

    /// Cuts a node's power. Sometimes the node returns with a different amount of memory, as if its SD card had been
    /// moved to another Pi.
    fn cut_power(&mut self, number: NodeNumber) {
        if !self.nodes[number].powered {
            return;
        }
        self.nodes[number].lose_power();
        self.summary.node_crashes += 1;
        if self.world.happens(0.2) {
            let mib = self
                .world
                .rng
                .choice([426, 924, 1848])
                .expect("the list is not empty");
            self.nodes[number].facts.memory = Memory::from_mib(mib);
        }
        let pause = self.world.within(500..15_000);
        self.world.after(pause, Event::AgentStarts(number));
    }

    fn kill_replica(&mut self, number: NodeNumber) {
        let running: Vec<_> = self.nodes[number].running().into_iter().collect();
        if let Some(replica) = self.world.rng.choice(running) {
            let ending = agent::engine::ExitInfo {
                code: 1,
                ..agent::engine::ExitInfo::default()
            };
            self.nodes[number].engine.kill(replica, ending);
        }
    }
}
