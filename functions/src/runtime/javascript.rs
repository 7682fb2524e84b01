//! The JavaScript runtime, which embeds the QuickJS engine.
//!
//! ```text
//!   watchdog ──► listen (a thread) ──► serve (the engine's thread) ──► calls.js, node/*.js, the function's code
//!                                        ▲                                 │ host: the log, files, timers, requests
//!                                        └─ finished timers and requests ◄─┘
//! ```
//!
//! Each call of a script gets a separate engine ([`isolated`]).
//!
//! The listener thread can interrupt endless loops. The watchdog handles any other kind of hang.

mod host;
mod isolated;
mod modules;

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::{mem, thread};

use rquickjs::function::{Func, IntoArgs};
use rquickjs::{Context, Ctx, Error, Function, IntoJs, Object, Persistent, Runtime, TypedArray, Value};
use tokio::runtime::{Builder, LocalOptions};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use self::host::{Content, Finished};
use super::channel::{self, ASK, CALL, Frame, Inbox, LOAD, Outbox};
use crate::tools::Failure;

/// The stack that JavaScript may use, which limits the depth of recursion. Only the part in use takes up memory.
const ENGINE_STACK: usize = 3584 << 10;

/// An event for the engine's thread.
enum Event {
    Asked(Frame),
    /// A timer or request has finished.
    Finished(Finished),
}

/// State shared between the listener and the engine, for interrupting calls. Call id 0 means none.
#[derive(Default)]
struct Halt {
    /// The call whose code is running, or 0 if that is unknown.
    running: AtomicU32,
    /// The call that has timed out.
    wanted: AtomicU32,
    /// Set when an engine that serves a single call has responded.
    is_over: AtomicBool,
}

