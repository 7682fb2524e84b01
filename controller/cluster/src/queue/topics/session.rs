//! The leader's session at the MQTT broker. Compares the subscriptions with the functions' topics, and chooses the next
//! request to the broker.
//!
//! Only one request is in flight at a time, so that a refusal or a disconnect can be traced to the filter that caused
//! it. New subscriptions are made before old ones are removed, and each change is saved before it is sent to the
//! broker.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem::take,
};

use api::{FunctionName, message, queue::topic};

use super::{
    delivery::{Delivery, Message},
    record::{Record, subscribers},
    retained::Retained,
    without_covered, without_overlaps,
};
use crate::state::State;

/// Seconds until a denied filter is requested again, in case the broker's rules have changed.
const RETRY_DENIED_S: u32 = 60;

/// Seconds until a filter is requested again after it made the broker disconnect. Each attempt interrupts all
/// functions' messages.
const RETRY_FATAL_S: u32 = 900;

/// Seconds that the broker has to respond to a request.
const RESPONSE_TIMEOUT_S: u32 = 20;

/// Seconds to wait after a subscription change before assuming that the broker has delivered its backlog, even if
/// messages are still arriving.
const BACKLOG_S: u32 = 45;

/// Seconds without messages after which no more retained ones are expected.
const RETAINED_S: u32 = 10;

/// Seconds for which a session that may have unknown subscriptions is reported as not ready. Such a session is probably
/// about to be replaced by a clean one.
const INHERITED_S: u32 = 3;

/// The leader's next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Save [`Session::record`] in the replicated state.
    Save,
    /// Subscribe, and report the response with [`Session::record_response`].
    Subscribe {
        /// The filter.
        filter: String,
        /// The subscription identifier, if the broker supports them.
        id: Option<u32>,
        /// Whether to request the filter's retained messages.
        retained: bool,
    },
    /// Unsubscribe from this filter, and report the response with [`Session::record_response`].
    Unsubscribe(String),
    /// Reconnect with MQTT's clean start flag, which discards the broker's session.
    Reconnect,
}

/// A request that is awaiting a response.
#[derive(Clone, Debug)]
struct Request {
    filter: String,
    is_subscribe: bool,
    /// The topic filters for which this request fetches retained messages.
    fetches: BTreeSet<String>,
}

#[derive(Clone, Copy, Debug)]
struct Refusal {
    /// Whether requesting the filter makes the broker disconnect instead of responding.
    is_fatal: bool,
    retry_in_s: u32,
}

/// The current leader's view of the session.
#[derive(Clone, Debug, Default)]
pub struct Session {
    record: Record,
    /// Whether the record has to be saved before the next request.
    is_unsaved: bool,
    /// The function count and the highest function version when the topics were last read. Used to detect changes.
    synced: Option<(usize, u64)>,
    /// The subscriptions that should exist.
    desired: BTreeSet<String>,
    /// Subscriptions that were granted but may be missing from a resumed session, because a broker reverts to its last
    /// saved state after a power cut.
    unconfirmed: BTreeSet<String>,
    /// Subscriptions that are being removed.
    leaving: BTreeSet<String>,
    /// How many subscriptions this leader has removed.
    removals: u32,
    refused: BTreeMap<String, Refusal>,
    request: Option<Request>,
    /// The filter that was being requested when the last connection was lost.
    suspect: Option<String>,
    needs_clean_start: bool,
    retained: Retained,
    delivery: Delivery,
    /// Whether anything has happened since the last tick.
    is_active: bool,
    /// Seconds since the last message or change.
    quiet_s: u32,
    /// Seconds since the last request or change.
    unchanged_s: u32,
}

impl Session {
    /// Creates the session for a new leader. If no session record is stored, existing functions are not treated as new
    /// subscribers, because their retained messages may already have been delivered.
    pub fn new(state: &State) -> Self {
        let record = state.mqtt().cloned().unwrap_or_else(|| Record {
            functions: subscribers(state),
            ..Record::default()
        });
        Self {
            record,
            ..Self::default()
        }
    }

    /// Returns the session state to save for the next leader.
    pub fn record(&self) -> &Record {
        &self.record
    }

    /// Whether there is a reason to be connected: topics to receive, or subscriptions to remove.
    pub fn is_needed(&self, state: &State) -> bool {
        !self.record.subscriptions.is_empty() || super::has_subscribers(state)
    }

