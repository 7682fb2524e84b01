//! The status pages that a node shows while it cannot reach a controller, because it has not joined a bramble yet or
//! too many Pis are off.
//!
//! Users cannot sign in here, so the pages show only information that is available to anyone on the network. The pages
//! poll `PATH` until a controller responds.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use api::{Message, settings::file::DEFAULT_NAME};
use askama::Template;
use axum::{
    Extension, Router,
    body::Body,
    extract::State,
    middleware::from_fn,
    response::{IntoResponse, Response},
    routing::get,
};
use cluster::nodes::standstill::Standstill;
use controller::Controller;
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode, Uri, header, request::Parts};
use tower::ServiceExt as _;

use crate::{
    assets, guides, help,
    policy::{self, Nonce},
    texts::Language,
    visit::{Frame, render},
};

/// The path that an open page polls for updates. A controller responds with 204 once the portal is available.
pub(crate) const PATH: &str = "/ui/meanwhile";

/// The maximum number of Pis listed on a status page. The same limit applies to functions.
const MOST: usize = 48;

/// The reason why no controller is available.
#[derive(Clone, Debug)]
pub enum Unavailable {
    /// The node has not joined a bramble yet.
    Joining(Joining),
    /// The node is a member, but no controller responds.
    Alone(Alone),
}

/// A node's progress in joining a bramble.
#[derive(Clone, Debug)]
pub struct Joining {
    /// The current step.
    pub step: Step,
    /// The Pis found so far, starting with this one.
    pub pis: Vec<FoundPi>,
    /// Whether the node has seen a bramble with a different join key.
    pub saw_other_key: bool,
}

/// The state of a node that has not joined a bramble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// The node has no network connection.
    Offline,
    /// The node is looking for other Pis.
    Looking {
        /// The time spent looking so far.
        since: Duration,
        /// The expected duration of the search.
        takes: Duration,
    },
    /// The node is waiting to be admitted.
    Waiting {
        /// The fingerprint that the portal shows for this node.
        fingerprint: String,
    },
    /// The node was refused admission.
    Refused {
        /// The reason that the bramble gave for refusing the node, as a sentence.
        reason: Message,
    },
    /// The node was removed from its bramble.
    Removed,
}

/// A Pi found on the network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundPi {
    /// The board's model name.
    pub board: String,
    /// The suffix of the Pi's name.
    pub tail: String,
}

/// What a member node knows about its bramble while no controller responds.
#[derive(Clone, Debug)]
pub struct Alone {
    /// The reason why there is no leader, or `None` while an election may still succeed.
    pub standstill: Option<Standstill>,
    /// The reason why this node's controller is not running.
    pub trouble: Option<Message>,
    /// The time since the last contact with a leader.
    pub silence: Duration,
    /// All Pis.
    pub pis: Vec<KnownPi>,
    /// The names of the functions that have a replica on a reachable Pi.
    pub functions: Vec<String>,
}

/// A Pi of the bramble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownPi {
    /// The node's name.
    pub name: String,
    /// The node's IP address.
    pub address: IpAddr,
    /// Whether the node is reachable.
    pub answers: bool,
    /// Whether this is the node that serves the page.
    pub is_me: bool,
    /// The address of the node's portal, if the admin should recover the bramble there.
    pub portal: Option<SocketAddr>,
}

#[derive(Template)]
#[template(path = "joining.html")]
struct JoiningPage {
    frame: Frame,
    is_form: bool,
    joining: Joining,
}

#[derive(Template)]
#[template(path = "alone.html")]
struct AlonePage {
    frame: Frame,
    is_form: bool,
    alone: Alone,
}

impl AlonePage {
    /// Returns a sentence that states the age of the information on the page.
    fn age(&self) -> String {
        let frame = &self.frame;
        match self.alone.silence.as_secs() {
            seconds @ ..120 => frame.t_with("alone.age_seconds", "count", seconds),
            seconds @ ..7200 => frame.t_with("alone.age_minutes", "count", seconds / 60),
            seconds => frame.t_with("alone.age_hours", "count", seconds / 3600),
        }
    }
}

/// Whether a request is for one of the portal's static files.
pub fn is_for_file(request: &Parts) -> bool {
    request.method.is_safe() && request.uri.path().starts_with("/ui/static/")
}

/// Whether the request is a browser navigation. Other clients, including the portal's scripts, get errors as plain text.
pub fn is_for_page(request: &Parts) -> bool {
    let accept = request.headers.get(header::ACCEPT);
    accept.is_some_and(|accept| accept.as_bytes().starts_with(b"text/html"))
}

/// Serves a static file.
pub async fn file(request: Parts) -> Response {
    let router = Router::new().route("/ui/static/{version}/{*file}", get(assets::serve));
    dispatch(router, request).await
}

