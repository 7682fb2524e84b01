//! The page where pupils join a lesson without a password. Its script calls the management API.

use askama::Template;
use axum::{extract::Query, response::Response};
use http::StatusCode;
use serde::Deserialize;

use crate::visit::{Frame, Visit, render};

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
    let frame = Frame {
        module: "join",
        ..visit.public_frame().await
    };
    render(StatusCode::OK, &JoinPage { frame, code })
}
