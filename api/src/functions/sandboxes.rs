//! Pre-started sandboxes: running containers that use a language runtime's image but have no function yet
//! (docs/internals/decisions/0041-sandboxes.md).

use serde::{Deserialize, Serialize};

use crate::{Cpu, Egress, FunctionSpec, Memory, functions::source::Runtime};

/// The memory reserved for each unused sandbox, including Docker's own overhead.
pub const SANDBOX_MEMORY: Memory = Memory::from_mib(8);

/// The settings that are fixed when a container starts. A sandbox suits only functions with exactly these settings.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SandboxKind {
    /// The language.
    pub runtime: Runtime,
    /// The network destinations that the sandbox may reach, besides the gateway.
    pub egress: Egress,
    /// The memory limit.
    pub memory: Memory,
    /// The CPU limit, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu: Option<Cpu>,
}

impl SandboxKind {
    /// Returns the kind of sandbox that can run `spec`, or `None` if the function needs a container of its own. If
    /// `egress` is `None`, outgoing traffic is unrestricted.
    pub fn of(spec: &FunctionSpec, egress: Option<Egress>) -> Option<Self> {
        let kind = Self {
            runtime: Runtime::from_image(&spec.image)?,
            egress: egress.filter(|egress| !egress.is_all()).unwrap_or(Egress::ALL),
            memory: spec.memory_limit()?,
            cpu: spec.cpu_limit(),
        };
        (spec.devices().is_empty() && spec.user().is_none()).then_some(kind)
    }

    /// Returns the kind of sandbox that can run a pupil's Python function with default settings.
    pub fn for_lessons() -> Self {
        Self {
            runtime: Runtime::Python,
            egress: Egress::INTERNET,
            memory: crate::functions::spec::SOURCE_MEMORY_LIMIT
                .parse()
                .expect("the limit is valid"),
            cpu: None,
        }
    }
}

/// The unused sandboxes of one kind that a node should keep.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pool {
    /// The kind of sandbox.
    pub kind: SandboxKind,
    /// The number of sandboxes.
    pub size: u8,
}
