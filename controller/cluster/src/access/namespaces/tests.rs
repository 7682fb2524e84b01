use std::collections::BTreeSet;

use api::{NodeId, leader::sync::Phase};

use super::*;
use crate::{
    AccessAction, FunctionAction, Refusal,
    access::permissions::Role,
    functions::secrets::SecretName,
    leader::sync::desired,
    migrate::commands::enforce_default_egress,
    sealed::Sealed,
    state::{action::Action, command::Expect},
    testing::{World, bramble, name, pi, refused, spec},
};

fn put_secret(namespace: &str) -> Action {
    Action::Function(FunctionAction::PutSecret {
        name: SecretName::new(namespace, "api-key"),
        value: Sealed::default(),
        expect: Expect::Any,
    })
}

#[test]
fn removing_a_namespace_removes_its_contents_and_permissions() {
    let mut world = bramble()
        .namespace("shop", Namespace::default())
        .user("vera", Role::Deployer, Some("shop"))
        .does(put_secret("shop"))
        .does(put_secret("openfaas-fn"))
        .deployed("env.shop")
        .deployed("env");
    let remove = |name: &str| {
        Action::Access(AccessAction::RemoveNamespace {
            name: name.to_owned(),
        })
    };
    assert_eq!(
        refused(&mut world, remove("openfaas-fn")),
        Refusal::DefaultNamespace
    );
    let mut world = world.does(remove("shop"));
    assert_eq!(world.state.functions().len(), 1);
    assert_eq!(world.state.secrets().len(), 1);
    assert_eq!(world.state.users()["vera"].namespaces, Some(BTreeSet::new()));
    let missing = Refusal::NoSuchNamespace("shop".to_owned());
    assert_eq!(refused(&mut world, remove("shop")), missing);
    assert_eq!(refused(&mut world, put_secret("shop")), missing);
    let (spec, expect) = (spec("env.shop"), Expect::Any);
    assert_eq!(
        refused(&mut world, FunctionAction::PutFunction { spec, expect }),
        missing
    );
}

fn with_egress(egress: &str, allowed: &str) -> Namespace {
    Namespace {
        egress: egress.parse().unwrap(),
        egress_allowed: allowed.parse().unwrap(),
        ..Namespace::default()
    }
}

/// Returns the egress rules that the leader sends for the only replica on `node`.
fn ordered_egress(world: &World, node: NodeId) -> Option<String> {
    let desired = desired(&world.state, node);
    let (_, replica) = desired.first_key_value().unwrap();
    replica.egress.as_ref().map(Egress::to_string)
}

const REQUESTS_LAN_HOST: &str = r#"env.shop,"annotations":{"bramble.egress":"192.168.1.20"}"#;

#[test]
fn requested_egress_is_granted_only_within_the_namespace_limit() {
    let world = bramble().pi(1).deployed("env").settled();
    assert_eq!(
        ordered_egress(&world, pi(1)),
        None,
        "egress is unrestricted by default"
    );

    let mut world = bramble().pi(1).namespace("shop", Namespace::default());
    let (spec, expect) = (spec(REQUESTS_LAN_HOST), Expect::Any);
    let refusal = refused(&mut world, FunctionAction::PutFunction { spec, expect });
    assert!(
        refusal
            .to_string()
            .contains("requests 192.168.1.20, but the egress of this namespace is limited to internet"),
        "{refusal}"
    );
    let world = world
        .namespace("shop", with_egress("internet", "lan"))
        .deployed(REQUESTS_LAN_HOST)
        .settled();
    assert_eq!(ordered_egress(&world, pi(1)).unwrap(), "192.168.1.20");
    let generation = world.state.generation(pi(1));
    let world = world.namespace("shop", with_egress("none", "lan"));
    assert_eq!(
        world.state.generation(pi(1)),
        generation,
        "its egress is unchanged"
    );
    let world = world.namespace("shop", with_egress("internet", "none"));
    assert!(world.state.generation(pi(1)) > generation);
    assert_eq!(
        ordered_egress(&world, pi(1)).unwrap(),
        "none",
        "its egress is no longer allowed"
    );
}

