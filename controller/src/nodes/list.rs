//! Shows nodes and their history, and finds a node by name.

use std::sync::Arc;

use api::{NodeId, message, v1};
use axum::{
    Extension, Json,
    extract::{Path, State},
};
use cluster::{
    access::permissions::Permission::ViewNodes,
    views::{self, restricted},
};

use super::Nodes;
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, get},
    leader::Bramble,
};

pub(super) fn routes() -> Vec<Route<Nodes>> {
    vec![
        get("/api/v1/nodes", ViewNodes, list).doc(Tag::Nodes, "List all nodes"),
        get("/api/v1/nodes/{name}", ViewNodes, show)
            .doc(Tag::Nodes, "Get a node and a plain-language description of it"),
        get("/api/v1/nodes/{name}/history", ViewNodes, history)
            .doc(Tag::Nodes, "Get a node's metrics for the last hour"),
    ]
}

async fn list(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Json<Vec<v1::Node>> {
    let state = bramble.displayed_state();
    let memory = bramble.memory();
    Json(restricted::seen_by(
        &restricted::nodes(&state, &memory),
        &state,
        &user,
    ))
}

async fn show(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
) -> Result<Json<v1::NodeInWords>, V1Error> {
    let state = bramble.displayed_state();
    let memory = bramble.memory();
    let nodes = restricted::seen_by(&restricted::nodes(&state, &memory), &state, &user);
    let node = nodes.into_iter().find(|node| node.name == name);
    let node = node.ok_or_else(|| unknown_node(&name))?;
    let about = views::about(&node);
    let memory_holders = views::memory_holders(&state, &memory, node.id, &user);
    Ok(Json(v1::NodeInWords {
        node,
        about,
        memory_holders,
    }))
}

async fn history(
    State(bramble): State<Bramble>,
    Path(name): Path<String>,
) -> Result<Json<v1::History<v1::NodeSample>>, V1Error> {
    let id = find_node(&bramble, &name)?;
    Ok(Json(bramble.memory().history.node(id)))
}

/// Returns the id of the node with this name, or a 404 error.
pub(crate) fn find_node(bramble: &Bramble, name: &str) -> Result<NodeId, ApiError> {
    node_by_name(&bramble.state(), name)
}

/// Like [`find_node`], for callers that hold the state.
pub(crate) fn node_by_name(state: &cluster::State, name: &str) -> Result<NodeId, ApiError> {
    node_named(state, name).ok_or_else(|| unknown_node(name))
}

pub(super) fn unknown_node(name: &str) -> ApiError {
    ApiError::not_found(message!(
        "nodes.unknown-name",
        "node {name} not found in this bramble",
        name
    ))
}

fn node_named(state: &cluster::State, name: &str) -> Option<NodeId> {
    let named = |(_, node): &(&NodeId, &Arc<cluster::nodes::Node>)| node.facts.name == name;
    state.nodes().iter().find(named).map(|(id, _)| *id)
}
