//! Provides the IP address for the portal's links and QR codes, because not every tablet resolves `.local` names.
//!
//! The request is not forwarded to the leader, because only the node that received it can determine which network the
//! visitor is on.

use std::net::{IpAddr, SocketAddr};

use agent::discovery::{Interfaces, Network};
use bytes::Bytes;
use gateway::Body;
use http::{HeaderValue, Request, Response, header, uri::Authority};
use serde_json::json;
use tokio::sync::watch;

/// The path from which the portal fetches the address.
pub(crate) const ADDRESS_PATH: &str = "/ui/address.json";

/// Finds this node's address on a visitor's network.
#[derive(Clone, Debug)]
pub(crate) struct VisitorAddress {
    pub(crate) interfaces: Interfaces,
    /// The bramble's name.
    pub(crate) name: watch::Receiver<String>,
}

impl VisitorAddress {
    /// Responds with this node's IP address as `{"host": …}`. The value is null unless the visitor used the bramble's
    /// or this node's host name, because any other name may belong to a proxy.
    pub(crate) fn respond<B>(&self, request: &Request<B>, visitor: SocketAddr, node: &str) -> Response<Body> {
        let from_header = || Authority::try_from(request.headers().get(header::HOST)?.as_bytes()).ok();
        let authority = request.uri().authority().cloned().or_else(from_header);
        let is_used = |name: &str| {
            let host = authority.as_ref().map(Authority::host);
            host.is_some_and(|host| host.eq_ignore_ascii_case(&format!("{name}.local")))
        };
        let is_direct = is_used(node) || is_used(&self.name.borrow());
        let address = is_direct.then(|| Network::address_for(&self.interfaces.networks(), visitor));
        let host = address.flatten().map(|address| match address {
            IpAddr::V4(address) => address.to_string(),
            IpAddr::V6(address) => format!("[{address}]"),
        });
        let mut response = Response::new(Body::from(Bytes::from(json!({"host": host}).to_string())));
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        response
    }
}
