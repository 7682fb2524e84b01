//! The projector, `/ui/show`: for users, and with the code of the read-only link for anybody.

use std::sync::Arc;

use askama::Template;
use axum::{Extension, extract::Query, response::Response};
use controller::{Plugs, Visitor};
use http::StatusCode;
use serde::Deserialize;

use crate::pages::{Frame, Visit, render};

#[derive(Template)]
#[template(path = "show.html")]
struct ShowPage {
    frame: Frame,
    /// The code of the link, for a visitor who came by it.
    code: Option<String>,
    /// Whether the Pis are those of the demo.
    has_plugs: bool,
}

#[derive(Template)]
#[template(path = "show_closed.html")]
struct ClosedPage {
    frame: Frame,
    too_many: bool,
}

/// The query of the read-only link.
#[derive(Deserialize)]
pub(crate) struct Link {
    code: Option<String>,
}

/// The page. With a code it is read-only for users as well: they see what the class sees.
pub(crate) async fn page(
    visit: Visit,
    visitor: Option<Extension<Visitor>>,
    plugs: Option<Extension<Arc<dyn Plugs>>>,
    Query(Link { code }): Query<Link>,
) -> Response {
    let has_plugs = plugs.is_some() && code.is_none();
    let Some(typed) = &code else {
        let page = |frame| ShowPage {
            frame,
            code,
            has_plugs,
        };
        return visit.show("projector", "show", page).await;
    };
    let from = visitor.map_or_else(Visitor::unknown, |Extension(visitor)| visitor);
    let frame = visit.frame();
    match visit.controller.check_show_code(from, typed) {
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
