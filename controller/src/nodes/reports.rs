//! Receives agents' sync requests on the node-to-node port.

use api::{
    encoding::versioned::{decode, encode},
    leader::sync::{MAX_REQUEST_BYTES, SyncRequest},
};
use axum::response::{IntoResponse, Response};
use http::StatusCode;

use super::attempts::RejectedPeers;
use crate::{
    http::NodeRequest,
    leader::{Bramble, sync_server},
};

/// Records the peers that the node rejected, and passes its report to the sync server.
pub(super) async fn sync(
    (bramble, rejected): (Bramble, RejectedPeers),
    request: NodeRequest,
) -> Result<Response, StatusCode> {
    let from = request.from;
    let body = request.bytes(MAX_REQUEST_BYTES).await?;
    let report = match decode::<SyncRequest>(&body) {
        Ok(report) => report,
        Err(error) => return Ok((StatusCode::BAD_REQUEST, error.to_string()).into_response()),
    };
    for peer in &report.rejected_peers {
        rejected.record(&bramble, peer);
    }
    Ok(encode(&sync_server::sync(&bramble, from, report).await).into_response())
}
