//! Stores the files that a call has written, while its caller waits. Nothing reaches the card unless they are accepted.

use std::time::Duration;

use api::{
    Message, NodeId,
    encoding::versioned::{decode, encode},
    functions::source::{CallFiles, DataFile, DataFiles, KeptFiles},
    message,
};
use axum::body::HttpBody as _;
use cluster::functions::data::plan::Planner;
use http::StatusCode;
use tokio::{
    task::spawn_blocking,
    time::{Instant, timeout},
};

use super::node::{MAX_REQUEST_BYTES, function_moved, runs_function};
use crate::{
    http::{ApiError, NodeRequest},
    storage::Storage,
};

/// The total size of the requests that are handled at once, and how much of it even a small one takes.
pub(super) const MAX_HELD_BYTES: usize = 16 << 20;
const MIN_HELD_BYTES: usize = 256 << 10;

/// The time within which a commit must start. The node waits longer, so no files are stored after their call has failed.
const TIME_LIMIT: Duration = Duration::from_secs(15);

/// Handles [`CallFiles`].
pub(in crate::storage) async fn save(
    storage: Storage,
    request: NodeRequest,
) -> Result<(StatusCode, Vec<u8>), StatusCode> {
    const RETRY: StatusCode = StatusCode::SERVICE_UNAVAILABLE;
    let (from, started) = (request.from, Instant::now());
    let size = request.http.body().size_hint().upper();
    let size = size.and_then(|size| usize::try_from(size).ok());
    let size = size.map_or(MAX_REQUEST_BYTES, |size| {
        size.clamp(MIN_HELD_BYTES, MAX_REQUEST_BYTES)
    });
    let permits = u32::try_from(size).unwrap_or(u32::MAX);
    // Waiting with an unread body would block the other requests on this connection.
    let _room = storage
        .data_limits
        .calls
        .try_acquire_many(permits)
        .map_err(|_| RETRY)?;
    if !storage.bramble.is_leader() {
        return Err(RETRY);
    }
    let body = timeout(TIME_LIMIT, request.bytes(size))
        .await
        .map_err(|_| RETRY)??;
    let read = spawn_blocking(move || {
        let call = decode::<CallFiles>(&body).ok()?;
        let changes = call.run.changes.iter();
        let written: DataFiles = changes
            .filter_map(|(path, bytes)| Some((path.clone(), DataFile::of(bytes.as_ref()?))))
            .collect();
        Some((call, written))
    });
    let (call, written) = read.await.ok().flatten().ok_or(StatusCode::BAD_REQUEST)?;
    let stored = store(&storage, from, &call, &written, started).await;
    let (status, version, problem) = match stored.map_err(ApiError::into_parts) {
        Ok(version) => (StatusCode::OK, version, None),
        Err((status, reason)) => (status, None, Some(reason.into())),
    };
    Ok((status, encode(&KeptFiles { version, problem })))
}

/// Returns the version that has the files, or `None` if nothing had to change.
async fn store(
    storage: &Storage,
    from: NodeId,
    call: &CallFiles,
    written: &DataFiles,
    started: Instant,
) -> Result<Option<u64>, ApiError> {
    let (name, now) = (&call.run.function, storage.bramble.clock.now());
    let plan = {
        let state = storage.bramble.state();
        if !runs_function(&state, from, &call.run)? {
            return Err(ApiError::forbidden(function_moved()));
        }
        let plan = Planner::new(&state, name)?.call(call, written);
        let plan = plan.map_err(ApiError::forbidden)?;
        if plan.change.action.is_none() {
            return Ok(None);
        }
        storage.bramble.memory().note_writer(&state, name, now);
        plan
    };
    let allowances = &storage.data_limits.call_allowances;
    let charged = allowances.lock().charge(name, plan.cost_bytes, now);
    charged.map_err(|reason| ApiError::with_status(StatusCode::TOO_MANY_REQUESTS, reason))?;
    let mut contents = Vec::new();
    for path in &plan.stored {
        if let Some(Some(bytes)) = call.run.changes.get(path) {
            contents.push(storage.receive_bytes(bytes).await?);
        }
    }
    storage.store_contents(contents).await?;
    // The contents are stored already, so they do not count towards what the namespace's users may write.
    let saved = storage.change_files(&plan.author, name, Vec::new(), |planner| {
        let latest = planner.call(call, written)?;
        if started.elapsed() > TIME_LIMIT || !latest.stored.is_subset(&plan.stored) {
            return Err(leader_busy());
        }
        Ok(latest.change)
    });
    Ok(Some(saved.await?.version))
}

fn leader_busy() -> Message {
    message!("files.leader-busy", "the leader was too busy to store them")
}
