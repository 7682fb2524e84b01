//! The JavaScript runtime, which embeds the QuickJS engine.
//!
//! ```text
//!   watchdog ──► listener ──► serve ──► calls.js, node/*.js, the function's code
//!                               ▲                                 │ host: the log, files, timers, requests
//!                               └─ finished timers and requests ◄─┘
//! ```
//!
//! Each call of a script gets a separate engine ([`isolated`]).
//!
//! While code runs, the engine regularly checks the [`listener`] for timeouts, which interrupt endless loops. The
//! watchdog handles any other kind of hang.

mod host;
mod isolated;
mod listener;
mod modules;

use std::cell::RefCell;
use std::mem;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};

use rquickjs::function::{Func, IntoArgs};
use rquickjs::{Context, Ctx, Error, Function, IntoJs, Object, Persistent, Runtime, TypedArray, Value};
use tokio::runtime::{Builder, LocalOptions};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use self::host::{Content, Finished};
use self::listener::Listener;
use super::channel::{self, ASK, CALL, Frame, Inbox, LOAD, Outbox};
use crate::failure::Failure;

/// The stack that JavaScript may use, which limits the depth of recursion. Only the part in use takes up memory.
const ENGINE_STACK: usize = 3584 << 10;

/// An event for the engine's thread.
enum Event {
    Received(Frame),
    /// A timer or request has finished.
    Finished(Finished),
}

/// The state for interrupting calls, which an isolated engine shares with the main one. A call id of 0 means no call.
#[derive(Default)]
struct InterruptState {
    /// The call whose code is running, or 0 if that is unknown.
    running: AtomicU32,
    /// The call that has timed out.
    timed_out: AtomicU32,
    /// Set when an engine that serves a single call has responded.
    is_finished: AtomicBool,
}

impl InterruptState {
    /// Returns whether the engine should interrupt the running code.
    fn should_interrupt(&self) -> bool {
        let (running, timed_out) = (self.running.load(Relaxed), self.timed_out.load(Relaxed));
        self.is_finished.load(Relaxed) || (timed_out != 0 && (running == 0 || running == timed_out))
    }
}

type Rejections = Rc<RefCell<Option<Persistent<Function<'static>>>>>;

/// Serves calls until the watchdog exits.
///
/// # Errors
/// If standard input cannot be used, or there is too little memory for the engine.
pub(super) fn run() -> Result<u8, Failure> {
    let (inbox, outbox) = channel::open()?;
    super::working_folder::remove_abandoned();
    let (events, receiver) = unbounded_channel();
    engine(
        &events,
        receiver,
        Some(inbox),
        &Arc::default(),
        &Arc::new(outbox),
        None,
    )
    .map(|()| 0)
}

/// Runs the program in the console. console/run.js ends the process with the program's exit code.
///
/// # Errors
/// Fails if there is too little memory for the engine.
pub(super) fn run_in_console() -> Result<u8, Failure> {
    let (events, receiver) = unbounded_channel();
    _ = events.send(Event::Received(Frame {
        kind: LOAD,
        call: 0,
        head: String::new(),
        body: Vec::new(),
    }));
    let outbox = Arc::new(Outbox::discarding()?);
    engine(
        &events,
        receiver,
        None,
        &Arc::default(),
        &outbox,
        Some("console".to_owned()),
    )
    .map(|()| 1)
}

/// Runs a JavaScript engine on this thread. If `isolated` is set, the engine serves a single call or console run, and
/// the value names the kind of code, such as `script` or `console`. Only the main engine has an `inbox`.
fn engine(
    events: &UnboundedSender<Event>,
    receiver: UnboundedReceiver<Event>,
    inbox: Option<Inbox>,
    interrupt: &Arc<InterruptState>,
    outbox: &Arc<Outbox>,
    isolated: Option<String>,
) -> Result<(), Failure> {
    let start_failed = |error: Error| Failure::Usage(format!("the engine cannot start: {error}"));
    let engine = Runtime::new().map_err(start_failed)?;
    engine.set_max_stack_size(ENGINE_STACK);
    let tasks = Builder::new_current_thread()
        .enable_all()
        .build_local(LocalOptions::default())?;
    let listener = tasks
        .block_on(async { inbox.map(Listener::new).transpose() })?
        .map(Rc::new);
    let (shared, frames) = (interrupt.clone(), listener.clone());
    engine.set_interrupt_handler(Some(Box::new(move || {
        if let Some(frames) = &frames {
            frames.read_ahead(&shared);
        }
        shared.should_interrupt()
    })));
    let rejections = Rejections::default();
    let tracker = rejections.clone();
    engine.set_host_promise_rejection_tracker(Some(Box::new(move |ctx, promise, reason, is_handled| {
        let tracker = tracker.borrow().clone();
        if let Some(tracker) = tracker.and_then(|tracker| tracker.restore(&ctx).ok()) {
            _ = tracker.call::<_, ()>((promise, reason, is_handled));
        }
    })));
    let context = Context::full(&engine).map_err(start_failed)?;
    let served = context.with(|ctx| {
        let calls = start(&ctx, events, interrupt, outbox, isolated)?;
        let reject: Function<'_> = calls.get("reject")?;
        *rejections.borrow_mut() = Some(Persistent::save(&ctx, reject));
        tasks.block_on(serve(&calls, receiver, listener.as_deref(), interrupt, outbox))
    });
    // The persistent handle must be dropped before the engine.
    drop(rejections.take());
    served.map_err(start_failed)
}

