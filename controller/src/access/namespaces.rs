//! Shows and changes a namespace's quota, usage, network access and MQTT topic prefixes.
//!
//! Namespaces are created, listed and removed through the OpenFaaS API ([`openfaas`]).

pub(super) mod openfaas;

use api::{ids::is_dns_label, message, queue::topic, v1};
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
        shares::{self, Overview},
        visibility::{Private, may_view_namespace},
    },
    state::command::Expect,
};
use http::StatusCode;

use super::Access;
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, get, put, read_json},
    leader::Bramble,
};

pub(super) fn routes() -> Vec<Route<Access>> {
    vec![
        get("/api/v1/namespaces", ViewFunctions, list)
            .doc(Tag::Namespaces, "List all namespaces with their limits and usage"),
        get("/api/v1/namespaces/{name}", ViewFunctions, show).doc(
            Tag::Namespaces,
            "Get a namespace's limits, usage and network access",
        ),
        put("/api/v1/namespaces/{name}", ChangeNamespaces, change)
            .doc(
                Tag::Namespaces,
                "Update a namespace's limits, protection, network access and MQTT topic prefixes",
            )
            .describe(|op| op.json_body::<v1::ChangeNamespace>()),
    ]
}

/// Returns the settings of the namespace `name`, with the `pupil` field cleared. Otherwise the pupil's drafts would be
/// copied into the Raft log every time the settings are saved.
///
/// # Errors
/// 404 if the namespace does not exist.
pub(crate) fn existing(state: &cluster::State, name: &str) -> Result<Namespace, ApiError> {
    let found = state.namespace(name).map(|found| Namespace {
        pupil: None,
        ..(*found).clone()
    });
    found.ok_or_else(|| {
        ApiError::not_found(message!(
            "access.unknown-namespace",
            "namespace {name} not found",
            name
        ))
    })
}

/// Like [`existing`], but refuses a namespace that is private to someone other than `user`.
fn visible(state: &cluster::State, user: &str, name: &str) -> Result<Namespace, ApiError> {
    if !may_view_namespace(state, user, name) {
        return Err(Private.into());
    }
    existing(state, name)
}

/// Stores a namespace on behalf of `user`.
pub(crate) async fn save(
    bramble: &Bramble,
    user: &str,
    name: String,
    namespace: Namespace,
    expect: Expect,
) -> Result<(), ApiError> {
    if !is_dns_label(&name) {
        return Err(ApiError::bad_request(message!(
            "access.invalid-namespace-name",
            "invalid namespace name `{name}`: use 1 to 63 lowercase letters, digits or `-`, starting and ending \
             with a letter or digit",
            name
        )));
    }
    let action = AccessAction::PutNamespace {
        name,
        namespace,
        expect,
    };
    bramble.change(user, action).await?;
    Ok(())
}

fn view(state: &cluster::State, overview: &Overview, name: String, namespace: Namespace) -> v1::Namespace {
    v1::Namespace {
        quota: namespace.quota.into(),
        used: state.used(&name).into(),
        shares: overview.shares(&name),
        egress: namespace.egress,
        egress_allowed: namespace.egress_allowed,
        auth_required: namespace.auth_required,
        publish_prefixes: namespace.publish_prefixes.into_iter().collect(),
        pupil: cluster::lessons::view::owner(state, &name),
        name,
    }
}

async fn list(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Json<Vec<v1::Namespace>> {
    let state = bramble.state();
    let (all, overview) = (state.namespaces().into_iter(), Overview::of(&state));
    Json(
        all.filter(|(name, _)| may_view_namespace(&state, &user, name))
            .map(|(name, found)| view(&state, &overview, name, (*found).clone()))
            .collect(),
    )
}

async fn show(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
) -> Result<Json<v1::Namespace>, V1Error> {
    let state = bramble.state();
    let found = visible(&state, &user, &name)?;
    Ok(Json(view(&state, &Overview::of(&state), name, found)))
}

async fn change(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let v1::ChangeNamespace {
        quota,
        shares: changed_shares,
        egress,
        egress_allowed,
        publish_prefixes,
        auth_required,
    } = read_json(&body)?;
    let mut before = existing(&bramble.state(), &name)?;
    for (resource, amount) in changed_shares {
        let Some(amount) = amount else {
            before.shares.remove(&resource);
            continue;
        };
        let share = amount.value().map_err(ApiError::bad_request)?;
        shares::check(resource, share).map_err(ApiError::bad_request)?;
        before.shares.insert(resource, share);
    }
    if let Some(prefixes) = publish_prefixes {
        let prefixes = topic::prefixes(prefixes.iter().map(String::as_str));
        before.publish_prefixes = prefixes.map_err(ApiError::bad_request)?;
    }
    let namespace = Namespace {
        quota: quota.map_or(before.quota, Into::into),
        egress: egress.unwrap_or(before.egress),
        egress_allowed: egress_allowed.unwrap_or(before.egress_allowed),
        auth_required: auth_required.unwrap_or(before.auth_required),
        ..before
    };
    let action = AccessAction::ChangeNamespace { name, namespace };
    bramble.change(&user, action).await?;
    Ok(StatusCode::NO_CONTENT)
}