/// Serves the status page in place of any portal page except the help. `name` is the bramble's name from the SD card.
pub async fn page(request: Parts, name: &str, reason: Unavailable) -> Response {
    let router = Router::new().fallback(show).layer(from_fn(policy::guard));
    let name = if name == DEFAULT_NAME { "Bramble" } else { name };
    dispatch(router.with_state((name.to_owned(), reason)), request).await
}

async fn dispatch(router: Router, request: Parts) -> Response {
    let response = router.oneshot(Request::from_parts(request, Body::empty())).await;
    response.unwrap_or_else(|never| match never {})
}

async fn show(
    State((name, reason)): State<(String, Unavailable)>,
    Extension(Nonce(nonce)): Extension<Nonce>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    let frame = Frame {
        module: "meanwhile",
        ..Frame::signed_out(nonce, Language::of(&headers), name)
    };
    if method.is_safe() && uri.path().starts_with(guides::HOME) {
        return help::show(frame, uri.path());
    }
    let status = match uri.path() {
        PATH => StatusCode::OK,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    };
    let is_form = !method.is_safe();
    let mut response = match reason {
        Unavailable::Joining(joining) => render(
            status,
            &JoiningPage {
                frame,
                is_form,
                joining,
            },
        ),
        Unavailable::Alone(alone) => render(
            status,
            &AlonePage {
                frame,
                is_form,
                alone,
            },
        ),
    };
    let retry_after = HeaderValue::from_static("3");
    response.headers_mut().insert(header::RETRY_AFTER, retry_after);
    response
}

/// Handles GET [`PATH`] on a controller: 204 if the portal is available, or 202 while a new bramble is being set up.
pub(crate) async fn readiness(State(controller): State<Controller>) -> impl IntoResponse {
    let state = controller.state();
    let status = if state.users().is_empty() && state.first_visit_code().is_none() {
        StatusCode::ACCEPTED
    } else {
        StatusCode::NO_CONTENT
    };
    (status, [(header::CACHE_CONTROL, "no-store")])
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn text(language: &str, reason: Unavailable) -> String {
        let request = Request::get("/ui/").header(header::ACCEPT_LANGUAGE, language);
        let page = page(request.body(()).unwrap().into_parts().0, "class-4b", reason).await;
        assert_eq!(page.status(), StatusCode::SERVICE_UNAVAILABLE);
        assert!(page.headers().contains_key(header::CONTENT_SECURITY_POLICY));
        let bytes = axum::body::to_bytes(page.into_body(), usize::MAX).await.unwrap();
        String::from_utf8(bytes.to_vec()).unwrap()
    }

    #[tokio::test]
    async fn pi_with_damaged_data_links_to_recovery_on_the_pis_that_respond() {
        let pi = |number: u8| KnownPi {
            name: format!("pi-{number}"),
            address: [10, 0, 0, number].into(),
            answers: number != 3,
            is_me: number == 1,
            portal: (number == 2).then(|| SocketAddr::from(([10, 0, 0, 2], 8081))),
        };
        let alone = Alone {
            standstill: Some(Standstill::new(false, Vec::new(), Duration::ZERO)),
            trouble: Some("The data is damaged.".into()),
            silence: Duration::ZERO,
            pis: (1..=3).map(pi).collect(),
            functions: Vec::new(),
        };
        let page = text("en", Unavailable::Alone(alone)).await;
        assert!(page.contains("\"http://10.0.0.2:8081/ui/recover\""), "{page}");
        assert_eq!(page.matches("/ui/recover").count(), 1, "{page}");
    }

    #[tokio::test]
    async fn joining_page_shows_the_current_step() {
        let looking = |since| Step::Looking {
            since: Duration::from_secs(since),
            takes: Duration::from_secs(60),
        };
        let waiting = Step::Waiting {
            fingerprint: "7avd-3z0g".to_owned(),
        };
        for (step, language, expected) in [
            (Step::Offline, "en", "has no network"),
            (looking(15), "en", "value=\"15\""),
            (looking(15), "de", "anderen Pis"),
            (looking(100), "en", "longer than usual"),
            (waiting, "en", "7avd-3z0g"),
            (Step::Removed, "en", "was removed"),
        ] {
            let pi = FoundPi {
                board: "<b>Pi".to_owned(),
                tail: "7f2a".to_owned(),
            };
            let joining = Joining {
                step,
                pis: vec![pi],
                saw_other_key: false,
            };
            let page = text(language, Unavailable::Joining(joining)).await;
            assert!(
                page.contains(expected) && page.contains("class-4b</h1>"),
                "{page}"
            );
            assert!(page.contains("7f2a") && !page.contains("<b>Pi"), "{page}");
        }
    }
}
