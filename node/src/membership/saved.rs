//! Saves the bramble's members for the next start, and keeps removed nodes out.

use std::time::Duration;

use agent::{Members, SavedMembers};
use api::Generation;
use tokio_util::sync::CancellationToken;
use tracing::warn;
use transport::Client;

use crate::card::home::NodeDirectory;

/// The interval between checks for changed members. A removed node must be cut off within a second.
const LOOK: Duration = Duration::from_millis(250);

/// Loads the saved members. Returns `None` if they cannot be read.
pub(crate) fn load(home: &NodeDirectory) -> Option<SavedMembers> {
    home.known().unwrap_or_else(|error| {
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
    if let Some(before) = members.before() {
        clients.iter().for_each(|client| client.block(&before.removed));
    }
    let mut look = tick::every(LOOK);
    let (mut kept, mut seen) = (members.before().cloned(), Generation::default());
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            _ = look.tick() => {}
        }
        let routes = members.gateway().routes();
        if routes.nodes.is_empty() || routes.revision == seen {
            continue;
        }
        seen = routes.revision;
        clients.iter().for_each(|client| client.block(&routes.removed));
        let known = SavedMembers::from(&*routes);
        if kept.as_ref() == Some(&known) {
            continue;
        }
        let (home, keep) = (home.clone(), known.clone());
        let written = tokio::task::spawn_blocking(move || home.keep_known(&keep)).await;
        let Ok(written) = written else { return };
        if let Err(error) = written {
            warn!(error = %format!("{error:#}"), "failed to save the list of members");
        }
        kept = Some(known);
    }
}
