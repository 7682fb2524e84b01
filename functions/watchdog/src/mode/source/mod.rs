//! `mode=source` runs the code in `function_path` in long-running interpreters, and picks up a new version of the code
//! on the next request.
//!
//! The file `current` in that folder names the subfolder with the active version. A new version gets a new interpreter,
//! and the old interpreter exits after its last call. A version written in another language is ignored, because new
//! replicas will soon replace this one.
//!
//! ```text
//!   request ──► Source ──► Pool ──► Interpreter (a process, messages over its standard input) ──► response
//!               picks the  picks the interpreter,
//!               version    enforces the timeout
//! ```

mod failure;
mod frame;
mod interpreter;
pub(super) mod jobs;
mod pool;
mod time_limits;

use std::cell::{Cell, RefCell};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use http1::name::CONTENT_LENGTH;
use http1::{Headers, Name, Response};
use hyper::StatusCode;
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::task::spawn_local;
use tokio::time::sleep;

use self::failure::Failure;
use self::frame::{CALL, Frame, LOAD, MAX_BODY_BYTES};
use self::jobs::{JOB, TASK, Workers};
use self::pool::{Launcher, Pool};
use self::time_limits::Client;
use super::http::{START_TIMEOUT, keep_end_to_end, time_limit};
use super::{error_response, set_duration};
use crate::children::{Children, ExitStatus};
use crate::config::{Config, Fprocess};
use crate::deadline::Deadline;
use crate::log::log;
use crate::log_sink::{self, Stream};
use crate::mode::Content;
use crate::request::{Head, Request};
use crate::scratch::{self, Excess, Scratch};
use crate::usage::out_of_memory_kills;

/// The handler's file name in each language.
const HANDLERS: [&str; 3] = ["handler.py", "handler.js", "handler.sh"];

/// A request header with the minimum version of the code that may serve the call, typically sent just after saving that
/// version. A job item must run on exactly the given version.
const VERSION: Name = Name::new("x-function-version");

/// The header that the editor sends to have a call's log lines tagged.
const RUN: Name = Name::new("x-function-run");

/// How long a call waits for the code version requested in the [`VERSION`] header to arrive.
const VERSION_TIMEOUT: Duration = Duration::from_secs(5);

/// A call that succeeds within this time is not checked for a lack of memory, so that it costs nothing extra. A slower
/// one may have lost a process without noticing, as shell scripts do.
const QUICK_CALL: Duration = Duration::from_millis(10);

/// Protects the temporary files and source code of a console run until it is dropped.
struct RunGuard {
    source: Rc<Source>,
    _running: Rc<()>,
    _version: Rc<Pool>,
}

impl Drop for RunGuard {
    fn drop(&mut self) {
        self.source.runs.set(self.source.runs.get() - 1);
        self.source.recover_memory(false);
    }
}

pub(crate) struct Source {
    launcher: Rc<Launcher>,
    exec_timeout: Option<Duration>,
    /// The interpreters of the current version.
    current: RefCell<Rc<Pool>>,
    workers: Rc<Workers>,
    scratch: Scratch,
    /// Whether the temporary files must be deleted at the next opportunity.
    needs_cleaning: Cell<bool>,
    /// The number of console runs in progress.
    runs: Cell<usize>,
    /// The latest reading of [`out_of_memory_kills`].
    kills: Cell<Option<u64>>,
    /// The last time that temporary files used up the memory.
    overflow: Cell<Option<(Instant, Excess)>>,
    /// Every running call holds a clone, whichever code version it uses, so the reference count shows whether any calls
    /// are in flight.
    running: Rc<()>,
}

impl Source {
    pub(crate) fn new(
        config: &Config,
        fprocess: &Fprocess,
        folder: PathBuf,
        children: Rc<Children>,
    ) -> Rc<Self> {
        let launcher = Rc::new(Launcher {
            fprocess: fprocess.clone(),
            folder,
            log_format: config.log_format,
            children,
        });
        Rc::new(Self {
            exec_timeout: config.exec_timeout,
            current: RefCell::new(Pool::new(&launcher, "")),
            launcher,
            workers: Workers::new(),
            scratch: Scratch {
                folders: config.private_tmp.clone(),
                memory_limit_bytes: config.memory_limit_bytes,
            },
            runs: Cell::default(),
            kills: Cell::new(out_of_memory_kills()),
            overflow: Cell::default(),
            needs_cleaning: Cell::default(),
            running: Rc::default(),
        })
    }

