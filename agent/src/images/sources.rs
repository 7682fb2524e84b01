//! Requests images from other nodes, and asks the leader for information about images.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
};

use api::{
    FunctionName, Message, MessageId, NodeId,
    encoding::versioned::{Versioned, encode},
    functions::images::{
        CLEANED_PATH, CREDENTIALS_PATH, Cleaned, CredentialsResponse, EXPORT_PATH, HeldImage,
        RegistryCredentials, USED_PATH, UsedImages,
        repairs::{COPIES_PATH, OtherCopies, REPAIRED_PATH, Repair},
    },
    message,
};
use bytes::Bytes;
use futures_util::StreamExt;
use gateway::Gateway;
use http::{Request, Response, StatusCode};
use http_body_util::BodyStream;
use tokio::sync::watch;
use transport::{Body, Client, Peer, ResponseBody, read_body, read_value};

use super::{
    NeededImage,
    copy::{ArchivePart, Holders, Refused},
};

/// The name of the responding node.
pub(super) const NODE_HEADER: &str = "x-bramble-node";
/// Identifies the content of the image in the archive.
pub(super) const CONTENT_HEADER: &str = "x-bramble-content";
/// Approximate length of the archive, in bytes.
pub(super) const SIZE_HEADER: &str = "x-bramble-size";

/// The maximum size of a response that is not an image.
const MAX_BYTES: usize = 1 << 20;

/// Maps each image's digest to the nodes that have the image, as last reported by the leader.
pub type HoldersByDigest = BTreeMap<String, BTreeSet<NodeId>>;

/// A client for fetching images from other nodes and querying the leader about images.
#[derive(Clone, Debug)]
pub struct Sources(Option<Arc<Inner>>);

#[derive(Debug)]
struct Inner {
    client: Client,
    bulk: Client,
    gateway: Gateway,
    holders: watch::Receiver<HoldersByDigest>,
}

impl Sources {
    /// Creates sources for a standalone node, which gets images only from registries.
    pub fn none() -> Self {
        Self(None)
    }

    /// Creates sources that reach other nodes through `client`, and transfer images through `bulk`. `holders` is the
    /// leader's latest report.
    pub fn new(
        client: Client,
        bulk: Client,
        gateway: Gateway,
        holders: watch::Receiver<HoldersByDigest>,
    ) -> Self {
        Self(Some(Arc::new(Inner {
            client,
            bulk,
            gateway,
            holders,
        })))
    }

    /// Returns the nodes that hold the needed image.
    pub(crate) fn holders_of(&self, need: &NeededImage) -> Peers {
        Peers {
            inner: self.0.clone(),
            need: need.clone(),
        }
    }

    /// Asks the leader for the registry credentials for `image`. `function` is the function that uses the image, or
    /// `None` for an app.
    pub(crate) async fn credentials(
        &self,
        image: &str,
        function: Option<&FunctionName>,
    ) -> Option<RegistryCredentials> {
        let path = match function {
            Some(function) => format!(
                "{CREDENTIALS_PATH}?name={}&namespace={}",
                function.name(),
                function.namespace()
            ),
            None => format!("{CREDENTIALS_PATH}?app-image={image}"),
        };
        let response: CredentialsResponse = self.query_leader(Request::get(path), Body::empty()).await?;
        response.credentials
    }

    /// Returns the images that functions use, or `None` if no leader responds.
    pub(crate) async fn used_images(&self) -> Option<UsedImages> {
        self.query_leader(Request::get(USED_PATH), Body::empty()).await
    }

    /// Reports removed images to the leader. The report is only informational, so it is not retried.
    pub(crate) async fn report_cleaned(&self, cleaned: &Cleaned) {
        let body = Body::from(Bytes::from(encode(cleaned)));
        _ = self.send_to_leader(Request::post(CLEANED_PATH), body).await;
    }

    /// Asks the leader about one of this node's images. Returns `None` if no leader responds.
    pub(crate) async fn describe(&self, image: &HeldImage) -> Option<OtherCopies> {
        let body = Body::from(Bytes::from(encode(image)));
        self.query_leader(Request::post(COPIES_PATH), body).await
    }

    /// Has a repair recorded in the activity list, and returns whether the leader has received it.
    pub(crate) async fn report_repair(&self, event: &Message) -> bool {
        let body = Body::from(Bytes::from(encode(&Repair(event.clone().into()))));
        let response = self.send_to_leader(Request::post(REPAIRED_PATH), body).await;
        response.is_some_and(|response| response.status().is_success())
    }

