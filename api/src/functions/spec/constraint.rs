//! Constraints on the nodes that may run a function.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::SpecError;

/// A placement constraint. A node may run the function only if its property `key` equals `value`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Constraint {
    /// The constraint as the client wrote it.
    pub text: String,
    /// The node property to compare.
    pub key: ConstraintKey,
    /// The required value.
    pub value: String,
}

/// The node properties that a constraint can test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ConstraintKey {
    /// The processor architecture in Docker's terms (`arm64`, `arm`, `amd64`).
    Arch,
    /// The operating system (`linux`).
    Os,
    /// The node's name.
    Node,
    /// The board model, abbreviated as in node names (`pi-3b-plus`).
    Board,
}

impl fmt::Display for Constraint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Constraint {
    /// Parses `key=value` or `key == value`.
    ///
    /// # Errors
    /// [`SpecError::Constraint`] if `text` has another form or an unknown key.
    pub fn parse(text: &str) -> Result<Self, SpecError> {
        let invalid = || SpecError::Constraint(text.to_owned());
        let (key, value) = text
            .split_once("==")
            .or_else(|| text.split_once('='))
            .ok_or_else(invalid)?;
        let key = match key.trim() {
            "kubernetes.io/arch" | "beta.kubernetes.io/arch" | "node.platform.arch" | "arch" => {
                ConstraintKey::Arch
            }
            "kubernetes.io/os" | "beta.kubernetes.io/os" | "node.platform.os" | "os" => ConstraintKey::Os,
            "kubernetes.io/hostname" | "node.hostname" | "node" => ConstraintKey::Node,
            "board" => ConstraintKey::Board,
            _ => return Err(invalid()),
        };
        let value = value.trim();
        if value.is_empty() {
            return Err(invalid());
        }
        Ok(Self {
            text: text.to_owned(),
            key,
            value: value.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_constraint_spellings_are_accepted() {
        for text in ["node.platform.os == linux", "kubernetes.io/os=linux", "os=linux"] {
            let constraint = Constraint::parse(text).unwrap();
            assert_eq!(
                (constraint.key, constraint.value.as_str()),
                (ConstraintKey::Os, "linux")
            );
            assert_eq!(constraint.to_string(), text);
        }
    }
}
