use api::{
    Cpu, Memory, NodeVitals, ReplicaId, Timestamp,
    leader::sync::{Phase, ReplicaUsage},
};

use super::*;
use crate::{
    Action, Command, NodeAction, PlacementAction,
    leader::sync,
    nodes::autopilot::Membership,
    testing::{World, bramble, counters, moment, name, pi, report},
};

fn leader_memory(world: &World) -> LeaderMemory {
    let mut memory = LeaderMemory::new(&world.state, moment(0));
    for number in 1..=world.state.nodes().len() as u128 {
        let mut request = report(&world.state, number);
        request.counters = vec![counters("env", 21, 0)];
        request.vitals = NodeVitals {
            load: 0.5,
            ..NodeVitals::default()
        };
        for report in request.replicas.as_mut().unwrap().values_mut() {
            report.address = Some("172.18.0.2:8080".parse().unwrap());
            report.usage = Some(ReplicaUsage {
                cpu_time_ms: 7000,
                cpu: Cpu::from_millis(57),
                memory: Memory::from_bytes(20_000_000),
            });
        }
        let _ = sync::receive(&world.state, &mut memory, pi(number), &request, moment(1));
    }
    memory
}

#[test]
fn function_status_includes_replica_and_call_counts() {
    let world = bramble()
        .nodes(2)
        .deployed("env")
        .settled()
        .scaled("env", 3)
        .planned();
    let status = function_status(&world.state, &leader_memory(&world), &name("env")).unwrap();
    assert_eq!((status.replicas, status.available_replicas), (3, 1));
    assert_eq!(status.invocation_count, 42.0);
    assert_eq!(
        function_status(&world.state, &leader_memory(&world), &name("other")),
        None
    );
    assert_eq!(
        function_statuses(&world.state, &leader_memory(&world), "openfaas-fn"),
        [status]
    );
    assert_eq!(
        function_statuses(&world.state, &leader_memory(&world), "elsewhere"),
        []
    );
}

#[test]
fn status_explains_why_each_node_rejected_a_replica() {
    let world = bramble()
        .node(1, 100)
        .node(2, 700)
        .cordoned(2)
        .deployed("env")
        .scaled("env", 6)
        .settled();
    let view = function(&world.state, &leader_memory(&world), &name("env")).unwrap();
    assert_eq!(view.placements.len(), 1);
    assert_eq!(view.refusals[0].node, "pi-3b-plus-0001");
    assert_eq!(
        view.refusals[0].reason,
        "not enough memory (64 MiB requested, 36 MiB of 100 MiB free)"
    );
    assert_eq!(
        view.sentences,
        [
            "1 of 6 replicas are ready.",
            "5 replicas cannot be placed. pi-3b-plus-0001: not enough memory (64 MiB requested, 36 MiB of 100 MiB free); \
             pi-3b-plus-0002: cordoned."
        ]
    );
}

#[test]
fn a_lack_of_memory_on_all_nodes_is_reported_once() {
    let world = bramble().node(1, 100).node(2, 90).deployed("env");
    let world = world.scaled("env", 3).settled();
    let view = function(&world.state, &leader_memory(&world), &name("env")).unwrap();
    assert_eq!(
        view.sentences[1],
        "1 replica cannot be placed. No Pi has 64 MiB of memory free; the most available is 36 MiB. Request less memory, or run fewer replicas."
    );
    assert_eq!(view.refusals.len(), 2);
}

#[test]
fn fully_placed_function_reports_no_placement_problems() {
    let world = bramble().nodes(2).deployed("env").scaled("env", 2).settled();
    let view = function(&world.state, &leader_memory(&world), &name("env")).unwrap();
    assert_eq!(view.refusals, []);
    assert_eq!(view.sentences, ["2 of 2 replicas are ready."]);
    assert_eq!(view.placements[0].address.as_deref(), Some("172.18.0.2:8080"));
    assert_eq!(view.events[0].actor, "bramble");
}

