//! The routes for console runs and their limits.

use api::{
    FunctionName,
    runs::{MAX_REQUEST_BYTES, NewRun, Operation, RunKey, RunLimits, StartedRun},
    streams::CONTENT_TYPE,
};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, Query, State},
    response::Response,
};
use cluster::{
    SettingsAction,
    access::permissions::Permission::{ChangeFunctions, ChangeNamespaces, ViewFunctions},
};
use http::{HeaderMap, StatusCode};
use schemars::JsonSchema;
use serde::Deserialize;

use super::{Runs, checks::answer_run, node_of, not_found, start::no_script};
use crate::http::{ApiError, Route, SignedIn, StreamClient, Tag, V1Error, delete, get, post, put, read_json};

const RUN: &str = "/api/v1/functions/{namespace}/{name}/runs/{id}";
const LIMITS: &str = "/api/v1/run-limits";

pub(super) fn routes() -> Vec<Route<Runs>> {
    vec![
        post(
            "/api/v1/functions/{namespace}/{name}/runs",
            ChangeFunctions,
            start,
        )
        .max_body(MAX_REQUEST_BYTES)
        .doc(Tag::Functions, "Run a script in a console")
        .describe(|op| op.json_body::<NewRun>().status(StatusCode::CREATED)),
        get(RUN, ChangeFunctions, follow)
            .doc(Tag::Functions, "Stream the output of a console run")
            .describe(|op| op.returns_file(CONTENT_TYPE)),
        post(
            "/api/v1/functions/{namespace}/{name}/runs/{id}/input",
            ChangeFunctions,
            input,
        )
        .max_body(MAX_REQUEST_BYTES)
        .doc(Tag::Functions, "Send input to a console run")
        .describe(|op| op.file_body(CONTENT_TYPE).optional_body()),
        delete(RUN, ChangeFunctions, stop).doc(Tag::Functions, "Stop a console run"),
        get(LIMITS, ViewFunctions, limits).doc(Tag::Functions, "Get the limits for console runs"),
        put(LIMITS, ChangeNamespaces, set_limits)
            .doc(Tag::Functions, "Set the limits for console runs")
            .describe(|op| op.json_body::<RunLimits>()),
    ]
}

type RunPath = Path<(String, String, String)>;

/// Returns a run's key. It includes the user, so that nobody can access another user's run.
fn key(SignedIn { user }: SignedIn, Path((namespace, name, id)): RunPath) -> Result<RunKey, ApiError> {
    let function = FunctionName::new(&name, &namespace).map_err(|_| not_found())?;
    Ok(RunKey { id, user, function })
}

async fn start(
    State(runs): State<Runs>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((namespace, name)): Path<(String, String)>,
    body: Bytes,
) -> Result<(StatusCode, Json<StartedRun>), V1Error> {
    let function = FunctionName::new(&name, &namespace).map_err(|_| no_script(&name, &namespace))?;
    let run: NewRun = read_json(&body)?;
    let answer = run
        .answer
        .then(|| answer_run(&runs.bramble.state(), &user, &function))
        .transpose()?;
    let started = runs.start(&user, &function, run, answer.as_ref()).await?;
    Ok((StatusCode::CREATED, Json(started)))
}

#[derive(Deserialize, JsonSchema)]
struct Position {
    /// The number of frames of output that the client already has.
    #[serde(default)]
    from: u64,
}

async fn follow(
    State(runs): State<Runs>,
    Extension(user): Extension<SignedIn>,
    path: RunPath,
    Query(Position { from }): Query<Position>,
    headers: HeaderMap,
) -> Result<Response, V1Error> {
    let key = key(user, path)?;
    let (node, client) = (node_of(&key)?, StreamClient::new(None, &headers, false)?);
    let output = hyper::upgrade::on(runs.relay(key, Operation::Follow { from }, &[]).await?);
    let cancelled = async move {
        tokio::select! {
            () = runs.bramble.closing.cancelled() => {}
            () = runs.auth.until_signed_out(&headers) => {}
            () = runs.until_lost(node) => {}
        }
    };
    Ok(client.connect(output, cancelled).await)
}

#[derive(Deserialize, JsonSchema)]
struct Sequence {
    /// The number of this request, counting from 1. A repeated request is ignored.
    sequence: Option<u64>,
}

async fn input(
    State(runs): State<Runs>,
    Extension(user): Extension<SignedIn>,
    path: RunPath,
    Query(Sequence { sequence }): Query<Sequence>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    runs.relay(key(user, path)?, Operation::Input { sequence }, &body)
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn stop(
    State(runs): State<Runs>,
    Extension(user): Extension<SignedIn>,
    path: RunPath,
) -> Result<StatusCode, V1Error> {
    runs.relay(key(user, path)?, Operation::Stop, &[]).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn limits(State(runs): State<Runs>) -> Json<RunLimits> {
    Json(runs.bramble.state().run_limits())
}

async fn set_limits(
    State(runs): State<Runs>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let limits: RunLimits = read_json(&body)?;
    limits.check().map_err(ApiError::bad_request)?;
    runs.bramble
        .change(&user, SettingsAction::SetRunLimits { limits })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