/// Prepares the engine, and returns the exports of calls.js.
fn start<'js>(
    ctx: &Ctx<'js>,
    events: &UnboundedSender<Event>,
    interrupt: &Arc<InterruptState>,
    outbox: &Arc<Outbox>,
    isolated: Option<String>,
) -> Result<Object<'js>, Error> {
    let (events, interrupt, outbox) = (events.clone(), interrupt.clone(), outbox.clone());
    let kind = isolated.as_deref();
    let main = if kind == Some("console") {
        "./console/run.js"
    } else {
        "./calls.js"
    };
    let (host, overlay) = host::object(ctx, kind == Some("script"), move |finished| {
        _ = events.send(Event::Finished(finished))
    })?;
    let is_isolated = isolated.is_some();
    match isolated {
        Some(kind) => host.set("isolated", kind)?,
        None => isolated::add_to(&host, &outbox)?,
    }
    let jobs = outbox.clone();
    host.set(
        "announceJob",
        Func::from(move |call: u32, is_start: bool| jobs.announce_job(call, is_start)),
    )?;
    let respond = move |call: u32, head: String, body: Content| {
        if let Some(folder) = overlay.close() {
            folder.hand_over(&outbox, call);
        }
        outbox.respond(call, &head, &body.0);
        interrupt.is_finished.store(is_isolated, Relaxed);
    };
    host.set("answer", Func::from(respond))?;
    modules::install(ctx, &host)?.call((main,))
}

/// Converts bytes to a JavaScript string if they are UTF-8, or else to a `Uint8Array`.
fn content<'js>(ctx: &Ctx<'js>, bytes: Vec<u8>) -> Result<Value<'js>, Error> {
    match String::from_utf8(bytes) {
        Ok(text) => text.into_js(ctx),
        Err(other) => TypedArray::<u8>::new(ctx.clone(), other.into_bytes()).map(TypedArray::into_value),
    }
}

async fn serve(
    calls: &Object<'_>,
    mut receiver: UnboundedReceiver<Event>,
    listener: Option<&Listener>,
    interrupt: &InterruptState,
    outbox: &Outbox,
) -> Result<(), Error> {
    let ctx = calls.ctx();
    // The stack trace of the interrupted code, kept until the interrupted call gets its response.
    let mut interrupted = String::new();
    loop {
        let event = tokio::select! {
            biased;
            Some(event) = receiver.recv() => event,
            Some(frame) = async { listener?.next(interrupt).await } => Event::Received(frame),
            else => return Ok(()),
        };
        let mut outcome = match event {
            Event::Received(frame) if frame.is_trial() => {
                interrupt.running.store(frame.call, Relaxed);
                call_export(calls, "trial", (frame.call,))
            }
            Event::Received(Frame { kind: LOAD, call, .. }) => {
                // If loading fails, the first call retries it and reports the error.
                if call_export(calls, "load", ()).is_err() {
                    ctx.catch();
                }
                outbox.respond(call, "", b"");
                Ok(())
            }
            Event::Received(Frame { kind: ASK, .. }) => {
                outbox.report_free();
                Ok(())
            }
            Event::Received(Frame {
                kind: CALL,
                call,
                head,
                body,
            }) => {
                interrupt.running.store(call, Relaxed);
                content(ctx, body).and_then(|body| call_export(calls, "call", (call, head, body)))
            }
            Event::Received(Frame { call, body, .. }) => {
                interrupt.timed_out.store(0, Relaxed);
                let limit = String::from_utf8_lossy(&body).into_owned();
                call_export(calls, "stop", (call, limit, mem::take(&mut interrupted)))
            }
            Event::Finished(finished) => call_export(calls, "settle", (finished,)),
        };
        // Run the pending promise jobs.
        loop {
            if interrupt.is_finished.load(Relaxed) {
                ctx.catch();
                return Ok(());
            }
            if let Err(failure) = outcome {
                if !failure.is_exception() {
                    return Err(failure);
                }
                // The code was interrupted or ran out of memory, and JavaScript can catch neither.
                let reason = ctx.catch();
                if interrupt.timed_out.swap(0, Relaxed) == 0 {
                    call_export(calls, "broken", (interrupt.running.load(Relaxed), reason))?;
                } else if let Some(error) = reason.as_object() {
                    // The newline keeps `interrupted` non-empty even if there is no stack trace.
                    interrupted = error.get::<_, String>("stack").unwrap_or_default() + "\n";
                }
            }
            let is_stopping = !interrupted.is_empty() || interrupt.timed_out.load(Relaxed) != 0;
            outcome = match ctx.drain_jobs() {
                Ok(()) => match calls.get::<_, Function<'_>>("idle")?.call((is_stopping,)) {
                    Ok(false) if !interrupt.is_finished.load(Relaxed) => break,
                    more => more.map(drop),
                },
                Err(job) => Err(ctx.throw(job.into_value(ctx)?)),
            };
        }
        interrupt.running.store(0, Relaxed);
    }
}

/// Calls a function exported by calls.js.
fn call_export<'js>(calls: &Object<'js>, function: &str, values: impl IntoArgs<'js>) -> Result<(), Error> {
    calls.get::<_, Function<'js>>(function)?.call(values)
}
