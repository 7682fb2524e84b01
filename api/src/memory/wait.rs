//! The planner's answer to why a replica is not running yet.

use serde::{Deserialize, Serialize};

use super::Obstacle;

/// What a replica is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Wait {
    /// Reservations and running work hold the memory.
    Memory,
    /// Its namespace must let its work drain, so that a larger replica gets a turn.
    Share,
    /// The memory is held by callers that are all waiting for nested calls.
    Callers,
    /// It has a reservation, but other replicas still hold that memory.
    Reservation,
    /// It is an update, and the old version's calls hold the memory that it will take over.
    Predecessor,
    /// It has given its memory to an update, which will take over its calls.
    Successor,
    /// The replicas whose memory or sandbox it gets are still unloading.
    Unloads,
    /// A short call in its namespace is about to end, and free a sandbox.
    Lender,
    /// Enough replicas are loading already.
    Turn,
    /// It needs a new container, and the engine is creating enough already.
    Container,
    /// The engine is not responding, or starts no containers.
    Engine,
    /// Its own start. An unknown reason is read as this one.
    #[serde(other)]
    Start,
}

impl Wait {
    /// Returns the kind of obstacle, which decides how long a call stays.
    pub fn obstacle(self) -> Obstacle {
        match self {
            Self::Memory | Self::Share | Self::Predecessor | Self::Successor => Obstacle::Memory,
            Self::Callers => Obstacle::Callers,
            Self::Engine => Obstacle::Engine,
            Self::Reservation | Self::Unloads | Self::Lender | Self::Turn | Self::Container | Self::Start => {
                Obstacle::Starts
            }
        }
    }
}
