//! Simulations in which the admin also updates apps and rolls them back.

use cluster::{
    AppAction,
    apps::{
        AppChange,
        update::{Copying, Update, plan},
    },
};

use super::Simulation;

/// Simulations with this seed or a higher one include updates.
const FIRST_SEED: u64 = 1_000_000;

impl Simulation {
    /// Occasionally starts, cancels, confirms or rolls back an update.
    pub(super) fn update_apps(&mut self) {
        if self.world.seed < FIRST_SEED {
            return;
        }
        let (leader, roll) = (&self.leader, self.rng.u32(..150));
        let Some((name, app)) = self.rng.choice(Vec::from_iter(leader.state.apps().iter())) else {
            return;
        };
        let begin = |copying| Update::Begin {
            replaces: app.version,
            edition: Box::new(app.edition()),
            copying,
            retention: plan::retention(leader.nodes(), app, leader.wall()),
            namespaces: None,
            starts: false,
            give_up: [].into(),
            long_running: [].into(),
        };
        let update = match roll {
            0..3 => Some(begin(Copying::Required)),
            3..5 => Some(begin(Copying::Preferred)),
            5 => Some(begin(Copying::Skipped(None))),
            6..12 => plan::roll_back(leader.nodes(), name, app).ok(),
            12..15 => app.updates.pending.as_ref().map(|pending| Update::Cancel {
                id: pending.id,
                failure: None,
            }),
            15..30 => Some(Update::Healthy { version: app.version }),
            _ => None,
        };
        if let Some(action) = update.map(|update| AppAction::change(name, AppChange::Update(update))) {
            self.propose(action);
        }
    }
}

#[test]
fn invariants_hold_when_faults_hit_updates_and_rollbacks() {
    let seeds = std::env::var("BRAMBLE_SIM_SEEDS").map_or(8, |text| text.parse().unwrap());
    let run = |seed| Simulation::run(seed, None).unwrap_or_else(|violation| panic!("{violation}"));
    let events = Vec::from_iter((FIRST_SEED..FIRST_SEED + seeds).flat_map(run));
    for id in ["apps.updated", "apps.update-failed", "apps.rolled-back"] {
        let count = events.iter().filter(|event| *event == id).count();
        println!("{id}: {count}");
        assert!(count > 0, "no simulation produced the event {id}");
    }
}
