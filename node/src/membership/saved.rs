//! Saves the bramble's members for the next start, and keeps removed nodes out.

use std::time::Duration;

use agent::{Members, SavedMembers};
use api::Generation;
use tokio_util::sync::CancellationToken;
use tracing::warn;
use transport::Client;

use crate::card::home::NodeDirectory;

/// The interval between checks for changed members. A removed node must be cut off within a second.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Loads the saved members. Returns `None` if they cannot be read.
pub(crate) fn load(home: &NodeDirectory) -> Option<SavedMembers> {
    home.saved_members().unwrap_or_else(|error| {
        warn!(error = %format!("{error:#}"), "failed to read the saved member list; waiting for the leader's");
        None
    })
}

/// Blocks removed nodes in these clients, and saves the members for the next start, until `stop` is cancelled. Writes
/// only when a node is added or removed.
pub(crate) async fn run(
    members: Members,
    home: NodeDirectory,
    clients: Vec<Client>,
    stop: CancellationToken,
) {
    if let Some(before) = members.saved_members() {
        clients.iter().for_each(|client| client.block(&before.removed));
    }
    let mut poll = tick::every(POLL_INTERVAL);
    let (mut saved, mut last_revision) = (members.saved_members().cloned(), Generation::default());
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            _ = poll.tick() => {}
        }
        let routes = members.gateway().routes();
        if routes.nodes.is_empty() || routes.revision == last_revision {
            continue;
        }
        last_revision = routes.revision;
        clients.iter().for_each(|client| client.block(&routes.removed));
        let current = SavedMembers::from(&*routes);
        if saved.as_ref() == Some(&current) {
            continue;
        }
        let (home, to_save) = (home.clone(), current.clone());
        let written = tokio::task::spawn_blocking(move || home.save_members(&to_save)).await;
        let Ok(written) = written else { return };
        if let Err(error) = written {
            warn!(error = %format!("{error:#}"), "failed to save the list of members");
        }
        saved = Some(current);
    }
}
