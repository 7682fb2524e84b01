//! Shutting down and rebooting nodes.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A power action for a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum PowerAction {
    /// Shut down. The node starts again after its power is disconnected and reconnected.
    Shutdown,
    /// Reboot.
    Reboot,
}

impl PowerAction {
    /// Returns the exit code that asks the node's supervisor to perform this action, because the node lacks the
    /// necessary privileges. The supervisor is `bramble.service` on a real machine, and `bramble demo` for a virtual
    /// Pi. Without a supervisor, the process just exits.
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::Shutdown => 10,
            Self::Reboot => 11,
        }
    }

    /// Returns the action that an exit code requests, if any.
    pub fn from_exit_code(code: i32) -> Option<Self> {
        let all = [Self::Shutdown, Self::Reboot];
        all.into_iter()
            .find(|action| i32::from(action.exit_code()) == code)
    }
}

impl fmt::Display for PowerAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Shutdown => "shut down",
            Self::Reboot => "reboot",
        })
    }
}
