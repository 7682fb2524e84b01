//! Tests updates of functions with source code, from the deployment to what users are told.

use std::collections::BTreeSet;

use api::{
    Timestamp,
    encoding::versioned::{decode, encode},
    functions::source::DataFile,
    release::OLDEST_PEER,
    v1::{FunctionPhase, TrialResult},
};

use super::{
    LARGE,
    lab::{ERROR, Lab},
};
use crate::{
    AccessAction, Action, Command, FallbackAction, Refusal,
    access::namespaces::Namespace,
    functions::{fallback::Stage, source::grants::granted_data, versions::Origin},
    leader::sync::desired,
    state::activity::Kind,
    testing::{World, bramble, name, pi, refused},
    views::{self, causes},
};

/// Returns a lab in which the version `a+one` serves.
fn serving_on(world: World) -> Lab {
    let mut lab = Lab::on(world);
    lab.deploy("a", "one").run(5);
    lab
}

fn serving() -> Lab {
    serving_on(bramble().pi(1))
}

fn reverts(lab: &Lab) -> usize {
    let events = lab.state().activity();
    events
        .filter(|event| event.kind == Kind::FunctionReverted)
        .count()
}

#[test]
fn working_code_passes_in_one_commit_and_restarts_nothing() {
    let mut lab = serving();
    let replicas = lab.replicas();
    let commits = lab.save("two").log.len();
    assert_eq!(lab.trial().result, TrialResult::Pending);
    let order = desired(lab.state(), pi(1)).into_values().next().unwrap();
    assert!(order.fallback.is_some() && !order.is_update);

    let generation = lab.state().generation(pi(1));
    lab.run(1).shows(&["a+two"], None).run(60);
    assert_eq!((lab.log.len(), lab.replicas()), (commits + 1, replicas));
    assert!(lab.state().generation(pi(1)) > generation);
    assert!(lab.function().older_sources.is_empty());
    assert_eq!(lab.trial().result, TrialResult::Passed);
}

#[test]
fn broken_code_never_replaces_code_that_works() {
    let mut lab = serving();
    let (replicas, first) = (lab.replicas(), lab.function().number());
    lab.save("broken 1")
        .save("broken 2")
        .shows(&["a+one"], Some(Stage::Starting));
    lab.run(1).shows(&["a+one"], Some(Stage::Failed));
    let latest = lab.function().number();
    assert_eq!(
        lab.note(),
        format!(
            "Version {latest} does not work: {ERROR}. What changed: the code. The previous version ({first}) serves until the next deployment."
        )
    );
    let (trial, summary) = (lab.trial(), lab.summary());
    assert_eq!(
        (trial.latest, trial.serving, trial.result),
        (latest, first, TrialResult::Failed)
    );
    assert_eq!((summary.status, summary.falls_back), (FunctionPhase::Ready, true));

    lab.save("broken 2").shows(&["a+one"], Some(Stage::Starting));
    lab.run(1).shows(&["a+one"], Some(Stage::Failed));
    assert_eq!(reverts(&lab), 1, "a series of saves has one event");
    lab.save("two").run(1).shows(&["a+two"], None);
    assert_eq!(lab.replicas(), replicas);
}

#[test]
fn running_the_broken_version_does_not_say_that_calls_fail() {
    let mut lab = serving();
    lab.save("broken").run(5).fail_calls(1, ERROR);
    let summary = lab.summary();
    assert_eq!(summary.status, FunctionPhase::Ready);
    assert_eq!(summary.sentence.as_str(), lab.note());

    lab.fail_calls(5, "handler.py, line 1: KeyError");
    assert_eq!(lab.summary().status, FunctionPhase::Failing);
}

#[test]
fn code_update_waits_for_every_replica_except_on_the_previous_release() {
    for (is_current, stage) in [(true, Some(Stage::Starting)), (false, None)] {
        let mut lab = serving_on(bramble().pi(1).node_with(2, 924, |facts| {
            if !is_current {
                facts.version = OLDEST_PEER.to_string();
            }
        }));
        lab.silent.insert(pi(2));
        lab.scale(2).run(5).save("two").run(5).shows(&["a+two"; 2], stage);
    }
}

