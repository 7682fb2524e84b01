//! Tests that restrictions reach the nodes in every kind of namespace. The default namespace is a special case, because
//! it is not stored until an admin changes it.

use std::sync::Arc;

use api::{
    Cpu, Egress, Memory, Quota,
    access::shares::LOG_SHARE_LABEL,
    leader::sync::{DesiredReplica, FunctionRoute},
};

use crate::{
    AccessAction, FunctionAction, PlacementAction, Refusal,
    access::{namespaces::Namespace, shares::Resource},
    functions::secrets::SecretName,
    helpers::publish,
    leader::sync::desired,
    placement::routes::routes,
    sealed::Sealed,
    state::command::Expect,
    testing::{World, bramble, name, pi, put, refused},
};

/// The untouched default namespace, a new namespace and a pupil's namespace.
const NAMESPACES: [&str; 3] = ["openfaas-fn", "shop", "zoe"];

/// Returns a bramble with [`NAMESPACES`] and one node. Functions may not use the node's devices yet.
fn world() -> World {
    let world = bramble().node_with(1, 924, |facts| {
        facts.devices = "gpio,i2c".parse().unwrap();
    });
    world.namespace("shop", Namespace::default()).lesson(&["zoe"])
}

/// Returns [`world`] after an admin has changed `namespace`.
fn changed(namespace: &str, change: impl FnOnce(&mut Namespace)) -> World {
    let world = world();
    let mut settings = Arc::unwrap_or_clone(world.state.namespace(namespace).unwrap());
    change(&mut settings);
    world.does(AccessAction::ChangeNamespace {
        name: namespace.to_owned(),
        namespace: settings,
    })
}

/// Returns the replicas that the node is ordered to run.
fn ordered(world: &World) -> Vec<DesiredReplica> {
    desired(&world.state, pi(1)).into_values().collect()
}

#[test]
fn nodes_and_gateways_receive_function_limits_in_every_namespace() {
    type Predicate = fn(&DesiredReplica, &FunctionRoute) -> bool;
    let cases: [(&str, Predicate); 12] = [
        (r#""annotations":{"bramble.egress":"none"}"#, |replica, _| {
            replica.egress == "none".parse().ok()
        }),
        (r#""annotations":{"bramble.egress":"internet"}"#, |replica, _| {
            replica.egress == Some(Egress::INTERNET)
        }),
        (r#""annotations":{"com.openfaas.uid":"1000"}"#, |replica, _| {
            replica.spec.user() == Some(1000)
        }),
        (r#""limits":{"memory":"32Mi"}"#, |replica, _| {
            replica.spec.memory_limit() == Some(Memory::from_mib(32))
        }),
        (r#""limits":{"cpu":"100m"}"#, |replica, _| {
            replica.spec.cpu_limit() == Some(Cpu::from_millis(100))
        }),
        (r#""readOnlyRootFilesystem":true"#, |replica, _| {
            replica.spec.read_only_root
        }),
        (r#""labels":{"com.openfaas.scale.zero":"false"}"#, |replica, _| {
            replica.spec.idle_limit(None).is_none()
        }),
        (r#""labels":{"bramble.max-inflight":"2"}"#, |_, route| {
            route.limits.values().eq(&[2])
        }),
        (r#""envVars":{"max_inflight":"3"}"#, |_, route| {
            route.limits.values().eq(&[3])
        }),
        (r#""envVars":{"exec_timeout":"90s"}"#, |_, route| {
            route.limit_s == Some(90)
        }),
        (r#""labels":{"bramble.public":"false"}"#, |_, route| !route.public),
        (r#""labels":{"bramble.public":"true"}"#, |_, route| route.public),
    ];
    for namespace in NAMESPACES {
        for (fields, holds) in cases {
            let world = world().deployed(&format!("env.{namespace},{fields}")).settled();
            let replica = &ordered(&world)[0];
            let route = &routes(&world.state).functions[&replica.spec.name];
            assert!(
                holds(replica, route),
                "{namespace}, {fields}: {replica:?}, {route:?}"
            );
        }
    }
}

