//! Plain-text responses that the portal can translate.

use api::{Message, message::HEADER};
use axum::response::{IntoResponse, Response};
use http::HeaderValue;

/// A plain-text body. The message's id, if it has one, is sent in a header.
#[derive(Debug, Default)]
pub(crate) struct PlainText(pub(crate) Message);

impl PlainText {
    /// Creates a body that ends in a line break.
    pub(crate) fn line(message: Message) -> Self {
        Self(Message::from_parts(format!("{message}\n"), message.id().cloned()))
    }
}

impl IntoResponse for PlainText {
    fn into_response(self) -> Response {
        let id = self
            .0
            .id()
            .and_then(|id| HeaderValue::try_from(id.to_header()?).ok());
        let mut response = String::from(self.0).into_response();
        if let Some(id) = id {
            response.headers_mut().insert(HEADER, id);
        }
        response
    }
}
