//! The response type, and conversions to and from `http::Response`.

use http::{Extensions, StatusCode};

use crate::Headers;

/// A response with the body `B`.
#[derive(Debug)]
pub struct Response<B> {
    /// The status code.
    pub status: StatusCode,
    /// The headers. `Content-Length` is used only if the body has no exact size hint.
    pub headers: Headers,
    /// Extra data from hyper, such as a non-standard reason phrase or the upgraded connection.
    pub extensions: Extensions,
    /// The response body.
    pub body: B,
}

impl<B> Response<B> {
    /// Creates a response without headers.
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
    fn from(source: Response<B>) -> Self {
        let mut response = Self::new(source.body);
        *response.status_mut() = source.status;
        *response.headers_mut() = source.headers.into();
        *response.extensions_mut() = source.extensions;
        response
    }
}
