//! Brings new versions of this program to all nodes: takes update files, and carries out the leader's steps.
//!
//! The file is stored by this controller's own node, or by the one with the USB stick that has it. That node checks it, and gives it
//! to the others.
//!
//! Not here: whose turn it is (`cluster::updates`), checking, storing and starting a version (`agent::updates`).

pub(crate) mod http;

use std::{future::ready, io::Read as _, time::Duration};

use ::http::Request;
use api::{
    NodeId,
    updates::{Manifest, UPDATE_PATH, Version},
};
use axum::body::Bytes;
use cluster::{
    Action, UpdateAction,
    nodes::autopilot::MembershipStep,
    updates::{self, UpdateChange, UpdateStep},
};
use flate2::read::GzDecoder;
use futures_util::{Stream, StreamExt as _, stream};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info};
use transport::BoxError;

use crate::{Controller, functions::images::push::upload, http::ApiError};

/// Time between steps.
const LOOK: Duration = Duration::from_secs(1);

/// More than what an update file's version takes at its beginning.
const HEAD_BYTES: usize = 4096;

/// What precedes a file in a tar archive.
const TAR_HEADER_BYTES: usize = 512;

/// Runs until `stop`: while this controller leads, it takes the next step of an update. Not without a majority, as in `members`.
pub(crate) async fn run(controller: &Controller, stop: &CancellationToken) {
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = sleep(LOOK) => {}
        }
        if !controller.is_followed() {
            continue;
        }
        let next = {
            let (state, members) = (controller.state(), controller.raft.members());
            let now = controller.clock.now();
            updates::step(&state, &controller.sync_server.memory().reports, &members, now)
        };
        match next {
            UpdateStep::Propose(change) => {
                let action = Action::Update(UpdateAction::ChangeUpdate { change });
                controller.sync_server.propose(action).await;
            }
            UpdateStep::HandOver(heir) => {
                let step = MembershipStep::TransferLeadership(heir);
                match controller.raft.take(&step).await {
                    Ok(()) => info!(%heir, "hands leadership over, to update itself"),
                    Err(error) => debug!(%error, "leadership is not handed over yet"),
                }
            }
            UpdateStep::Wait(_) | UpdateStep::Nothing => {}
        }
    }
}

impl Controller {
    /// Begins to bring the version in an update file to all nodes. One that is no newer than what runs is refused as soon as
    /// the file has begun.
    async fn begin_update(
        &self,
        user: &str,
        length: Option<u64>,
        mut file: impl Stream<Item = Result<Bytes, BoxError>> + Send + Unpin + 'static,
    ) -> Result<Version, ApiError> {
        let mut head = Vec::new();
        while head.len() < HEAD_BYTES
            && let Some(piece) = file.next().await
        {
            let piece = piece.map_err(|_| ApiError::bad_request("the file broke off: send it again"))?;
            head.extend_from_slice(&piece);
        }
        version_in(&head).map_or(Ok(()), |version| self.check_update(version))?;
        let file = stream::once(ready(Ok(Bytes::from(head)))).chain(file);
        let request = upload(UPDATE_PATH, length, file);
        self.begin_update_from(user, self.id, request).await
    }

    /// Has the node `source` keep an update file by this request, and begins to bring its version to all nodes.
    async fn begin_update_from(
        &self,
        user: &str,
        source: NodeId,
        request: Request<transport::Body>,
    ) -> Result<Version, ApiError> {
        let kept = self.ask_node(source, request).await?;
        let version = Version::of(&String::from_utf8_lossy(&kept));
        self.check_update(version)?;
        let change = UpdateChange::Start { version, source };
        self.change(user, UpdateAction::ChangeUpdate { change }).await?;
        Ok(version)
    }

    fn check_update(&self, version: Version) -> Result<(), ApiError> {
        updates::check(&self.state(), version).map_err(ApiError::conflict)
    }
}

/// The version that an update file claims at its beginning; nobody has checked that yet.
fn version_in(head: &[u8]) -> Option<Version> {
    let mut text = Vec::new();
    // It ends within the archive, which is an error.
    _ = GzDecoder::new(head)
        .take(TAR_HEADER_BYTES as u64 * 2)
        .read_to_end(&mut text);
    let manifest = str::from_utf8(text.get(TAR_HEADER_BYTES..)?).ok()?;
    Manifest::version_in(manifest.lines().next()?)
}

#[cfg(test)]
mod tests {
    use fixtures::update::UpdateFile;

    use super::*;

    #[test]
    fn the_version_of_a_long_file_is_known_from_its_beginning() {
        let file = UpdateFile::new("0.6.0", &"a long program ".repeat(10_000)).pack();
        let version = version_in(&file[..HEAD_BYTES.min(file.len() / 2)]);
        assert_eq!(version.unwrap().to_string(), "0.6.0");
        assert_eq!(version_in(b"hello"), None);
    }
}