    /// Waits for the code to load, for at most [`START_TIMEOUT`]. If loading fails, the first call reports the error.
    pub(crate) async fn started(&self) {
        _ = self.refresh();
        let pool = self.current.borrow().clone();
        if !pool.version.is_empty() {
            _ = pool
                .exchange(LOAD, Vec::new(), Bytes::new(), START_TIMEOUT, None)
                .await;
            self.recover_memory(false);
        }
    }

    /// Returns the number of handlers and console runs in progress, including those whose clients have left.
    pub(crate) fn running(&self) -> usize {
        Rc::strong_count(&self.running) - 1
    }

    /// Switches to the newest code version before a console run. Returns `None` if the requested version has not
    /// arrived yet. Otherwise returns a guard that prevents the run's temporary files and source code from being
    /// deleted.
    pub(crate) fn begin_run(self: &Rc<Self>, run: &Head) -> Option<impl Sized + use<>> {
        let requested = run.text(TASK).and_then(|version| version.parse::<u64>().ok());
        let pool = self
            .refresh()
            .ok()
            .filter(|pool| pool.version.parse().ok() >= requested)?;
        self.runs.set(self.runs.get() + 1);
        Some(RunGuard {
            source: self.clone(),
            _running: self.running.clone(),
            _version: Pool::new(&self.launcher, &pool.version),
        })
    }

    pub(crate) async fn call(
        self: &Rc<Self>,
        request: Request,
        started: Instant,
        deadline: &Rc<Deadline>,
    ) -> Response<Content> {
        let is_run =
            |id: &&str| (8..=32).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        let last_line = request
            .head
            .text(RUN)
            .filter(is_run)
            .map(|id| format!("[run {id}]\n"));
        let mut response = self
            .try_call(request, deadline.clone())
            .await
            .unwrap_or_else(|error| {
                log!("Function failed: {error}");
                // The interpreter normally logs the end of a call. If it never responded, log that line here.
                let has_responded = matches!(error, Failure::InvalidStatus(_) | Failure::InvalidHeader(_));
                if let Some(line) = last_line.filter(|_| !has_responded) {
                    log_sink::write(Stream::Stderr, line.as_bytes());
                }
                parse_response(error.frame())
                    .unwrap_or_else(|_| error_response(StatusCode::INTERNAL_SERVER_ERROR, error))
            });
        set_duration(&mut response.headers, started);
        response
    }

    async fn try_call(
        self: &Rc<Self>,
        request: Request,
        deadline: Rc<Deadline>,
    ) -> Result<Response<Content>, Failure> {
        let Request {
            mut head, body, peer, ..
        } = request;
        // `Duration::MAX` acts as no limit.
        let limit = time_limit(&head, self.exec_timeout).unwrap_or(Duration::MAX);
        let (presence, _until_dropped) = oneshot::channel();
        let client = Client::new(&mut head, presence, deadline);
        let body = Limited::new(body, MAX_BODY_BYTES).collect().await;
        let body = body.map_err(|error| {
            if error.is::<LengthLimitError>() {
                Failure::RequestTooLarge
            } else {
                Failure::IncompleteRequest
            }
        })?;
        let is_task = jobs::verify_item(&mut head, peer);
        let (pool, permit) = self.select_pool(&head, is_task).await?;
        let (source, running) = (self.clone(), self.running.clone());
        let exchange = async move {
            let _guards = (permit, running);
            let started = Instant::now();
            let result = pool
                .exchange(CALL, encode_head(head), body.to_bytes(), limit, Some(client))
                .await;
            source.check_files(&pool, started, result)
        };
        // Use a separate task, so that an infinite loop is stopped even if the caller disconnects.
        let frame = spawn_local(exchange).await;
        parse_response(frame.expect("the task does not panic and is never aborted")?)
    }