    /// Whether the next connection should ask the broker to discard its stored session.
    pub fn needs_clean_start(&self) -> bool {
        self.needs_clean_start || self.record.functions.is_empty()
    }

    /// Records a new connection to `broker`. `is_resumed` is whether the broker still had a session.
    pub fn connected(&mut self, broker: &str, identifiers: bool, is_resumed: bool) {
        let record = &mut self.record;
        if !is_resumed {
            record.subscriptions.clear();
            record.inherited = false;
            if record.broker != broker {
                record.functions.clear();
            }
        } else if record.broker != broker || record.identifiers != identifiers {
            record.inherited = true;
            for subscription in &mut record.subscriptions {
                subscription.granted = false;
            }
        }
        if record.broker != broker {
            self.refused.clear();
        }
        // With MQTT 3.1.1, subscribing again would also deliver the retained messages again.
        let repeatable = record.granted().filter(|_| identifiers);
        self.unconfirmed = repeatable
            .map(|subscription| subscription.filter.clone())
            .collect();
        broker.clone_into(&mut record.broker);
        record.identifiers = identifiers;
        self.needs_clean_start = false;
        self.synced = None;
        self.delivery = Delivery::default();
        self.leaving.clear();
        self.changed();
    }

    /// Records the end of the connection. If the connection is lost (`was_lost`) twice in a row during a request for
    /// the same filter, that filter is assumed to be the cause.
    pub fn disconnected(&mut self, was_lost: bool) {
        // Cancel a planned clean start if the connection was lost, because it would discard the messages that the
        // broker queues until the next connection.
        self.needs_clean_start &= !was_lost;
        let Some(request) = self.request.take() else {
            return;
        };
        self.retained.missing.extend(request.fetches);
        if was_lost && self.suspect.replace(request.filter.clone()).as_ref() == Some(&request.filter) {
            self.refuse(request.filter, true);
        }
    }

    /// Forgets which filters the broker has refused, because a different broker account may have different rights.
    pub fn forget_refusals(&mut self) {
        self.refused.clear();
    }

    /// Returns the next step, or `None` if there is nothing to do for now.
    pub fn step(&mut self, state: &State) -> Option<Step> {
        self.sync_topics(state);
        if self.request.is_some() {
            return None;
        }
        let addition = self.next_addition();
        if let Some(filter) = &addition {
            let listed = self.record.subscriptions.len();
            self.record.add(filter, self.removals);
            self.is_unsaved |= listed != self.record.subscriptions.len();
        } else {
            self.retire();
        }
        if take(&mut self.is_unsaved) {
            return Some(Step::Save);
        }
        if let Some(filter) = addition {
            return Some(self.subscribe(filter));
        }
        if let Some(filter) = self.leaving.first().cloned() {
            self.send(filter.clone(), false, BTreeSet::new());
            return Some(Step::Unsubscribe(filter));
        }
        // Only a clean start removes unknown subscriptions. Messages published during a clean start are lost, so wait
        // for a pause in the traffic.
        self.needs_clean_start = self.record.inherited && self.quiet_s > 0;
        self.needs_clean_start.then_some(Step::Reconnect)
    }

    /// Whether no request is awaiting a response.
    pub fn is_idle(&self) -> bool {
        self.request.is_none()
    }

    /// Records the broker's response to the latest request.
    pub fn record_response(&mut self, is_granted: bool) {
        let Some(request) = self.request.take() else {
            return;
        };
        let filter = request.filter;
        self.suspect.take_if(|suspect| *suspect == filter);
        self.changed();
        if !request.is_subscribe {
            self.record
                .subscriptions
                .retain(|subscription| subscription.filter != filter);
            self.leaving.remove(&filter);
            self.removals = self.removals.wrapping_add(1);
        } else if is_granted {
            self.record.set_granted(&filter, true);
            let has_fetched = self.record.identifiers && !request.fetches.is_empty();
            if self.refused.remove(&filter).is_some() || has_fetched {
                self.plan();
            }
        } else {
            self.retained.missing.extend(request.fetches);
            self.refuse(filter, false);
        }
    }

    /// Returns the functions that `message` triggers.
    pub fn receive(&mut self, state: &State, message: &Message) -> Vec<FunctionName> {
        self.sync_topics(state);
        (self.is_active, self.quiet_s) = (true, 0);
        let mut functions = self.delivery.recipients(&self.record, message);
        functions.retain(|name| self.retained.admits(name, message) && !state.is_suspended(name));
        functions
    }

