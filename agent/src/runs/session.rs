//! The replica-facing side of a run. All data from the replica is untrusted.
//!
//! Besides input, output and events, the connection carries [`Kind::Control`] frames:
//!
//! | Sender | Frame | Meaning |
//! | --- | --- | --- |
//! | Node | `start` | The terminal's size and the arguments follow, on one line each. A check adds a line with its assertions, and then the name and text of any file that it replaces. |
//! | Node | `resize ROWS COLUMNS`, `stop` | |
//! | Watchdog | `read` | A chunk of input has been forwarded. |
//! | Watchdog | `exit CODE` | All processes have exited. The changed files follow. |
//! | Watchdog | `file NAME`, `data BYTES`, `deleted NAME`, `skipped NAME` | |
//! | Watchdog | `done VERSION`, `failed REASON` | The last frame |

use std::{collections::BTreeMap, io};

use api::{
    Message,
    functions::source::MAX_DATA_BYTES,
    message,
    runs::{CheckRun, FailureEvent, NewRun},
    streams::Kind,
};
use futures_util::StreamExt as _;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::{Semaphore, SemaphorePermit, mpsc},
};
use transport::frames::{self, Frames};

use super::run::{Batch, Run};

/// The maximum number of changed files to collect. The leader enforces the function's file limit separately.
const MAX_CHANGES: usize = 1000;

/// Limits how many runs hold their files in memory at once.
static COLLECTING: Semaphore = Semaphore::const_new(3);

/// How a program ended.
pub(super) struct Ending {
    pub(super) code: u16,
    pub(super) failure: Option<FailureEvent>,
}

/// The file changes that a program made in its working folder.
#[derive(Default)]
pub(super) struct Collected {
    pub(super) base: u64,
    pub(super) changes: BTreeMap<String, Option<Vec<u8>>>,
    pub(super) skipped: Option<Message>,
    permit: Option<SemaphorePermit<'static>>,
}

pub(super) fn replica_lost() -> Message {
    message!(
        "runs.replica-lost",
        "the program's replica stopped or ran out of memory, so any files that this run wrote were not kept"
    )
}

fn split(control: &[u8]) -> (&[u8], &[u8]) {
    let mut parts = control.splitn(2, |byte| *byte == b' ');
    (parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(&bytes[..bytes.len().min(1024)]).into_owned()
}

/// Starts the program, and forwards input to it until the run is stopped.
pub(super) async fn send(
    run: &Run,
    request: &NewRun,
    check: Option<&CheckRun>,
    mut input: mpsc::Receiver<Batch>,
    mut watchdog: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let size = request
        .terminal
        .map(|size| format!("{} {}", size.rows, size.columns));
    let size = size.unwrap_or_default();
    let mut lines = vec![format!("start {size}"), serde_json::to_string(&request.args)?];
    if let Some(check) = check {
        lines.push(serde_json::to_string(&check.assertions)?);
        lines.extend(
            check
                .replacement
                .iter()
                .map(|(name, text)| format!("{name}\n{text}")),
        );
    }
    frames::write(&mut watchdog, Kind::Control, lines.join("\n").as_bytes()).await?;
    if let Some(check) = check {
        frames::write(&mut watchdog, Kind::Input, check.input.as_bytes()).await?;
        frames::write(&mut watchdog, Kind::InputEnd, &[]).await?;
    }
    while let Some(Some(batch)) = run.stopping.run_until_cancelled(input.recv()).await {
        for (kind, payload) in batch {
            frames::write(&mut watchdog, kind, &payload).await?;
        }
    }
    frames::write(&mut watchdog, Kind::Control, b"stop ").await
}

/// Adds output to the backlog until the program exits.
pub(super) async fn receive(
    run: &Run,
    watchdog: &mut Frames<impl AsyncRead + Unpin>,
) -> Result<Ending, Message> {
    let mut failure = None;
    while let Some(Ok((kind, payload))) = watchdog.next().await {
        if kind == Kind::Event
            && let Ok(event) = serde_json::from_slice(&payload)
        {
            failure = Some(event);
        }
        match kind {
            Kind::Output | Kind::Errors | Kind::Event => {
                let room = run.wait_until(|state| state.backlog.has_room());
                run.stopping.run_until_cancelled(room).await;
                run.state.send_modify(|state| state.backlog.push(kind, &payload));
            }
            Kind::Control => match split(&payload) {
                (b"read", _) => run
                    .state
                    .send_modify(|state| state.unread = state.unread.saturating_sub(1)),
                (b"exit", code) => {
                    let code = text(code).parse().map_err(|_| replica_lost())?;
                    return Ok(Ending { code, failure });
                }
                (b"failed", reason) => {
                    return Err(message!(
                        "runs.not-started",
                        "the program could not be started: {reason}",
                        reason = text(reason)
                    ));
                }
                _ => {}
            },
            _ => {}
        }
    }
    Err(replica_lost())
}

/// Receives the files that a program has changed.
pub(super) async fn collect(watchdog: &mut Frames<impl AsyncRead + Unpin>) -> Result<Collected, Message> {
    let (mut files, mut current, mut size) = (Collected::default(), String::new(), 0);
    while let Some(Ok((Kind::Control, payload))) = watchdog.next().await {
        match split(&payload) {
            (b"file", name) => {
                current = text(name);
                files.changes.insert(current.clone(), Some(Vec::new()));
            }
            (b"data", chunk) if let Some(Some(content)) = files.changes.get_mut(&current) => {
                size += chunk.len();
                // Only changes above 256 KiB need a permit, so that saving a small file, such as a high score, never
                // waits for other runs.
                if size > 256 << 10 && files.permit.is_none() {
                    files.permit = COLLECTING.acquire().await.ok();
                }
                content.extend_from_slice(chunk);
            }
            (b"deleted", name) => _ = files.changes.insert(text(name), None),
            (b"skipped", name) => {
                files.skipped = Some(message!(
                    "runs.file-skipped",
                    "`{name}` was not kept, because it is not an ordinary file",
                    name = text(name)
                ));
            }
            (b"done", version) => {
                files.base = text(version).parse().map_err(|_| replica_lost())?;
                return Ok(files);
            }
            (b"failed", reason) => {
                return Err(message!(
                    "runs.files-unreadable",
                    "the files that this run wrote were not kept, because they could not be read: {reason}",
                    reason = text(reason)
                ));
            }
            _ => {}
        }
        if size > MAX_DATA_BYTES || files.changes.len() > MAX_CHANGES {
            return Err(message!(
                "runs.files-too-large",
                "the files that this run wrote were not kept, because there are too many or they exceed {size} MiB; write temporary files to /tmp",
                size = MAX_DATA_BYTES >> 20
            ));
        }
    }
    Err(replica_lost())
}