#[test]
fn function_usage_sums_the_cpu_and_memory_of_its_replicas() {
    let world = bramble().nodes(2).deployed("env").scaled("env", 2).settled();
    let memory = leader_memory(&world);
    let exactly = FunctionUsage::new(Cpu::from_millis(114), Memory::from_bytes(40_000_000));
    let view = function(&world.state, &memory, &name("env")).unwrap();
    assert_eq!(view.status.usage, Some(exactly));
    let roughly = FunctionUsage::new(Cpu::from_millis(110), Memory::from_mib(38));
    let summary = function_summaries(&world.state, &memory).remove(0);
    assert_eq!(summary.function.usage, Some(roughly));
    let status = function_status(&world.state, &memory, &name("env")).unwrap();
    assert_eq!(status.usage, None, "usage is included only on request");
}

#[test]
fn memory_limit_below_the_docker_minimum_is_raised_and_reported() {
    let function = r#"env,"limits":{"memory":"5Mi"}"#;
    let world = bramble().nodes(1).deployed(function).settled();
    assert_eq!(
        sentences(&world.state, &leader_memory(&world), &name("env"))[1],
        "Its memory limit is raised from 5 MiB to 6 MiB, the minimum that Docker allows."
    );
}

#[test]
fn status_includes_the_reason_for_a_failing_replica() {
    let world = bramble().nodes(1).deployed("env").planned();
    let change = crate::placement::PhaseChange::new(Phase::Failing, "ran out of memory (limit 16 MiB)", 3);
    let world = world.does(PlacementAction::ReplicaPhases {
        node: pi(1),
        changes: [(ReplicaId(1), change)].into(),
        gone: [].into(),
    });
    assert_eq!(
        sentences(&world.state, &leader_memory(&world), &name("env")),
        [
            "0 of 1 replica is ready.",
            "A replica is failing on pi-3b-plus-0001: ran out of memory (limit 16 MiB)."
        ]
    );
}

#[test]
fn status_explains_that_a_function_is_scaled_to_zero() {
    let world = bramble().nodes(1).deployed("env").scaled("env", 0).settled();
    assert_eq!(
        sentences(&world.state, &leader_memory(&world), &name("env")),
        ["It is scaled to zero. The next call starts a replica."]
    );
}

#[test]
fn status_reports_a_bramble_without_nodes() {
    let world = bramble().deployed("env");
    assert_eq!(
        sentences(&world.state, &leader_memory(&world), &name("env"))[1],
        "No replica can be placed, because the bramble has no Pis."
    );
}

#[test]
fn node_list_includes_hardware_details_and_status() {
    let world = bramble()
        .nodes(3)
        .deployed("env")
        .settled()
        .cordoned(2)
        .down(3)
        .does(NodeAction::SetControllerPreference {
            id: pi(3),
            preference: crate::nodes::autopilot::ControllerPreference::Excluded,
        });
    let nodes = nodes(&world.state, &leader_memory(&world));
    assert_eq!(nodes[0].name, "pi-3b-plus-0001");
    assert!(nodes[0].leader && nodes[0].controller);
    assert_eq!(
        (nodes[0].replicas, nodes[0].load, nodes[0].cores),
        (1, Some(0.5), 4)
    );
    assert_eq!(nodes[0].memory_requested_bytes, 64 << 20);
    assert_eq!(nodes[1].phase, v1::NodePhase::Cordoned);
    let settings = |node: &v1::Node| (node.cordoned, node.controller_preference.clone());
    assert_eq!(settings(&nodes[1]), (true, "none".to_owned()));
    assert_eq!(settings(&nodes[2]), (false, "excluded".to_owned()));
    assert_eq!((nodes[2].phase, nodes[2].load), (v1::NodePhase::Down, None));
}

#[test]
fn nodes_needed_for_quorum_have_the_keep_on_flag() {
    let needed = |world: &World, voters: &[u128]| -> Vec<bool> {
        let mut memory = leader_memory(world);
        memory.note_voters(&Membership {
            voters: voters.iter().copied().map(pi).collect(),
            voters_before: None,
            learners: [].into(),
            caught_up: [].into(),
            leader: pi(1),
        });
        let nodes = nodes(&world.state, &memory);
        nodes.iter().map(|node| node.keep_on).collect()
    };
    let alone = bramble().nodes(1);
    assert_eq!(needed(&alone, &[1]), [false], "a single node is not marked");
    assert_eq!(needed(&bramble().nodes(2), &[1]), [true, false]);
    assert_eq!(needed(&bramble().nodes(3), &[1, 2, 3]), [false; 3]);
    let one_off = bramble().nodes(3).down(3);
    assert_eq!(needed(&one_off, &[1, 2, 3]), [true, true, false]);
}

