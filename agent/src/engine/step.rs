//! The operations that an engine performs on replicas.

use std::time::Duration;

use api::{FunctionName, Generation, ReplicaId, leader::sync::DesiredReplica};

/// An idempotent operation on one replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Remove any leftovers from an earlier run, find or fetch the image, and create and start the container.
    Start {
        /// The replica.
        replica: ReplicaId,
        /// The replica's specification.
        desired: Box<DesiredReplica>,
        /// The generation of the leader's orders that requested this replica.
        generation: Generation,
        /// Whether the engine may run the program under an init process.
        allows_init: bool,
    },
    /// Ask the replica to exit, kill it after `grace`, and remove it. Cancels a start that is in progress.
    Stop {
        /// The replica.
        replica: ReplicaId,
        /// The time allowed for finishing its invocations.
        grace: Duration,
    },
    /// Freeze the replica. It retains its memory and uses no CPU.
    Freeze {
        /// The replica.
        replica: ReplicaId,
    },
    /// Resume a frozen replica.
    Thaw {
        /// The replica.
        replica: ReplicaId,
    },
    /// Stop an idle replica without removing it. This frees its memory, and restarting it with [`Self::Start`] is
    /// faster than creating a new replica.
    Unload {
        /// The replica.
        replica: ReplicaId,
    },
}

impl Step {
    /// Returns the replica that the step applies to.
    pub fn replica(&self) -> ReplicaId {
        match self {
            Self::Start { replica, .. }
            | Self::Stop { replica, .. }
            | Self::Freeze { replica }
            | Self::Thaw { replica }
            | Self::Unload { replica } => *replica,
        }
    }

    /// Returns the step's name, for logs.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Start { .. } => "start",
            Self::Stop { .. } => "stop",
            Self::Freeze { .. } => "freeze",
            Self::Thaw { .. } => "thaw",
            Self::Unload { .. } => "unload",
        }
    }

    /// Returns the replica's function, if the step specifies it.
    pub fn function(&self) -> Option<&FunctionName> {
        match self {
            Self::Start { desired, .. } => Some(&desired.spec.name),
            _ => None,
        }
    }
}
