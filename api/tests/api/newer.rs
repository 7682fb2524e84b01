//! Checks that unknown values from a newer version do not prevent the rest of a message from being read.
//!
//! Replicated data is read strictly, and is tested in `controller/cluster/tests/cluster/newer.rs`.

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

/// The enum fields that may hold an unknown value, as message name, JSON pointer and expected default. `None` means
/// that the field is dropped.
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

/// The names of enum variants. A JSON object whose only key is one of these names encodes an enum, so the tests must
/// not add fields to it.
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
fn messages_from_a_released_version_round_trip() {
    for (name, message) in messages(RELEASED) {
        assert_eq!(read(&name, &message).unwrap(), message, "{name}");
    }
}

#[test]
fn unknown_parts_of_a_message_are_ignored() {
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
fn unknown_enum_variant_falls_back_to_the_default() {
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
