//! `/system/functions` and `/system/function/{name}`.

use std::sync::Arc;

use api::{
    FunctionSpec,
    openfaas::{DeleteFunctionRequest, FunctionDeployment, FunctionStatus},
};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, Query, State},
};
use cluster::{
    Action, FunctionAction,
    functions::{secrets::SecretName, source},
    state::command::Expect,
    views,
};
use http::StatusCode;
use schemars::JsonSchema;
use serde::Deserialize;

use super::{NamespaceQuery, existing_name, from_json, namespace, no_such_function};
use crate::http::error::ApiError;
use crate::{Controller, access::auth::SignedIn};

type Asked = Query<NamespaceQuery>;

/// The label by which OpenFaaS recognises functions on Kubernetes. Its value is their name; a status always has it.
const FUNCTION: &str = "faas_function";

fn labelled(mut status: FunctionStatus) -> FunctionStatus {
    status.labels.insert(FUNCTION.to_owned(), status.name.clone());
    status
}

/// GET: every function of a namespace.
pub(crate) async fn list(
    State(controller): State<Controller>,
    Query(query): Asked,
) -> Result<Json<Vec<FunctionStatus>>, ApiError> {
    let namespace = namespace(&controller, "", &query.namespace)?;
    let state = controller.seen_state();
    let memory = controller.sync_server.memory();
    let statuses = views::function_statuses(&state, &memory, namespace);
    Ok(Json(statuses.into_iter().map(labelled).collect()))
}

/// Whether a client asks for what a function uses.
#[derive(Debug, Deserialize, JsonSchema)]
pub(crate) struct UsageQuery {
    /// `1` or `true`: the answer has what the function uses at present.
    #[serde(default)]
    usage: String,
}

/// GET: one function.
pub(crate) async fn status(
    State(controller): State<Controller>,
    Path(name): Path<String>,
    Query(query): Asked,
    Query(UsageQuery { usage }): Query<UsageQuery>,
) -> Result<Json<FunctionStatus>, ApiError> {
    let namespace = namespace(&controller, "", &query.namespace)?;
    let full = existing_name(&name, namespace)?;
    let state = controller.seen_state();
    let memory = controller.sync_server.memory();
    let mut status =
        views::function_status(&state, &memory, &full).ok_or_else(|| no_such_function(&name, namespace))?;
    if matches!(usage.as_str(), "1" | "true") {
        status.usage = views::function_usage(&state, &memory, &full);
    }
    Ok(Json(labelled(status)))
}

/// POST: deploy a new function.
pub(crate) async fn create(
    State(controller): State<Controller>,
    Extension(who): Extension<SignedIn>,
    Query(query): Asked,
    body: Bytes,
) -> Result<StatusCode, ApiError> {
    put(&controller, &who, &query, &body, Expect::Absent).await
}

/// PUT: update an existing function.
pub(crate) async fn update(
    State(controller): State<Controller>,
    Extension(who): Extension<SignedIn>,
    Query(query): Asked,
    body: Bytes,
) -> Result<StatusCode, ApiError> {
    put(&controller, &who, &query, &body, Expect::Present).await
}

async fn put(
    controller: &Controller,
    who: &SignedIn,
    query: &NamespaceQuery,
    body: &[u8],
    expect: Expect,
) -> Result<StatusCode, ApiError> {
    let mut deployment: FunctionDeployment = from_json(body)?;
    if let Some(labels) = &mut deployment.labels {
        // Sent back by clients that have read it in a status, perhaps of another function.
        labels.remove(FUNCTION);
    }
    let namespace = namespace(controller, &deployment.namespace, &query.namespace)?;
    let spec = FunctionSpec::check(&deployment, namespace)
        .map_err(|error| ApiError::bad_request(api::text::with_causes(&error)))?;
    let missing = |secret: &&String| {
        let name = SecretName::new(namespace, secret);
        controller.state().secret(&name).is_none()
    };
    // Upstream reports this as an error in the deployment, which it is.
    if let Some(missing) = spec.secrets.iter().find(missing) {
        return Err(ApiError::bad_request(format!(
            "unable to find secret: {missing}; create it first"
        )));
    }
    controller.refresh_images(&spec.image).await;
    let action = match deployment.source.take().map(Arc::new) {
        Some(source) => {
            let spec = Arc::new(spec);
            Action::Function(FunctionAction::DeploySource { spec, source, expect })
        }
        None if source::is_missing(&controller.state(), &spec) => {
            return Err(ApiError::bad_request(source::needed_by(&spec.image)));
        }
        None => {
            let spec = Arc::new(spec);
            Action::Function(FunctionAction::PutFunction { spec, expect })
        }
    };
    controller.change(&who.user, action).await?;
    Ok(StatusCode::ACCEPTED)
}

/// DELETE: remove a function and its replicas.
pub(crate) async fn remove(
    State(controller): State<Controller>,
    Extension(who): Extension<SignedIn>,
    Query(query): Asked,
    body: Bytes,
) -> Result<StatusCode, ApiError> {
    let request: DeleteFunctionRequest = from_json(&body)?;
    let namespace = namespace(&controller, &request.namespace, &query.namespace)?;
    if request.function_name.is_empty() {
        return Err(ApiError::bad_request("functionName is required"));
    }
    let name = existing_name(&request.function_name, namespace)?;
    controller
        .change(&who.user, FunctionAction::RemoveFunction { name })
        .await?;
    Ok(StatusCode::ACCEPTED)
}
