//! Runs the `bramble-image` binary on small systems and images.

#![expect(clippy::unwrap_used, reason = "a test may end at the first surprise")]

mod bench;
mod bootable;
mod class;
mod customise;
mod debian;
mod emulator;
mod environment;
mod image;
mod in_place;
mod integrity;
mod pi_gen;
mod release;