#[test]
fn verdict_about_replaced_code_is_refused() {
    let mut lab = serving();
    let (version, number) = (lab.function().version, lab.save("two").function().number());
    let pass = FallbackAction::JudgeUpdate {
        name: name("hello"),
        version,
        stage: None,
        reason: "".into(),
        restricted: None,
        number: Some(number),
        proven: None,
    };
    assert!(matches!(
        refused(&mut lab.save("broken").world, pass),
        Refusal::Stale(_)
    ));
}

#[test]
fn code_that_passes_while_its_successor_is_proposed_becomes_the_fallback() {
    let mut lab = serving();
    let late = lab.save("two").saving("broken");
    lab.run(1)
        .does(late)
        .run(1)
        .shows(&["a+two"], Some(Stage::Failed));
}

#[test]
fn settings_update_with_broken_code_keeps_one_quiet_replica() {
    let mut lab = serving();
    lab.deploy("secret-value", "broken 1")
        .run(5)
        .shows(&["a+one"], Some(Stage::NotReady));
    let (replicas, commits) = (lab.replicas(), lab.log.len());
    assert_eq!((replicas.len(), lab.run(400).log.len()), (2, commits));
    let (note, why) = (lab.note(), lab.view().why.join(" "));
    assert!(
        note.contains("What changed: the code, the variable acts."),
        "{note}"
    );
    assert!(
        !note.contains("secret-value") && !note.contains("bramble/python"),
        "{note}"
    );
    assert_eq!(why.matches(ERROR).count(), 1, "{why}");

    assert_eq!(lab.save("broken 2").trial().result, TrialResult::Pending);
    lab.run(2).shows(&["a+one"], Some(Stage::NotReady));
    assert_eq!(
        (lab.trial().result, lab.replicas()),
        (TrialResult::Failed, replicas)
    );
    lab.save("two").run(40).shows(&["secret-value+two"], None);
}

#[test]
fn abandoned_update_never_takes_calls() {
    let mut lab = serving();
    lab.deploy("b", "broken 1").run(5).deploy("c", "broken 2");
    for _ in 0..10 {
        assert_eq!(lab.run(1).serves(), ["a+one"]);
    }
}

#[test]
fn working_replica_returns_to_a_full_node() {
    let mut lab = Lab::on(bramble().pi(1));
    lab.extra = LARGE;
    lab.deploy("a", "one").run(5);
    lab.deploy("b", "broken")
        .run(15)
        .shows(&["a+one"], Some(Stage::Failed));
    assert!(lab.note().contains(ERROR));
}

#[test]
fn version_that_was_replaced_during_its_trial_is_not_trusted() {
    let changes: [fn(&mut Lab) -> &mut Lab; 4] = [
        |lab| lab.deploy("crashes too", "two"),
        |lab| lab.deploy("b", "broken"),
        |lab| lab.save("three"),
        |lab| lab.save("broken"),
    ];
    for change in changes {
        let mut lab = serving();
        lab.deploy("crashes", "two")
            .run(5)
            .shows(&["crashes+two"], Some(Stage::Serving));
        assert_eq!(change(&mut lab).run(60).serves(), ["a+one"]);
        assert!(
            lab.function()
                .active_fallback()
                .is_some_and(|kept| kept.proven.is_none())
        );
    }
}

#[test]
fn replaced_version_proves_itself_by_serving() {
    let mut lab = serving();
    lab.deploy("b", "two")
        .run(5)
        .deploy("c", "broken")
        .scale(0)
        .run(60);
    assert_eq!(lab.function().fallbacks().count(), 2, "sleep proves nothing");
    lab.scale(1).run(45).shows(&["b+two"], Some(Stage::NotReady));
    assert_eq!(
        (lab.function().fallbacks().count(), lab.function().older.len()),
        (1, 1)
    );
}

#[test]
fn output_of_a_crash_comes_last() {
    let note = serving().deploy("crashes", "one").run(30).note();
    assert!(
        note.contains("does not work: it exited. What changed: the variable acts."),
        "{note}"
    );
    assert!(note.ends_with("next deployment. Last output: oops"), "{note}");
}

