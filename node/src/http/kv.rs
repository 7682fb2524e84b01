//! Serves the key-value store at `http://gateway:8080/kv/…`: identifies the calling function, and forwards its request
//! to the leader.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use agent::{Callers, Members, engine::CallerIdentity};
use api::{FunctionName, message};
use bytes::Bytes;
use cluster::kv::MAX_VALUE;
use controller::{KV_ANSWER, KV_PREFIX};
use gateway::{Body, DrainedBody, line_response};
use http::{HeaderValue, Request, Response, StatusCode, header, request::Parts};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep, timeout},
};
use transport::{Client, Peer};

use crate::{
    control::supervisor::LocalController,
    http::{caller, forward::NO_CONTROLLER},
};

/// The path of the store, which is followed by the key. For a replica that shares its address with others, the key
/// comes after a segment that starts with `~`.
const PATH: &str = "/kv";

/// The maximum number of concurrent requests that a node forwards per function. Each may hold a whole value in memory.
const AT_ONCE: usize = 32;

/// The time limit for receiving a value.
const BODY_LIMIT: Duration = Duration::from_secs(10);

/// How long a request waits for a leader. This allows for several elections.
const PATIENCE: Duration = Duration::from_secs(5);

/// Time between two attempts to reach the leader.
const AGAIN: Duration = Duration::from_millis(50);

/// Forwards requests to the leader. Clones share the limits.
#[derive(Clone, Debug)]
pub(crate) struct KeyValueRequests {
    client: Client,
    members: Members,
    local_controller: LocalController,
    callers: Callers,
    turns: Arc<Mutex<BTreeMap<FunctionName, Arc<Semaphore>>>>,
}

/// Returns whether `path` belongs to the store.
pub(crate) fn is_for_store(path: &str) -> bool {
    path.strip_prefix(PATH)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

impl KeyValueRequests {
    pub(crate) fn new(
        client: Client,
        members: Members,
        local_controller: LocalController,
        callers: Callers,
    ) -> Self {
        Self {
            client,
            members,
            local_controller,
            callers,
            turns: Arc::default(),
        }
    }

    pub(crate) fn callers(&self) -> &Callers {
        &self.callers
    }

    /// Handles a request from `client`.
    pub(crate) async fn answer(&self, request: Request<DrainedBody>, client: IpAddr) -> Response<Body> {
        let (parts, body) = request.into_parts();
        let Some((function, key)) = self.recognise(client.to_canonical(), parts.uri.path()).await else {
            return line_response(
                StatusCode::FORBIDDEN,
                &message!(
                    "kv.caller-not-a-function",
                    "only functions have a key-value store; call it from inside a function, at the address in the \
                     kv_url variable or at http://gateway:8080/kv"
                ),
            );
        };
        let turns = self.turns(&function);
        let _turn = turns.acquire().await.expect("the semaphore is never closed");
        let body = Limited::new(body, MAX_VALUE).collect();
        let body = match timeout(BODY_LIMIT, body).await {
            Ok(Ok(body)) => body.to_bytes(),
            Ok(Err(error)) if error.is::<LengthLimitError>() => {
                let message = message!(
                    "kv.body-too-large",
                    "the value is larger than {size} KB; split it across several keys",
                    size = MAX_VALUE >> 10
                );
                return line_response(StatusCode::PAYLOAD_TOO_LARGE, &message);
            }
            _ => {
                return line_response(
                    StatusCode::REQUEST_TIMEOUT,
                    &message!(
                        "kv.body-incomplete",
                        "the value was not received completely; send it again"
                    ),
                );
            }
        };
        let query = parts
            .uri
            .query()
            .map_or_else(String::new, |query| format!("?{query}"));
        let path = format!("{KV_PREFIX}{function}/{key}{query}");
        let deadline = Instant::now() + PATIENCE;
        while Instant::now() < deadline {
            // The last known leader comes first. The other controllers respond that they are not the leader.
            for (id, address) in self.members.controllers() {
                if let Some(answer) = self.ask(Peer { id, address }, &parts, &path, &body).await {
                    return answer;
                }
            }
            sleep(AGAIN).await;
        }
        let message = message!(
            "kv.no-leader-reached",
            "there is currently no leader, so nothing was read or written; try again in a moment"
        );
        let mut answer = line_response(StatusCode::SERVICE_UNAVAILABLE, &message);
        let soon = HeaderValue::from_static("1");
        answer.headers_mut().insert(header::RETRY_AFTER, soon);
        answer
    }

    /// Returns the calling function, and the key in `path`.
    async fn recognise<'a>(&self, client: IpAddr, path: &'a str) -> Option<(FunctionName, &'a str)> {
        let rest = path.strip_prefix(PATH)?;
        let key = rest.strip_prefix('/').unwrap_or(rest);
        let token = key
            .strip_prefix('~')
            .map(|rest| rest.split_once('/').unwrap_or((rest, "")));
        let look = || {
            if let Some(function) = self.callers.function(CallerIdentity::Address(client)) {
                return Some((function, key));
            }
            let (token, key) = token.filter(|_| client.is_loopback())?;
            Some((self.callers.function(CallerIdentity::Token(token))?, key))
        };
        caller::wait_for(look).await
    }

    fn turns(&self, function: &FunctionName) -> Arc<Semaphore> {
        let mut turns = self.turns.lock().unwrap_or_else(PoisonError::into_inner);
        let its = turns.entry(function.clone());
        Arc::clone(its.or_insert_with(|| Arc::new(Semaphore::new(AT_ONCE))))
    }

    /// Returns a controller's response, or `None` if it is not the leader and the request certainly had no effect.
    async fn ask(&self, peer: Peer, parts: &Parts, path: &str, body: &Bytes) -> Option<Response<Body>> {
        let mut request = Request::new(body.clone());
        *request.method_mut() = parts.method.clone();
        *request.uri_mut() = path.parse().ok()?;
        for name in [header::IF_MATCH, header::IF_NONE_MATCH] {
            if let Some(value) = parts.headers.get(&name) {
                request.headers_mut().insert(name, value.clone());
            }
        }
        let mut answer = if peer.id == self.client.id() {
            let controller = self.local_controller.controller()?;
            let answer = controller
                .node_request(peer.id, request.map(axum::body::Body::from))
                .await;
            answer.map(Body::other)
        } else {
            match self
                .client
                .request(peer, request.map(transport::Body::from))
                .await
            {
                Ok(answer) => answer.map(Body::from),
                Err(error) if parts.method.is_safe() || error.nothing_was_begun() => return None,
                Err(_) => {
                    return Some(line_response(
                        StatusCode::SERVICE_UNAVAILABLE,
                        &message!(
                            "kv.forward-outcome-unknown",
                            "the leader stopped responding, so the value may or may not have been written; read it before \
                             you write it again"
                        ),
                    ));
                }
            }
        };
        if answer.status() == NO_CONTROLLER {
            return None;
        }
        if answer.headers_mut().remove(KV_ANSWER).is_none() {
            return Some(line_response(
                StatusCode::NOT_IMPLEMENTED,
                &message!(
                    "kv.leader-too-old",
                    "the leader does not support the key-value store yet; update that Pi"
                ),
            ));
        }
        Some(answer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_store_matches_its_path_and_all_subpaths() {
        for path in ["/kv", "/kv/", "/kv/visits", "/kv/~secret/visits"] {
            assert!(is_for_store(path), "{path}");
        }
        for path in ["/", "/kvs", "/ui/kv/", "/function/kv"] {
            assert!(!is_for_store(path), "{path}");
        }
    }
}
