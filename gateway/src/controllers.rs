//! Asks the controllers about things that the routes do not say. A warm call never needs this.

use std::{sync::Arc, time::Duration};

use api::{Message, MessageId, NodeId, leader::sync::Routes};
use bytes::Bytes;
use http::{Request, Response, request::Builder};
use transport::{Client, Peer};

use crate::{headers::FAILED_HEADER, status::Status, table::shared::SharedTable};

/// The time limit for the leader's response.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The maximum length of a message from the leader.
const MAX_MESSAGE_BYTES: usize = 64 << 10;

/// Returns the controllers in the order in which to ask them, which starts with the last known leader.
pub(crate) fn leader_first(routes: &Routes) -> impl Iterator<Item = NodeId> {
    let others = routes.controllers.iter().filter(|id| Some(**id) != routes.leader);
    routes.leader.iter().chain(others).copied()
}

/// Sends queries to the controllers that the routes list.
#[derive(Clone, Debug)]
pub(crate) struct Controllers {
    table: Arc<SharedTable>,
    client: Client,
}

impl Controllers {
    pub(crate) fn new(table: Arc<SharedTable>, client: Client) -> Self {
        Self { table, client }
    }

    /// Sends `GET path` to the leader, and returns the function's status from a response with status 200.
    pub(crate) async fn query_leader(&self, path: &str) -> Option<Status> {
        let leader = self.table.load().routes.leader?;
        // Without this header, the leader omits what is only for owners, because a gateway of the previous release
        // would not hide it.
        let request = Request::get(path).header(FAILED_HEADER, "true");
        let response = self.fetch(leader, request, MAX_MESSAGE_BYTES).await?;
        let id = response.headers().get(api::message::HEADER);
        let id = id.and_then(|id| MessageId::from_header(id.as_bytes()));
        Some(Status {
            text: Message::from_parts(String::from_utf8_lossy(response.body()), id),
            is_for_owners: response.headers().contains_key(FAILED_HEADER),
        })
    }

    /// Sends `GET path` to a node, and returns the response if the status is 200.
    pub(crate) async fn query_node(
        &self,
        id: NodeId,
        path: &str,
        max_bytes: usize,
    ) -> Option<Response<Bytes>> {
        self.fetch(id, Request::get(path), max_bytes).await
    }

    async fn fetch(&self, id: NodeId, request: Builder, max_bytes: usize) -> Option<Response<Bytes>> {
        let address = *self.table.load().routes.nodes.get(&id)?;
        let peer = Peer { id, address };
        let request = request.body(transport::Body::from(Bytes::new()));
        self.client.fetch(peer, request.ok()?, max_bytes).await
    }
}