#[test]
fn the_newest_event_comes_first() {
    let world = bramble().nodes(1).deployed("env");
    assert_eq!(
        events(&world.state)[0].text,
        "env.openfaas-fn was deployed with image bramble/env:latest."
    );
}

#[test]
fn a_summary_shows_the_phase_of_a_function() {
    use v1::FunctionPhase::{PartlyReady, Ready, ScaledToZero, Waiting};
    let summary = |world: &World| function_summaries(&world.state, &leader_memory(world)).remove(0);

    let ready = summary(&bramble().nodes(2).deployed("env").scaled("env", 2).settled());
    assert_eq!((ready.status, ready.ready), (Ready, 2));
    assert_eq!(ready.sentence, "2 of 2 replicas are ready.");
    assert_eq!(ready.nodes, ["pi-3b-plus-0001", "pi-3b-plus-0002"]);

    let partly = summary(&bramble().node(1, 100).deployed("env").scaled("env", 3).settled());
    assert_eq!(partly.status, PartlyReady);
    assert!(
        partly.sentence.contains("2 replicas cannot be placed"),
        "{}",
        partly.sentence
    );

    let asleep = summary(&bramble().nodes(1).deployed("env").scaled("env", 0).settled());
    assert_eq!(asleep.status, ScaledToZero);
    let nowhere = summary(&bramble().node(1, 10).deployed("env").settled());
    assert_eq!(nowhere.status, Waiting);
}

#[test]
fn diagnosis_names_the_problem_and_a_fix() {
    let world = bramble()
        .nodes(2)
        .deployed("env")
        .scaled("env", 2)
        .settled()
        .down(2);
    let why = function(&world.state, &leader_memory(&world), &name("env"))
        .unwrap()
        .why;
    assert!(why[0].starts_with("1 of 2"), "{why:?}");
    assert!(
        why.iter()
            .any(|why| why.contains("Is the power on?") && why.contains("pi-3b-plus-0002")),
        "{why:?}"
    );
}

#[test]
fn diagnosis_explains_autoscaling_but_not_manual_scaling() {
    let mentions = |world: &World, ending: &str| {
        let why = function(&world.state, &leader_memory(world), &name("env"))
            .unwrap()
            .why;
        why.iter().any(|why| why.ends_with(ending))
    };
    let scale =
        |replicas, reason: &str| Action::Placement(PlacementAction::scale(name("env"), replicas, reason));
    let mut world = bramble()
        .nodes(3)
        .deployed("env")
        .does(scale(3, "9 requests in flight, 3 for each replica"))
        .settled();
    let by_load = "was scaled from 1 to 3: 9 requests in flight, 3 for each replica.";
    assert!(mentions(&world, by_load));

    let at = Timestamp::from_millis(1_000_000);
    world.state.apply(Command::by_user("ada", at, scale(0, "")));
    assert!(!mentions(&world, by_load) && !mentions(&world, "was scaled from 3 to 0."));
    let world = world.settled().waiting("env").settled();
    assert!(mentions(
        &world,
        "was scaled from 0 to 1: a call is waiting for a replica."
    ));
}

/// Returns the problem that a caller waiting for `env` would be shown, long after the last change.
fn problem_of_env(world: &World) -> Option<String> {
    let wall = Timestamp::from_millis(10_000_000);
    problem(&world.state, &leader_memory(world), &name("env"), wall).map(String::from)
}

#[test]
fn problem_is_reported_if_the_only_eligible_node_is_down() {
    let pinned = r#"env,"constraints":["kubernetes.io/hostname=pi-3b-plus-0002"]"#;
    let world = bramble().nodes(2).deployed(pinned).planned();
    assert_eq!(problem_of_env(&world), None, "it is starting");
    let world = world.reported(Phase::Ready).down(2).planned();
    let text = problem_of_env(&world).unwrap();
    assert!(
        text.contains("pi-3b-plus-0002: unplugged or unreachable"),
        "{text}"
    );
    assert_eq!(problem_of_env(&world.up(2)), None, "it is starting again");

    let world = bramble().nodes(2).deployed("env").settled().down(1);
    assert_eq!(problem_of_env(&world), None, "the other node takes it");
    assert_eq!(
        problem_of_env(&bramble().nodes(1).deployed("env").scaled("env", 0)),
        None
    );
}

