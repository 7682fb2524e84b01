//! Readiness and liveness probes, as configured by a function's annotations (docs/reference/openfaas.md).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use text::duration;

use super::SpecError;
use crate::{Message, message};

/// The settings of a readiness or liveness probe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe {
    /// The path of the HTTP request. If `None`, the probe tries `/_/health` first, then checks the watchdog's lock file
    /// and the replica's port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// The delay between a replica's start and its first probe, in milliseconds.
    pub initial_delay_ms: u64,
    /// Time between probes, in milliseconds.
    pub period_ms: u64,
    /// Timeout for the response, in milliseconds.
    pub timeout_ms: u64,
    /// Number of consecutive failures after which the probe fails.
    pub failures: u32,
    /// Number of consecutive successes after which a replica is ready.
    pub successes: u32,
    /// Whether the image's `HEALTHCHECK` runs as well.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub runs_health_check: bool,
}

impl Default for Probe {
    /// Returns the defaults of the OpenFaaS Helm chart: no delay, a 2 s period, a 1 s timeout and a threshold of three
    /// failures.
    fn default() -> Self {
        Self {
            path: None,
            initial_delay_ms: 0,
            period_ms: 2000,
            timeout_ms: 1000,
            failures: 3,
            successes: 1,
            runs_health_check: false,
        }
    }
}

impl Probe {
    /// Reads a probe from a function's annotations. `kind` is `ready` or `health`.
    pub(super) fn read(annotations: &BTreeMap<String, String>, kind: &str) -> Self {
        let get = |key: &str| annotations.get(&annotation(kind, key));
        let milliseconds = |key: &str| {
            let time = get(key).and_then(|text| duration::parse(text))?;
            u64::try_from(time.as_millis()).ok()
        };
        let defaults = Self::default();
        let path = get("path")
            .map(|path| path.trim())
            .filter(|path| !path.is_empty());
        let delay = milliseconds("initialDelaySeconds").or_else(|| milliseconds("initialDelay"));
        let number = |key: &str| {
            let number = get(key).and_then(|text| text.trim().parse().ok());
            number.filter(|number| *number > 0)
        };
        Self {
            path: path.map(|path| format!("/{}", path.trim_start_matches('/'))),
            initial_delay_ms: delay.unwrap_or(defaults.initial_delay_ms),
            period_ms: milliseconds("periodSeconds")
                .filter(|ms| *ms > 0)
                .unwrap_or(defaults.period_ms),
            timeout_ms: milliseconds("timeoutSeconds")
                .filter(|ms| *ms > 0)
                .unwrap_or(defaults.timeout_ms),
            failures: number("failureThreshold").unwrap_or(defaults.failures),
            successes: number("successThreshold").unwrap_or(defaults.successes),
            runs_health_check: false,
        }
    }

    pub(super) fn is_configured(annotations: &BTreeMap<String, String>, kind: &str) -> bool {
        let prefix = annotation(kind, "");
        let mut all = annotations.iter();
        all.any(|(key, text)| key.starts_with(&prefix) && !text.trim().is_empty())
    }

    /// Validates the probes' numbers and durations, because invalid ones would be silently ignored.
    pub(super) fn check(annotations: &BTreeMap<String, String>) -> Result<(), SpecError> {
        type IsValid = fn(&str) -> bool;
        let expected_duration = message!("spec.expected-probe-duration", "a duration such as 5 or 1m30s");
        let expected_number = message!("spec.expected-count", "a number such as 3");
        let is_duration = |text: &str| duration::parse(text).is_some();
        let is_number = |text: &str| text.trim().parse::<u32>().is_ok();
        let checks: [(&str, IsValid, &Message); 6] = [
            ("initialDelay", is_duration, &expected_duration),
            ("initialDelaySeconds", is_duration, &expected_duration),
            ("periodSeconds", is_duration, &expected_duration),
            ("timeoutSeconds", is_duration, &expected_duration),
            ("failureThreshold", is_number, &expected_number),
            ("successThreshold", is_number, &expected_number),
        ];
        for kind in ["ready", "health"] {
            for (key, is_valid, expected) in checks {
                let name = annotation(kind, key);
                if let Some(text) = annotations.get(&name)
                    && !text.trim().is_empty()
                    && !is_valid(text)
                {
                    return Err(SpecError::Annotation {
                        key: name,
                        text: text.clone(),
                        expected: Box::new(expected.clone()),
                    });
                }
            }
        }
        Ok(())
    }
}

fn annotation(kind: &str, key: &str) -> String {
    format!("com.openfaas.{kind}.http.{key}")
}

#[cfg(test)]
mod tests {
    use super::{super::tests::check, *};

    #[test]
    fn annotations_configure_the_probes() {
        let spec = check(
            r#","annotations":{"com.openfaas.ready.http.path":"/ok","com.openfaas.ready.http.periodSeconds":"5","com.openfaas.ready.http.initialDelay":"1m30s",
               "com.openfaas.ready.http.successThreshold":"2"}"#,
        )
        .unwrap();
        let probe = spec.readiness();
        assert_eq!((probe.successes, probe.failures), (2, 3));
        assert_eq!(probe.path.as_deref(), Some("/ok"));
        assert_eq!((probe.period_ms, probe.initial_delay_ms), (5000, 90_000));
        assert_eq!(spec.liveness(), Probe::default());
        let spec = check(r#","annotations":{"com.openfaas.health.http.periodSeconds":"5 s"}"#).unwrap();
        assert_eq!(spec.liveness().period_ms, 5000);
        let spec = check(r#","annotations":{"com.openfaas.health.http.path":"ok"}"#).unwrap();
        assert_eq!(spec.liveness().path.as_deref(), Some("/ok"));
        for (key, value, expected) in [
            ("initialDelay", "soon", "`soon`, but it must be a duration"),
            ("failureThreshold", "few", "`few`, but it must be a number"),
        ] {
            let error = check(&format!(
                r#","annotations":{{"com.openfaas.health.http.{key}":"{value}"}}"#
            ));
            let error = error.unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
