//! MQTT subscriptions and message routing (docs/internals/architecture.md#triggers-and-timelines).
//!
//! A function lists its topics in the annotation `topic`, as for OpenFaaS connectors. The broker's address is stored in
//! a secret. Without that secret, the topics are left to an external connector.
//!
//! Successive leaders use the same persistent session at the broker. [`Record`] describes that session in the
//! replicated state, and [`Session`] decides which requests the current leader sends to the broker. The controller owns
//! the connection.

mod delivery;
mod record;
mod retained;
mod session;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use api::{FunctionSpec, ids::DEFAULT_NAMESPACE, queue::topic};

pub use crate::functions::secrets::{BROKER, CERTIFICATE};
use crate::{functions::secrets::SecretName, state::State};
pub use delivery::Message;
pub use record::Record;
pub use session::{Session, Step};

impl State {
    /// The session at the MQTT broker, once a leader has recorded it.
    pub fn mqtt(&self) -> Option<&Record> {
        self.mqtt.as_deref()
    }
}

/// Whether a broker is configured.
pub(crate) fn has_broker(state: &State) -> bool {
    state
        .secret(&SecretName::new(DEFAULT_NAMESPACE, BROKER))
        .is_some()
}

/// Whether any function has a topic to subscribe to.
pub fn has_subscribers(state: &State) -> bool {
    let mut functions = state.functions().values();
    functions.any(|function| filters(&function.spec).next().is_some())
}

/// Returns the function's topics that are valid MQTT filters. A broker may disconnect a client that sends an invalid
/// filter.
fn filters(spec: &FunctionSpec) -> impl Iterator<Item = &str> {
    spec.topics().filter(|filter| topic::check(filter).is_ok())
}

/// Removes each non-shared filter that a wider filter covers, unless it is in `keep`. Overlapping filters produce extra
/// copies of a message, which use up the broker's single queue for the whole bramble.
fn without_covered(mut filters: BTreeSet<String>, keep: &BTreeSet<String>) -> BTreeSet<String> {
    let wide = filters
        .iter()
        .filter(|filter| !topic::is_shared(filter) && filter.contains(['+', '#']));
    let wide: Vec<_> = wide.cloned().collect();
    filters.retain(|filter| {
        let covers = |other: &String| other != filter && topic::matches(other, filter);
        topic::is_shared(filter) || keep.contains(filter) || !wide.iter().any(covers)
    });
    filters
}

/// Merges overlapping `filters`, so that a broker has no reason to send a message twice. Filters stay separate where the broker
/// has refused their merged form.
fn without_overlaps(filters: BTreeSet<String>, is_refused: impl Fn(&str) -> bool) -> BTreeSet<String> {
    let mut disjoint = BTreeSet::<String>::new();
    for mut filter in filters {
        while let Some((other, merged)) = disjoint.iter().find_map(|other| {
            let merged = topic::merge(&filter, other).filter(|merged| !is_refused(merged))?;
            Some((other.clone(), merged))
        }) {
            disjoint.remove(&other);
            filter = merged;
        }
        disjoint.insert(filter);
    }
    disjoint
}
