//! Starts an update: streams the file to a node, which verifies and stores it, and then proposes the new version.

use std::future::ready;

use api::{
    NodeId, message,
    updates::{UPDATE_PATH, UpdateId, Version},
    v1::UpdatePhase,
};
use axum::body::Bytes;
use cluster::{
    UpdateAction,
    updates::{self, UpdateChange},
};
use futures_util::{Stream, StreamExt as _, stream};
use http::Request;
use transport::{BoxError, Client};
use update::file::{HEAD_BYTES, peek};

use crate::{
    http::ApiError,
    leader::{Bramble, send_to_node, upload},
};

/// Starts updating all nodes to the version in an update file. A version that is not newer than the running one is
/// refused as soon as the start of the file arrives.
pub(super) async fn start_update(
    bramble: &Bramble,
    bulk: &Client,
    user: &str,
    length: Option<u64>,
    mut file: impl Stream<Item = Result<Bytes, BoxError>> + Send + Unpin + 'static,
) -> Result<UpdateId, ApiError> {
    let mut head = Vec::new();
    while head.len() < HEAD_BYTES
        && let Some(chunk) = file.next().await
    {
        let chunk = chunk.map_err(|_| {
            ApiError::bad_request(message!(
                "updates.transfer-interrupted",
                "the transfer was interrupted; send the file again"
            ))
        })?;
        head.extend_from_slice(&chunk);
    }
    peek(&head).map_or(Ok(()), |id| check_update(bramble, id))?;
    let file = stream::once(ready(Ok(Bytes::from(head)))).chain(file);
    let request = upload(UPDATE_PATH, length, file);
    start_update_from(bramble, bulk, user, bramble.id, request).await
}

/// Sends `request` to make the node `source` store an update file, then starts the update.
pub(super) async fn start_update_from(
    bramble: &Bramble,
    bulk: &Client,
    user: &str,
    source: NodeId,
    request: Request<transport::Body>,
) -> Result<UpdateId, ApiError> {
    let response = send_to_node(bramble, bulk, source, request).await?;
    let id = String::from_utf8_lossy(&response).parse();
    let id = id.unwrap_or_else(|_| UpdateId::from(Version::default()));
    check_update(bramble, id)?;
    let change = UpdateChange::start(id, source);
    bramble
        .change(user, UpdateAction::ChangeUpdate { change })
        .await?;
    Ok(id)
}

fn check_update(bramble: &Bramble, id: UpdateId) -> Result<(), ApiError> {
    let (state, members) = (bramble.state(), bramble.raft.members());
    updates::check(&state, id).map_err(ApiError::conflict)?;
    let latest = updates::view(&state, &bramble.memory().reports, &members, bramble.clock.now());
    // Do not let another update overlap with a system update. Otherwise, a second Pi could start updating while the
    // first is still rebooting or testing its new version.
    if latest.phase == UpdatePhase::Running && (id.system.is_some() || latest.system.is_some()) {
        return Err(ApiError::conflict(message!(
            "updates.another-in-progress",
            "another update is in progress; wait for it to finish, or stop it first"
        )));
    }
    Ok(())
}
