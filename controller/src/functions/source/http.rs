//! The routes for a function's source code and its versions.

use std::sync::Arc;

use api::{
    FunctionName, ToMessage,
    functions::{source::Source, template_packages::add_template_packages, templates::HANDLER_TEMPLATE},
    message, v1,
};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, Query, State},
    response::{IntoResponse, Response},
};
use cluster::{
    Action, FunctionAction, Refusal,
    access::permissions::Permission::{ChangeFunctions, ViewFunctions},
    views,
};
use http::StatusCode;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::{
    functions::Functions,
    http::{ApiError, Route, SignedIn, Tag, V1Error, get, put, read_json},
    leader::Bramble,
    storage::Storage,
};

pub(crate) fn routes() -> Vec<Route<Functions>> {
    vec![
        get("/api/v1/functions/{namespace}/{name}/source", ViewFunctions, show)
            .doc(Tag::Functions, "Get a function's source code"),
        put(
            "/api/v1/functions/{namespace}/{name}/source",
            ChangeFunctions,
            save,
        )
        .doc(Tag::Functions, "Save a new version of the source code")
        .describe(|op| op.json_body::<v1::NewSource>().returns::<v1::SourceSaved>()),
        get(
            "/api/v1/functions/{namespace}/{name}/source/{version}",
            ViewFunctions,
            version,
        )
        .doc(Tag::Functions, "Get a specific version of the source code"),
        get(
            "/api/v1/functions/{namespace}/{name}/source/{version}/changes",
            ViewFunctions,
            changes,
        )
        .doc(Tag::Functions, "Get the changes made in a version"),
    ]
}

fn no_source(namespace: &str, name: &str) -> ApiError {
    ApiError::not_found(message!(
        "source.function-not-found",
        "there is no function {name}.{namespace} with source code",
        name,
        namespace
    ))
}

fn version_not_found(version: u64) -> ApiError {
    ApiError::not_found(message!(
        "source.version-not-found",
        "version {version} of the source code is not available",
        version
    ))
}

fn full_name(namespace: &str, name: &str) -> Result<FunctionName, ApiError> {
    FunctionName::new(name, namespace).map_err(|_| no_source(namespace, name))
}

async fn show(
    State(bramble): State<Bramble>,
    Path((namespace, name)): Path<(String, String)>,
) -> Result<Json<v1::FunctionSource>, V1Error> {
    let source = views::source(&bramble.state(), &full_name(&namespace, &name)?);
    Ok(source.map(Json).ok_or_else(|| no_source(&namespace, &name))?)
}

async fn version(
    State(bramble): State<Bramble>,
    Path((namespace, name, version)): Path<(String, String, u64)>,
) -> Result<Json<v1::SavedSource>, V1Error> {
    let source = views::source_version(&bramble.state(), &full_name(&namespace, &name)?, version);
    Ok(source.map(Json).ok_or_else(|| version_not_found(version))?)
}

/// The query parameters of the `…/changes` route.
#[derive(Debug, Deserialize, JsonSchema)]
struct Since {
    /// The version to compare with. The default is the previous version.
    since: Option<u64>,
}

/// Returns the diff between a version of the source code and the previous version, or the version given as `since`.
async fn changes(
    State(bramble): State<Bramble>,
    Path((namespace, name, version)): Path<(String, String, u64)>,
    Query(Since { since }): Query<Since>,
) -> Result<String, V1Error> {
    let (state, name) = (bramble.state(), full_name(&namespace, &name)?);
    // Use a blocking thread, because comparing long files is slow on a Pi.
    let changes = tokio::task::spawn_blocking(move || views::source_changes(&state, &name, version, since));
    let changes = changes.await.unwrap_or_default();
    Ok(changes.ok_or_else(|| match since {
        Some(since) => ApiError::not_found(message!(
            "source.versions-not-found",
            "version {version} or {since} of the source code is not available",
            version,
            since
        )),
        None => version_not_found(version),
    })?)
}

/// Saves a new version. Responds with 409 if another version has been saved since the one that was edited.
async fn save(
    State(bramble): State<Bramble>,
    State(storage): State<Storage>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((namespace, name)): Path<(String, String)>,
    body: Bytes,
) -> Result<Response, V1Error> {
    let v1::NewSource { files, based_on } = read_json(&body)?;
    let full = full_name(&namespace, &name)?;
    let source = {
        let state = bramble.state();
        let found = state
            .function(&full)
            .and_then(|function| Some((&function.spec, function.source.as_ref()?.source.runtime)));
        let (spec, runtime) = found.ok_or_else(|| no_source(&namespace, &name))?;
        let mut source = Source { runtime, files };
        if let Some(template) = spec.env.get(HANDLER_TEMPLATE) {
            add_template_packages(&mut source, template);
        }
        source
    };
    source
        .check()
        .map_err(|error| ApiError::bad_request(error.message()))?;
    let action = Action::Function(FunctionAction::ChangeSource {
        name: full.clone(),
        source: Arc::new(source),
        based_on,
    });
    storage.prepare(&user, &action).await?;
    match bramble.try_change(&user, action).await? {
        Ok(revision) => {
            let state = bramble.state();
            let function = state
                .function(&full)
                .ok_or_else(|| no_source(&namespace, &name))?;
            // If nothing changed, the version stays the same.
            let saved = function
                .sources()
                .rev()
                .find(|saved| saved.first_version() <= revision.0);
            let version = saved.map_or(revision.0, |saved| saved.version.min(revision.0));
            let note = views::blocked_note(&state, &bramble.memory(), &full).map(Into::into);
            Ok(Json(v1::SourceSaved { version, note }).into_response())
        }
        Err(refusal) => {
            let Refusal::SourceChanged { version, by, .. } = &refusal else {
                return Err(refusal.into());
            };
            let conflict = v1::SourceConflict {
                error: refusal.message(),
                version: *version,
                by: by.to_string(),
            };
            Ok((StatusCode::CONFLICT, Json(conflict)).into_response())
        }
    }
}
