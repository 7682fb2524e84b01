//! Connects a controller's stream to a command in a service's container.

use std::{collections::VecDeque, io, pin::pin, time::Duration};

use api::{
    ToMessage,
    apps::exec::{Exec, MAX_EXEC_BYTES},
    message,
    streams::{Exit, Kind},
};
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _};
use gateway::Body;
use http::{Request, Response};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt as _},
    sync::Semaphore,
    time::{sleep, timeout},
};
use transport::{
    frames::{self, Frames},
    read_value,
};

use super::{Refusal, container, find};
use crate::{
    apps::{Shared, forbidden, storage::Storage},
    engine::docker::apps::{Attached, ContainerState, Process},
};

/// Maximum number of concurrent commands on this node.
const MAX_COMMANDS: usize = 16;
static COMMANDS: Semaphore = Semaphore::const_new(MAX_COMMANDS);

/// The idle time after which a heartbeat is sent. Heartbeats stop proxies from closing the stream, and detect dead
/// clients.
const HEARTBEAT: Duration = Duration::from_secs(15);

/// How many times, and at what interval, to poll a service that is paused while a backup or a standby copy is made.
const PAUSE_WAIT: (u32, Duration) = (60, Duration::from_millis(500));

/// A client is considered slow if sending one frame takes longer than this.
const SLOW_THRESHOLD: Duration = Duration::from_millis(250);

/// Maximum number of output chunks (up to 32 KiB each) buffered for a slow client. Docker itself buffers little more
/// than 1 MiB.
const MAX_BACKLOG: usize = 128;

/// The time that a client has to read the exit code and close the connection.
const LINGER: Duration = Duration::from_secs(60);

/// Accepts a request to run a command.
pub(in crate::apps) async fn exec(shared: &Shared, copy: &str, request: Request<Incoming>) -> Response<Body> {
    start(shared, copy, request)
        .await
        .unwrap_or_else(Refusal::into_response)
}

async fn start(
    shared: &Shared,
    copy: &str,
    mut request: Request<Incoming>,
) -> Result<Response<Body>, Refusal> {
    let upgrade = hyper::upgrade::on(&mut request);
    let exec = read_value(request.into_body(), 2 * MAX_EXEC_BYTES).await;
    let exec: Exec = exec.ok_or_else(forbidden)?;
    let permit = COMMANDS.try_acquire().map_err(|_| Refusal::busy(MAX_COMMANDS))?;
    let (storage, _) = find(shared, copy)?;
    let id = running_container(&storage, exec.service.as_deref()).await?;
    tokio::spawn(async move {
        if let Ok(client) = upgrade.await {
            let (reader, mut writer) = tokio::io::split(TokioIo::new(client));
            let mut frames = frames::read(reader);
            if let Some(exit) = Box::pin(run(&storage, &id, &exec, &mut frames, &mut writer)).await {
                finish(&exit, &mut frames, &mut writer).await;
            }
        }
        drop(permit);
    });
    Ok(frames::accept(Body::empty()))
}

/// Returns the id of the service's container, if it is running.
async fn running_container(storage: &Storage, service: Option<&str>) -> Result<String, Refusal> {
    for _ in 0..PAUSE_WAIT.0 {
        match container(storage, service)
            .await?
            .map(|found| (found.state, found.id))
        {
            Some((ContainerState::Running(_), id)) => return Ok(id),
            Some((ContainerState::Paused, _)) => sleep(PAUSE_WAIT.1).await,
            _ => {
                return Err(Refusal::from(message!(
                    "apps.service-not-running",
                    "the service {service} is not running; start the app, or check its logs",
                    service = service.unwrap_or_default()
                )));
            }
        }
    }
    Err(Refusal::from(message!(
        "apps.paused-for-copy",
        "the app is paused while its volumes are copied; try again afterwards"
    )))
}

