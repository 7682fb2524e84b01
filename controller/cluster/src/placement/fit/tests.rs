use api::{Memory, Quota};
use serde_json::{Value, json};

use super::*;
use crate::{
    LeaderMemory,
    access::{namespaces::Namespace, permissions::Role},
    testing::{World, bramble, moment},
};

fn admin() -> World {
    bramble().user("admin", Role::Admin, None)
}

fn predict_all(world: &World, user: &str, question: Value) -> Vec<Fit> {
    let memory = LeaderMemory::new(&world.state, moment(0));
    fit(
        &world.state,
        &memory.reports,
        user,
        &serde_json::from_value(question).unwrap(),
    )
}

fn predict(world: &World, function: Value) -> Fit {
    predict_all(world, "admin", json!({"functions": [function]})).remove(0)
}

fn scaled(world: &World, service: &str, replicas: u64) -> Room {
    let question = json!({"functions": [{"service": service}], "replicas": replicas});
    predict_all(world, "admin", question).remove(0).room.unwrap()
}

fn sized(service: &str, mib: u32) -> Value {
    json!({"service": service, "image": "bramble/env", "requests": {"memory": format!("{mib}Mi")}})
}

/// Returns the number of replicas that fit on each node that has room for any.
fn spread(room: &Room) -> Vec<usize> {
    let all = room.nodes.iter().map(|node| usize::try_from(node.most).unwrap());
    all.filter(|count| *count > 0).collect()
}

