//! Counts how much of a resource each namespace uses, and decides whether it may use more.

use std::collections::BTreeMap;

use api::{FunctionSpec, ids::DEFAULT_NAMESPACE};

use super::{Exhausted, Resource, pool, share, shares_pool};
use crate::{sealed::Sealed, state::State};

/// A namespace can use this fraction of the pool even when the pool is full. With 512 namespaces, that adds half a pool.
const RESERVE_DIVISOR: u64 = 1024;

/// The minimum charge for a secret or a function, which also limits their number.
const MIN_CHARGE_BYTES: u64 = 1024;

/// The bytes that sealing adds to a secret: a nonce and a tag.
const SEAL_OVERHEAD: u64 = 28;

/// The approximate memory overhead of one variable, label or annotation.
const SETTING_OVERHEAD: usize = 64;

/// The account of all calls that are queued for namespaces that do not exist. Anyone can queue such calls.
const UNKNOWN_ACCOUNT: &str = "";

/// How much of one resource each namespace uses.
#[derive(Clone, Debug)]
pub struct Usage<'a> {
    state: &'a State,
    resource: Resource,
    used: BTreeMap<&'a str, u64>,
}

impl<'a> Usage<'a> {
    /// Counts what is stored in `state`. Callbacks, logs and MQTT messages are not stored there, and count as zero.
    pub fn of(state: &'a State, resource: Resource) -> Self {
        let used = BTreeMap::new();
        let mut usage = Self {
            state,
            resource,
            used,
        };
        match resource {
            Resource::QueuedCalls | Resource::QueuedBytes => {
                for batch in state.queue.batches.values() {
                    for (namespace, calls, bytes) in batch.namespaces() {
                        let is_count = resource == Resource::QueuedCalls;
                        usage.add(namespace, if is_count { calls } else { bytes });
                    }
                }
            }
            Resource::KeyValue => {
                for (name, keys) in &state.kv {
                    usage.add(name.namespace(), keys.bytes() as u64);
                }
            }
            Resource::Secrets => {
                for (name, secret) in &state.secrets {
                    usage.add(name.namespace(), secret_bytes(&secret.value));
                }
            }
            Resource::Source => {
                for (name, function) in &state.functions {
                    usage.add(name.namespace(), function.source_bytes() as u64);
                }
            }
            Resource::Settings => {
                for (name, function) in &state.functions {
                    usage.add(name.namespace(), settings_bytes(&function.spec));
                }
            }
            Resource::Callbacks | Resource::Logs | Resource::MqttMessages => {}
        }
        usage
    }

    /// Returns how much `namespace` uses.
    pub fn used(&self, namespace: &str) -> u64 {
        let used = self.used.get(self.state.account(namespace));
        used.copied().unwrap_or_default()
    }

    /// Adds `amount` to the usage of `namespace`, whether or not it fits.
    pub fn add(&mut self, namespace: &str, amount: u64) {
        *self.used.entry(self.state.account(namespace)).or_default() += amount;
    }

    /// Subtracts `amount` from the usage of `namespace`.
    pub fn release(&mut self, namespace: &str, amount: u64) {
        let used = self.used.entry(self.state.account(namespace)).or_default();
        *used = used.saturating_sub(amount);
    }

    /// Returns how much more `namespace` may use.
    pub fn room(&self, namespace: &str) -> u64 {
        let own = self.room_in_share(namespace);
        if namespace == DEFAULT_NAMESPACE {
            return own;
        }
        // Anyone can queue calls for a closed class, so those must stay within the pool.
        let is_queue = matches!(self.resource, Resource::QueuedCalls | Resource::QueuedBytes);
        let counts =
            |other: &str| shares_pool(self.state, namespace, other) || is_queue && other != DEFAULT_NAMESPACE;
        // Data beyond a share was stored before the share applied. It must not use up the pool for the others.
        let others = self.used.iter().filter(|(name, _)| counts(name));
        let taken = others.map(|(name, used)| share(self.state, name, self.resource).min(*used));
        let pool = pool(self.resource);
        let reserve = (pool / RESERVE_DIVISOR).saturating_sub(self.used(namespace));
        own.min(pool.saturating_sub(taken.sum()).max(reserve))
    }

    /// Checks whether `namespace` may use `amount` more.
    ///
    /// # Errors
    /// [`Exhausted`] with the limit that would be exceeded.
    pub fn check(&self, namespace: &str, amount: u64) -> Result<(), Exhausted> {
        if amount == 0 || amount <= self.room(namespace) {
            return Ok(());
        }
        let resource = self.resource;
        let is_own = amount > self.room_in_share(namespace);
        let share = is_own.then(|| (namespace.to_owned(), share(self.state, namespace, resource)));
        Err(Exhausted { resource, share })
    }

    fn room_in_share(&self, namespace: &str) -> u64 {
        share(self.state, namespace, self.resource).saturating_sub(self.used(namespace))
    }
}

impl State {
    /// Returns the name under which the usage of `namespace` is counted. All namespaces that do not exist share one.
    pub fn account(&self, namespace: &str) -> &str {
        match self.namespaces.get_key_value(namespace) {
            Some((name, _)) => name,
            None if namespace == DEFAULT_NAMESPACE => DEFAULT_NAMESPACE,
            None => UNKNOWN_ACCOUNT,
        }
    }
}

/// Returns the size of the value inside a sealed secret, which is stored as base64.
pub(crate) fn secret_bytes(value: &Sealed) -> u64 {
    (value.0.len() as u64 * 3 / 4)
        .saturating_sub(SEAL_OVERHEAD)
        .max(MIN_CHARGE_BYTES)
}

/// Returns the size of everything in `spec` that a user can make long.
pub(crate) fn settings_bytes(spec: &FunctionSpec) -> u64 {
    let pairs = [&spec.env, &spec.labels, &spec.annotations].into_iter().flatten();
    let pairs = pairs.map(|(key, value)| key.len() + value.len());
    let constraints = spec.constraints.iter().map(|constraint| constraint.text.len());
    let texts = spec.secrets.iter().chain(&spec.process).chain([&spec.image]);
    let all = pairs.chain(constraints).chain(texts.map(String::len));
    (all.map(|bytes| bytes + SETTING_OVERHEAD).sum::<usize>() as u64).max(MIN_CHARGE_BYTES)
}
