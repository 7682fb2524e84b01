//! Questions before a deployment, which change nothing: whether it fits, and what a stack file says.

use api::{
    fit::{Fit, FitQuestion, MAX_FUNCTIONS},
    stack::StackListing,
};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{State, rejection::BytesRejection},
};
use tokio::task::spawn_blocking;

use crate::{Controller, access::auth::SignedIn};
use crate::{
    http::{ApiError, V1Error},
    nodes::http::read,
};

pub(crate) use api::stack::MAX_STACK_BYTES;

/// POST `/api/v1/fit`: what would become of deployments.
pub(crate) async fn fit(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<Json<Vec<Fit>>, V1Error> {
    let question: FitQuestion = read(&body)?;
    if question.functions.len() > MAX_FUNCTIONS {
        let words = format!("ask about {MAX_FUNCTIONS} functions at most");
        return Err(ApiError::bad_request(words).into());
    }
    let state = controller.state();
    let memory = controller.sync_server.memory();
    Ok(Json(cluster::placement::fit::fit(
        &state,
        &memory.reports,
        &user,
        &question,
    )))
}

/// POST `/api/v1/stack`: the deployments of a stack file.
pub(crate) async fn stack(body: Result<Bytes, BytesRejection>) -> Result<Json<StackListing>, V1Error> {
    let file = body.map_err(|error| {
        let kib = MAX_STACK_BYTES / 1024;
        let words = format!("the file did not arrive whole: a stack file may have {kib} KiB at most");
        ApiError::with_status(error.status(), words)
    })?;
    let listing = spawn_blocking(move || StackListing::of(&file)).await;
    Ok(Json(
        listing.map_err(|error| ApiError::unavailable(error.to_string()))?,
    ))
}
