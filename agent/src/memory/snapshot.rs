//! The planner's input.

use std::time::Duration;

use api::{
    FunctionName, Memory, ReplicaId,
    functions::sandboxes::{Pool, SandboxKind},
    memory::{EngineHealth, MemoryAccount, Residence},
};

use super::SandboxStock;

/// A node's memory at one moment. Times are measured from the agent's start.
#[derive(Clone, Debug)]
pub struct Snapshot<'a> {
    /// The current time.
    pub now: Duration,
    /// The memory for apps and replicas.
    pub capacity: Memory,
    /// The memory that apps have reserved.
    pub apps: Memory,
    /// The memory that the cache has to do without, because the kernel has killed replicas or reservations are exceeded.
    pub withheld: Memory,
    /// Whether the kernel reports a shortage, because programs use more than they requested.
    pub is_short: bool,
    /// The number of shortages since the orders last changed.
    pub shortages: u32,
    /// The functions whose jobs need the processor.
    pub jobs: &'a [FunctionName],
    /// Whether a check is running. Checks have a low CPU priority and a time limit, so the engine can starve them.
    pub is_checking: bool,
    /// When a replica was last unloaded.
    pub unloaded_at: Option<Duration>,
    /// When Raft was last seen to commit a change to functions or replicas. More commits usually follow.
    pub committed_at: Option<Duration>,
    /// The condition of the engine.
    pub engine: EngineHealth,
    /// The pools that the leader recommends, most important first.
    pub pools: &'a [Pool],
    /// The sandboxes that exist.
    pub sandboxes: &'a SandboxStock,
    /// Every replica that is desired or still exists.
    pub entries: Vec<Entry<'a>>,
}

/// One replica.
#[derive(Clone, Debug)]
pub struct Entry<'a> {
    /// The replica's id.
    pub replica: ReplicaId,
    /// The namespace of its function.
    pub namespace: &'a str,
    /// The name of its function.
    pub function: &'a str,
    /// The version of its function.
    pub version: u64,
    /// Its claim to memory.
    pub claim: Claim,
    /// Its state.
    pub residence: Residence,
    /// When it entered that state.
    pub since: Duration,
    /// The reason to run it.
    pub need: Need,
    /// Whether the leader is still waiting for it to become ready for the first time.
    pub is_new: bool,
    /// The memory that it is charged while it is loaded, including any parent interpreter in its sandbox. It is the
    /// request until [`Snapshot::with_charges`].
    pub charge: Memory,
    /// The part of the charge that exceeds its request.
    pub overuse: Memory,
    /// The recent peak of its version, with that parent.
    pub peak: Option<Memory>,
    /// The memory that it was last measured to use.
    pub measured: Option<Memory>,
    /// The kind of sandbox that it can run in.
    pub kind: Option<&'a SandboxKind>,
    /// When it last began to load.
    pub loaded_at: Option<Duration>,
    /// When it last ran a call. A waiting call does not count.
    pub used_at: Option<Duration>,
    /// Whether it is called so often that it would stay loaded in a container of its own.
    pub is_popular: bool,
    /// The number of callers above its most deeply nested call, whether running or waiting.
    pub depth: u8,
    /// Whether it is waiting for a call of its own.
    pub is_calling: bool,
    /// Whether it is leaving, or a newer version of its function is desired here.
    pub is_superseded: bool,
    /// Whether it has exited or failed to start since it was last healthy.
    pub has_failed: bool,
    /// Whether its start is waiting for an image or for files, and so uses no memory yet.
    pub is_fetching: bool,
    /// Whether it is ready, and no attempt to freeze it has failed.
    pub can_freeze: bool,
    /// Whether it has to be loaded again to get the current runtime, and has no step in progress.
    pub is_outdated: bool,
}

/// A replica's claim to memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Claim {
    /// The replica must stay up.
    Reserved,
    /// The replica may be unloaded while it is idle.
    #[default]
    Cached,
    /// The replica is no longer desired, and keeps its memory until it has stopped.
    Leaving,
}

/// The reason to run a replica, most pressing first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    /// A call or a console run is waiting or in progress.
    Call,
    /// The replica must show that it works before it is reported as ready.
    Trial,
    /// A call may come later.
    #[default]
    Nothing,
}

/// Adds up the charges of the `selected` entries.
pub(super) fn total(entries: &[&Entry<'_>], selected: impl Fn(&Entry<'_>) -> bool) -> Memory {
    let entries = entries.iter().filter(|entry| selected(entry));
    entries.map(|entry| entry.charge).sum()
}

impl Snapshot<'_> {
    /// Returns the uses of the node's memory.
    pub fn account(&self) -> MemoryAccount {
        let mut account = MemoryAccount {
            capacity: self.capacity,
            apps: self.apps,
            reserved: self.withheld,
            sandboxes: super::spares::size(self.sandboxes.vacant.iter()),
            ..MemoryAccount::default()
        };
        for entry in &self.entries {
            let sum = match entry.claim {
                Claim::Reserved => &mut account.reserved,
                _ if entry.is_idle() => &mut account.idle,
                _ if entry.residence.holds_memory() => &mut account.busy,
                _ => continue,
            };
            *sum = sum.saturating_add(entry.charge);
        }
        account
    }
}
