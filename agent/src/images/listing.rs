//! The list of images on this node, and a handle for requesting an up-to-date one.

use std::sync::Arc;

use api::functions::images::HeldImage;
use sha2::{Digest, Sha256};
use tokio::sync::{mpsc, oneshot};

/// The images in this node's engine.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ImageList {
    /// A hash of `held`. It stays the same across restarts, so an unchanged list is not sent to the leader again.
    pub(crate) version: u64,
    pub(crate) held: Vec<HeldImage>,
}

impl ImageList {
    pub(crate) fn new(held: Vec<HeldImage>) -> Self {
        let digest = Sha256::digest(serde_json::to_vec(&held).expect("only strings and numbers"));
        let version = u64::from_be_bytes(
            *digest
                .first_chunk()
                .expect("a SHA-256 digest has at least 8 bytes"),
        );
        Self { version, held }
    }
}

/// A request for the list of images. Dropping the sender without replying signals that the engine is unavailable.
pub(crate) type ListRequest = oneshot::Sender<Arc<ImageList>>;

/// Requests lists of images from the reconciler.
#[derive(Clone, Debug)]
pub(crate) struct ImageLister(mpsc::UnboundedSender<ListRequest>);

impl ImageLister {
    /// Returns a lister and the receiver of its requests.
    pub(crate) fn new() -> (Self, mpsc::UnboundedReceiver<ListRequest>) {
        let (sender, requests) = mpsc::unbounded_channel();
        (Self(sender), requests)
    }

    /// Lists the images afresh, or returns `None` if the engine does not respond. The next report to the leader
    /// contains the same list.
    pub(crate) async fn list(&self) -> Option<Arc<ImageList>> {
        let (request, list) = oneshot::channel();
        self.0.send(request).ok()?;
        list.await.ok()
    }
}
