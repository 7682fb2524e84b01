//! Earlier copies: which are kept, how they are used, and what happens when they no longer fit.

use api::{
    Message,
    apps::{Condition, Model, Service},
    v1::{AppPhase, KeptVolumes, UpdateApp, UpdateQuestion, UpdateQuestionKind},
};
use cluster::{
    Command,
    apps::{
        copies::use_copy,
        update::begin::{Decision, Request, decide},
    },
    views::problems::Evidence,
};

use super::*;

const DAY: u64 = 86_400;

fn asking() -> UpdateApp {
    UpdateApp {
        ask: true,
        ..UpdateApp::default()
    }
}

impl World {
    /// Creates a bramble that labels copies, and updates the app to each of `versions`.
    fn after(versions: &[&str]) -> Self {
        let mut world = Self::new(4000);
        world.leader.does(AppAction::LabelCopies);
        for version in versions {
            world.install(version);
        }
        world
    }

    fn decide_for(&self, version: &str, model: &Model, choices: &UpdateApp) -> Result<Decision, Message> {
        let request = Request {
            edition: edition(version),
            model,
            choices,
            deployment: None,
        };
        decide(
            self.leader.nodes(),
            "shop",
            self.leader.shop(),
            request,
            self.leader.wall(),
        )
    }

    fn decide(&self, version: &str, choices: &UpdateApp) -> Result<Decision, Message> {
        let model = Model {
            services: [("db".to_owned(), Service::default())].into(),
            volumes: [].into(),
        };
        self.decide_for(version, &model, choices)
    }

    fn question(&self, version: &str) -> UpdateQuestion {
        match self.decide(version, &asking()) {
            Ok(Decision::Ask(question)) => question,
            other => panic!("{other:?}"),
        }
    }

    /// Updates the app, and returns the notes for its owner.
    fn install_with(&mut self, version: &str, choices: &UpdateApp) -> String {
        let Decision::Begin(update, notes) = self.decide(version, choices).unwrap() else {
            panic!("unexpected question")
        };
        self.leader.change(AppChange::Update(update));
        self.settle();
        Message::join(" ", notes).to_string()
    }

    fn install(&mut self, version: &str) -> String {
        self.install_with(version, &UpdateApp::default())
    }

    fn wait(&mut self, days: u64) {
        self.leader.second += days * DAY;
        self.settle();
    }

    fn list(&self) -> Vec<KeptVolumes> {
        view::list(self.leader.nodes(), self.leader.wall()).kept
    }

    /// Lists the version that last ran on each earlier copy, newest copy first.
    fn kept(&self) -> Vec<&str> {
        let version = |copy: &KeptVolumes| {
            self.pis.disks[&copy.id.parse::<Generation>().unwrap()]
                .versions
                .last()
                .unwrap()
                .as_str()
        };
        self.list().iter().map(version).collect()
    }

    fn id(&self, version: &str) -> String {
        let index = self.kept().iter().position(|kept| *kept == version);
        self.list().remove(index.unwrap()).id
    }

    fn begin_using(&mut self, version: &str) {
        let action = use_copy(self.leader.nodes(), self.id(version).parse().unwrap());
        self.leader.does(action.unwrap());
    }

    fn switch_to(&mut self, version: &str) {
        self.begin_using(version);
        self.settle();
    }

    fn has_space_problem(&self) -> bool {
        let leader = &self.leader;
        let evidence = Evidence {
            state: &leader.state,
            memory: &leader.memory,
            now: leader.now(),
            wall: leader.wall(),
            certificate_expires: None,
            receiver_error: None,
            heartbeat_error: None,
        };
        format!("{:?}", evidence.survey()).contains("no room for another copy of the app shop")
    }

    fn set_free(&mut self, mib: u64) {
        let mut request = fixtures::report(facts(2));
        (request.vitals.disk_total_bytes, request.vitals.disk_free_bytes) = (8 << 30, mib << 20);
        self.leader.receive_report(pi(2), &request).unwrap();
    }
}

