//! Seeded histories of apps under faults, in steps of one second. The leader's decisions and the state are real. The Pis, the
//! network and the log are models.
//!
//! `BRAMBLE_SIM_SEEDS=1000 cargo test -p cluster --test cluster apps::simulation` runs more seeds.

mod admin;
mod invariants;
mod pis;

use std::collections::BTreeMap;

use api::{
    NodeId,
    versioned::{decode, encode},
};
use cluster::{
    Action, LeaderMemory, Outcome, UpdateAction,
    apps::plan::plan,
    nodes::autopilot::Membership,
    updates::{self, UpdateStep},
    views,
};
use fastrand::Rng;
use serde_json::json;

use self::{
    invariants::Ledger,
    pis::{Answer, Pi, Request},
};
use super::{Leader, pi};

/// The number of seconds with faults.
const BUSY: u64 = 900;

/// The number of seconds in which the bramble must then settle. It allows for the pause after a failed transfer, which a
/// clock that is set back can double.
const CALM: u64 = 1400;

/// A mistake that the invariants must reveal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    /// A Pi reports a copy as complete while it is still receiving it.
    PresentEarly,
    /// A Pi keeps an app running after its lease has ended.
    IgnoredLease,
    /// The leader does not wait for the lease to end before a recovery.
    NoFence,
}

struct History {
    rng: Rng,
    bug: Option<Bug>,
    leader: Leader,
    /// The second at which the next leader is elected, while there is none.
    election: Option<u64>,
    /// The proposals that are on their way to the log, each with the second at which it arrives.
    proposals: Vec<(u64, Action)>,
    requests: Vec<Request>,
    answers: Vec<Answer>,
    pis: BTreeMap<NodeId, Pi>,
    ledger: Ledger,
}

impl History {
    /// Runs one history, and returns the ids of its events or the first violation.
    fn run(seed: u64, bug: Option<Bug>) -> Result<Vec<String>, String> {
        let mut history = Self {
            rng: Rng::with_seed(seed),
            bug,
            leader: Leader::new(),
            election: None,
            proposals: Vec::new(),
            requests: Vec::new(),
            answers: Vec::new(),
            pis: BTreeMap::new(),
            ledger: Ledger::default(),
        };
        let result = history.run_until_settled();
        let events = views::events(&history.leader.state);
        if let Err(violation) = result {
            let recent = Vec::from_iter(events.iter().take(15).map(|event| event.text.as_str()));
            return Err(format!(
                "seed {seed}, second {}: {violation}; latest events: {recent:#?}",
                history.second()
            ));
        }
        let ids = events
            .iter()
            .filter_map(|event| Some(json!(event.text_i18n)["id"].as_str()?.to_owned()));
        Ok(ids.collect())
    }

    fn run_until_settled(&mut self) -> Result<(), String> {
        while !self.is_calm() {
            self.inject_faults();
            self.administer();
            self.tick()?;
        }
        loop {
            self.tidy_up();
            self.tick()?;
            let settled = self.check_settled();
            if settled.is_ok() || self.second() >= BUSY + CALM {
                return settled;
            }
        }
    }

    fn second(&self) -> u64 {
        self.leader.second
    }

    fn is_calm(&self) -> bool {
        self.second() >= BUSY
    }

    fn one_in(&mut self, count: u32) -> bool {
        self.rng.u32(..count) == 0
    }

    /// Returns the second at which a message arrives. Late ones are overtaken by others.
    fn arrival(&mut self) -> u64 {
        let is_late = !self.is_calm() && self.one_in(12);
        self.second() + if is_late { self.rng.u64(1..20) } else { 0 }
    }

    fn inject_faults(&mut self) {
        let (now, pause) = (self.second(), self.rng.choice([2, 8, 30, 150, 250]).unwrap());
        // Faults are most likely to do harm during a transfer.
        let is_transferring = self
            .leader
            .state
            .apps()
            .iter()
            .any(|(_, app)| app.transfer.is_some());
        let fault = self.rng.u32(..if is_transferring { 150 } else { 300 });
        // A Pi is more likely to be hit the more apps it has.
        let state = &self.leader.state;
        let homes = state.apps().iter().map(|(_, app)| app.home.node);
        let victim = self
            .rng
            .choice(Vec::from_iter(homes.chain(state.nodes().keys().copied())));
        let mut its_apps = state
            .apps()
            .iter()
            .filter(|(_, app)| Some(app.home.node) == victim);
        let has_standby_copy =
            its_apps.any(|(_, app)| app.standby.as_ref().is_some_and(|standby| standby.copy.is_some()));
        let victim = victim.and_then(|id| self.pis.get_mut(&id));
        match (fault, victim) {
            (0 | 1, Some(pi)) => pi.power_off(now + pause),
            (2..=4, Some(pi)) => pi.cut_off_until = now + pause,
            (5, Some(pi)) => pi.restart_process(now),
            (6, _) => self.election = Some(now + pause.min(30)),
            (7, _) => self.leader.skew = self.rng.u64(..100_000),
            (8, _) if pause == 2 => {
                self.pis.values_mut().for_each(|pi| pi.power_off(now + 10));
                self.election = Some(now + 15);
            }
            // This is the one case in which two Pis could both run an app.
            (9..=12, Some(pi)) if has_standby_copy => pi.cut_off_until = now + 200,
            _ => {}
        }
    }

