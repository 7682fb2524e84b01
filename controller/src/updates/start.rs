//! Starts an update: streams the file to a node, which verifies and stores it, and then proposes the new version.

use std::{future::ready, io::Read as _};

use api::{
    NodeId, message,
    updates::{Manifest, UPDATE_PATH, Version},
};
use axum::body::Bytes;
use cluster::{
    UpdateAction,
    updates::{self, UpdateChange},
};
use flate2::read::GzDecoder;
use futures_util::{Stream, StreamExt as _, stream};
use http::Request;
use transport::{BoxError, Client};

use crate::{
    http::ApiError,
    leader::{Bramble, ask_node, upload},
};

/// Enough of the start of an update file to contain its version.
const HEAD_BYTES: usize = 4096;

/// The length of a tar header.
const TAR_HEADER_BYTES: usize = 512;

/// Starts updating all nodes to the version in an update file. A version that is not newer than the running one is
/// refused as soon as the start of the file arrives.
pub(super) async fn start_update(
    bramble: &Bramble,
    bulk: &Client,
    user: &str,
    length: Option<u64>,
    mut file: impl Stream<Item = Result<Bytes, BoxError>> + Send + Unpin + 'static,
) -> Result<Version, ApiError> {
    let mut head = Vec::new();
    while head.len() < HEAD_BYTES
        && let Some(piece) = file.next().await
    {
        let piece = piece.map_err(|_| {
            ApiError::bad_request(message!(
                "updates.transfer-interrupted",
                "the transfer was interrupted; send the file again"
            ))
        })?;
        head.extend_from_slice(&piece);
    }
    version_in(&head).map_or(Ok(()), |version| check_update(bramble, version))?;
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
) -> Result<Version, ApiError> {
    let kept = ask_node(bramble, bulk, source, request).await?;
    let version = Version::of(&String::from_utf8_lossy(&kept));
    check_update(bramble, version)?;
    let change = UpdateChange::Start { version, source };
    bramble
        .change(user, UpdateAction::ChangeUpdate { change })
        .await?;
    Ok(version)
}

fn check_update(bramble: &Bramble, version: Version) -> Result<(), ApiError> {
    updates::check(&bramble.state(), version).map_err(ApiError::conflict)
}

/// Returns the unverified version at the start of an update file.
fn version_in(head: &[u8]) -> Option<Version> {
    let mut text = Vec::new();
    // The data ends in the middle of the archive, which causes an error.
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
    fn the_version_of_a_large_file_is_read_from_its_start() {
        let file = UpdateFile::new("0.6.0", &"a long program ".repeat(10_000)).pack();
        let version = version_in(&file[..HEAD_BYTES.min(file.len() / 2)]);
        assert_eq!(version.unwrap().to_string(), "0.6.0");
        assert_eq!(version_in(b"hello"), None);
    }
}