const NO_EGRESS: &str = r#"env,"annotations":{"bramble.egress":"none"}"#;

#[test]
fn egress_rules_apply_in_the_unmodified_default_namespace() {
    let world = bramble().pi(1).deployed(NO_EGRESS).planned();
    assert!(world.state.namespaces.is_empty());
    assert_eq!(ordered_egress(&world, pi(1)).unwrap(), "none");
}

#[test]
fn enforcing_egress_in_the_default_namespace_restarts_replicas_once() {
    let open = bramble().pi(1).deployed("env").settled();
    assert_eq!(enforce_default_egress(&open.state), None);

    let world = bramble().pi(1).deployed(NO_EGRESS).settled();
    let generation = world.state.generation(pi(1));
    let action = enforce_default_egress(&world.state).unwrap();
    let world = world.does(action);
    assert!(world.state.generation(pi(1)) > generation);
    assert_eq!(ordered_egress(&world, pi(1)).unwrap(), "none");
    assert_eq!(world.state.namespace("openfaas-fn"), Some(default_namespace()));
    assert_eq!(enforce_default_egress(&world.state), None);
}

#[test]
fn storing_the_default_namespace_replaces_its_unrestricted_replicas() {
    let world = bramble().pi(1).deployed(NO_EGRESS).settled();
    let version = world.state.function(&name("env")).unwrap().version;
    let world = world.does(AccessAction::ChangeNamespace {
        name: "openfaas-fn".to_owned(),
        namespace: Arc::unwrap_or_clone(default_namespace()),
    });
    let function = world.state.function(&name("env")).unwrap();
    assert!(function.version > version);
    assert_eq!(function.older_egress, BTreeMap::from([(version, Egress::ALL)]));
}

/// Returns an action that changes the egress of the namespace `shop`.
fn change(egress: &str) -> Action {
    Action::Access(AccessAction::ChangeNamespace {
        name: "shop".to_owned(),
        namespace: with_egress(egress, egress),
    })
}

#[test]
fn replicas_whose_egress_changes_are_replaced_one_at_a_time() {
    let mut world = (1..=3)
        .fold(bramble(), World::pi)
        .namespace("shop", with_egress("internet,lan", "internet,lan"))
        .deployed("env.shop")
        .scaled("env.shop", 3)
        .settled()
        .does(change("internet"));
    // Counts the serving replicas whose egress is still unrestricted.
    let open = |world: &World| {
        let orders = (1..=3).flat_map(|number| desired(&world.state, pi(number)));
        let ready = orders.filter(|(id, _)| world.state.is_serving(world.state.replica(*id).unwrap()));
        ready.filter(|(_, order)| order.egress.is_none()).count()
    };
    let mut seen = vec![open(&world)];
    for _ in 0..10 {
        world = world.planned();
        assert!(world.serving_versions("env.shop").len() >= 3);
        world = world.reported(Phase::Ready);
        seen.push(open(&world));
    }
    seen.dedup();
    assert_eq!(seen, [3, 2, 1, 0]);
    let function = world.state.function(&name("env.shop")).unwrap();
    assert!(function.older.is_empty() && function.older_egress.is_empty());
    let version = function.version;
    let world = world.does(change("internet"));
    assert_eq!(world.state.function(&name("env.shop")).unwrap().version, version);
}

#[test]
fn tightening_egress_drains_old_replicas_even_if_new_replicas_fail() {
    for (before, after, left) in [("internet,lan", "internet", 0), ("internet", "internet,lan", 1)] {
        let world = bramble()
            .pi(1)
            .namespace("shop", with_egress(before, before))
            .deployed("env.shop")
            .settled()
            .does(change(after))
            .planned()
            .reported(Phase::Failing)
            .planned();
        assert_eq!(
            world.serving_versions("env.shop").len(),
            left,
            "{before} to {after}"
        );
    }
}