#[test]
fn the_predicted_capacity_matches_what_the_planner_places() {
    for requests in [
        r#"{"memory":"64Mi"}"#,
        r#"{"memory":"300Mi"}"#,
        r#"{"memory":"16Mi","cpu":"900m"}"#,
    ] {
        let world = admin()
            .node(1, 724)
            .node(2, 279)
            .node(3, 724)
            .node(4, 724)
            .node(5, 724);
        let world = world.deployed("other").scaled("other", 7).settled();
        let world = world
            .deployed(&format!(r#"env,"requests":{requests}"#))
            .scaled("env", 5)
            .settled();
        let world = world.cordoned(3).down(4).settled();
        let room = scaled(&world, "env", u64::MAX);
        assert_eq!((room.replicas, room.limit), (u64::MAX, RoomLimit::Nodes));
        let placed = world.scaled("env", 5000).settled().spread("env");
        let placed = placed
            .into_iter()
            .filter(|(pi, _)| *pi != 4)
            .map(|(_, count)| count);
        let placed: Vec<_> = placed.collect();
        assert_eq!(spread(&room), placed, "{requests}");
        assert_eq!(usize::try_from(room.most).unwrap(), placed.iter().sum::<usize>());
    }
}

#[test]
fn prediction_explains_why_a_node_has_no_room() {
    let world = admin().node(1, 724).node(2, 279).node(3, 724).cordoned(3);
    let room = predict(&world, sized("big", 400)).room.unwrap();
    let reasons: Vec<_> = room.nodes.iter().map(|node| node.reason.as_deref()).collect();
    let small = "not enough memory (400 MiB requested, 279 MiB of 279 MiB free)";
    assert_eq!(reasons, [None, Some(small), Some("cordoned")]);
    assert_eq!(room.nodes[1].free_bytes, Some(Memory::from_mib(279).bytes()));
    assert_eq!((room.replicas, room.most), (1, 1));
}

#[test]
fn only_a_redeployment_can_reuse_an_existing_functions_capacity() {
    let world = admin()
        .nodes(1)
        .deployed(r#"env,"requests":{"memory":"500Mi"}"#)
        .settled();
    assert_eq!(predict(&world, sized("env", 700)).room.unwrap().most, 1);
    let new = predict_all(
        &world,
        "admin",
        json!({"functions": [sized("env", 700)], "new": true}),
    )
    .remove(0);
    assert_eq!((new.name, new.free_name.as_str()), (NameIs::Taken, "env-2"));
    assert_eq!(new.room.unwrap().most, 0);
}

#[test]
fn each_function_in_a_request_reduces_the_room_for_the_next() {
    let world = admin().nodes(2);
    let question = json!({"functions": [sized("a", 500), sized("b", 500), sized("c", 500)]});
    let all = predict_all(&world, "admin", question).into_iter();
    assert_eq!(
        all.map(|fit| fit.room.unwrap().most).collect::<Vec<_>>(),
        [2, 1, 0]
    );
}

#[test]
fn prediction_respects_quotas_labels_and_permissions() {
    let quota = Quota {
        functions: Some(1),
        replicas: Some(3),
        ..Quota::default()
    };
    let shop = Namespace {
        quota,
        ..Namespace::default()
    };
    let world = admin()
        .pi(1)
        .namespace("shop", shop)
        .user("vera", Role::Deployer, Some("shop"));
    let world = world.deployed(r#"env,"labels":{"com.openfaas.scale.min":"2","com.openfaas.scale.max":"4"}"#);
    let room = scaled(&world, "env", 1);
    assert_eq!((room.replicas, room.most, room.limit), (2, 4, RoomLimit::Maximum));

    let with = |service: &str, namespace: &str, min: &str| json!({"service": service, "namespace": namespace, "image": "bramble/env", "labels": {"com.openfaas.scale.min": min}});
    let functions = [
        with("a", "shop", "5"),
        with("b", "shop", "3"),
        with("c", "shop", "1"),
        with("d", "", "1"),
        with("e", "No where", "1"),
    ];
    let all = predict_all(&world, "vera", json!({"functions": functions}));
    let room = all[0].room.as_ref().unwrap();
    assert_eq!((room.replicas, room.most, room.limit), (5, 3, RoomLimit::Quota));
    let expected = [
        "quota of 3 replicas",
        "",
        "quota of 1 function",
        "only in shop",
        "No where not found",
    ];
    for (fit, expected) in all.iter().zip(expected) {
        let problem = fit.problem.as_deref().unwrap_or_default();
        assert!(
            problem.contains(expected) && problem.is_empty() == expected.is_empty(),
            "{fit:?}"
        );
    }
}

#[test]
fn unknown_image_is_assumed_to_run_on_every_node() {
    let hello = json!({"service": "new", "image": "ghcr.io/me/hello:1", "secrets": ["key"]});
    let world = admin().nodes(1);
    let unknown = predict(&world, hello.clone());
    assert_eq!(
        (unknown.problem, unknown.missing_secrets),
        (None, vec!["key".to_owned()])
    );
    let room = unknown.room.unwrap();
    assert_eq!((room.image_known, room.most), (false, 11));

    let world = world
        .deployed(r#"old,"image":"ghcr.io/me/hello:1""#)
        .image_found("old", &["linux/amd64"]);
    let room = predict(&world, hello).room.unwrap();
    assert_eq!((room.image_known, room.most), (true, 0));
    assert!(
        room.nodes[0]
            .reason
            .as_ref()
            .unwrap()
            .ends_with("built for linux/amd64")
    );
}

#[test]
fn a_similar_available_name_is_suggested() {
    let long = "a".repeat(63);
    let world = admin()
        .nodes(1)
        .deployed("cows")
        .deployed("cows-2")
        .deployed(&long);
    for (typed, status, free) in [
        ("pigs", NameIs::Free, "pigs"),
        ("cows", NameIs::Taken, "cows-3"),
        ("cows-2", NameIs::Taken, "cows-3"),
        ("Cows!", NameIs::Invalid, "cows-3"),
        (" Grüße an_dich ", NameIs::Invalid, "gruesse-an-dich"),
        ("🦊", NameIs::Invalid, "function"),
        (&long, NameIs::Taken, &long[..55]),
    ] {
        let fit = predict(&world, sized(typed, 64));
        assert_eq!((fit.name, fit.free_name.as_str()), (status, free), "{typed}");
        assert!(fit.problem.is_none() && fit.room.is_some(), "{fit:?}");
    }
    let both = predict_all(
        &world,
        "admin",
        json!({"functions": [sized("Pigs", 64), sized("pigs", 64)]}),
    );
    assert_eq!(
        both[1].name,
        NameIs::Free,
        "a suggestion does not reserve the name"
    );
}