#[test]
fn scale_max_and_placement_constraints_apply_in_every_namespace() {
    for namespace in NAMESPACES {
        for (fields, expected) in [
            (r#""labels":{}"#, 3),
            (r#""labels":{"com.openfaas.scale.max":"2"}"#, 2),
            (r#""constraints":["node=another-pi"]"#, 0),
        ] {
            let function = format!("env.{namespace}");
            let world = world()
                .deployed(&format!("{function},{fields}"))
                .scaled(&function, 3);
            assert_eq!(ordered(&world.settled()).len(), expected, "{namespace}, {fields}");
        }
    }
}

#[test]
fn functions_get_only_requested_and_allowed_devices() {
    for namespace in NAMESPACES {
        let blink = format!(r#"blink.{namespace},"annotations":{{"bramble.devices":"gpio"}}"#);
        let world = world().deployed(&blink).settled();
        assert!(ordered(&world).is_empty(), "{namespace}");

        let world = world.allowed(1, "gpio,i2c").settled();
        let world = world.deployed(&format!("env.{namespace}")).settled();
        let devices: Vec<_> = ordered(&world)
            .iter()
            .map(|replica| replica.devices.to_string())
            .collect();
        assert_eq!(devices, ["gpio", ""], "{namespace}");
    }
}

#[test]
fn function_gets_only_listed_secrets_from_its_own_namespace() {
    let secret = |namespace: &str, name: &str| FunctionAction::PutSecret {
        name: SecretName::new(namespace, name),
        value: Sealed::default(),
        expect: Expect::Any,
    };
    for namespace in NAMESPACES {
        let others = NAMESPACES.into_iter().filter(|other| *other != namespace);
        let mut world = others.fold(world(), |world, other| world.does(secret(other, "api-key")));
        let function = format!(r#"env.{namespace},"secrets":["api-key"]"#);
        let refusal = refused(&mut world, put(&function, Expect::Any));
        assert_eq!(
            refusal,
            Refusal::NoSuchSecret(SecretName::new(namespace, "api-key"))
        );

        let world = world
            .does(secret(namespace, "api-key"))
            .does(secret(namespace, "unused"));
        let replica = &ordered(&world.deployed(&function).settled())[0];
        assert!(replica.secrets.keys().eq(["api-key"]), "{namespace}: {replica:?}");
    }
}

#[test]
fn quotas_apply_in_every_namespace() {
    let none = Quota::default();
    for namespace in NAMESPACES {
        for (quota, limits_replicas) in [
            (
                Quota {
                    functions: Some(1),
                    ..none
                },
                false,
            ),
            (
                Quota {
                    replicas: Some(1),
                    ..none
                },
                true,
            ),
            (
                Quota {
                    memory: Some(Memory::from_mib(100)),
                    ..none
                },
                true,
            ),
            (
                Quota {
                    cpu: Some(Cpu::from_millis(60)),
                    ..none
                },
                true,
            ),
        ] {
            let first = format!("one.{namespace}");
            let world = changed(namespace, |settings| settings.quota = quota);
            let deployment = world.state.adjust_for_quota(put(&first, Expect::Any));
            let mut world = world.does(deployment).settled();
            let limit = ordered(&world)[0].spec.memory_limit();
            assert_eq!(
                limit,
                quota.memory.map(|_| Memory::from_mib(128)),
                "{namespace}, {quota:?}"
            );

            let second = put(&format!("two.{namespace}"), Expect::Any);
            let scale = limits_replicas.then(|| PlacementAction::scale(name(&first), 2, "").into());
            for action in [second].into_iter().chain(scale) {
                let refusal = refused(&mut world, action);
                assert!(
                    matches!(refusal, Refusal::Quota(_)),
                    "{namespace}, {quota:?}: {refusal}"
                );
            }
        }
    }
}

#[test]
fn egress_settings_apply_in_every_kind_of_namespace() {
    let closed: Egress = "none".parse().unwrap();
    for namespace in NAMESPACES {
        let mut world = changed(namespace, |settings| {
            settings.egress = closed.clone();
            settings.egress_allowed = Egress::INTERNET;
        });
        let lan = format!(r#"env.{namespace},"annotations":{{"bramble.egress":"lan"}}"#);
        let refusal = refused(&mut world, put(&lan, Expect::Any));
        assert!(
            matches!(refusal, Refusal::Egress { .. }),
            "{namespace}: {refusal}"
        );

        let world = world.deployed(&format!("env.{namespace}")).settled();
        assert_eq!(ordered(&world)[0].egress.as_ref(), Some(&closed), "{namespace}");
    }
}

#[test]
fn mqtt_publishing_requires_an_allowed_topic_prefix() {
    for namespace in NAMESPACES {
        let may_publish = |world: &World, topic| publish::check(&world.state, namespace, topic).is_ok();
        assert!(!may_publish(&world(), "garden/pump"), "{namespace}");

        let world = changed(namespace, |settings| {
            settings.publish_prefixes = ["garden".to_owned()].into()
        });
        assert!(may_publish(&world, "garden/pump"), "{namespace}");
        assert!(!may_publish(&world, "house/door"), "{namespace}");
    }
}

#[test]
fn a_function_cannot_raise_its_log_share_in_any_namespace() {
    for namespace in NAMESPACES {
        let world = changed(namespace, |settings| {
            settings.shares = [(Resource::Logs, 4096)].into()
        });
        let function = format!(r#"env.{namespace},"labels":{{"{LOG_SHARE_LABEL}":"999999"}}"#);
        let replica = &ordered(&world.deployed(&function).settled())[0];
        assert_eq!(replica.spec.labels[LOG_SHARE_LABEL], "4096", "{namespace}");
    }
}
