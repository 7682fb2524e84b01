//! The engine's sandboxes as the planner sees them, and the planner's instructions for them.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::{
    Memory, ReplicaId,
    functions::{
        imports::Imports,
        sandboxes::{Pool, SandboxKind},
    },
};

/// The settings that an engine uses to start replicas quickly.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StartPolicy {
    /// The replicas to start first, because calls are waiting for them.
    pub urgent: BTreeSet<ReplicaId>,
    /// The replicas that are stopping and can no longer receive calls. Their sandboxes may be recycled.
    pub retired: BTreeSet<ReplicaId>,
    /// The loading replicas whose sandbox keeps its parent interpreter, extended by their imports. For all other
    /// replicas, the parent is ended.
    pub forking: BTreeSet<ReplicaId>,
    /// The keys of the vacant sandboxes to remove. They exit and leave the [`SandboxStock`] at once.
    pub discard: BTreeSet<String>,
    /// The pool to fill, until it has `size` unused sandboxes whose parent interpreters have exactly its `imports`.
    pub refill: Option<Pool>,
    /// Whether no call is waiting, so that the containers from before a reboot may be removed.
    pub is_calm: bool,
}

/// An engine's sandboxes at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SandboxStock {
    /// The vacant sandboxes, starting with the one that has been vacant longest. A replica takes the first of its kind
    /// and namespace, or else the first unused one of its kind.
    pub vacant: Vec<VacantSandbox>,
    /// The replicas that have a sandbox, and whether it can be recycled. A replica is listed from the moment that it
    /// takes the sandbox until the sandbox has been cleaned.
    pub occupied: BTreeMap<ReplicaId, bool>,
    /// The memory of the parent interpreter beside each of those replicas.
    pub parents: BTreeMap<ReplicaId, Memory>,
    /// The kinds whose pools are not refilled for now, because the last attempt failed.
    pub failing: BTreeSet<SandboxKind>,
}

/// A sandbox that is waiting for a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VacantSandbox {
    /// Identifies the sandbox in [`StartPolicy::discard`].
    pub key: String,
    /// The kind of replica that it can run.
    pub kind: SandboxKind,
    /// The namespace that has used it, if any.
    pub namespace: Option<String>,
    /// The time since it was recycled, or zero if it is unused.
    pub vacant_for: Duration,
    /// The modules that its parent interpreter has imported.
    pub imports: Imports,
    /// The memory of its parent interpreter.
    pub parent: Memory,
}
