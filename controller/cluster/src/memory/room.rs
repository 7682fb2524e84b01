//! Adds up the replicas of one node, and decides whether another fits.

use std::collections::BTreeMap;

use api::{
    FunctionName, FunctionSpec, Memory, NodeId,
    memory::{
        MemoryAccount,
        tuning::{FILES_DIVISOR, KEPT_DIVISOR, KEPT_SHARES, SLOTS},
    },
};

use super::amounts::{self, Amounts};
use crate::{functions::secrets::SecretName, state::State};

/// A file in memory occupies whole pages.
const PAGE_BYTES: u64 = 4096;

/// The demands of one replica on its node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Footprint<'a> {
    pub(crate) name: &'a FunctionName,
    pub(crate) request: Amounts,
    /// The recent peak of its version. Only the soft rules use it, which never keep a function from its minimum.
    pub(crate) peak: Memory,
    /// The part of `peak` that it has not used lately. In a reservation, only the function's other replicas leave it free.
    pub(crate) dormant: Memory,
    /// Whether the replica belongs in the node's cache. Otherwise it needs a reservation.
    pub(crate) may_sleep: bool,
    /// The size of the code, data and secrets, which stay in memory while the replica is unloaded.
    pub(crate) file_bytes: u64,
    /// Whether the replica is draining or outdated. Its successor may then have its place in the cache.
    pub(crate) is_leaving: bool,
}

impl<'a> Footprint<'a> {
    /// Returns the footprint of a new replica of `spec`.
    pub(crate) fn of(state: &State, spec: &'a FunctionSpec) -> Self {
        let source = state.function(&spec.name).and_then(|known| known.source.as_ref());
        let code = source.iter().flat_map(|version| version.source.files.values());
        let data = source.iter().flat_map(|version| version.data.values());
        let secret = |name: &String| state.secret(&SecretName::new(spec.name.namespace(), name));
        let secrets = spec.secrets.iter().filter_map(secret);
        let texts = code.chain(secrets.map(|secret| &secret.value.0));
        let sizes = data.map(|stored| stored.file.bytes);
        let sizes = sizes.chain(texts.map(|text| text.len() as u64));
        Self {
            name: &spec.name,
            request: amounts::request(spec),
            peak: Memory::ZERO,
            dormant: Memory::ZERO,
            may_sleep: state.idle_limit(spec).is_some(),
            file_bytes: sizes.map(|bytes| bytes.max(1).next_multiple_of(PAGE_BYTES)).sum(),
            is_leaving: false,
        }
    }

    /// Returns the larger of the request and the peak.
    pub(crate) fn charge(&self) -> Memory {
        self.request.memory.max(self.peak)
    }

    /// Returns the part of the charge that other functions cannot have while the replica is loaded.
    pub(crate) fn held(&self) -> Memory {
        if self.may_sleep {
            self.charge()
        } else {
            self.request.memory.max(self.peak.saturating_sub(self.dormant))
        }
    }
}

/// The sums over some cached replicas.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Tally {
    replicas: u64,
    file_bytes: u64,
    request: Amounts,
    /// The charges beyond the requests.
    overuse: Amounts,
}

/// One node's reservations and cached replicas.
#[derive(Clone, Debug, Default)]
pub(crate) struct Room<'a> {
    pub(crate) capacity: Amounts,
    apps: Memory,
    /// The reservations of replicas.
    pub(crate) reserved: Amounts,
    /// The charges of those replicas beyond their reservations.
    overuse: Amounts,
    /// The memory that the node does without, because its kernel has killed replicas.
    pub(crate) withheld: Memory,
    /// The part of the cache that running work holds, or is about to.
    pub(crate) busy: Memory,
    /// The number of cached replicas that are loading, or waiting for their turn.
    pub(crate) backlog: usize,
    cached: Tally,
    /// Has an entry for each namespace with a replica that may sleep.
    pub(super) namespaces: BTreeMap<&'a str, Tally>,
    /// The cached replicas of each function, or the dormant part of its reservations' peaks.
    functions: BTreeMap<&'a FunctionName, Tally>,
}

impl<'a> Room<'a> {
    /// Returns the room on `node` with its apps, but without replicas.
    pub(crate) fn new(state: &State, node: NodeId) -> Self {
        let facts = state.node(node).map(|node| &node.facts);
        let apps = state.apps().reservations().filter(|(home, _)| *home == node);
        Self {
            capacity: facts.map(amounts::for_replicas).unwrap_or_default(),
            apps: apps.map(|(_, memory)| memory).sum(),
            ..Self::default()
        }
    }

    pub(crate) fn add(&mut self, replica: &Footprint<'a>) {
        if replica.may_sleep {
            self.namespaces.entry(replica.name.namespace()).or_default();
        }
        self.count(replica, Amounts::plus, u64::saturating_add);
    }

    pub(crate) fn remove(&mut self, replica: &Footprint<'a>) {
        self.count(replica, Amounts::minus, u64::saturating_sub);
    }

