//! Finds the leader before a write request is sent, and waits for a leader during an election.
//!
//! A write sent to an unresponsive leader cannot be retried, because it may have been applied. Probing for the leader
//! first is safe to retry.

use std::{
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use agent::Members;
use api::v1::STALE;
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use http::{Request, StatusCode, response::Parts};
use http_body_util::BodyExt as _;
use tokio::time::{sleep, timeout};
use transport::{Body, Client, Peer};

/// The API path used to probe for the leader. A request for it succeeds only on a leader that has a majority.
const PATH: &str = "/v1/http/api/v1/leader";

/// The delay between probing the last known leader and probing the other controllers. Also the pause between two probes
/// of the same controller.
const PROBE_DELAY: Duration = Duration::from_millis(100);

/// Returns the leader, which may be this node. Gives up after `time_limit`, or as soon as quorum is known to be lost or
/// no controller is reachable.
pub(super) async fn find_leader(client: &Client, members: &Members, time_limit: Duration) -> Option<Peer> {
    let controllers = members.controllers();
    let reachable = &AtomicUsize::new(controllers.len());
    let poll_controller = |(index, (id, address))| async move {
        let (peer, mut has_failed) = (Peer { id, address }, false);
        if index > 0 {
            sleep(PROBE_DELAY).await;
        }
        loop {
            let mut is_electing = false;
            // Run the probe in its own task, so that it is not cancelled early. Cancelling a request resets its HTTP/2
            // stream, and a stalled peer closes the connection after twenty resets.
            let probe = tokio::spawn(timeout(time_limit, probe(client.clone(), peer)));
            if let Ok(Ok(Some(head))) = probe.await {
                match head.status {
                    StatusCode::OK => return Some(peer),
                    _ if head.headers.contains_key(STALE) => return None,
                    status => is_electing = status == StatusCode::SERVICE_UNAVAILABLE,
                }
            }
            if !is_electing && !has_failed {
                has_failed = true;
                if reachable.fetch_sub(1, Ordering::Relaxed) == 1 {
                    return None;
                }
            }
            sleep(PROBE_DELAY).await;
        }
    };
    let mut probes: FuturesUnordered<_> = controllers.into_iter().enumerate().map(poll_controller).collect();
    timeout(time_limit, probes.next()).await.ok()??
}

async fn probe(client: Client, peer: Peer) -> Option<Parts> {
    let request = Request::get(PATH).body(Body::empty()).expect("the path is valid");
    let (head, body) = client.request(peer, request).await.ok()?.into_parts();
    _ = body.collect().await;
    Some(head)
}
