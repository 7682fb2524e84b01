//! Serves the function store and its icons. Like other OpenFaaS stores, the store needs no sign-in.

use std::sync::Arc;

use api::{
    functions::store::{Catalogue, Store},
    message,
};
use axum::{
    Json,
    extract::{Path, State},
    response::{IntoResponse, Response},
};
use http::{HeaderMap, StatusCode, header};

use super::Functions;
use crate::http::{Allow, PlainText, Route, Tag, base_url, get};

pub(super) fn routes() -> Vec<Route<Functions>> {
    vec![
        get("/store.json", Allow::Public, store)
            .doc(
                Tag::About,
                "List the built-in functions in the OpenFaaS store format",
            )
            .describe(|op| op.returns::<Store>()),
        get("/store/icons/{file}", Allow::Public, icon)
            .doc(Tag::About, "Get a built-in function's icon")
            .describe(|op| op.returns_file("image/svg+xml")),
    ]
}

async fn store(State(catalogue): State<Arc<Catalogue>>, headers: HeaderMap) -> Response {
    let origin = base_url(&headers);
    let headers = [
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        (header::CACHE_CONTROL, "no-cache"),
    ];
    (headers, Json(catalogue.store(&origin))).into_response()
}

async fn icon(State(catalogue): State<Arc<Catalogue>>, Path(file): Path<String>) -> Response {
    let icon = file.strip_suffix(".svg").and_then(|name| catalogue.icon(name));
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
        None => (
            StatusCode::NOT_FOUND,
            PlainText::line(message!("functions.icon-not-found", "icon not found")),
        )
            .into_response(),
    }
}
