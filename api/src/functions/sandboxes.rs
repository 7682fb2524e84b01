//! Pre-started sandboxes: running containers that use a language runtime's image but have no function yet
//! (docs/internals/decisions/0041-sandboxes.md).

use serde::{Deserialize, Serialize};

use crate::{
    Egress, FunctionSpec, Memory,
    functions::{imports::Imports, source::Runtime},
};

/// The memory reserved for each unused sandbox, including Docker's own overhead.
pub const SANDBOX_MEMORY: Memory = Memory::from_mib(8);

/// The memory limit of a sandbox without a function.
pub const VACANT_MEMORY_LIMIT: Memory = Memory::from_mib(128);

/// The settings that are fixed when a container starts. A sandbox suits only functions with exactly these settings.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SandboxKind {
    /// The language.
    pub runtime: Runtime,
    /// The network destinations that the sandbox may reach, besides the gateway.
    pub egress: Egress,
}

impl SandboxKind {
    /// Returns the kind of sandbox that can run `spec`, or `None` if the function needs a container of its own. If
    /// `egress` is `None`, outgoing traffic is unrestricted.
    pub fn of(spec: &FunctionSpec, egress: Option<Egress>) -> Option<Self> {
        let kind = Self {
            runtime: Runtime::from_image(&spec.image)?,
            egress: egress.filter(|egress| !egress.is_all()).unwrap_or(Egress::ALL),
        };
        (spec.memory_limit().is_some() && spec.devices().is_empty() && spec.user().is_none()).then_some(kind)
    }

    /// Returns the default memory request of the functions that run in such a sandbox.
    pub fn request(&self) -> Memory {
        self.runtime
            .memory_request()
            .parse()
            .expect("the default is valid")
    }

    /// Returns the kind of sandbox that can run a pupil's Python function with default settings.
    pub fn for_lessons() -> Self {
        Self {
            runtime: Runtime::Python,
            egress: Egress::INTERNET,
        }
    }
}

/// The unused sandboxes of one kind that a node should keep, as far as its memory allows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pool {
    /// The kind of sandbox.
    pub kind: SandboxKind,
    /// The number of sandboxes to keep while none has been used: the expected ones and a few spares.
    pub size: u8,
    /// The number of sandboxes that the node's functions will probably occupy. These are not replaced once taken.
    #[serde(default)]
    pub expected: u8,
    /// The number of namespaces that the node will probably have, which is at most `expected`. One sandbox is held
    /// back for each that has none yet.
    #[serde(default)]
    pub namespaces: u8,
    /// The modules that many of the kind's functions import.
    #[serde(default)]
    pub imports: Imports,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::functions::spec::SOURCE_MEMORY_LIMIT;

    #[test]
    fn a_vacant_sandbox_has_the_default_limit_of_source_code() {
        assert_eq!(SOURCE_MEMORY_LIMIT.parse().ok(), Some(VACANT_MEMORY_LIMIT));
    }
}
