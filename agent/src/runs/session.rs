//! The replica-facing side of a run. All data from the replica is untrusted.
//!
//! Besides input, output and events, the connection carries [`Kind::Control`] frames:
//!
//! | Sender | Frame | Meaning |
//! | --- | --- | --- |
//! | Node | `deleted NAME`, `file NAME`, `data BYTES` | Changes to a check's files, before `start` |
//! | Node | `start` | The terminal's size and the arguments follow, on one line each. A check adds a line with its assertions, and then the name and text of any file that it replaces. A run of a model answer leaves that line empty. |
//! | Node | `resize ROWS COLUMNS`, `stop` | |
//! | Watchdog | `read` | A chunk of input has been forwarded. |
//! | Watchdog | `full` | Files have used up the memory. |
//! | Watchdog | `exit CODE` | All processes have exited. The changed files follow. |
//! | Watchdog | `file NAME`, `data BYTES`, `deleted NAME`, `skipped NAME` | |
//! | Watchdog | `original SHA-256 NAME` | What a changed file contained before a call, whose files use the same frames |
//! | Watchdog | `done VERSION`, `failed REASON` | The last frame |

use std::{borrow::Cow, collections::BTreeMap, io, mem, ops::Range, time::Duration};

use api::{
    FunctionName, Message,
    functions::source::{MAX_DATA_BYTES, MAX_DATA_FILES, RunFiles, database_of},
    message,
    runs::{CheckRun, FailureEvent, NewRun},
    streams::Kind,
};
use futures_util::StreamExt as _;
use gateway::Mask;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::{Semaphore, SemaphorePermit, mpsc},
    time::timeout,
};
use transport::frames::{self, Frames};

use super::run::{Batch, Run};

/// The maximum number of changed files to collect. The leader enforces the function's file limit separately.
const MAX_CHANGES: usize = 1000;

/// The number of written files that the leader accepts in one request.
const MAX_WRITTEN: usize = 2 * MAX_DATA_FILES;

/// The exit codes of a program that was ended by any signal, and by Ctrl+C.
const SIGNALLED: Range<u16> = 129..160;
pub(super) const INTERRUPTED: u16 = 130;

/// The size up to which changes count as small.
pub(super) const SMALL_BYTES: usize = 256 << 10;

/// Limits how many runs hold their files in memory at once.
static COLLECTING: Semaphore = Semaphore::const_new(3);

/// How a program ended.
pub(super) struct Ending {
    pub(super) code: u16,
    pub(super) failure: Option<FailureEvent>,
    /// Whether files used up the replica's memory during the run.
    pub(super) is_full: bool,
}

