//! The OpenFaaS API for deploying, listing and removing functions.

use std::{collections::BTreeSet, sync::Arc};

use api::{
    FunctionName, FunctionSpec, Message, ToMessage,
    functions::{
        openfaas::{DeleteFunctionRequest, FunctionDeployment, FunctionStatus},
        source::Source,
        spec::SpecError,
        template_packages::add_template_packages,
        templates::HANDLER_TEMPLATE,
    },
    ids::DEFAULT_NAMESPACE,
    message,
    protection::StrayRule,
    v1,
};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, Query, State},
    response::{IntoResponse, Response},
};
use cluster::{
    Action, FunctionAction, ProtectionAction,
    access::{
        permissions::Permission::{ChangeFunctions, ViewFunctions},
        visibility::{Audience, Private, may_view_function},
    },
    functions::{secrets::SecretName, source},
    state::command::Expect,
    views,
};
use http::StatusCode;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::{RwLockReadGuard, RwLockWriteGuard};

use super::{NamespaceQuery, existing_name, namespace, no_such_function, viewed_namespace};
use crate::{
    functions::{Functions, images::fresh::refresh_images},
    http::{Allow, ApiError, Route, SignedIn, Tag, delete, get, post, put, read_openfaas_json},
    leader::Bramble,
};

type NamespaceParam = Query<NamespaceQuery>;

/// The label by which OpenFaaS recognises functions on Kubernetes. Every function status response includes this label,
/// with the function's name as its value.
const FUNCTION_LABEL: &str = "faas_function";

pub(crate) fn routes() -> Vec<Route<Functions>> {
    vec![
        // OpenFaaS clients use this route to test a password, so users with the invoker role get an empty list instead
        // of an error.
        get("/system/functions", Allow::OrEmpty(ViewFunctions), list)
            .doc(Tag::Functions, "List the functions in a namespace"),
        post("/system/functions", ChangeFunctions, create)
            .doc(Tag::Functions, "Deploy a function")
            .describe(|op| {
                op.json_body::<FunctionDeployment>()
                    .returns_nothing()
                    .status(StatusCode::ACCEPTED)
            }),
        put("/system/functions", ChangeFunctions, update)
            .doc(Tag::Functions, "Update a function")
            .describe(|op| {
                op.json_body::<FunctionDeployment>()
                    .returns_nothing()
                    .status(StatusCode::ACCEPTED)
            }),
        delete("/system/functions", ChangeFunctions, remove)
            .doc(Tag::Functions, "Remove a function")
            .describe(|op| {
                op.json_body::<DeleteFunctionRequest>()
                    .status(StatusCode::ACCEPTED)
            }),
        get("/system/function/{name}", ViewFunctions, status).doc(Tag::Functions, "Get a function's status"),
    ]
}

fn labelled(mut status: FunctionStatus) -> FunctionStatus {
    status
        .labels
        .insert(FUNCTION_LABEL.to_owned(), status.name.clone());
    status
}

async fn list(
    State(bramble): State<Bramble>,
    Extension(signed_in): Extension<SignedIn>,
    Query(query): NamespaceParam,
) -> Result<Json<Vec<FunctionStatus>>, ApiError> {
    let user = &signed_in.user;
    // Every user may learn the names in the default namespace.
    let namespace = match query.namespace.as_str() {
        "" | DEFAULT_NAMESPACE => DEFAULT_NAMESPACE,
        other => viewed_namespace(&bramble, user, other)?,
    };
    let state = bramble.displayed_state();
    let visible = |status: FunctionStatus| {
        let name = FunctionName::new(&status.name, namespace).ok()?;
        if may_view_function(&state, user, &name) {
            return Some(status);
        }
        Audience::of_name(&state, &name)?
            .includes(&state, user)
            .then(|| FunctionStatus {
                name: status.name,
                namespace: status.namespace,
                ..FunctionStatus::default()
            })
    };
    let statuses = views::function_statuses(&state, &bramble.memory(), namespace);
    Ok(Json(
        statuses.into_iter().filter_map(visible).map(labelled).collect(),
    ))
}

/// The query parameter that requests a function's resource usage.
#[derive(Debug, Deserialize, JsonSchema)]
struct UsageQuery {
    /// Set to `1` or `true` to include the function's current resource usage.
    #[serde(default)]
    usage: String,
}