    async fn query_leader<T: Versioned>(&self, request: http::request::Builder, body: Body) -> Option<T> {
        let response = self.send_to_leader(request, body).await?;
        if response.status() != StatusCode::OK {
            return None;
        }
        read_value(response.into_body(), MAX_BYTES).await
    }

    async fn send_to_leader(
        &self,
        request: http::request::Builder,
        body: Body,
    ) -> Option<Response<ResponseBody>> {
        let inner = self.0.as_ref()?;
        let routes = inner.gateway.routes();
        let id = routes.leader?;
        let peer = Peer {
            id,
            address: *routes.nodes.get(&id)?,
        };
        inner.client.request(peer, request.body(body).ok()?).await.ok()
    }

    /// Returns whether `node` runs a controller. Only controllers may change this node's images.
    pub(super) fn is_controller(&self, node: NodeId) -> bool {
        let is_listed = |inner: &Arc<Inner>| inner.gateway.routes().controllers.contains(&node);
        self.0.as_ref().is_some_and(is_listed)
    }
}

/// The nodes that hold one image.
#[derive(Debug)]
pub(crate) struct Peers {
    inner: Option<Arc<Inner>>,
    need: NeededImage,
}

impl Holders for Peers {
    /// The starting point in the list depends on the requesting node, to spread the load.
    fn current(&self) -> Vec<NodeId> {
        let Some(inner) = &self.inner else {
            return Vec::new();
        };
        let own_id = inner.bulk.id();
        let mut all: Vec<NodeId> = inner
            .holders
            .borrow()
            .get(&self.need.digest)
            .map(|nodes| nodes.iter().copied().filter(|node| *node != own_id).collect())
            .unwrap_or_default();
        let mut hasher = DefaultHasher::new();
        (own_id, &self.need.digest).hash(&mut hasher);
        let length = u64::try_from(all.len().max(1)).unwrap_or(1);
        all.rotate_left(usize::try_from(hasher.finish() % length).unwrap_or(0));
        all
    }

    async fn open(&self, holder: NodeId, offset: u64, prefix: &str) -> Result<ArchivePart, Refused> {
        let unreachable = || {
            Refused::Failed(message!(
                "images.copy-unreachable",
                "the node that has it is unreachable"
            ))
        };
        let inner = self.inner.as_ref().ok_or_else(unreachable)?;
        let address = inner
            .gateway
            .routes()
            .nodes
            .get(&holder)
            .copied()
            .ok_or_else(unreachable)?;
        let ids: Vec<&str> = self.need.ids.iter().map(String::as_str).collect();
        let path = format!(
            "{EXPORT_PATH}?platform={}&ids={}&offset={offset}&prefix={prefix}",
            self.need.platform,
            ids.join(",")
        );
        let request = Request::get(path)
            .body(Body::empty())
            .map_err(|error| Refused::Failed(error.to_string().into()))?;
        let peer = Peer { id: holder, address };
        let response = inner
            .bulk
            .request(peer, request)
            .await
            .map_err(|_| unreachable())?;
        let header = |name: &str| {
            let value = response.headers().get(name).and_then(|value| value.to_str().ok());
            value.unwrap_or_default().to_owned()
        };
        match response.status() {
            StatusCode::OK => Ok(ArchivePart {
                node: header(NODE_HEADER),
                content: header(CONTENT_HEADER),
                size_bytes: header(SIZE_HEADER).parse().unwrap_or(0),
                bytes: Box::pin(
                    BodyStream::new(response.into_body())
                        .filter_map(|frame| async { frame.map(|frame| frame.into_data().ok()).transpose() }),
                ),
            }),
            StatusCode::SERVICE_UNAVAILABLE => Err(Refused::Busy),
            StatusCode::NOT_FOUND => Err(Refused::NotHeld),
            StatusCode::CONFLICT => Err(Refused::PrefixMismatch),
            status => {
                let id = response.headers().get(message::HEADER);
                let id = id.and_then(|id| MessageId::from_header(id.as_bytes()));
                let bytes = read_body(response.into_body(), MAX_BYTES).await;
                let body_text = String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned();
                Err(Refused::CannotExport(message!(
                    "images.copy-refused",
                    "a node could not send it ({status}): {error}",
                    status,
                    error = Message::from_parts(body_text, id)
                )))
            }
        }
    }
}