/// The file changes that a program made in its working folder.
#[derive(Default)]
pub(super) struct Collected {
    base: u64,
    changes: BTreeMap<String, Option<Vec<u8>>>,
    /// The hashes that the files had before a call.
    pub(super) originals: BTreeMap<String, String>,
    pub(super) skipped: Option<Message>,
    /// Why some or all files are missing.
    pub(super) lost: Option<Message>,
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
        lines.push(if request.answer {
            String::new()
        } else if let Some(draw) = check.draw {
            serde_json::json!({ "draw": draw }).to_string()
        } else {
            serde_json::to_string(&check.assertions)?
        });
        lines.extend(
            check
                .replacement
                .iter()
                .map(|(name, text)| format!("{name}\n{text}")),
        );
    }
    frames::write(&mut watchdog, Kind::Control, lines.join("\n").as_bytes()).await?;
    if let Some(check) = check.filter(|_| !request.answer) {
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

/// Adds output to the backlog until the program exits. `mask` is applied to its errors.
pub(super) async fn receive(
    run: &Run,
    watchdog: &mut Frames<impl AsyncRead + Unpin>,
    mask: Option<&Mask>,
) -> Result<Ending, Message> {
    let (mut failure, mut is_full) = (None, false);
    while let Some(Ok((kind, mut payload))) = watchdog.next().await {
        let is_failure = kind == Kind::Event && serde_json::from_slice::<FailureEvent>(&payload).is_ok();
        if let Some(mask) = mask.filter(|_| is_failure || kind == Kind::Errors)
            && let Cow::Owned(masked) = mask.apply(&String::from_utf8_lossy(&payload))
        {
            payload = masked.into_bytes().into();
        }
        if is_failure {
            failure = serde_json::from_slice(&payload).ok();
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
                (b"full", _) => is_full = true,
                (b"exit", code) => {
                    let code = text(code).parse().map_err(|_| replica_lost())?;
                    return Ok(Ending {
                        code,
                        failure,
                        is_full,
                    });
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

impl Collected {
    pub(super) fn all_lost(reason: Message) -> Self {
        Self {
            lost: Some(reason),
            ..Self::default()
        }
    }

    /// Receives the files that a program has changed, for at most `limit`.
    pub(super) async fn receive(mut watchdog: Frames<impl AsyncRead + Unpin>, limit: Duration) -> Self {
        let (mut files, mut current) = (Self::default(), String::new());
        let result = timeout(limit, files.read(&mut watchdog, &mut current)).await;
        files.lost = result.unwrap_or_else(|_| Err(replica_lost())).err();
        if files.lost.is_some() {
            // Keep only complete files and databases. A deleted file may have been renamed to one that is missing.
            files
                .changes
                .retain(|name, content| content.is_some() && database_of(name) != database_of(&current));
        }
        files
    }

    /// Builds the request that saves the files of a program that exited with `code`.
    pub(super) fn take_request(&mut self, function: FunctionName, user: String, code: u16) -> RunFiles {
        let is_empty = |content: &Option<Vec<u8>>| content.as_ref().is_some_and(Vec::is_empty);
        let killed = SIGNALLED.contains(&code) && code != INTERRUPTED;
        let emptied = self
            .changes
            .extract_if(.., |_, content| killed && is_empty(content));
        let emptied = emptied.map(|(name, _)| name).collect();
        RunFiles {
            function,
            user,
            base: self.base,
            changes: mem::take(&mut self.changes),
            killed,
            failed: code != 0,
            emptied,
            lost: self.lost.is_some(),
        }
    }

    async fn read(
        &mut self,
        watchdog: &mut Frames<impl AsyncRead + Unpin>,
        current: &mut String,
    ) -> Result<(), Message> {
        let (mut size, mut written) = (0, 0);
        while let Some(Ok((Kind::Control, payload))) = watchdog.next().await {
            match split(&payload) {
                (b"file", name) => {
                    *current = file_name(name);
                    written += 1;
                    self.changes.insert(current.clone(), Some(Vec::new()));
                }
                (b"data", chunk) if let Some(Some(content)) = self.changes.get_mut(current.as_str()) => {
                    size += chunk.len();
                    // Only large changes need a permit, so that saving a small file, such as a high score,
                    // never waits for other runs.
                    if size > SMALL_BYTES && self.permit.is_none() {
                        self.permit = COLLECTING.acquire().await.ok();
                    }
                    content.extend_from_slice(chunk);
                }
                (b"deleted", name) => _ = self.changes.insert(text(name), None),
                (b"original", rest) if self.originals.len() < MAX_CHANGES => {
                    let (hash, name) = split(rest);
                    self.originals.insert(text(name), text(hash));
                }
                (b"skipped", name) => {
                    self.skipped = Some(message!(
                        "runs.file-skipped",
                        "`{name}` was not kept, because it is not an ordinary file",
                        name = text(name)
                    ));
                }
                (b"done", version) => {
                    self.base = text(version).parse().map_err(|_| replica_lost())?;
                    return Ok(());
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
            if size > MAX_DATA_BYTES || written > MAX_WRITTEN || self.changes.len() > MAX_CHANGES {
                return Err(message!(
                    "runs.files-too-large",
                    "the files that this run wrote were not kept, because there are too many or they exceed {size} MiB; write temporary files to /tmp",
                    size = MAX_DATA_BYTES >> 20
                ));
            }
        }
        Err(replica_lost())
    }
}

/// Decodes a file's name. One that is not UTF-8 gets backslashes, which make the leader set the run's files aside.
fn file_name(bytes: &[u8]) -> String {
    if str::from_utf8(bytes).is_ok() {
        text(bytes)
    } else {
        text(bytes.escape_ascii().to_string().as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use api::functions::source::check_data_name;

    use super::*;

    async fn request(controls: &[&str], code: u16) -> RunFiles {
        let mut sent = Vec::new();
        for control in controls {
            sent.extend(Kind::Control.header(control.len()));
            sent.extend(control.bytes());
        }
        let mut files = Collected::receive(frames::read(sent.as_slice()), Duration::MAX).await;
        files.take_request(
            FunctionName::new("quiz", "openfaas-fn").unwrap(),
            "ada".to_owned(),
            code,
        )
    }

    #[tokio::test]
    async fn empty_files_of_a_killed_run_are_listed_separately() {
        let controls = ["file empty", "file full", "data 1", "deleted old", "done 7"];
        let killed = request(&controls, 137).await;
        assert!(killed.killed && !killed.lost && killed.emptied.contains("empty"));
        assert_eq!(Vec::from_iter(killed.changes.keys()), ["full", "old"]);
        assert_eq!(killed.base, 7);
        for (code, expected) in [
            (0, (false, 3)),
            (1, (false, 3)),
            (130, (false, 3)),
            (139, (true, 2)),
        ] {
            let files = request(&controls, code).await;
            assert_eq!((files.killed, files.changes.len()), expected, "{code}");
            assert_eq!(files.failed, code != 0);
        }
    }

    #[tokio::test]
    async fn only_complete_files_remain_when_others_are_lost() {
        let start = [
            "deleted old",
            "file diary",
            "data 1",
            "file c.db",
            "data 2",
            "file c.db-wal",
        ];
        let chunk = format!("data {}", "x".repeat(MAX_DATA_BYTES / 128));
        let mut too_large = vec![chunk.as_str(); 128];
        too_large.push("done 7");
        for end in [too_large, vec!["failed unreadable"], Vec::new()] {
            let files = request(&[start.as_slice(), end.as_slice()].concat(), 0).await;
            assert_eq!(Vec::from_iter(files.changes.keys()), ["diary"]);
            assert!(files.lost);
        }
    }

    #[test]
    fn name_in_another_encoding_stays_invalid() {
        assert_eq!(file_name("grün".as_bytes()), "grün");
        assert!(check_data_name(&file_name(b"gr\xfcn")).is_err());
    }
}