/// Runs the command. Returns `None` if the client has disconnected.
async fn run(
    storage: &Storage,
    container: &str,
    exec: &Exec,
    frames: &mut Frames<impl AsyncRead + Unpin>,
    client: &mut (impl AsyncWrite + Unpin),
) -> Option<Exit> {
    let (
        process,
        Attached {
            mut input,
            mut output,
        },
    ) = match storage.engine.exec(container, exec).await {
        Ok(started) => started,
        Err(error) => return Some(Exit::failed(126, error.message())),
    };
    if let Some(size) = exec.terminal {
        process.resize(size).await;
    }
    let is_complete = tokio::select! {
        () = forward_input(&process, exec, frames, &mut input) => false,
        sent = forward_output(&process, &mut output, client) => sent.is_ok(),
    };
    if !is_complete {
        // End the command before closing its input, so that it cannot mistake truncated input for complete input.
        if let Err(error) = process.hang_up(storage.copy).await {
            tracing::warn!(error = %error.message(), "failed to end a command whose client has gone");
        }
        return None;
    }
    Some(match process.exit_code().await {
        Some(code) => Exit { code, error: None },
        None => Exit::failed(
            137,
            message!(
                "apps.command-lost",
                "the command's container was stopped or replaced; check what the command had done by then"
            ),
        ),
    })
}

/// Forwards the client's frames until it disconnects. Input that the command no longer reads is discarded.
async fn forward_input(
    process: &Process<'_>,
    exec: &Exec,
    frames: &mut Frames<impl AsyncRead + Unpin>,
    input: &mut (impl AsyncWrite + Unpin),
) {
    while let Some(Ok((kind, payload))) = frames.next().await {
        match kind {
            Kind::Input if exec.stdin => _ = input.write_all(&payload).await,
            // Closing a terminal's input would end its output too, so send Ctrl+D instead.
            Kind::InputEnd if exec.stdin && exec.terminal.is_some() => _ = input.write_all(b"\x04").await,
            Kind::InputEnd if exec.stdin => _ = input.shutdown().await,
            Kind::Resize if let Ok(size) = serde_json::from_slice(&payload) => process.resize(size).await,
            _ => {}
        }
    }
}

/// Forwards the command's output until it ends.
async fn forward_output(
    process: &Process<'_>,
    output: &mut (impl Stream<Item = (Kind, Bytes)> + Unpin),
    client: &mut (impl AsyncWrite + Unpin),
) -> io::Result<()> {
    let mut backlog = VecDeque::new();
    loop {
        let next = match backlog.pop_front() {
            Some(frame) => Ok(Some(frame)),
            None => timeout(HEARTBEAT, output.next()).await,
        };
        let Some((kind, payload)) = next.unwrap_or(Some((Kind::Heartbeat, Bytes::new()))) else {
            return Ok(());
        };
        let mut sending = pin!(frames::write(client, kind, &payload));
        loop {
            if let Ok(sent) = timeout(SLOW_THRESHOLD, &mut sending).await {
                break sent?;
            }
            // If the command has exited, buffer its remaining output now. Docker discards undelivered output two
            // seconds after the exit.
            if !matches!(timeout(SLOW_THRESHOLD, process.pid()).await, Ok(Some(_))) {
                while backlog.len() < MAX_BACKLOG
                    && let Ok(Some(frame)) = timeout(SLOW_THRESHOLD, output.next()).await
                {
                    backlog.push_back(frame);
                }
            }
        }
    }
}

/// Sends the exit status, then drains the input. Closing with unread input would reset the connection, and the client
/// could lose output.
async fn finish(
    exit: &Exit,
    frames: &mut Frames<impl AsyncRead + Unpin>,
    client: &mut (impl AsyncWrite + Unpin),
) {
    let json = serde_json::to_vec(exit).expect("our own types have string keys");
    if frames::write(client, Kind::Exit, &json).await.is_ok() && client.shutdown().await.is_ok() {
        let drain = async { while let Some(Ok(_)) = frames.next().await {} };
        _ = timeout(LINGER, drain).await;
    }
}