    /// Advances the timers by one second. `is_busy` means that received messages are still being queued as calls, in
    /// which case the broker may have more waiting. Returns `false` if a request has timed out.
    #[must_use]
    pub fn tick(&mut self, is_busy: bool) -> bool {
        self.unchanged_s = self.unchanged_s.saturating_add(1);
        if take(&mut self.is_active) || is_busy {
            self.quiet_s = 0;
        } else {
            self.quiet_s = self.quiet_s.saturating_add(1);
            self.delivery.end_message();
        }
        for refusal in self.refused.values_mut() {
            refusal.retry_in_s = refusal.retry_in_s.saturating_sub(1);
        }
        if self.is_idle() && (self.quiet_s >= RETAINED_S || self.unchanged_s >= BACKLOG_S) {
            self.retained.expire();
        }
        self.is_idle() || self.unchanged_s < RESPONSE_TIMEOUT_S
    }

    /// Returns the reason why messages for a function's `filter` are not arriving, if there is one.
    pub(crate) fn problem(&self, filter: &str) -> Option<api::Message> {
        let is_settling = self.record.inherited && self.unchanged_s < INHERITED_S;
        let covers = |other: &str| {
            let may_stand_in =
                !self.record.identifiers || !topic::is_shared(filter) || self.refused.contains_key(filter);
            let is_wider = !topic::is_shared(other) && topic::matches(other, topic::unshared(filter));
            other == filter || (may_stand_in && is_wider && self.desired.contains(other))
        };
        if !is_settling
            && self
                .record
                .granted()
                .any(|subscription| covers(&subscription.filter))
        {
            return None;
        }
        Some(match self.refused.get(filter) {
            Some(Refusal { is_fatal: true, .. }) => message!(
                "mqtt.subscription-disconnects",
                "the broker closes the connection when this bramble subscribes to {filter}: check the broker's log",
                filter
            ),
            Some(_) => message!(
                "mqtt.subscription-denied",
                "the broker does not allow this user to subscribe to {filter}",
                filter
            ),
            None => message!(
                "mqtt.subscribing",
                "this bramble is subscribing to {filter}",
                filter
            ),
        })
    }

    /// Returns a notice if the broker's lack of subscription identifiers affects `filter`.
    pub(crate) fn notice(&self, filter: &str) -> Option<api::Message> {
        if self.record.identifiers {
            return None;
        }
        let overlapping = self.desired.iter();
        let overlapping: Vec<_> = overlapping
            .filter(|other| topic::merge(other, filter).is_some())
            .collect();
        match overlapping[..] {
            _ if self.refused.contains_key(filter) => None,
            [only] if only != filter && topic::is_shared(filter) => Some(message!(
                "mqtt.overlap-unshared",
                "{filter} overlaps another topic, so it receives every message instead of a share: use a broker that supports MQTT 5",
                filter
            )),
            [_, _, ..] => Some(message!(
                "mqtt.overlap-duplicates",
                "{filter} overlaps another topic and the broker denies a filter that covers both, so a message may arrive twice",
                filter
            )),
            _ => None,
        }
    }

    /// Reads the functions' topics if they may have changed.
    fn sync_topics(&mut self, state: &State) {
        let versions = state.functions().values().map(|function| function.version);
        let functions = Some((state.functions().len(), versions.max().unwrap_or(0)));
        if self.synced == functions {
            return;
        }
        let subscribers = subscribers(state);
        if subscribers != self.record.functions || self.synced.is_none() {
            self.retained.update(&self.record.functions, &subscribers);
            self.is_unsaved |= subscribers != self.record.functions;
            self.record.functions = subscribers;
            self.plan();
        }
        self.synced = functions;
    }

    /// Chooses the desired subscriptions, and adds the new ones to the session record.
    fn plan(&mut self) {
        let before = self.record.subscriptions.clone();
        let is_refused = |filter: &str| self.refused.contains_key(filter);
        let wanted = self.record.wanted();
        self.record
            .subscriptions
            .retain(|entry| entry.granted || !is_refused(&entry.filter) || wanted.contains(&entry.filter));
        let allowed = wanted.into_iter().filter(|filter| !is_refused(filter)).collect();
        self.desired = if self.record.identifiers {
            // A filter that a wider filter covers needs its own subscription only to fetch its retained messages.
            without_covered(allowed, &self.retained.missing)
        } else {
            without_overlaps(allowed, is_refused)
        };
        for filter in &self.desired {
            self.record.add(filter, self.removals);
        }
        if !self.record.identifiers {
            // Until the old subscriptions are removed, messages may arrive twice. Marking them for removal in this save
            // keeps that period short.
            for subscription in &mut self.record.subscriptions {
                subscription.granted &= self.desired.contains(&subscription.filter);
            }
        }
        self.leaving.clear();
        self.is_unsaved |= before != self.record.subscriptions;
        self.changed();
    }

