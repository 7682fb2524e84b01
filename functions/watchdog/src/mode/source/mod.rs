//! `mode=source`: interpreters that stay up run code that is below `function_path`, and a new version of it at the next request.
//!
//! That folder has a file `current` with the name of the version that counts, and a folder of that name with the code. A new version
//! gets a new interpreter; the old one ends with its last call. One in another language is for the replicas that take over soon.
//!
//! ```text
//!   request ──► Source ──► Interpreter (a process, messages over its standard input) ──► answer
//!               which version, which interpreter, how long
//! ```
//!
//! One interpreter takes several calls at a time. If it hangs, another one takes the next; the call that takes too long is answered with
//! the line where it was, and its interpreter ends.

mod failure;
mod frame;
mod interpreter;
mod jobs;

use std::cell::{Cell, RefCell};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use http1::name::CONTENT_LENGTH;
use http1::{Headers, Name, Response};
use hyper::StatusCode;
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use tokio::sync::{Semaphore, oneshot};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

use self::failure::Failure;
use self::frame::{CALL, Frame, LOAD, MOST, STOP};
use self::interpreter::Interpreter;
use self::jobs::{Client, TASK};
use super::http::{START_PATIENCE, keep_end_to_end, time_limit};
use super::{failed_with, set_duration};
use crate::answer::Content;
use crate::children::{Children, Ended};
use crate::config::{Config, Fprocess, LogFormat};
use crate::deadline::Deadline;
use crate::duration::GoDuration;
use crate::log::log;
use crate::log_sink::{self, Stream};
use crate::request::{Head, Request};

/// How long all interpreters may be silent while a call waits for one, before another is started.
const SILENCE: Duration = Duration::from_millis(100);

/// The most interpreters at a time, apart from those that are ending.
const MOST_INTERPRETERS: usize = 4;

/// How long an interpreter may take to report the location of a call that has timed out.
const LAST_WORDS: Duration = Duration::from_secs(1);

/// The file with the handler, in each language.
const HANDLERS: [&str; 3] = ["handler.py", "handler.js", "handler.sh"];

/// The header by which a caller asks for an answer of this version of the code, or a later one: who has just saved it.
const VERSION: Name = Name::new("x-function-version");

/// The header with which the editor asks for a call's lines to be marked in the log.
const RUN: Name = Name::new("x-function-run");

/// How long a caller waits for the version in [`VERSION`].
const VERSION_PATIENCE: Duration = Duration::from_secs(5);

/// How long the interpreters for items stay without one, at least.
const WORKER_IDLE: Duration = Duration::from_secs(60);

pub(crate) struct Source {
    fprocess: Fprocess,
    folder: PathBuf,
    relaying: LogFormat,
    children: Rc<Children>,
    exec_timeout: Option<Duration>,
    /// The last value read from the file `current`.
    version: RefCell<String>,
    /// Those of the current version.
    interpreters: RefCell<Vec<Rc<Interpreter>>>,
    /// A permit for each free interpreter, and for some that have ended: who finds none free waits again.
    turns: Rc<Semaphore>,
    /// Shared with each call that waits for one.
    line: Rc<()>,
    /// Separate interpreters for the items of `bramble.map`, while there are any.
    worker: RefCell<Weak<Self>>,
    /// Whether an item has arrived since the last check.
    had_item: Cell<bool>,
}

impl Source {
    pub(crate) fn new(
        config: &Config,
        fprocess: &Fprocess,
        folder: PathBuf,
        children: Rc<Children>,
    ) -> Rc<Self> {
        Rc::new(Self {
            fprocess: fprocess.clone(),
            folder,
            relaying: config.relaying,
            children,
            exec_timeout: config.exec_timeout,
            version: RefCell::default(),
            interpreters: RefCell::default(),
            turns: Rc::new(Semaphore::new(0)),
            line: Rc::default(),
            worker: RefCell::default(),
            had_item: Cell::default(),
        })
    }

