//! The OpenFaaS API for namespaces. Clients use both `/system/namespace/` and `/system/namespaces/`.

use api::{functions::openfaas::FunctionNamespace, ids::DEFAULT_NAMESPACE, message};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, State},
};
use cluster::{
    AccessAction,
    access::{
        namespaces::Namespace,
        permissions::Permission::{ChangeNamespaces, ViewFunctions},
        visibility::may_view_namespace,
    },
    state::command::Expect,
};
use http::StatusCode;

use super::{existing, save, visible};
use crate::{
    access::Access,
    http::{ApiError, Route, SignedIn, Tag, delete, get, post, put, read_openfaas_json},
    leader::Bramble,
};

pub(crate) fn routes() -> Vec<Route<Access>> {
    vec![
        get("/system/namespaces", ViewFunctions, list).doc(Tag::Namespaces, "List namespace names"),
        post("/system/namespaces", ChangeNamespaces, create)
            .doc(Tag::Namespaces, "Create a namespace")
            .describe(|op| op.json_body::<FunctionNamespace>().status(StatusCode::CREATED)),
        get("/system/namespaces/{name}", ViewFunctions, show).doc(Tag::Namespaces, "Get a namespace"),
        post("/system/namespaces/{name}", ChangeNamespaces, create_named)
            .doc(Tag::Namespaces, "Create a namespace with this name")
            .describe(|op| op.json_body::<FunctionNamespace>().status(StatusCode::CREATED)),
        put("/system/namespaces/{name}", ChangeNamespaces, update)
            .doc(Tag::Namespaces, "Update a namespace's labels and annotations")
            .describe(|op| op.json_body::<FunctionNamespace>().status(StatusCode::ACCEPTED)),
        delete("/system/namespaces/{name}", ChangeNamespaces, remove)
            .doc(Tag::Namespaces, "Remove a namespace and everything in it")
            .describe(|op| {
                op.json_body::<FunctionNamespace>()
                    .optional_body()
                    .status(StatusCode::ACCEPTED)
            }),
        // The official OpenFaaS clients use the singular path, `/system/namespace/`.
        post("/system/namespace/", ChangeNamespaces, create)
            .doc(Tag::Namespaces, "Create a namespace")
            .describe(|op| op.json_body::<FunctionNamespace>().status(StatusCode::CREATED)),
        get("/system/namespace/{name}", ViewFunctions, show).doc(Tag::Namespaces, "Get a namespace"),
        post("/system/namespace/{name}", ChangeNamespaces, create_named)
            .doc(Tag::Namespaces, "Create a namespace with this name")
            .describe(|op| op.json_body::<FunctionNamespace>().status(StatusCode::CREATED)),
        put("/system/namespace/{name}", ChangeNamespaces, update)
            .doc(Tag::Namespaces, "Update a namespace's labels and annotations")
            .describe(|op| op.json_body::<FunctionNamespace>().status(StatusCode::ACCEPTED)),
        delete("/system/namespace/{name}", ChangeNamespaces, remove)
            .doc(Tag::Namespaces, "Remove a namespace and everything in it")
            .describe(|op| {
                op.json_body::<FunctionNamespace>()
                    .optional_body()
                    .status(StatusCode::ACCEPTED)
            }),
    ]
}

/// Lists the default namespace first, because clients preselect the first entry.
async fn list(State(bramble): State<Bramble>, Extension(caller): Extension<SignedIn>) -> Json<Vec<String>> {
    let state = bramble.state();
    let mut names: Vec<_> = state.namespaces().into_keys().collect();
    names.retain(|name| may_view_namespace(&state, &caller.user, name));
    names.sort_by_key(|name| name != DEFAULT_NAMESPACE);
    Json(names)
}

async fn show(
    State(bramble): State<Bramble>,
    Extension(caller): Extension<SignedIn>,
    Path(name): Path<String>,
) -> Result<Json<FunctionNamespace>, ApiError> {
    let found = visible(&bramble.state(), &caller.user, &name)?;
    let namespace = FunctionNamespace {
        name,
        annotations: found.annotations,
        labels: found.labels,
    };
    Ok(Json(namespace.marked()))
}

/// Parses the namespace in a request. Its name may be in the path, the body or both.
fn parse_request(in_path: &str, body: &[u8]) -> Result<FunctionNamespace, ApiError> {
    let mut request: FunctionNamespace = if body.is_empty() {
        FunctionNamespace::default()
    } else {
        read_openfaas_json(body)?
    };
    if request.name.is_empty() {
        in_path.clone_into(&mut request.name);
    }
    if request.name.is_empty() {
        return Err(ApiError::bad_request(message!(
            "access.namespace-name-missing",
            "the namespace name is missing"
        )));
    }
    if !in_path.is_empty() && request.name != in_path {
        return Err(ApiError::bad_request(message!(
            "access.namespace-mismatch",
            "the namespace in the body ({in_body}) does not match the one in the path ({in_path})",
            in_body = request.name,
            in_path
        )));
    }
    Ok(request)
}

/// Creates the namespace named in the body. Responds with 409 if it exists.
async fn create(
    bramble: State<Bramble>,
    caller: Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, ApiError> {
    create_named(bramble, caller, Path(String::new()), body).await
}

async fn create_named(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<StatusCode, ApiError> {
    let request = parse_request(&name, &body)?;
    let namespace = Namespace {
        labels: request.labels,
        annotations: request.annotations,
        ..Namespace::default()
    };
    save(&bramble, &user, request.name, namespace, Expect::Absent).await?;
    Ok(StatusCode::CREATED)
}

async fn update(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<StatusCode, ApiError> {
    let request = parse_request(&name, &body)?;
    let namespace = Namespace {
        labels: request.labels,
        annotations: request.annotations,
        ..existing(&bramble.state(), &name)?
    };
    save(&bramble, &user, name, namespace, Expect::Present).await?;
    Ok(StatusCode::ACCEPTED)
}

async fn remove(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<StatusCode, ApiError> {
    let FunctionNamespace { name, .. } = parse_request(&name, &body)?;
    bramble
        .change(&user, AccessAction::RemoveNamespace { name })
        .await?;
    Ok(StatusCode::ACCEPTED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namespace_names_in_the_path_and_body_must_not_conflict() {
        let name = |path: &str, body: &str| parse_request(path, body.as_bytes()).map(|request| request.name);
        for (path, body) in [
            ("lab", ""),
            ("lab", r#"{"labels":{"openfaas":"1"}}"#),
            ("", r#"{"name":"lab"}"#),
            ("lab", r#"{"Name":"lab"}"#),
        ] {
            assert_eq!(name(path, body).unwrap(), "lab", "{path} {body}");
        }
        for (path, body, expected) in [
            ("", "", "name is missing"),
            ("lab", r#"{"name":"other"}"#, "does not match"),
            ("lab", "{", "unmarshal"),
        ] {
            let (_, message) = name(path, body).unwrap_err().into_parts();
            assert!(message.contains(expected), "{message}");
        }
    }
}
