//! Shows functions with their status, placement and history.

use api::{FunctionName, v1};
use axum::{
    Json,
    extract::{Path, State},
};
use cluster::{access::permissions::Permission::ViewFunctions, queue::triggers, views};

use super::{Functions, openfaas::no_such_function};
use crate::{
    http::{Route, Tag, V1Error, get},
    leader::Bramble,
    queue::Queue,
};

pub(super) fn routes() -> Vec<Route<Functions>> {
    vec![
        get("/api/v1/functions", ViewFunctions, list)
            .doc(Tag::Functions, "List all functions with their status"),
        get("/api/v1/functions/{namespace}/{name}", ViewFunctions, show).doc(
            Tag::Functions,
            "Get a function, its replicas and the reasons for their placement",
        ),
        get(
            "/api/v1/functions/{namespace}/{name}/history",
            ViewFunctions,
            history,
        )
        .doc(Tag::Functions, "Get a function's metrics for the last hour"),
    ]
}

async fn list(State(bramble): State<Bramble>) -> Json<Vec<v1::FunctionSummary>> {
    let state = bramble.seen_state();
    let memory = bramble.memory();
    Json(views::function_summaries(&state, &memory))
}

async fn show(
    State(bramble): State<Bramble>,
    State(queue): State<Queue>,
    Path((namespace, name)): Path<(String, String)>,
) -> Result<Json<v1::Function>, V1Error> {
    let state = bramble.seen_state();
    let found = FunctionName::new(&name, &namespace).ok().and_then(|full| {
        let function = views::function(&state, &bramble.memory(), &full)?;
        let memory = bramble.memory();
        let clock_set = memory
            .reports
            .vitals(bramble.id)
            .and_then(|vitals| vitals.sensors.clock_set);
        drop(memory);
        let clock = triggers::Clock {
            now: bramble.clock.wall(),
            zone: &bramble.clock.zone(&state),
            is_restored: clock_set == Some(false),
        };
        let trigger = triggers::trigger(&state, &queue.triggers(), &full, clock);
        Some(v1::Function { trigger, ..function })
    });
    Ok(found
        .map(Json)
        .ok_or_else(|| no_such_function(&name, &namespace))?)
}

async fn history(
    State(bramble): State<Bramble>,
    Path((namespace, name)): Path<(String, String)>,
) -> Result<Json<v1::History<v1::FunctionSample>>, V1Error> {
    let full = FunctionName::new(&name, &namespace).ok();
    let full = full.filter(|full| bramble.state().function(full).is_some());
    let full = full.ok_or_else(|| no_such_function(&name, &namespace))?;
    Ok(Json(bramble.memory().history.function(&full)))
}
