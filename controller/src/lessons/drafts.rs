//! The routes for pupils' drafts. Only the pupil changes them, and only the pupil and teachers read them.

use api::{
    ToMessage,
    lessons::drafts::{DraftReceipt, ListedDraft, NewDraft},
    message,
};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, Query, State},
};
use cluster::{
    access::permissions::{
        Permission::{ChangeFunctions, Teach},
        allows,
    },
    lessons::drafts::DraftError,
};
use http::StatusCode;
use raft::ProposeError;
use schemars::JsonSchema;
use serde::Deserialize;

use super::Lessons;
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, delete, get, put, read_json},
    leader::Bramble,
};

pub(super) fn routes() -> Vec<Route<Lessons>> {
    vec![
        get("/api/v1/drafts/{namespace}", ChangeFunctions, list)
            .doc(Tag::Lessons, "List a pupil's drafts, oldest first"),
        put("/api/v1/drafts/{namespace}/{editor}", ChangeFunctions, store)
            .doc(Tag::Lessons, "Store an editor's draft")
            .describe(|op| op.json_body::<NewDraft>()),
        delete("/api/v1/drafts/{namespace}/{editor}", ChangeFunctions, discard)
            .doc(Tag::Lessons, "Discard an editor's draft"),
    ]
}

fn not_owner() -> ApiError {
    ApiError::forbidden(message!(
        "drafts.not-yours",
        "these drafts belong to another pupil: use your own namespace"
    ))
}

/// Checks that `user` may change the drafts in `namespace`. This is allowed while the lesson is paused, because the
/// last keystrokes may arrive late.
fn check_writer(bramble: &Bramble, user: &str, namespace: &str) -> Result<(), ApiError> {
    if user != namespace {
        return Err(not_owner());
    }
    if !bramble.is_leader() {
        return Err(ProposeError::NoLeader.into());
    }
    Ok(())
}

async fn list(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(namespace): Path<String>,
) -> Result<Json<Vec<ListedDraft>>, V1Error> {
    let state = bramble.state();
    if user != namespace && allows(&state, &user, Teach, None).is_err() {
        return Err(not_owner().into());
    }
    let drafts = bramble.pending_drafts().of(&bramble.state(), &namespace);
    Ok(Json(drafts.iter().map(|draft| draft.view()).collect()))
}

async fn store(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((namespace, editor)): Path<(String, String)>,
    body: Bytes,
) -> Result<Json<DraftReceipt>, V1Error> {
    check_writer(&bramble, &user, &namespace)?;
    let (draft, now) = (read_json(&body)?, bramble.clock.wall());
    let receipt = bramble
        .pending_drafts()
        .put(&bramble.state(), &namespace, &editor, draft, now);
    let receipt = receipt.map_err(|error| {
        let status = match error {
            DraftError::Editor | DraftError::Source(_) => StatusCode::BAD_REQUEST,
            DraftError::NoTarget => StatusCode::NOT_FOUND,
            DraftError::PupilFull | DraftError::ClassFull => StatusCode::INSUFFICIENT_STORAGE,
        };
        ApiError::with_status(status, error.message())
    })?;
    Ok(Json(receipt))
}

/// The query parameters of DELETE `/api/v1/drafts/{namespace}/{editor}`.
#[derive(Debug, Deserialize, JsonSchema)]
struct Seen {
    /// Discards the draft only if it still has this tag.
    tag: Option<u64>,
}

async fn discard(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((namespace, editor)): Path<(String, String)>,
    Query(Seen { tag }): Query<Seen>,
) -> Result<Json<DraftReceipt>, V1Error> {
    check_writer(&bramble, &user, &namespace)?;
    let receipt = bramble
        .pending_drafts()
        .remove(&bramble.state(), &namespace, &editor, tag);
    Ok(Json(receipt))
}
