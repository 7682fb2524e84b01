//! The function store, public like other stores: `/store.json` and the icons that it refers to.

use axum::{
    Json,
    extract::{Path, State},
    response::{IntoResponse, Response},
};
use http::{HeaderMap, StatusCode, header};

use crate::Controller;

/// The store's own address in its content, if the request does not tell how the client reached it.
const ORIGIN: &str = "http://bramble.local";

/// The address at which the sender of a request with these headers reached this bramble. The node that took the request has
/// checked them.
pub(crate) fn origin(headers: &HeaderMap) -> String {
    let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let Some(host) = text("host") else {
        return ORIGIN.to_owned();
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

/// GET `/store.json`.
pub(crate) async fn store(State(controller): State<Controller>, headers: HeaderMap) -> Response {
    let origin = origin(&headers);
    let headers = [
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        (header::CACHE_CONTROL, "no-cache"),
    ];
    (headers, Json(controller.catalogue.store(&origin))).into_response()
}

/// GET `/store/icons/{name}.svg`.
pub(crate) async fn icon(State(controller): State<Controller>, Path(file): Path<String>) -> Response {
    let icon = file
        .strip_suffix(".svg")
        .and_then(|name| controller.catalogue.icon(name));
    match icon {
        Some(icon) => {
            let headers = [
                (header::CONTENT_TYPE, "image/svg+xml"),
                (header::CACHE_CONTROL, "max-age=3600"),
                (
                    header::CONTENT_SECURITY_POLICY,
                    "default-src 'none'; style-src 'unsafe-inline'; sandbox",
                ),
                (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            ];
            (headers, icon.to_owned()).into_response()
        }
        None => (StatusCode::NOT_FOUND, "the store has no such picture\n").into_response(),
    }
}