    /// Ensures that a call's temporary files cannot break the next call. Replaces `result` if they broke this one.
    fn check_files(
        &self,
        pool: &Pool,
        started: Instant,
        result: Result<Frame, Failure>,
    ) -> Result<Frame, Failure> {
        let has_failed = !matches!(&result, Ok(frame) if !frame.head.starts_with(b"5"));
        if !has_failed && started.elapsed() < QUICK_CALL {
            return result;
        }
        // SIGKILL can mean that the replica ran out of memory, to which even a few files contribute.
        let is_killed = matches!(result, Err(Failure::Exited(ExitStatus::Killed(9), _)));
        self.recover_memory(is_killed);
        if let Some((_, excess)) = self.overflow.get().filter(|(at, _)| *at >= started) {
            return Err(Failure::FilesTooLarge(excess));
        }
        let lacks_room = has_failed && self.scratch.memory_limit_bytes.is_some() && self.scratch.is_full();
        if (is_killed || lacks_room) && pool.version == self.current.borrow().version {
            self.needs_cleaning.set(true);
        }
        result
    }

    /// Deletes the temporary files at once if they have caused a kill, because the watchdog could be the next victim.
    fn recover_memory(&self, is_killed: bool) {
        let kills = out_of_memory_kills();
        if (self.kills.replace(kills) != kills || is_killed)
            && let Some(excess) = self.scratch.excess()
        {
            self.overflow.set(Some((Instant::now(), excess)));
            self.clean(&self.current.borrow(), false);
        }
    }

    /// Selects the interpreter pool for a request. Waits briefly for the requested version, which may never arrive.
    async fn select_pool(
        &self,
        head: &Head,
        is_task: bool,
    ) -> Result<(Rc<Pool>, Option<OwnedSemaphorePermit>), Failure> {
        let requested = head.text(if is_task { TASK } else { VERSION });
        let requested: Option<u64> = requested.and_then(|value| value.parse().ok());
        let is_older = |pool: &Pool| {
            requested
                .is_some_and(|requested| pool.version.parse().is_ok_and(|current: u64| current < requested))
        };
        let mut pool = self.refresh().map_err(Failure::NoCode)?;
        let started = Instant::now();
        while is_older(&pool) && started.elapsed() < VERSION_TIMEOUT {
            sleep(Duration::from_millis(10)).await;
            pool = self.refresh().map_err(Failure::NoCode)?;
        }
        let Some(job) = head.text(JOB).or(is_task.then_some("")) else {
            return Ok((pool, None));
        };
        if is_older(&pool) {
            return Err(Failure::NotReadyForItem);
        }
        let version = requested.map_or_else(|| pool.version.clone(), |requested| requested.to_string());
        if version != pool.version {
            if self.changes_language(&pool.version, &version) {
                return Err(Failure::VersionGone);
            }
        } else if !is_task {
            return Ok((pool, None));
        }
        let (pool, permit) = Box::pin(self.workers.admit(&self.launcher, job, &version)).await?;
        Ok((pool, Some(permit)))
    }

    fn changes_language(&self, from: &str, to: &str) -> bool {
        languages_differ(&self.launcher.folder.join(from), &self.launcher.folder.join(to))
    }

    /// Switches to the version named in the file `current` and returns that version's interpreter pool. The file is
    /// read every time, because modification times are unreliable on an offline Pi, which has no real-time clock.
    fn refresh(&self) -> io::Result<Rc<Pool>> {
        if self.runs.get() > 0 {
            // The user sees a run end before its guard is dropped.
            self.recover_memory(false);
        }
        let version = fs::read_to_string(self.launcher.folder.join("current"))?;
        let (version, mut current) = (version.trim(), self.current.borrow_mut());
        let is_new = version != current.version && !self.changes_language(&current.version, version);
        if is_new {
            self.needs_cleaning.set(!current.version.is_empty());
            current.retire();
            *current = Pool::new(&self.launcher, version);
        }
        if self.needs_cleaning.get() {
            self.clean(&current, is_new);
        }
        Ok(current.clone())
    }

    /// Deletes the temporary files. This is postponed while calls are running, unless the folders are full.
    fn clean(&self, current: &Pool, is_new: bool) {
        let is_full = self.scratch.is_full() || self.scratch.excess().is_some();
        if is_full {
            scratch::kill_writers();
        } else if Rc::strong_count(&self.running) > 1 {
            return;
        }
        self.needs_cleaning.set(false);
        if is_new || is_full || self.scratch.is_used() {
            // Stop the interpreters too, because their code may rely on the temporary files that are being deleted.
            current.retire();
            self.workers.retire();
            self.scratch.clear();
        }
    }
}

