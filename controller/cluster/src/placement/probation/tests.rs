//! Runs updates against simulated nodes, whose replicas behave as their variable `acts` says.

mod lab;
mod versions;

use std::collections::BTreeSet;

use api::FunctionSpec;
use proptest::prelude::*;

use super::*;
use crate::{
    AccessAction, FunctionAction, PlacementAction,
    access::namespaces::Namespace,
    functions::{fallback::keep_fallback, secrets::SecretName},
    leader::{memory::LeaderMemory, sync::desired},
    placement::PhaseChange,
    sealed::Sealed,
    state::command::Expect,
    testing::{World, bramble, moment, name, pi, spec},
    views,
};

/// Only one such replica fits a node.
const LARGE: &str = r#","requests":{"memory":"500Mi"}"#;

struct Scenario {
    world: World,
    probation: Probation,
    second: u64,
    /// The second in which each replica was first seen.
    started: BTreeMap<ReplicaId, u64>,
    waiting: BTreeMap<FunctionName, Moment>,
}

/// Returns the phase and the number of restarts of a replica that has existed for `age` seconds.
fn behave(spec: &FunctionSpec, age: u64) -> (Phase, u32) {
    match (spec.env["acts"].as_str(), age) {
        (_, 0) | ("silent" | "slow", ..60) => (Phase::Starting, 0),
        ("raises" | "silent", _) | ("slow", ..90) | ("stumbles", ..3) => (Phase::Failing, 0),
        _ if spec.env["acts"] == "needs its secret" && spec.secrets.is_empty() => (Phase::Failing, 1),
        ("hangs", 20..45) => (Phase::Starting, 0),
        ("crashes", 10) | ("hangs", 45) | ("crashes later", 40) => (Phase::Failing, 0),
        ("crashes", 11..) | ("crashes later", 41..) => (Phase::Ready, 1),
        _ => (Phase::Ready, 0),
    }
}

impl Scenario {
    fn on(world: World) -> Self {
        Self {
            world,
            probation: Probation::default(),
            second: 0,
            started: BTreeMap::new(),
            waiting: BTreeMap::new(),
        }
    }

    /// Starts with one node, on which a working version serves.
    fn serving(extra: &str) -> Self {
        let mut scenario = Self::on(bramble().pi(1));
        scenario.deploy("first", extra).run(5);
        scenario
    }

