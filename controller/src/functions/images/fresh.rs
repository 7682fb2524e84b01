//! Refreshes the nodes' image lists before a deployment. Otherwise the leader would not learn of a newly built image until the
//! node's next report, and would pin the previous one.

use std::time::Duration;

use api::{
    encoding::versioned::decode,
    functions::images::{HELD_PATH, Holdings, built_in},
    leader::sync::MAX_REQUEST_BYTES,
    message,
};
use cluster::functions::images::{can_list_images, has_earlier_image};
use futures_util::future::join_all;
use http::Request;
use tokio::time::{sleep, timeout};
use transport::{Client, Peer};

use crate::{http::ApiError, leader::Bramble};

/// How long a deployment waits for the lists if an old one could only delay it. A busy Pi needs a few tenths of a second.
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The same if an old list could name the wrong image. An unplugged node counts as down before this has passed.
const LONG_TIMEOUT: Duration = Duration::from_secs(30);

/// How often a node is asked again, and checked for having gone down.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Ensures that the leader knows which images the names in `images` currently refer to on each node.
///
/// # Errors
/// Fails if a node does not list its images, and may have rebuilt one of these.
pub(crate) async fn refresh_images(
    bramble: &Bramble,
    bulk: &Client,
    images: &[&str],
) -> Result<(), ApiError> {
    let names = Vec::from_iter(images.iter().copied().filter(|image| built_in(image).is_none()));
    if names.is_empty() {
        return Ok(());
    }
    let (peers, at_risk) = {
        let (state, memory) = (bramble.state(), bramble.memory());
        let peers = state.nodes().iter().map(|(id, node)| Peer {
            id: *id,
            address: node.facts.address,
        });
        let at_risk = names
            .into_iter()
            .find(|image| has_earlier_image(&state, &memory.reports, image));
        (Vec::from_iter(peers), at_risk)
    };
    let patience = at_risk.map_or(SHORT_TIMEOUT, |_| LONG_TIMEOUT);
    let mut requests = Vec::new();
    for peer in &peers {
        requests.push(timeout(patience, refresh(bramble, bulk, *peer)));
    }
    let results = join_all(requests).await;
    let silent = results.iter().position(Result::is_err);
    match at_risk.zip(silent) {
        None => Ok(()),
        Some((image, index)) => Err(ApiError::unavailable(message!(
            "images.list-overdue",
            "{node} has not listed its images within {seconds} seconds, so {image} might be an outdated one; try again when that Pi is less busy, or restart it",
            node = bramble.state().node_name(peers[index].id),
            seconds = LONG_TIMEOUT.as_secs(),
            image
        ))),
    }
}

/// Returns when the leader has a fresh list from `peer`, or no longer needs one.
async fn refresh(bramble: &Bramble, bulk: &Client, peer: Peer) {
    let is_needed = || can_list_images(&bramble.state(), &bramble.memory().reports, peer.id);
    let unneeded = async {
        while is_needed() {
            sleep(RETRY_INTERVAL).await;
        }
    };
    let listed = async {
        loop {
            match images_on(bulk, peer).await {
                Some(images) => return images,
                None => sleep(RETRY_INTERVAL).await,
            }
        }
    };
    tokio::select! {
        biased;
        () = unneeded => {}
        images = listed => bramble.memory().reports.record_images(peer.id, images),
    }
}

async fn images_on(bulk: &Client, peer: Peer) -> Option<Holdings> {
    let request = Request::get(HELD_PATH).body(transport::Body::empty()).ok()?;
    decode(bulk.fetch(peer, request, MAX_REQUEST_BYTES).await?.body()).ok()
}
