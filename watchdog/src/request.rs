//! A request, whichever of the two servers has read it.

use std::time::Duration;

use http1::{Headers, Name};
use hyper::Method;
use hyper::body::Incoming;
use hyper::http::uri::PathAndQuery;
use hyper::upgrade::OnUpgrade;

use crate::upload::Upload;

pub(crate) struct Request {
    pub(crate) head: Head,
    pub(crate) body: Upload,
    /// The caller's connection, once it has switched protocols.
    pub(crate) upgrade: Option<OnUpgrade>,
}

/// A request without its body.
pub(crate) struct Head {
    pub(crate) method: Method,
    /// `None` where the request names only a host, as `CONNECT` does.
    pub(crate) target: Option<PathAndQuery>,
    pub(crate) headers: Headers,
}

impl Request {
    /// An ordinary one, which has arrived whole.
    pub(crate) fn ordinary(request: http1::server::Request) -> Self {
        Self {
            head: Head {
                method: request.method,
                target: Some(request.target),
                headers: request.headers,
            },
            body: Upload::whole(request.body),
            upgrade: None,
        }
    }

    /// Any other, whose body may pause for `read_timeout`.
    pub(crate) fn other(request: hyper::Request<Incoming>, read_timeout: Option<Duration>) -> Self {
        let (mut head, body) = request.into_parts();
        Self {
            upgrade: head.extensions.remove(),
            head: head.into(),
            body: Upload::new(body, read_timeout),
        }
    }
}

impl From<hyper::http::request::Parts> for Head {
    fn from(head: hyper::http::request::Parts) -> Self {
        Self {
            method: head.method,
            target: head.uri.path_and_query().cloned(),
            headers: Headers::from(&head.headers),
        }
    }
}

impl Head {
    pub(crate) fn path(&self) -> &str {
        self.target.as_ref().map_or("", PathAndQuery::path)
    }

    pub(crate) fn query(&self) -> Option<&str> {
        self.target.as_ref()?.query()
    }

    pub(crate) fn path_and_query(&self) -> &str {
        self.target.as_ref().map_or("/", PathAndQuery::as_str)
    }

    /// The first header with this name, if it is text.
    pub(crate) fn text(&self, name: Name) -> Option<&str> {
        str::from_utf8(self.headers.get(name)?).ok()
    }
}
