//! Functions that demonstrate the platform and the machine that it runs on.

pub(super) mod blink;
pub(super) mod echo;
pub(super) mod nodeinfo;
pub(super) mod sleep;