async fn status(
    State(bramble): State<Bramble>,
    Extension(signed_in): Extension<SignedIn>,
    Path(name): Path<String>,
    Query(query): NamespaceParam,
    Query(UsageQuery { usage }): Query<UsageQuery>,
) -> Result<Json<FunctionStatus>, ApiError> {
    let namespace = viewed_namespace(&bramble, &signed_in.user, &query.namespace)?;
    let full_name = existing_name(&name, namespace)?;
    let state = bramble.displayed_state();
    if !may_view_function(&state, &signed_in.user, &full_name) {
        return Err(Private.into());
    }
    let memory = bramble.memory();
    let mut status = views::function_status(&state, &memory, &full_name)
        .ok_or_else(|| no_such_function(&name, namespace))?;
    if matches!(usage.as_str(), "1" | "true") {
        status.usage = views::function_usage(&state, &memory, &full_name);
    }
    Ok(Json(labelled(status)))
}

async fn create(
    State(functions): State<Functions>,
    Extension(signed_in): Extension<SignedIn>,
    Query(query): NamespaceParam,
    body: Bytes,
) -> Result<Response, ApiError> {
    save(&functions, &signed_in, &query, &body, Expect::Absent).await
}

async fn update(
    State(functions): State<Functions>,
    Extension(signed_in): Extension<SignedIn>,
    Query(query): NamespaceParam,
    body: Bytes,
) -> Result<Response, ApiError> {
    save(&functions, &signed_in, &query, &body, Expect::Present).await
}

async fn save(
    functions: &Functions,
    signed_in: &SignedIn,
    query: &NamespaceQuery,
    body: &[u8],
    expect: Expect,
) -> Result<Response, ApiError> {
    let (bramble, user) = (&functions.bramble, &signed_in.user);
    let (mut spec, source) = read_deployment(bramble, user, &query.namespace, body)?;
    refresh_images(bramble, &functions.bulk, &[&spec.image]).await?;
    let action = deploy_action(spec.clone(), source.clone(), expect);
    functions.storage.prepare(user, &action).await?;
    let turn = Turn::take(functions, &mut spec).await;
    bramble.change(user, deploy_action(spec, source, expect)).await?;
    let deployed = turn.finish(bramble, user).await;
    Ok(if deployed.notes.is_empty() {
        StatusCode::ACCEPTED.into_response()
    } else {
        (StatusCode::ACCEPTED, Json(deployed)).into_response()
    })
}

/// Reads and validates a deployment by `user`. `in_query` is the namespace that the address names, if any.
pub(in crate::functions) fn read_deployment(
    bramble: &Bramble,
    user: &str,
    in_query: &str,
    body: &[u8],
) -> Result<(FunctionSpec, Option<Arc<Source>>), ApiError> {
    let mut deployment: FunctionDeployment = read_openfaas_json(body)?;
    check_ignored_fields(&read_openfaas_json(body)?)?;
    if let Some(labels) = &mut deployment.labels {
        // Drop this generated label. Clients copy it from a status response, so it may even name a different function.
        labels.remove(FUNCTION_LABEL);
    }
    let template = deployment
        .env_vars
        .as_ref()
        .and_then(|variables| variables.get(HANDLER_TEMPLATE));
    if let (Some(source), Some(template)) = (&mut deployment.source, template) {
        add_template_packages(source, template);
    }
    let namespace = namespace(bramble, user, &deployment.namespace, in_query)?;
    let spec = check_deployment(bramble, &deployment, namespace, None)?;
    Ok((spec, deployment.source.map(Arc::new)))
}

/// Returns the action that deploys `spec`.
pub(in crate::functions) fn deploy_action(
    spec: FunctionSpec,
    source: Option<Arc<Source>>,
    expect: Expect,
) -> Action {
    let spec = Arc::new(spec);
    Action::Function(match source {
        Some(source) => FunctionAction::DeploySource { spec, source, expect },
        None => FunctionAction::PutFunction { spec, expect },
    })
}

/// A deployment's turn to change a function, during which its access rules stay as they are.
pub(in crate::functions) struct Turn<'a> {
    _alone: Option<RwLockWriteGuard<'a, ()>>,
    _shared: Option<RwLockReadGuard<'a, ()>>,
    before: Arc<cluster::State>,
    name: FunctionName,
    /// The keys of the rules that the deployment left out.
    kept: BTreeSet<String>,
}

impl<'a> Turn<'a> {
    /// Waits for the turn of `spec`, and adds the rules that it leaves out.
    pub(in crate::functions) async fn take(functions: &'a Functions, spec: &mut FunctionSpec) -> Self {
        // A deployment that sets rules runs alone, so that a simultaneous one cannot overlook them.
        let (alone, shared) = if spec.has_rules() {
            (Some(functions.deploying.write().await), None)
        } else {
            (None, Some(functions.deploying.read().await))
        };
        let before = functions.bramble.state();
        Self {
            _alone: alone,
            _shared: shared,
            kept: before.keep_rules(spec),
            name: spec.name.clone(),
            before,
        }
    }