    fn tick(&mut self) -> Result<(), String> {
        self.leader.second += 1;
        if self.election.is_some_and(|second| second <= self.second()) {
            self.elect()?;
        }
        self.run_pis();
        if self.election.is_none() {
            self.lead()?;
        }
        self.write()?;
        self.check_data()
    }

    /// Starts a leader from a snapshot. Each open proposal of its predecessor is either committed first or lost.
    fn elect(&mut self) -> Result<(), String> {
        for (_, action) in std::mem::take(&mut self.proposals) {
            if self.rng.bool() {
                self.commit(action)?;
            }
        }
        self.leader.state = decode(&encode(&self.leader.state)).unwrap();
        self.leader.memory = LeaderMemory::new(&self.leader.state, self.leader.now());
        self.election = None;
        Ok(())
    }

    fn lead(&mut self) -> Result<(), String> {
        // The controllers are not among the Pis, so that the faults of both are independent.
        let members = Membership {
            voters: [pi(99)].into(),
            voters_before: None,
            learners: [].into(),
            caught_up: [].into(),
            leader: pi(99),
        };
        let (now, leader) = (self.leader.now(), &mut self.leader);
        let mut actions = leader.memory.pass(&leader.state, members.leader, now);
        actions.extend(plan(leader.nodes(), leader.wall()).into_iter().map(Action::from));
        match updates::step(&leader.state, &leader.memory.reports, &members, now) {
            UpdateStep::Propose(change) => actions.push(UpdateAction::ChangeUpdate { change }.into()),
            UpdateStep::Reboot(order) => actions.push(*order),
            _ => {}
        }
        actions.into_iter().for_each(|action| self.propose(action));
        let now = self.second();
        let due: Vec<_> = self
            .proposals
            .extract_if(.., |(arrival, _)| *arrival <= now)
            .collect();
        due.into_iter().try_for_each(|(_, action)| self.commit(action))
    }

    fn propose(&mut self, action: impl Into<Action>) {
        let (arrival, action) = (self.arrival(), action.into());
        if self.election.is_none() && self.proposals.iter().all(|(_, other)| *other != action) {
            self.proposals.push((arrival, action));
        }
    }

    fn commit(&mut self, action: Action) -> Result<(), String> {
        let before = self.leader.state.clone();
        match self.leader.apply(action.clone()) {
            Outcome::Applied(_) => self.check_change(&before, &action),
            Outcome::Refused(_) => Ok(()),
        }
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the number of seeds can be raised")]
fn apps_keep_their_invariants_under_faults_and_settle() {
    let seeds = std::env::var("BRAMBLE_SIM_SEEDS").map_or(16, |text| text.parse().unwrap());
    let run = |seed| History::run(seed, None).unwrap_or_else(|violation| panic!("{violation}"));
    let mut events = BTreeMap::<_, u32>::new();
    for id in (0..seeds).flat_map(run) {
        *events.entry(id).or_default() += 1;
    }
    println!("{events:?}");
    for id in [
        "apps.moved",
        "apps.move-failed",
        "apps.move-cancelled",
        "apps.copy-failed",
        "apps.recovered",
        "apps.removed",
        "apps.removed-with-volumes",
        "apps.volumes-deleted",
        "nodes.draining",
        "nodes.shutting-down",
        "nodes.rebooting",
        "nodes.removed",
    ] {
        assert!(events.contains_key(id), "no history had the event {id}");
    }
}

#[test]
fn planted_bugs_are_found() {
    for (bug, symptom) in [
        (Bug::PresentEarly, "lacks acknowledged writes"),
        (Bug::IgnoredLease, "runs outside its home"),
        (Bug::NoFence, "runs outside its home"),
    ] {
        let violation = (0..40).find_map(|seed| History::run(seed, Some(bug)).err());
        let violation = violation.unwrap_or_else(|| panic!("{bug:?} was not found"));
        assert!(violation.contains(symptom), "{bug:?}: {violation}");
    }
}
