//! The three pictures with which a pupil returns to a private class on a shared device.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One of the pictures that a pupil can choose.
// Stored hashes depend on the order of the variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "each name describes its picture")]
pub enum Picture {
    Cat,
    Fish,
    Elephant,
    Turtle,
    Banana,
    Pizza,
    Flower,
    Moon,
    House,
    Car,
    Football,
    Crown,
}

/// Three different pictures, in the order in which the pupil selected them.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Pictures(pub [Picture; 3]);

impl Pictures {
    /// Whether no picture is repeated.
    pub fn are_different(self) -> bool {
        let [first, second, third] = self.0;
        first != second && first != third && second != third
    }
}

impl fmt::Debug for Pictures {
    /// Omits the pictures.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Pictures(…)")
    }
}

/// What a pupil must do before they can join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum PicturePrompt {
    /// Choose new pictures.
    Choose,
    /// Enter the pictures that they chose earlier.
    Enter,
}

/// Response to POST `/api/v1/join` with status 202, if the request has `prompt`. Repeat the request with `pictures`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PicturesNeeded {
    /// What to ask the pupil.
    pub prompt: PicturePrompt,
}
