//! Serves the key-value store at `http://gateway:8080/kv/…`: identifies the calling function, and forwards its request
//! to the leader. The `helpers` module reuses the code for both steps.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc, time::Duration};

use agent::{Callers, Members, engine::CallerIdentity, runs::Runs};
use api::{FunctionName, message};
use bytes::Bytes;
use cluster::{helpers::DEPTH, kv::MAX_VALUE};
use controller::{KV_PREFIX, KV_RESPONSE_HEADER};
use gateway::{Body, DrainedBody, line_response};
use http::{HeaderName, HeaderValue, Request, Response, StatusCode, header, request::Parts};
use http_body_util::LengthLimitError;
use parking_lot::Mutex;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{Instant, sleep, timeout},
};
use transport::{Client, Peer, read_body};

use crate::{
    control::supervisor::LocalController,
    http::{caller, election::find_leader, forward::NO_CONTROLLER},
    jobs::Deadlines,
};

/// The store's path prefix, as in `/kv/KEY`. A replica that shares its IP address with other replicas identifies itself
/// with a token, as in `/kv/~TOKEN/KEY`.
const PATH: &str = "/kv";

/// The maximum number of concurrent requests that a node forwards per function. Each may hold a whole value in memory.
const MAX_CONCURRENT: usize = 32;

/// The time limit for receiving a value.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a request waits for a leader. This allows for several elections. It is shorter than the default timeout of
/// functions deployed from source code, so that a missing leader is not reported as a timeout in the user's program.
const LEADER_TIMEOUT: Duration = Duration::from_secs(8);

/// Time between two attempts to reach the leader.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Forwards key-value requests to the leader. All clones share the same concurrency limits.
#[derive(Clone, Debug)]
pub(crate) struct KeyValueRequests {
    client: Client,
    members: Members,
    local_controller: LocalController,
    callers: Callers,
    permits: Arc<Mutex<BTreeMap<FunctionName, Arc<Semaphore>>>>,
    pub(super) deadlines: Deadlines,
    pub(super) runs: Runs,
}

/// Returns whether `path` belongs to the store.
pub(crate) fn is_for_store(path: &str) -> bool {
    below(path, PATH).is_some()
}

/// Returns the part of `path` after `base` and its slash, or `None` if `path` is neither `base` nor below it.
pub(crate) fn below<'a>(path: &'a str, base: &str) -> Option<&'a str> {
    let rest = path.strip_prefix(base)?;
    rest.strip_prefix('/').or(rest.is_empty().then_some(rest))
}

impl KeyValueRequests {
    pub(crate) fn new(
        client: Client,
        members: Members,
        local_controller: LocalController,
        callers: Callers,
        runs: Runs,
    ) -> Self {
        Self {
            client,
            members,
            local_controller,
            callers,
            permits: Arc::default(),
            deadlines: Deadlines::default(),
            runs,
        }
    }

    pub(crate) fn callers(&self) -> &Callers {
        &self.callers
    }

    pub(crate) fn callers_mut(&mut self) -> &mut Callers {
        &mut self.callers
    }

    /// Handles a request from `client`.
    pub(crate) async fn handle(&self, request: Request<DrainedBody>, client: IpAddr) -> Response<Body> {
        let (parts, body) = request.into_parts();
        let rest = below(parts.uri.path(), PATH).unwrap_or_default();
        let Some((function, key)) = self.recognise(client, rest).await else {
            return line_response(
                StatusCode::FORBIDDEN,
                &message!(
                    "kv.caller-not-a-function",
                    "only functions have a key-value store; call it from inside a function, at the address in the \
                     kv_url variable or at http://gateway:8080/kv"
                ),
            );
        };
        let _permit = self.acquire_permit(&function).await;
        let body = match receive(body, MAX_VALUE).await {
            Ok(body) => body,
            Err(BodyError::TooLarge) => {
                let message = message!(
                    "kv.body-too-large",
                    "the value is larger than {size} KB; split it across several keys",
                    size = MAX_VALUE >> 10
                );
                return line_response(StatusCode::PAYLOAD_TOO_LARGE, &message);
            }
            Err(BodyError::Incomplete) => {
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
        self.send_to_leader(&parts, &path, &body)
            .await
            .unwrap_or_else(leader_error_response)
    }

    /// Identifies the calling function. Returns that function, and the path `rest` without any leading `~TOKEN`
    /// segment. `rest` is the result of [`below`].
    pub(super) async fn recognise<'a>(
        &self,
        client: IpAddr,
        rest: &'a str,
    ) -> Option<(FunctionName, &'a str)> {
        let client = client.to_canonical();
        let token = rest
            .strip_prefix('~')
            .map(|rest| rest.split_once('/').unwrap_or((rest, "")));
        let lookup = || {
            if let Some(function) = self.callers.function(CallerIdentity::Address(client)) {
                return Some((function, rest));
            }
            let (token, key) = token.filter(|_| client.is_loopback())?;
            Some((self.callers.function(CallerIdentity::Token(token))?, key))
        };
        caller::wait_for(lookup).await
    }

    /// Waits until `function` may have another request in progress.
    pub(super) async fn acquire_permit(&self, function: &FunctionName) -> OwnedSemaphorePermit {
        let permits = {
            let mut permits = self.permits.lock();
            if !permits.contains_key(function) {
                // Each active request holds a reference to its semaphore, so this drops only the semaphores of idle and
                // removed functions.
                permits.retain(|_, semaphore| Arc::strong_count(semaphore) > 1);
            }
            let entry = permits.entry(function.clone());
            Arc::clone(entry.or_insert_with(|| Arc::new(Semaphore::new(MAX_CONCURRENT))))
        };
        permits
            .acquire_owned()
            .await
            .expect("the semaphore is never closed")
    }

    /// Sends a function's request to `path` on the leader's node port.
    pub(super) async fn send_to_leader(
        &self,
        parts: &Parts,
        path: &str,
        body: &Bytes,
    ) -> Result<Response<Body>, LeaderError> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        // A read can be repeated, so it need not wait until the leader is confirmed.
        let mut confirmed = if parts.method.is_safe() || self.local_controller.is_leader() {
            None
        } else {
            find_leader(&self.client, &self.members, LEADER_TIMEOUT).await
        };
        while confirmed.is_some() || Instant::now() < deadline {
            // The last known leader comes first. The other controllers respond that they are not the leader.
            let first = confirmed.take().map(|peer| (peer.id, peer.address));
            for (id, address) in first.into_iter().chain(self.members.controllers()) {
                match self.send_to(Peer { id, address }, parts, path, body).await {
                    Err(LeaderError::NoLeader) => {}
                    result => return result,
                }
            }
            sleep(RETRY_DELAY).await;
        }
        Err(LeaderError::NoLeader)
    }

