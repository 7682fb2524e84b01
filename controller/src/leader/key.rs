//! Distributes the bramble's encryption key between controllers. A controller becomes a voter only once it has the key.

use std::time::Duration;

use api::{
    NodeId,
    encoding::versioned::encode,
    functions::secrets::{KEY_PATH, KeyRequest, KeyResponse},
};
use axum::{
    body::Bytes,
    response::{IntoResponse, Response},
};
use cluster::functions::secrets::Keyring;
use http::{Request, StatusCode};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use transport::{Client, Peer, read_value};

use super::{Bramble, Vault};
use crate::http::{ApiError, NodeRequest};

/// The delay before the key is requested again.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// Time limit for another controller's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The size limit for a response that contains the key.
const MAX_RESPONSE_BYTES: usize = 4096;

/// Sends another controller the key that encrypts secrets.
pub(super) async fn serve(
    (bramble, vault): (Bramble, Vault),
    NodeRequest { from, .. }: NodeRequest,
) -> Response {
    let state = bramble.state();
    if !state.node(from).is_some_and(|node| node.controller) {
        return StatusCode::FORBIDDEN.into_response();
    }
    match vault.export_key(&state) {
        Ok(key) => encode(&key).into_response(),
        Err(error) => ApiError::from(error).into_response(),
    }
}

/// Fetches the encryption key whenever this controller lacks it, until `stop` is cancelled. The controller cannot
/// become a voter without the key.
pub(crate) async fn fetch_if_missing(
    bramble: &Bramble,
    vault: &Vault,
    bulk: &Client,
    stop: &CancellationToken,
) {
    let mut changes = bramble.raft.watch();
    loop {
        let state = changes.borrow_and_update().clone();
        let leader = bramble.raft.leadership().borrow().leader;
        let holders = holders(state.keyring(), bramble.id, leader);
        let is_missing = !holders.is_empty();
        for id in holders {
            let Some(address) = state.node(id).map(|node| node.facts.address) else {
                continue;
            };
            if let Some(received) = request_key(bulk, Peer { id, address }).await
                && let Ok(action) = vault.import_key(&received)
            {
                bramble.propose_and_log(action).await;
                break;
            }
        }
        // Release the state, because applying a command copies it if another `Arc` is still held.
        drop(state);
        tokio::select! {
            () = stop.cancelled() => return,
            () = sleep(RETRY_DELAY), if is_missing => {}
            Ok(()) = changes.changed(), if !is_missing => {}
        }
    }
}

/// Returns the controllers to ask for the encryption key if `me` lacks it, leader first. All controllers that have the
/// key are listed, because the leader itself may lack the key.
fn holders(keyring: &Keyring, me: NodeId, leader: Option<NodeId>) -> Vec<NodeId> {
    if keyring.serves(me) {
        return Vec::new();
    }
    let mut holders: Vec<NodeId> = keyring.keys.keys().copied().collect();
    holders.sort_by_key(|id| Some(*id) != leader);
    holders
}

async fn request_key(bulk: &Client, holder: Peer) -> Option<KeyResponse> {
    let payload = Bytes::from(encode(&KeyRequest {}));
    let request = Request::post(KEY_PATH)
        .body(transport::Body::from(payload))
        .ok()?;
    let response = timeout(RESPONSE_TIMEOUT, bulk.request(holder, request));
    let response = response.await.ok()?.ok()?;
    if response.status() != StatusCode::OK {
        return None;
    }
    read_value(response.into_body(), MAX_RESPONSE_BYTES).await
}

#[cfg(test)]
mod tests {
    use cluster::sealed::Sealed;

    use super::*;

    #[test]
    fn missing_encryption_key_is_requested_from_the_leader_first() {
        let id = NodeId::from_number;
        let mut keyring = Keyring::default();
        assert_eq!(
            holders(&keyring, id(3), Some(id(3))),
            [],
            "the leader creates the first key"
        );
        for holder in [1, 2] {
            keyring.keys.insert(id(holder), Sealed::default());
        }
        assert_eq!(
            holders(&keyring, id(1), Some(id(2))),
            [],
            "the controller already has the key"
        );
        assert_eq!(holders(&keyring, id(3), Some(id(2))), [id(2), id(1)]);
        assert_eq!(holders(&keyring, id(3), Some(id(3))), [id(1), id(2)]);
        assert_eq!(holders(&keyring, id(3), None), [id(1), id(2)]);
    }
}
