//! Routes for scaling, sleep, and checking whether a deployment fits.

pub(crate) mod alert;
pub(crate) mod fit;
pub(crate) mod scale;
pub(crate) mod sleep;
