//! Shows the uses of a node's memory, and the apps and functions that hold it.

use std::{cmp::Reverse, collections::BTreeMap};

use api::{
    Memory, NodeId,
    memory::{MemoryAccount, Residence},
    message,
    nodes::sensors::{Severity, Warning},
    problems::ProblemKind,
    v1::{MemoryHolder, MemoryPart, MemoryUse},
};

use super::residence;
use crate::{
    access::visibility::{Audience, may_view_function},
    leader::memory::LeaderMemory,
    placement::capacity,
    state::State,
};

/// Returns the account of `node`. A lost node's last report is ignored, so only its reservations count.
pub(super) fn account(state: &State, memory: &LeaderMemory, node: NodeId) -> MemoryAccount {
    let mut account = capacity::account(state, &memory.reports, node);
    if residence::report(state, memory, node).is_none() {
        account.busy = Memory::ZERO;
        account.idle = Memory::ZERO;
    }
    account
}

/// Returns the memory of the apps, the reservations and the loaded replicas.
pub(super) fn requested(account: MemoryAccount) -> Memory {
    [account.apps, account.reserved, account.busy, account.idle]
        .into_iter()
        .sum()
}

/// Divides a node's `total` memory by use.
pub(super) fn divide(total: Memory, account: MemoryAccount) -> MemoryUse {
    MemoryUse {
        system_bytes: total.saturating_sub(account.capacity).bytes(),
        apps_bytes: account.apps.bytes(),
        reserved_bytes: account.reserved.bytes(),
        busy_bytes: account.busy.bytes(),
        idle_bytes: account.idle.bytes(),
        sandboxes_bytes: account.sandboxes.bytes(),
        free_bytes: account.free().saturating_sub(account.sandboxes).bytes(),
    }
}

/// Returns the apps and functions that hold memory on `node` and that `user` may view, largest first.
pub fn memory_holders(state: &State, memory: &LeaderMemory, node: NodeId, user: &str) -> Vec<MemoryHolder> {
    if residence::report(state, memory, node).is_none() {
        return Vec::new();
    }
    let mut sums: BTreeMap<(MemoryPart, String), (u64, u64)> = BTreeMap::new();
    if Audience::Admins.includes(state, user) {
        for (name, app) in state.apps().iter().filter(|(_, app)| !app.stopped) {
            if app.home.node == node || app.moving().is_some_and(|transfer| transfer.to.node == node) {
                let bytes = app.outline.memory.bytes();
                sums.insert((MemoryPart::Apps, name.to_owned()), (bytes, bytes));
            }
        }
    }
    for (id, replica) in state.replicas_on(node) {
        let part = match residence::of(state, memory, id, replica) {
            Some(held) if replica.is_draining() && held.holds_memory() => MemoryPart::Busy,
            _ if !replica.is_draining() && !state.is_cached(replica) => MemoryPart::Reserved,
            Some(Residence::Idle | Residence::Frozen) => MemoryPart::Idle,
            Some(Residence::Loading | Residence::Busy | Residence::Unloading) => MemoryPart::Busy,
            Some(Residence::Unloaded | Residence::Waiting) | None => continue,
        };
        // A removed function may have been private.
        if state.function(&replica.function).is_some() && may_view_function(state, user, &replica.function) {
            let (charged, requested) = sums.entry((part, replica.function.to_string())).or_default();
            *charged = charged.saturating_add(capacity::charge(state, &memory.reports, replica).bytes());
            *requested = requested.saturating_add(residence::request(state, replica).bytes());
        }
    }
    let mut holders: Vec<_> = sums
        .into_iter()
        .map(|((part, name), (bytes, requested))| MemoryHolder {
            name,
            part,
            bytes,
            requested_bytes: (requested < bytes).then_some(requested),
        })
        .collect();
    holders.sort_by_key(|holder| Reverse(holder.bytes));
    holders
}

/// Returns the warning of a node whose kernel has killed replicas for lack of memory.
pub(super) fn kills(memory: &LeaderMemory, id: NodeId) -> Option<Warning> {
    let withheld = memory.reports.memory(id)?.kills?.withheld.bytes() >> 20;
    let sentence = message!(
        "nodes.memory-kills",
        "This Pi ran out of memory, and Linux killed processes in its functions. It runs fewer replicas for now, and leaves {withheld} MiB unused.",
        withheld
    );
    let fix = message!(
        "nodes.memory-kills-fix",
        "Lower the `limits.memory` of its largest functions and apps, stop other programs on it, or add another Pi. It uses all of its memory again once that is free and nothing has been killed for five minutes."
    );
    Some(Warning::new(
        ProblemKind::MemoryShort,
        Severity::Warning,
        sentence,
        fix,
    ))
}
