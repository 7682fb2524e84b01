//! The projector page, `/ui/show`. It is open to signed-in users and to anyone with the read-only link.

use std::sync::Arc;

use askama::Template;
use axum::{Extension, extract::Query, response::Response};
use controller::{Plugs, Visitor};
use http::StatusCode;
use serde::Deserialize;

use crate::visit::{Frame, Visit, render};

#[derive(Template)]
#[template(path = "show.html")]
struct ShowPage {
    frame: Frame,
    /// The code from the read-only link, if the visitor used one.
    code: Option<String>,
    /// Whether the page can unplug Pis, which is possible only with the demo's virtual Pis.
    has_plugs: bool,
}

#[derive(Template)]
#[template(path = "show_closed.html")]
struct ClosedPage {
    frame: Frame,
    too_many: bool,
}

/// The query string of the read-only link.
#[derive(Deserialize)]
pub(crate) struct Link {
    code: Option<String>,
}

/// Renders the projector page. If the URL has the read-only link's code, the page is read-only even for signed-in
/// users, so that they see the same view as the class.
pub(crate) async fn page(
    visit: Visit,
    visitor: Option<Extension<Visitor>>,
    plugs: Option<Extension<Arc<dyn Plugs>>>,
    Query(Link { code }): Query<Link>,
) -> Response {
    let has_plugs = plugs.is_some() && code.is_none();
    let Some(supplied) = &code else {
        let page = |frame| ShowPage {
            frame,
            code,
            has_plugs,
        };
        return visit.show("projector", "show", page).await;
    };
    let from = visitor.map_or_else(Visitor::unknown, |Extension(visitor)| visitor);
    let frame = visit.frame();
    match visit.controller.check_show_code(from, supplied) {
        Ok(()) => {
            let frame = Frame {
                module: "show",
                ..frame
            };
            render(
                StatusCode::OK,
                &ShowPage {
                    frame,
                    code,
                    has_plugs,
                },
            )
        }
        Err(status) => {
            let too_many = status == StatusCode::TOO_MANY_REQUESTS;
            render(status, &ClosedPage { frame, too_many })
        }
    }
}
