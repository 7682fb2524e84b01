//! `mode=source` runs the code in `function_path` in long-running interpreters, and picks up a new version of the code
//! on the next request.
//!
//! The file `current` in that folder names the subfolder with the saved code, and perhaps one that keeps serving if the
//! saved code cannot be loaded. A new version gets a new interpreter, and the old interpreter exits after its last call.
//!
//! ```text
//!   request ──► Source ──► Pool ──► Interpreter (a process, messages over its standard input) ──► response
//!               picks the  picks the interpreter,
//!               version    enforces the timeout
//! ```
//!
//! This file passes calls on. The other methods of [`Source`] are in [`versions`], [`trial`], [`files`], [`writes`] and
//! [`zone`].

mod choice;
mod failure;
mod files;
mod frame;
mod interpreter;
pub(super) mod jobs;
mod pool;
mod time_limits;
mod trial;
mod turns;
mod versions;
mod writes;
mod written;
mod zone;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::time::{Duration, Instant};

use http_body_util::{BodyExt, LengthLimitError, Limited};
use http1::name::CONTENT_LENGTH;
use http1::{Headers, Name, Response};
use hyper::StatusCode;
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use tokio::sync::{Notify, oneshot};
use tokio::task::spawn_local;

use self::choice::{Current, number};
use self::failure::Failure;
use self::frame::{CALL, Frame, MAX_BODY_BYTES};
use self::jobs::{TASK, Workers};
use self::pool::{Launcher, Pool};
use self::time_limits::Client;
use self::trial::Trial;
use self::turns::Turns;
use self::zone::Zone;
use super::http::{keep_end_to_end, time_limit};
use super::{error_response, set_duration};
use crate::children::Children;
use crate::config::{Config, Fprocess};
use crate::deadline::Deadline;
use crate::log::log;
use crate::log_sink::{self, Stream};
use crate::mode::Content;
use crate::request::{Head, Request};
use crate::scheduled::Handler;
use crate::scratch::{Excess, Scratch};
use crate::usage::{MemoryEvents, out_of_memory_kills};

/// The handler's file name in each language.
const HANDLERS: [&str; 3] = ["handler.py", "handler.js", "handler.sh"];

/// A request header with the minimum version of the code that may serve the call, typically sent just after saving that
/// version. A job item must run on exactly the given version.
const VERSION: Name = Name::new("x-function-version");

/// The header that the editor sends to have a call's log lines tagged.
const RUN: Name = Name::new("x-function-run");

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
    current: RefCell<Current>,
    zone: RefCell<Zone>,
    /// The interpreters of ordinary calls.
    serving: RefCell<Rc<Pool>>,
    /// The interpreters of calls that ask for the saved code while its fallback serves.
    unserved: RefCell<Weak<Pool>>,
    workers: Rc<Workers>,
    trial: RefCell<Trial>,
    trial_ended: Notify,
    /// Until when ordinary calls wait for the saved code to load.
    held_until: Cell<Instant>,
    turns: Rc<Turns>,
    /// The files that calls of the serving code have tried to change.
    written: RefCell<BTreeSet<PathBuf>>,
    scratch: Scratch,
    /// The interpreters for which the serving code's temporary files have been set aside.
    newcomer: RefCell<Option<Weak<Pool>>>,
    /// Whether the temporary files must be deleted at the next opportunity.
    needs_cleaning: Cell<bool>,
    /// The number of console runs in progress.
    runs: Cell<usize>,
    /// The latest reading of [`out_of_memory_kills`].
    kills: Cell<Option<u64>>,
    /// The kernel's counts when an interpreter was last killed during a call.
    at_last_kill: Cell<MemoryEvents>,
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
            current: RefCell::default(),
            zone: RefCell::default(),
            serving: RefCell::new(Pool::new(&launcher, "")),
            unserved: RefCell::default(),
            launcher,
            workers: Workers::new(),
            trial: RefCell::default(),
            trial_ended: Notify::new(),
            held_until: Cell::new(Instant::now()),
            turns: Turns::new(),
            written: RefCell::default(),
            newcomer: RefCell::default(),
            scratch: Scratch {
                folders: config.private_tmp.clone(),
                memory_limit_bytes: config.memory_limit_bytes,
            },
            runs: Cell::default(),
            kills: Cell::new(out_of_memory_kills()),
            at_last_kill: Cell::new(MemoryEvents::read()),
            overflow: Cell::default(),
            needs_cleaning: Cell::default(),
            running: Rc::default(),
        })
    }

    /// Returns the number of handlers and console runs in progress, including those whose clients have left.
    pub(crate) fn running(&self) -> usize {
        Rc::strong_count(&self.running) - 1
    }

    /// Prepares a console run, which always uses the saved code. Returns `None` if the requested version has not
    /// arrived yet. Otherwise returns a guard that prevents the run's temporary files and source code from being
    /// deleted.
    pub(crate) fn begin_run(self: &Rc<Self>, run: &Head) -> Option<impl Sized + use<>> {
        self.refresh().ok()?;
        let saved = self.current.borrow().saved.clone();
        if number(&saved) < run.text(TASK).and_then(number) {
            return None;
        }
        self.runs.set(self.runs.get() + 1);
        Some(RunGuard {
            source: self.clone(),
            _running: self.running.clone(),
            _version: Pool::new(&self.launcher, &saved),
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
                let has_responded = matches!(
                    error,
                    Failure::InvalidStatus(_) | Failure::InvalidHeader(_) | Failure::FilesNotKept(_)
                );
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
        let (pool, permit, mut turn) = self.select_in_turn(&head, is_task, limit).await?;
        if !self.has_own_files(&pool) {
            self.put_files_back();
        }
        let (source, running) = (self.clone(), self.running.clone());
        let scheduled = head.scheduled.map(|_| Handler::start());
        let exchange = async move {
            let started = Instant::now();
            let result = {
                let call = pin!(pool.exchange(CALL, encode_head(head), body.to_bytes(), limit, Some(client)));
                turn.limit(pool.started(), call).await
            };
            let mut result = source.check_files(&pool, started, result);
            if let Some(written) = result.as_mut().ok().and_then(|frame| frame.written.take())
                && let Ok(response) = result
            {
                result = Box::pin(source.keep_files(*written, response, &mut turn)).await;
            }
            drop((pool, permit, running, scheduled, turn));
            if source.is_quiet() {
                source.put_files_back();
            }
            result
        };
        // Use a separate task, so that an infinite loop is stopped even if the caller disconnects.
        let frame = spawn_local(exchange).await;
        parse_response(frame.expect("the task does not panic and is never aborted")?)
    }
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
