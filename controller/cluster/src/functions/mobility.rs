//! Classifies how freely a function's replicas can be moved and scaled.

use api::FunctionSpec;

/// Whether the leader can move a function's replicas freely. Match on it exhaustively, so that the compiler finds every
/// decision that a new case affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mobility {
    /// Replicas are interchangeable and can run on any suitable node.
    Free,
    /// Replicas use their node's devices, so each one depends on the hardware that is connected there.
    DeviceBound,
}

impl Mobility {
    /// Returns the mobility of a function with this spec.
    pub fn of(spec: &FunctionSpec) -> Self {
        if spec.devices().is_empty() {
            Self::Free
        } else {
            Self::DeviceBound
        }
    }
}
