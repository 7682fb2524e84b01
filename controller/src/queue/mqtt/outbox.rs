//! Publishes functions' MQTT messages, one at a time and with QoS 1.
//!
//! Publishing uses a separate connection, which is opened on demand and closed after an idle timeout. The subscriber's
//! connection is unsuitable, because it is not read while the inbox is full, and because a single published message can
//! make the broker disconnect.

use std::{sync::Arc, time::Duration};

use api::{Message, message};
use bytes::Bytes;
use cluster::{helpers::publish::Published, queue::topics};
use http::StatusCode;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep, timeout};

use super::{
    broker,
    broker::{Broker, Connection},
    client_id,
};
use crate::{http::ApiError, queue::Queue};

/// The time limit for publishing a message, including the wait for earlier ones. It is short, so that publishing fails
/// before the function's call times out.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection is closed once it has been idle for between one and two times this duration. That is before the broker
/// expects a ping.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);

/// The state of the MQTT publisher. Clones share it.
#[derive(Clone, Default)]
pub(in crate::queue) struct Outbox {
    published: Arc<Mutex<Published>>,
    /// The lock is fair, so messages are sent in the order of their arrival.
    link: Arc<tokio::sync::Mutex<Option<Link>>>,
}

struct Link {
    broker: Broker,
    connection: Connection,
    last_used: Instant,
}

impl std::fmt::Debug for Outbox {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Outbox").finish_non_exhaustive()
    }
}

impl Outbox {
    pub(super) fn published(&self) -> MutexGuard<'_, Published> {
        self.published.lock()
    }

    /// Closes the connection whenever it is idle. Never returns.
    pub(in crate::queue) async fn run(&self) {
        loop {
            sleep(IDLE_TIMEOUT).await;
            let idle = self
                .link
                .lock()
                .await
                .take_if(|link| link.last_used.elapsed() >= IDLE_TIMEOUT);
            if let Some(link) = idle {
                link.connection.close().await;
            }
        }
    }

    /// Sends a message. If the broker rejects the message, returns the reason. Cancelling this future closes the
    /// connection.
    async fn send(
        &self,
        broker: Broker,
        client: &str,
        topic: &str,
        payload: &Bytes,
    ) -> Result<Option<String>, Message> {
        let mut slot = self.link.lock().await;
        // The broker may have restarted since the last message, so a failure here is followed by a second attempt.
        if let Some(mut link) = slot.take().filter(|link| link.broker == broker)
            && let Ok(rejection) = link.connection.publish(topic, payload).await
        {
            link.last_used = Instant::now();
            *slot = Some(link);
            return Ok(rejection);
        }
        let mut connection = broker.connect_without_session(client).await?;
        let rejection = connection.publish(topic, payload).await?;
        let last_used = Instant::now();
        *slot = Some(Link {
            broker,
            connection,
            last_used,
        });
        Ok(rejection)
    }
}

impl Queue {
    /// Publishes a message on behalf of `namespace`, and returns once the broker has acknowledged it. `depth` is the
    /// call-chain depth of any calls that the message triggers.
    pub(crate) async fn publish(
        &self,
        namespace: &str,
        topic: String,
        payload: Bytes,
        depth: u8,
    ) -> Result<(), ApiError> {
        let broker = broker(self).map_err(ApiError::unavailable)?.ok_or_else(|| {
            ApiError::unavailable(message!(
                "helpers.no-broker",
                "no MQTT broker is configured; ask an admin to enter its address under Settings > MQTT"
            ))
        })?;
        let client = {
            let (state, now) = (self.bramble.state(), self.bramble.clock.now());
            let message = topics::Message {
                topic: &topic,
                payload: &payload,
                subscriptions: &[],
                retained: false,
            };
            self.outbox
                .published()
                .admit(&state, namespace, &message, depth, now)?;
            // MQTT 3.1.1 only guarantees support for client ids of up to 23 characters.
            client_id(&state)[..20].to_owned() + "out"
        };
        let sent = Box::pin(self.outbox.send(broker, &client, &topic, &payload));
        let sent = timeout(PUBLISH_TIMEOUT, sent).await;
        let (status, message) = match sent.unwrap_or_else(|_| Err(broker::no_response())) {
            Ok(None) => return Ok(()),
            Ok(Some(reason)) => (
                StatusCode::BAD_GATEWAY,
                message!(
                    "helpers.broker-rejected",
                    "the MQTT broker rejected the message ({reason}); ask an admin to check the broker's access rules",
                    reason
                ),
            ),
            Err(reason) => (
                StatusCode::SERVICE_UNAVAILABLE,
                message!(
                    "helpers.broker-unreachable",
                    "the MQTT broker is not available: {reason}",
                    reason
                ),
            ),
        };
        Err(ApiError::with_status(status, message))
    }
}
