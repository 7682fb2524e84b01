//! Limits each namespace to a share of the common resources, so that no user can exhaust a resource for everyone else.
//!
//! `openfaas-fn` has a pool to itself. All other namespaces draw on a second pool of the same size, each up to its
//! share. When that pool is full, a namespace can still use a small reserve.
//!
//! Shares are checked by the leader before it proposes a change, not by `apply`. Old log entries therefore replay with
//! their original result. Existing data that exceeds a share is kept, and only growth is refused
//! (docs/internals/architecture.md#access).

#[cfg(test)]
mod tests;
mod usage;

use std::{collections::BTreeMap, error::Error, fmt};

pub use api::access::shares::Resource;
use api::{Message, ToMessage, access::shares::LOG_POOL, ids::DEFAULT_NAMESPACE, message, v1};

pub use usage::Usage;
pub(crate) use usage::{secret_bytes, settings_bytes};

use crate::state::State;

/// The shares that an admin has set for a namespace.
pub type Shares = BTreeMap<Resource, u64>;

/// The kind of a namespace, which decides its default shares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tier {
    /// `openfaas-fn`.
    Default,
    /// A namespace that an admin created.
    Ordinary,
    /// A pupil's namespace. Namespaces that do not exist also get this tier.
    Pupil,
}

impl Tier {
    /// Returns the kind of `namespace`.
    pub fn of(state: &State, namespace: &str) -> Self {
        match state.namespaces.get(namespace) {
            _ if namespace == DEFAULT_NAMESPACE => Self::Default,
            Some(found) if found.pupil.is_none() => Self::Ordinary,
            _ => Self::Pupil,
        }
    }
}

/// Returns the size of a pool of `resource`. `openfaas-fn` has one pool, and all other namespaces share another. This
/// is also the largest share that an admin can set.
pub const fn pool(resource: Resource) -> u64 {
    match resource {
        Resource::QueuedCalls => 10_000,
        Resource::QueuedBytes => 256 << 20,
        Resource::Callbacks => 64,
        Resource::KeyValue => 8 << 20,
        Resource::Secrets | Resource::Source | Resource::Settings => 16 << 20,
        Resource::Logs => LOG_POOL,
        Resource::MqttMessages => 160,
    }
}

/// Returns how much of `resource` the `namespace` may use. `u64::MAX` means unlimited, which is the default only for
/// the logs of `openfaas-fn`.
pub fn share(state: &State, namespace: &str, resource: Resource) -> u64 {
    let basic = basic_share(state, namespace, resource);
    let stored = state.namespaces.get(namespace);
    if resource != Resource::Source || stored.is_some_and(|stored| stored.shares.contains_key(&resource)) {
        return basic;
    }
    // Starter code can at most double a pupil's share, because every controller holds all copies in memory.
    basic + state.starter_bytes(namespace).min(basic)
}

/// Returns the part of the [`share`] that comes from the pool.
fn basic_share(state: &State, namespace: &str, resource: Resource) -> u64 {
    let stored = state.namespaces.get(namespace);
    let custom = stored.and_then(|stored| stored.shares.get(&resource).copied());
    custom.unwrap_or_else(|| match (Tier::of(state, namespace), resource) {
        (Tier::Default, Resource::Logs) => u64::MAX,
        (Tier::Default, _) => pool(resource),
        (Tier::Ordinary, _) => pool(resource) / 4,
        // Four callbacks, because one replica runs four queued calls at a time.
        (Tier::Pupil, Resource::Callbacks) => 4,
        // With 1/32 each, a whole class fits in the pool even if every pupil uses their full share.
        (Tier::Pupil, _) => pool(resource) / 32,
    })
}

/// Whether data in the namespace `other` counts towards the pool that `namespace` uses. Data of closed classes does not
/// count, so that it never takes space from an open class.
pub fn shares_pool(state: &State, namespace: &str, other: &str) -> bool {
    let is_same_pool = (other == DEFAULT_NAMESPACE) == (namespace == DEFAULT_NAMESPACE);
    other == namespace || is_same_pool && !state.is_in_closed_class(other)
}

