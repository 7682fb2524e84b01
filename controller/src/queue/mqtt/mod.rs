//! Queues calls for MQTT messages. The leader subscribes to the topics of all functions, at the broker configured in a secret.
//!
//! Every leader uses the same client id, so that the broker keeps messages during an election. A message is acknowledged once its
//! calls are queued.
//!
//! `cluster::queue::topics` decides what to subscribe to and which functions a message runs. `broker` connects, `packets` and `message`
//! implement the protocol, `inbox` queues the calls, and `outbox` publishes the messages of functions.

mod broker;
mod inbox;
mod message;
mod outbox;
mod packets;

use std::{
    collections::BTreeSet,
    mem::{replace, take},
    sync::Arc,
    time::Duration,
};

use api::{Message, ToMessage, ids::DEFAULT_NAMESPACE, settings::general::Mqtt, text::hex};
use axum::{Json, extract::State};
use cluster::{
    QueueAction,
    access::permissions::Permission::ChangeNodes,
    functions::secrets::SecretName,
    queue::{
        topics::{self, Session, Step},
        triggers,
    },
};
use ring::digest::{SHA256, digest};
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::Queue;
use crate::http::{Route, Tag, get};
use broker::{Broker, Connection};
use inbox::{Inbox, Receipt};
pub(super) use outbox::Outbox;
use packets::Received;

/// How often the session's timers advance and the broker's secrets are read again.
const TICK: Duration = Duration::from_secs(1);

/// Pause before connecting again after a failure.
const RECONNECT_DELAY: Duration = Duration::from_secs(3);

/// How long to wait for a received message to be queued when a connection ends.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Stays subscribed while this controller leads. Returns after `stop`, once the received messages are acknowledged.
pub(super) async fn run(queue: &Queue, stop: &CancellationToken) {
    let mut client = Client {
        queue,
        stop,
        broker: None,
        unacknowledged: BTreeSet::new(),
    };
    client.run().await;
}

/// Calls `f` with the leader's session and the current state.
fn with_session<T>(queue: &Queue, f: impl FnOnce(&mut Session, &cluster::State) -> T) -> T {
    let (state, mut memory) = (queue.bramble.state(), queue.triggers());
    f(memory.session.get_or_insert_with(|| Session::new(&state)), &state)
}

/// The state that is kept between connections.
struct Client<'a> {
    queue: &'a Queue,
    stop: &'a CancellationToken,
    /// The broker of the last connection.
    broker: Option<Broker>,
    unacknowledged: BTreeSet<Receipt>,
}

