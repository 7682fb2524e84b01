//! The frame in which the portal previews a function's HTML response.
//!
//! It has its own content security policy, because the portal's would block the page's styles and scripts. The document contains
//! no data: `static/preview.js` sends it the response.

use axum::response::{Html, IntoResponse};
use http::header;

/// The sandbox also applies if the document is opened outside the portal's frame.
const POLICY: &str = "sandbox allow-forms allow-modals allow-scripts; frame-ancestors 'self'";

const DOCUMENT: &str = concat!(
    "<!doctype html><script>",
    include_str!("../templates/preview.js"),
    "</script>"
);

/// GET `/ui/preview`.
pub(crate) async fn frame() -> impl IntoResponse {
    let headers = [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::CACHE_CONTROL, "no-cache"),
        (header::REFERRER_POLICY, "no-referrer"),
    ];
    (headers, Html(DOCUMENT))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_preview_is_sandboxed_and_only_the_portal_can_embed_it() {
        let response = frame().await.into_response();
        let policy = &response.headers()[header::CONTENT_SECURITY_POLICY];
        let (sandbox, rest) = policy.to_str().unwrap().split_once("; ").unwrap();
        assert_eq!(sandbox, "sandbox allow-forms allow-modals allow-scripts");
        assert_eq!(rest, "frame-ancestors 'self'");
    }
}
