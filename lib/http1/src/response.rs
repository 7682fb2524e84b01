//! A response, and its form for hyper.

use http::{Extensions, StatusCode};

use crate::Headers;

/// A response with the body `B`.
#[derive(Debug)]
pub struct Response<B> {
    /// Its status.
    pub status: StatusCode,
    /// Its headers. What they say of the body's length counts only where the body does not know it.
    pub headers: Headers,
    /// Used by hyper for an unusual reason phrase, or for the connection after an upgrade.
    pub extensions: Extensions,
    /// Its body.
    pub body: B,
}

impl<B> Response<B> {
    /// A response without headers.
    pub fn new(status: StatusCode, body: B) -> Self {
        Self {
            status,
            headers: Headers::default(),
            extensions: Extensions::new(),
            body,
        }
    }

    /// Replaces the body.
    pub fn map<C>(self, change: impl FnOnce(B) -> C) -> Response<C> {
        Response {
            status: self.status,
            headers: self.headers,
            extensions: self.extensions,
            body: change(self.body),
        }
    }
}

impl<B> From<http::Response<B>> for Response<B> {
    fn from(response: http::Response<B>) -> Self {
        let (head, body) = response.into_parts();
        Self {
            status: head.status,
            headers: Headers::from(&head.headers),
            extensions: head.extensions,
            body,
        }
    }
}

impl<B> From<Response<B>> for http::Response<B> {
    fn from(own: Response<B>) -> Self {
        let mut response = Self::new(own.body);
        *response.status_mut() = own.status;
        *response.headers_mut() = own.headers.into();
        *response.extensions_mut() = own.extensions;
        response
    }
}