    /// Returns the interpreters for items. Because they are separate, an item never waits for the call that sent it.
    fn worker(self: &Rc<Self>) -> Rc<Self> {
        self.had_item.set(true);
        if let Some(worker) = self.worker.borrow().upgrade() {
            return worker;
        }
        let worker = Rc::new(Self {
            fprocess: self.fprocess.clone(),
            folder: self.folder.clone(),
            children: self.children.clone(),
            version: self.version.clone(),
            interpreters: RefCell::default(),
            turns: Rc::new(Semaphore::new(0)),
            line: Rc::default(),
            worker: RefCell::default(),
            had_item: Cell::default(),
            ..**self
        });
        self.worker.replace(Rc::downgrade(&worker));
        let (source, kept) = (self.clone(), worker.clone());
        spawn_local(async move {
            while source.had_item.take() || Rc::strong_count(&kept) > 1 {
                sleep(WORKER_IDLE).await;
            }
        });
        worker
    }

    /// Returns when the code is loaded, or took longer than [`START_PATIENCE`]. If loading failed, the first call reports why.
    pub(crate) async fn started(&self) {
        _ = self
            .exchange(LOAD, Vec::new(), Bytes::new(), Some(START_PATIENCE), None)
            .await;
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
            .answer(request, deadline.clone())
            .await
            .unwrap_or_else(|why| {
                log!("Function failed: {why}");
                // The interpreter logs the end of a call itself, unless it gave no response.
                let has_responded = matches!(why, Failure::InvalidStatus(_) | Failure::InvalidHeader(_));
                if let Some(line) = last_line.filter(|_| !has_responded) {
                    log_sink::write(Stream::Stderr, line.as_bytes());
                }
                response(why.frame()).unwrap_or_else(|_| failed_with(StatusCode::INTERNAL_SERVER_ERROR, why))
            });
        set_duration(&mut response.headers, started);
        response
    }

    async fn answer(
        self: &Rc<Self>,
        request: Request,
        deadline: Rc<Deadline>,
    ) -> Result<Response<Content>, Failure> {
        let Request {
            mut head, body, peer, ..
        } = request;
        let limit = time_limit(&head, self.exec_timeout);
        let body = Limited::new(body, MOST).collect().await;
        let body = body.map_err(|why| match why.is::<LengthLimitError>() {
            true => Failure::RequestTooLarge,
            false => Failure::IncompleteRequest,
        })?;
        let source = match jobs::verify_item(&mut head, peer) {
            true => self.worker(),
            false => self.clone(),
        };
        source.awaited(&head).await;
        let (presence, _until_dropped) = oneshot::channel();
        let exchange = async move {
            source
                .exchange(
                    CALL,
                    described(head),
                    body.to_bytes(),
                    limit,
                    Some(Client { presence, deadline }),
                )
                .await
        };
        // A task of its own: a loop that never ends is stopped also when the caller has left.
        let frame = spawn_local(exchange).await;
        response(frame.expect("the task does not panic and is never aborted")?)
    }

    /// Waits for the version of the code that the caller has just saved; not for long, as it may never come.
    async fn awaited(&self, head: &Head) {
        let wanted = head
            .text(VERSION)
            .or(head.text(TASK))
            .and_then(|value| value.parse().ok());
        let wanted: u64 = wanted.unwrap_or(0);
        let is_older = || {
            let known = self.look().is_ok().then(|| self.version.borrow().parse().ok());
            known.flatten().is_some_and(|known: u64| known < wanted)
        };
        let began = Instant::now();
        while is_older() && began.elapsed() < VERSION_PATIENCE {
            sleep(Duration::from_millis(10)).await;
        }
    }

    /// Has an interpreter answer a call.
    async fn exchange(
        &self,
        kind: u32,
        head: Vec<u8>,
        body: Bytes,
        limit: Option<Duration>,
        client: Option<Client>,
    ) -> Result<Frame, Failure> {
        self.look().map_err(Failure::NoCode)?;
        // A limit too far away to be represented is no limit.
        let limit = limit.unwrap_or(Duration::MAX);
        // Starting an interpreter does not count towards the time limit of any call that waits for it.
        let is_starting = !self.interpreters.borrow().iter().any(|one| one.is_up());
        let patience = if is_starting {
            START_PATIENCE
        } else {
            Duration::ZERO
        };
        let mut late = pin!(sleep(limit.saturating_add(patience)));
        let interpreter = tokio::select! {
            found = self.interpreter() => found?,
            () = &mut late => return Err(Failure::TooSlow(GoDuration(limit), None)),
        };
        let (call, mut answer, jobs) = interpreter.begin(kind, head, body);
        let late = async {
            if is_starting || !interpreter.is_up() {
                _ = timeout(START_PATIENCE, interpreter.started()).await;
                late.set(sleep(limit));
            }
            match client {
                Some(client) => client.outwait(late, jobs).await,
                None => late.await,
            }
        };
        if Rc::strong_count(&self.line) > 1 {
            interpreter.ask();
        }
        let answer = tokio::select! {
            answer = &mut answer => answer,
            () = late => return self.stop(&interpreter, call, answer, GoDuration(limit)).await,
        };
        self.release();
        let ended = || interpreter.ended().unwrap_or(Ended::Exited(0));
        answer.map_err(|_| Failure::Ended(ended(), interpreter.crashed_in()))
    }

