//! Refreshes the nodes' image lists before a deployment. Otherwise the leader would not learn of a newly built image until the
//! node's next report.

use std::time::Duration;

use api::{
    NodeId,
    encoding::versioned::decode,
    functions::images::{HELD_PATH, Holdings, built_in},
    leader::sync::MAX_REQUEST_BYTES,
    nodes::facts::EngineKind,
};
use cluster::nodes::NodePhase;
use futures_util::{StreamExt, stream::FuturesUnordered};
use http::Request;
use tokio::time::timeout;
use transport::{Client, Peer};

use crate::leader::Bramble;

/// How long a deployment waits for the nodes' image lists. A busy Pi needs a few tenths of a second. If a node does not
/// respond, its last reported list is used.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);

/// Ensures that the leader knows which image the name `image` currently refers to on each node.
pub(crate) async fn refresh_images(bramble: &Bramble, bulk: &Client, image: &str) {
    if built_in(image).is_some() {
        return;
    }
    let requests: FuturesUnordered<_> = {
        let state = bramble.state();
        let nodes = state.nodes().iter();
        // Skip nodes that use the process engine, because it runs only built-in images.
        let eligible =
            nodes.filter(|(_, node)| node.phase == NodePhase::Up && node.facts.engine != EngineKind::Process);
        let peers = eligible.map(|(id, node)| Peer {
            id: *id,
            address: node.facts.address,
        });
        peers.map(|peer| images_on(bulk, peer)).collect()
    };
    let record = requests.for_each(|(node, images)| {
        if let Some(images) = images {
            bramble.memory().reports.record_images(node, images);
        }
        std::future::ready(())
    });
    _ = timeout(REFRESH_TIMEOUT, record).await;
}

async fn images_on(bulk: &Client, peer: Peer) -> (NodeId, Option<Holdings>) {
    let fetch = async {
        let request = Request::get(HELD_PATH).body(transport::Body::empty()).ok()?;
        decode(bulk.fetch(peer, request, MAX_REQUEST_BYTES).await?.body()).ok()
    };
    (peer.id, fetch.await)
}