#[test]
fn thirty_daily_updates_leave_a_way_back_from_a_bad_one() {
    let mut world = World::after(&[]);
    for version in 2..=31 {
        let before = world.list();
        let notes = world.install(&version.to_string());
        for copy in before {
            let is_deleted = world.list().iter().all(|kept| kept.id != copy.id);
            assert_eq!(notes.contains(&format!("{} (", copy.id)), is_deleted, "{notes}");
        }
        assert!(world.kept().len() <= 4);
        world.wait(1);
    }
    world.install("bad32");
    assert_eq!(world.kept(), ["31", "30", "29", "23"]);
    assert_contains(
        serde_json::to_string(&world.leader.state).unwrap(),
        "newer copies have taken its place",
    );
    world.wait(400);
    assert_eq!(world.kept(), ["31"]);
    let before = world.leader.state.clone();
    world.wait(1);
    assert_eq!(world.leader.state, before, "nothing more is written");
    world.switch_to("31");
    assert!(world.copies()[0].ends_with("30 31"));
}

#[test]
fn copies_from_before_failed_and_reverted_updates_are_kept_for_14_days() {
    let mut world = World::after(&["2", "bad3", "4", "5", "4", "6", "7", "8", "9"]);
    world.wait(13);
    assert_eq!(world.kept(), ["8", "7", "6", "4", "2", "1"]);
    world.wait(1);
    assert_eq!(world.kept(), ["8"]);
}

#[test]
fn copy_survives_a_tag_that_is_reverted_after_14_days() {
    let mut world = World::after(&["2"]);
    world.wait(15);
    world.install("1");
    world.install("3");
    world.wait(15);
    assert_eq!(world.copies(), ["1 2 1 3", "1", "1 2 1"]);
}

#[test]
fn copy_that_is_set_aside_never_expires() {
    let mut world = World::after(&["2"]);
    world.wait(13);
    world.leader.change(AppChange::Stop);
    world.settle();
    world.install("3");
    world.wait(100);
    assert_eq!(world.kept(), ["2", "1"]);
}

#[test]
fn correcting_the_clock_expires_nothing() {
    for (before, after) in [(0, 20_000), (20_000, 0)] {
        let mut world = World::after(&[]);
        world.leader.second += before * DAY;
        for version in ["2", "3", "4"] {
            world.install(version);
        }
        let wall = Timestamp::from_millis(after * DAY * 1000);
        let Ok(Decision::Begin(update, _)) = world.decide("5", &UpdateApp::default()) else {
            panic!("the update should begin")
        };
        world.leader.change(AppChange::Update(update));
        for _ in 0..20 {
            // Let the Pis work, then plan with the corrected clock.
            world.leader.second |= 1;
            world.tick();
            for action in cluster::apps::plan::plan(world.leader.nodes(), wall) {
                world
                    .leader
                    .state
                    .apply(Command::by_bramble(wall, action))
                    .into_result()
                    .unwrap();
            }
        }
        world.cut_power(Cut::Everything);
        world.wait(0);
        world.wait(13);
        assert_eq!(world.kept(), ["4", "3", "2", "1"]);
    }
}

#[test]
fn reverted_tag_offers_the_matching_copy_and_using_it_can_be_undone() {
    for seconds in 0..6 {
        let mut world = World::after(&["2"]);
        let (question, id) = (world.question("1"), world.id("1"));
        assert_eq!(
            (question.kind, &question.copies[0].id),
            (UpdateQuestionKind::Reverted, &id)
        );
        assert_eq!(question.copies[0].images["db"], "db (1)");
        assert_contains(world.install("1"), &format!("use-copy shop {id}"));
        world.begin_using("1");
        world.run(seconds);
        world.cut_power(Cut::Everything);
        world.settle();
        assert_eq!(world.copies(), ["1", "1 2 1", "1 2"]);
        world.wait(100);
        world.switch_to("1");
        assert_eq!(world.copies(), ["1 2 1", "1", "1 2"]);
    }
}

#[test]
fn removed_app_keeps_its_copies_and_returns_on_any_of_them() {
    let mut world = World::after(&["2", "3", "4"]);
    world.leader.change(AppChange::Move(card(3)));
    world.settle();
    world.leader.change(AppChange::Stop);
    world.settle();
    world.leader.change(AppChange::Remove { volumes: false });
    world.switch_to("2");
    world.wait(100);
    assert_eq!(world.copies()[0], "1 2");
    assert_eq!(world.kept(), ["4", "3", "1"]);
    world.switch_to("4");
    assert_eq!(world.leader.shop().home.place(), card(3));

    let mut world = World::after(&["2", "3"]);
    world.leader.change(AppChange::Remove { volumes: true });
    assert_eq!(world.list(), []);
}

