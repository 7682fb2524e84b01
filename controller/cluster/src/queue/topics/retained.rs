//! Delivers a retained MQTT message to a function only once, when the function first subscribes to a matching filter.
//!
//! A broker sends retained messages in response to a subscription, so they arrive again when other functions subscribe.
//! With MQTT 3.1.1, they also arrive whenever a subscription is renewed.

use std::collections::{BTreeMap, BTreeSet};

use api::{FunctionName, queue::topic};

use super::{delivery::Message, record::Subscriber};

/// The maximum number of live messages to remember while a function awaits retained messages. They are remembered to
/// detect duplicates.
const MAX_REMEMBERED: usize = 10_000;

/// The functions that expect retained messages.
#[derive(Clone, Debug, Default)]
pub(super) struct Retained {
    newcomers: BTreeMap<FunctionName, Newcomer>,
    /// Filters whose retained messages have not been requested yet.
    pub(super) missing: BTreeSet<String>,
}

#[derive(Clone, Debug)]
struct Newcomer {
    /// The filters that the function has added.
    added: BTreeSet<String>,
    /// The function's earlier filters, whose messages it has already received.
    earlier: BTreeSet<String>,
    /// Digests of the messages that the function has received since it added the filters.
    received: BTreeSet<u64>,
}

impl Retained {
    /// Records a change to the functions' topic filters, and notes which retained messages must be requested.
    pub(super) fn update(
        &mut self,
        before: &BTreeMap<FunctionName, Subscriber>,
        after: &BTreeMap<FunctionName, Subscriber>,
    ) {
        let earlier = |name: &FunctionName| {
            let (before, after) = (before.get(name)?, after.get(name)?);
            (before.created == after.created).then_some(&before.filters)
        };
        self.newcomers.retain(|name, _| earlier(name).is_some());
        let is_wanted = |filter: &String| after.values().any(|function| function.filters.contains(filter));
        self.missing.retain(is_wanted);
        for (name, function) in after {
            let earlier = earlier(name).cloned().unwrap_or_default();
            if let Some(newcomer) = self.newcomers.get_mut(name) {
                newcomer.added.retain(|filter| function.filters.contains(filter));
            }
            // MQTT has no retained messages for shared subscriptions.
            let added = function.filters.difference(&earlier);
            for filter in added.filter(|filter| !topic::is_shared(filter)) {
                let newcomer = self.newcomers.entry(name.clone()).or_insert_with(|| Newcomer {
                    added: BTreeSet::new(),
                    earlier: earlier.clone(),
                    received: BTreeSet::new(),
                });
                newcomer.added.insert(filter.clone());
                self.missing.insert(filter.clone());
            }
        }
    }

    /// Whether `message` should trigger `function`. The caller has already checked that the topic matches.
    pub(super) fn admits(&mut self, function: &FunctionName, message: &Message) -> bool {
        let Some(newcomer) = self.newcomers.get_mut(function) else {
            return !message.retained;
        };
        let any_matches =
            |filters: &BTreeSet<String>| filters.iter().any(|filter| topic::matches(filter, message.topic));
        if message.retained {
            return any_matches(&newcomer.added)
                && !any_matches(&newcomer.earlier)
                && newcomer.received.insert(message.digest());
        }
        // The message may arrive again as a retained message.
        if newcomer.received.len() < MAX_REMEMBERED {
            newcomer.received.insert(message.digest());
        }
        true
    }

    /// Stops expecting the requested retained messages, because the broker has had time to send them.
    pub(super) fn expire(&mut self) {
        self.newcomers
            .retain(|_, newcomer| !newcomer.added.is_disjoint(&self.missing));
    }
}
