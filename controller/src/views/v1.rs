//! `/api/v1/`: everything that OpenFaaS has no place for.

use api::{FunctionName, v1};
use axum::{
    Extension, Json,
    extract::{Path, Query, State},
};
use cluster::{access::permissions::Permission, queue::triggers, views};
use http::StatusCode;
use raft::ProposeError;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::http::{ApiError, V1Error};
use crate::{Controller, access::auth::SignedIn};

/// Default number of events in an answer.
const EVENTS_SHOWN: usize = 50;

/// GET `/api/v1/nodes`: every node and its condition.
pub(crate) async fn nodes(State(controller): State<Controller>) -> Json<Vec<v1::Node>> {
    let state = controller.seen_state();
    let memory = controller.sync_server.memory();
    Json(views::nodes(&state, &memory))
}

/// GET `/api/v1/nodes/{name}`: a node, with all known facts in plain words.
pub(crate) async fn node(
    State(controller): State<Controller>,
    Path(name): Path<String>,
) -> Result<Json<v1::NodeInWords>, V1Error> {
    let state = controller.seen_state();
    let nodes = views::nodes(&state, &controller.sync_server.memory());
    let node = nodes.into_iter().find(|node| node.name == name);
    let node = node.ok_or_else(|| ApiError::not_found(format!("no node {name} in this bramble")))?;
    let about = views::about(&node);
    Ok(Json(v1::NodeInWords { node, about }))
}

/// GET `/api/v1/functions`: every function and its status.
pub(crate) async fn functions(State(controller): State<Controller>) -> Json<Vec<v1::FunctionSummary>> {
    let state = controller.seen_state();
    let memory = controller.sync_server.memory();
    Json(views::function_summaries(&state, &memory))
}

/// GET `/api/v1/functions/{namespace}/{name}`: a function, the placement of its replicas and the reasons.
pub(crate) async fn function(
    State(controller): State<Controller>,
    Path((namespace, name)): Path<(String, String)>,
) -> Result<Json<v1::Function>, V1Error> {
    let state = controller.seen_state();
    let found = FunctionName::new(&name, &namespace).ok().and_then(|full| {
        let function = views::function(&state, &controller.sync_server.memory(), &full)?;
        let memory = controller.sync_server.memory();
        let clock_set = memory
            .reports
            .vitals(controller.id)
            .and_then(|vitals| vitals.sensors.clock_set);
        drop(memory);
        let clock = triggers::Clock {
            now: controller.clock.wall(),
            zone: &controller.clock.zone(&state),
            is_restored: clock_set == Some(false),
        };
        let trigger = triggers::trigger(&state, &controller.queue.triggers(), &full, clock);
        Some(v1::Function { trigger, ..function })
    });
    Ok(found.map(Json).ok_or_else(|| no_function(&namespace, &name))?)
}

fn no_function(namespace: &str, name: &str) -> ApiError {
    ApiError::not_found(format!("function {name}.{namespace} not found"))
}

/// GET `/api/v1/functions/{namespace}/{name}/history`: the last hour of a function.
pub(crate) async fn function_history(
    State(controller): State<Controller>,
    Path((namespace, name)): Path<(String, String)>,
) -> Result<Json<v1::History<v1::FunctionSample>>, V1Error> {
    let full = FunctionName::new(&name, &namespace).ok();
    let full = full.filter(|full| controller.state().function(full).is_some());
    let full = full.ok_or_else(|| no_function(&namespace, &name))?;
    Ok(Json(controller.sync_server.memory().history.function(&full)))
}

/// GET `/api/v1/nodes/{name}/history`: the last hour of a node.
pub(crate) async fn node_history(
    State(controller): State<Controller>,
    Path(name): Path<String>,
) -> Result<Json<v1::History<v1::NodeSample>>, V1Error> {
    let id = crate::nodes::http::node(&controller, &name)?;
    Ok(Json(controller.sync_server.memory().history.node(id)))
}

/// The query of `/api/v1/activity`.
#[derive(Debug, Deserialize, JsonSchema)]
pub(crate) struct Most {
    /// Most events in the answer.
    limit: Option<usize>,
}

/// GET `/api/v1/activity`: the latest events, newest first.
pub(crate) async fn activity(
    State(controller): State<Controller>,
    Query(most): Query<Most>,
) -> Json<Vec<v1::Event>> {
    let mut events = views::events(&controller.state());
    events.truncate(most.limit.unwrap_or(EVENTS_SHOWN));
    Json(events)
}

/// GET `/api/v1/leader`: the leader, or 503 where none is followed by a majority, so that nothing can be changed.
pub(crate) async fn leader(State(controller): State<Controller>) -> Result<Json<v1::Leader>, V1Error> {
    let state = controller.state();
    match state.node(controller.id) {
        Some(node) if controller.is_followed() => Ok(Json(v1::Leader {
            name: node.facts.name.clone(),
        })),
        _ => {
            let unled = || ApiError::from(ProposeError::NoLeader);
            let told = controller.standstill();
            Err(told.map_or_else(unled, ApiError::unavailable).into())
        }
    }
}

/// GET `/api/v1/session`: the signed-in user and their permissions.
pub(crate) async fn session(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Result<Json<v1::Session>, V1Error> {
    let state = controller.state();
    let removed = || ApiError::with_status(StatusCode::UNAUTHORIZED, "this user was removed");
    let role = state
        .users()
        .get(&user)
        .map(|user| user.role)
        .ok_or_else(removed)?;
    let permissions = Permission::ALL
        .into_iter()
        .filter(|permission| role.may(*permission));
    Ok(Json(v1::Session {
        user,
        role: role.to_string(),
        permissions: permissions.map(|permission| permission.to_string()).collect(),
    }))
}
