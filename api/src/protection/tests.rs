use serde_json::{Value, json};

use super::*;
use crate::{FunctionSpec, SessionId, Timestamp, functions::spec::SpecError};

fn door(annotations: &Value) -> Result<FunctionSpec, SpecError> {
    let deployment = json!({"service": "door", "image": "door", "annotations": annotations});
    FunctionSpec::check(&serde_json::from_value(deployment).unwrap(), "home")
}

fn status(spec: &FunctionSpec, caller: Option<&Identity>, address: &str) -> u16 {
    let result = spec
        .call_policy(false)
        .unwrap()
        .check(&spec.name, caller, address.parse().ok());
    result.map_or_else(|denial| denial.status(), |_| 200)
}

fn function(name: &str) -> Identity {
    Identity::function(&name.parse().unwrap())
}

fn deployer(namespace: &str) -> Identity {
    Identity {
        owns: [namespace.to_owned()].into(),
        ..Identity::user("dana")
    }
}

#[test]
fn only_owners_and_listed_callers_have_access() {
    let spec =
        door(&json!({ALLOW: "user:anna, token:ben/Tür 1\nfunction:button,function:pump.garden"})).unwrap();
    let token = |user, name| Identity::user(user).with_token(name, [].into());
    let limited =
        |user: Identity, function: &str| user.with_token("limited", [function.parse().unwrap()].into());
    let allowed = [
        deployer("home"),
        Identity::user("anna"),
        token("anna", "any"),
        token("ben", "Tür 1"),
        function("button.home"),
        function("pump.garden"),
        function("door.home"),
        limited(deployer("home"), "door.home"),
    ];
    let refused = [
        deployer("garden"),
        Identity::user("ben"),
        token("ben", "other"),
        token("cleo", "Tür 1"),
        function("button"),
        function("other.home"),
        limited(deployer("home"), "door"),
        limited(Identity::user("cleo"), "door.home"),
    ];
    for (callers, expected) in [(allowed, 200), (refused, 403)] {
        for caller in callers {
            assert_eq!(status(&spec, Some(&caller), "10.0.0.1"), expected, "{caller:?}");
        }
    }
    assert_eq!(status(&spec, None, "10.0.0.1"), 401);
}

#[test]
fn calls_can_be_restricted_by_ip_address() {
    let spec = door(&json!({ALLOW_FROM: "10.0.0.0/24, fd00::/8"})).unwrap();
    for (address, expected) in [
        ("10.0.0.9", 200),
        ("::ffff:10.0.0.9", 200),
        ("fd00::1", 200),
        ("10.0.1.9", 403),
        ("a callback", 403),
    ] {
        assert_eq!(status(&spec, None, address), expected, "{address}");
    }
    let portal = |user| Identity {
        is_portal: true,
        ..user
    };
    for (caller, expected) in [
        (deployer("home"), 403),
        (portal(deployer("home")), 200),
        (portal(deployer("garden")), 403),
        (function("door.home"), 200),
        (function("other.home"), 403),
    ] {
        assert_eq!(status(&spec, Some(&caller), "10.0.1.9"), expected, "{caller:?}");
    }
}

#[test]
fn invalid_access_rules_never_grant_access() {
    for (key, value) in [
        (AUTH, "true"),
        (AUTH, ""),
        (ALLOW, "anna"),
        (ALLOW, "token:ci"),
        (ALLOW, "user:a user:b"),
        (ALLOW_FROM, ""),
        (ALLOW_FROM, "10.0.0.0/33"),
    ] {
        assert!(door(&json!({key: value})).is_err(), "{key}: {value}");
        let mut stored = door(&json!({})).unwrap();
        assert_eq!(stored.call_policy(false), None);
        stored.annotations.insert(key.to_owned(), value.to_owned());
        assert_ne!(status(&stored, None, "10.0.0.1"), 200, "{key}: {value}");
    }
}

#[test]
fn anonymous_queued_call_is_rejected_once_auth_is_required() {
    let policy = door(&json!({})).unwrap().call_policy(true).unwrap();
    assert!(policy.check_admitted(None).is_err() && policy.check_admitted(Some(ANONYMOUS)).is_err());
    assert_eq!(policy.check_admitted(Some("trigger:mqtt")), Ok("trigger:mqtt"));
}

#[test]
fn gateways_accept_a_token_only_while_it_is_valid() {
    let text = crate::access::tokens::token(&"x".repeat(43));
    assert_eq!(
        token_in(format!("bearer  {text}").as_bytes()),
        Some(SessionId::from_token(&text))
    );
    assert_eq!(token_in(b"Bearer other"), None);
    let at = Timestamp::from_millis;
    let token = KnownToken {
        identity: Identity::user("anna"),
        validity: Some((at(10), at(20))),
    };
    assert_eq!(
        [9, 10, 19, 20].map(|now| token.identify(|| at(now)).is_ok()),
        [false, true, true, false]
    );
}

#[test]
fn stray_rule_is_accepted_only_unchanged_in_an_edit() {
    let stored = door(&json!({"bramble.allow_from": "10.9.9.9"})).unwrap();
    assert!(stored.check_stray_rules(None).is_err());
    assert_eq!(stored.ignored_settings().len(), 1);
    for (annotations, is_accepted) in [
        (json!({"bramble.allow_from": "10.9.9.9", "colour": "red"}), true),
        (json!({"bramble.allow_from": "10.9.9.8"}), false),
    ] {
        let edited = door(&annotations).unwrap();
        assert_eq!(edited.check_stray_rules(Some(&stored)).is_ok(), is_accepted);
    }
}

#[test]
fn repeated_rule_does_not_block_a_revocation() {
    let stored = door(&json!({ALLOW: "user:ben", "bramble.alow": "user:ben"})).unwrap();
    let edited = door(&json!({ALLOW: "user:anna", "bramble.alow": "user:ben"})).unwrap();
    assert_eq!(edited.check_stray_rules(Some(&stored)), Ok(()));
}
