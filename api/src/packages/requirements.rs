//! Reads `requirements.txt`. It accepts only names, extras, versions and markers, because pip would download and run
//! whatever a URL, a path or an option refers to.

use std::collections::BTreeSet;

use sha2::{Digest as _, Sha256};

use super::normalised;
use crate::{Message, message, text::hex};

/// The file that lists a Python function's packages.
pub const REQUIREMENTS_FILE: &str = "requirements.txt";

/// The maximum number of requirements.
const MAX_REQUIREMENTS: usize = 100;

/// The maximum length of a requirement.
const MAX_LENGTH: usize = 300;

/// The extensions that make pip treat a name as a file.
const ARCHIVES: [&str; 12] = [
    ".whl", ".zip", ".tar", ".gz", ".tgz", ".bz2", ".tbz", ".xz", ".txz", ".lz", ".tlz", ".lzma",
];

/// A function's package requirements, normalised and without comments.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Requirements(BTreeSet<String>);

impl Requirements {
    /// Parses the text of `requirements.txt`.
    ///
    /// # Errors
    /// Returns the number of the first rejected line, and the reason. The message does not quote a line that may
    /// contain a password.
    pub fn parse(text: &str) -> Result<Self, Message> {
        let mut requirements = BTreeSet::new();
        let lines = text.trim_start_matches('\u{feff}').lines();
        for (index, line) in lines.flat_map(|line| line.split('\r')).enumerate() {
            let entry = line.split('#').next().unwrap_or_default().trim();
            if entry.is_empty() {
                continue;
            }
            requirements.insert(normalise_requirement(entry).map_err(|reason| at_line(index + 1, &reason))?);
            if requirements.len() > MAX_REQUIREMENTS {
                let reason = message!(
                    "packages.too-many-requirements",
                    "the file lists more than {limit} packages; remove some",
                    limit = MAX_REQUIREMENTS
                );
                return Err(at_line(index + 1, &reason));
            }
        }
        Ok(Self(requirements))
    }

    /// Returns the requirements as pip reads them.
    pub fn lines(&self) -> &BTreeSet<String> {
        &self.0
    }

    /// Whether a requirement names the normalised `package`, with any versions and condition.
    pub(crate) fn lists(&self, package: &str) -> bool {
        let mut rests = self.0.iter().filter_map(|line| line.strip_prefix(package));
        rests.any(|rest| !rest.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '-'))
    }

    /// Returns the key under which the locked package versions for these requirements are stored, or `None` if there
    /// are no requirements. Stored keys must stay valid, so neither the hash nor the normalisation may change.
    pub fn key(&self) -> Option<String> {
        let lines: Vec<&str> = self.0.iter().map(String::as_str).collect();
        (!lines.is_empty()).then(|| hex(&Sha256::digest(lines.join("\n"))[..16]))
    }
}

fn at_line(line: usize, reason: &Message) -> Message {
    message!(
        "packages.at-line",
        "requirements.txt, line {line}: {reason}",
        line = line.to_string(),
        reason = reason.clone()
    )
}

/// Validates and normalises one line of `requirements.txt`.
fn normalise_requirement(line: &str) -> Result<String, Message> {
    if line.split_whitespace().any(|word| word.starts_with('-')) || line.ends_with(" \\") {
        return Err(message!(
            "packages.option-refused",
            "pip options are not supported; list only package names and versions"
        ));
    }
    if line.contains(['@', ':']) && !line.contains(":\\") {
        return Err(message!(
            "packages.url-refused",
            "URLs are not supported; use the package's name, or ask an admin to upload its wheel"
        ));
    }
    let (package, marker) = line.split_once(';').unwrap_or((line, ""));
    let is_name = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let (name, rest) = package.split_at(package.find(|c| !is_name(c)).unwrap_or(package.len()));
    let rest: String = rest.split_whitespace().collect();
    let is_archive = |text: &str| {
        ARCHIVES
            .iter()
            .any(|end| text.to_ascii_lowercase().ends_with(end))
    };
    if line.contains(['/', '\\']) || line.starts_with('.') || is_archive(name) || is_archive(&rest) {
        return Err(message!(
            "packages.path-refused",
            "files and paths are not supported; use the package's name, or ask an admin to upload its wheel"
        ));
    }
    let extras = rest.strip_prefix('[').and_then(|rest| rest.split_once(']'));
    let (extras, versions) = extras.unwrap_or(("", &rest));
    let bracketed = versions.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
    let versions = bracketed.unwrap_or(versions);
    let is_alphanumeric = |c: char| c.is_ascii_alphanumeric();
    let is_valid = line.len() <= MAX_LENGTH
        && name.starts_with(is_alphanumeric)
        && name.ends_with(is_alphanumeric)
        && extras.chars().all(|c| is_name(c) || c == ',')
        && (versions.is_empty() || versions.split(',').all(is_version))
        && marker
            .chars()
            .all(|c| is_name(c) || " \t\"'()<>=!~*,".contains(c));
    if !is_valid {
        return Err(message!(
            "packages.requirement-invalid",
            "invalid requirement `{text}`: write one package per line, such as cowsay or cowsay==6.1",
            text = format!("{line:.60}")
        ));
    }
    let mut normal = normalised(name);
    if !extras.is_empty() {
        normal += &format!("[{extras}]");
    }
    normal += versions;
    if !marker.trim().is_empty() {
        normal += &format!("; {}", marker.trim());
    }
    Ok(normal)
}

