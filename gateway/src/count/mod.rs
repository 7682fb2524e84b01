//! Counts the calls of each function and replica, with guards that last as long as the call.
//!
//! `limiter` and `gate` are the counts that can hold a call back, so the earlier steps take their guards before sending.

pub(crate) mod activity;
pub(crate) mod counters;
pub(crate) mod delays;
pub(crate) mod gate;
pub(crate) mod last_error;
pub(crate) mod limiter;
pub(crate) mod metrics;
pub(crate) mod nested_call;
pub(crate) mod recent_errors;
