//! Updates and rollbacks, with Pis that can lose power between any two steps.

mod copies;

use std::{collections::BTreeMap, sync::Arc};

use api::{
    Generation, Timestamp,
    apps::sync::{CopyPhase, CopyReport, Order, Report, ServicePhase, ServiceReport, Task, VolumeUsage},
    functions::images::{ImageFacts, ImageSource, ImageVariant},
    message,
};
use cluster::{
    AppAction, LeaderMemory,
    apps::{
        AppChange, Fate, Step,
        copies::{space, thinning::Ages},
        orders::{digest, orders},
        update::{
            Copying, Edition, Retention, Update, image_changes,
            plan::{self, TRIAL, Trials},
        },
        view,
    },
    functions::images::used,
    nodes::NodePhase,
    sealed::Sealed,
};

use super::{Leader, card, facts, harness::assert_contains, outline, pi};

/// Returns a version of the app `shop`. Versions whose names start with `bad` never become healthy, and those
/// that start with `exits` exit with code 0.
fn edition(version: &str) -> Edition {
    let variant = ImageVariant {
        ids: [version.to_owned()].into(),
        ..ImageVariant::default()
    };
    let image = ImageFacts {
        digest: version.to_owned(),
        source: ImageSource::Registry,
        variants: [("linux/arm64".parse().unwrap(), variant)].into(),
        resolved_at: Timestamp::default(),
        problem: None,
    };
    let mut outline = outline(64);
    outline.services.get_mut("db").unwrap().image = "db".to_owned();
    Edition {
        definition: Sealed(version.to_owned()),
        outline,
        images: [("db".to_owned(), Arc::new(image))].into(),
    }
}

/// A complete copy of the volumes.
#[derive(Clone, Debug, Default, PartialEq)]
struct Data {
    /// The app versions that have run on this volume copy, in order.
    versions: Vec<String>,
    rows: u32,
}

/// The simulated Pis. They carry out the leader's orders one small step at a time.
#[derive(Default)]
struct Pis {
    /// The data that survives a power cut.
    disks: BTreeMap<Generation, Data>,
    /// The volume copies that have been only partly received.
    partial: BTreeMap<Generation, Data>,
    /// The volume copy that the running app uses.
    running: Option<Generation>,
    is_full: bool,
    is_fetching: bool,
}

impl Pis {
    fn work(&mut self, copy: Generation, order: &Order) -> CopyReport {
        let mut report = CopyReport {
            version: order.version,
            ..CopyReport::default()
        };
        match order.task {
            Task::Create => _ = self.disks.entry(copy).or_default(),
            Task::Prepare if self.is_fetching => {}
            Task::Prepare => report.phase = CopyPhase::Prepared,
            Task::Run { .. } => {
                assert!(
                    self.running.replace(copy).is_none_or(|other| other == copy),
                    "the app is running on two copies"
                );
                let data = self
                    .disks
                    .get_mut(&copy)
                    .expect("the app should run on a complete copy");
                let version = &order.images["db"].digest;
                data.versions.push(version.clone());
                data.versions.dedup();
                data.rows += 1;
                let phase = if version.starts_with("bad") {
                    ServicePhase::Failing
                } else if version.starts_with("exits") {
                    ServicePhase::Completed
                } else {
                    ServicePhase::Running
                };
                let service = ServiceReport {
                    phase,
                    ..ServiceReport::default()
                };
                report.services.insert("db".to_owned(), service);
            }
            Task::Receive { .. } if self.is_full => {
                report.phase = CopyPhase::Failed;
                report.reason = Some(message!("example.full", "the card is full").into());
            }
            Task::Receive { source, .. } if !self.disks.contains_key(&copy) => {
                match self.partial.remove(&copy) {
                    Some(data) => _ = self.disks.insert(copy, data),
                    None => _ = self.partial.insert(copy, self.disks[&source].clone()),
                }
            }
            Task::Discard => {
                self.disks.remove(&copy);
                report.phase = CopyPhase::Gone;
            }
            Task::Keep if self.running == Some(copy) => {
                // Simulate a database that writes data while shutting down.
                self.running = None;
                self.disks.get_mut(&copy).unwrap().rows += 1;
            }
            Task::Keep | Task::Await | Task::Receive { .. } => {}
        }
        if self.disks.contains_key(&copy) {
            report.phase = CopyPhase::Present;
            let usage = VolumeUsage {
                bytes: 1000 << 20,
                daily_write_bytes: None,
            };
            report.volumes.insert("data".to_owned(), usage);
        }
        report
    }
}

