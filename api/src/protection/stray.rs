//! Recognises access rules that have no effect, because their keys are misspelt or in the wrong place.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{ALLOW, ALLOW_FROM, ANNOTATIONS, AUTH, REQUIRED, grant, items};
use crate::{Message, ToMessage, access::namespaces::Network, message};

/// The spellings of each key without separators, with the number of typos that leaves no doubt about the intent.
const SPELLINGS: [(&str, &str, usize); 12] = [
    (ALLOW_FROM, "brambleallowfrom", 2),
    (ALLOW_FROM, "brambleallowedfrom", 1),
    (ALLOW_FROM, "brambleallowips", 1),
    (ALLOW, "brambleallow", 1),
    (ALLOW, "brambleallowed", 1),
    (ALLOW, "brambleallowlist", 1),
    (AUTH, "brambleauth", 1),
    (AUTH, "brambleauthrequired", 2),
    (AUTH, "bramblerequireauth", 2),
    (AUTH, "brambleauthenticate", 1),
    (AUTH, "brambleauthentication", 2),
    (AUTH, "brambleauthorization", 2),
];

/// Words that people add by analogy with other keys, as in `com.bramble.auth` or `bramble.io/auth`.
const FILLERS: [&str; 7] = ["annotations", "com", "dev", "io", "openfaas", "org", "x"];

/// The length above which a key cannot be a misspelling.
const MAX_KEY_BYTES: usize = 64;

/// A setting that looks like an access rule, but has no effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StrayRule {
    /// The path of the section that holds the key, which is empty at the top level.
    place: String,
    key: String,
    value: String,
    meant: &'static str,
}

impl StrayRule {
    /// Returns the stray rules in a function's settings. A mere repetition of a rule that is in force does not count.
    pub fn in_settings(
        annotations: &BTreeMap<String, String>,
        labels: &BTreeMap<String, String>,
        env: &BTreeMap<String, String>,
    ) -> Vec<Self> {
        let mut found = Vec::new();
        for (place, settings) in [
            ("annotations", annotations),
            ("labels", labels),
            ("environment", env),
        ] {
            let rules = settings
                .iter()
                .filter_map(|(key, value)| Self::recognise(place, key, value));
            found.extend(rules.filter(|rule| annotations.get(rule.meant) != Some(&rule.value)));
        }
        found
    }

    /// Searches the entry `key` of the section `place`, at any depth. No rule has an effect in that entry.
    pub fn in_entry(place: &str, key: &str, value: &Value) -> Option<Self> {
        let path = if place.is_empty() {
            key.to_owned()
        } else {
            format!("{place}.{key}")
        };
        Self::recognise(place, key, &text(value)).or_else(|| match value {
            Value::Object(entries) => entries.iter().find_map(|(inner, value)| {
                if key.eq_ignore_ascii_case("bramble") {
                    Self::in_entry(place, &format!("{key}.{inner}"), value)
                } else {
                    Self::in_entry(&path, inner, value)
                }
            }),
            Value::Array(list) => list.iter().find_map(|item| match item.as_str() {
                Some(pair) => pair
                    .split_once('=')
                    .and_then(|(key, value)| Self::recognise(&path, key, value)),
                None => Self::in_entry(place, key, item),
            }),
            _ => None,
        })
    }

    /// Returns the key as the user wrote it.
    pub fn key(&self) -> &str {
        &self.key
    }

