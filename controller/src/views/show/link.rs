//! Manages the projector's read-only links: one for each class, and a general link that is not tied to a class.
//! Visitors need only a link's code.

use std::collections::BTreeMap;

use axum::{Extension, Json, extract::State};
use cluster::{SettingsAction, access::permissions::Permission::Teach, lessons::Lesson, views::Audience};
use hmac::{Hmac, KeyInit as _, Mac as _};
use http::StatusCode;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::json;
use sha2::Sha256;
use tokio::time::Instant;

use crate::{
    access::{Visitor, code_from, is_same_code, random_code},
    http::{Route, SignedIn, Tag, V1Error, delete, get, post},
    leader::Bramble,
    views::{Views, live::Live},
};

/// The projector's read-only links: `/ui/show?code=CODE`.
#[derive(Serialize, JsonSchema)]
struct ShowLink {
    /// The code of the general link, which is not tied to a class. That link shows pupils only while exactly one class
    /// is open and that class is not private. Omitted if there are no links.
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<String>,
    /// The code of each class's projector link, keyed by the class's join code.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    classes: BTreeMap<String, String>,
}

impl ShowLink {
    fn new(state: &cluster::State, code: Option<String>) -> Self {
        let lessons = state.lessons().iter();
        let classes =
            lessons.filter_map(|(class, lesson)| Some((class.clone(), class_link(code.as_ref()?, lesson))));
        Self {
            classes: classes.collect(),
            code,
        }
    }
}

pub(crate) fn routes() -> Vec<Route<Views>> {
    vec![
        get("/api/v1/show-link", Teach, show)
            .doc(Tag::Nodes, "Get the code of the projector's read-only link"),
        post("/api/v1/show-link", Teach, create)
            .doc(Tag::Nodes, "Create a read-only link, replacing the previous one"),
        delete("/api/v1/show-link", Teach, revoke).doc(Tag::Nodes, "Revoke the read-only link"),
    ]
}

async fn show(State(bramble): State<Bramble>) -> Json<ShowLink> {
    let state = bramble.state();
    Json(ShowLink::new(&state, state.show_code().map(str::to_owned)))
}

async fn create(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Result<Json<ShowLink>, V1Error> {
    let code = random_code()?;
    let code = Some(code);
    bramble
        .change(&user, SettingsAction::SetShowCode { code: code.clone() })
        .await?;
    Ok(Json(ShowLink::new(&bramble.state(), code)))
}

/// Revokes all links, which also ends their streams.
async fn revoke(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Result<StatusCode, V1Error> {
    bramble
        .change(&user, SettingsAction::SetShowCode { code: None })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Returns the code of a class's projector link. It is derived from the general link's `code`, so revoking that code
/// invalidates all links. The class is identified by its start time, because the link must reveal nothing about the
/// join code.
fn class_link(code: &str, lesson: &Lesson) -> String {
    let mut mac = Hmac::<Sha256>::new_from_slice(code.as_bytes()).expect("HMAC takes keys of any length");
    mac.update(json!(lesson.began).to_string().as_bytes());
    code_from(&mac.finalize().into_bytes())
}

/// Looks up the projector link whose code is `typed`, and returns which class it shows. Returns `None` if the code is
/// invalid.
fn audience(state: &cluster::State, typed: &str) -> Option<Audience> {
    let code = state.show_code()?;
    if is_same_code(typed, code) {
        return Some(Audience::Anyone);
    }
    let mut lessons = state.lessons().iter();
    let (class, _) = lessons.find(|(_, lesson)| is_same_code(typed, &class_link(code, lesson)))?;
    Some(Audience::Class(class.clone()))
}

/// Checks the code of a read-only link, and returns the class that the link shows.
///
/// # Errors
/// 403 if the code is wrong, or 429 if the visitor has tried too many wrong codes.
pub(crate) fn check_show_code(
    bramble: &Bramble,
    live: &Live,
    from: Visitor,
    code: &str,
) -> Result<Audience, StatusCode> {
    let audience = audience(&bramble.state(), code);
    if !live
        .guest_limiter()
        .allow_lesson_attempt(from, Instant::now(), audience.is_some())
    {
        return Err(StatusCode::TOO_MANY_REQUESTS);
    }
    audience.ok_or(StatusCode::FORBIDDEN)
}

/// Waits until the link with `code` is revoked, or its class is deleted.
pub(crate) async fn until_revoked(bramble: &Bramble, code: &str) {
    // This fails only when the controller stops.
    _ = bramble
        .raft
        .watch()
        .wait_for(|state| audience(state, code).is_none())
        .await;
}
