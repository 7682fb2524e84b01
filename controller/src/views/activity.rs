//! Lists recent events.

use api::v1;
use axum::{
    Extension, Json,
    extract::{Query, State},
};
use cluster::{access::permissions::Permission::ViewNodes, views::restricted};
use schemars::JsonSchema;
use serde::Deserialize;

use super::Views;
use crate::{
    http::{Route, SignedIn, Tag, get},
    leader::Bramble,
};

/// Default number of events in a response.
const EVENTS_SHOWN: usize = 50;

/// The query parameters of `/api/v1/activity`.
#[derive(Debug, Deserialize, JsonSchema)]
struct ActivityQuery {
    /// The maximum number of events to return. The default is 50.
    limit: Option<usize>,
}

pub(super) fn routes() -> Vec<Route<Views>> {
    vec![get("/api/v1/activity", ViewNodes, activity).doc(Tag::Nodes, "List recent events")]
}

async fn activity(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Query(query): Query<ActivityQuery>,
) -> Json<Vec<v1::Event>> {
    let state = bramble.state();
    let mut events = restricted::seen_by(&restricted::events(&state), &state, &user);
    events.truncate(query.limit.unwrap_or(EVENTS_SHOWN));
    Json(events)
}
