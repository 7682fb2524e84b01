//! Lists recent events.

use api::v1;
use axum::{
    Json,
    extract::{Query, State},
};
use cluster::{access::permissions::Permission::ViewNodes, views};
use schemars::JsonSchema;
use serde::Deserialize;

use super::Views;
use crate::{
    http::{Route, Tag, get},
    leader::Bramble,
};

/// Default number of events in a response.
const EVENTS_SHOWN: usize = 50;

/// The query of `/api/v1/activity`.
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
    Query(query): Query<ActivityQuery>,
) -> Json<Vec<v1::Event>> {
    let mut events = views::events(&bramble.state());
    events.truncate(query.limit.unwrap_or(EVENTS_SHOWN));
    Json(events)
}
