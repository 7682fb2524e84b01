//! Lists and cancels jobs, and sets their limits.

use api::{
    jobs::{Job, JobLimits},
    message,
};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, Query, State},
};
use cluster::{
    SettingsAction,
    access::permissions::Permission::{ChangeNamespaces, ViewFunctions},
};
use http::StatusCode;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::{
    http::{Allow, ApiError, Route, SignedIn, Tag, V1Error, bind, delete, get, put, read_json},
    leader::Bramble,
};

/// Returns the feature's management API routes.
pub(crate) fn routes(bramble: &Bramble) -> Vec<Route> {
    let routes = vec![
        get("/api/v1/jobs", Allow::AnyUser, list).doc(Tag::Jobs, "List running and recent jobs"),
        get("/api/v1/jobs/{id}", Allow::AnyUser, show).doc(Tag::Jobs, "Get a job with its timeline"),
        delete("/api/v1/jobs/{id}", Allow::AnyUser, cancel).doc(Tag::Jobs, "Cancel a job"),
        get("/api/v1/job-limits", ViewFunctions, limits).doc(Tag::Jobs, "Get the limits for jobs"),
        put("/api/v1/job-limits", ChangeNamespaces, set_limits)
            .doc(Tag::Jobs, "Set the limits for jobs")
            .describe(|op| op.json_body::<JobLimits>()),
    ];
    bind(bramble, [routes])
}

#[derive(Deserialize, JsonSchema)]
struct Timeline {
    /// The number of spans to skip at the start of the job's timeline.
    #[serde(default)]
    from: usize,
}

fn not_found() -> V1Error {
    ApiError::not_found(message!(
        "jobs.not-found",
        "the job was not found; it may have ended a while ago, or belong to someone else"
    ))
    .into()
}

async fn list(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Json<Vec<Job>> {
    let state = bramble.state();
    Json(bramble.memory().jobs.list(&state, &user))
}

async fn show(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(id): Path<String>,
    Query(Timeline { from }): Query<Timeline>,
) -> Result<Json<Job>, V1Error> {
    let state = bramble.state();
    let job = bramble.memory().jobs.details(&state, &user, &id, from);
    job.map(Json).ok_or_else(not_found)
}

async fn cancel(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(id): Path<String>,
) -> Result<StatusCode, V1Error> {
    let state = bramble.state();
    let is_found = bramble.memory().jobs.cancel(&state, &user, &id);
    is_found.then_some(StatusCode::NO_CONTENT).ok_or_else(not_found)
}

async fn limits(State(bramble): State<Bramble>) -> Json<JobLimits> {
    Json(bramble.state().job_limits())
}

async fn set_limits(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let limits: JobLimits = read_json(&body)?;
    limits.check().map_err(ApiError::bad_request)?;
    bramble
        .change(&user, SettingsAction::SetJobLimits { limits })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