#[test]
fn standby_copy_outlives_a_failed_update_that_made_no_copy() {
    let mut world = World::after(&[]);
    world.leader.change(AppChange::Standby {
        place: card(3),
        every_minutes: 60,
    });
    world.settle();
    world.install_with(
        "bad2",
        &UpdateApp {
            no_copy: true,
            ..UpdateApp::default()
        },
    );
    world.wait(2);
    world.wait(2);
    assert_eq!(world.kept(), ["1"]);
    world.switch_to("1");
    assert_eq!(world.copies()[0], "1");
}

#[test]
fn owner_chooses_a_copy_to_give_up_and_a_script_is_told() {
    let mut world = World::after(&["2", "3", "4"]);
    assert!(!world.has_space_problem());
    world.set_free(500);
    assert!(world.has_space_problem());
    let question = world.question("5");
    assert_eq!(
        (question.kind, question.copies.len()),
        (UpdateQuestionKind::Space, 3)
    );
    let give_up = |id| UpdateApp {
        give_up: vec![id],
        ..asking()
    };
    assert_contains(
        world.decide("5", &give_up("x".to_owned())).unwrap_err(),
        "no earlier copy",
    );
    world.install_with("5", &give_up(world.id("3")));
    assert_eq!(world.kept(), ["4", "2", "1"]);
    let id = world.id("2");
    assert_contains(
        world.install("6"),
        &format!("{id} (1970-01-01, db) of app shop was deleted to make room"),
    );
    assert_eq!(world.kept(), ["5", "4", "1"]);
    assert_contains(world.install("1"), "not copied first");
    assert_eq!(world.kept(), ["5", "4", "1"]);

    let mut world = World::after(&["2"]);
    world.set_free(500);
    assert_contains(world.decide("3", &UpdateApp::default()).unwrap_err(), "--no-copy");
}

#[test]
fn failing_updates_cannot_pile_up_copies() {
    let mut world = World::after(&[]);
    for number in 0..20 {
        assert_eq!(world.install(&format!("bad{number}")), "");
    }
    assert_contains(world.install("bad"), "already has 20 earlier copies");
    let shown = view::list(world.leader.nodes(), world.leader.wall());
    assert_contains(format!("{shown:?}"), "not copied before the last update");
    world.wait(100);
    assert_eq!(world.kept(), ["bad18", "1"]);
}

#[test]
fn update_fails_if_a_long_running_service_exits_with_0() {
    let mut world = World::after(&["exits2", "exits3"]);
    let app = view::app(
        world.leader.nodes(),
        "shop",
        world.leader.shop(),
        world.leader.wall(),
    );
    assert_eq!((app.status, app.updates.on_trial), (AppPhase::Failing, true));
    assert_contains(app.sentence.text, "exited with code 0");

    let web = Service {
        depends_on: [("db".to_owned(), Condition::Completed)].into(),
        ..Service::default()
    };
    let awaited = [("db".to_owned(), Service::default()), ("web".to_owned(), web)].into();
    for services in [awaited, [("job".to_owned(), Service::default())].into()] {
        let decision = world.decide_for(
            "4",
            &Model {
                services,
                volumes: [].into(),
            },
            &asking(),
        );
        assert!(
            matches!(decision, Ok(Decision::Begin(Update::Begin { long_running, .. }, _)) if long_running.is_empty())
        );
    }
    world.roll_back();
    assert_eq!(world.copies()[0], "1");

    let mut one_shot = World::after(&[]);
    one_shot.update("exits2");
    one_shot.install("exits3");
    assert!(!one_shot.leader.shop().updates.is_on_trial());
}

#[test]
fn copies_without_labels_are_never_thinned_out() {
    let mut world = World::new(4000);
    for version in ["2", "3", "4"] {
        let mut action = world.begin_action(version, Copying::Required);
        if let AppAction::ChangeApp {
            change: AppChange::Update(Update::Begin { retention, .. }),
            ..
        } = &mut action
        {
            *retention = Retention::SetAside;
        }
        world.leader.does(action);
        world.settle();
    }
    world.leader.does(AppAction::LabelCopies);
    world.install("5");
    world.wait(100);
    assert_eq!(world.kept(), ["4", "2", "1"]);
    world.switch_to("1");
    assert_eq!(world.copies()[0], "1 5");
}