    fn deploy(&mut self, acts: &str, extra: &str) -> &mut Self {
        let action = Action::from(FunctionAction::PutFunction {
            spec: spec(&format!(r#"env,"envVars":{{"acts":"{acts}"}}{extra}"#)),
            expect: Expect::Any,
        });
        let action = keep_fallback(&self.world.state, &action)(action);
        self.does(action)
    }

    fn does(&mut self, action: impl Into<Action>) -> &mut Self {
        self.world.apply(action).into_result().unwrap();
        self
    }

    fn add_secret(&mut self, secret: &str) -> &mut Self {
        self.does(FunctionAction::PutSecret {
            name: SecretName::new("openfaas-fn", secret),
            value: serde_json::from_str::<Sealed>(r#""00""#).unwrap(),
            expect: Expect::Any,
        })
    }

    fn scale(&mut self, replicas: u32) -> &mut Self {
        self.does(PlacementAction::scale(name("env"), replicas, ""))
    }

    /// Lets the nodes report and the leader decide, once a second.
    fn run(&mut self, seconds: u64) -> &mut Self {
        for _ in 0..seconds {
            self.second += 1;
            self.report();
            let (state, plan) = (&self.world.state, self.world.plan());
            let verdicts = self.probation.decide(&Evidence {
                state,
                draft: &|| Draft::new(state),
                plan: &plan,
                waiting: &self.waiting,
                report: &|_, _| None,
                now: moment(self.second * 1000),
            });
            // A leader proposes these side by side, so either may come first.
            let mut actions = [plan.actions, verdicts];
            actions.rotate_left(usize::from(self.second.is_multiple_of(2)));
            for action in actions.concat() {
                self.world.apply(action);
            }
        }
        self
    }

    fn report(&mut self) {
        for (id, replica) in self.world.state.replicas().clone() {
            let (mut changes, mut gone) = (BTreeMap::new(), BTreeSet::new());
            if let Some(order) = desired(&self.world.state, replica.node).get(&id) {
                let age = self.second - *self.started.entry(id).or_insert(self.second);
                let (phase, restarts) = behave(&order.spec, age);
                if (phase, restarts) == (replica.phase, replica.restarts) {
                    continue;
                }
                let reason = if phase == Phase::Failing {
                    "last output: oops"
                } else {
                    ""
                };
                changes.insert(id, PhaseChange::new(phase, reason, restarts));
            } else {
                gone.insert(id);
            }
            let node = replica.node;
            self.does(PlacementAction::ReplicaPhases { node, changes, gone });
        }
    }

    fn function(&self) -> &Function {
        self.world.state.function(&name("env")).unwrap()
    }

    /// Returns the variable `acts` of each replica that serves.
    fn serves(&self) -> Vec<String> {
        let versions = self.world.serving_versions("env").into_iter();
        versions
            .map(|version| self.function().spec_of(version).unwrap().env["acts"].clone())
            .collect()
    }

    #[track_caller]
    fn shows(&mut self, serving: &[&str], stage: Option<Stage>) -> &mut Self {
        assert_eq!(
            (self.serves(), self.function().stage()),
            (serving.iter().map(ToString::to_string).collect(), stage)
        );
        self
    }

    fn status(&self) -> Message {
        let memory = LeaderMemory::new(&self.world.state, moment(0));
        Message::join(" ", views::sentences(&self.world.state, &memory, &name("env")))
    }
}

#[test]
fn healthy_update_serves_at_once_and_drops_the_fallback_after_its_probation() {
    let mut scenario = Scenario::serving("");
    scenario
        .deploy("second", "")
        .run(4)
        .shows(&["second"], Some(Stage::Serving));
    scenario.run(30).shows(&["second"], None);
    assert!(scenario.function().older.is_empty());
}

#[test]
fn old_version_returns_if_it_had_to_make_room() {
    for (acts, seconds) in [("raises", 20), ("silent", 80), ("crashes", 20)] {
        let mut scenario = Scenario::serving(LARGE);
        scenario
            .deploy(acts, LARGE)
            .run(2)
            .shows(&[], Some(Stage::Starting));
        scenario.run(seconds).shows(&["first"], Some(Stage::Failed));
        let status = scenario.status();
        assert!(
            status.contains("The previous version") && status.contains("last output: oops"),
            "{status}"
        );
        scenario.deploy("second", LARGE).run(40).shows(&["second"], None);
    }
}

#[test]
fn one_failed_start_does_not_end_an_update_on_a_full_node() {
    Scenario::serving(LARGE)
        .deploy("stumbles", LARGE)
        .run(45)
        .shows(&["stumbles"], None);
}

#[test]
fn crash_after_the_probation_does_not_bring_the_old_version_back() {
    Scenario::serving("")
        .deploy("crashes later", "")
        .run(50)
        .shows(&["crashes later"], None);
}

#[test]
fn slow_update_keeps_trying_and_takes_over_when_it_is_ready() {
    let mut scenario = Scenario::serving("");
    scenario
        .deploy("slow", "")
        .run(70)
        .shows(&["first"], Some(Stage::NotReady));
    scenario.run(25).shows(&["slow"], Some(Stage::Serving));
}

#[test]
fn sleeping_function_wakes_with_the_last_version_that_worked() {
    let mut scenario = Scenario::serving("");
    scenario.deploy("second", "").run(4).scale(0).run(2);
    scenario
        .deploy("raises", "")
        .run(100)
        .deploy("raises", "")
        .run(100);
    scenario.shows(&[], Some(Stage::Starting));
    scenario.scale(1).run(7).shows(&["second"], Some(Stage::NotReady));
    scenario.scale(0).run(2);
    assert!(scenario.world.state.replicas().is_empty());
    scenario
        .scale(2)
        .run(3)
        .shows(&["second", "second"], Some(Stage::NotReady));
}

#[test]
fn waiting_call_gets_the_old_version_before_it_times_out() {
    let mut scenario = Scenario::serving("");
    scenario.scale(0).run(2).deploy("silent", "").scale(1);
    scenario
        .waiting
        .insert(name("env"), moment(scenario.second * 1000));
    scenario.run(29).shows(&[], Some(Stage::Starting));
    scenario.run(5).shows(&["first"], Some(Stage::NotReady));
}

#[test]
fn waiting_call_gets_the_old_version_in_time_on_a_full_node() {
    let mut scenario = Scenario::serving(LARGE);
    scenario.deploy("silent", LARGE);
    scenario
        .waiting
        .insert(name("env"), moment(scenario.second * 1000));
    scenario.run(44).shows(&[], Some(Stage::NotReady));
    scenario.run(7).shows(&["first"], Some(Stage::Failed));
}

#[test]
fn update_that_hangs_during_its_probation_is_not_confirmed() {
    Scenario::serving("")
        .deploy("hangs", "")
        .run(55)
        .shows(&["first"], Some(Stage::Failed));
}

fn with_secret(acts: &str, extra: &str) -> Scenario {
    let mut scenario = Scenario::on(bramble().pi(1));
    scenario
        .add_secret("key")
        .deploy(acts, &format!(r#","secrets":["key"]{extra}"#))
        .run(5);
    scenario
}

#[test]
fn one_failed_start_does_not_restart_the_old_version() {
    let mut scenario = with_secret("first", "");
    scenario
        .deploy("stumbles", "")
        .run(4)
        .shows(&["first"], Some(Stage::Starting));
    scenario.run(4).shows(&["stumbles"], Some(Stage::Serving));
}

#[test]
fn failed_update_serves_while_the_old_version_cannot() {
    let mut scenario = with_secret("needs its secret", "");
    scenario
        .deploy("crashes", "")
        .run(20)
        .shows(&["crashes"], Some(Stage::Failed));
    let status = scenario.status().to_string();
    assert!(status.contains("The update is serving"), "{status}");
}

#[test]
fn update_is_tried_again_if_the_old_version_cannot_run() {
    let mut scenario = with_secret("needs its secret", LARGE);
    scenario
        .deploy("crashes", LARGE)
        .run(14)
        .shows(&[], Some(Stage::Failed));
    scenario.run(10).shows(&["crashes"], Some(Stage::Serving));
}

#[test]
fn blocked_update_waits_for_its_obstacle_to_go() {
    let mut scenario = Scenario::serving(LARGE);
    scenario
        .scale(0)
        .run(2)
        .deploy("second", r#","requests":{"memory":"1Gi"}"#);
    scenario.scale(1).run(5).shows(&["first"], Some(Stage::Blocked));
    assert!(
        scenario.status().contains("No Pi has 1024 MiB"),
        "{}",
        scenario.status()
    );
    scenario.world = scenario.world.node(2, 2000);
    scenario.run(6).shows(&["second"], Some(Stage::Serving));
}

#[test]
fn withdrawn_rights_and_new_protection_apply_to_the_old_version() {
    let world = bramble().node_with(1, 924, |facts| {
        facts.devices = "gpio,i2c".parse().unwrap();
    });
    let mut scenario = Scenario::on(world.allowed(1, "gpio,i2c"));
    scenario.add_secret("kept").add_secret("withdrawn");
    let generous = r#","secrets":["kept","withdrawn"],"annotations":{"bramble.devices":"gpio,i2c"}"#;
    let strict = r#","secrets":["kept"],
        "annotations":{"bramble.devices":"i2c","bramble.egress":"none","bramble.auth":"required"}"#;
    let rights = |scenario: &Scenario| {
        let state = &scenario.world.state;
        let mut serving = desired(state, pi(1))
            .into_iter()
            .filter(|(id, _)| state.is_serving(state.replica(*id).unwrap()));
        let (id, order) = serving.next().unwrap();
        let egress = order.egress.map(|egress| egress.to_string());
        (
            id,
            order.secrets.len(),
            order.devices.to_argument(),
            egress,
            order.spec.is_protected(),
        )
    };
    let before = rights(scenario.deploy("first", generous).run(5));
    let after = rights(
        scenario
            .deploy("raises", strict)
            .run(15)
            .shows(&["first"], Some(Stage::NotReady)),
    );
    assert_ne!(after.0, before.0, "the replica may have read the secret");
    assert_eq!(
        after,
        (after.0, 1, "i2c".to_owned(), Some("none".to_owned()), true)
    );

    let restored = rights(scenario.deploy("raises", generous).run(15));
    assert_eq!(restored, (restored.0, before.1, before.2, before.3, before.4));
}

#[test]
fn fallback_follows_the_network_rules_of_its_namespace() {
    let mut scenario = Scenario::serving("");
    scenario
        .deploy("crashes", "")
        .run(20)
        .shows(&["first"], Some(Stage::Failed));
    scenario.does(AccessAction::ChangeNamespace {
        name: "openfaas-fn".to_owned(),
        namespace: Namespace {
            egress: "none".parse().unwrap(),
            ..Namespace::default()
        },
    });
    scenario.run(5).shows(&["first"], Some(Stage::Failed));
    let orders = desired(&scenario.world.state, pi(1));
    assert!(orders.values().all(|order| order.egress == "none".parse().ok()));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn any_series_of_updates_settles_on_a_version_that_works(
        nodes in 1..=3_u128,
        is_large: bool,
        steps in prop::collection::vec((0..6_usize, 0..=3_u32, 0..50_u64, any::<bool>()), 1..6),
    ) {
        let (extra, most) = if is_large { (LARGE, u32::try_from(nodes).unwrap()) } else { ("", 3) };
        let mut scenario = Scenario::on((1..=nodes).fold(bramble(), World::pi));
        scenario.deploy("first", extra).run(5);
        for (kind, replicas, seconds, is_elected) in steps {
            let acts = ["first", "second", "raises", "silent", "stumbles", "crashes"][kind];
            scenario.scale(replicas.min(most)).deploy(acts, extra).run(seconds);
            if is_elected {
                scenario.probation = Probation::default();
            }
        }
        let revision = scenario.scale(most).run(150).world.state.revision();
        prop_assert_eq!(scenario.serves().len(), most as usize);
        let newest = &scenario.function().spec.env["acts"];
        if ["first", "second", "stumbles"].contains(&newest.as_str()) {
            prop_assert!(scenario.serves().iter().all(|acts| acts == newest));
            prop_assert_eq!(scenario.function().stage(), None);
        }
        prop_assert_eq!(scenario.run(100).world.state.revision(), revision);
    }
}
