//! The operations that an engine performs on replicas.

use std::time::Duration;

use api::{FunctionName, Generation, ReplicaId, sync::DesiredReplica};

/// One step. Every step is idempotent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Start it: find or fetch the image, create and start the container, after removing the remains of an earlier run.
    Start {
        /// The replica.
        replica: ReplicaId,
        /// Its specification.
        desired: Box<DesiredReplica>,
        /// Generation of the orders.
        generation: Generation,
    },
    /// Ask the replica to exit, kill it after `grace`, and remove it. Cancels a start that is in progress.
    Stop {
        /// The replica.
        replica: ReplicaId,
        /// How long it may take to finish its invocations.
        grace: Duration,
    },
    /// Freeze the replica. It retains its memory and uses no CPU.
    Freeze {
        /// The replica.
        replica: ReplicaId,
    },
    /// Resume a paused one.
    Thaw {
        /// The replica.
        replica: ReplicaId,
    },
    /// Stop an idle replica without removing it. This frees its memory, and [`Self::Start`] restarts it faster than it
    /// creates a new one.
    Unload {
        /// The replica.
        replica: ReplicaId,
    },
}

impl Step {
    /// The replica that it concerns.
    pub fn replica(&self) -> ReplicaId {
        match self {
            Self::Start { replica, .. }
            | Self::Stop { replica, .. }
            | Self::Freeze { replica }
            | Self::Thaw { replica }
            | Self::Unload { replica } => *replica,
        }
    }

    /// Its name, for logs.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Start { .. } => "start",
            Self::Stop { .. } => "stop",
            Self::Freeze { .. } => "freeze",
            Self::Thaw { .. } => "thaw",
            Self::Unload { .. } => "unload",
        }
    }

    /// The replica's function, where the step names it.
    pub fn function(&self) -> Option<&FunctionName> {
        match self {
            Self::Start { desired, .. } => Some(&desired.spec.name),
            _ => None,
        }
    }
}
