//! Queues calls for MQTT messages. The leader subscribes, at the broker that a secret names, to the topics of all functions.
//!
//! Every leader has the same client id, so that the broker keeps messages while another one is elected. A message is
//! confirmed once its calls are accepted.
//!
//! `broker` connects, `packets` knows the protocol, and `cluster::topics` which functions want what.

mod broker;
mod packets;

use std::{
    collections::BTreeSet,
    convert::Infallible,
    future::pending,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use api::{ids::DEFAULT_NAMESPACE, portal::Mqtt, text::hex};
use axum::{Json, extract::State};
use cluster::{secrets::SecretName, topics};
use futures_util::stream::{FuturesOrdered, StreamExt};
use http::{HeaderMap, HeaderName, HeaderValue, header::CONTENT_TYPE};
use ring::digest::{SHA256, digest};
use tokio::time::{MissedTickBehavior, interval, sleep};
use tracing::{info, warn};

use super::{http::MAX_BODY_BYTES, intake::QueueError, schedules};
use crate::Controller;
use broker::Broker;
use packets::{Message, Received};

/// Time between two looks whether topics or broker have changed.
const LOOK: Duration = Duration::from_secs(1);

/// Pause before a broker that does not answer, or a call that is not accepted, is tried again.
const AGAIN: Duration = Duration::from_secs(3);

/// Time in which a broker gives a sign of life, if it is asked for one.
const SIGN_OF_LIFE: Duration = Duration::from_secs(20);

/// As much of what a sender says about a message becomes headers: functions refuse requests with very many.
const MAX_PROPERTIES: usize = 64;

/// Why the broker sends no messages; `None` while it does. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Silence(Arc<Mutex<Option<String>>>);

impl Silence {
    pub(crate) fn get(&self) -> Option<String> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns whether that is new.
    fn set(&self, reason: Option<String>) -> bool {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_new = *known != reason;
        *known = reason;
        is_new
    }
}

/// Where to connect, and what for.
#[derive(Clone, PartialEq, Eq)]
struct Subscription {
    broker: Broker,
    topics: BTreeSet<String>,
}

/// Stays subscribed while this controller leads.
pub(super) async fn run(controller: &Controller) {
    let silence = &controller.queue.silence;
    // What the broker may still send from earlier.
    let mut subscribed = BTreeSet::new();
    loop {
        if silence.get().is_none() {
            silence.set(Some("this bramble is connecting to the broker".to_owned()));
        }
        let wanted = subscription(controller);
        let changes = async {
            while subscription(controller) == wanted {
                sleep(LOOK).await;
            }
        };
        let receives = async {
            let ended = match &wanted {
                Ok(None) => pending().await,
                Ok(Some(subscription)) => receive(controller, subscription, &mut subscribed).await,
                Err(problem) => Err(problem.clone()),
            };
            let Err(reason) = ended;
            if silence.set(Some(reason.clone())) {
                warn!(reason, "no messages from the MQTT broker");
            }
            sleep(AGAIN).await;
        };
        tokio::select! {
            () = changes => {}
            () = receives => {}
        }
    }
}

/// What this controller is to subscribe to; `None` if it does not lead, or there is no broker or topic.
fn subscription(controller: &Controller) -> Result<Option<Subscription>, String> {
    if !controller.is_followed() {
        return Ok(None);
    }
    let state = controller.state();
    let wanted = topics::subscriptions(&state);
    if wanted.is_empty() {
        return Ok(None);
    }
    let subscription = |broker| Subscription {
        broker,
        topics: wanted,
    };
    Ok(broker(controller, &state)?.map(subscription))
}

/// The broker that the secrets name, if they name one.
fn broker(controller: &Controller, state: &cluster::State) -> Result<Option<Broker>, String> {
    let secret = |name| {
        let value = controller
            .vault
            .open(state, &SecretName::new(DEFAULT_NAMESPACE, name));
        value.map_err(|error| error.to_string())
    };
    let Some(address) = secret(topics::BROKER)? else {
        return Ok(None);
    };
    let certificate = secret(topics::CERTIFICATE)?.map(|certificate| certificate.to_vec());
    Broker::read(&String::from_utf8_lossy(&address), certificate).map(Some)
}

/// GET `/api/v1/mqtt`: the broker, and whether its messages arrive.
pub(crate) async fn show(State(controller): State<Controller>) -> Json<Mqtt> {
    let state = controller.state();
    Json(match broker(&controller, &state) {
        Ok(None) => Mqtt::default(),
        Ok(Some(broker)) => {
            let is_wanted = controller.is_followed() && !topics::subscriptions(&state).is_empty();
            let problem = controller.queue.silence.get().filter(|_| is_wanted);
            Mqtt {
                is_set: true,
                broker: Some(broker.place()),
                is_connected: is_wanted && problem.is_none(),
                problem,
            }
        }
        Err(problem) => Mqtt {
            is_set: true,
            problem: Some(problem),
            ..Mqtt::default()
        },
    })
}

/// Receives messages until the connection ends; returns the reason. The broker forgets those of `subscribed` that no function
/// wants any more: it would send a message once for each topic that fits.
async fn receive(
    controller: &Controller,
    Subscription { broker, topics }: &Subscription,
    subscribed: &mut BTreeSet<String>,
) -> Result<Infallible, String> {
    let client = {
        let state = controller.state();
        let certificate = state.authority().map_or("", |authority| &authority.certificate);
        hex(&digest(&SHA256, certificate.as_bytes()).as_ref()[..8])
    };
    let mut connection = broker.connect(&format!("bramble-{client}")).await?;
    let old: Vec<String> = subscribed.difference(topics).cloned().collect();
    if !old.is_empty() {
        connection.unsubscribe(old).await?;
    }
    subscribed.clone_from(topics);
    connection.subscribe(topics).await?;
    // Brokers want acknowledgements in the order of the messages.
    let mut accepting = FuturesOrdered::new();
    let mut is_heard = true;
    let mut look = interval(SIGN_OF_LIFE);
    look.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            received = connection.receive() => {
                is_heard = true;
                match received? {
                    Received::Message(message) => accepting.push_back(accept(controller, message)),
                    Received::Subscribed(refused) => {
                        let are_all_refused = refused.len() == topics.len();
                        let refused = refused.first().and_then(|place| topics.iter().nth(*place));
                        let reason = refused.map(|topic| format!("the broker does not let this user read {topic}"));
                        info!(problem = ?reason, "subscribed at the MQTT broker");
                        if let Some(reason) = reason.clone().filter(|_| are_all_refused) {
                            return Err(reason);
                        }
                        controller.queue.silence.set(reason);
                    }
                    Received::Refused(reason) => return Err(reason),
                    _ => {}
                }
            }
            Some(number) = accepting.next() => {
                if number != 0 {
                    connection.acknowledge(number).await?;
                }
            }
            _ = look.tick() => {
                if !std::mem::take(&mut is_heard) {
                    return Err("the broker does not answer any more".to_owned());
                }
                connection.ping().await?;
            }
        }
    }
}

