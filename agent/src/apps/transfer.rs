//! Sends and receives a copy as a tar archive, in constant memory. `tar` runs as a tool, and is connected by a named pipe.

use std::{
    io,
    path::{Path, PathBuf},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use api::{
    Generation, Message, NodeId, ToMessage,
    apps::sync::{COPY_PREFIX, Order, Reason, Task},
    message,
};
use bytes::{Bytes, BytesMut};
use futures_util::{Stream, StreamExt as _, stream};
use http::Request;
use http_body_util::{BodyExt as _, Limited};
use rustix::fs::{CWD, FileType, Mode};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::unix::pipe,
    sync::mpsc,
    time::{Instant, sleep, timeout},
};
use transport::Body;

use super::{
    Shared, services,
    storage::{Storage, io_failed},
};
use crate::engine::{EngineError, docker::apps::ContainerState};

/// The options that preserve everything about the files.
const TAR: &str = "tar --numeric-owner --xattrs --xattrs-include='*' --blocking-factor=256 --file=/io/pipe";

/// The size of the pipe, and of the pieces that are sent.
const PIECE: usize = 256 << 10;

/// The time limit for one piece. An app is paused while it is sent, so a stalled reader must not hold it up for long.
const STALL: Duration = Duration::from_secs(120);

/// The time between reports of progress.
const PROGRESS: Duration = Duration::from_millis(500);

fn interrupted() -> EngineError {
    EngineError::Refused(message!(
        "apps.transfer-interrupted",
        "the transfer of the volumes was interrupted"
    ))
}

fn make_pipe(scratch: &Path) -> Result<PathBuf, EngineError> {
    let path = scratch.join("pipe");
    rustix::fs::mknodat(CWD, &path, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0)
        .map_err(|error| io_failed(error.into()))?;
    Ok(path)
}

/// Streams the copy. A running app is paused meanwhile, so the archive holds what a power cut would leave. The stream ends
/// with an error unless the archive is complete.
pub(super) fn export(
    shared: Arc<Shared>,
    storage: Arc<Storage>,
    order: Order,
    exclusions: String,
) -> Result<impl Stream<Item = io::Result<Bytes>>, Message> {
    let folder = storage.intact_folder()?;
    let (pieces, receiver) = mpsc::channel(2);
    let sender = tokio::spawn(async move {
        // While the gate is held, the worker neither starts nor resumes anything.
        let gate = storage.gate.lock().await;
        let is_same = |current: &Order| {
            current.task == order.task && (order.reader.is_none() || current.reader == order.reader)
        };
        let mut lease = shared.has_lease.subscribe();
        let lease_ends = async { lease.wait_for(|has_lease| !has_lease).await.is_ok() };
        let sent = tokio::select! {
            biased;
            // The worker needs the gate to stop the app in time.
            _ = lease_ends, if order.task == (Task::Run { leased: true }) => Err(interrupted()),
            () = shared.until_order_changes(&storage, is_same) => Err(interrupted()),
            () = pieces.closed() => Err(interrupted()),
            sent = Box::pin(send(&storage, &folder, order.task, &exclusions, &pieces)) => sent,
        };
        if let Err(error) = &sent {
            tracing::warn!(app = order.app, error = %error.message(), "failed to send the volumes");
            _ = storage.engine.remove_tool(storage.copy, "read").await;
        }
        drop(gate);
        // This makes the worker resume the app.
        shared.events.send_replace(());
        sent.is_ok()
    });
    Ok(stream::unfold(Some((receiver, sender)), |state| async move {
        let (mut receiver, sender) = state?;
        match receiver.recv().await {
            Some(piece) => Some((Ok(piece), Some((receiver, sender)))),
            None if sender.await.unwrap_or(false) => None,
            None => Some((Err(io::ErrorKind::BrokenPipe.into()), None)),
        }
    }))
}

