//! Routes each MQTT message to the functions that subscribe to its topic.
//!
//! A broker may send one copy of a message per matching subscription. If the broker supports subscription identifiers,
//! each function receives exactly one of the copies (see [`routes`]). Otherwise the subscriptions are chosen not to
//! overlap, so each message arrives only once.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher},
};

use api::{FunctionName, queue::topic};

use super::record::{Record, Subscription};

/// An MQTT message from the broker, which may send one copy per matching subscription.
#[derive(Clone, Copy, Debug)]
pub struct Message<'a> {
    /// The topic.
    pub topic: &'a str,
    /// The body.
    pub payload: &'a [u8],
    /// The identifiers of the subscriptions for which this copy was sent.
    pub subscriptions: &'a [u32],
    /// Whether the message was stored at the broker, and is sent in response to a subscription.
    pub retained: bool,
}

impl Message<'_> {
    /// Returns a hash of the topic and body, which is valid only within this process.
    pub fn digest(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        (self.topic, self.payload).hash(&mut hasher);
        hasher.finish()
    }
}

/// Tracks the messages that have arrived on one connection.
#[derive(Clone, Debug, Default)]
pub(super) struct Delivery {
    /// The digest of the latest message, and the recipients of each copy of it that has yet to arrive. All recipients
    /// are chosen when the first copy arrives, so that a subscription change between two copies neither repeats nor
    /// loses the message.
    expected: (u64, BTreeMap<u32, Vec<FunctionName>>),
    /// The subscription identifiers seen in messages so far. They are tracked only while `Record::inherited` is set.
    seen: BTreeSet<u32>,
}

impl Delivery {
    /// Returns the functions that receive this copy of the message.
    pub(super) fn recipients(&mut self, record: &Record, message: &Message) -> Vec<FunctionName> {
        let is_subscribed = |name: &FunctionName| {
            let mut filters = record
                .functions
                .get(name)
                .into_iter()
                .flat_map(|subscriber| &subscriber.filters);
            filters.any(|filter| topic::matches(filter, message.topic))
        };
        let all = || {
            record
                .functions
                .keys()
                .filter(|name| is_subscribed(name))
                .cloned()
                .collect()
        };
        if message.retained || !record.identifiers {
            return all();
        }
        let listed = record.subscriptions.iter();
        let mut matching: Vec<_> = listed
            .filter(|subscription| topic::matches(&subscription.filter, message.topic))
            .collect();
        if matching.iter().any(|subscription| subscription.granted) {
            matching.retain(|subscription| subscription.granted);
        } else {
            // A message may arrive before the broker has confirmed its subscription. In that case, only the
            // subscriptions that the message lists are known to exist, so sort them first.
            matching.sort_by_key(|subscription| !message.subscriptions.contains(&subscription.id));
        }
        let ids = matching.iter().map(|subscription| subscription.id);
        let carried: Vec<u32> = ids.filter(|id| message.subscriptions.contains(id)).collect();
        if carried.is_empty() {
            // In an inherited session, the messages that the broker had already queued have no subscription
            // identifiers. That backlog ends with the first message that has a matching identifier. Later copies
            // without an identifier come from stale subscriptions.
            let is_accepted = if record.inherited {
                !matching
                    .iter()
                    .any(|subscription| self.seen.contains(&subscription.id))
            } else {
                message.subscriptions.is_empty()
            };
            return if is_accepted { all() } else { Vec::new() };
        }
        if record.inherited {
            self.seen.extend(&carried);
        }
        let (digest, expected) = &mut self.expected;
        let current_digest = message.digest();
        if *digest != current_digest || !carried.iter().all(|id| expected.contains_key(id)) {
            (*digest, *expected) = (current_digest, routes(record, &matching, message.topic));
        }
        let functions = carried.iter().filter_map(|id| expected.remove(id));
        functions.flatten().filter(is_subscribed).collect()
    }

    /// Stops expecting copies of the latest message, because the copy for a shared subscription may have gone to
    /// another client.
    pub(super) fn end_message(&mut self) {
        self.expected.1.clear();
    }
}

/// Assigns each function that subscribes to `topic` to one of the `matching` subscriptions, which are sorted by age.
///
/// All non-shared filters use the oldest non-shared subscription, because messages already queued at the broker have no
/// copies for newer subscriptions. A shared filter uses its own subscription, which gets only some of the messages.
fn routes(record: &Record, matching: &[&Subscription], topic: &str) -> BTreeMap<u32, Vec<FunctionName>> {
    let mut routes: BTreeMap<_, _> = matching
        .iter()
        .map(|subscription| (subscription.id, Vec::new()))
        .collect();
    let plain = matching
        .iter()
        .find(|subscription| !topic::is_shared(&subscription.filter));
    for (name, function) in &record.functions {
        let filters = function.filters.iter();
        let filters: Vec<_> = filters.filter(|filter| topic::matches(filter, topic)).collect();
        let own = matching
            .iter()
            .find(|subscription| filters.contains(&&subscription.filter));
        let route = if filters.iter().any(|filter| !topic::is_shared(filter)) {
            // A function that switches from a shared filter to a non-shared one keeps using the shared subscription
            // until the new subscription exists.
            plain.or(own).or(matching.first())
        } else {
            own.or(plain)
        };
        if let Some(route) = route.filter(|_| !filters.is_empty()) {
            routes.entry(route.id).or_default().push(name.clone());
        }
    }
    routes
}