/// Queues a call of each function that wants the message. Returns the message's number once all are accepted.
async fn accept(controller: &Controller, message: Message) -> u16 {
    let topic = &message.topic;
    if message.payload.len() > MAX_BODY_BYTES {
        warn!(topic, "an MQTT message is too long for a function");
        return message.number;
    }
    let functions = topics::wanting(&controller.state(), topic);
    let headers = headers(&message);
    for function in functions {
        let queue = || schedules::queue_event(controller, &function, headers.clone(), &message.payload);
        while let Err(error) = queue().await {
            warn!(%function, %error, "failed to queue an MQTT message");
            // Nobody keeps a message without an acknowledgement; others wait at the broker.
            if message.number == 0
                && matches!(
                    error,
                    QueueError::Full(_) | QueueError::Busy | QueueError::Outdated(_)
                )
            {
                break;
            }
            sleep(AGAIN).await;
        }
    }
    message.number
}

/// What a function is told about a message. What its sender says cannot pass for a header of anybody else.
fn headers(message: &Message) -> HeaderMap {
    let mut headers = schedules::event_headers("mqtt-connector", &message.topic);
    let kind = message.content_type.as_deref().map(HeaderValue::try_from);
    if let Some(Ok(kind)) = kind {
        headers.insert(CONTENT_TYPE, kind);
    }
    for (name, value) in message.properties.iter().take(MAX_PROPERTIES) {
        if let (Ok(name), Ok(value)) = (
            HeaderName::try_from(format!("x-mqtt-{name}")),
            HeaderValue::try_from(value),
        ) {
            headers.append(name, value);
        }
    }
    headers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_said_about_a_message_becomes_headers() {
        let said = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let headers = headers(&Message {
            topic: "garten/grün".to_owned(),
            content_type: Some("application/json".to_owned()),
            properties: vec![
                said("Unit", "%"),
                said("X-Callback-Url", "http://elsewhere"),
                said("no name", "1"),
                said("lines", "a\nb"),
            ],
            ..Message::default()
        });
        let written: Vec<_> = headers
            .iter()
            .map(|(name, value)| format!("{name}: {}", String::from_utf8_lossy(value.as_bytes())))
            .collect();
        assert_eq!(
            written,
            [
                "x-connector: mqtt-connector",
                "x-topic: garten/grün",
                "content-type: application/json",
                "x-mqtt-unit: %",
                "x-mqtt-x-callback-url: http://elsewhere",
            ]
        );
    }
}
