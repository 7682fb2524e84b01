//! `bramble-image` builds SD card images that boot straight into a bramble.
//!
//! - [`arch`] maps architectures to boards and to Debian's names.
//! - [`overlay`] turns settings into the [`tree`] of files that is added to the Debian system.
//! - [`base`] builds the Debian system and its kernels with mmdebstrap, and caches them.
//! - [`boot`] provides the boot files.
//! - [`layout`], [`fat`], [`squashfs`], [`ext4`] and [`assemble`] write the image without mounts or loop devices.
//! - [`release`] writes the checksums, Raspberry Pi Imager manifest, bill of materials and block map.
//! - [`build`] runs all of these steps.
//! - [`customise`] writes a class's settings into an image, and [`inspect`] shows and verifies its contents.
//! - [`stamp`] defines the metadata stored in an image.
//! - [`holes`] makes sparse copies.
//! - `names` identifies file types by name, and `partial` manages unfinished output files.
//! - [`tools`] runs the required third-party programs.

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
mod names;
pub mod overlay;
mod partial;
pub mod release;
pub mod squashfs;
pub mod stamp;
pub mod tools;
pub mod tree;