    /// Sends the request to one controller. Fails unless that controller is the leader.
    async fn send_to(
        &self,
        peer: Peer,
        parts: &Parts,
        path: &str,
        body: &Bytes,
    ) -> Result<Response<Body>, LeaderError> {
        let mut request = Request::new(body.clone());
        *request.method_mut() = parts.method.clone();
        *request.uri_mut() = path.parse().map_err(|_| LeaderError::NoLeader)?;
        for name in [
            header::IF_MATCH,
            header::IF_NONE_MATCH,
            HeaderName::from_static(DEPTH),
        ] {
            if let Some(value) = parts.headers.get(&name) {
                request.headers_mut().insert(name, value.clone());
            }
        }
        let mut response = if peer.id == self.client.id() {
            let controller = self.local_controller.controller().ok_or(LeaderError::NoLeader)?;
            let response = controller
                .node_request(peer.id, request.map(axum::body::Body::from))
                .await;
            response.map(Body::other)
        } else {
            match self
                .client
                .request(peer, request.map(transport::Body::from))
                .await
            {
                Ok(response) => response.map(Body::from),
                Err(error) if parts.method.is_safe() || error.is_safe_to_retry() => {
                    return Err(LeaderError::NoLeader);
                }
                Err(_) => return Err(LeaderError::Interrupted),
            }
        };
        if response.status() == NO_CONTROLLER {
            return Err(LeaderError::NoLeader);
        }
        response
            .headers_mut()
            .remove(KV_RESPONSE_HEADER)
            .ok_or(LeaderError::NoLeader)?;
        Ok(response)
    }
}

/// Why the leader did not respond to a request.
#[derive(Clone, Copy, Debug)]
pub(super) enum LeaderError {
    /// No leader was reached, so the request definitely had no effect.
    NoLeader,
    /// The request was interrupted, and may or may not have taken effect.
    Interrupted,
}

fn leader_error_response(reason: LeaderError) -> Response<Body> {
    match reason {
        LeaderError::NoLeader => {
            let message = message!(
                "kv.no-leader-reached",
                "there is currently no leader, so nothing was read or written; try again in a moment"
            );
            let mut response = line_response(StatusCode::SERVICE_UNAVAILABLE, &message);
            let retry_after = HeaderValue::from_static("1");
            response.headers_mut().insert(header::RETRY_AFTER, retry_after);
            response
        }
        LeaderError::Interrupted => line_response(
            StatusCode::SERVICE_UNAVAILABLE,
            &message!(
                "kv.forward-outcome-unknown",
                "the leader stopped responding, so the value may or may not have been written; read it before you \
                 write it again"
            ),
        ),
    }
}

/// Why a request's body was not received.
#[derive(Clone, Copy, Debug)]
pub(super) enum BodyError {
    TooLarge,
    Incomplete,
}

/// Receives a body of up to `limit` bytes.
pub(super) async fn receive(body: DrainedBody, limit: usize) -> Result<Bytes, BodyError> {
    match timeout(BODY_TIMEOUT, read_body(body, limit)).await {
        Ok(Ok(body)) => Ok(body),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(BodyError::TooLarge),
        _ => Err(BodyError::Incomplete),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kv_path_and_its_subpaths_are_routed_to_the_store() {
        for path in ["/kv", "/kv/", "/kv/visits", "/kv/~secret/visits"] {
            assert!(is_for_store(path), "{path}");
        }
        for path in ["/", "/kvs", "/ui/kv/", "/function/kv"] {
            assert!(!is_for_store(path), "{path}");
        }
    }
}
