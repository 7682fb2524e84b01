//! Compresses pages for browsers that accept gzip. Static files are already compressed by the build.
//!
//! The size of a compressed page leaks information about its content, so pages must not contain long-lived secrets.
//! Scripts fetch such secrets from the API, which does not compress its responses.

use std::io::Write as _;

use axum::{
    body::{Body, to_bytes},
    extract::Request,
    middleware::Next,
    response::{IntoResponse, Response},
};
use flate2::{Compression, write::GzEncoder};
use http::{HeaderMap, HeaderValue, StatusCode, header};

/// Compresses the response if it is a page.
pub(crate) async fn compress_pages(request: Request, next: Next) -> Response {
    let wants_gzip = accepts_gzip(request.headers());
    let (mut head, body) = next.run(request).await.into_parts();
    let content_type = head.headers.get(header::CONTENT_TYPE);
    let is_page = content_type.is_some_and(|value| value.as_bytes().starts_with(b"text/html"));
    if is_page {
        head.headers
            .append(header::VARY, HeaderValue::from_static("accept-encoding"));
    }
    if !(is_page && wants_gzip) {
        return Response::from_parts(head, body);
    }
    let Some(compressed) = gzip(body).await else {
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    };
    head.headers.remove(header::CONTENT_LENGTH);
    head.headers
        .insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    Response::from_parts(head, compressed.into())
}

async fn gzip(body: Body) -> Option<Vec<u8>> {
    // Pages are already rendered in memory, so reading the body needs no size limit.
    let page = to_bytes(body, usize::MAX).await.ok()?;
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(&page).ok()?;
    encoder.finish().ok()
}

/// Returns whether a request with these headers accepts a gzipped response.
pub(crate) fn accepts_gzip(headers: &HeaderMap) -> bool {
    let is_gzip = |coding: &str| {
        let mut parts = coding.split(';').map(str::trim);
        let refused = |part: &str| part.strip_prefix("q=").is_some_and(|q| q.parse() == Ok(0.0));
        parts.next() == Some("gzip") && !parts.any(refused)
    };
    let values = headers.get_all(header::ACCEPT_ENCODING).iter();
    values
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .any(is_gzip)
}

#[cfg(test)]
mod tests {
    use std::io::read_to_string;

    use axum::{Router, middleware::from_fn, response::Html, routing::get};
    use flate2::read::GzDecoder;
    use tower::ServiceExt as _;

    use super::*;

    const PAGE: &str = "<p>Grüße</p>";

    /// Returns the text of the response, and whether it was compressed.
    async fn fetch(path: &str, accepted: &str) -> (String, bool) {
        let router = Router::new()
            .route("/page", get(Html(PAGE)))
            .route("/text", get(PAGE))
            .layer(from_fn(compress_pages));
        let request = Request::get(path).header(header::ACCEPT_ENCODING, accepted);
        let response = router.oneshot(request.body(Body::empty()).unwrap());
        let (head, body) = response.await.unwrap().into_parts();
        let body = to_bytes(body, usize::MAX).await.unwrap();
        assert_eq!(head.headers[header::CONTENT_LENGTH], body.len().to_string());
        let is_compressed = head.headers.contains_key(header::CONTENT_ENCODING);
        let text = if is_compressed {
            read_to_string(GzDecoder::new(&body[..]))
        } else {
            read_to_string(&body[..])
        };
        (text.unwrap(), is_compressed)
    }

    #[tokio::test]
    async fn compression_applies_only_to_pages_requested_with_gzip() {
        for (path, accepted, is_compressed) in [
            ("/page", "gzip, deflate, br", true),
            ("/page", "br;q=1.0, gzip;q=0.8", true),
            ("/page", "identity", false),
            ("/page", "gzip;q=0, br", false),
            ("/page", "", false),
            ("/text", "gzip", false),
        ] {
            let expected = (PAGE.to_owned(), is_compressed);
            assert_eq!(fetch(path, accepted).await, expected, "{path}, {accepted}");
        }
    }
}
