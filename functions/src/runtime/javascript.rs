//! The runtime for JavaScript: QuickJS, a small engine within this program.
//!
//! ```text
//!   watchdog ──► listen (a thread) ──► serve (the engine's thread) ──► calls.js, node/*.js, the function's code
//!                                        ▲                                 │ host: the log, files, timers, requests
//!                                        └────── what the code waits for ◄─┘
//! ```
//!
//! The listening thread can interrupt code that never ends. Whatever else takes too long is the watchdog's affair.

mod host;
mod modules;

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::{mem, thread};

use rquickjs::function::{Func, IntoArgs};
use rquickjs::{Context, Ctx, Error, Function, IntoJs, Object, Persistent, Runtime, TypedArray, Value};
use tokio::runtime::{Builder, LocalOptions};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use self::host::{Content, Finished};
use self::modules::{OWN, evaluate};
use super::channel::{self, ASK, CALL, Frame, Inbox, LOAD, Outbox};
use crate::tools::Failure;

const CALLS: &str = include_str!("javascript/calls.js");
const EXPLAIN: &str = include_str!("javascript/explain.js");

/// An event for the engine's thread.
enum Event {
    Asked(Frame),
    /// A timer or request has finished.
    Finished(Finished),
}

/// The calls that the two threads are handling; 0 means none.
#[derive(Default)]
struct Halt {
    /// The call whose code runs; also 0 while it is not known whose it is.
    running: AtomicU32,
    /// The call that takes too long.
    wanted: AtomicU32,
}

impl Halt {
    /// Whether the engine is to interrupt what it runs.
    fn is_due(&self) -> bool {
        let (running, wanted) = (self.running.load(Relaxed), self.wanted.load(Relaxed));
        wanted != 0 && (running == 0 || running == wanted)
    }
}

type Rejections = Rc<RefCell<Option<Persistent<Function<'static>>>>>;

/// Answers calls until the watchdog ends.
///
/// # Errors
/// When standard input cannot be used, or there is too little memory for the engine.
pub(super) fn run() -> Result<u8, Failure> {
    let (inbox, outbox) = channel::open()?;
    let (events, coming) = unbounded_channel();
    let halt = Arc::new(Halt::default());
    let (to, shared) = (events.clone(), halt.clone());
    thread::Builder::new().spawn(move || listen(inbox, &to, &shared))?;

    let no_engine = |why: Error| Failure::Usage(format!("the engine cannot start: {why}"));
    let engine = Runtime::new().map_err(no_engine)?;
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
        let outbox = Rc::new(outbox);
        let calls = start(&ctx, &events, &outbox, &rejections)?;
        tasks.block_on(serve(&calls, coming, &halt, &outbox))
    });
    // Before the engine itself.
    drop(rejections.take());
    served.map(|()| 0).map_err(no_engine)
}

/// Reads what the watchdog sends, while the engine may be busy.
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

/// Prepares the engine. The result has the functions that calls.js returns.
fn start<'js>(
    ctx: &Ctx<'js>,
    events: &UnboundedSender<Event>,
    outbox: &Rc<Outbox>,
    rejections: &Rejections,
) -> Result<Object<'js>, Error> {
    let own = |text: &str| evaluate(ctx, OWN, text).and_then(|value| value.get::<Function<'js>>());
    let (events, outbox) = (events.clone(), outbox.clone());
    let host = host::object(ctx, move |finished| _ = events.send(Event::Finished(finished)))?;
    let answer = move |call: u32, head: String, body: Content| outbox.answer(call, &head, &body.0);
    host.set("answer", Func::from(answer))?;
    let require = modules::install(ctx, &host)?;
    let calls: Object<'js> = own(CALLS)?.call((require, own(EXPLAIN)?))?;
    let reject: Function<'js> = calls.get("reject")?;
    *rejections.borrow_mut() = Some(Persistent::save(ctx, reject));
    Ok(calls)
}

/// Text where it is that, else bytes.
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
                // If it fails, the first call tries again, and reports the error.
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
            if let Err(why) = outcome {
                if !why.is_exception() {
                    return Err(why);
                }
                // Nothing in JavaScript can catch these: it was interrupted, or has no memory left.
                let reason = ctx.catch();
                if halt.wanted.swap(0, Relaxed) == 0 {
                    run_in(calls, "broken", (halt.running.load(Relaxed), reason))?;
                } else if let Some(error) = reason.as_object() {
                    interrupted = error.get("stack").unwrap_or_default();
                }
            }
            outcome = match ctx.drain_jobs() {
                Ok(()) => break,
                Err(job) => Err(ctx.throw(job.into_value(ctx)?)),
            };
        }
        halt.running.store(0, Relaxed);
        run_in(calls, "tellRejected", ())?;
    }
    Ok(())
}

/// Calls a function of calls.js.
fn run_in<'js>(calls: &Object<'js>, function: &str, values: impl IntoArgs<'js>) -> Result<(), Error> {
    calls.get::<_, Function<'js>>(function)?.call(values)
}
