//! A history is one simulation run. The nodes form a bramble, simulated users work for a minute while faults occur, and
//! then the bramble must recover automatically.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::{Memory, nodes::facts::memory_for_replicas, settings::file::NODE_PORT};
use fastrand::Rng;
use serde_json::Value;

use crate::{
    faults::{Fault, random_kinds},
    journal::Journal,
    pi::Pi,
    switch::Switch,
    system,
    turns::Turns,
    users::{Users, list, try_request},
};

/// The step by which the clocks advance, which is also the minimum latency between nodes.
const STEP: Duration = Duration::from_millis(10);

/// The duration of the fault phase.
const FAULT_PHASE: Duration = Duration::from_secs(60);

/// How long a bramble may take to recover. This allows for queued calls, which can be delayed by up to two minutes.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(240);

pub(crate) struct History {
    now: Duration,
    random: Rng,
    pis: Vec<Pi>,
    switch: Switch,
    users: Users,
    /// Runs everything outside the nodes: the switch, the users and the fake replicas.
    outside: Turns,
    journal: Journal,
}

impl History {
    pub(crate) fn new(seed: u64, nodes: Option<u8>, verbose: bool) -> Self {
        let mut random = Rng::with_seed(seed);
        fastrand::seed(random.u64(..));
        let count = nodes.unwrap_or(random.u8(3..=6));
        let switch = Switch::default();
        let pis: Vec<_> = (0..count)
            .map(|number| Pi::new(number, count, switch.clone(), random.fork()))
            .collect();
        let cards: Vec<_> = pis.iter().map(|pi| pi.card.clone()).collect();
        system::on_sync(move |file| {
            cards
                .iter()
                .find(|card| card.contains(file))
                .is_none_or(|card| card.sync(file))
        });
        let users = Users::new(pis.iter().map(Pi::client).collect());
        let outside = Turns::new();
        outside.spawn(switch.clone().run());
        outside.spawn(users.clone().serve_replicas());
        Self {
            now: Duration::ZERO,
            random,
            pis,
            switch,
            users,
            outside,
            journal: Journal::install(verbose),
        }
    }

    /// Runs the simulation and returns a summary.
    ///
    /// # Panics
    /// If an invariant is violated.
    pub(crate) fn run(&mut self) -> String {
        self.pis.iter_mut().for_each(|pi| pi.power_on(self.now));
        self.wait(|history| history.controllers().map(drop));
        self.finish(self.users.clone().deploy_all());
        let workload = self
            .outside
            .spawn(self.users.clone().work(self.random.u8(..4) == 0));
        self.advance(Duration::from_secs(2));
        // Replace a card only before the faults start. Later, it might hold the only copy of an acknowledged write.
        if self.pis.len() >= 3 && self.random.u8(..4) == 0 {
            self.replace_a_node();
        }
        let faults = self.inject_faults();
        let faults_ended = self.now;
        self.users.stop.cancel();
        self.finish(workload).unwrap();
        self.wait(Self::check_converged);
        self.users
            .store
            .check()
            .unwrap_or_else(|reason| panic!("{reason}"));

        let journal = self.journal.lock();
        format!(
            "{} nodes, {faults} faults, {} terms, {} entries, {} writes to the store, at rest after {} s, log {:016x}",
            self.pis.len(),
            journal.leaders.len(),
            journal
                .applied
                .values()
                .max()
                .expect("the journal records applied entries"),
            self.users.store.written(),
            (self.now - faults_ended).as_secs(),
            journal.checksum(),
        )
    }

    fn replace_a_node(&mut self) {
        let node = self.victim();
        self.journal.lock().note(&format!("node {node} GETS A NEW CARD"));
        self.pis[node].unplug();
        self.pis[node].card.flash();
        self.pis[node].power_on(self.now);
        // Wait for the node to join before injecting faults. If a fault hid its peers, the node would create a second
        // bramble with a separate Raft log.
        let certificate = self.pis[node].card.folder.join("identity/authority.pem");
        self.wait(|_| {
            certificate
                .exists()
                .then_some(())
                .ok_or_else(|| "the new card has not joined".to_owned())
        });
    }

    /// Runs the fault phase, ends all remaining faults, and returns the number injected.
    fn inject_faults(&mut self) -> u32 {
        let (kinds, end) = (random_kinds(&mut self.random), self.now + FAULT_PHASE);
        let max_gap_millis = self.random.u64(3000..12_000);
        let (mut faults, mut next, mut count) = (Vec::new(), self.now, 0);
        while self.now < end {
            if self.now >= next {
                let kind = *self.random.choice(&kinds).unwrap();
                let fault = Fault::new(kind, self.victim(), self.now, &mut self.random);
                self.journal.lock().note(&format!("BEGINS: {fault:?}"));
                fault.begin(&mut self.pis, &self.switch, &mut self.random);
                faults.push(fault);
                next = self.now + Duration::from_millis(self.random.u64(..max_gap_millis));
                count += 1;
            }
            self.step();
            for fault in faults.extract_if(.., |fault| fault.until.min(end) <= self.now) {
                self.journal.lock().note(&format!("ENDS: {fault:?}"));
                fault.end(&mut self.pis, &self.switch, self.now);
            }
        }
        count
    }