/// Checks a share that an admin wants to set.
///
/// # Errors
/// A message with the allowed range.
pub fn check(resource: Resource, share: u64) -> Result<(), Message> {
    // When their share is full, callbacks and log writes wait instead of failing. A share of zero would therefore block
    // functions for ever.
    let least = match resource {
        Resource::Callbacks => 1,
        Resource::Logs => 16 << 10,
        _ => 0,
    };
    if (least..=pool(resource)).contains(&share) {
        return Ok(());
    }
    let (least, most) = (resource.amount(least), resource.amount(pool(resource)));
    Err(message!(
        "shares.out-of-range",
        "the share {resource} must be between {least} and {most}",
        resource,
        least,
        most
    ))
}

/// The usage of all resources, for the API.
#[derive(Debug)]
pub struct Overview<'a> {
    state: &'a State,
    usages: [Usage<'a>; Resource::ALL.len()],
}

impl<'a> Overview<'a> {
    /// Computes the usage of every resource from `state`.
    pub fn of(state: &'a State) -> Self {
        let usages = Resource::ALL.map(|resource| Usage::of(state, resource));
        Self { state, usages }
    }

    /// Returns the shares of `namespace`.
    pub fn shares(&self, namespace: &str) -> BTreeMap<Resource, v1::Share> {
        let stored = self.state.namespaces.get(namespace);
        let view = |(resource, usage): (Resource, &Usage)| {
            let is_stored = !matches!(
                resource,
                Resource::Callbacks | Resource::Logs | Resource::MqttMessages
            );
            let share = v1::Share {
                limit: Some(share(self.state, namespace, resource)).filter(|limit| *limit != u64::MAX),
                used: is_stored.then(|| usage.used(namespace)),
                custom: stored.is_some_and(|stored| stored.shares.contains_key(&resource)),
            };
            (resource, share)
        };
        Resource::ALL.into_iter().zip(&self.usages).map(view).collect()
    }
}

/// The error returned when a namespace's share of a resource, or the common pool, is full.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exhausted {
    /// The resource.
    pub resource: Resource,
    /// The namespace and its share; `None` if the pool is full.
    pub share: Option<(String, u64)>,
}

impl ToMessage for Exhausted {
    fn message(&self) -> Message {
        let resource = self.resource;
        let (problem, advice) = match resource {
            Resource::QueuedCalls | Resource::QueuedBytes | Resource::Callbacks | Resource::MqttMessages => (
                message!("shares.queue-full", "the queue is full"),
                message!("shares.free-queue", "wait for its calls to finish or delete some"),
            ),
            Resource::KeyValue => (
                message!("shares.kv-full", "the key-value store is full"),
                message!("shares.free-kv", "delete keys that you no longer need"),
            ),
            Resource::Secrets => (
                message!("shares.secrets-full", "the secret storage is full"),
                message!("shares.free-secrets", "remove secrets that you no longer need"),
            ),
            Resource::Source | Resource::Settings | Resource::Logs => (
                message!("shares.functions-full", "the function storage is full"),
                message!(
                    "shares.free-functions",
                    "remove functions that you no longer need"
                ),
            ),
        };
        match &self.share {
            Some((namespace, share)) => message!(
                "shares.share-exhausted",
                "{problem}: namespace {namespace} has used up its share ({resource}={amount}); {advice}, or ask an admin about its share",
                problem,
                namespace,
                resource,
                amount = resource.amount(*share),
                advice
            ),
            None => message!(
                "shares.pool-exhausted",
                "{problem}: all namespaces together have reached the limit ({resource}={amount}); an admin can check their usage with `bramble namespace shares`",
                problem,
                resource,
                amount = resource.amount(pool(resource))
            ),
        }
    }
}

impl fmt::Display for Exhausted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message())
    }
}

impl Error for Exhausted {}