#[test]
fn lack_of_memory_is_a_problem_unless_replicas_are_draining() {
    let large = |name: &str| format!(r#"{name},"requests":{{"memory":"500Mi"}}"#);
    let world = bramble().nodes(1).deployed(&large("other")).settled();
    let world = world.deployed(&large("env")).planned();
    assert!(problem_of_env(&world).unwrap().contains("No Pi has 500 MiB"));
    let world = world.scaled("other", 0).planned();
    assert_eq!(problem_of_env(&world), None);
}

#[test]
fn a_missing_image_is_a_problem_but_a_pending_lookup_is_not() {
    let world = bramble().nodes(2).deployed(r#"env,"image":"team/hello:1""#);
    assert_eq!(problem_of_env(&world), None, "it may be found");
    let world = world.image_missing("env", "no registry has it");
    let text = problem_of_env(&world).unwrap();
    assert!(
        text.contains("It is waiting for its image: no registry has it."),
        "{text}"
    );
}

#[test]
fn events_include_the_function_name_and_current_node_name() {
    let placed = |world: &World| {
        let mut all = events(&world.state).into_iter();
        let event = all.find(|event| event.text.contains("was placed")).unwrap();
        (event.function, event.node)
    };
    let env = Some("env.openfaas-fn".to_owned());
    let world = bramble().nodes(1).deployed("env").settled().node(2, 1024);
    let world = world.does(NodeAction::NameNode {
        id: pi(1),
        name: "window".to_owned(),
    });
    assert_eq!(placed(&world), (env.clone(), Some("window".to_owned())));
    assert_eq!(events(&world.state)[0].function, None);

    let world = world.down(1).does(NodeAction::RemoveNode { id: pi(1) });
    assert_eq!(placed(&world), (env, None));
}

#[test]
fn all_status_messages_and_events_have_a_translation_id() {
    let world = bramble().nodes(2).deployed("env").scaled("env", 5000).settled();
    let memory = leader_memory(&world);
    let shown = function(&world.state, &memory, &name("env")).unwrap();

    assert!(
        shown
            .sentences
            .iter()
            .chain(&shown.why)
            .all(|it| it.id().is_some())
    );
    assert!(!shown.refusals.is_empty() && shown.refusals.iter().all(|refusal| refusal.reason.id().is_some()));
    assert!(events(&world.state).iter().all(|event| event.text.id().is_some()));
    assert!(
        function_summaries(&world.state, &memory)[0]
            .sentence
            .id()
            .is_some()
    );
    let facts = about(&nodes(&world.state, &memory)[0]);
    assert!(facts.iter().all(|fact| fact.title.id().is_some()));
}

#[test]
fn misspelt_and_misplaced_settings_are_reported() {
    for (fields, expected) in [
        (
            r#""annotations":{"bramble.egres":"none"}"#,
            &["The setting bramble.egres is unknown and has no effect. Did you mean bramble.egress?"][..],
        ),
        (
            r#""labels":{"bramble.max_inflight":"1"}"#,
            &[
                "The setting bramble.max_inflight is unknown and has no effect. Did you mean bramble.max-inflight?",
            ],
        ),
        (
            r#""labels":{"bramble.colour":"red"}"#,
            &["The setting bramble.colour is unknown and has no effect: correct or remove it."],
        ),
        (
            r#""labels":{"bramble.egress":"none"}"#,
            &["The label bramble.egress has no effect: set it as an annotation instead."],
        ),
        (
            r#""annotations":{"com.openfaas.scale.max":"2"}"#,
            &["The annotation com.openfaas.scale.max has no effect: set it as a label instead."],
        ),
        (
            r#""labels":{"bramble.public":"true"},"annotations":{"bramble.public":"true"}"#,
            &[],
        ),
        (
            r#""labels":{"team":"a"},"annotations":{"bramble.egress":"none","com.openfaas.profile":"a"}"#,
            &[],
        ),
    ] {
        let world = bramble().pi(1).deployed(&format!("env,{fields}")).settled();
        let sentences = sentences(&world.state, &leader_memory(&world), &name("env"));
        let warnings: Vec<_> = sentences[1..].iter().map(ToString::to_string).collect();
        assert_eq!(warnings, expected, "{fields}");
    }
}
