//! Sends data files to the nodes that run their function, and stores the files that console runs write.

use api::{
    FunctionName, Message, NodeId,
    encoding::versioned::{decode, encode},
    functions::source::{
        DataFile, DataFiles, KeptFiles, MAX_DATA_BYTES, MAX_DATA_FILES, RunFiles, too_much_data,
    },
    message,
};
use axum::body::Body;
use cluster::{
    EarlierFilesAction, Refusal, State, access::permissions::Denied, functions::source::grants::granted_data,
    tasks::check_files::to_reset,
};
use http::StatusCode;
use tokio::{task::spawn_blocking, time::timeout};

use super::check_access;
use crate::{
    http::{ApiError, NodeRequest},
    storage::{Storage, copies::streamed, store::IDLE_TIMEOUT},
};

/// The size limit for a request with written files, which are in Base64.
pub(super) const MAX_REQUEST_BYTES: usize = MAX_DATA_BYTES / 2 * 3;

/// Sends a data file, if it belongs to a function that the calling node has to run, or to that function's checks.
pub(in crate::storage) async fn serve(storage: Storage, request: NodeRequest) -> Result<Body, StatusCode> {
    let (from, path) = (request.from, request.rest);
    let (function, sha256) = path.split_once('/').ok_or(StatusCode::NOT_FOUND)?;
    let function: FunctionName = function.parse().map_err(|_| StatusCode::NOT_FOUND)?;
    let state = storage.bramble.state();
    let is_own = granted_data(&state, from, &function).map(|own| own.contains(sha256));
    if !is_own.ok_or(StatusCode::NOT_FOUND)? {
        let mut originals = to_reset(&state, &function).into_values().flatten();
        let original = originals.find(|original| original.file.sha256 == sha256);
        if let Some(text) = original.ok_or(StatusCode::NOT_FOUND)?.text {
            return Ok(text.into());
        }
    }
    drop(state);
    storage
        .open_file(sha256)
        .await
        .map(streamed)
        .ok_or(StatusCode::NOT_FOUND)
}

/// Stores the files written by a run on the calling node.
pub(in crate::storage) async fn save_run_files(
    storage: Storage,
    request: NodeRequest,
) -> Result<(StatusCode, Vec<u8>), StatusCode> {
    const RETRY: StatusCode = StatusCode::SERVICE_UNAVAILABLE;
    // Ask the node to retry instead of waiting for a permit, because an unread body would block the other requests on
    // this connection.
    let _turn = storage.data_limits.runs.try_acquire().map_err(|_| RETRY)?;
    if !storage.bramble.is_leader() {
        return Err(RETRY);
    }
    let from = request.from;
    let body = timeout(IDLE_TIMEOUT, request.bytes(MAX_REQUEST_BYTES))
        .await
        .map_err(|_| RETRY)??;
    let run = spawn_blocking(move || decode::<RunFiles>(&body).ok()).await;
    let run = run.ok().flatten().ok_or(StatusCode::BAD_REQUEST)?;
    let allowed = check_run(&storage.bramble.state(), from, &run);
    let is_host = match allowed.map_err(ApiError::into_parts) {
        Ok(is_host) => is_host,
        Err((status, reason)) => return Ok((status, encode(&KeptFiles::failed(reason)))),
    };
    let stored = store(&storage, &run, is_host).await;
    let is_unsaved = run.lost || stored.is_err();
    let (status, kept) = match stored.map_err(ApiError::into_parts) {
        Ok(kept) if is_host => (StatusCode::OK, kept),
        Ok(kept) => (StatusCode::FORBIDDEN, kept),
        Err((status, reason)) => (status, KeptFiles::failed(reason)),
    };
    if is_unsaved && ![RETRY, StatusCode::INSUFFICIENT_STORAGE].contains(&status) {
        // Nobody may be watching the console.
        let report = EarlierFilesAction::ReportUnsavedRun { name: run.function };
        _ = storage.bramble.change_as(&run.user, report.into()).await;
    }
    Ok((status, encode(&kept)))
}

/// Checks the user's permissions, and returns whether the node `from` may change the function's current files.
fn check_run(state: &State, from: NodeId, run: &RunFiles) -> Result<bool, ApiError> {
    // Accept files while the lesson is paused. Pausing ends the pupils' runs and removes their replicas, but their
    // files must not be lost.
    match check_access(state, &run.user, &run.function) {
        Ok(()) | Err(Denied::Paused { .. }) => {}
        Err(denied) => return Err(denied.into()),
    }
    runs_function(state, from, run)
}

/// Returns whether the node `from` runs the function that has written these files.
pub(super) fn runs_function(state: &State, from: NodeId, run: &RunFiles) -> Result<bool, ApiError> {
    // A node may have held the files for so long that their pupil was deleted, and another has taken the name.
    // An incomplete run may have no base.
    let function = state
        .function(&run.function)
        .filter(|function| run.base == 0 || !function.was_created_after(run.base));
    let function = function.ok_or_else(|| Refusal::NoSuchFunction(run.function.clone()))?;
    let mut replicas = state.replicas_of(&run.function);
    Ok(state.wanted(function) == 0 || replicas.any(|(_, replica)| replica.node == from))
}

pub(super) fn function_moved() -> Message {
    message!(
        "files.function-moved",
        "the function has moved to another Pi; run it again"
    )
}

async fn store(storage: &Storage, run: &RunFiles, is_host: bool) -> Result<KeptFiles, ApiError> {
    // Limit the number of files, because each stays open until it is stored. The limit is twice `MAX_DATA_FILES`, to
    // allow for text files as well.
    if run.changes.values().flatten().count() + run.emptied.len() > 2 * MAX_DATA_FILES {
        return Err(ApiError::forbidden(too_much_data()));
    }
    let (mut written, mut contents) = (DataFiles::new(), Vec::new());
    for (path, bytes) in &run.changes {
        let Some(bytes) = bytes else { continue };
        let incoming = storage.receive_bytes(bytes).await?;
        written.insert(
            path.clone(),
            DataFile {
                sha256: incoming.sha256(),
                bytes: incoming.bytes,
            },
        );
        contents.push(incoming);
    }
    if !run.emptied.is_empty() {
        contents.push(storage.receive_bytes(&[]).await?);
        written.extend(run.emptied.iter().map(|path| (path.clone(), DataFile::of(&[]))));
    }
    let saved = storage.change_files(&run.user, &run.function, contents, |planner| {
        if is_host {
            return Ok(planner.run(run, &written));
        }
        Ok(planner.refuse_run(run, &written, function_moved()))
    });
    let saved = saved.await?;
    Ok(KeptFiles {
        version: (saved.version > run.base).then_some(saved.version),
        problem: saved.notice,
    })
}
