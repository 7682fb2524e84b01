//! The sums that the scheduler, the node and the views share.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::tuning::NESTED_DIVISOR;
use crate::Memory;

/// The uses of a node's memory. A replica counts with its request, or with its recent peak if that is larger.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MemoryAccount {
    /// The memory that the system leaves for apps and functions.
    pub capacity: Memory,
    /// Reserved for apps.
    pub apps: Memory,
    /// Reserved for replicas that must stay up.
    pub reserved: Memory,
    /// Held by other replicas that are starting, working or stopping.
    pub busy: Memory,
    /// Held by idle replicas that may be unloaded.
    pub idle: Memory,
    /// Held by vacant sandboxes. They give way to everything else, so their memory counts as free.
    pub sandboxes: Memory,
}

impl MemoryAccount {
    /// Returns the memory that is not reserved. Functions that may sleep share it.
    pub fn cache(&self) -> Memory {
        self.capacity
            .saturating_sub(self.apps)
            .saturating_sub(self.reserved)
    }

    /// Returns the memory that a replica can have once the idle ones are unloaded.
    pub fn available(&self) -> Memory {
        self.cache().saturating_sub(self.busy)
    }

    /// Returns the memory that a replica can have without unloading another.
    pub fn free(&self) -> Memory {
        self.available().saturating_sub(self.idle)
    }

    /// Returns the amount by which the node would exceed its capacity with `request` added.
    pub fn shortfall(&self, request: Memory) -> Memory {
        let total: Memory = [self.apps, self.reserved, self.busy, self.idle, request]
            .into_iter()
            .sum();
        total.saturating_sub(self.capacity)
    }

    /// Returns the amount by which nested calls may always exceed the capacity.
    pub fn nested_allowance(&self) -> Memory {
        Memory::from_bytes(self.capacity.bytes() / NESTED_DIVISOR)
    }
}
