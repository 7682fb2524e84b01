//! System updates on a card with two slots (docs/internals/decisions/0037-system-updates.md).
//!
//! ```text
//! Install ──► Writing ──► Staged ── Try ──► Trying ── reboot ──► Started ── Commit ──► the new default
//!                │           │                 │                    ├── time limit ──► TimedOut
//!                ▼           ▼                 ▼                    ▼                     ▼
//! old slot boots:  start again               Failed               Failed                Failed
//! ```
//!
//! The node sends requests and reads the status through an [`Exchange`]. `steps` decides what to do, the [`Installer`]
//! does it, and `slot` edits the firmware's text files.

mod exchange;
mod installer;
mod slot;
mod steps;

pub use exchange::{Attempt, Exchange, Install, Phase, Request, Status, Trial};
pub use installer::{Installer, KEY_FILE, lock_boot_partition};
pub use slot::{Slot, kernel_option};
