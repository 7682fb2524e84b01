//! The routes that list a function's versions, and go back to one.

use std::collections::BTreeSet;

use api::{FunctionName, message, v1};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, State},
};
use cluster::{
    access::permissions::{
        Permission::{ChangeFunctions, ViewFunctions},
        allows,
    },
    functions::versions::rollback::{self, Rollback},
    views,
};

use super::{
    Functions,
    openfaas::{existing_name, no_such_function},
};
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, get, post, read_json},
    leader::Bramble,
    storage::Storage,
};

pub(super) fn routes() -> Vec<Route<Functions>> {
    vec![
        get(
            "/api/v1/functions/{namespace}/{name}/versions",
            ViewFunctions,
            list,
        )
        .doc(Tag::Functions, "List a function's versions"),
        post(
            "/api/v1/functions/{namespace}/{name}/rollback",
            ChangeFunctions,
            roll_back,
        )
        .doc(Tag::Functions, "Go back to an earlier version of a function")
        .describe(|op| op.json_body::<v1::NewRollback>()),
    ]
}

async fn list(
    State(bramble): State<Bramble>,
    Path((namespace, name)): Path<(String, String)>,
) -> Result<Json<v1::FunctionVersions>, V1Error> {
    let (state, full_name) = (bramble.displayed_state(), existing_name(&name, &namespace)?);
    let versions = views::versions(&state, &bramble.memory(), &full_name);
    Ok(Json(versions.ok_or_else(|| no_such_function(&name, &namespace))?))
}

/// The status is never 404, which would mean that the function does not exist.
fn plan(bramble: &Bramble, name: &FunctionName, number: u64) -> Result<Rollback, ApiError> {
    let state = bramble.state();
    let planned = rollback::plan(&state, &bramble.memory().reports, name, number);
    planned.map_err(ApiError::conflict)
}

/// Checks that the data files of a rollback can be read, so that a damaged copy never replaces an intact file.
async fn check_files(storage: &Storage, rollback: &Rollback) -> Result<(), ApiError> {
    let Some(files) = &rollback.extras.files else {
        return Ok(());
    };
    for (path, file) in &files.changes.data {
        if let Some(file) = file
            && storage.read_file(&file.sha256).await.is_none()
        {
            return Err(ApiError::conflict(message!(
                "versions.file-lost",
                "no running controller has an intact copy of {path} from that version; plug in all controllers, or choose another version",
                path
            )));
        }
    }
    Ok(())
}

async fn roll_back(
    State(functions): State<Functions>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((namespace, name)): Path<(String, String)>,
    body: Bytes,
) -> Result<Json<v1::RolledBack>, V1Error> {
    let request: v1::NewRollback = read_json(if body.is_empty() { b"{}" } else { &body[..] })?;
    let (bramble, storage) = (&functions.bramble, &functions.storage);
    let (full_name, before) = (existing_name(&name, &namespace)?, bramble.state());
    allows(&before, &user, ChangeFunctions, Some(&namespace))?;
    let function = before.function(&full_name);
    let function = function.ok_or_else(|| no_such_function(&name, &namespace))?;
    bramble.require_current_controllers()?;
    let (latest, restored) = (
        function.number(),
        rollback::choose(function, request.version).map_err(ApiError::conflict)?,
    );
    drop(before);

    // The slow steps run without the locks, so the plan is made again afterwards.
    let first = plan(bramble, &full_name, restored)?;
    check_files(storage, &first).await?;
    storage.prepare(&user, &first.action).await?;
    // A simultaneous deployment could change the access rules that the plan copies.
    let _exclusive = functions.deploying.write().await;
    let before = bramble.state();
    let commit = || async {
        let Rollback {
            action,
            extras,
            notes,
        } = plan(bramble, &full_name, restored)?;
        bramble.try_deploy(&user, action, Some(extras)).await??;
        Ok::<_, ApiError>(notes)
    };
    let mut notes = storage.in_turn(&full_name, commit).await?;
    // Only the first plan knows whether the packages had to be installed again.
    for note in first.notes {
        if !notes.contains(&note) {
            notes.push(note);
        }
    }
    let state = bramble.state();
    let version = state
        .function(&full_name)
        .map_or(latest, |function| function.number());
    if version == latest {
        notes.push(message!(
            "versions.nothing-changed",
            "Nothing has changed, because the function already had everything of version {restored} that can come back.",
            restored
        ));
    }
    let memory = bramble.memory();
    notes.extend(views::deployment_notes(
        &before,
        &state,
        &memory,
        &full_name,
        &BTreeSet::new(),
    ));
    Ok(Json(v1::RolledBack {
        restored,
        version,
        notes,
    }))
}
