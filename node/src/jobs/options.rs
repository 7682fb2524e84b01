//! Parses a job request's query string.

use std::num::NonZeroU32;

use api::{Message, message};

/// A job's options.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Options {
    pub(crate) nodes: Option<u32>,
    pub(crate) watch: Option<String>,
    pub(super) is_unordered: bool,
    pub(super) total: Option<u64>,
}

impl Options {
    pub(crate) fn parse(query: &str) -> Result<Self, Message> {
        let mut options = Self::default();
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            options.set(&name, &value).ok_or_else(|| {
                message!(
                    "jobs.invalid-option",
                    "invalid option {name}={value}; use nodes=N (at least 1), order=input, order=completion, total=N \
                     or watch=TAG (up to 32 characters)",
                    name,
                    value
                )
            })?;
        }
        Ok(options)
    }

    fn set(&mut self, name: &str, value: &str) -> Option<()> {
        match (name, value) {
            ("nodes", _) => self.nodes = Some(value.parse::<NonZeroU32>().ok()?.get()),
            ("order", "input" | "completion") => self.is_unordered = value == "completion",
            ("total", _) => self.total = Some(value.parse().ok()?),
            ("watch", _) if (1..=32).contains(&value.len()) => self.watch = Some(value.to_owned()),
            _ => return None,
        }
        Some(())
    }
}