struct World {
    leader: Leader,
    pis: Pis,
    trials: Trials,
    ages: Ages,
}

impl World {
    /// Creates three Pis with `free_mib` MiB of free space. Version 1 of the app runs on the second Pi.
    fn new(free_mib: u64) -> Self {
        let mut leader = Leader::new();
        (1..=3).for_each(|number| leader.admit(number, facts(number), free_mib));
        let mut put = leader.put("shop", edition("1").outline, card(2));
        if let AppAction::PutApp {
            definition, images, ..
        } = &mut put
        {
            (*definition, *images) = (edition("1").definition, edition("1").images);
        }
        leader.does(put);
        let mut world = Self {
            leader,
            pis: Pis::default(),
            trials: Trials::default(),
            ages: Ages::default(),
        };
        world.settle();
        world
    }

    /// Advances time by one second. The Pis work and report on even seconds, and the leader plans on odd seconds.
    fn tick(&mut self) {
        let leader = &mut self.leader;
        leader.second += 1;
        if leader.second % 2 == 1 {
            let mut actions = leader.planned();
            actions.extend(self.trials.observe(leader.nodes(), leader.now()));
            actions.extend(self.ages.observe(&leader.state, leader.now()));
            actions.into_iter().for_each(|action| leader.does(action));
        } else {
            let nodes = leader.state.nodes().iter();
            for (id, _) in nodes.filter(|(_, node)| node.phase == NodePhase::Up) {
                let orders = orders(&leader.state, *id);
                let copies = orders
                    .copies
                    .iter()
                    .map(|(copy, order)| (*copy, self.pis.work(*copy, order)));
                let report = Report {
                    copies: copies.collect(),
                    digest: digest(&leader.state, *id),
                    ..Report::default()
                };
                leader.memory.apps.record(&leader.state, *id, report);
            }
        }
        if let Some(copy) = leader.shop().updates.earlier_copy() {
            assert!(self.pis.disks.contains_key(&copy), "the earlier copy is complete");
        }
    }

    fn run(&mut self, seconds: u64) {
        (0..seconds).for_each(|_| self.tick());
    }

    fn settle(&mut self) {
        self.run(30 + TRIAL.as_secs());
        assert_eq!(self.leader.planned(), []);
    }

    fn cut_power(&mut self, cut: Cut) {
        self.pis.partial.clear();
        self.pis.running = None;
        match cut {
            Cut::Brief => {}
            Cut::Long => {
                self.leader.mark(2, NodePhase::Down);
                self.run(6);
                self.leader.mark(2, NodePhase::Up);
            }
            Cut::Everything => {
                self.leader.memory = LeaderMemory::new(&self.leader.state, self.leader.now());
                self.trials = Trials::default();
                self.ages = Ages::default();
            }
        }
    }

    fn begin_action(&self, version: &str, copying: Copying) -> AppAction {
        let (leader, app) = (&self.leader, self.leader.shop());
        let begin = Update::Begin {
            replaces: app.version,
            edition: Box::new(edition(version)),
            copying,
            retention: plan::retention(leader.nodes(), "shop", app, leader.wall()),
            namespaces: None,
            starts: false,
            give_up: [].into(),
            long_running: [].into(),
            keeps_standby_copy: false,
        };
        AppAction::change("shop", AppChange::Update(begin))
    }