#[test]
fn first_version_that_cannot_load_is_reported_and_never_kept() {
    let mut lab = Lab::on(bramble().pi(1));
    assert_eq!(lab.deploy("a", "broken 1").trial().result, TrialResult::Pending);
    let trial = lab.run(5).scale(0).run(5).trial();
    assert_eq!(trial.result, TrialResult::Failed);
    assert_eq!(trial.cause.unwrap().text, ERROR);
    assert_eq!(lab.summary().status, FunctionPhase::Failing);

    let number = lab.function().number();
    lab.save("broken 1").shows(&[], None);
    assert!(lab.function().number() > number, "saving it again tries it again");
    assert_eq!(lab.trial().result, TrialResult::Pending);
    lab.scale(1).run(5).save("one").run(1).scale(0).run(5);
    assert_eq!(lab.trial().result, TrialResult::Passed);
}

#[test]
fn fallback_that_was_never_tried_is_not_presented_as_working() {
    let mut lab = Lab::on(bramble().pi(1));
    lab.deploy("a", "broken 1").deploy("b", "broken 2").run(15);
    assert!(lab.note().contains("cannot be loaded either"), "{}", lab.note());
    assert_eq!(lab.summary().status, FunctionPhase::Failing);
}

#[test]
fn code_that_is_saved_while_the_update_is_blocked_says_so() {
    let mut lab = serving();
    lab.extra = r#","constraints":["node=typo"]"#;
    lab.deploy("a", "one")
        .run(3)
        .save("two")
        .shows(&["a+one"], Some(Stage::Blocked));
    let note = views::blocked_note(lab.state(), &lab.memory, &lab.name).unwrap();
    assert!(
        note.contains("node=typo") && note.contains("the code, the constraints"),
        "{note}"
    );
    assert_eq!(lab.trial().result, TrialResult::Blocked);
    assert_eq!(lab.view().why.join(" ").matches("cannot be placed").count(), 1);
}

#[test]
fn code_that_a_node_cannot_provide_is_blocked_until_it_can() {
    let mut lab = serving();
    for (id, expected) in [
        ("installing-packages", TrialResult::Pending),
        ("install-failed", TrialResult::Blocked),
    ] {
        let code = format!("needs {id}");
        let id = serde_json::json!({"id": format!("replicas.{id}")});
        lab.obstacle = Some(api::Message::from_parts(
            "disk full",
            serde_json::from_value(id).ok(),
        ));
        assert_eq!(lab.save(&code).run(2).trial().result, expected);
    }
    assert!(
        lab.trial()
            .cause
            .unwrap()
            .text
            .ends_with("cannot run it yet: disk full")
    );
    lab.obstacle = None;
    let trial = lab.run(3).trial();
    assert_eq!((trial.result, trial.cause), (TrialResult::Passed, None));
}

#[test]
fn only_owners_see_why_a_version_failed() {
    let mut lab = serving();
    lab.deploy("b", "broken").run(5);
    let shown = serde_json::to_string(&(causes::function(lab.view()), causes::summary(lab.summary())));
    assert!(!shown.unwrap().contains("SyntaxError"));
    let status = causes::status_for_callers(lab.state(), &lab.memory, &lab.name);
    assert!(!status.unwrap().contains("SyntaxError"));
}

#[test]
fn errors_of_pupils_stay_out_of_the_activity_list() {
    let mut lab = Lab::on(bramble().pi(1).lesson(&["zoe"]));
    lab.name = name("hello.zoe");
    lab.deploy("a", "one").run(5).save("broken").run(1);
    assert_eq!((lab.function().stage(), reverts(&lab)), (Some(Stage::Failed), 0));
}

#[test]
fn task_has_no_trial() {
    let mut lab = Lab::on(bramble().pi(1));
    lab.extra = r#","annotations":{"bramble.task":"true"}"#;
    lab.deploy("a", "one")
        .scale(1)
        .run(5)
        .save("broken")
        .run(2)
        .shows(&["a+broken"], None);
    assert_eq!(
        (lab.trial().result, lab.trial().note),
        (TrialResult::Passed, None)
    );
}

#[test]
fn node_gets_the_data_files_of_every_version_that_it_runs() {
    let mut lab = serving();
    lab.write("map", Some("old"), Origin::Edit).run(1);
    lab.save("broken").write("map", Some("new"), Origin::Edit).run(1);
    let files = ["old", "new"].map(|text| DataFile::of(text.as_bytes()));
    let hashes = BTreeSet::from_iter(files.iter().map(|file| file.sha256.as_str()));
    assert_eq!(granted_data(lab.state(), pi(1), &lab.name).unwrap(), hashes);
    lab.deploy("b", "broken").run(5);
    assert_eq!(granted_data(lab.state(), pi(1), &lab.name).unwrap(), hashes);
    assert_eq!(granted_data(lab.state(), pi(2), &lab.name), None);
    assert!(
        files
            .iter()
            .all(|file| lab.state().data_in_use().any(|used| used == file))
    );
}

