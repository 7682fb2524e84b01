//! Parses individual environment variables. [`crate::config`] combines them into a configuration.

use std::collections::HashMap;
use std::ffi::OsString;
use std::time::Duration;

use text::duration;

/// The kind of value that a variable expects.
#[derive(Clone, Copy)]
pub(crate) enum Kind {
    Duration,
    Count,
    /// A size, which may be negative.
    Bytes,
    /// See [`Variables::flag`].
    Flag,
    /// See [`Variables::go_bool`].
    GoBool,
}

/// A process's environment variables.
pub(crate) struct Variables(HashMap<String, String>);

impl Variables {
    /// Collects the variables that are valid UTF-8. Others cannot be watchdog settings.
    pub(crate) fn new(variables: impl IntoIterator<Item = (OsString, OsString)>) -> Self {
        let texts = variables
            .into_iter()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        Self(texts.collect())
    }

    /// Returns a variable's value, unless it is unset or empty.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0
            .get(name)
            .map(String::as_str)
            .filter(|value| !value.is_empty())
    }

    /// Parses a duration. A missing or invalid value gives `default`, as in of-watchdog.
    pub(crate) fn duration(&self, name: &str, default: Duration) -> Duration {
        self.get(name).and_then(duration::parse).unwrap_or(default)
    }

    /// Returns a warning if the variable is ignored because its value is not of this `kind`.
    pub(crate) fn warning(&self, name: &str, kind: Kind) -> Option<String> {
        let text = self.get(name)?;
        let (is_valid, expected) = match kind {
            Kind::Duration => (duration::parse(text).is_some(), "a duration such as 30s or 1m30s"),
            Kind::Count => (text.parse::<usize>().is_ok(), "a number such as 4"),
            Kind::Bytes => (text.parse::<i64>().is_ok(), "a number of bytes such as 65536"),
            Kind::Flag => (
                self.flag(name) || self.go_bool(name) == Some(false),
                "`true` or `false`",
            ),
            Kind::GoBool => (self.go_bool(name).is_some(), "`true` or `false`"),
        };
        (!is_valid).then(|| format!("`{name}` is `{text}`, which is not {expected}; using the default"))
    }

    /// Parses a timeout. Returns `None` for 0, which means no limit.
    pub(crate) fn limit(&self, name: &str, default: Duration) -> Option<Duration> {
        Some(self.duration(name, default)).filter(|limit| !limit.is_zero())
    }

    /// Whether the value is `true` or `1`.
    pub(crate) fn flag(&self, name: &str) -> bool {
        matches!(self.get(name), Some("true" | "1"))
    }

    /// Whether the value is any common spelling of true, including YAML's.
    pub(crate) fn is_truthy(&self, name: &str) -> bool {
        let text = self.get(name).unwrap_or_default().trim();
        ["1", "t", "true", "y", "yes", "on"]
            .iter()
            .any(|word| text.eq_ignore_ascii_case(word))
    }

    /// Parses a boolean in any spelling that Go accepts.
    pub(crate) fn go_bool(&self, name: &str) -> Option<bool> {
        match self.get(name)? {
            "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
            "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
            _ => None,
        }
    }
}