    fn begin(&mut self, version: &str, copying: Copying) {
        self.leader.does(self.begin_action(version, copying));
    }

    fn update(&mut self, version: &str) {
        self.begin(version, Copying::Required);
        self.settle();
    }

    fn begin_rollback(&mut self) {
        let update = plan::roll_back(self.leader.nodes(), "shop", self.leader.shop());
        self.leader.change(AppChange::Update(update.unwrap()));
    }

    fn roll_back(&mut self) {
        self.begin_rollback();
        self.settle();
    }

    fn check_space(&self) -> Result<(), api::Message> {
        let leader = &self.leader;
        let (nodes, app) = (leader.nodes(), leader.shop());
        space::check(nodes, "shop", app, nodes.needs(app), &[])
    }

    fn home(&self) -> &Data {
        &self.pis.disks[&self.leader.shop().home.generation]
    }

    /// Lists the app versions that have run on each volume copy, starting with the copy in use.
    fn copies(&self) -> Vec<String> {
        let home = self.leader.shop().home.generation;
        assert_eq!(self.pis.running, Some(home));
        assert_eq!(
            self.leader.shop().edition(),
            edition(self.home().versions.last().unwrap())
        );
        let others = self.pis.disks.iter().filter(|(copy, _)| **copy != home);
        let all = [self.home()].into_iter().chain(others.map(|(_, data)| data));
        all.map(|data| data.versions.join(" ")).collect()
    }
}

#[derive(Clone, Copy, Debug)]
enum Cut {
    /// The app's Pi restarts before the leader notices the power cut.
    Brief,
    /// The app's Pi is off for long enough to be marked as down.
    Long,
    /// Both the app's Pi and the leader restart.
    Everything,
}

#[test]
fn update_and_rollback_survive_a_power_cut_at_any_step() {
    let mut steps = Vec::new();
    for cut in [Cut::Brief, Cut::Long, Cut::Everything] {
        for (in_update, in_rollback) in (0..14).zip((0..6).cycle()) {
            let case = format!("{cut:?} after {in_update} and {in_rollback} seconds");
            let mut world = World::new(4000);
            world.begin("2", Copying::Required);
            world.run(in_update);
            steps.push(world.leader.shop().updates.incoming().map(|(_, step)| step));
            world.cut_power(cut);
            let mut rows = None;
            for _ in 0..60 {
                if world.home().versions == ["1"] {
                    rows = Some(world.home().rows);
                }
                world.tick();
            }
            assert_eq!(world.copies(), ["1 2", "1"], "{case}");
            let updates = &world.leader.shop().updates;
            assert!(!updates.is_on_trial(), "{case}");
            let saved = world.pis.disks[&updates.earlier_copy().unwrap()].rows;
            assert!(
                rows.is_none_or(|rows| rows == saved),
                "{case}: the copy lacks rows"
            );

            world.begin_rollback();
            world.run(in_rollback);
            world.cut_power(cut);
            world.settle();
            assert_eq!(world.copies(), ["1", "1 2"], "{case}");
            let fates = world.leader.state.apps().unused().map(|copy| copy.fate);
            assert_eq!(Vec::from_iter(fates), [Fate::Superseded], "{case}");
        }
    }
    for step in [
        Some(Step::Preparing),
        Some(Step::Stopping),
        Some(Step::Copying),
        None,
    ] {
        assert!(steps.contains(&step), "no cut at {step:?}");
    }
}

#[test]
fn updating_an_unhealthy_app_keeps_the_existing_rollback_version() {
    let mut world = World::new(4000);
    world.update("2");
    world.update("bad3");
    assert_eq!(world.copies(), ["1 2 bad3", "1 2"]);
    assert_contains(world.leader.warnings(), "has not been healthy since its update");
    for version in ["bad4", "bad5", "bad6"] {
        world.check_space().unwrap();
        world.update(version);
    }
    world.begin("bad7", Copying::Skipped(None));
    world.settle();
    assert_eq!(Vec::from_iter(used(&world.leader.state).ids), ["2", "bad7"]);
    world.roll_back();
    assert_eq!(
        world.copies()[..3],
        ["1 2", "1 2 bad3 bad4 bad5 bad6 bad7", "1 2 bad3"]
    );
    assert_eq!(Vec::from_iter(used(&world.leader.state).ids), ["2"]);
    let again = plan::roll_back(world.leader.nodes(), "shop", world.leader.shop());
    assert_contains(again.unwrap_err(), "has no earlier version");
}

