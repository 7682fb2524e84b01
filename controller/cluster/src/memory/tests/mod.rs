//! Runs the leader's passes against nodes that report whatever a test tells them to.

mod fitting;
mod making_way;
mod moving;
mod pool_sizes;
mod spreading;

use std::{collections::BTreeMap, sync::Arc};

use api::{
    Memory, ReplicaId, Timestamp,
    functions::source::{Runtime, Source},
    leader::sync::{Phase, SyncRequest},
    memory::{MemoryReport, Obstacle, Residence, Wait},
};

use crate::{
    FunctionAction, LeaderMemory,
    leader::sync::receive,
    state::command::Expect,
    testing::{World, bramble, counters, moment, name, pi, report, spec},
    views,
};

/// Returns a bramble of nodes, each with 724 MiB for replicas.
fn nodes(count: u128) -> World {
    (1..=count).fold(bramble(), World::pi)
}

fn reserved(function: &str, mib: u32) -> String {
    format!(r#"{function},"requests":{{"memory":"{mib}Mi"}}"#)
}

fn cached(function: &str, mib: u32) -> String {
    reserved(function, mib) + r#","labels":{"com.openfaas.scale.zero":"true"}"#
}

/// Returns the action that deploys `code`.
fn program(function: &str, runtime: Runtime, code: &str) -> FunctionAction {
    let image = runtime.to_string().to_lowercase();
    let files = [(runtime.handler().to_owned(), code.to_owned())].into();
    FunctionAction::DeploySource {
        spec: spec(&format!(r#"{function},"image":"bramble/{image}""#)),
        source: Arc::new(Source { runtime, files }),
        expect: Expect::Any,
    }
}

/// Returns four nodes with Python functions that are scaled to zero, and the functions' names.
fn sleeping(functions: usize, namespaces: usize) -> (World, Vec<String>) {
    let mut world = (0..namespaces).fold(nodes(4), |world, number| {
        world.namespace(&format!("n{number}"), Default::default())
    });
    let names: Vec<_> = (0..functions)
        .map(|number| format!("f{number}.n{}", number % namespaces))
        .collect();
    for name in &names {
        world = world
            .does(program(&cached(name, 24), Runtime::Python, "pass"))
            .scaled(name, 0);
    }
    (world, names)
}

struct Leader {
    world: World,
    memory: LeaderMemory,
    ms: u64,
    /// The number of actions so far.
    writes: usize,
    reports: BTreeMap<u128, MemoryReport>,
    /// The functions whose calls are waiting at a gateway.
    called: Vec<&'static str>,
}

impl Leader {
    fn new(world: World) -> Self {
        let world = world.settled();
        let memory = LeaderMemory::new(&world.state, moment(0));
        Self {
            world,
            memory,
            ms: 0,
            writes: 0,
            reports: BTreeMap::new(),
            called: Vec::new(),
        }
    }

    fn node(&mut self, number: u128) -> &mut MemoryReport {
        self.reports.entry(number).or_default()
    }

    fn replica(&self, function: &str) -> ReplicaId {
        self.world.state.replicas_of(&name(function)).next().unwrap().0
    }

    /// Fills the first node with running work, and makes a call to `function` wait there.
    fn block(&mut self, function: &str) {
        let replica = self.replica(function);
        self.node(1).account.busy = Memory::from_mib(700);
        self.node(1).blocked.insert(replica, Obstacle::Memory);
        self.node(1).waits.insert(replica, Wait::Memory);
    }

    /// Makes `function` run a handler on the first node.
    fn occupy(&mut self, function: &str) {
        let replica = self.replica(function);
        self.node(1).blocked.remove(&replica);
        self.node(1).waits.remove(&replica);
        self.node(1).residences.insert(replica, Residence::Busy);
    }

    fn request(&mut self, number: u128) -> SyncRequest {
        let mut request = report(&self.world.state, number);
        request.memory = Some(self.node(number).clone());
        if number == 1 {
            request
                .counters
                .extend(self.called.iter().map(|function| counters(function, 0, 1)));
        }
        request
    }

    /// Runs one pass, all of whose actions must be accepted.
    fn pass(mut self) -> Self {
        self.ms += 250;
        for number in 1..=self.world.state.nodes().len() as u128 {
            let request = self.request(number);
            receive(
                &self.world.state,
                &mut self.memory,
                pi(number),
                &request,
                moment(self.ms),
            )
            .unwrap();
        }
        for action in self.memory.pass(&self.world.state, pi(1), moment(self.ms)) {
            self.world = self.world.does(action);
            self.writes += 1;
        }
        self
    }

    /// Lets time pass, while replicas start and stop at once.
    fn run(mut self, seconds: u64) -> Self {
        for _ in 0..seconds * 4 {
            self.world = self.world.reported(Phase::Ready);
            self = self.pass();
        }
        self
    }

    fn deploy(mut self, text: &str) -> Self {
        self.world = self.world.deployed(text);
        self
    }

    /// Returns the functions that have replicas.
    fn placed(&self) -> Vec<&str> {
        let replicas = self
            .world
            .state
            .replicas()
            .values()
            .filter(|replica| !replica.is_draining());
        replicas.map(|replica| replica.function.name()).collect()
    }

    /// Returns the reason with which gateways would give up calls to `function`.
    fn problem(&self, function: &str) -> Option<String> {
        let much_later = Timestamp::from_millis(1 << 40);
        views::problem(&self.world.state, &self.memory, &name(function), much_later).map(String::from)
    }
}