    fn recognise(place: &str, key: &str, value: &str) -> Option<Self> {
        let name = key
            .split('=')
            .next()
            .filter(|name| name.len() <= MAX_KEY_BYTES)?
            .to_lowercase();
        let words = name.split(|letter: char| !letter.is_alphanumeric());
        let letters: String = words.filter(|word| !FILLERS.contains(word)).collect();
        let is_near = |spelling: &str, typos: usize| {
            letters.chars().count().abs_diff(spelling.len()) <= typos
                && strsim::osa_distance(&letters, spelling) <= typos
        };
        // A program may have its own use for a variable such as BRAMBLE_AUTH, so its name alone proves nothing.
        let is_setting = key.contains('.')
            || matches!(place, "annotations" | "labels")
            || ["true", "yes"]
                .iter()
                .any(|word| value.eq_ignore_ascii_case(word));
        let by_name = SPELLINGS
            .iter()
            .find(|(_, spelling, typos)| is_setting && is_near(spelling, *typos));
        let meant = by_name.map(|(meant, ..)| *meant).or_else(|| {
            // A looser resemblance is enough if the value is a valid rule.
            let meant = ANNOTATIONS.into_iter().find(|key| is_value_of(key, value))?;
            let mut spellings = SPELLINGS
                .iter()
                .filter(|(key, ..)| (*key == AUTH) == (meant == AUTH));
            spellings
                .any(|(_, spelling, typos)| letters.starts_with(spelling) || is_near(spelling, typos + 1))
                .then_some(meant)
        })?;
        Some(Self {
            place: place.to_owned(),
            key: key.to_owned(),
            value: value.to_owned(),
            meant,
        })
    }
}

impl ToMessage for StrayRule {
    fn message(&self) -> Message {
        let (place, key, meant) = (self.place.as_str(), self.key.as_str(), self.meant);
        if place.is_empty() {
            message!(
                "protection.stray-at-top",
                "`{key}` at the top level does not restrict who can call: set `{meant}` in the function's annotations instead",
                key,
                meant
            )
        } else {
            message!(
                "protection.stray",
                "`{key}` in `{place}` does not restrict who can call: set `{meant}` in the function's annotations instead",
                key,
                place,
                meant
            )
        }
    }
}

/// Whether `value` is a rule for the annotation `key`.
fn is_value_of(key: &str, value: &str) -> bool {
    items(value).next().is_some_and(|item| match key {
        AUTH => item.eq_ignore_ascii_case(REQUIRED),
        ALLOW => grant(item, "").is_some(),
        _ => item.parse::<Network>().is_ok(),
    })
}

/// Returns the text of a string or a boolean, or of a list's first item.
fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Bool(switch) => switch.to_string(),
        Value::Array(list) => list.first().map(text).unwrap_or_default(),
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misspelt_access_keys_are_told_apart_from_other_keys() {
        for (key, value, meant) in [
            ("Bramble.Auth", "on", Some(AUTH)),
            ("bramble.auth ", "", Some(AUTH)),
            ("bramble/atuh", "1", Some(AUTH)),
            ("brambel.auht", "required", Some(AUTH)),
            ("com.bramble.auth", "x", Some(AUTH)),
            ("bramble.authorisation", "x", Some(AUTH)),
            ("bramble.alow", "anna", Some(ALLOW)),
            ("bramble.allow=user:anna", "", Some(ALLOW)),
            ("bramble.allow-users", "user:anna", Some(ALLOW)),
            ("bramble.allow_from", "lan", Some(ALLOW_FROM)),
            ("bramle.allowForm", "lan", Some(ALLOW_FROM)),
            ("bramble.allowed-networks", "10.0.0.0/8", Some(ALLOW_FROM)),
            ("bramble.author", "user:anna", None),
            ("bramble.path", "/", None),
            ("bramble.allow-origin", "*", None),
            ("bramble.egress", "10.0.0.0/8", None),
            ("bramble.task", "true", None),
            ("com.example.auth", "required", None),
            ("auth", "required", None),
        ] {
            let found = StrayRule::recognise("annotations", key, value);
            assert_eq!(found.map(|rule| rule.meant), meant, "{key}");
        }
    }

    #[test]
    fn labels_and_variables_are_stray_unless_they_have_another_purpose() {
        let one = |key: &str, value: &str| BTreeMap::from([(key.to_owned(), value.to_owned())]);
        let (none, auth) = (BTreeMap::new(), one(AUTH, REQUIRED));
        for (annotations, labels, env, expected) in [
            (&none, &auth, &auth, 2),
            (&auth, &auth, &none, 0),
            (&auth, &one(ALLOW_FROM, "10.9.9.9"), &none, 1),
            (&none, &none, &one("BRAMBLE_AUTH", "required"), 1),
            (&none, &none, &one("BRAMBLE_AUTH", "user:password"), 0),
        ] {
            let found = StrayRule::in_settings(annotations, labels, env);
            assert_eq!(found.len(), expected, "{labels:?} {env:?}");
        }
    }
}