/// Whether the folders `old` and `new` contain code in different languages.
fn languages_differ(old: &Path, new: &Path) -> bool {
    let handlers = |folder: &Path| HANDLERS.map(|name| folder.join(name).exists());
    let (old, new) = (handlers(old), handlers(new));
    let in_both = old.iter().zip(new).any(|(old, new)| *old && new);
    old.contains(&true) && new.contains(&true) && !in_both
}

/// Encodes a request's method, target and headers as a frame head, one per line.
fn encode_head(head: Head) -> Vec<u8> {
    let mut text = format!("{}\n{}", head.method, head.path_and_query()).into_bytes();
    for (name, value) in &HeaderMap::from(head.headers) {
        text.push(b'\n');
        text.extend_from_slice(name.as_str().as_bytes());
        text.extend_from_slice(b": ");
        text.extend_from_slice(value.as_bytes());
    }
    text
}

/// Converts a frame to a response. Its head contains the status and headers, one per line.
fn parse_response(frame: Frame) -> Result<Response<Content>, Failure> {
    let mut lines = frame.head.split(|byte| *byte == b'\n');
    let text = |line: &[u8]| String::from_utf8_lossy(line).into_owned();
    let status = lines.next().unwrap_or_default();
    let status = StatusCode::from_bytes(status)
        .ok()
        .filter(|status| !status.is_informational())
        .ok_or_else(|| Failure::InvalidStatus(text(status)))?;
    let mut headers = HeaderMap::new();
    for line in lines {
        let (name, value) = parse_header(line).ok_or_else(|| Failure::InvalidHeader(text(line)))?;
        headers.append(name, value);
    }
    let mut response = Response::new(status, Content::Whole(frame.body));
    response.headers = Headers::from(&headers);
    keep_end_to_end(&mut response.headers, false);
    response.headers.remove(&[CONTENT_LENGTH]);
    Ok(response)
}

fn parse_header(line: &[u8]) -> Option<(HeaderName, HeaderValue)> {
    let colon = line.iter().position(|byte| *byte == b':')?;
    let name = HeaderName::from_bytes(&line[..colon]).ok()?;
    let value = HeaderValue::from_bytes(line[colon + 1..].trim_ascii()).ok()?;
    Some((name, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_head(head: &str) -> Result<Response<Content>, Failure> {
        parse_response(Frame {
            head: head.into(),
            ..Frame::default()
        })
    }

    #[test]
    fn response_status_and_headers_are_parsed() {
        let response =
            parse_head("201\nContent-Type: a/b\nx-a: 1\nX-A: 2\ncontent-length: 7\nconnection: close")
                .unwrap();
        let response = hyper::Response::from(response);
        assert_eq!(response.status(), 201);
        assert_eq!(response.headers()["content-type"], "a/b");
        assert_eq!(response.headers().get_all("x-a").iter().count(), 2);
        assert_eq!(
            response.headers().len(),
            3,
            "connection and framing headers should be removed"
        );
    }

    #[test]
    fn invalid_status_or_header_is_quoted_in_the_error() {
        for (head, expected) in [
            ("fine", "`fine`"),
            ("100", "`100` as its status"),
            ("6", "join them into one string"),
            ("", "``"),
            ("200\nmy header: x", "`my header: x`"),
        ] {
            let message = parse_head(head).err().unwrap().to_string();
            assert!(message.contains(expected), "{message}");
        }
    }

    #[test]
    fn language_change_between_versions_is_detected() {
        let folder = tempfile::tempdir().unwrap();
        let version = |name: &str, file: &str| {
            let version = folder.path().join(name);
            fs::create_dir(&version).unwrap();
            fs::write(version.join(file), "").unwrap();
            version
        };
        let python = version("7", "handler.py");
        assert!(languages_differ(&python, &version("8", "handler.js")));
        assert!(!languages_differ(&python, &version("9", "handler.py")));
        let first = folder.path().join("");
        assert!(
            !languages_differ(&first, &python),
            "the first version is not a language change"
        );
    }

    #[test]
    fn request_head_is_encoded_as_lines() {
        let request = hyper::Request::post("/a%20b?c=d")
            .header("X-A", "1")
            .body(())
            .unwrap();
        assert_eq!(
            encode_head(request.into_parts().0.into()),
            b"POST\n/a%20b?c=d\nx-a: 1"
        );
    }
}
