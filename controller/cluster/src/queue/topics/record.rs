//! The replicated record of the MQTT session. It is needed because a broker cannot list a client's subscriptions.

use std::collections::{BTreeMap, BTreeSet};

use api::{FunctionName, Timestamp};
use serde::{Deserialize, Serialize};

use crate::state::State;

/// The largest subscription identifier of MQTT 5.
const MAX_ID: u32 = (1 << 28) - 1;

/// The state of the session at the broker, saved for the next leader.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The broker's address, without user and password.
    pub(super) broker: String,
    /// Whether the broker tags messages with subscription identifiers.
    pub(super) identifiers: bool,
    /// Whether the session may have subscriptions that are not listed here.
    pub(super) inherited: bool,
    /// Every subscription that may exist at the broker. Granted subscriptions are sorted oldest first.
    pub(super) subscriptions: Vec<Subscription>,
    /// Each function's topic filters for which retained messages have already been requested.
    pub(super) functions: BTreeMap<FunctionName, Subscriber>,
}

impl Record {
    /// Removes the functions in `namespace` from the record at once. The leader's regular update removes deleted
    /// functions only while it is connected to the broker.
    pub(crate) fn forget_namespace(&mut self, namespace: &str) {
        self.functions.retain(|name, _| name.namespace() != namespace);
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Subscription {
    pub(super) filter: String,
    pub(super) id: u32,
    /// Whether the subscription is known to exist at the broker. If false, it is about to be added or removed, or the
    /// broker has refused it.
    pub(super) granted: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Subscriber {
    /// Distinguishes the function from an earlier one with the same name.
    pub(super) created: Timestamp,
    pub(super) filters: BTreeSet<String>,
}

/// Returns the functions that have valid topics.
pub(super) fn subscribers(state: &State) -> BTreeMap<FunctionName, Subscriber> {
    let subscribers = state.functions().iter().filter_map(|(name, function)| {
        let filters: BTreeSet<_> = super::filters(&function.spec).map(str::to_owned).collect();
        let created = function.created;
        (!filters.is_empty()).then(|| (name.clone(), Subscriber { created, filters }))
    });
    subscribers.collect()
}

impl Record {
    /// Returns the topic filters of all functions.
    pub(super) fn wanted(&self) -> BTreeSet<String> {
        let functions = self.functions.values();
        functions.flat_map(|function| function.filters.clone()).collect()
    }

    /// Returns the subscriptions that are known to exist, oldest first.
    pub(super) fn granted(&self) -> impl Iterator<Item = &Subscription> {
        self.subscriptions
            .iter()
            .filter(|subscription| subscription.granted)
    }

    /// Adds a subscription for `filter` to the record if it has none, and returns the subscription's identifier. The
    /// identifier is a hash of the filter, so that successive leaders agree on it even during an update, when the
    /// record cannot be saved. `salt` makes the identifier differ from that of an earlier subscription whose messages
    /// may still be queued.
    pub(super) fn add(&mut self, filter: &str, salt: u32) -> u32 {
        if let Some(known) = self
            .subscriptions
            .iter()
            .find(|subscription| subscription.filter == filter)
        {
            return known.id;
        }
        let fnv = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
        let mut id = filter.bytes().fold(0x811C_9DC5 ^ salt, fnv) % MAX_ID + 1;
        while self
            .subscriptions
            .iter()
            .any(|subscription| subscription.id == id)
        {
            id = id % MAX_ID + 1;
        }
        self.subscriptions.push(Subscription {
            filter: filter.to_owned(),
            id,
            granted: false,
        });
        id
    }

    /// Records whether the subscription to `filter` is known to exist at the broker. A newly granted subscription moves
    /// to the end of the list.
    pub(super) fn set_granted(&mut self, filter: &str, granted: bool) {
        let changes = |entry: &Subscription| entry.filter == filter && entry.granted != granted;
        if let Some(index) = self.subscriptions.iter().position(changes) {
            let subscription = self.subscriptions.remove(index);
            self.subscriptions.push(Subscription {
                granted,
                ..subscription
            });
        }
    }
}
