//! Runs each call of a script or a classic handler in a fresh engine on a separate thread, so that calls share nothing.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;

use rquickjs::function::Func;
use rquickjs::{Error, Object};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::{Semaphore, oneshot};
use tokio::task::spawn_local;

use super::host::Content;
use super::{ENGINE_STACK, Event, InterruptState, engine};
use crate::runtime::channel::{self, CALL, Frame, Outbox, STOP};

/// The maximum number of concurrent engines. Further calls wait.
const MAX_ENGINES: usize = 32;

/// The stack size of an engine's thread, with extra room for host functions.
const STACK: usize = ENGINE_STACK + (512 << 10);

enum Call {
    Waiting(Frame),
    Running(UnboundedSender<Event>, Arc<InterruptState>),
}

struct Calls {
    open: RefCell<HashMap<u32, Call>>,
    permits: Semaphore,
    outbox: Arc<Outbox>,
}

/// Adds the functions `isolate` and `stopIsolated` to the main engine's `host` object.
pub(super) fn add_to(host: &Object<'_>, outbox: &Arc<Outbox>) -> Result<(), Error> {
    let calls = Rc::new(Calls {
        open: RefCell::default(),
        permits: Semaphore::new(MAX_ENGINES),
        outbox: outbox.clone(),
    });
    let shared = calls.clone();
    let isolate = move |kind: String, call: u32, head: String, body: Content| {
        let frame = Frame {
            kind: CALL,
            call,
            head,
            body: body.0,
        };
        shared.open.borrow_mut().insert(call, Call::Waiting(frame));
        spawn_local(shared.clone().run(call, kind));
    };
    host.set("isolate", Func::from(isolate))?;
    host.set(
        "stopIsolated",
        Func::from(move |call, limit| calls.stop(call, limit)),
    )
}

impl Calls {
    async fn run(self: Rc<Self>, call: u32, kind: String) {
        let _permit = self.permits.acquire().await;
        let Some(Call::Waiting(frame)) = self.open.borrow_mut().remove(&call) else {
            return;
        };
        let (events, receiver) = unbounded_channel();
        _ = events.send(Event::Received(frame));
        let interrupt = Arc::new(InterruptState::default());
        // Use an id that no call has, so that a timeout cannot interrupt the engine while it is starting.
        interrupt.running.store(u32::MAX, Relaxed);
        self.open
            .borrow_mut()
            .insert(call, Call::Running(events.clone(), interrupt.clone()));

        let (report, ended) = oneshot::channel();
        let (shared, outbox) = (interrupt.clone(), self.outbox.clone());
        let work = move || _ = report.send(engine(&events, receiver, None, &shared, &outbox, Some(kind)));
        let reason = match thread::Builder::new().stack_size(STACK).spawn(work) {
            Ok(_) => ended
                .await
                .ok()
                .and_then(Result::err)
                .map(|reason| reason.to_string()),
            Err(reason) => Some(reason.to_string()),
        };
        self.open.borrow_mut().remove(&call);
        if !interrupt.is_finished.load(Relaxed) {
            let reason = reason.unwrap_or_else(|| "see the function's log".to_owned());
            let (head, body) =
                channel::failure(500, None, &format!("The script could not be run: {reason}."));
            self.outbox.respond(call, &head, &body);
        }
    }

    /// Stops a timed-out call. A running call sends its own timeout response. If the call has not started yet, this
    /// returns its request head, and the caller must send the response.
    fn stop(&self, call: u32, limit: String) -> Option<String> {
        match self.open.borrow_mut().remove(&call)? {
            Call::Waiting(frame) => Some(frame.head),
            Call::Running(events, interrupt) => {
                interrupt.timed_out.store(call, Relaxed);
                _ = events.send(Event::Received(Frame {
                    kind: STOP,
                    call,
                    head: String::new(),
                    body: limit.into_bytes(),
                }));
                None
            }
        }
    }
}
