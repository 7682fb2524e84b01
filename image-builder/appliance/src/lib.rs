//! Turns a Debian system into a bramble node.
//!
//! - [`files`]: the system's units and configuration, shared by the Debian image and pi-gen.
//! - [`card`]: the system settings from `bramble.toml` or Raspberry Pi Imager.
//! - [`apply`]: generates configuration files for `/run` from those settings.
//! - [`grow`]: extends the last partition to fill the card.
//! - [`status`]: a Pi's status text for its screen and its card.
//!
//! The root file system is read-only. All per-Pi configuration is regenerated in `/run` at each boot, so a power cut
//! cannot leave a setting half applied. This library only computes the results, and `bramble-firstboot` (`src/main.rs`)
//! does the I/O.

pub mod apply;
pub mod card;
pub mod files;
pub mod grow;
mod imager;
pub mod status;
mod tree;
