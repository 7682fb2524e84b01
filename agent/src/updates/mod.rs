//! Updates Bramble on this node.
//!
//! ```text
//! controller, another node or USB stick ──► store the file
//! leader's order ──► unpack and test ──► restart ──► on trial ─┬─► followed a leader: proven
//!                                                              └─► failed: roll back
//! ```
//!
//! `file` reads and verifies update files, and `kept` manages the versions on the SD card. A version on trial reports
//! the previous version, so that other nodes do not rely on it yet.
//!
//! `cluster::updates` decides which node updates next, and the `bramble` program launches the selected version.

mod file;
mod kept;
mod port;

use std::{
    future::pending,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use api::{
    Message, NodeId, message,
    sensors::{CONTROLLER_STOPPED, Warning},
    updates::{UPDATE_PATH, UpdateOrder, UpdateReport, Version},
};
use gateway::Gateway;
use http::{Request, StatusCode, header};
use tokio::{
    sync::{Mutex, watch},
    task::spawn_blocking,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use transport::{Body, Client, Peer};

use crate::{
    bounded,
    images::data_of,
    leader::channels::{LeaderNotice, SyncTrigger, UpdateStatus},
    replicas::handles::Report,
};

pub use file::{UpdateError, UpdateKey};
pub(crate) use kept::newest_in;
pub use kept::{Chosen, KeptVersions};
pub(crate) use port::told;

/// The maximum size of an update file.
pub const MAX_FILE_BYTES: usize = 256 << 20;

/// How long a version on trial must follow a leader to prove itself.
const STEADY: Duration = Duration::from_secs(10);

/// The time limit for a version to prove itself.
const PATIENCE: Duration = Duration::from_secs(300);

/// The delay before retrying after a failure.
const AGAIN: Duration = Duration::from_secs(5);

/// The time limit for another node to start sending its file.
const ANSWER_LIMIT: Duration = Duration::from_secs(30);

/// The program that runs a node.
#[derive(Clone, Debug)]
pub struct Program {
    /// Its version.
    pub version: Version,
    /// The version to fall back to, if this one is on trial.
    pub before: Option<Version>,
    /// The key that verifies updates.
    pub key: UpdateKey,
}

/// The update task's connections to the rest of the agent.
#[derive(Debug)]
pub(crate) struct Channels {
    pub(crate) order: watch::Receiver<Option<UpdateOrder>>,
    pub(crate) notice: watch::Receiver<LeaderNotice>,
    pub(crate) report: watch::Receiver<Report>,
    pub(crate) controller_warning: watch::Receiver<Option<Warning>>,
    /// The update task is the only writer of this channel.
    pub(crate) status: watch::Sender<UpdateStatus>,
    pub(crate) sync: SyncTrigger,
}

impl Channels {
    /// Changes the status and reports it to the leader immediately.
    fn set_status(&self, change: impl FnOnce(&mut UpdateStatus)) {
        self.status.send_modify(change);
        self.sync.fire();
    }
}

/// Manages the updates of one node. Clones share the same state.
#[derive(Clone, Debug)]
pub struct Updates(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    program: Program,
    kept: KeptVersions,
    /// Stops the node.
    end: CancellationToken,
    /// Whether the node is stopping so that another version can start.
    is_due: AtomicBool,
    has_proved: AtomicBool,
    /// Held while a file is received.
    receiving: Mutex<()>,
    /// Held while versions on the card change.
    writing: Arc<Mutex<()>>,
}

impl Updates {
    /// Creates the updater for the node with the directory `state`. Cancelling `end` must stop the node.
    pub fn new(state: &Path, program: Program, end: CancellationToken) -> Self {
        Self(Arc::new(Inner {
            kept: KeptVersions::new(state, program.key.clone()),
            has_proved: AtomicBool::new(program.before.is_none()),
            program,
            end,
            is_due: AtomicBool::new(false),
            receiving: Mutex::default(),
            writing: Arc::default(),
        }))
    }

    /// Returns whether the node stopped so that another version can start.
    pub fn is_due(&self) -> bool {
        self.0.is_due.load(SeqCst)
    }

    /// The key with which this node checks updates.
    pub(crate) fn key(&self) -> UpdateKey {
        self.0.program.key.clone()
    }

    fn start_another(&self) {
        self.0.is_due.store(true, SeqCst);
        self.0.end.cancel();
    }

    /// Runs `work` with exclusive access to the versions on the card.
    async fn write<T: Send + 'static>(
        &self,
        work: impl FnOnce(&KeptVersions) -> Result<T, UpdateError> + Send + 'static,
    ) -> Result<T, UpdateError> {
        let turn = Arc::clone(&self.0.writing).lock_owned().await;
        let kept = self.0.kept.clone();
        let written = spawn_blocking(move || {
            let _turn = turn;
            work(&kept)
        });
        written
            .await
            .unwrap_or_else(|error| Err(UpdateError::Card(error.into())))
    }

    /// Rolls back a version on trial that does not prove itself in time.
    pub async fn watch_trial(self) {
        sleep(PATIENCE).await;
        if self.0.has_proved.load(SeqCst) {
            return;
        }
        let version = self.0.program.version;
        let problem = message!(
            "updates.trial-timed-out",
            "did not become healthy within {minutes} minutes: it could not reach a leader, or its engine \
             or controller did not start",
            minutes = PATIENCE.as_secs() / 60
        );
        // Even if this cannot be saved, the version's starts are still counted.
        _ = self.write(move |kept| Ok(kept.give_up(version, problem)?)).await;
        self.start_another();
    }

    /// Returns the initial status. It includes the previous version only until this one has proved itself, which may
    /// have happened in another bramble.
    pub(crate) fn status(&self) -> UpdateStatus {
        let before = self.0.program.before.filter(|_| !self.0.has_proved.load(SeqCst));
        UpdateStatus {
            before: before.map(|version| version.to_string()),
            ..UpdateStatus::default()
        }
    }

    /// Follows the leader's orders for updates until `stop`. `bulk` reaches the nodes that have the files.
    pub(crate) async fn follow(
        self,
        channels: Channels,
        bulk: Client,
        gateway: Gateway,
        stop: CancellationToken,
    ) {
        tokio::select! {
            () = stop.cancelled() => {}
            () = self.follow_orders(&channels, &bulk, &gateway) => {}
            () = self.prove(&channels) => {}
        }
    }

    /// Executes update orders. A new order cancels the previous one. Never returns.
    async fn follow_orders(&self, channels: &Channels, bulk: &Client, gateway: &Gateway) {
        let mut orders = channels.order.clone();
        loop {
            let order = orders.borrow_and_update().clone();
            let update = async {
                if let Some(order) = order {
                    self.update(&order, channels, bulk, gateway).await;
                }
                pending::<()>().await;
            };
            tokio::select! {
                () = update => {}
                Ok(()) = orders.changed() => {}
            }
        }
    }

    /// Waits until a version on trial has proved itself, and makes it permanent. Never returns.
    async fn prove(&self, channels: &Channels) {
        let mut warning = channels.controller_warning.clone();
        tokio::select! {
            // One warning is enough, because the bramble removes such a controller, and the node would then appear
            // healthy.
            Ok(_) = warning.wait_for(|now| now.as_ref().is_some_and(|now| now.code == CONTROLLER_STOPPED)) => {}
            () = self.keep_once_steady(channels) => {}
        }
        pending().await
    }

    async fn keep_once_steady(&self, channels: &Channels) {
        let mut heard = channels.notice.clone();
        heard.mark_unchanged();
        while !self.0.has_proved.load(SeqCst) {
            if !stays_in_contact(&mut heard).await {
                return;
            }
            let has_engine = channels.report.borrow().replicas.is_some();
            if !has_engine {
                continue;
            }
            let version = self.0.program.version;
            match self.write(move |kept| Ok(kept.prove(version)?)).await {
                Ok(()) => {
                    info!("version {version} passed its trial period");
                    self.0.has_proved.store(true, SeqCst);
                    channels.set_status(|status| status.before = None);
                }
                Err(error) => warn!(%error, "failed to record that this version passed its trial period"),
            }
        }
    }

    /// Executes an order: stops the node for a restart, or reports why it cannot.
    async fn update(&self, order: &UpdateOrder, channels: &Channels, bulk: &Client, gateway: &Gateway) {
        let (version, number) = (Version::of(&order.version), order.number);
        let own = self.0.program.version;
        if version <= own {
            return;
        }
        let report = |status: Message, failed| {
            // The leader puts this node's name in front of the text.
            let (words, words_i18n) = bounded::into_parts(status);
            let report = UpdateReport {
                number,
                words,
                words_i18n,
                failed,
            };
            channels.set_status(|status| status.report = Some(report));
        };
        if let Some(problem) = self.0.kept.problem(version, number) {
            return report(
                message!(
                    "updates.node-rolled-back",
                    "rolled back to {own} because version {version} {problem}",
                    own,
                    version,
                    problem
                ),
                true,
            );
        }
        info!("updating to version {version}");
        report(
            message!(
                "updates.node-downloading",
                "is downloading version {version}",
                version
            ),
            false,
        );
        loop {
            let install = || self.write(move |kept| kept.install(version, number));
            let mut outcome = match self.0.kept.file(version).exists() {
                true => install().await,
                false => Err(UpdateError::Damaged),
            };
            // A corrupt file is also fetched again.
            if matches!(outcome, Err(UpdateError::Damaged)) {
                let holders = channels
                    .order
                    .borrow()
                    .as_ref()
                    .map(|order| order.holders.clone());
                outcome = match self
                    .fetch(version, &holders.unwrap_or_default(), bulk, gateway)
                    .await
                {
                    Ok(()) => install().await,
                    Err(error) => Err(error),
                };
            }
            match outcome {
                Ok(()) => return self.start_another(),
                Err(error @ UpdateError::Broken(_)) => {
                    report(
                        message!("updates.node-waiting", "is waiting because {error}", error),
                        false,
                    );
                    sleep(AGAIN).await;
                }
                Err(error) => {
                    warn!(%error, "failed to update");
                    return report(
                        message!("updates.node-failed", "could not be updated: {error}", error),
                        true,
                    );
                }
            }
        }
    }

    /// Gets the update file from one of the nodes that have it.
    async fn fetch(
        &self,
        version: Version,
        holders: &[NodeId],
        bulk: &Client,
        gateway: &Gateway,
    ) -> Result<(), UpdateError> {
        let mut last = UpdateError::Broken(message!(
            "updates.no-holder",
            "no running Pi has it; upload the update again"
        ));
        for holder in holders {
            let Some(address) = gateway.routes().nodes.get(holder).copied() else {
                continue;
            };
            let peer = Peer { id: *holder, address };
            let request = Request::get(format!("{UPDATE_PATH}/{version}")).body(Body::empty());
            let Ok(request) = request else { continue };
            let Ok(Ok(answer)) = timeout(ANSWER_LIMIT, bulk.request(peer, request)).await else {
                continue;
            };
            if answer.status() != StatusCode::OK {
                continue;
            }
            let length = answer.headers().get(header::CONTENT_LENGTH);
            let length = length.and_then(|length| length.to_str().ok()?.parse().ok());
            match self.take(length, data_of(answer.into_body())).await {
                Ok(_) => return Ok(()),
                Err(error) => last = error,
            }
        }
        Err(last)
    }
}

/// Waits for two responses from the leader, at least [`STEADY`] apart. Returns false if the agent stops first.
async fn stays_in_contact<T>(responses: &mut watch::Receiver<T>) -> bool {
    if responses.changed().await.is_err() {
        return false;
    }
    sleep(STEADY).await;
    responses.mark_unchanged();
    responses.changed().await.is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn stopping_the_agent_does_not_count_as_a_response_from_the_leader() {
        for responds_again in [true, false] {
            let (leader, mut responses) = watch::channel(());
            let respond = async move {
                leader.send_replace(());
                sleep(STEADY * 2).await;
                if responds_again {
                    leader.send_replace(());
                }
            };

            let (in_contact, ()) = tokio::join!(stays_in_contact(&mut responses), respond);

            assert_eq!(in_contact, responds_again);
        }
    }

    #[test]
    fn a_version_that_has_proved_itself_is_reported_in_the_next_bramble_too() {
        let program = Program {
            version: Version::of("0.6.0"),
            before: Some(Version::of("0.5.0")),
            key: UpdateKey::read(Path::new("/nowhere")),
        };
        let updates = Updates::new(Path::new("/nowhere"), program, CancellationToken::new());
        assert_eq!(updates.status().before.as_deref(), Some("0.5.0"));
        updates.0.has_proved.store(true, SeqCst);
        assert_eq!(updates.status().before, None);
    }
}
