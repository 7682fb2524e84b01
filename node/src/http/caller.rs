//! Identifies the function that is queuing an asynchronous call. The leader needs this to apply the caller's network
//! rules to the callback, and to check whether the caller may use a protected function.

use std::{net::IpAddr, time::Duration};

use agent::{
    Callers,
    engine::{CallerIdentity, GATEWAY_NAMES},
};
use api::{FunctionName, leader::sync::Routes};
use controller::{CALLING_FUNCTION, EGRESS_OWNER, UNKNOWN_CALLER};
use http::{
    HeaderValue, Request,
    header::{AUTHORIZATION, HOST},
};
use tokio::time::{Instant, sleep};

/// How long to keep trying to identify a calling replica. A new replica may send a request before this node has seen it
/// start.
const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(2);

/// The interval between attempts to identify the replica.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Sets the [`CALLING_FUNCTION`] header if `client` is a function that is queuing a call. Sets [`EGRESS_OWNER`] if that
/// function's network rules apply to a callback. Removes both headers otherwise.
pub(crate) async fn identify<B>(
    request: &mut Request<B>,
    client: IpAddr,
    callers: &Callers,
    routes: &Routes,
) {
    request.headers_mut().remove(EGRESS_OWNER);
    request.headers_mut().remove(CALLING_FUNCTION);
    if !request.uri().path().starts_with("/async-function/") {
        return;
    }
    let client = client.to_canonical();
    let has_rules = request.headers().contains_key("x-callback-url") && callers.is_confined(client);
    let recognise = || callers.function(CallerIdentity::Address(client));
    let function = if has_rules || needs_identity(request, routes) {
        wait_for(recognise).await
    } else {
        recognise()
    };
    let name = function.and_then(|function| HeaderValue::try_from(function.to_string()).ok());
    let headers = request.headers_mut();
    if has_rules || name.is_some() {
        // Remove hop-by-hop headers now. Otherwise, the client could name our identity headers in `Connection` to have
        // them removed on the way to the leader.
        gateway::remove_hop_by_hop(headers);
    }
    if has_rules {
        headers.insert(EGRESS_OWNER, name.clone().unwrap_or(UNKNOWN_CALLER));
    }
    headers.extend(name.map(|name| (CALLING_FUNCTION, name)));
}

/// Whether the request comes from a container, has no credentials, and queues a call to a protected function.
fn needs_identity<B>(request: &Request<B>, routes: &Routes) -> bool {
    let host = request
        .headers()
        .get(HOST)
        .and_then(|host| host.to_str().ok()?.split(':').next());
    let name = request.uri().path().split('/').nth(2);
    let route = name.and_then(|name| routes.functions.get(&name.parse::<FunctionName>().ok()?));
    host.is_some_and(|host| GATEWAY_NAMES.contains(&host))
        && !request.headers().contains_key(AUTHORIZATION)
        && route.is_some_and(|route| route.policy.is_some())
}

/// Retries `recognise` briefly, until it finds the caller.
pub(crate) async fn wait_for<T>(recognise: impl Fn() -> Option<T>) -> Option<T> {
    let deadline = Instant::now() + IDENTIFY_TIMEOUT;
    loop {
        let found = recognise();
        if found.is_some() || Instant::now() >= deadline {
            return found;
        }
        sleep(RETRY_DELAY).await;
    }
}
