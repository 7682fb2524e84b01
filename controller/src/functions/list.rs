//! Lists functions with their status, placement, history and next scheduled calls.

use api::{FunctionName, queue::schedule::TriggerPreview, v1};
use axum::{
    Extension, Json,
    extract::{Path, Query, State},
};
use cluster::{
    Refusal,
    access::permissions::{
        Permission::{Teach, ViewFunctions},
        allows,
    },
    access::visibility::manages_namespace,
    queue::triggers,
    views::{self, restricted},
};
use schemars::JsonSchema;
use serde::Deserialize;

use super::{
    Functions,
    openfaas::{existing_name, no_such_function},
};
use crate::{
    http::{Route, SignedIn, Tag, V1Error, get},
    leader::{Bramble, Vault},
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
        get(
            "/api/v1/functions/{namespace}/{name}/triggers",
            ViewFunctions,
            preview,
        )
        .doc(
            Tag::Functions,
            "Get a function's next scheduled runs, or preview another schedule",
        ),
    ]
}

/// The query of `/api/v1/functions`.
#[derive(Debug, Deserialize, JsonSchema)]
struct ListQuery {
    /// A class's join code. If given, only the functions of that class's pupils are listed. Only admins can use this
    /// filter.
    lesson: Option<String>,
}

async fn list(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Query(ListQuery { lesson }): Query<ListQuery>,
) -> Result<Json<Vec<v1::FunctionSummary>>, V1Error> {
    let state = bramble.displayed_state();
    if let Some(code) = &lesson {
        // Only admins may filter by class, because other users could use this route to guess join codes without a rate
        // limit.
        allows(&state, &user, Teach, None)?;
        if !state.lessons().contains_key(code) {
            return Err(Refusal::NoSuchLesson.into());
        }
    }
    let is_wanted = |name: &FunctionName| {
        let class = state.pupil(name.namespace()).map(|pupil| &pupil.lesson);
        lesson.is_none() || class == lesson.as_ref()
    };
    let functions = restricted::functions(&state, &bramble.memory(), is_wanted);
    Ok(Json(restricted::seen_by(&functions, &state, &user)))
}

async fn show(
    State(bramble): State<Bramble>,
    State(vault): State<Vault>,
    State(queue): State<Queue>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((namespace, name)): Path<(String, String)>,
) -> Result<Json<v1::Function>, V1Error> {
    let state = bramble.displayed_state();
    let found = FunctionName::new(&name, &namespace).ok().and_then(|full_name| {
        let function = views::function(&state, &bramble.memory(), &full_name)?;
        let zone = bramble.clock.zone(&state);
        let clock = clock(&bramble, &zone);
        let trigger = triggers::trigger(&state, &queue.triggers(), &full_name, clock);
        let error_response = views::error_response(&state, &bramble.memory(), &full_name, &user);
        let function = v1::Function {
            error_response: error_response.map(|text| vault.mask(&state, &full_name, &text)),
            trigger,
            ..function
        };
        Some(if manages_namespace(&state, &user, &namespace) {
            function
        } else {
            views::causes::function(function)
        })
    });
    Ok(found
        .map(Json)
        .ok_or_else(|| no_such_function(&name, &namespace))?)
}

/// The schedule to preview.
#[derive(Debug, Deserialize, JsonSchema)]
struct PreviewQuery {
    /// A schedule to use instead of the function's own, such as `0 8 * * *`. It is not saved.
    schedule: Option<String>,
}

async fn preview(
    State(bramble): State<Bramble>,
    State(queue): State<Queue>,
    Path((namespace, name)): Path<(String, String)>,
    Query(PreviewQuery { schedule }): Query<PreviewQuery>,
) -> Result<Json<TriggerPreview>, V1Error> {
    let full_name = existing_name(&name, &namespace)?;
    let state = bramble.state();
    let zone = bramble.clock.zone(&state);
    let clock = clock(&bramble, &zone);
    let found = triggers::preview(&state, &queue.triggers(), &full_name, schedule.as_deref(), clock);
    Ok(Json(found.ok_or_else(|| no_such_function(&name, &namespace))?))
}

/// Returns the current time and time zone for evaluating schedules.
fn clock<'a>(bramble: &Bramble, zone: &'a str) -> triggers::Clock<'a> {
    let memory = bramble.memory();
    let vitals = memory.reports.vitals(bramble.id);
    triggers::Clock {
        now: bramble.clock.wall(),
        zone,
        is_restored: vitals.and_then(|vitals| vitals.sensors.clock_set) == Some(false),
    }
}

async fn history(
    State(bramble): State<Bramble>,
    Path((namespace, name)): Path<(String, String)>,
) -> Result<Json<v1::History<v1::FunctionSample>>, V1Error> {
    let full_name = FunctionName::new(&name, &namespace).ok();
    let full_name = full_name.filter(|full_name| bramble.state().function(full_name).is_some());
    let full_name = full_name.ok_or_else(|| no_such_function(&name, &namespace))?;
    Ok(Json(bramble.memory().history.function(&full_name)))
}
