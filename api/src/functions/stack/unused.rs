//! Finds the keys of a stack file that have no effect.

use std::collections::BTreeMap;

use serde::{Deserialize, de::IgnoredAny};

use crate::{Message, encoding::yaml, message, suggest::nearest};

const TOP_KEYS: [&str; 4] = ["configuration", "functions", "provider", "version"];
const PROVIDER_KEYS: [&str; 2] = ["gateway", "name"];
const CONFIGURATION_KEYS: [&str; 2] = ["copy", "templates"];
const RESOURCE_KEYS: [&str; 2] = ["cpu", "memory"];
const FUNCTION_KEYS: [&str; 19] = [
    "annotations",
    "build_args",
    "build_options",
    "build_secrets",
    "constraints",
    "environment",
    "environment_file",
    "fprocess",
    "handler",
    "image",
    "labels",
    "lang",
    "limits",
    "namespace",
    "platforms",
    "readonly_root_filesystem",
    "requests",
    "secrets",
    "skip_build",
];

type Keys = BTreeMap<String, IgnoredAny>;

#[derive(Deserialize)]
struct Sections<F> {
    #[serde(alias = "Provider")]
    provider: Option<Keys>,
    #[serde(alias = "Configuration")]
    configuration: Option<Keys>,
    #[serde(alias = "Functions")]
    functions: Option<BTreeMap<String, Option<F>>>,
}

#[derive(Deserialize)]
struct Resources {
    #[serde(alias = "Limits")]
    limits: Option<Keys>,
    #[serde(alias = "Requests")]
    requests: Option<Keys>,
}

/// Returns a warning for each key in a stack file that has no effect.
pub fn unused_keys(text: &str) -> Vec<Message> {
    let mut notes = Vec::new();
    // Unknown top-level keys may hold YAML anchors, so report only those that look like typos.
    let top: Keys = yaml::read(text).unwrap_or_default();
    notes.extend(unknown(&top, &TOP_KEYS).filter_map(|key| typo(key, &TOP_KEYS)));
    let mut check = |place: &str, keys: Option<Keys>, known: &[&str]| {
        let keys = keys.unwrap_or_default();
        notes.extend(unknown(&keys, known).map(|key| {
            message!(
                "stack.in-section",
                "{place}: {note}",
                place,
                note = note(key, known)
            )
        }));
    };
    if let Ok(sections) = yaml::read::<Sections<Keys>>(text) {
        check("provider", sections.provider, &PROVIDER_KEYS);
        check("configuration", sections.configuration, &CONFIGURATION_KEYS);
        for (name, keys) in sections.functions.unwrap_or_default() {
            check(&format!("functions.{name}"), keys, &FUNCTION_KEYS);
        }
    }
    let functions = yaml::read::<Sections<Resources>>(text).map(|sections| sections.functions);
    for (name, resources) in functions.ok().flatten().unwrap_or_default() {
        if let Some(Resources { limits, requests }) = resources {
            check(&format!("functions.{name}.limits"), limits, &RESOURCE_KEYS);
            check(&format!("functions.{name}.requests"), requests, &RESOURCE_KEYS);
        }
    }
    notes
}

/// Returns the keys that are neither `known` nor extensions (`x-…`). Single-word keys may be capitalised.
fn unknown<'a>(keys: &'a Keys, known: &'a [&str]) -> impl Iterator<Item = &'a str> {
    let is_match = |key: &str, known: &str| {
        key == known || !known.contains('_') && key.eq_ignore_ascii_case(known) && key[1..] == known[1..]
    };
    let keys = keys.keys().map(String::as_str);
    keys.filter(move |key| !key.starts_with("x-") && !known.iter().any(|known| is_match(key, known)))
}

fn note(key: &str, known: &[&str]) -> Message {
    match key {
        "copy" => message!(
            "stack.misplaced-copy",
            "`copy` has no effect here: move it to `configuration`"
        ),
        // Do not report `name` as a typo for `namespace`.
        "name" => unsupported(key),
        _ => typo(key, known).unwrap_or_else(|| unsupported(key)),
    }
}

fn unsupported(key: &str) -> Message {
    message!(
        "stack.unsupported-key",
        "`{key}` is not supported and has no effect",
        key
    )
}

fn typo(setting: &str, known: &[&str]) -> Option<Message> {
    let known: Vec<String> = known.iter().map(|key| (*key).to_owned()).collect();
    let meant = nearest(&setting.to_lowercase(), &known)?;
    Some(message!(
        "stack.misspelt-key",
        "unknown key `{key}` is ignored; did you mean `{meant}`?",
        key = setting,
        meant
    ))
}
