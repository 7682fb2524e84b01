//! Validates the labels and annotations that control scaling, sleep, access, queued calls and the user id, so that
//! typos do not go unnoticed.

use std::collections::BTreeMap;

use text::duration;

use super::{MAX_INFLIGHT, MAX_REPLICAS, SpecError, USER, ZERO_DURATION};
use crate::{
    Message, ToMessage,
    access::namespaces,
    functions::health_check,
    gateway::PUBLIC,
    message,
    nodes::devices,
    protection,
    queue::{events, runs, schedule::MISSED_RUNS},
    suggest::nearest,
};

/// The expected format of a setting.
#[derive(Clone, Copy, Debug)]
enum Format {
    Replicas,
    Amount,
    Count,
    Duration,
    /// A duration greater than zero.
    Period,
    Boolean,
    Statuses,
    MissedRuns,
    Required,
    Callers,
    Networks,
}

const LABELS: [(&str, Format); 10] = [
    ("com.openfaas.scale.min", Format::Replicas),
    ("com.openfaas.scale.max", Format::Replicas),
    ("com.openfaas.scale.target", Format::Amount),
    ("com.openfaas.scale.target-proportion", Format::Amount),
    ("com.openfaas.scale.factor", Format::Amount),
    ("com.openfaas.scale.down.window", Format::Duration),
    ("com.openfaas.scale.zero", Format::Boolean),
    (ZERO_DURATION, Format::Period),
    (MAX_INFLIGHT, Format::Count),
    (PUBLIC, Format::Boolean),
];

const ANNOTATIONS: [(&str, Format); 9] = [
    (super::TASK, Format::Boolean),
    (MISSED_RUNS, Format::MissedRuns),
    (runs::OVERLAP, Format::Boolean),
    (USER, Format::Count),
    (health_check::ANNOTATION, Format::Boolean),
    ("com.openfaas.retry.attempts", Format::Count),
    ("com.openfaas.retry.codes", Format::Statuses),
    ("com.openfaas.retry.min_wait", Format::Duration),
    ("com.openfaas.retry.max_wait", Format::Duration),
];

/// The annotations that restrict who may call a function.
const PROTECTION: [(&str, Format); 3] = [
    (protection::AUTH, Format::Required),
    (protection::ALLOW, Format::Callers),
    (protection::ALLOW_FROM, Format::Networks),
];

/// The prefix of Bramble's own labels and annotations.
const OWN_PREFIX: &str = "bramble.";

impl Format {
    fn accepts(self, text: &str) -> bool {
        let text = text.trim();
        match self {
            Self::Replicas => text.parse::<u32>().is_ok_and(|number| number <= MAX_REPLICAS),
            Self::Amount => text
                .parse::<f64>()
                .is_ok_and(|number| number.is_finite() && number >= 0.0),
            Self::Count => text.parse::<u32>().is_ok(),
            Self::Required => text == protection::REQUIRED,
            Self::Callers => protection::items(text).all(|item| protection::grant(item, "").is_some()),
            Self::Networks => {
                protection::items(text).next().is_some()
                    && protection::items(text).all(|item| item.parse::<namespaces::Network>().is_ok())
            }
            Self::Duration => duration::parse(text).is_some(),
            Self::Period => duration::parse(text).is_some_and(|period| !period.is_zero()),
            Self::Boolean => ["true", "false"]
                .iter()
                .any(|word| text.eq_ignore_ascii_case(word)),
            Self::MissedRuns => ["once", "skip", ""].contains(&text),
            Self::Statuses => text.split(',').all(|code| {
                code.trim()
                    .parse::<u16>()
                    .is_ok_and(|code| (100..600).contains(&code))
            }),
        }
    }

    fn description(self) -> Message {
        match self {
            Self::Replicas => message!(
                "spec.expected-replicas",
                "a number from 0 to {limit}",
                limit = MAX_REPLICAS
            ),
            Self::Required => message!(
                "spec.expected-required",
                "`required`, or `optional` for a function that anyone can call"
            ),
            Self::Callers => message!(
                "spec.expected-callers",
                "a comma-separated list such as user:anna, token:anna/doorbell, function:button"
            ),
            Self::Networks => message!(
                "spec.expected-networks",
                "a comma-separated list of addresses and networks, such as 192.168.1.20, 10.0.0.0/24"
            ),
            Self::Amount => message!("spec.expected-amount", "a number such as 50 or 0.9"),
            Self::Count => message!("spec.expected-count", "a number such as 3"),
            Self::Duration | Self::Period => {
                message!("spec.expected-duration", "a duration such as 15m or 1h30m")
            }
            Self::MissedRuns => message!("spec.expected-missed-runs", "once or skip"),
            Self::Boolean => message!("spec.expected-switch", "true or false"),
            Self::Statuses => message!(
                "spec.expected-statuses",
                "a comma-separated list of HTTP status codes, such as 500,502"
            ),
        }
    }
}

/// Validates all known labels and annotations.
///
/// # Errors
/// Returns the first invalid one.
pub(super) fn check(
    labels: &BTreeMap<String, String>,
    annotations: &BTreeMap<String, String>,
) -> Result<(), SpecError> {
    if let Some((key, text, expected)) = first_invalid(&LABELS, labels) {
        return Err(SpecError::Label { key, text, expected });
    }
    if let Some((key, text, expected)) =
        first_invalid(&ANNOTATIONS, annotations).or_else(|| first_invalid(&PROTECTION, annotations))
    {
        return Err(SpecError::Annotation { key, text, expected });
    }
    Ok(())
}

