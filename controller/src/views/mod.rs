//! Read-only views of the bramble: live data for the portal, the projector, and metrics.

pub(crate) mod events;
pub(crate) mod live;
pub(crate) mod metrics;
pub(crate) mod show;
pub(crate) mod v1;
