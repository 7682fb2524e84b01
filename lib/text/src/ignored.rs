//! Applies `.dockerignore` rules to a build context. Bramble has to do this, because Docker's classic builder leaves
//! the rules to the client, and `faas-cli` leaves them to the builder.

use std::collections::BTreeSet;

use crate::glob::{self, Pattern};

/// The rules of a `.dockerignore` file, in order.
#[derive(Debug, Default)]
pub struct IgnoreRules(Vec<Rule>);

#[derive(Debug)]
struct Rule {
    /// Whether the rule starts with `!`, which includes files that an earlier rule ignored.
    is_exception: bool,
    /// One pattern per path component. `None` stands for `**`, which matches any number of components.
    parts: Vec<Option<Pattern>>,
}

impl IgnoreRules {
    /// Parses the contents of a `.dockerignore` file.
    pub fn parse(text: &str) -> Self {
        let rules = text.lines().map(str::trim).filter(|line| !line.starts_with('#'));
        let rules = rules.map(|line| {
            let (is_exception, path) = match line.strip_prefix('!') {
                Some(path) => (true, path),
                None => (false, line),
            };
            let parts = path.trim().split('/').filter(|part| !matches!(*part, "" | "."));
            Rule {
                is_exception,
                parts: parts
                    .map(|part| (part != "**").then(|| glob::parse(part)))
                    .collect(),
            }
        });
        Self(rules.filter(|rule| !rule.parts.is_empty()).collect())
    }

    /// Returns whether the file at `path` is ignored. The last matching rule wins.
    pub fn is_ignored(&self, path: &str) -> bool {
        let components: Vec<&str> = path.split('/').collect();
        let last = self.0.iter().rev().find(|rule| rule.matches(&components));
        last.is_some_and(|rule| !rule.is_exception)
    }
}

impl Rule {
    /// Returns whether the rule matches the path or one of its parent directories.
    fn matches(&self, components: &[&str]) -> bool {
        // The lengths, in components, of the path prefixes that match the rule's parts so far.
        let mut matched = BTreeSet::from([0]);
        for part in &self.parts {
            let Some(shortest) = matched.first().copied() else {
                return false;
            };
            matched = match part {
                None => (shortest..=components.len()).collect(),
                Some(pattern) => matched
                    .into_iter()
                    .filter(|at| {
                        components
                            .get(*at)
                            .is_some_and(|name| glob::matches(pattern, name))
                    })
                    .map(|at| at + 1)
                    .collect(),
            };
        }
        !matched.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignore_rules_match_dockers_behaviour() {
        let rules = IgnoreRules::parse(
            "# packages of this computer\n*/node_modules\n\n/build/\n**/*.pyc\n*.md\n!README.md\nsecret?.txt\n.\n",
        );
        for path in [
            "function/node_modules",
            "function/node_modules/left-pad/index.js",
            "build/hello/Dockerfile",
            "a.pyc",
            "function/lib/a.pyc",
            "CHANGES.md",
            "secret1.txt",
        ] {
            assert!(rules.is_ignored(path), "{path}");
        }
        for path in [
            "node_modules/x",
            "function/handler.js",
            "README.md",
            "function/notes.md",
            "secret10.txt",
            "Dockerfile",
        ] {
            assert!(!rules.is_ignored(path), "{path}");
        }
    }

    #[test]
    fn matching_is_fast_even_with_many_wildcards() {
        let rules = IgnoreRules::parse(&"**/a/".repeat(40));
        assert!(!rules.is_ignored(&format!("{}b", "a/".repeat(39))));
    }
}