impl Client<'_> {
    async fn run(&mut self) {
        let queue = self.queue;
        let (mut pause, mut was_leader) = (Duration::ZERO, false);
        while self.stop.run_until_cancelled(sleep(pause)).await.is_some() {
            pause = TICK;
            let is_leader = queue.bramble.is_leader_with_quorum();
            // A new leader waits for one tick, so that the previous leader can acknowledge the messages that it has
            // already queued.
            if !replace(&mut was_leader, is_leader) {
                continue;
            }
            if !is_leader {
                *queue.triggers() = triggers::Memory::default();
                self.unacknowledged.clear();
                continue;
            }
            let is_needed = with_session(queue, |session, state| session.is_needed(state));
            let result = match is_needed.then(|| broker(queue)) {
                None | Some(Ok(None)) => Ok(()),
                Some(Ok(Some(broker))) => {
                    pause = Duration::ZERO;
                    self.serve(broker).await
                }
                Some(Err(problem)) => Err(problem),
            };
            with_session(queue, |session, _| session.disconnected(result.is_err()));
            let mut memory = queue.triggers();
            if let Err(reason) = &result {
                if memory.connection_error.as_ref() != Some(reason) {
                    warn!(%reason, "cannot receive messages from the MQTT broker");
                }
                pause = RECONNECT_DELAY;
            }
            memory.connection_error = result.err();
        }
    }

    /// Connects, and receives messages until there is a reason to disconnect, or the connection fails.
    async fn serve(&mut self, broker: Broker) -> Result<(), Message> {
        let queue = self.queue;
        let has_changed = self.broker.replace(broker.clone()).as_ref() != Some(&broker);
        let is_clean = with_session(queue, |session, _| {
            if has_changed {
                session.forget_refusals();
            }
            session.needs_clean_start()
        });
        let id = client_id(&queue.bramble.state());
        let Some(connected) = self.stop.run_until_cancelled(broker.connect(&id, is_clean)).await else {
            return Ok(());
        };
        let (mut connection, connection_info) = connected?;
        info!(welcome = ?connection_info, "connected to the MQTT broker");
        with_session(queue, |session, _| {
            session.connected(
                &broker.address(),
                connection_info.has_identifiers,
                connection_info.is_resumed,
            );
        });
        queue.triggers().is_connected = true;
        let mut inbox = Inbox::new(queue, take(&mut self.unacknowledged));
        let result = self.exchange(&broker, &mut connection, &mut inbox).await;
        queue.triggers().is_connected = false;
        // Acknowledge the remaining messages before closing. Otherwise the broker would resend them, and functions
        // would be called twice.
        while let Ok(Some(receipt)) = timeout(DRAIN_TIMEOUT, inbox.next()).await {
            if result.is_err() || connection.acknowledge(receipt.0).await.is_err() {
                self.unacknowledged.insert(receipt);
            }
        }
        connection.close().await;
        result
    }

    async fn exchange(
        &self,
        current_broker: &Broker,
        connection: &mut Connection,
        inbox: &mut Inbox<'_>,
    ) -> Result<(), Message> {
        let queue = self.queue;
        let (mut state, mut leadership) = (queue.bramble.raft.watch(), queue.bramble.raft.leadership());
        let mut ticks = interval_at(Instant::now() + TICK, TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut may_have_work = true;
        while queue.bramble.is_leader_with_quorum() {
            if take(&mut may_have_work) && !self.advance(connection).await? {
                break;
            }
            tokio::select! {
                () = self.stop.cancelled() => break,
                Ok(()) = leadership.changed() => {}
                Ok(()) = state.changed() => may_have_work = true,
                received = connection.receive(), if !inbox.is_full() => match received? {
                    Received::Message(message) => inbox.add(message),
                    Received::SubscriptionAck { is_granted } => {
                        with_session(queue, |session, _| session.record_response(is_granted));
                        may_have_work = true;
                    }
                    Received::Refused(reason) => return Err(reason),
                    _ => {}
                },
                Some((packet_id, _)) = inbox.next() => connection.acknowledge(packet_id).await?,
                _ = ticks.tick() => {
                    if broker(queue).ok().flatten().as_ref() != Some(current_broker) {
                        break;
                    }
                    // Reading pauses while the inbox is full, so a missing response is not a timeout then.
                    let is_reading = !inbox.is_full();
                    connection.keep_alive(is_reading).await?;
                    if is_reading && !with_session(queue, |session, _| session.tick(!inbox.is_empty())) {
                        return Err(broker::no_response());
                    }
                    may_have_work = true;
                }
            }
        }
        Ok(())
    }

    /// Performs the session's next steps. Returns whether the connection should stay open.
    async fn advance(&self, connection: &mut Connection) -> Result<bool, Message> {
        loop {
            match with_session(self.queue, Session::step) {
                Some(Step::Save) => self.save().await,
                Some(Step::Subscribe { filter, id, retained }) => {
                    connection.subscribe(&filter, id, retained).await?
                }
                Some(Step::Unsubscribe(filter)) => connection.unsubscribe(filter).await?,
                Some(Step::Reconnect) => return Ok(false),
                None => break,
            }
        }
        if with_session(self.queue, |session, _| session.is_idle()) {
            self.save().await;
        }
        Ok(with_session(self.queue, |session, state| {
            session.is_needed(state)
        }))
    }

    /// Saves the MQTT session's record in the replicated state if the record has changed. If saving fails, messages are
    /// still processed, but the next leader cannot rely on all of the saved record.
    async fn save(&self) {
        let queue = self.queue;
        let changed = with_session(queue, |session, state| {
            (state.mqtt() != Some(session.record())).then(|| Arc::new(session.record().clone()))
        });
        let Some(record) = changed else {
            return;
        };
        if queue.bramble.is_leader_with_quorum()
            && let Err(error) = queue.bramble.propose(QueueAction::RecordMqtt { record }).await
        {
            warn!(%error, "failed to record the MQTT subscriptions");
        }
    }
}

/// Returns the MQTT client id that every leader of this bramble uses.
fn client_id(state: &cluster::State) -> String {
    let certificate = state.authority().map_or("", |authority| &authority.certificate);
    format!(
        "bramble-{}",
        hex(&digest(&SHA256, certificate.as_bytes()).as_ref()[..8])
    )
}

/// Returns the broker configured in the secrets, if any.
fn broker(queue: &Queue) -> Result<Option<Broker>, Message> {
    let state = queue.bramble.state();
    let secret = |name| {
        let value = queue
            .vault
            .open(&state, &SecretName::new(DEFAULT_NAMESPACE, name));
        value.map_err(|error| error.message())
    };
    let Some(address) = secret(topics::BROKER)? else {
        return Ok(None);
    };
    let certificate = secret(topics::CERTIFICATE)?.map(|certificate| certificate.to_vec());
    Broker::read(&String::from_utf8_lossy(&address), certificate).map(Some)
}

pub(super) fn routes() -> Vec<Route<Queue>> {
    vec![
get("/api/v1/mqtt", ChangeNodes, show).doc(Tag::Settings, "Get the connection status and address, without the password, of the broker in the mqtt-broker secret"),
]
}

async fn show(State(queue): State<Queue>) -> Json<Mqtt> {
    Json(match broker(&queue) {
        Ok(None) => Mqtt::default(),
        Ok(Some(broker)) => {
            let is_wanted =
                queue.bramble.is_leader_with_quorum() && topics::has_subscribers(&queue.bramble.state());
            let problem = queue.triggers().broker_problem().filter(|_| is_wanted);
            Mqtt {
                is_set: true,
                broker: Some(broker.address()),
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
