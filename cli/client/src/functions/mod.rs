//! The commands that create, deploy, call and inspect functions.

pub(super) mod change;
pub(super) mod deploy;
pub(super) mod deployment;
pub(super) mod describe;
pub(super) mod earlier_files;
pub(super) mod image;
pub(super) mod invoke;
pub(super) mod list;
pub(super) mod logs;
pub(super) mod new;
pub(super) mod protection;
pub(super) mod scheduled;
pub(super) mod secret;
pub(super) mod sleep;
pub(super) mod stack;
pub(super) mod store;
pub(super) mod up;
pub(super) mod versions;
pub(super) mod wait;
