//! Handles nearby brambles that have the same join key. Either this bramble dissolves automatically so that its nodes
//! join the other bramble, or a user decides what to do.
//!
//! The `node` crate discovers and verifies the other brambles, and `cluster::nodes::bootstrap::meet` decides what
//! happens. Brambles that need a user's decision are held only in memory, because each new leader discovers them again.

use std::sync::Arc;

use api::{message, nodes::join::BrambleId, v1};
use axum::{Extension, Json, body::Bytes, extract::State};
use cluster::{
    NodeAction,
    access::permissions::Permission::{ChangeNodes, ViewNodes},
};
use http::StatusCode;
use parking_lot::Mutex;

use super::Nodes;
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, get, post, read_json},
    leader::Bramble,
};

/// The nearby brambles with the same join key that are waiting for a user's decision. Clones share the list.
#[derive(Clone, Debug, Default)]
pub(crate) struct Meetings(Arc<Mutex<Vec<v1::Meeting>>>);

pub(super) fn routes() -> Vec<Route<Nodes>> {
    vec![
        get("/api/v1/meetings", ViewNodes, list_meetings)
            .doc(Tag::Nodes, "List other brambles that use the same join key"),
        post("/api/v1/dissolve", ChangeNodes, dissolve)
            .doc(
                Tag::Nodes,
                "Delete this bramble and move its nodes to another one",
            )
            .describe(|op| op.json_body::<v1::Dissolve>()),
    ]
}

impl Meetings {
    /// Replaces the list.
    pub(crate) fn replace(&self, others: Vec<v1::Meeting>) {
        *self.0.lock() = others;
    }

    /// Returns the list.
    pub(crate) fn list(&self) -> Vec<v1::Meeting> {
        self.0.lock().clone()
    }
}

/// Dissolves this bramble so that its nodes join the bramble `into`, provided that no user has modified this bramble.
///
/// # Errors
/// A message if a user has modified the bramble, or if no majority of the controllers confirms the change.
pub(crate) async fn dissolve_if_unmodified(bramble: &Bramble, into: BrambleId) -> Result<(), String> {
    let action = NodeAction::Dissolve { into, give_up: false };
    let outcome = bramble.propose(action).await.map_err(|error| error.to_string())?;
    outcome.into_result().map_err(|refusal| refusal.to_string())?;
    Ok(())
}

/// Dissolves this bramble at the request of `user`, so that its nodes join the bramble `into`. All of this bramble's
/// data is discarded.
async fn dissolve_for_user(
    bramble: &Bramble,
    meetings: &Meetings,
    user: &str,
    into: BrambleId,
) -> Result<(), ApiError> {
    if !meetings.list().iter().any(|meeting| meeting.bramble == into) {
        return Err(ApiError::conflict(message!(
            "nodes.other-bramble-not-found",
            "the other bramble was not found; check that it is powered on, is on the same network and has the \
             same join key"
        )));
    }
    bramble
        .change(user, NodeAction::Dissolve { into, give_up: true })
        .await?;
    Ok(())
}

async fn list_meetings(State(meetings): State<Meetings>) -> Json<Vec<v1::Meeting>> {
    Json(meetings.list())
}

async fn dissolve(
    State(bramble): State<Bramble>,
    State(meetings): State<Meetings>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let v1::Dissolve { into } = read_json(&body)?;
    dissolve_for_user(&bramble, &meetings, &user, into).await?;
    Ok(StatusCode::NO_CONTENT)
}
