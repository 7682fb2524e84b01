//! Work that JavaScript waits for: timers and requests.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;

use rquickjs::function::Func;
use rquickjs::{Ctx, Error, IntoJs, Object, Value};
use tokio::task::{AbortHandle, spawn_local};
use tokio::time::sleep;

use super::Content;
use super::network::Fetched;

/// The longest single wait. timers.js waits again if a timer is not due by then.
const MAX_WAIT: Duration = Duration::from_secs(24 * 60 * 60);

/// A finished timer or request. It is passed to `settle` in node/pending.js.
pub(in crate::runtime::javascript) struct Finished {
    id: u32,
    /// The response to a request, or the reason for its failure. Timers have no outcome.
    outcome: Option<Result<Fetched, String>>,
}

impl<'js> IntoJs<'js> for Finished {
    fn into_js(self, ctx: &Ctx<'js>) -> Result<Value<'js>, Error> {
        let object = Object::new(ctx.clone())?;
        object.set("id", self.id)?;
        match self.outcome {
            None => {}
            Some(Err(message)) => object.set("failure", message)?,
            Some(Ok(response)) => {
                object.set("status", response.status)?;
                object.set("statusText", response.reason)?;
                object.set("headers", response.headers)?;
                object.set("body", Content(response.body))?;
            }
        }
        Ok(object.into_value())
    }
}

/// The running tasks of one context.
pub(super) struct Tasks {
    running: RefCell<HashMap<u32, AbortHandle>>,
    report: Box<dyn Fn(Finished)>,
}

impl Tasks {
    pub(super) fn new(report: impl Fn(Finished) + 'static) -> Rc<Self> {
        Rc::new(Self {
            running: RefCell::default(),
            report: Box::new(report),
        })
    }

    pub(super) fn add_to(self: &Rc<Self>, host: &Object<'_>) -> Result<(), Error> {
        let tasks = self.clone();
        let wait = move |id: u32, milliseconds: f64| {
            let time = Duration::try_from_secs_f64(milliseconds / 1000.0).unwrap_or(MAX_WAIT);
            tasks.start(id, async move {
                if !time.is_zero() {
                    sleep(time.min(MAX_WAIT)).await;
                }
                None
            });
        };
        host.set("wait", Func::from(wait))?;
        let tasks = self.clone();
        let cancel = move |id: u32| {
            if let Some(task) = tasks.running.borrow_mut().remove(&id) {
                task.abort();
            }
        };
        host.set("cancel", Func::from(cancel))
    }

    pub(super) fn start(
        self: &Rc<Self>,
        id: u32,
        work: impl Future<Output = Option<Result<Fetched, String>>> + 'static,
    ) {
        let tasks = self.clone();
        let task = spawn_local(async move {
            let outcome = work.await;
            tasks.running.borrow_mut().remove(&id);
            (tasks.report)(Finished { id, outcome });
        });
        self.running.borrow_mut().insert(id, task.abort_handle());
    }
}