async fn send(
    storage: &Storage,
    folder: &Path,
    task: Task,
    exclusions: &str,
    pieces: &mpsc::Sender<Bytes>,
) -> Result<(), EngineError> {
    let engine = &storage.engine;
    let containers = engine.app_containers(Some(storage.copy)).await?;
    if matches!(task, Task::Run { .. }) {
        for container in containers
            .iter()
            .filter(|container| matches!(container.state, ContainerState::Running(_)))
        {
            engine.pause_service(&container.id, true).await?;
        }
    } else {
        services::stop(engine, &containers, None).await?;
    }
    let scratch = storage.scratch("read")?;
    let mut pipe = pipe::OpenOptions::new()
        .open_receiver(make_pipe(&scratch)?)
        .map_err(io_failed)?;
    _ = rustix::pipe::fcntl_setpipe_size(&pipe, PIECE);
    let forward = async {
        loop {
            let mut piece = BytesMut::with_capacity(PIECE);
            if pipe.read_buf(&mut piece).await.map_err(io_failed)? == 0 {
                return Ok(());
            }
            pieces
                .send_timeout(piece.freeze(), STALL)
                .await
                .map_err(|_| interrupted())?;
        }
    };
    let script =
        format!("{TAR} --create --format=pax --sparse --warning=no-file-ignored {exclusions}created volumes");
    tokio::try_join!(storage.run_tool("read", folder, &script, &scratch), forward).map(drop)
}

/// Fills the copy from the copy `source` on the node `from`, unless it is complete.
pub(super) async fn fetch(
    shared: &Shared,
    storage: &Storage,
    from: NodeId,
    source: Generation,
) -> Result<(), EngineError> {
    if storage.folder().is_ok() {
        return Ok(());
    }
    let request = Request::get(format!("{COPY_PREFIX}{source}?{}", storage.copy))
        .body(Body::empty())
        .map_err(|_| interrupted())?;
    let response = shared
        .bulk
        .request(shared.peer(from).ok_or_else(interrupted)?, request)
        .await;
    let response = response.map_err(|error| EngineError::Refused(error.message()))?;
    if response.status().is_success() {
        return import(shared, storage, response.into_body().into_data_stream()).await;
    }
    let body = Limited::new(response.into_body(), 16 << 10)
        .collect()
        .await
        .map_err(|_| interrupted())?;
    let reason: Reason = serde_json::from_slice(&body.to_bytes()).map_err(|_| interrupted())?;
    Err(EngineError::Refused(reason.message()))
}

/// Fills the copy from an archive. The copy appears only if the stream ends without an error.
pub(super) async fn import<E>(
    shared: &Shared,
    storage: &Storage,
    archive: impl Stream<Item = Result<Bytes, E>>,
) -> Result<(), EngineError> {
    let partial = storage.begin().await?;
    let scratch = storage.scratch("write")?;
    let path = make_pipe(&scratch)?;
    let forward = async {
        // This fails until the tool has opened its end.
        let mut pipe = loop {
            match pipe::OpenOptions::new().open_sender(&path) {
                Ok(pipe) => break pipe,
                Err(_) => sleep(Duration::from_millis(5)).await,
            }
        };
        _ = rustix::pipe::fcntl_setpipe_size(&pipe, PIECE);
        let (mut archive, mut received, mut reported) = (pin!(archive), 0, Instant::now());
        while let Some(piece) = timeout(STALL, archive.next()).await.map_err(|_| interrupted())? {
            let piece = piece.map_err(|_| interrupted())?;
            // If tar has exited, its result says whether it was finished.
            _ = pipe.write_all(&piece).await;
            received += piece.len() as u64;
            if reported.elapsed() >= PROGRESS {
                if storage.is_full() {
                    return Err(EngineError::Refused(message!(
                        "apps.no-space",
                        "the volumes do not fit on the card; use a USB disk, or free some space"
                    )));
                }
                shared.update(storage, |report| report.received_bytes = received);
                reported = Instant::now();
            }
        }
        Ok(())
    };
    let script = format!(
        "{TAR} --extract --read-full-records --same-permissions --same-owner --warning=no-timestamp created volumes"
    );
    if let Err(error) = tokio::try_join!(storage.run_tool("write", &partial, &script, &scratch), forward) {
        // This frees the space.
        _ = storage.begin().await;
        return Err(error);
    }
    storage.complete(partial).await
}
