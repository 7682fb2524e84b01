//! The page that recovers a bramble after a permanent loss of quorum.
//!
//! It needs no session, because one that is opened without a leader would end with the recovery. Its script sends an
//! admin's password with each request instead.

use askama::Template;
use axum::response::Response;
use http::StatusCode;

use crate::visit::{Frame, Visit, render};

#[derive(Template)]
#[template(path = "recover.html")]
struct RecoverPage {
    frame: Frame,
}

/// Shows the page to any visitor.
pub(crate) async fn page(visit: Visit) -> Response {
    let frame = Frame {
        module: "recover",
        ..visit.frame()
    };
    render(StatusCode::OK, &RecoverPage { frame })
}