    /// Picks the latest leader half of the time, and otherwise a random node.
    fn victim(&mut self) -> usize {
        if self.random.bool() {
            *self
                .journal
                .lock()
                .leaders
                .values()
                .last()
                .expect("the journal records leaders")
        } else {
            self.random.usize(..self.pis.len())
        }
    }

    /// Returns the controller nodes, or an error unless all nodes are up and there are enough voters. Also gives a
    /// reflashed node its previous identity.
    fn controllers(&mut self) -> Result<Vec<usize>, String> {
        let admin = self.users.any_node().clone();
        let nodes = self.finish(async move {
            let nodes = list(&admin, "/api/v1/nodes").await?;
            if let Some(new) = nodes.iter().find(|node| node["replaces"].is_string()) {
                let path = format!("/api/v1/nodes/{}/replace", new["name"].as_str().unwrap());
                try_request(&admin, "POST", &path, Value::Null).await;
            }
            Ok::<_, String>(nodes)
        })?;
        if let Some(node) = nodes.iter().find(|node| node["phase"] != "up") {
            return Err(format!("the node at {} is not up", node["address"]));
        }
        if nodes.len() != self.pis.len() {
            return Err(format!("{} of {} nodes are listed", nodes.len(), self.pis.len()));
        }
        let voters = nodes.iter().filter(|node| node["votes"] == true).count();
        if voters < 3 && nodes.len() >= 3 {
            return Err(format!("there are only {voters} voters"));
        }
        let number = |node: &Value| {
            self.pis
                .iter()
                .position(|pi| node["address"] == format!("{}:{NODE_PORT}", pi.address))
        };
        Ok(nodes
            .iter()
            .filter(|node| node["controller"] == true)
            .filter_map(number)
            .collect())
    }

    fn check_converged(&mut self) -> Result<(), String> {
        let controllers = self.controllers()?;
        let expected = self.finish(self.users.clone().verify())?;
        // Let the last write reach every node.
        self.advance(Duration::from_millis(500));
        let mut running = BTreeMap::new();
        for replica in self
            .pis
            .iter()
            .flat_map(|pi| pi.engine.lock().list().into_values())
        {
            *running.entry(replica.function.name().to_owned()).or_default() += 1;
        }
        if running != expected {
            return Err(format!(
                "the replicas are {running:?}, and should be {expected:?}"
            ));
        }
        let journal = self.journal.lock();
        let applied: BTreeSet<_> = controllers.iter().map(|node| journal.applied.get(node)).collect();
        match applied.len() {
            1 => Ok(()),
            _ => Err(format!(
                "the controllers {controllers:?} have applied entries up to {applied:?}"
            )),
        }
    }

    fn check_memory(&self) {
        let capacity = memory_for_replicas(Memory::from_mib(1024));
        for (node, pi) in self.pis.iter().enumerate() {
            let requested = pi.requested();
            assert!(
                requested <= capacity,
                "node {node} is over its memory: its replicas request {requested} of {capacity}"
            );
        }
    }

    fn wait(&mut self, condition: impl Fn(&mut Self) -> Result<(), String>) {
        let deadline = self.now + RECOVERY_TIMEOUT;
        while let Err(reason) = condition(self) {
            assert!(
                self.now < deadline,
                "after {RECOVERY_TIMEOUT:?} without a fault, {reason}"
            );
            self.journal.lock().note(&format!("WAITS: {reason}"));
            self.advance(Duration::from_secs(1));
        }
    }

    /// Advances the simulation until `work` completes.
    fn finish<T: Send + 'static>(&mut self, work: impl Future<Output = T> + Send + 'static) -> T {
        let work = self.outside.spawn(work);
        while !work.is_finished() {
            self.step();
        }
        self.outside.outcome(work)
    }

    fn advance(&mut self, time: Duration) {
        let until = self.now + time;
        while self.now < until {
            self.step();
        }
    }

    fn step(&mut self) {
        self.now += STEP;
        self.journal.lock().now = self.now;
        system::begin_turn(self.now, self.now, None);
        self.outside.run_tasks(STEP);
        for (node, pi) in self.pis.iter_mut().enumerate() {
            self.journal.lock().node = node;
            pi.take_turn(self.now);
        }
        if self.now.subsec_millis().is_multiple_of(250) {
            self.check_memory();
        }
    }
}
