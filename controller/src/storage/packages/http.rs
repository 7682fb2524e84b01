//! The routes for wheels and the package index.

use std::{collections::BTreeSet, sync::Arc};

use api::{
    ids::DEFAULT_NAMESPACE,
    message,
    packages::{MAX_WHEEL_BYTES, wheel_name},
    v1,
};
use axum::{
    Extension, Json,
    body::{Body, Bytes},
    extract::{Path, State},
};
use cluster::{
    PackageAction,
    access::permissions::{
        self,
        Permission::{ChangeFunctions, ChangeNodes, ViewFunctions},
    },
    access::visibility::{is_limited, may_view_listed},
    packages::{self, Wheel},
};
use http::StatusCode;

use super::index;
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, delete, get, put, read_json},
    leader::{Bramble, Vault},
    storage::{Storage, store},
};

pub(in crate::storage) fn routes() -> Vec<Route<Storage>> {
    vec![
        get("/api/v1/packages/wheels", ViewFunctions, list)
            .doc(Tag::Functions, "List the stored Python wheels"),
        put("/api/v1/packages/wheels/{file}", ChangeFunctions, upload)
            .doc(Tag::Functions, "Upload a Python wheel for offline use")
            .describe(|op| op.file_body("application/octet-stream")),
        delete("/api/v1/packages/wheels/{file}", ChangeFunctions, remove)
            .doc(Tag::Functions, "Remove a Python wheel that no function uses"),
        get("/api/v1/packages/index", ChangeNodes, show_index)
            .doc(Tag::Settings, "Get the Python package indexes"),
        put("/api/v1/packages/index", ChangeNodes, change_index)
            .doc(Tag::Settings, "Set the Python package indexes")
            .describe(|op| op.json_body::<v1::NewPackageIndex>()),
    ]
}

async fn list(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Json<Vec<v1::Wheel>> {
    let state = bramble.state();
    let mut wheels = packages::list(&state);
    for wheel in &mut wheels {
        wheel.used_by.retain(|name| may_view_listed(&state, &user, name));
    }
    wheels.retain(|wheel| !wheel.used_by.is_empty() || !is_limited(&state, &user));
    Json(wheels)
}

async fn upload(
    State(storage): State<Storage>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(file): Path<String>,
    body: Body,
) -> Result<StatusCode, V1Error> {
    // Wheels are shared by all namespaces, so a user who is restricted to certain namespaces may not change wheels.
    permissions::allows(&storage.bramble.state(), &user, ChangeFunctions, None)?;
    wheel_name(&file).map_err(ApiError::bad_request)?;
    let _permit = storage.reserve_slot(DEFAULT_NAMESPACE)?;
    let mut incoming = storage.store.begin().await?;
    if !incoming.add_all(body.into_data_stream(), MAX_WHEEL_BYTES).await? {
        return Err(ApiError::with_status(StatusCode::PAYLOAD_TOO_LARGE, store::too_large(&file)).into());
    }
    let sha256 = incoming.sha256();
    // Hold the mutex that guards pip, so that pip cannot download a wheel with the same name meanwhile, and only one
    // Python process runs.
    let _turn = storage.resolving.lock().await;
    let stored = storage.bramble.state().packages().wheels.clone();
    let clash = stored
        .iter()
        .find(|(other, wheel)| (**other == sha256) != (wheel.file == file));
    if let Some((_, other)) = clash {
        return Err(ApiError::conflict(message!(
            "packages.wheel-exists",
            "this upload conflicts with the stored wheel {file}; remove that wheel first, or upload a new version",
            file = other.file
        ))
        .into());
    }
    let wheel = Wheel {
        unpacked_bytes: store::check(&incoming.path, &file).await?,
        file,
        bytes: incoming.bytes,
        downloaded_for: None,
    };
    let action = PackageAction::PutWheel {
        sha256,
        wheel: Arc::new(wheel),
        evict: BTreeSet::new(),
    };
    // Check the storage limits first, so that a wheel that exceeds them is not copied to any card.
    storage.fit_to_limits(action.clone())?;
    storage.store_file(incoming).await?;
    storage.admit(Some(&user), action).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn remove(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(file): Path<String>,
) -> Result<StatusCode, V1Error> {
    let state = bramble.state();
    permissions::allows(&state, &user, ChangeFunctions, None)?;
    if !state.packages().wheels.values().any(|wheel| wheel.file == file) {
        let file = format!("{file:.200}");
        let reason = message!("packages.wheel-not-found", "there is no wheel named {file}", file);
        return Err(ApiError::not_found(reason).into());
    }
    state.check_wheel_unused(&file).map_err(ApiError::conflict)?;
    drop(state);
    bramble.change(&user, PackageAction::RemoveWheel { file }).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn show_index(State(bramble): State<Bramble>) -> Json<v1::PackageIndex> {
    let state = bramble.state();
    let configured = state.packages().index.as_ref();
    let pythons = state
        .nodes()
        .values()
        .filter_map(|node| node.facts.python.as_ref());
    let pythons = pythons.map(|python| v1::Python {
        version: python.version.clone(),
        machine: python.machine.clone(),
    });
    Json(v1::PackageIndex {
        urls: configured.map_or_else(|| index::defaults(&state), |index| index.shown.clone()),
        default: configured.is_none(),
        pythons: pythons.collect::<BTreeSet<_>>().into_iter().collect(),
    })
}

async fn change_index(
    State(bramble): State<Bramble>,
    State(vault): State<Vault>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    // Replace the parser's error. If `urls` is a string instead of a list, that error would quote the address,
    // including any password.
    let v1::NewPackageIndex { urls } = read_json(&body).map_err(|_| {
        ApiError::bad_request(message!(
            "packages.index-body-invalid",
            "invalid request body: send an object whose field `urls` is a list of addresses"
        ))
    })?;
    let urls = urls
        .as_deref()
        .map(index::validate_urls)
        .transpose()
        .map_err(ApiError::bad_request)?;
    let index = urls
        .map(|urls| index::seal_index(&vault, &bramble.state(), &urls))
        .transpose()?;
    bramble
        .change(&user, PackageAction::SetPackageIndex { index })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
