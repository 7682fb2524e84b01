//! Decides whether a function may publish an MQTT message. Only the topic permissions are replicated. Everything else
//! is in the leader's memory, so publishing writes nothing to the cards.

#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use api::{Message, ToMessage, message, queue::topic};

use crate::{
    access::shares::{Resource, share},
    queue::topics,
    state::State,
    time::Moment,
};

/// The maximum size of a message.
pub const MAX_BYTES: usize = 256 << 10;

/// For rate limiting, a message counts once, plus once more for every full multiple of this size.
const UNIT_BYTES: usize = 16 << 10;

/// A namespace may publish this many seconds' worth of messages in one burst.
const BURST: Duration = Duration::from_secs(10);

/// How long the call depth of a published message is remembered, and the maximum number of remembered messages.
const DEPTH_RETENTION: (Duration, usize) = (Duration::from_secs(30), 4096);

/// Why a message is not published.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refused {
    /// The topic is invalid.
    Topic(Message),
    /// The namespace may not publish to the topic.
    Forbidden(Message),
    /// The namespace has exceeded its message rate limit.
    RateLimited {
        /// The namespace.
        namespace: String,
        /// The namespace's rate limit, in messages per second.
        rate: u64,
    },
}

impl ToMessage for Refused {
    fn message(&self) -> Message {
        match self {
            Self::Topic(reason) | Self::Forbidden(reason) => reason.clone(),
            Self::RateLimited { namespace, rate } => message!(
                "helpers.too-many-messages",
                "namespace {namespace} has used up its share of messages per second (mqtt_messages={rate}); publish \
                 less often, or ask an admin about its share",
                namespace,
                rate
            ),
        }
    }
}

/// Checks that the functions of `namespace` may publish to `topic`.
///
/// # Errors
/// [`Refused`] if the topic is invalid or has not been granted.
pub fn check(state: &State, namespace: &str, topic: &str) -> Result<(), Refused> {
    topic::check_name(topic).map_err(Refused::Topic)?;
    let stored = state.namespaces.get(namespace);
    let prefixes = stored.into_iter().flat_map(|stored| &stored.publish_prefixes);
    let prefixes: Vec<_> = prefixes.map(String::as_str).collect();
    if prefixes.iter().any(|prefix| topic::is_under(topic, prefix)) {
        return Ok(());
    }
    Err(Refused::Forbidden(if prefixes.is_empty() {
        message!(
            "helpers.no-grant",
            "namespace {namespace} is not allowed to publish MQTT messages; ask an admin to grant it a topic prefix \
             on the Users page, or with `bramble namespace update {namespace} --publish PREFIX`",
            namespace
        )
    } else {
        message!(
            "helpers.topic-not-granted",
            "namespace {namespace} can publish only to these topics and their subtopics: {prefixes}",
            namespace,
            prefixes = prefixes.join(", ")
        )
    }))
}

/// The leader's record of recent messages.
#[derive(Clone, Debug, Default)]
pub struct Published {
    /// For rate limiting: when each namespace would finish sending its messages so far, if it sent them at exactly the
    /// allowed rate.
    busy_until: BTreeMap<String, Moment>,
    /// The time, digest and call depth of each message, oldest first. The depth is stored here because MQTT 3.1.1
    /// messages have no properties that could carry it.
    depths: VecDeque<(Moment, u64, u8)>,
}

impl Published {
    /// Counts a message towards the rate limit of `namespace`, and remembers the message's call `depth`.
    ///
    /// # Errors
    /// [`Refused::RateLimited`] if the limit has been reached.
    pub fn admit(
        &mut self,
        state: &State,
        namespace: &str,
        message: &topics::Message<'_>,
        depth: u8,
        now: Moment,
    ) -> Result<(), Refused> {
        self.busy_until.retain(|_, until| *until > now);
        let busy_until = self.busy_until.get(namespace).copied().unwrap_or(now);
        let rate = share(state, namespace, Resource::MqttMessages);
        let namespace = namespace.to_owned();
        if rate == 0 || busy_until.since(now) >= BURST {
            return Err(Refused::RateLimited { namespace, rate });
        }
        let units = 1 + (message.payload.len() / UNIT_BYTES) as u64;
        let cost = Duration::from_micros(units * 1_000_000 / rate);
        self.busy_until.insert(namespace, busy_until.after(cost));
        if self.depths.len() >= DEPTH_RETENTION.1 {
            self.depths.pop_front();
        }
        self.depths.push_back((now, message.digest(), depth));
        Ok(())
    }

    /// Returns the depth of the received message with this digest, if a function has just published it.
    pub fn depth(&self, digest: u64, now: Moment) -> Option<u8> {
        let recent = self.depths.iter().rev();
        let mut recent = recent.take_while(|(at, ..)| now.since(*at) < DEPTH_RETENTION.0);
        recent.find_map(|(_, known, depth)| (*known == digest).then_some(*depth))
    }
}
