//! The portal of a node that reaches no controller: because it is part of no bramble yet, or because too many Pis are off.
//!
//! The node says what it knows. Nobody is signed in here, so the pages show only what anybody on the network could find out. Their module
//! asks for [`PATH`] again and again, until a controller answers that.

use std::{net::IpAddr, time::Duration};

use api::{Message, settings::DEFAULT_NAME};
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
    assets,
    pages::{Frame, render},
    policy::{self, Nonce},
    texts::Language,
};

/// Where an open page gets its next version; from a controller, 204 once the portal is there.
pub(crate) const PATH: &str = "/ui/meanwhile";

/// Most Pis and most functions on a page.
const MOST: usize = 48;

/// Why there is no controller.
#[derive(Clone, Debug)]
pub enum Meanwhile {
    /// The node is part of no bramble yet.
    Joining(Joining),
    /// It is, and none of the controllers answers.
    Alone(Alone),
}

/// How far a node is on its way into a bramble.
#[derive(Clone, Debug)]
pub struct Joining {
    /// What it does.
    pub step: Step,
    /// The Pis that it has found, itself first.
    pub pis: Vec<FoundPi>,
    /// Whether it has seen a bramble with another join key.
    pub saw_other_key: bool,
}

/// What a node does that is part of no bramble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// It has no network.
    Offline,
    /// It looks for others.
    Looking {
        /// How long it has done so.
        since: Duration,
        /// How long that takes, for all that it knows.
        takes: Duration,
    },
    /// It waits to be admitted.
    Waiting {
        /// What the portal shows for it.
        fingerprint: String,
    },
    /// It was not admitted.
    Refused {
        /// The bramble's reason, as a sentence.
        reason: Message,
    },
    /// It was removed from its bramble.
    Removed,
}

/// A Pi that was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundPi {
    /// Its board, in plain words.
    pub board: String,
    /// The end of its name.
    pub tail: String,
}

/// What a member knows while no controller answers.
#[derive(Clone, Debug)]
pub struct Alone {
    /// Why nobody leads; `None` while somebody may be about to.
    pub standstill: Option<Standstill>,
    /// Why this node's own controller does not run, in sentences.
    pub trouble: Option<Message>,
    /// How long it has heard from no leader.
    pub silence: Duration,
    /// All Pis.
    pub pis: Vec<KnownPi>,
    /// Names of the functions that have a replica on a Pi that answers.
    pub functions: Vec<String>,
}

/// A Pi of the bramble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownPi {
    /// Its name.
    pub name: String,
    /// Its address.
    pub address: IpAddr,
    /// Whether it answers.
    pub answers: bool,
    /// Whether it is the one that serves the page.
    pub is_me: bool,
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
    /// How old its knowledge is.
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

/// Whether it comes from somebody who opens a page. The portal's own scripts show an error as text, as other programs do.
pub fn is_for_page(request: &Parts) -> bool {
    let accept = request.headers.get(header::ACCEPT);
    accept.is_some_and(|accept| accept.as_bytes().starts_with(b"text/html"))
}

/// Answers a request for a static file.
pub async fn file(request: Parts) -> Response {
    let router = Router::new().route("/ui/static/{version}/{*file}", get(assets::serve));
    answer(router, request).await
}

/// Answers a request for any page of the bramble that its cards call `name`.
pub async fn page(request: Parts, name: &str, meanwhile: Meanwhile) -> Response {
    let router = Router::new().fallback(show).layer(from_fn(policy::guard));
    let name = if name == DEFAULT_NAME { "Bramble" } else { name };
    answer(router.with_state((name.to_owned(), meanwhile)), request).await
}

async fn answer(router: Router, request: Parts) -> Response {
    let answer = router.oneshot(Request::from_parts(request, Body::empty())).await;
    answer.unwrap_or_else(|never| match never {})
}

async fn show(
    State((name, meanwhile)): State<(String, Meanwhile)>,
    Extension(Nonce(nonce)): Extension<Nonce>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    let frame = Frame {
        module: "meanwhile",
        ..Frame::at_the_door(nonce, Language::of(&headers), name)
    };
    let status = match uri.path() {
        PATH => StatusCode::OK,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    };
    let is_form = !method.is_safe();
    let mut response = match meanwhile {
        Meanwhile::Joining(joining) => render(
            status,
            &JoiningPage {
                frame,
                is_form,
                joining,
            },
        ),
        Meanwhile::Alone(alone) => render(
            status,
            &AlonePage {
                frame,
                is_form,
                alone,
            },
        ),
    };
    let soon = HeaderValue::from_static("3");
    response.headers_mut().insert(header::RETRY_AFTER, soon);
    response
}

/// GET [`PATH`] at a controller: 204 if it has a page to show, 202 while it still sets up a new bramble.
pub(crate) async fn is_over(State(controller): State<Controller>) -> impl IntoResponse {
    let state = controller.state();
    let status = match state.users().is_empty() && state.first_visit_code().is_none() {
        true => StatusCode::ACCEPTED,
        false => StatusCode::NO_CONTENT,
    };
    (status, [(header::CACHE_CONTROL, "no-store")])
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn text(language: &str, meanwhile: Meanwhile) -> String {
        let request = Request::get("/ui/").header(header::ACCEPT_LANGUAGE, language);
        let page = page(request.body(()).unwrap().into_parts().0, "class-4b", meanwhile).await;
        assert_eq!(page.status(), StatusCode::SERVICE_UNAVAILABLE);
        assert!(page.headers().contains_key(header::CONTENT_SECURITY_POLICY));
        let bytes = axum::body::to_bytes(page.into_body(), usize::MAX).await.unwrap();
        String::from_utf8(bytes.to_vec()).unwrap()
    }

    #[tokio::test]
    async fn each_step_is_told_and_what_strangers_announce_stays_text() {
        let looking = |since| Step::Looking {
            since: Duration::from_secs(since),
            takes: Duration::from_secs(60),
        };
        let waiting = Step::Waiting {
            fingerprint: "7avd-3z0g".to_owned(),
        };
        for (step, language, words) in [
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
            let page = text(language, Meanwhile::Joining(joining)).await;
            assert!(page.contains(words) && page.contains("class-4b</h1>"), "{page}");
            assert!(page.contains("7f2a") && !page.contains("<b>Pi"), "{page}");
        }
    }
}
