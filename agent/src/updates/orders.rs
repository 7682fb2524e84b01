//! Executes the leader's order to update: fetches the file, installs it, and reports the progress.

use std::{sync::atomic::Ordering::SeqCst, time::Duration};

use api::{
    Message, NodeId, message,
    updates::{UPDATE_PATH, UpdateId, UpdateOrder, UpdateReport},
};
use gateway::Gateway;
use http::{Request, StatusCode, header};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};
use transport::{Body, Client, Peer};

use super::{Channels, UpdateError, Updates};
use crate::{bounded, images::body_stream};

/// The delay before retrying after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// The time limit for another node to start sending its file.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The progress of an update on this node, as reported to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    Working,
    NeedsReboot,
    Failed,
}

impl Updates {
    /// Executes the leader's update order. After installing a program update, the node restarts. After writing a system
    /// update, the node asks the leader to order a reboot.
    pub(super) async fn update(
        &self,
        order: &UpdateOrder,
        channels: &Channels,
        bulk: &Client,
        gateway: &Gateway,
    ) {
        let Ok(id) = order.version.parse::<UpdateId>() else {
            return;
        };
        let (version, number) = (id.version, order.number);
        let report = |status: Message, progress| {
            // The leader puts this node's name in front of the text.
            let words = bounded::message(status);
            let report = UpdateReport {
                number,
                words,
                failed: progress == Progress::Failed,
                needs_reboot: progress == Progress::NeedsReboot,
            };
            channels.set_status(|status| status.report = Some(report));
        };
        if let Some(trial) = self.system_trial() {
            let status = message!(
                "updates.node-testing-system",
                "is testing system {version}",
                version = trial.version
            );
            report(status, Progress::Working);
            while self.system_trial().is_some() {
                sleep(RETRY_DELAY).await;
            }
        }
        let installed = match id.system {
            Some(_) => self.system().map(|system| system.version),
            None => Some(self.0.program.version),
        };
        if installed.is_some_and(|installed| version <= installed) {
            return;
        }
        if let Some(problem) = self.earlier_failure(id, number) {
            return report(problem, Progress::Failed);
        }
        info!("updating to version {id}");
        let working = |status| report(status, Progress::Working);
        let downloading = || {
            message!(
                "updates.node-downloading",
                "is downloading version {version}",
                version
            )
        };
        let install = || async {
            if id.system.is_some() {
                working(message!(
                    "updates.node-writing-system",
                    "is writing system {version} to its card",
                    version
                ));
                return self.stage_system(id, number).await;
            }
            if self.0.store.file(id).exists() {
                self.write(move |store| store.install(version, number)).await
            } else {
                Err(UpdateError::Damaged)
            }
        };
        working(downloading());
        loop {
            let mut outcome = install().await;
            // A missing or corrupt file is fetched from another node.
            let must_fetch = matches!(outcome, Err(UpdateError::Damaged));
            if must_fetch {
                working(downloading());
                let holders = channels
                    .order
                    .borrow()
                    .as_ref()
                    .map(|order| order.holders.clone());
                outcome = match self.fetch(id, &holders.unwrap_or_default(), bulk, gateway).await {
                    Ok(()) => install().await,
                    Err(error) => Err(error),
                };
            }
            match outcome {
                Ok(()) if id.system.is_none() => return self.request_restart(),
                Ok(()) => {
                    if must_fetch {
                        // This node's copy of the update file may be deleted, because the node that the user uploaded
                        // it to still has one.
                        _ = self.write(move |store| Ok(store.free_space(id)?)).await;
                    }
                    self.0.is_staged.store(true, SeqCst);
                    let status = message!(
                        "updates.node-ready-to-reboot",
                        "is about to reboot into system {version}",
                        version
                    );
                    return report(status, Progress::NeedsReboot);
                }
                Err(error @ UpdateError::TransferFailed(_)) => {
                    working(message!(
                        "updates.node-waiting",
                        "is waiting because {error}",
                        error
                    ));
                    sleep(RETRY_DELAY).await;
                }
                Err(error) => {
                    warn!(%error, "failed to update");
                    return report(failure(&error), Progress::Failed);
                }
            }
        }
    }

    /// Returns the report for an update that has already failed on this node.
    fn earlier_failure(&self, id: UpdateId, number: u64) -> Option<Message> {
        if id.system.is_some() {
            return Some(failure(&self.system_problem(id, number)?));
        }
        Some(message!(
            "updates.node-rolled-back",
            "rolled back to {own} because version {version} {problem}",
            own = self.0.program.version,
            version = id.version,
            problem = self.0.store.problem(id.version, number)?
        ))
    }

    /// Gets the update file from one of the nodes that have it.
    async fn fetch(
        &self,
        id: UpdateId,
        holders: &[NodeId],
        bulk: &Client,
        gateway: &Gateway,
    ) -> Result<(), UpdateError> {
        let mut last_error = UpdateError::TransferFailed(message!(
            "updates.no-holder",
            "no running Pi has it; upload the update again"
        ));
        for holder in holders {
            let Some(address) = gateway.routes().nodes.get(holder).copied() else {
                continue;
            };
            let peer = Peer { id: *holder, address };
            let request = Request::get(format!("{UPDATE_PATH}/{id}")).body(Body::empty());
            let Ok(request) = request else { continue };
            let Ok(Ok(response)) = timeout(RESPONSE_TIMEOUT, bulk.request(peer, request)).await else {
                continue;
            };
            if response.status() != StatusCode::OK {
                continue;
            }
            let length = response.headers().get(header::CONTENT_LENGTH);
            let length = length.and_then(|length| length.to_str().ok()?.parse().ok());
            match self.store_file(length, body_stream(response.into_body())).await {
                Ok(_) => return Ok(()),
                Err(error) => last_error = error,
            }
        }
        Err(last_error)
    }
}

fn failure(error: &UpdateError) -> Message {
    message!("updates.node-failed", "could not be updated: {error}", error)
}
