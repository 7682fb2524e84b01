//! Messages written by a released version. The JSON file is copied from that release's golden files and never changes.
//! This module also has helpers that modify the messages as a newer version might.

#![allow(dead_code, reason = "every test file uses its own part")]

use std::collections::BTreeMap;

use api::encoding::versioned::{DecodeError, Versioned, decode, encode};
use serde_json::{Value, json};

/// Parses one release's JSON into its messages, by name.
pub(crate) fn messages(file: &str) -> BTreeMap<String, Value> {
    serde_json::from_str(file).unwrap()
}

/// Decodes a message and encodes it again.
pub(crate) fn read_back<T: Versioned>(message: &Value) -> Result<Value, DecodeError> {
    let value = decode::<T>(message.to_string().as_bytes())?;
    Ok(serde_json::from_slice(&encode(&value)).unwrap())
}

/// Returns values that no version recognises.
pub(crate) fn unknown_values() -> [Value; 2] {
    [
        json!("from-the-future"),
        json!({"from_the_future": {"height": 7}}),
    ]
}

/// Returns JSON pointers to all objects and arrays in `json`.
pub(crate) fn containers(json: &Value) -> Vec<String> {
    let parts: Vec<(String, &Value)> = match json {
        Value::Object(fields) => fields
            .iter()
            .map(|(name, value)| (name.replace('~', "~0").replace('/', "~1"), value))
            .collect(),
        Value::Array(items) => items
            .iter()
            .enumerate()
            .map(|(index, item)| (index.to_string(), item))
            .collect(),
        _ => return Vec::new(),
    };
    let nested = parts.into_iter().flat_map(|(name, part)| {
        let inner = containers(part).into_iter();
        inner.map(move |pointer| format!("/{name}{pointer}"))
    });
    std::iter::once(String::new()).chain(nested).collect()
}

/// If `container` is an object, adds an unknown field. If it is a list, adds an item of an unexpected type.
pub(crate) fn add_unknown(container: &mut Value) {
    let [text, object] = unknown_values();
    match container {
        Value::Object(fields) => _ = fields.insert("from_the_future".to_owned(), object),
        Value::Array(items) if items.iter().any(Value::is_object) => items.push(text),
        Value::Array(items) => items.push(object),
        _ => panic!("neither an object nor a list"),
    }
}