#[test]
fn service_restart_extends_the_trial_period_of_an_app_update() {
    let mut world = World::new(4000);
    world.begin("2", Copying::Skipped(None));
    let leader = &mut world.leader;
    let mut restarted = |leader: &mut Leader, restarts| {
        let service = ServiceReport {
            phase: ServicePhase::Running,
            restarts,
            ..ServiceReport::default()
        };
        let copy = CopyReport {
            version: leader.shop().version,
            services: [("db".to_owned(), service)].into(),
            ..CopyReport::default()
        };
        let report = Report {
            copies: [(leader.shop().home.generation, copy)].into(),
            ..Report::default()
        };
        leader.memory.apps.record(&leader.state, pi(2), report);
        leader.second += TRIAL.as_secs();
        world.trials.observe(leader.nodes(), leader.now())
    };
    assert_eq!([0, 1].map(|restarts| restarted(leader, restarts).len()), [0, 0]);
    let healthy = restarted(leader, 1).remove(0);
    leader.does(healthy);
    let retention = |leader: &Leader| plan::retention(leader.nodes(), "shop", leader.shop(), leader.wall());
    assert_eq!(retention(leader), Retention::Keep);
    leader.second += 86_400;
    assert_eq!(retention(leader), Retention::SetAside);
}

#[test]
fn updating_a_stopped_app_keeps_all_earlier_volume_copies() {
    for (days, returns_to) in [(0, "1"), (2, "1 2")] {
        let mut world = World::new(4000);
        world.update("2");
        world.leader.second += days * 86_400;
        world.leader.change(AppChange::Stop);
        world.settle();
        world.pis.is_fetching = true;
        world.update("3");
        assert_eq!(world.leader.shop().edition(), edition("2"));
        world.pis.is_fetching = false;
        world.settle();
        world.leader.change(AppChange::Start);
        world.settle();
        assert_eq!(world.copies(), ["1 2 3", "1", "1 2"]);
        world.roll_back();
        assert_eq!(world.copies()[0], returns_to);
    }
}

#[test]
fn standby_volumes_are_not_overwritten_for_a_day_after_a_failed_update() {
    let mut world = World::new(4000);
    world.leader.change(AppChange::Standby {
        place: card(3),
        every_minutes: 60,
    });
    world.settle();
    world.update("bad2");
    for (hours, expected) in [(2, ["1 bad2", "1", "1"]), (24, ["1 bad2", "1", "1 bad2"])] {
        world.leader.second += hours * 3600;
        world.settle();
        assert_eq!(world.copies(), expected);
    }
}

#[test]
fn app_update_is_aborted_if_a_required_volume_copy_fails() {
    assert_contains(
        World::new(1200).check_space().unwrap_err(),
        "needs 1256 MiB of disk space",
    );
    let mut world = World::new(4000);
    world.update("2");
    world.pis.is_full = true;
    world.update("3");
    assert_eq!(world.copies(), ["1 2", "1"]);
    assert_contains(world.leader.warnings(), "was not updated: the card is full");

    world.begin("3", Copying::Preferred);
    world.settle();
    assert_eq!(world.copies(), ["1 2 3", "1"]);
    assert_contains(
        world.leader.warnings(),
        "not copied before the update (the card is full)",
    );
    world.roll_back();
    assert_eq!(world.copies(), ["1 2 3 2", "1"]);
    assert_eq!(world.leader.warnings(), "");
}

