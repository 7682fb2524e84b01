//! A common request type for the `http1` and hyper servers.

use std::borrow::Cow;
use std::net::IpAddr;
use std::time::Duration;

use http1::name::ESCAPES;
use http1::{Headers, Name};
use hyper::body::Incoming;
use hyper::http::uri::PathAndQuery;
use hyper::upgrade::OnUpgrade;
use hyper::{Method, Version};

use crate::scheduled::Scheduled;
use crate::upload::Upload;

/// The maximum number and total size of a message's headers. The size limit, just over 1 MB, matches `of-watchdog`.
/// Unlike `of-watchdog`, this watchdog also limits the number, because hyper briefly needs 64 bytes per allowed header
/// for every request that it parses.
pub(crate) const MAX_HEADERS: usize = 1024;
pub(crate) const MAX_HEADER_BYTES: usize = (1 << 20) + 4096;

pub(crate) struct Request {
    pub(crate) head: Head,
    pub(crate) body: Upload,
    /// The address at the other end of the connection.
    pub(crate) peer: Option<IpAddr>,
    /// The caller's connection, once it has switched protocols.
    pub(crate) upgrade: Option<OnUpgrade>,
}

/// A request without its body.
pub(crate) struct Head {
    pub(crate) method: Method,
    /// `None` if the request names only a host, as `CONNECT` does.
    target: Option<PathAndQuery>,
    /// The path and query string as the client sent them. Only set if they had to be [escaped](http1::target) for
    /// hyper.
    original_target: Option<String>,
    pub(crate) version: Version,
    pub(crate) headers: Headers,
    /// Set if the request is a scheduled run.
    pub(crate) scheduled: Option<Scheduled>,
}

impl Request {
    /// Converts a request from the `http1` server. The request body has already been read.
    pub(crate) fn from_http1(mut request: http1::server::Request, peer: Option<IpAddr>) -> Self {
        Self {
            head: Head {
                method: request.method,
                target: Some(request.target),
                original_target: None,
                version: Version::HTTP_11,
                scheduled: Scheduled::take(&mut request.headers),
                headers: request.headers,
            },
            body: Upload::buffered(request.body),
            upgrade: None,
            peer,
        }
    }

    /// Converts a request from hyper. Reading the request body fails if it stalls for longer than `read_timeout`.
    pub(crate) fn from_hyper(
        request: hyper::Request<Incoming>,
        read_timeout: Option<Duration>,
        peer: Option<IpAddr>,
    ) -> Self {
        let (mut head, body) = request.into_parts();
        Self {
            upgrade: head.extensions.remove(),
            head: head.into(),
            peer,
            body: Upload::new(body, read_timeout),
        }
    }
}

impl From<hyper::http::request::Parts> for Head {
    fn from(head: hyper::http::request::Parts) -> Self {
        let target = head.uri.path_and_query();
        let mut headers = Headers::from(&head.headers);
        let original_target = match target.map(|target| http1::target::restore(target.as_str(), &headers)) {
            Some(Cow::Owned(original)) => Some(original),
            _ => None,
        };
        headers.remove(&[ESCAPES]);
        Self {
            method: head.method,
            target: target.cloned(),
            original_target,
            version: head.version,
            scheduled: Scheduled::take(&mut headers),
            headers,
        }
    }
}

impl Head {
    pub(crate) fn path(&self) -> &str {
        match &self.original_target {
            Some(target) => target.split_once('?').map_or(target, |(path, _)| path),
            None => self.target.as_ref().map_or("", PathAndQuery::path),
        }
    }

    pub(crate) fn query(&self) -> Option<&str> {
        Some(self.path_and_query().split_once('?')?.1)
    }

    pub(crate) fn path_and_query(&self) -> &str {
        self.original_target
            .as_deref()
            .unwrap_or_else(|| self.escaped_target())
    }

    /// Returns the path and query in a form that hyper can send.
    pub(crate) fn escaped_target(&self) -> &str {
        self.target.as_ref().map_or("/", PathAndQuery::as_str)
    }

    pub(crate) fn set_target(&mut self, target: PathAndQuery) {
        (self.target, self.original_target) = (Some(target), None);
    }

    /// Returns the time limit of this call, given the function's `exec_timeout`.
    pub(crate) fn exec_timeout(&self, configured: Option<Duration>) -> Option<Duration> {
        self.scheduled.map(|run| run.limit).or(configured)
    }

    /// Returns the first value of a header, if it is valid UTF-8.
    pub(crate) fn text(&self, name: Name) -> Option<&str> {
        str::from_utf8(self.headers.get(name)?).ok()
    }
}
