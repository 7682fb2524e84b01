//! Checks that messages containing values from a newer version can be read without losing anything else.
//!
//! Replicated data is read strictly, and is tested in `cluster/tests/cluster/newer.rs`.

use api::{
    encoding::versioned::DecodeError,
    functions::{
        images::{Cleaned, CredentialsResponse, Loaded, UsedImages},
        logs::LogsRequest,
        secrets::{KeyRequest, KeyResponse, SecretsRequest, SecretsResponse},
    },
    leader::sync::{SyncRequest, SyncResponse},
    nodes::join::Announcement,
};
use serde_json::{Value, json};

use crate::released::{add_unknown, containers, messages, read_back, unknown_values};

const RELEASED: &str = include_str!("../released/4e2c220.json");

/// The places where an unknown value may appear, and the default that replaces it. `None` removes the field.
const EXTENSIBLE_ENUMS: [(&str, &str, Option<&str>); 12] = [
    ("announcement", "/standing/member/role", Some("node")),
    ("loaded-images", "/images/team~1hello:1/brought", None),
    (
        "sync-answer-orders",
        "/orders/desired/r3/image/source",
        Some("registry"),
    ),
    (
        "sync-answer-orders",
        "/orders/light/replicas/0/glow",
        Some("asleep"),
    ),
    ("sync-answer-orders", "/orders/light/says", Some("joined")),
    ("sync-request", "/facts/engine", Some("docker")),
    ("sync-request", "/holdings/images/0/brought", None),
    ("sync-request", "/replicas/r3/phase", Some("starting")),
    ("sync-request", "/strangers/0/wanted", Some("in")),
    ("sync-request", "/vitals/problems/0/light", None),
    ("sync-request", "/vitals/problems/0/severity", Some("warning")),
    ("sync-request", "/vitals/sensors/card/kind", Some("disk")),
];

/// The names of enum variants. An object with one of these as its only key is not a struct, so it cannot gain fields.
const VARIANTS: [&str; 5] = ["candidate", "leader", "member", "not_leader", "orders"];

fn read(name: &str, message: &Value) -> Result<Value, DecodeError> {
    match name {
        "announcement" | "announcement-candidate" => read_back::<Announcement>(message),
        "cleaned-images" => read_back::<Cleaned>(message),
        "credentials-answer" => read_back::<CredentialsResponse>(message),
        "key-answer" => read_back::<KeyResponse>(message),
        "key-request" => read_back::<KeyRequest>(message),
        "loaded-images" => read_back::<Loaded>(message),
        "logs-request" => read_back::<LogsRequest>(message),
        "secrets-answer" => read_back::<SecretsResponse>(message),
        "secrets-request" => read_back::<SecretsRequest>(message),
        "used-images" => read_back::<UsedImages>(message),
        _ if name.starts_with("sync-answer") => read_back::<SyncResponse>(message),
        _ if name.starts_with("sync-request") => read_back::<SyncRequest>(message),
        _ => panic!("unknown message type: {name}"),
    }
}

#[test]
fn released_messages_round_trip() {
    for (name, message) in messages(RELEASED) {
        assert_eq!(read(&name, &message).unwrap(), message, "{name}");
    }
}

#[test]
fn unknown_fields_items_and_entries_change_nothing() {
    for (name, message) in messages(RELEASED) {
        let mut newer = message.clone();
        for pointer in containers(&message) {
            let container = newer.pointer_mut(&pointer).unwrap();
            let is_variant = container.as_object().is_some_and(|object| {
                object.len() == 1 && object.keys().all(|key| VARIANTS.contains(&key.as_str()))
            });
            if !is_variant {
                add_unknown(container);
            }
        }
        assert_ne!(newer, message);
        let found = read(&name, &newer)
            .unwrap_or_else(|error| panic!("{name}: {error}: {:?}", std::error::Error::source(&error)));
        assert_eq!(found, message, "{name}");
    }
}

#[test]
fn unknown_value_becomes_the_default_and_the_rest_is_preserved() {
    let messages = messages(RELEASED);
    for (name, pointer, fallback) in EXTENSIBLE_ENUMS {
        let mut expected = messages[name]["body"].clone();
        let (container, field) = pointer.rsplit_once('/').unwrap();
        let fields = expected.pointer_mut(container).unwrap().as_object_mut().unwrap();
        match fallback {
            Some(known) => fields[field] = json!(known),
            None => _ = fields.remove(field).unwrap(),
        }
        for unknown in unknown_values() {
            let mut newer = messages[name].clone();
            *newer["body"].pointer_mut(pointer).unwrap() = unknown;
            let found = read(name, &newer).unwrap_or_else(|error| panic!("{name}{pointer}: {error}"));
            assert_eq!(found["body"], expected, "{name}{pointer}");
        }
    }
}
