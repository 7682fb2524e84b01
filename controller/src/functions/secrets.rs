//! Sends nodes the secrets of the functions that they run, over the node-to-node port.

use std::{collections::BTreeMap, time::Duration};

use api::{
    NodeId,
    secrets::{KEY_PATH, KeyAnswer, KeyRequest, OpenSecret, SecretBytes, SecretsAnswer, SecretsRequest},
    versioned::{Versioned, decode, encode},
};
use axum::{
    body::{Body, to_bytes},
    response::{IntoResponse, Response},
};
use cluster::functions::secrets::{Keyring, granted};
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use transport::Peer;

use crate::Controller;

/// Longest request: the name of a function.
const MAX_REQUEST_BYTES: usize = 4096;

/// Pause before other controllers are asked for the key again.
const AGAIN: Duration = Duration::from_millis(250);

/// Time limit for another controller's answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// Sends another controller the key that secrets are sealed with.
pub(crate) fn hand_over(controller: &Controller, from: NodeId) -> Response {
    let state = controller.state();
    if !state.node(from).is_some_and(|node| node.controller) {
        return StatusCode::FORBIDDEN.into_response();
    }
    match controller.vault.hand_over(&state) {
        Ok(key) => encode(&key).into_response(),
        Err(error) => (StatusCode::SERVICE_UNAVAILABLE, error.to_string()).into_response(),
    }
}

/// Runs until `stop`, and fetches the key if this controller lacks it: it gets no vote before.
pub(crate) async fn keep_key(controller: &Controller, stop: &CancellationToken) {
    let mut changes = controller.raft.watch();
    loop {
        let state = changes.borrow_and_update().clone();
        let leader = controller.raft.leadership().borrow().leader;
        let holders = holders(state.keyring(), controller.id, leader);
        let lacks_it = !holders.is_empty();
        for id in holders {
            let Some(address) = state.node(id).map(|node| node.facts.address) else {
                continue;
            };
            if let Some(handed) = ask(controller, Peer { id, address }).await
                && let Ok(action) = controller.vault.keep(&handed)
            {
                controller.sync_server.propose(action).await;
                break;
            }
        }
        tokio::select! {
            () = stop.cancelled() => return,
            () = sleep(AGAIN), if lacks_it => {}
            Ok(()) = changes.changed(), if !lacks_it => {}
        }
    }
}

/// The controllers to ask for the key if `me` lacks it: the leader first, but also the others that have it, since a
/// controller without the key may lead itself.
fn holders(keyring: &Keyring, me: NodeId, leader: Option<NodeId>) -> Vec<NodeId> {
    if keyring.serves(me) {
        return Vec::new();
    }
    let mut holders: Vec<NodeId> = keyring.keys.keys().copied().collect();
    holders.sort_by_key(|id| Some(*id) != leader);
    holders
}

async fn ask(controller: &Controller, holder: Peer) -> Option<KeyAnswer> {
    let question = axum::body::Bytes::from(encode(&KeyRequest {}));
    let request = Request::post(KEY_PATH)
        .body(transport::Body::from(question))
        .ok()?;
    let answer = timeout(ANSWER_LIMIT, controller.bulk.request(holder, request));
    let answer = answer.await.ok()?.ok()?;
    if answer.status() != StatusCode::OK {
        return None;
    }
    let body = Limited::new(answer.into_body(), MAX_REQUEST_BYTES)
        .collect()
        .await
        .ok()?;
    decode(&body.to_bytes()).ok()
}

/// Reads the request of a node for what one of its functions needs.
pub(crate) async fn read_request<T: Versioned>(body: Body) -> Option<T> {
    let body = to_bytes(body, MAX_REQUEST_BYTES).await.ok()?;
    decode(&body).ok()
}

/// Returns the secrets that the function names, if the node `from` has to run it: knowing a function's name is not
/// enough.
pub(crate) async fn answer(controller: &Controller, from: NodeId, body: Body) -> Response {
    let Some(question) = read_request::<SecretsRequest>(body).await else {
        return StatusCode::BAD_REQUEST.into_response();
    };
    let state = controller.state();
    let mut secrets = BTreeMap::new();
    for name in granted(&state, from, &question.function) {
        let version = state.secret(&name).map(|secret| secret.version);
        let value = match controller.vault.open(&state, &name) {
            Ok(value) => value,
            Err(error) => return (StatusCode::SERVICE_UNAVAILABLE, error.to_string()).into_response(),
        };
        if let (Some(version), Some(value)) = (version, value) {
            let value = SecretBytes(value.to_vec());
            secrets.insert(name.name().to_owned(), OpenSecret { version, value });
        }
    }
    encode(&SecretsAnswer { secrets }).into_response()
}

#[cfg(test)]
mod tests {
    use cluster::sealed::Sealed;

    use super::*;

    #[test]
    fn whoever_has_the_key_is_asked_for_it_even_by_a_leader_that_lacks_it() {
        let id = NodeId::from_number;
        let mut keyring = Keyring::default();
        assert_eq!(
            holders(&keyring, id(3), Some(id(3))),
            [],
            "a leader makes the first one"
        );
        for holder in [1, 2] {
            keyring.keys.insert(id(holder), Sealed::default());
        }
        assert_eq!(holders(&keyring, id(1), Some(id(2))), [], "it has it");
        assert_eq!(holders(&keyring, id(3), Some(id(2))), [id(2), id(1)]);
        assert_eq!(holders(&keyring, id(3), Some(id(3))), [id(1), id(2)]);
        assert_eq!(holders(&keyring, id(3), None), [id(1), id(2)]);
    }
}
