//! One request under way, from which each attempt to send it is made.

use http::{HeaderMap, HeaderValue, Method, Request, Uri, header::HOST, request::Parts, uri::PathAndQuery};
use hyper::upgrade::OnUpgrade;

use crate::{
    headers::put_upgrade,
    http1::RequestHead,
    request_body::{RequestBody, Source},
};

/// Why an attempt failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AttemptError {
    /// The request was not processed: another replica may be tried.
    Refused,
    /// The same: the replica has as many calls as it takes at once.
    Busy,
    /// The request may have been processed.
    Broken,
}

/// A client that requests a protocol upgrade.
#[derive(Debug)]
pub(crate) struct Upgrade {
    pub(crate) protocol: HeaderValue,
    /// Its connection, once the upgrade is confirmed.
    pub(crate) client: OnUpgrade,
}

/// A request for a replica. Its headers are those for the function, except for the Host.
#[derive(Debug)]
pub(crate) struct Outgoing {
    method: Method,
    headers: HeaderMap,
    pub(crate) source: Source,
    pub(crate) upgrade: Option<Upgrade>,
}

impl Outgoing {
    pub(crate) fn new(parts: Parts, source: Source, upgrade: Option<Upgrade>) -> Self {
        Self {
            method: parts.method,
            headers: parts.headers,
            source,
            upgrade,
        }
    }

    pub(crate) fn method(&self) -> &Method {
        &self.method
    }

    /// Whether the request is idempotent: then it is repeated after a broken connection.
    pub(crate) fn is_repeatable(&self) -> bool {
        self.method.is_safe() && matches!(self.source, Source::Empty) && self.upgrade.is_none()
    }

    /// The head of the request for `path` of a replica on this node.
    pub(crate) fn head<'a>(&'a self, path: &'a str, host: &'a HeaderValue) -> RequestHead<'a> {
        RequestHead {
            method: &self.method,
            path,
            host,
            headers: &self.headers,
        }
    }

    /// The request for an upgrade by a replica on this node; `None` if its body cannot be sent again.
    pub(crate) fn to_replica(&self, path: PathAndQuery, host: &HeaderValue) -> Option<Request<RequestBody>> {
        let mut request = self.attempt(path.into(), self.source.reader()?);
        request.headers_mut().insert(HOST, host.clone());
        Some(request)
    }

    /// The request for another node's gateway; `None` if its body cannot be sent again.
    pub(crate) fn to_gateway(&self, uri: Uri) -> Option<Request<transport::Body>> {
        Some(self.attempt(uri, self.source.reader()?.into()))
    }

    fn attempt<B>(&self, uri: Uri, body: B) -> Request<B> {
        let mut request = Request::new(body);
        *request.method_mut() = self.method.clone();
        *request.uri_mut() = uri;
        *request.headers_mut() = self.headers.clone();
        if let Some(upgrade) = &self.upgrade {
            put_upgrade(request.headers_mut(), upgrade.protocol.clone());
        }
        request
    }
}
