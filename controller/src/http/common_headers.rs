//! Headers that are added to the responses of all routes.

use axum::{body::HttpBody as _, response::Response};
use http::HeaderValue;

/// Sandboxes every response without a policy of its own, and keeps reverse proxies from buffering streams.
pub(super) async fn add(mut response: Response) -> Response {
    gateway::sandbox_data(response.headers_mut());
    if response.body().size_hint().exact().is_none() {
        // With its default settings, nginx would pass nothing on until its buffer is full.
        let no = HeaderValue::from_static("no");
        response.headers_mut().insert("x-accel-buffering", no);
    }
    response
}
