//! The race page, `/ui/race`, which repeats the same job on an increasing number of Pis.

use std::{env, sync::Arc};

use askama::Template;
use axum::{Extension, response::Response};
use controller::Plugs;

use crate::visit::{Frame, Visit};

#[derive(Template)]
#[template(path = "race.html")]
struct RacePage {
    frame: Frame,
    /// Whether this is a demo, in which case the page can unplug the virtual Pis.
    has_plugs: bool,
    /// Whether the Pis compete for one computer's cores, which makes the speed-up meaningless.
    shares_cores: bool,
}

/// Renders the page.
pub(crate) async fn page(visit: Visit, plugs: Option<Extension<Arc<dyn Plugs>>>) -> Response {
    let has_plugs = plugs.is_some();
    let is_capped = env::var("BRAMBLE_DEMO_CPU").is_ok_and(|cpu| cpu == "capped");
    let page = |frame| RacePage {
        frame,
        has_plugs,
        shares_cores: has_plugs && !is_capped,
    };
    visit.show("projector", "race", page).await
}