    /// Ends the turn after the deployment has succeeded, and returns the notes on it.
    pub(in crate::functions) async fn finish(self, bramble: &Bramble, user: &str) -> v1::Deployed {
        let (name, kept) = (self.name, self.kept);
        let deployed = report(bramble, &self.before, &name, &kept);
        if !kept.is_empty() && bramble.controllers_are_current() {
            // The deployment has succeeded, even if its note cannot be stored.
            let note = ProtectionAction::NoteKeptRules { name, kept };
            _ = bramble.change(user, note).await;
        }
        deployed
    }
}

/// Refuses an access rule in a part of the request that a deployment ignores.
fn check_ignored_fields(request: &Value) -> Result<(), ApiError> {
    let is_read = |key: &str| {
        ["annotations", "labels", "envVars", "source"]
            .iter()
            .any(|field| field.eq_ignore_ascii_case(key))
    };
    let fields = request.as_object().into_iter().flatten();
    let stray = fields
        .filter(|(key, _)| !is_read(key))
        .find_map(|(key, value)| StrayRule::in_entry("", key, value));
    stray.map_or(Ok(()), |rule| {
        Err(invalid_deployment(&SpecError::StrayRule(Box::new(rule))))
    })
}

/// Returns the notes on the deployment of `name` that followed the state `before`, and left out the rules in `kept`.
pub(in crate::functions) fn report(
    bramble: &Bramble,
    before: &cluster::State,
    name: &FunctionName,
    kept: &BTreeSet<String>,
) -> v1::Deployed {
    let notes = views::deployment_notes(before, &bramble.state(), &bramble.memory(), name, kept);
    v1::Deployed { notes }
}

/// Validates a deployment, checks that its secrets and source code exist, and refreshes the nodes' image lists.
/// `edited` is the spec that a patch was applied to.
pub(in crate::functions) async fn validate(
    functions: &Functions,
    deployment: &FunctionDeployment,
    namespace: &str,
    edited: Option<&FunctionSpec>,
) -> Result<FunctionSpec, ApiError> {
    let spec = check_deployment(&functions.bramble, deployment, namespace, edited)?;
    refresh_images(&functions.bramble, &functions.bulk, &[&spec.image]).await?;
    Ok(spec)
}

fn check_deployment(
    bramble: &Bramble,
    deployment: &FunctionDeployment,
    namespace: &str,
    edited: Option<&FunctionSpec>,
) -> Result<FunctionSpec, ApiError> {
    let spec = FunctionSpec::check(deployment, namespace).map_err(|error| invalid_deployment(&error))?;
    spec.check_stray_rules(edited)
        .and_then(|()| spec.check_process(edited))
        .map_err(|error| invalid_deployment(&error))?;
    let missing = |secret: &&String| {
        let name = SecretName::new(namespace, secret);
        bramble.state().secret(&name).is_none()
    };
    // A missing secret makes the deployment invalid (400), as it does in OpenFaaS.
    if let Some(missing) = spec.secrets.iter().find(missing) {
        return Err(ApiError::bad_request(message!(
            "secrets.missing-for-deployment",
            "unable to find secret: {missing}; create it first",
            missing
        )));
    }
    if deployment.source.is_none() && source::is_missing(&bramble.state(), &spec) {
        return Err(ApiError::bad_request(source::missing_source_error(&spec.image)));
    }
    Ok(spec)
}

fn invalid_deployment(error: &SpecError) -> ApiError {
    ApiError::bad_request(match error {
        // The main message copies the OpenFaaS wording, which does not say why the name is invalid, so append the
        // reason.
        SpecError::Name(cause) => Message::join(": ", [error.message(), cause.message()]),
        _ => error.message(),
    })
}

async fn remove(
    State(Functions {
        bramble, deploying, ..
    }): State<Functions>,
    Extension(signed_in): Extension<SignedIn>,
    Query(query): NamespaceParam,
    body: Bytes,
) -> Result<StatusCode, ApiError> {
    let request: DeleteFunctionRequest = read_openfaas_json(&body)?;
    let namespace = namespace(&bramble, &signed_in.user, &request.namespace, &query.namespace)?;
    if request.function_name.is_empty() {
        return Err(ApiError::bad_request(message!(
            "functions.name-required",
            "functionName is required"
        )));
    }
    let name = existing_name(&request.function_name, namespace)?;
    // Wait for a patch that may be protecting the function.
    let _shared = deploying.read().await;
    bramble
        .change(&signed_in.user, FunctionAction::RemoveFunction { name })
        .await?;
    Ok(StatusCode::ACCEPTED)
}
