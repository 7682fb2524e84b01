//! The page where pupils join a lesson without a password. Its script calls the management API.

use askama::Template;
use axum::{extract::Query, response::Response};
use http::{Method, StatusCode};
use serde::Deserialize;

use crate::pages::{Frame, Visit, render};

#[derive(Template)]
#[template(path = "join.html")]
struct JoinPage {
    frame: Frame,
    code: String,
}

/// The query string of the URL in a lesson's QR code.
#[derive(Deserialize)]
pub(crate) struct Invitation {
    #[serde(default)]
    code: String,
}

/// Asks for the lesson code and a first name, even if another user is signed in on this device.
pub(crate) async fn page(visit: Visit, Query(Invitation { code }): Query<Invitation>) -> Response {
    let signed_in = visit
        .controller
        .auth()
        .identify(&Method::GET, &visit.headers)
        .await;
    let frame = Frame {
        user: signed_in.map(|signed_in| signed_in.user).unwrap_or_default(),
        module: "join",
        ..visit.frame()
    };
    render(StatusCode::OK, &JoinPage { frame, code })
}