/// Whether `text` is a version constraint, such as `>=1.2`.
fn is_version(text: &str) -> bool {
    let operators = ["===", "==", "~=", "!=", "<=", ">=", "<", ">"];
    let version = operators.iter().find_map(|operator| text.strip_prefix(operator));
    version.is_some_and(|version| {
        version.starts_with(|c: char| c.is_ascii_digit() || c == 'v')
            && version
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || ".*+!_-".contains(c))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equivalent_requirements_files_have_the_same_hash() {
        let text = "\u{feff}# Games\r\nDice_Cup [big] >= 1.0, <2  # see https://example.org\r\n\r\n\
                    zope.interface (==7.*) ; python_version >= '3.9'\n";
        let normal = [
            "dice-cup[big]>=1.0,<2",
            "zope-interface==7.*; python_version >= '3.9'",
        ];
        let parsed = Requirements::parse(text).unwrap();
        assert!(parsed.lines().iter().eq(normal));
        let reordered = Requirements::parse(&format!("{}\n{}", normal[1], normal[0])).unwrap();
        assert_eq!(parsed.key(), reordered.key());
        assert_eq!(Requirements::parse("# nothing\n").unwrap().key(), None);
        let key = Requirements::parse("Dice\n").unwrap().key();
        assert_eq!(Requirements::parse("# games\rdice\r").unwrap().key(), key);
        assert_eq!(key.as_deref(), Some("e1e025805cd63af3eaf1de7c010a537d"));
    }

    #[test]
    fn urls_paths_and_pip_options_are_rejected_with_a_line_number() {
        for (line, reason) in [
            ("https://anna:secret@example.org/dice.whl", "URLs"),
            ("git+ssh://example.org/dice", "URLs"),
            ("dice @ file:///dice", "URLs"),
            ("dice@dice", "URLs"),
            ("-r other.txt", "pip options"),
            ("-e .", "pip options"),
            ("--index-url https://anna:secret@example.org", "pip options"),
            ("dice==1 --hash=sha256:00", "pip options"),
            ("dice==1 \\", "pip options"),
            (".", "paths"),
            ("./dice", "paths"),
            ("C:\\dice", "paths"),
            ("dice-1.0-py3-none-any.whl", "paths"),
            ("dice.TAR.GZ[big]", "paths"),
            ("dice==1.zip", "paths"),
            ("dice=1.0", "invalid requirement `dice=1.0`"),
            ("pip install dice", "invalid requirement"),
            ("${PACKAGE}", "invalid requirement"),
            ("dice; os_name == '$HOME'", "invalid requirement"),
            ("würfel", "invalid requirement"),
        ] {
            let error = Requirements::parse(&format!("cowsay\n\n{line}\n")).unwrap_err();
            assert!(error.starts_with("requirements.txt, line 3: "), "{error}");
            assert!(
                error.contains(reason) && !error.contains("secret"),
                "{line}: {error}"
            );
        }
        let many: String = (0..=MAX_REQUIREMENTS)
            .map(|number| format!("p{number}\n"))
            .collect();
        assert!(Requirements::parse(&many).unwrap_err().contains("more than 100"));
    }
}