#[test]
fn run_cannot_put_a_folder_in_place_of_a_file_of_the_fallback() {
    let mut lab = serving();
    lab.write("log", Some("deployed"), Origin::Edit).run(1);
    lab.save("broken").write("log", None, Origin::Edit);
    lab.write("log/today", Some("written"), Origin::Run);
    let fallback = lab.code_on(pi(1), lab.function().version).fallback.unwrap();
    assert_eq!(Vec::from_iter(fallback.data.keys()), ["log"]);
}

#[test]
fn new_network_rules_keep_the_code_that_works() {
    let mut lab = serving();
    lab.save("broken").run(1).does(AccessAction::ChangeNamespace {
        name: "openfaas-fn".to_owned(),
        namespace: Namespace {
            egress: "none".parse().unwrap(),
            ..Namespace::default()
        },
    });
    lab.run(15).shows(&["a+one"], Some(Stage::NotReady));
    let orders = desired(lab.state(), pi(1));
    assert!(orders.values().all(|order| order.egress == "none".parse().ok()));
}

/// Runs the lab, and checks that every replica serves one of the `deployed` versions whose code loads.
fn run_checked(lab: &mut Lab, seconds: u64, deployed: &BTreeSet<String>, seed: u64) {
    for second in 0..=seconds {
        for version in lab.run(second.min(1)).serves() {
            assert!(
                deployed.contains(&version) && !version.contains("broken"),
                "seed {seed}: {version}"
            );
        }
    }
}

#[test]
fn any_series_of_changes_serves_only_whole_versions_that_work() {
    for seed in 0..40 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut lab = serving_on(bramble().nodes(2));
        let (mut acts, mut code) = ("a".to_owned(), "one".to_owned());
        let mut deployed = BTreeSet::from([format!("{acts}+{code}")]);
        let mut written = None;
        for step in 0..15 {
            let new_code = format!("{} {step}", if random.bool() { "broken" } else { "good" });
            match random.u8(..9) {
                0..3 => {
                    code = new_code;
                    lab.save(&code);
                }
                3..6 => {
                    acts = format!("{} {step}", if random.u8(..3) == 0 { "crashes" } else { "works" });
                    code = if random.bool() { new_code } else { code };
                    lab.deploy(&acts, &code);
                }
                6 => {
                    let number = lab.function().number();
                    assert_eq!(
                        lab.write("log", Some(&new_code), Origin::Run).function().number(),
                        number
                    );
                    written = Some(DataFile::of(new_code.as_bytes()));
                }
                7 => _ = lab.elect(),
                _ => {
                    // A version that sleeps through its probation passes it.
                    run_checked(&mut lab, 40, &deployed, seed);
                    lab.scale(random.u32(..3));
                }
            }
            deployed.insert(format!("{acts}+{code}"));
            run_checked(&mut lab, [0, 0, 1, 3, 12][random.usize(..5)], &deployed, seed);
            let function = lab.function();
            for kept in function.source.iter().chain(function.older_sources.values()) {
                assert_eq!(kept.file("log"), written, "seed {seed}");
            }
        }
        run_checked(lab.scale(1), 90, &deployed, seed);
        let (serves, latest) = (lab.serves(), format!("{acts}+{code}"));
        assert!(
            serves.len() == 1 && !serves[0].contains("crashes"),
            "seed {seed}: {serves:?}"
        );
        let works = !latest.contains("broken") && !latest.contains("crashes");
        assert_eq!(
            (serves[0] == latest, lab.function().fallback.is_none()),
            (works, works),
            "seed {seed}"
        );
        let settled = lab.log.len();
        let mut later = lab.run(20).log[settled..].iter();
        assert!(
            !later.any(|action| matches!(action, Action::Fallback(_))),
            "seed {seed}"
        );

        let mut follower = bramble().nodes(2);
        for action in &lab.log {
            let command = Command::by_bramble(Timestamp::default(), action.clone());
            follower.apply(decode::<Command>(&encode(&command)).unwrap().action);
        }
        assert!(follower.state == *lab.state(), "seed {seed}");
    }
}
