//! The iframe in which the portal previews a function's HTML response.
//!
//! The iframe has its own content security policy, because the portal's policy would block the previewed page's styles
//! and scripts. The document served here contains no data. `static/preview.js` sends it the response to show.

use axum::response::{Html, IntoResponse};
use http::header;

/// The preview's content security policy. Its sandbox applies even if the document is opened outside the portal's
/// iframe.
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
    async fn preview_is_sandboxed_and_embeddable_only_by_the_portal() {
        let response = frame().await.into_response();
        let policy = &response.headers()[header::CONTENT_SECURITY_POLICY];
        let (sandbox, rest) = policy.to_str().unwrap().split_once("; ").unwrap();
        assert_eq!(sandbox, "sandbox allow-forms allow-modals allow-scripts");
        assert_eq!(rest, "frame-ancestors 'self'");
    }
}
