//! Identifies the function that queues a call, so that the leader applies that function's network rules to the
//! callback.

use std::{net::IpAddr, time::Duration};

use agent::{Callers, engine::CallerIdentity};
use controller::{CALLER, UNKNOWN_CALLER};
use http::{HeaderValue, Request};
use tokio::time::{Instant, sleep};

/// How long to wait for an unknown replica, which may send a request before this node has seen it start.
const RECOGNISED_WITHIN: Duration = Duration::from_secs(2);

/// The interval between attempts to identify the replica.
const AGAIN: Duration = Duration::from_millis(50);

/// Sets the [`CALLER`] header if a function at `client` queues a call with a callback, and removes it otherwise.
pub(crate) async fn identify<B>(request: &mut Request<B>, client: IpAddr, callers: &Callers) {
    request.headers_mut().remove(CALLER);
    let has_callback = request.headers().contains_key("x-callback-url");
    let client = client.to_canonical();
    if !has_callback || !callers.is_confined(client) {
        return;
    }
    let function = wait_for(|| callers.function(CallerIdentity::Address(client))).await;
    let name = function.and_then(|function| HeaderValue::try_from(function.to_string()).ok());
    // Otherwise, `Connection` could name our header, and have it removed on the way to the leader.
    gateway::remove_hop_by_hop(request.headers_mut());
    request
        .headers_mut()
        .insert(CALLER, name.unwrap_or(UNKNOWN_CALLER));
}

/// Retries `recognise` briefly, until it finds the caller.
pub(crate) async fn wait_for<T>(recognise: impl Fn() -> Option<T>) -> Option<T> {
    let deadline = Instant::now() + RECOGNISED_WITHIN;
    loop {
        let found = recognise();
        if found.is_some() || Instant::now() >= deadline {
            return found;
        }
        sleep(AGAIN).await;
    }
}
