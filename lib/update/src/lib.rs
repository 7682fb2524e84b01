//! Reads signed update files, and installs system updates.
//!
//! An update file is a gzipped ustar archive. It starts with `manifest` ([`api::updates::Manifest`]), which holds the
//! version and the SHA-256 of every other file, and `signature`, the manifest's Ed25519 signature. The rest depends on
//! the kind of update:
//!
//! ```text
//! program update                  system update
//! arm64/bramble                   root.squashfs
//! arm64/builtin/fwatchdog         boot/cmdline.txt
//! arm64/builtin/functions         boot/initrd.img
//! armv7/…                         boot/vmlinuz
//! x86_64/…                        boot/…
//! ```
//!
//! The agent stores both kinds and installs programs. A privileged service installs systems with [`system`].

mod error;
pub mod file;
pub mod system;

pub use error::UpdateError;
pub use file::UpdateKey;
