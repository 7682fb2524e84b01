//! `/system/namespaces` and `/system/namespace/{name}`. Clients write both words before a name.

use api::{ids::DEFAULT_NAMESPACE, openfaas::FunctionNamespace};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, State},
};
use cluster::{AccessAction, access::namespaces::Namespace, state::command::Expect};
use http::StatusCode;

use super::super::namespaces::{existing, put};
use crate::{Controller, access::auth::SignedIn};
use crate::{functions::openfaas::from_json, http::error::ApiError};

/// GET: the names. The first one is the default, which clients show first.
pub(crate) async fn list(State(controller): State<Controller>) -> Json<Vec<String>> {
    let mut names: Vec<_> = controller.state().namespaces().into_keys().collect();
    names.sort_by_key(|name| name != DEFAULT_NAMESPACE);
    Json(names)
}

/// GET: one namespace.
pub(crate) async fn show(
    State(controller): State<Controller>,
    Path(name): Path<String>,
) -> Result<Json<FunctionNamespace>, ApiError> {
    let found = existing(&controller.state(), &name)?;
    let namespace = FunctionNamespace {
        name,
        annotations: found.annotations,
        labels: found.labels,
    };
    Ok(Json(namespace.marked()))
}

/// The namespace that a request is about. Its name may be in the path, in the body, or in both.
fn read(in_path: &str, body: &[u8]) -> Result<FunctionNamespace, ApiError> {
    let mut sent: FunctionNamespace = match body.is_empty() {
        true => FunctionNamespace::default(),
        false => from_json(body)?,
    };
    if sent.name.is_empty() {
        in_path.clone_into(&mut sent.name);
    }
    if sent.name.is_empty() {
        return Err(ApiError::bad_request("the namespace's name is missing"));
    }
    if !in_path.is_empty() && sent.name != in_path {
        return Err(ApiError::bad_request(format!(
            "the body names the namespace {}, the path {in_path}: name it once, or the same twice",
            sent.name
        )));
    }
    Ok(sent)
}

/// POST without a name in the path: creates a namespace; 409 if the name exists.
pub(crate) async fn create(
    controller: State<Controller>,
    who: Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, ApiError> {
    create_named(controller, who, Path(String::new()), body).await
}

/// POST: the same.
pub(crate) async fn create_named(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<StatusCode, ApiError> {
    let sent = read(&name, &body)?;
    let namespace = Namespace {
        labels: sent.labels,
        annotations: sent.annotations,
        ..Namespace::default()
    };
    put(&controller, &user, sent.name, namespace, Expect::Absent).await?;
    Ok(StatusCode::CREATED)
}

/// PUT: replaces labels and annotations.
pub(crate) async fn update(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<StatusCode, ApiError> {
    let sent = read(&name, &body)?;
    let namespace = Namespace {
        labels: sent.labels,
        annotations: sent.annotations,
        ..existing(&controller.state(), &name)?
    };
    put(&controller, &user, name, namespace, Expect::Present).await?;
    Ok(StatusCode::ACCEPTED)
}

/// DELETE: removes a namespace with its functions and secrets.
pub(crate) async fn remove(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<StatusCode, ApiError> {
    let FunctionNamespace { name, .. } = read(&name, &body)?;
    controller
        .change(&user, AccessAction::RemoveNamespace { name })
        .await?;
    Ok(StatusCode::ACCEPTED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_is_named_in_the_path_or_in_the_body_and_never_twice_differently() {
        let name = |path: &str, body: &str| read(path, body.as_bytes()).map(|sent| sent.name);
        for (path, body) in [
            ("lab", ""),
            ("lab", r#"{"labels":{"openfaas":"1"}}"#),
            ("", r#"{"name":"lab"}"#),
            ("lab", r#"{"Name":"lab"}"#),
        ] {
            assert_eq!(name(path, body).unwrap(), "lab", "{path} {body}");
        }
        for (path, body, words) in [
            ("", "", "name is missing"),
            ("lab", r#"{"name":"other"}"#, "name it once"),
            ("lab", "{", "unmarshal"),
        ] {
            let (_, refused) = name(path, body).unwrap_err().into_parts();
            assert!(refused.contains(words), "{refused}");
        }
    }
}
