//! Stores a request while it is in flight, so that it can be rebuilt for each delivery attempt.

use http::{HeaderValue, Method, Request, Uri, Version, header::HOST, request::Parts, uri::PathAndQuery};
use http1::{
    Headers,
    client::RequestHead,
    name::{self, ESCAPES},
    server,
};
use hyper::{body::Incoming, upgrade::OnUpgrade};

use crate::{
    attempts::Attempts,
    body::request_body::{RequestBody, Source},
    headers::{never_index, set_upgrade, upgrade_protocol},
    scheduled_call::ScheduledCall,
    timeline::{Step, Trace},
};

/// Why an attempt failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AttemptError {
    /// The request was not processed, so another replica may be tried.
    Refused,
    /// The request was not processed, because the replica is at its limit.
    Busy,
    /// The request was not read, because another replica is likely to take it sooner.
    Moved,
    /// The request may have been processed.
    Broken,
}

/// A client that requests a protocol upgrade.
#[derive(Debug)]
pub(crate) struct Upgrade {
    pub(crate) protocol: Vec<u8>,
    /// Resolves to the client's connection once the upgrade is confirmed.
    pub(crate) client: OnUpgrade,
}

/// Returns the client's protocol upgrade, if the request asks for a valid one.
fn requested_upgrade(request: &mut Parts, headers: &Headers) -> Option<Upgrade> {
    if request.version != Version::HTTP_11 {
        return None;
    }
    Some(Upgrade {
        protocol: upgrade_protocol(headers)?,
        client: request.extensions.remove()?,
    })
}

/// A request for a replica. After preparation, it has all the headers that the function will receive, except `Host`.
#[derive(Debug)]
pub(crate) struct Outgoing {
    pub(crate) method: Method,
    /// The original path and query.
    pub(crate) target: PathAndQuery,
    pub(crate) headers: Headers,
    pub(crate) source: Source,
    pub(crate) upgrade: Option<Box<Upgrade>>,
    /// Set if the call has asked for a timeline.
    pub(crate) trace: Option<Box<Trace>>,
    /// Set if the call is nested or scheduled, or has waited for a load.
    pub(crate) attempts: Option<Box<Attempts>>,
}

impl From<server::Request> for Outgoing {
    fn from(request: server::Request) -> Self {
        Self {
            method: request.method,
            target: request.target,
            headers: request.headers,
            source: if request.body.is_empty() {
                Source::Empty
            } else {
                Source::Whole(request.body)
            },
            upgrade: None,
            trace: None,
            attempts: None,
        }
    }
}

impl From<Request<Incoming>> for Outgoing {
    fn from(request: Request<Incoming>) -> Self {
        let (mut parts, body) = request.into_parts();
        let mut outgoing = Self::new(&parts, Source::new(body));
        outgoing.upgrade = requested_upgrade(&mut parts, &outgoing.headers).map(Box::new);
        outgoing
    }
}

impl Outgoing {
    pub(crate) fn new(parts: &Parts, source: Source) -> Self {
        let target = parts.uri.path_and_query().cloned();
        Self {
            method: parts.method.clone(),
            target: target.unwrap_or_else(|| PathAndQuery::from_static("/")),
            headers: Headers::from(&parts.headers),
            source,
            upgrade: None,
            trace: None,
            attempts: None,
        }
    }

    /// Converts a client's request. HTTP/2 has no `Host` header, so the authority takes its place.
    pub(crate) fn from_client(request: Request<Incoming>) -> Self {
        let authority = request.uri().authority().cloned();
        let mut outgoing = Self::from(request);
        if let Some(authority) = authority.filter(|_| !outgoing.headers.contains(name::HOST)) {
            outgoing.headers.append(name::HOST, authority.as_str());
        }
        outgoing
    }

    pub(crate) fn depth(&self) -> u8 {
        self.attempts.as_ref().map_or(0, |attempts| attempts.depth)
    }

    /// Returns the scheduled run that this request makes, if any.
    pub(crate) fn scheduled(&self) -> Option<ScheduledCall> {
        self.attempts.as_ref()?.scheduled
    }

    /// Starts the next step in the call's timeline, if it has one.
    #[inline]
    pub(crate) fn enter(&self, step: Step) {
        if let Some(trace) = &self.trace {
            trace.enter(step);
        }
    }

    /// Returns whether the request is safe to repeat after a broken connection.
    pub(crate) fn is_repeatable(&self) -> bool {
        self.method.is_safe() && matches!(self.source, Source::Empty) && self.upgrade.is_none()
    }

    /// Returns the request head for `path` on `host`.
    pub(crate) fn head<'a>(&'a self, path: &'a str, host: &'a [u8]) -> RequestHead<'a> {
        RequestHead {
            method: &self.method,
            path,
            host,
            headers: &self.headers,
        }
    }

    /// Builds an upgrade request for a local replica. Returns `None` if the body cannot be resent.
    pub(crate) fn to_replica(&self, path: PathAndQuery, host: &str) -> Option<Request<RequestBody>> {
        let mut request = self.attempt(path.into(), self.source.reader()?);
        let headers = request.headers_mut();
        headers.insert(HOST, HeaderValue::from_str(host).ok()?);
        // hyper can only send the target in its escaped form.
        headers.remove(ESCAPES.as_str());
        Some(request)
    }

    /// Builds a request for another node's gateway. Returns `None` if the body cannot be resent.
    pub(crate) fn to_gateway(&self, uri: Uri) -> Option<Request<transport::Body>> {
        Some(self.attempt(uri, self.source.reader()?.into()))
    }

    fn attempt<B>(&self, uri: Uri, body: B) -> Request<B> {
        let mut request = Request::new(body);
        *request.method_mut() = self.method.clone();
        *request.uri_mut() = uri;
        let mut headers = self.headers.clone();
        if let Some(upgrade) = &self.upgrade {
            set_upgrade(&mut headers, &upgrade.protocol);
        }
        *request.headers_mut() = headers.into();
        never_index(request.headers_mut());
        request
    }
}
