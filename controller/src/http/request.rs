//! Reads the JSON body and the base URL of a request.

use api::{encoding::any_case, message};
use http::HeaderMap;
use serde::de::DeserializeOwned;

use super::ApiError;

/// Parses a request body as JSON.
pub(crate) fn read_json<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    any_case::from_slice(body).map_err(|error| {
        ApiError::bad_request(message!(
            "http.body-invalid",
            "invalid request body: {error}",
            error
        ))
    })
}

/// Parses a body as JSON and ignores its content type, because OpenFaaS clients send different content types.
pub(crate) fn read_openfaas_json<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    any_case::from_slice(body).map_err(|error| {
        ApiError::bad_request(message!(
            "http.unmarshal-failed",
            "failed to unmarshal request: {error}",
            error
        ))
    })
}

/// The base URL for a request without a `Host` header.
const DEFAULT_BASE_URL: &str = "http://bramble.local";

/// Returns the URL that the client used to reach this bramble, according to `headers`. The node that received the
/// request has already validated the headers.
pub(crate) fn base_url(headers: &HeaderMap) -> String {
    let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let Some(host) = text("host") else {
        return DEFAULT_BASE_URL.to_owned();
    };
    let scheme = match text("x-forwarded-proto") {
        Some("https") => "https",
        _ => "http",
    };
    format!(
        "{scheme}://{host}{}",
        text("x-forwarded-prefix").unwrap_or_default()
    )
}