    /// Answers a call that takes too long with the line where it is. Its interpreter gets no more calls, and ends with its last one.
    async fn stop(
        &self,
        interpreter: &Rc<Interpreter>,
        call: u32,
        mut answer: oneshot::Receiver<Frame>,
        limit: GoDuration,
    ) -> Result<Frame, Failure> {
        self.interpreters
            .borrow_mut()
            .retain(|other| !Rc::ptr_eq(other, interpreter));
        interpreter.tell(Frame {
            kind: STOP,
            call,
            body: limit.to_string().into(),
            ..Frame::default()
        });
        if let Ok(Ok(answer)) = timeout(LAST_WORDS, &mut answer).await {
            return Ok(answer);
        }
        if interpreter.calls_under_way() == 1 {
            // It is not responding, and no other call needs it.
            interpreter.abort();
            _ = timeout(LAST_WORDS, answer).await;
        }
        Err(Failure::TooSlow(limit, interpreter.crashed_in()))
    }

    /// An interpreter of the current version that can take a call.
    async fn interpreter(&self) -> Result<Rc<Interpreter>, Failure> {
        loop {
            match self.turns.try_acquire() {
                Ok(turn) => turn.forget(),
                Err(_) => self.wait().await.map_err(Failure::NotStarted)?,
            }
            let interpreters = self.interpreters.borrow();
            let mut living = interpreters.iter().filter(|one| one.ended().is_none());
            if let Some(free) = living.find(|one| one.take()) {
                return Ok(free.clone());
            }
        }
    }

    /// Waits until an interpreter may be free. Starts another if there is none or all of them hang.
    async fn wait(&self) -> io::Result<()> {
        // Keeps its place in the line while time passes.
        let _waits = self.line.clone();
        let mut turn = pin!(self.turns.acquire());
        loop {
            let heard = self.ask();
            if heard.is_empty() {
                self.start()?;
            }
            if let Ok(turn) = timeout(SILENCE, turn.as_mut()).await {
                turn.expect("the semaphore is never closed").forget();
                return Ok(());
            }
            let all_hang = heard.iter().all(Option::is_some) && heard == self.ask();
            if all_hang && (1..MOST_INTERPRETERS).contains(&heard.len()) {
                // Without room for another one, the call waits for these.
                _ = self.start();
            }
        }
    }

    /// Reads the current version. The file's modification time is unreliable, because a Pi without a network has no clock.
    fn look(&self) -> io::Result<()> {
        let version = fs::read_to_string(self.folder.join("current"))?;
        let version = version.trim();
        if version == *self.version.borrow() {
            return Ok(());
        }
        let known = self.folder.join(&*self.version.borrow());
        if !is_translated(&known, &self.folder.join(version)) {
            self.interpreters.borrow_mut().clear();
            self.version.replace(version.to_owned());
        }
        Ok(())
    }

    fn start(&self) -> io::Result<()> {
        let folder = self.folder.join(&*self.version.borrow());
        let folder = folder.to_str().ok_or(io::ErrorKind::InvalidFilename)?;
        let interpreter =
            Interpreter::start(&self.fprocess, folder, self.relaying, &self.children, &self.turns)?;
        self.interpreters.borrow_mut().push(interpreter);
        Ok(())
    }

    /// Asks each running interpreter whether it can take a call, and returns how much has been received from it.
    fn ask(&self) -> Vec<Option<u32>> {
        let mut interpreters = self.interpreters.borrow_mut();
        interpreters.retain(|interpreter| interpreter.ended().is_none());
        interpreters.iter().for_each(|interpreter| interpreter.ask());
        interpreters
            .iter()
            .map(|interpreter| interpreter.heard())
            .collect()
    }

    /// One interpreter is enough once none of them hangs.
    fn release(&self) {
        let mut interpreters = self.interpreters.borrow_mut();
        if interpreters.len() > 1 && interpreters.iter().all(|one| one.calls_under_way() == 0) {
            interpreters.truncate(1);
        }
    }
}

