//! `.dockerignore`: the files that do not belong to a build context, by Docker's rules. Docker's classic builder leaves them
//! to its client, and `faas-cli` to the builder. Pure.

use std::collections::BTreeSet;

use crate::glob::{self, Pattern};

/// The rules of a `.dockerignore`, in their order.
#[derive(Debug, Default)]
pub struct Ignored(Vec<Rule>);

#[derive(Debug)]
struct Rule {
    /// Whether it brings back what an earlier one ignores.
    is_exception: bool,
    /// One for each part of a path; `None` for `**`, which is any number of them.
    parts: Vec<Option<Pattern>>,
}

impl Ignored {
    /// Reads the text of the file.
    pub fn read(text: &str) -> Self {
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

    /// Whether the file at `path` is ignored: the last rule that fits decides.
    pub fn has(&self, path: &str) -> bool {
        let names: Vec<&str> = path.split('/').collect();
        let last = self.0.iter().rev().find(|rule| rule.fits(&names));
        last.is_some_and(|rule| !rule.is_exception)
    }
}

impl Rule {
    /// Whether it fits the path of these `names`, or that of a folder above.
    fn fits(&self, names: &[&str]) -> bool {
        // The numbers of names that the parts so far can match.
        let mut taken = BTreeSet::from([0]);
        for part in &self.parts {
            let Some(least) = taken.first().copied() else {
                return false;
            };
            taken = match part {
                None => (least..=names.len()).collect(),
                Some(pattern) => taken
                    .into_iter()
                    .filter(|at| names.get(*at).is_some_and(|name| glob::matches(pattern, name)))
                    .map(|at| at + 1)
                    .collect(),
            };
        }
        !taken.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_ignored_as_docker_does() {
        let ignored = Ignored::read(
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
            assert!(ignored.has(path), "{path}");
        }
        for path in [
            "node_modules/x",
            "function/handler.js",
            "README.md",
            "function/notes.md",
            "secret10.txt",
            "Dockerfile",
        ] {
            assert!(!ignored.has(path), "{path}");
        }
    }

    #[test]
    fn rules_with_many_stars_finish_quickly() {
        let ignored = Ignored::read(&"**/a/".repeat(40));
        assert!(!ignored.has(&format!("{}b", "a/".repeat(39))));
    }
}
