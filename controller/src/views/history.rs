//! Copies graph samples from the leader to the other controllers. The samples stay in memory and are never written to a
//! card.

use std::time::Duration;

use api::{
    NodeId,
    encoding::versioned::{decode, encode},
    history::{HISTORY_PREFIX, HistoryCopy},
};
use axum::body::{Body, to_bytes};
use http::{Request, StatusCode};
use tokio::time::timeout;
use transport::{Client, Peer};

use crate::{http::NodeRequest, leader::Bramble};

/// Half the time between samples, so that at most one sample is lost if the leader fails.
const FETCH_INTERVAL: Duration = Duration::from_secs(5);

const FETCH_TIMEOUT: Duration = Duration::from_secs(10);

/// The size limit for a response with samples. It is well above the largest response that a leader sends.
const MAX_COPY_BYTES: usize = 16 << 20;

/// Sends the samples that another controller lacks.
pub(super) async fn serve(bramble: Bramble, request: NodeRequest) -> Result<Vec<u8>, StatusCode> {
    if !bramble.raft.members().has(&request.from) {
        return Err(StatusCode::FORBIDDEN);
    }
    if !bramble.is_leader() {
        return Err(StatusCode::NOT_FOUND);
    }
    let after = request.rest.parse().map_err(|_| StatusCode::BAD_REQUEST)?;
    let copy = bramble.memory().history.copy(after);
    copy.map(|copy| encode(&copy)).ok_or(StatusCode::NO_CONTENT)
}

/// Fetches new samples whenever another controller leads. After a failure, the next attempt catches up.
pub(super) async fn follow(bramble: &Bramble, client: &Client) {
    let leadership = bramble.raft.leadership();
    let current = || {
        let now = leadership.borrow();
        Some((now.leader.filter(|id| *id != bramble.id)?, now.term))
    };
    let (mut source, mut after) = (None, 0);
    loop {
        tick::next(FETCH_INTERVAL).await;
        // Each leader numbers its sampling intervals differently, so fetch from the beginning when the leader changes.
        if source != current() {
            (source, after) = (current(), 0);
        }
        if let Some((leader, _)) = source
            && let Ok(Some(copy)) = timeout(FETCH_TIMEOUT, fetch(bramble, client, leader, after)).await
            && source == current()
        {
            after = copy.until;
            bramble.memory().history.accept(copy, bramble.clock.now());
        }
    }
}

async fn fetch(bramble: &Bramble, client: &Client, id: NodeId, after: u64) -> Option<HistoryCopy> {
    let address = bramble.address(id)?;
    let request = Request::get(format!("{HISTORY_PREFIX}{after}"));
    let request = request.body(transport::Body::empty()).ok()?;
    let response = client.request(Peer { id, address }, request).await.ok()?;
    if response.status() != StatusCode::OK {
        return None;
    }
    let body = to_bytes(Body::new(response.into_body()), MAX_COPY_BYTES).await;
    decode(&body.ok()?).ok()
}