    /// Returns the next filter to subscribe to. A filter qualifies if it is new or unconfirmed, needs its retained
    /// messages, or is due for a retry.
    fn next_addition(&self) -> Option<String> {
        let granted: BTreeSet<_> = self.record.granted().map(|entry| &entry.filter).collect();
        let is_needed = |filter: &&String| {
            let fetches = || !self.record.identifiers && self.fetches(filter).next().is_some();
            let is_certain = granted.contains(filter) && !self.unconfirmed.contains(*filter);
            !is_certain || self.retained.missing.contains(*filter) || fetches()
        };
        let is_wanted = |filter| {
            self.record
                .functions
                .values()
                .any(|entry| entry.filters.contains(filter))
        };
        let mut refused = self.refused.iter();
        let retry = refused.find(|(filter, refusal)| refusal.retry_in_s == 0 && is_wanted(*filter));
        // Functions with few topics go first, so that they do not wait behind a function with thousands of topics.
        let mut functions: Vec<_> = self.record.functions.values().collect();
        functions.sort_by_key(|function| function.filters.len());
        let own = functions.into_iter().flat_map(|function| &function.filters);
        let mut desired = own
            .filter(|filter| self.desired.contains(*filter))
            .chain(&self.desired);
        let addition = desired.find(is_needed);
        addition.or(retry.map(|(filter, _)| filter)).cloned()
    }

    /// Returns the topic filters that still await retained messages and would get them from a subscription to `filter`.
    fn fetches<'a>(&'a self, filter: &'a str) -> impl Iterator<Item = &'a String> {
        let is_merged = !self.record.identifiers && !topic::is_shared(filter);
        let missing = self.retained.missing.iter();
        missing.filter(move |missing| *missing == filter || (is_merged && topic::matches(filter, missing)))
    }

    fn subscribe(&mut self, filter: String) -> Step {
        self.unconfirmed.remove(&filter);
        let fetches: BTreeSet<_> = self.fetches(&filter).cloned().collect();
        self.retained.missing.retain(|missing| !fetches.contains(missing));
        let id = self.record.add(&filter, self.removals);
        let step = Step::Subscribe {
            id: self.record.identifiers.then_some(id),
            filter: filter.clone(),
            retained: !fetches.is_empty(),
        };
        self.send(filter, true, fetches);
        step
    }

    /// Marks the subscriptions that are no longer desired for removal.
    fn retire(&mut self) {
        // Keep an old subscription while the broker has a backlog, because queued messages may exist only for that
        // subscription. Remove a shared subscription at once, because it takes messages away from other clients.
        let has_backlog = self.quiet_s == 0 && self.unchanged_s < BACKLOG_S;
        for subscription in &mut self.record.subscriptions {
            let is_shared = topic::is_shared(&subscription.filter);
            let stays = if subscription.granted {
                has_backlog && !is_shared
            } else {
                self.refused.contains_key(&subscription.filter)
            };
            if !stays && !self.desired.contains(&subscription.filter) {
                // A function may take a shared filter back before it is removed, so keep expecting its copies. If the
                // removal is not saved, the next leader finds the subscription unconfirmed.
                if !(is_shared && self.record.identifiers) {
                    self.is_unsaved |= take(&mut subscription.granted);
                }
                self.leaving.insert(subscription.filter.clone());
            }
        }
    }

    fn send(&mut self, filter: String, is_subscribe: bool, fetches: BTreeSet<String>) {
        self.request = Some(Request {
            filter,
            is_subscribe,
            fetches,
        });
        self.changed();
    }

    fn refuse(&mut self, filter: String, is_fatal: bool) {
        let retry_in_s = if is_fatal { RETRY_FATAL_S } else { RETRY_DENIED_S };
        self.record.set_granted(&filter, false);
        if self
            .refused
            .insert(filter, Refusal { is_fatal, retry_in_s })
            .is_none()
        {
            self.plan();
        }
    }

    fn changed(&mut self) {
        (self.is_active, self.quiet_s, self.unchanged_s) = (true, 0, 0);
    }
}