/// Whether the code in the folder `new` is in another language than that in `old`.
fn is_translated(old: &Path, new: &Path) -> bool {
    let handlers = |folder: &Path| HANDLERS.map(|name| folder.join(name).exists());
    let (old, new) = (handlers(old), handlers(new));
    let in_both = old.iter().zip(new).any(|(old, new)| *old && new);
    old.contains(&true) && new.contains(&true) && !in_both
}

/// The head of a call's message: method, address and headers, a line each.
fn described(head: Head) -> Vec<u8> {
    let mut text = format!("{}\n{}", head.method, head.path_and_query()).into_bytes();
    for (name, value) in &HeaderMap::from(head.headers) {
        text.push(b'\n');
        text.extend_from_slice(name.as_str().as_bytes());
        text.extend_from_slice(b": ");
        text.extend_from_slice(value.as_bytes());
    }
    text
}

/// The answer in a message: status and headers, a line each, and the body.
fn response(frame: Frame) -> Result<Response<Content>, Failure> {
    let mut lines = frame.head.split(|byte| *byte == b'\n');
    let text = |line: &[u8]| String::from_utf8_lossy(line).into_owned();
    let status = lines.next().unwrap_or_default();
    let status = StatusCode::from_bytes(status)
        .ok()
        .filter(|status| !status.is_informational())
        .ok_or_else(|| Failure::InvalidStatus(text(status)))?;
    let mut headers = HeaderMap::new();
    for line in lines {
        let (name, value) = header(line).ok_or_else(|| Failure::InvalidHeader(text(line)))?;
        headers.append(name, value);
    }
    let mut response = Response::new(status, Content::Whole(frame.body));
    response.headers = Headers::from(&headers);
    keep_end_to_end(&mut response.headers, false);
    response.headers.remove(&[CONTENT_LENGTH]);
    Ok(response)
}

fn header(line: &[u8]) -> Option<(HeaderName, HeaderValue)> {
    let colon = line.iter().position(|byte| *byte == b':')?;
    let name = HeaderName::from_bytes(&line[..colon]).ok()?;
    let value = HeaderValue::from_bytes(line[colon + 1..].trim_ascii()).ok()?;
    Some((name, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(head: &str) -> Result<Response<Content>, Failure> {
        response(Frame {
            head: head.into(),
            ..Frame::default()
        })
    }

    #[test]
    fn an_answer_has_a_status_and_headers() {
        let answer =
            answer("201\nContent-Type: a/b\nx-a: 1\nX-A: 2\ncontent-length: 7\nconnection: close").unwrap();
        let answer = hyper::Response::from(answer);
        assert_eq!(answer.status(), 201);
        assert_eq!(answer.headers()["content-type"], "a/b");
        assert_eq!(answer.headers().get_all("x-a").iter().count(), 2);
        assert_eq!(
            answer.headers().len(),
            3,
            "the connection is the watchdog's affair"
        );
    }

    #[test]
    fn an_invalid_response_is_reported_with_its_line() {
        for (head, line) in [
            ("fine", "`fine`"),
            ("100", "`100` as its status"),
            ("6", "join them into one string"),
            ("", "``"),
            ("200\nmy header: x", "`my header: x`"),
        ] {
            let why = answer(head).err().unwrap().to_string();
            assert!(why.contains(line), "{why}");
        }
    }

    #[test]
    fn code_in_another_language_is_not_for_this_interpreter() {
        let folder = tempfile::tempdir().unwrap();
        let version = |name: &str, file: &str| {
            let version = folder.path().join(name);
            fs::create_dir(&version).unwrap();
            fs::write(version.join(file), "").unwrap();
            version
        };
        let python = version("7", "handler.py");
        assert!(is_translated(&python, &version("8", "handler.js")));
        assert!(!is_translated(&python, &version("9", "handler.py")));
        let first = folder.path().join("");
        assert!(!is_translated(&first, &python), "there was none before");
    }

    #[test]
    fn a_call_is_described_in_lines() {
        let request = hyper::Request::post("/a%20b?c=d")
            .header("X-A", "1")
            .body(())
            .unwrap();
        assert_eq!(
            described(request.into_parts().0.into()),
            b"POST\n/a%20b?c=d\nx-a: 1"
        );
    }
}
