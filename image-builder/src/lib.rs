//! `bramble-image`: SD-card images that are flashed, put in, powered on, and are a bramble.
//!
//! - [`arch`]: maps images to boards, with Debian's names for their parts.
//! - [`overlay`]: the files that are added to the Debian system: a pure function from settings to files ([`tree`]).
//! - [`base`]: the Debian system and its kernels, built by mmdebstrap and cached.
//! - [`boot`]: the files that a board boots from.
//! - [`layout`], [`fat`], [`squashfs`], [`ext4`], [`assemble`]: an image file without mounts and without loop devices.
//! - [`release`]: the files beside an image: sums, a manifest for Raspberry Pi Imager, a bill of materials, a block map.
//! - [`build`]: all of that in order.
//! - [`customise`], [`inspect`]: writes the settings of a class into an image; shows and checks its content.
//! - [`stamp`]: an image's description of itself.
//! - [`holes`]: copies that store no zeros.
//! - `names`, `making`: file types by their names; unfinished files beside their final path.
//! - [`tools`]: the third-party programs that this needs.

pub mod arch;
pub mod assemble;
pub mod base;
pub mod boot;
pub mod build;
pub mod customise;
pub mod ext4;
pub mod fat;
pub mod holes;
pub mod inspect;
pub mod layout;
mod making;
mod names;
pub mod overlay;
pub mod release;
pub mod squashfs;
pub mod stamp;
pub mod tools;
pub mod tree;
