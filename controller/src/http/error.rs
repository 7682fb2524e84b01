//! Error responses in plain text or JSON. Each feature converts its own errors to an [`ApiError`] and chooses their status codes.

use api::{Message, v1};
use axum::{
    Json,
    response::{IntoResponse, Response},
};
use http::{HeaderValue, StatusCode, header};

use super::PlainText;

/// The longest message that is sent in full. Only a message that quotes oversized input is longer.
const MAX_MESSAGE_BYTES: usize = 32 << 10;

/// Removes the middle of an overlong message. Its two ends usually give the cause and the fix.
fn shortened(message: Message) -> Message {
    const END_BYTES: usize = 300;
    if message.len() <= MAX_MESSAGE_BYTES {
        return message;
    }
    let start = &message[..message.floor_char_boundary(END_BYTES)];
    let end = &message[message.floor_char_boundary(message.len() - END_BYTES)..];
    format!("{start}…{end}").into()
}

/// An error response with a plain-text body. The message's id, if it has one, is sent in a header.
#[derive(Debug)]
pub(crate) struct ApiError {
    status: StatusCode,
    message: Message,
    asks_for_credentials: bool,
}

impl ApiError {
    /// Creates an error with any status.
    pub(crate) fn with_status(status: StatusCode, message: impl Into<Message>) -> Self {
        Self {
            status,
            message: shortened(message.into()),
            asks_for_credentials: false,
        }
    }

    /// 400: the request is invalid.
    pub(crate) fn bad_request(message: impl Into<Message>) -> Self {
        Self::with_status(StatusCode::BAD_REQUEST, message)
    }

    /// 403: the user lacks permission.
    pub(crate) fn forbidden(message: impl Into<Message>) -> Self {
        Self::with_status(StatusCode::FORBIDDEN, message)
    }

    /// 404: the requested item does not exist.
    pub(crate) fn not_found(message: impl Into<Message>) -> Self {
        Self::with_status(StatusCode::NOT_FOUND, message)
    }

    /// 409: the request conflicts with the current state.
    pub(crate) fn conflict(message: impl Into<Message>) -> Self {
        Self::with_status(StatusCode::CONFLICT, message)
    }

    /// 503: the request may succeed later.
    pub(crate) fn unavailable(message: impl Into<Message>) -> Self {
        Self::with_status(StatusCode::SERVICE_UNAVAILABLE, message)
    }

    /// Sets whether the response asks for HTTP Basic credentials.
    pub(crate) fn asking_for_credentials(self, asks_for_credentials: bool) -> Self {
        Self {
            asks_for_credentials,
            ..self
        }
    }

    /// Returns the status and the message, for APIs with a different error format.
    pub(crate) fn into_parts(self) -> (StatusCode, Message) {
        (self.status, self.message)
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let mut response = (self.status, PlainText(self.message)).into_response();
        if self.asks_for_credentials {
            let realm = HeaderValue::from_static("Basic realm=\"Restricted\"");
            response.headers_mut().insert(header::WWW_AUTHENTICATE, realm);
        }
        response
    }
}

/// An error response with a JSON body, as used below `/api/v1/`.
#[derive(Debug)]
pub(crate) struct V1Error(ApiError);

impl<E: Into<ApiError>> From<E> for V1Error {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl IntoResponse for V1Error {
    fn into_response(self) -> Response {
        let (status, message) = self.0.into_parts();
        (status, Json(v1::Error::from(message))).into_response()
    }
}

#[cfg(test)]
mod tests {
    use api::message::HEADER;
    use axum::body::to_bytes;
    use serde_json::{Value, json};

    use super::*;

    fn missing() -> ApiError {
        ApiError::not_found(api::message!(
            "example.missing",
            "function {name} not found",
            name = "figlet"
        ))
    }

    async fn body(response: Response) -> Vec<u8> {
        to_bytes(response.into_body(), 1024).await.unwrap().into()
    }

    #[tokio::test]
    async fn plain_text_error_sends_the_message_id_in_a_header() {
        let response = missing().into_response();
        let id: Value = serde_json::from_slice(response.headers()[HEADER].as_bytes()).unwrap();
        assert_eq!(id, json!({"id": "example.missing", "args": {"name": "figlet"}}));
        assert_eq!(body(response).await, b"function figlet not found");

        let without_id = ApiError::not_found("no such image").into_response();
        assert!(!without_id.headers().contains_key(HEADER));
    }

    #[tokio::test]
    async fn json_error_contains_the_message_id_and_the_text() {
        let body = body(V1Error::from(missing()).into_response()).await;
        let id = json!({"id": "example.missing", "args": {"name": "figlet"}});
        assert_eq!(
            serde_json::from_slice::<Value>(&body).unwrap(),
            json!({"error": "function figlet not found", "error_i18n": id})
        );
    }
}
