//! The node-to-node messages about damaged images, and about the repairs that a node makes.

use serde::{Deserialize, Serialize};

use super::HeldImage;
use crate::{Reason, encoding::versioned::Versioned};

/// The path at which the leader takes a [`HeldImage`], and responds with [`OtherCopies`].
pub const COPIES_PATH: &str = "/v1/images/copies";

/// The path at which the leader takes a [`Repair`].
pub const REPAIRED_PATH: &str = "/v1/repairs";

/// The path at which a controller has a node remove its damaged images.
pub const REMOVE_DAMAGED_PATH: &str = "/v1/images/remove-damaged";

impl Versioned for HeldImage {
    const NAME: &'static str = "image";
    const VERSION: u32 = 1;
}

/// The leader's knowledge of an image that a node holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OtherCopies {
    /// The name that users know it by. A copy from another node has none of its own.
    pub name: Option<String>,
    /// Whether it is wanted, and neither another running node nor a registry has it.
    pub is_last_copy: bool,
}

impl Versioned for OtherCopies {
    const NAME: &'static str = "copies of an image";
    const VERSION: u32 = 1;
}

/// A repair that a node has made, as sentences for the activity list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repair(pub Reason);

impl Versioned for Repair {
    const NAME: &'static str = "repair";
    const VERSION: u32 = 1;
}
