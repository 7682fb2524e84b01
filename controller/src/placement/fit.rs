//! Read-only checks before a deployment: whether it fits, and which functions a stack file defines.

use api::{
    functions::{
        fit::{Fit, FitQuestion, MAX_FUNCTIONS},
        stack::{MAX_STACK_BYTES, StackListing},
    },
    message,
};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{State, rejection::BytesRejection},
};
use cluster::access::permissions::Permission::ChangeFunctions;
use tokio::task::spawn_blocking;

use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, post, read_json},
    leader::Bramble,
};

pub(super) fn routes() -> Vec<Route<Bramble>> {
    vec![
        post("/api/v1/fit", ChangeFunctions, fit)
            .doc(
                Tag::Functions,
                "Check whether deployments would fit, and on which nodes, without deploying them",
            )
            .describe(|op| op.json_body::<FitQuestion>()),
        post("/api/v1/stack", ChangeFunctions, stack)
            .max_body(MAX_STACK_BYTES)
            .doc(
                Tag::Functions,
                "List the deployments in a stack file without deploying them",
            )
            .describe(|op| op.file_body("application/yaml")),
    ]
}

async fn fit(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<Json<Vec<Fit>>, V1Error> {
    let request: FitQuestion = read_json(&body)?;
    if request.functions.len() > MAX_FUNCTIONS {
        let message = message!(
            "placement.too-many-to-check",
            "too many functions: at most {limit} can be checked at once",
            limit = MAX_FUNCTIONS
        );
        return Err(ApiError::bad_request(message).into());
    }
    let state = bramble.state();
    let memory = bramble.memory();
    Ok(Json(cluster::placement::fit::fit(
        &state,
        &memory.reports,
        &user,
        &request,
    )))
}

async fn stack(body: Result<Bytes, BytesRejection>) -> Result<Json<StackListing>, V1Error> {
    let file = body.map_err(|error| {
        let kib = MAX_STACK_BYTES / 1024;
        let message = message!(
            "placement.stack-upload-failed",
            "the stack file is incomplete or larger than {kib} KiB",
            kib
        );
        ApiError::with_status(error.status(), message)
    })?;
    let listing = spawn_blocking(move || StackListing::parse(&file)).await;
    Ok(Json(
        listing.map_err(|error| ApiError::unavailable(error.to_string()))?,
    ))
}
