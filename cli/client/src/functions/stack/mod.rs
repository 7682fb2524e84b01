//! Selects functions from a stack file. Only [`source`] performs I/O.
//!
//! [`api::functions::stack`] parses the file, and [`super::deployment`] combines a function with the flags.

pub(crate) mod source;

use std::collections::BTreeMap;

pub(crate) use api::functions::stack::{BuildOption, Stack, StackFunction, StackResources, StringMap};
use api::{functions::stack::NO_FUNCTIONS, text::glob};

use crate::failure::Failure;

/// The selected functions of a stack file.
#[derive(Clone, Debug)]
pub(crate) enum Selection {
    /// All functions.
    All,
    /// Functions whose names match a pattern with `*`.
    Filter(String),
    /// Functions whose names match a regular expression.
    Regex(regex_lite::Regex),
}

impl Selection {
    /// Creates a selection from the flags.
    ///
    /// # Errors
    /// A usage error if both are given or the expression is invalid.
    pub(crate) fn new(filter: Option<String>, regex: Option<&str>) -> Result<Self, Failure> {
        match (filter, regex) {
            (None, None) => Ok(Self::All),
            (Some(_), Some(_)) => Err(Failure::usage("use --filter or --regex, not both")),
            (Some(filter), None) => Ok(Self::Filter(filter)),
            (None, Some(regex)) => regex_lite::Regex::new(regex).map(Self::Regex).map_err(|error| {
                Failure::usage(format!(
                    "--regex {regex} is not a valid regular expression: {error}"
                ))
            }),
        }
    }

    /// Returns the selected functions of `stack`, by name.
    ///
    /// # Errors
    /// [`Failure`] if no function is selected.
    pub(crate) fn select(&self, stack: Stack) -> Result<BTreeMap<String, StackFunction>, Failure> {
        let all = stack.functions();
        if all.is_empty() {
            return Err(Failure::usage(NO_FUNCTIONS));
        }
        let names: Vec<String> = all.keys().cloned().collect();
        let mut chosen = all;
        chosen.retain(|name, _| self.matches(name));
        if chosen.is_empty() {
            return Err(Failure::not_found(format!(
                "no function in the stack file matches {self}; the file contains {}",
                names.join(", ")
            )));
        }
        Ok(chosen)
    }

    fn matches(&self, name: &str) -> bool {
        match self {
            Self::All => true,
            Self::Filter(pattern) => glob::matches(&glob::parse(pattern), name),
            Self::Regex(regex) => regex.is_match(name),
        }
    }
}

impl std::fmt::Display for Selection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::All => f.write_str("everything"),
            Self::Filter(pattern) => write!(f, "--filter {pattern}"),
            Self::Regex(regex) => write!(f, "--regex {regex}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stack(functions: &str) -> Stack {
        let text = format!("provider:\n  name: openfaas\nfunctions: {{{functions}}}\n");
        Stack::parse(&text, None).unwrap()
    }

    #[test]
    fn functions_are_selected_by_glob_or_regex() {
        let select = |filter: Option<&str>, regex: Option<&str>| {
            let selection = Selection::new(filter.map(str::to_owned), regex)?;
            let functions = selection.select(stack("url-ping: {}, gif-maker: {}, fn1_x: {}"))?;
            Ok::<_, Failure>(functions.into_keys().collect::<Vec<_>>())
        };
        assert_eq!(select(Some("*gif*"), None).unwrap(), ["gif-maker"]);
        assert_eq!(select(None, Some("fn[0-9]_.*")).unwrap(), ["fn1_x"]);
        assert_eq!(select(None, Some("i")).unwrap(), ["gif-maker", "url-ping"]);
        assert!(
            select(Some("gif"), None)
                .unwrap_err()
                .message
                .contains("the file contains fn1_x, gif-maker, url-ping")
        );
        assert!(
            select(Some("a"), Some("b"))
                .unwrap_err()
                .message
                .contains("not both")
        );
        assert!(
            select(None, Some("("))
                .unwrap_err()
                .message
                .contains("not a valid regular expression")
        );
    }

    #[test]
    fn a_file_without_functions_is_refused() {
        assert_eq!(
            Selection::All.select(stack("")).unwrap_err().message,
            NO_FUNCTIONS
        );
    }
}