/// Returns the key, the value and the expected format of the first invalid setting.
fn first_invalid(
    formats: &[(&str, Format)],
    values: &BTreeMap<String, String>,
) -> Option<(String, String, Box<Message>)> {
    formats.iter().find_map(|(key, expected)| {
        let text = values.get(*key).filter(|text| !expected.accepts(text))?;
        Some(((*key).to_owned(), text.clone(), Box::new(expected.description())))
    })
}

/// Returns a warning for each unknown `bramble.*` key, and for each label that should be an annotation or vice versa.
/// These mistakes do not stop a deployment. The `stray` access rules come first.
pub(super) fn ignored(
    labels: &BTreeMap<String, String>,
    annotations: &BTreeMap<String, String>,
    stray: &[protection::StrayRule],
) -> Vec<Message> {
    let label_keys = LABELS.iter().map(|(key, _)| *key);
    let label_keys: Vec<_> = label_keys.chain(["com.openfaas.scale.type"]).collect();
    let annotation_keys = ANNOTATIONS.iter().chain(&PROTECTION).map(|(key, _)| *key);
    let annotation_keys: Vec<_> = annotation_keys
        .chain([devices::ANNOTATION, events::ANNOTATION, namespaces::ANNOTATION])
        .collect();
    let known = [label_keys.as_slice(), &annotation_keys].concat();

    let mut warnings: Vec<_> = stray.iter().map(|rule| rule.message().sentence()).collect();
    for key in labels.keys().chain(annotations.keys()).map(String::as_str) {
        if stray.iter().any(|rule| rule.key() == key) {
            continue;
        }
        if annotation_keys.contains(&key) && !annotations.contains_key(key) {
            warnings.push(message!(
                "spec.label-is-annotation",
                "The label {key} has no effect: set it as an annotation instead.",
                key
            ));
        } else if label_keys.contains(&key) && !labels.contains_key(key) {
            warnings.push(message!(
                "spec.annotation-is-label",
                "The annotation {key} has no effect: set it as a label instead.",
                key
            ));
        } else if key.starts_with(OWN_PREFIX) && !known.contains(&key) {
            warnings.push(unknown(key, &known));
        } else if let Some(meant) = protection::ANNOTATIONS
            .into_iter()
            .find(|meant| meant.strip_prefix(OWN_PREFIX) == Some(key) && !annotations.contains_key(*meant))
        {
            // Another tool may use a key such as `auth`, so it is not refused.
            warnings.push(misspelt(key, meant));
        }
    }
    warnings
}

fn misspelt(key: &str, meant: &str) -> Message {
    message!(
        "spec.misspelt-key",
        "The setting {key} is unknown and has no effect. Did you mean {meant}?",
        key,
        meant
    )
}

fn unknown(key: &str, known: &[&str]) -> Message {
    // Compare the keys without their `bramble.` prefix, which would make all short keys look similar.
    let names = known.iter().filter_map(|key| key.strip_prefix(OWN_PREFIX));
    let names: Vec<_> = names.map(str::to_owned).collect();
    match nearest(&key[OWN_PREFIX.len()..].to_lowercase(), &names) {
        Some(name) => misspelt(key, &format!("{OWN_PREFIX}{name}")),
        None => message!(
            "spec.unknown-key",
            "The setting {key} is unknown and has no effect: correct or remove it.",
            key
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_setting(key: &str, text: &str) -> Result<(), SpecError> {
        let settings = BTreeMap::from([(key.to_owned(), text.to_owned())]);
        check(&settings, &settings)
    }

    #[test]
    fn error_for_an_invalid_setting_describes_the_expected_format() {
        for (key, text, expected) in [
            ("com.openfaas.scale.min", "many", "0 to 10000"),
            ("com.openfaas.scale.target", "5,5", "50 or 0.9"),
            ("com.openfaas.scale.down.window", "soon", "a duration"),
            ("com.openfaas.scale.zero", "yes", "true or false"),
            (ZERO_DURATION, "0", "a duration"),
            (MAX_INFLIGHT, "one", "such as 3"),
            ("com.openfaas.retry.codes", "5xx", "500,502"),
            ("com.openfaas.retry.codes", "500;502", "500,502"),
            ("com.openfaas.retry.attempts", "-1", "such as 3"),
        ] {
            let error = check_setting(key, text).unwrap_err().to_string();
            assert!(error.contains(key) && error.contains(expected), "{error}");
        }
    }

    #[test]
    fn settings_from_existing_stack_files_are_accepted() {
        for (key, text) in [
            ("com.openfaas.scale.max", " 5 "),
            ("com.openfaas.scale.target-proportion", "0.7"),
            ("com.openfaas.scale.zero", "True"),
            (ZERO_DURATION, "15m"),
            ("com.openfaas.retry.codes", "408, 500"),
            ("com.openfaas.retry.min_wait", "0s"),
            ("com.openfaas.scale.type", "whatever"),
        ] {
            assert_eq!(check_setting(key, text), Ok(()), "{key}");
        }
    }
}