#[test]
fn pending_app_update_blocks_moves_and_redeployments() {
    let mut world = World::new(4000);
    world.begin("2", Copying::Required);
    world.run(6);
    let leader = &mut world.leader;
    for action in [
        AppAction::change("shop", AppChange::Move(card(3))),
        leader.put("shop", outline(64), card(2)),
    ] {
        assert_contains(leader.refusal(action), "is being updated");
    }
    let id = leader.shop().updates.pending.as_ref().unwrap().id;
    leader.change(AppChange::Update(Update::Cancel { id, failure: None }));
    world.settle();
    assert_eq!(world.copies(), ["1"]);

    world.begin("2", Copying::Required);
    world.run(6);
    world.update("3");
    assert_eq!(world.copies(), ["1 3", "1"]);
}

#[test]
fn rollback_moves_the_app_back_to_the_node_with_its_saved_volumes() {
    let mut world = World::new(4000);
    world.update("2");
    world.leader.change(AppChange::Move(card(3)));
    world.settle();
    world.leader.change(AppChange::Standby {
        place: card(2),
        every_minutes: 60,
    });
    world.settle();
    world.leader.mark(2, NodePhase::Down);
    let refused = plan::roll_back(world.leader.nodes(), "shop", world.leader.shop());
    assert_contains(refused.unwrap_err(), "volumes on pi-2 are not available");
    world.leader.mark(2, NodePhase::Up);
    world.roll_back();
    assert_eq!(world.copies(), ["1", "1 2", "1"]);
    let app = world.leader.shop();
    assert_eq!(
        (app.home.place(), &app.standby.as_ref().unwrap().place),
        (card(2), &card(3))
    );
}

#[test]
fn rollback_version_is_dropped_when_its_volumes_are_deleted() {
    let mut world = World::new(4000);
    world.update("2");
    let kept = view::list(world.leader.nodes(), world.leader.wall()).kept;
    assert!(kept[0].for_rollback && !kept[0].reusable);
    let generation = kept[0].id.parse().unwrap();
    world.leader.does(AppAction::DeleteVolumes { generation });
    world.settle();
    assert_eq!(world.copies(), ["1 2"]);
    assert_eq!(world.leader.shop().updates.earlier, None);

    world.update("3");
    world.begin("4", Copying::Required);
    world.leader.change(AppChange::Remove { volumes: true });
    let fates = world.leader.state.apps().unused().map(|copy| copy.fate);
    assert_eq!(Vec::from_iter(fates), [Fate::Discarded; 3]);
}

#[test]
fn image_changes_for_other_platforms_are_ignored() {
    let world = World::new(4000);
    let changes = |new: &Edition| image_changes(&world.leader.state, world.leader.shop(), new);
    let mut same = edition("1");
    Arc::make_mut(same.images.get_mut("db").unwrap()).digest = "another list".to_owned();
    assert_eq!(changes(&same), []);
    let change = changes(&edition("sha256:0123456789abcdef")).remove(0);
    assert_eq!([change.from, change.to], ["db (1)", "db (0123456789ab)"]);
    for (version, count) in [("1", 0), ("2", 1)] {
        let mut renamed = edition(version);
        let service = renamed.outline.services.remove("db").unwrap();
        renamed.outline.services.insert("database".to_owned(), service);
        assert_eq!(changes(&renamed).len(), count);
    }
}

#[test]
fn report_on_a_cancelled_rollback_is_outdated_when_the_rollback_begins_again() {
    let mut world = World::new(4000);
    world.update("2");
    let [first, second] = [(); 2].map(|()| {
        world.begin_rollback();
        let (state, shop) = (&world.leader.state, world.leader.shop());
        let sent = (orders(state, shop.home.node), digest(state, shop.home.node));
        let id = shop.updates.pending.as_ref().unwrap().id;
        world
            .leader
            .change(AppChange::Update(Update::Cancel { id, failure: None }));
        sent
    });
    assert_eq!(first.0, second.0);
    assert_ne!(first.1, second.1);
}
