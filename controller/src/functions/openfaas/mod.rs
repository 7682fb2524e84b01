//! The OpenFaaS API for functions, secrets and logs. docs/reference/openfaas.md lists the differences from OpenFaaS.

mod error_output;
pub(crate) mod functions;
pub(crate) mod info;
mod log_collector;
mod log_order;
pub(crate) mod logs;
pub(crate) mod secrets;

use api::{FunctionName, ids::DEFAULT_NAMESPACE, message};
use cluster::access::{
    permissions::{Permission::ChangeFunctions, allows},
    visibility::{Private, may_view_namespace},
};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::{http::ApiError, leader::Bramble};

/// The query parameter that names a namespace.
#[derive(Debug, Default, Deserialize, JsonSchema)]
pub(crate) struct NamespaceQuery {
    /// The namespace. The default is `openfaas-fn`.
    #[serde(default)]
    pub(crate) namespace: String,
}

/// Returns the namespace that a request reads, which must exist and be visible to `user`.
pub(crate) fn viewed_namespace<'a>(
    bramble: &Bramble,
    user: &str,
    in_query: &'a str,
) -> Result<&'a str, ApiError> {
    let namespace = if in_query.is_empty() {
        DEFAULT_NAMESPACE
    } else {
        in_query
    };
    if !may_view_namespace(&bramble.state(), user, namespace) {
        return Err(Private.into());
    }
    existing_namespace(bramble, namespace)
}

/// Returns the namespace that a request changes, which must exist. Clients may send it in the body, in the query, in both
/// or in neither. A user who may not change it is refused before any other error can reveal its contents.
pub(crate) fn namespace<'a>(
    bramble: &Bramble,
    user: &str,
    in_body: &'a str,
    in_query: &'a str,
) -> Result<&'a str, ApiError> {
    let namespace = match (in_body, in_query) {
        ("", "") => DEFAULT_NAMESPACE,
        ("", query) => query,
        (body, "") => body,
        (body, query) if body == query => body,
        (body, query) => {
            return Err(ApiError::bad_request(message!(
                "functions.namespace-ambiguous",
                "the body specifies the namespace {body}, but the query specifies {query}: remove one, or make them match",
                body,
                query
            )));
        }
    };
    allows(&bramble.state(), user, ChangeFunctions, Some(namespace))?;
    existing_namespace(bramble, namespace)
}

fn existing_namespace<'a>(bramble: &Bramble, namespace: &'a str) -> Result<&'a str, ApiError> {
    if bramble.state().namespace(namespace).is_none() {
        return Err(ApiError::bad_request(message!(
            "functions.namespace-unknown",
            "there is no namespace {namespace}: an admin can create it",
            namespace
        )));
    }
    Ok(namespace)
}

/// Parses a name that should refer to an existing function. An invalid name gives the same 404 error as an unknown
/// function.
pub(crate) fn existing_name(name: &str, namespace: &str) -> Result<FunctionName, ApiError> {
    FunctionName::new(name, namespace).map_err(|_| no_such_function(name, namespace))
}

/// Returns the 404 error for a function that does not exist.
pub(super) fn no_such_function(name: &str, namespace: &str) -> ApiError {
    ApiError::not_found(message!(
        "functions.not-found",
        "function {name} not found",
        name = format!("{name}.{namespace}")
    ))
}