    fn count(
        &mut self,
        replica: &Footprint<'a>,
        amounts: fn(Amounts, Amounts) -> Amounts,
        numbers: fn(u64, u64) -> u64,
    ) {
        let of_memory = |memory| Amounts {
            memory,
            ..Amounts::default()
        };
        let overuse = of_memory(replica.held().saturating_sub(replica.request.memory));
        if !replica.may_sleep {
            self.reserved = amounts(self.reserved, replica.request);
            self.overuse = amounts(self.overuse, overuse);
            let dormant = replica.charge().saturating_sub(replica.held());
            if dormant > Memory::ZERO {
                let function = self.functions.entry(replica.name).or_default();
                function.overuse = amounts(function.overuse, of_memory(dormant));
            }
        } else if !replica.is_leaving {
            let namespace = self.namespaces.entry(replica.name.namespace()).or_default();
            let function = self.functions.entry(replica.name).or_default();
            for tally in [&mut self.cached, namespace, function] {
                tally.replicas = numbers(tally.replicas, 1);
                tally.file_bytes = numbers(tally.file_bytes, replica.file_bytes);
                tally.request = amounts(tally.request, replica.request);
                tally.overuse = amounts(tally.overuse, overuse);
            }
        }
    }

    /// Returns the node's account of requests, as it would be with every cached replica loaded.
    pub(crate) fn account(&self) -> MemoryAccount {
        MemoryAccount {
            capacity: self.capacity.memory,
            apps: self.apps,
            reserved: self.reserved.memory,
            idle: self.cached.request.memory,
            ..MemoryAccount::default()
        }
    }

    /// Like [`Self::account`], but with charges.
    pub(crate) fn charges(&self) -> MemoryAccount {
        let requests = self.account();
        MemoryAccount {
            reserved: [requests.reserved, self.overuse.memory, self.withheld]
                .into_iter()
                .sum(),
            idle: requests.idle.saturating_add(self.cached.overuse.memory),
            ..requests
        }
    }

    /// Returns the amount by which the charges would overfill the node with `replica`, beside the reservations and the
    /// function's other replicas. An excess of requests alone does not count, because other rules allow or refuse that.
    pub(crate) fn overfill(&self, replica: &Footprint<'_>) -> Memory {
        let siblings = self.functions.get(replica.name).copied().unwrap_or_default();
        let own = replica.peak.saturating_sub(replica.request.memory);
        let overuse: Memory = [own, siblings.overuse.memory, self.overuse.memory, self.withheld]
            .into_iter()
            .sum();
        overuse.saturating_sub(
            self.limit_for(replica)
                .memory
                .saturating_sub(replica.request.memory),
        )
    }

    /// Returns the part of the cache that the charges of `replica` and of its function's other replicas leave.
    pub(crate) fn beside(&self, replica: &Footprint<'_>) -> Memory {
        let siblings = self.functions.get(replica.name).copied().unwrap_or_default();
        let own = [siblings.request.memory, siblings.overuse.memory, replica.charge()];
        self.charges().cache().saturating_sub(own.into_iter().sum())
    }

    /// Returns the memory that a replica can have without waiting for running work.
    pub(crate) fn available(&self) -> Memory {
        self.charges().cache().saturating_sub(self.busy)
    }

    /// Returns the requests of the cached replicas plus `more`, in thousandths of the cache.
    pub(crate) fn load(&self, more: Memory) -> u64 {
        let account = self.account();
        account.idle.saturating_add(more).bytes().saturating_mul(1000) / account.cache().bytes().max(1)
    }

    /// Returns the size that the cache would have if replicas had `reserved` this much.
    pub(crate) fn cache_with(&self, reserved: Amounts) -> Amounts {
        let mut cache = self.capacity.minus(reserved);
        cache.memory = cache.memory.saturating_sub(self.apps);
        cache
    }

    /// Returns the most that `replica` may request. The cached replicas of one function must fit together, because they
    /// exist to run at the same time.
    pub(crate) fn limit_for(&self, replica: &Footprint<'_>) -> Amounts {
        let cache = self.cache_with(self.reserved);
        match self.functions.get(replica.name) {
            Some(siblings) if replica.may_sleep => cache.minus(siblings.request),
            _ => cache,
        }
    }

    /// Whether the node can keep `replica` while it is unloaded. If all replicas fit in memory together, their requests
    /// cover their files.
    pub(crate) fn has_slot_for(&self, replica: &Footprint<'_>) -> bool {
        if !replica.may_sleep || replica.is_leaving {
            return true;
        }
        let own = self.namespaces.get(replica.name.namespace());
        let own = own.copied().unwrap_or_default();
        let budget = self.capacity.memory.bytes() / FILES_DIVISOR;
        is_within(SLOTS, self.cached.replicas, own.replicas, 1)
            && (replica.request.memory <= self.account().free()
                || is_within(budget, self.cached.file_bytes, own.file_bytes, replica.file_bytes))
    }

    pub(crate) fn fits(&self, replica: &Footprint<'_>) -> bool {
        replica.request.fits(self.limit_for(replica)) && self.has_slot_for(replica)
    }
}

/// Whether a namespace may have `more` of `limit`, if it has `own` of the amount that is `used`.
fn is_within(limit: u64, used: u64, own: u64, more: u64) -> bool {
    let kept = limit / KEPT_DIVISOR;
    let is_small = own + more <= kept / KEPT_SHARES;
    more == 0 || used + more <= if is_small { limit } else { limit - kept }
}
