//! Adds the headers that every response needs.

use axum::{body::HttpBody as _, response::Response};
use http::HeaderValue;

/// Sandboxes responses that have no content security policy, and stops reverse proxies from buffering streams.
pub(super) async fn add(mut response: Response) -> Response {
    gateway::confine_data(response.headers_mut());
    if response.body().size_hint().exact().is_none() {
        // By default, nginx forwards nothing until its buffer is full.
        let no = HeaderValue::from_static("no");
        response.headers_mut().insert("x-accel-buffering", no);
    }
    response
}