impl Halt {
    /// Returns whether the engine should interrupt the running code.
    fn is_due(&self) -> bool {
        let (running, wanted) = (self.running.load(Relaxed), self.wanted.load(Relaxed));
        self.is_over.load(Relaxed) || (wanted != 0 && (running == 0 || running == wanted))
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
    let (events, coming) = unbounded_channel();
    let halt = Arc::new(Halt::default());
    let (to, shared) = (events.clone(), halt.clone());
    thread::Builder::new().spawn(move || listen(inbox, &to, &shared))?;
    engine(&events, coming, &halt, &Arc::new(outbox), None).map(|()| 0)
}

/// Runs the program in the console. console/run.js ends the process with the program's exit code.
///
/// # Errors
/// Fails if there is too little memory for the engine.
pub(super) fn run_in_console() -> Result<u8, Failure> {
    let (events, coming) = unbounded_channel();
    _ = events.send(Event::Asked(Frame {
        kind: LOAD,
        call: 0,
        head: String::new(),
        body: Vec::new(),
    }));
    let outbox = Arc::new(Outbox::discarding()?);
    engine(
        &events,
        coming,
        &Arc::default(),
        &outbox,
        Some("console".to_owned()),
    )
    .map(|()| 1)
}

/// Runs an engine on this thread. If `isolated` is set, it gives calls.js the kind of code, and the engine stops after
/// one call.
fn engine(
    events: &UnboundedSender<Event>,
    coming: UnboundedReceiver<Event>,
    halt: &Arc<Halt>,
    outbox: &Arc<Outbox>,
    isolated: Option<String>,
) -> Result<(), Failure> {
    let no_engine = |why: Error| Failure::Usage(format!("the engine cannot start: {why}"));
    let engine = Runtime::new().map_err(no_engine)?;
    engine.set_max_stack_size(ENGINE_STACK);
    let shared = halt.clone();
    engine.set_interrupt_handler(Some(Box::new(move || shared.is_due())));
    let rejections = Rejections::default();
    let tracker = rejections.clone();
    engine.set_host_promise_rejection_tracker(Some(Box::new(move |ctx, promise, reason, is_handled| {
        let tracker = tracker.borrow().clone();
        if let Some(tracker) = tracker.and_then(|tracker| tracker.restore(&ctx).ok()) {
            _ = tracker.call::<_, ()>((promise, reason, is_handled));
        }
    })));
    let context = Context::full(&engine).map_err(no_engine)?;
    let tasks = Builder::new_current_thread()
        .enable_all()
        .build_local(LocalOptions::default())?;
    let served = context.with(|ctx| {
        let calls = start(&ctx, events, halt, outbox, isolated)?;
        let reject: Function<'_> = calls.get("reject")?;
        *rejections.borrow_mut() = Some(Persistent::save(&ctx, reject));
        tasks.block_on(serve(&calls, coming, halt, outbox))
    });
    // The persistent handle must be dropped before the engine.
    drop(rejections.take());
    served.map_err(no_engine)
}

/// Reads frames from the watchdog, even while the engine is busy.
fn listen(mut inbox: Inbox, events: &UnboundedSender<Event>, halt: &Halt) {
    loop {
        let frame = inbox.receive();
        if frame.kind == channel::STOP {
            halt.wanted.store(frame.call, Relaxed);
        }
        if events.send(Event::Asked(frame)).is_err() {
            return;
        }
    }
}

/// Prepares the engine, and returns the exports of calls.js.
fn start<'js>(
    ctx: &Ctx<'js>,
    events: &UnboundedSender<Event>,
    halt: &Arc<Halt>,
    outbox: &Arc<Outbox>,
    isolated: Option<String>,
) -> Result<Object<'js>, Error> {
    let (events, halt, outbox) = (events.clone(), halt.clone(), outbox.clone());
    let kind = isolated.as_deref();
    let main = if kind == Some("console") {
        "./console/run.js"
    } else {
        "./calls.js"
    };
    let host = host::object(ctx, kind == Some("script"), move |finished| {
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
    let answer = move |call: u32, head: String, body: Content| {
        outbox.answer(call, &head, &body.0);
        halt.is_over.store(is_isolated, Relaxed);
    };
    host.set("answer", Func::from(answer))?;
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
    mut coming: UnboundedReceiver<Event>,
    halt: &Halt,
    outbox: &Outbox,
) -> Result<(), Error> {
    let ctx = calls.ctx();
    // The location at which the code was interrupted, kept until its call gets a response.
    let mut interrupted = String::new();
    while let Some(event) = coming.recv().await {
        let mut outcome = match event {
            Event::Asked(Frame { kind: LOAD, call, .. }) => {
                // If loading fails, the first call retries it and reports the error.
                if run_in(calls, "load", ()).is_err() {
                    ctx.catch();
                }
                outbox.answer(call, "", b"");
                Ok(())
            }
            Event::Asked(Frame { kind: ASK, .. }) => {
                outbox.say_free();
                Ok(())
            }
            Event::Asked(Frame {
                kind: CALL,
                call,
                head,
                body,
            }) => {
                halt.running.store(call, Relaxed);
                content(ctx, body).and_then(|body| run_in(calls, "call", (call, head, body)))
            }
            Event::Asked(Frame { call, body, .. }) => {
                halt.wanted.store(0, Relaxed);
                let limit = String::from_utf8_lossy(&body).into_owned();
                run_in(calls, "stop", (call, limit, mem::take(&mut interrupted)))
            }
            Event::Finished(finished) => run_in(calls, "settle", (finished,)),
        };
        // Run the pending promise jobs.
        loop {
            if halt.is_over.load(Relaxed) {
                ctx.catch();
                return Ok(());
            }
            if let Err(why) = outcome {
                if !why.is_exception() {
                    return Err(why);
                }
                // The code was interrupted or ran out of memory, and JavaScript can catch neither.
                let reason = ctx.catch();
                if halt.wanted.swap(0, Relaxed) == 0 {
                    run_in(calls, "broken", (halt.running.load(Relaxed), reason))?;
                } else if let Some(error) = reason.as_object() {
                    // The newline keeps this non-empty even without a stack trace.
                    interrupted = error.get::<_, String>("stack").unwrap_or_default() + "\n";
                }
            }
            let is_stopping = !interrupted.is_empty() || halt.wanted.load(Relaxed) != 0;
            outcome = match ctx.drain_jobs() {
                Ok(()) => match calls.get::<_, Function<'_>>("idle")?.call((is_stopping,)) {
                    Ok(false) if !halt.is_over.load(Relaxed) => break,
                    more => more.map(drop),
                },
                Err(job) => Err(ctx.throw(job.into_value(ctx)?)),
            };
        }
        halt.running.store(0, Relaxed);
    }
    Ok(())
}

/// Calls a function exported by calls.js.
fn run_in<'js>(calls: &Object<'js>, function: &str, values: impl IntoArgs<'js>) -> Result<(), Error> {
    calls.get::<_, Function<'js>>(function)?.call(values)
}
