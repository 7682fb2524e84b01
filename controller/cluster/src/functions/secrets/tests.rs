use crate::{
    Action, FunctionAction, NodeAction, Outcome, Refusal, State,
    functions::secrets::SecretName,
    sealed::Sealed,
    state::command::Expect,
    testing::{bramble, name, pi, spec},
};

fn put_secret(name: &str, expect: Expect) -> Action {
    Action::Function(FunctionAction::PutSecret {
        name: SecretName::new("openfaas-fn", name),
        value: Sealed("sealed".to_owned()),
        expect,
    })
}

#[test]
fn nodes_are_notified_when_a_required_secret_changes() {
    let deployed = r#"env,"secrets":["api-key"]"#;
    let mut world = bramble().nodes(2);
    let put = |expect| {
        Action::Function(FunctionAction::PutFunction {
            spec: spec(deployed),
            expect,
        })
    };
    let missing = SecretName::new("openfaas-fn", "api-key");
    assert_eq!(
        world.apply(put(Expect::Absent)),
        Outcome::Refused(Refusal::NoSuchSecret(missing.clone()))
    );
    assert!(
        world
            .apply(put_secret("api-key", Expect::Absent))
            .into_result()
            .is_ok()
    );
    assert_eq!(
        world.apply(put_secret("api-key", Expect::Absent)),
        Outcome::Refused(Refusal::SecretExists(missing.clone()))
    );
    assert!(world.apply(put(Expect::Absent)).into_result().is_ok());
    let mut world = world.settled();
    let (id, replica) = world.state.replicas().first_key_value().unwrap();
    let (id, home, version) = (*id, replica.node, world.state.secret(&missing).unwrap().version);
    let versions = |state: &State| crate::leader::sync::desired(state, home)[&id].secrets.clone();
    assert_eq!(versions(&world.state), [("api-key".to_owned(), version)].into());
    assert_eq!(
        crate::functions::secrets::granted(&world.state, home, &name("env")),
        std::slice::from_ref(&missing)
    );
    let other = if home == pi(1) { pi(2) } else { pi(1) };
    assert_eq!(
        crate::functions::secrets::granted(&world.state, other, &name("env")),
        []
    );

    let before = world.state.generation(home);
    assert!(
        world
            .apply(put_secret("api-key", Expect::Present))
            .into_result()
            .is_ok()
    );
    assert!(world.state.generation(home) > before, "the node must be notified");
    assert!(versions(&world.state)["api-key"] > version);
    let before = world.state.generation(home);
    assert!(
        world
            .apply(put_secret("other", Expect::Any))
            .into_result()
            .is_ok()
    );
    assert_eq!(
        world.state.generation(home),
        before,
        "the node does not use this secret"
    );
    let removed = world.apply(FunctionAction::RemoveSecret {
        name: missing.clone(),
    });
    assert!(removed.into_result().is_ok());
    assert_eq!(versions(&world.state), [].into());
    assert_eq!(
        world.apply(FunctionAction::RemoveSecret {
            name: missing.clone()
        }),
        Outcome::Refused(Refusal::NoSuchSecret(missing))
    );
}

#[test]
fn encryption_key_can_be_shared_but_not_replaced() {
    let mut world = bramble().nodes(2);
    let put = |number, id: &str| {
        Action::Function(FunctionAction::PutKey {
            node: pi(number),
            id: id.to_owned(),
            key: Sealed("closed".to_owned()),
        })
    };
    assert!(world.apply(put(1, "a")).into_result().is_ok());
    assert!(world.apply(put(2, "a")).into_result().is_ok());
    assert_eq!(world.state.keyring().keys.len(), 2);
    assert_eq!(world.apply(put(2, "b")), Outcome::Refused(Refusal::AnotherKey));
}

#[test]
fn last_copy_of_the_encryption_key_is_never_deleted() {
    let key = |node: u128| {
        Action::Function(FunctionAction::PutKey {
            node: pi(node),
            id: "one".to_owned(),
            key: Sealed("c2VhbGVk".to_owned()),
        })
    };
    let mut world = bramble()
        .node_with(1, 1024, |_| {})
        .node_with(2, 1024, |_| {})
        .does(key(1))
        .does(key(2));
    world = world.does(NodeAction::RemoveNode { id: pi(1) });
    assert_eq!(world.state.keyring().keys.len(), 1);
    world = world.does(NodeAction::RemoveNode { id: pi(2) });
    assert_eq!(world.state.keyring().keys.len(), 1);
    let other = FunctionAction::PutKey {
        node: pi(3),
        id: "two".to_owned(),
        key: Sealed("c2VhbGVk".to_owned()),
    };
    assert_eq!(
        world.apply(other),
        Outcome::Refused(Refusal::AnotherKey),
        "secrets are not lost to a new key"
    );
}
