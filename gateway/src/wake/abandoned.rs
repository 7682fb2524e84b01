//! Keeps a replica busy while a handler runs without its client.
//!
//! The connection to the replica is closed, so that streams and jobs are cancelled. Other handlers carry on. Bramble's
//! watchdog reports when they end, and any other server is allowed its function's time limit.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use api::memory::tuning::HANDLER_POLL;
use tokio::{
    runtime::Handle,
    time::{Instant, sleep},
};

use crate::{
    connections::local::LocalError,
    count::activity::{HandlerWatch, LocalCall, ReplicaLoad},
    policy::{AbandonedCall, is_still_running},
    table::{routed, shared::SharedTable},
};

/// Watches the handlers of abandoned calls.
#[derive(Clone, Debug)]
pub(crate) struct AbandonedCalls {
    /// Weak, because the replicas in the table refer back to this watch.
    table: Weak<SharedTable>,
    /// The time limit for a function that has left the table.
    invoke_limit: Duration,
}

impl AbandonedCalls {
    pub(crate) fn new(table: Weak<SharedTable>, invoke_limit: Duration) -> Self {
        Self { table, invoke_limit }
    }

    /// Describes a call that was abandoned at `since`, or returns `None` if its replica has stopped. `reported` is the
    /// replica's previous report, which stands if the replica is slow to respond.
    async fn inspect(
        &self,
        table: &SharedTable,
        load: &Arc<ReplicaLoad>,
        since: Option<Instant>,
        reported: Option<u32>,
    ) -> Option<AbandonedCall> {
        let is_own = |other: &Arc<ReplicaLoad>| Arc::ptr_eq(other, load);
        let target = table
            .load()
            .local_replicas()
            .find(|target| is_own(&target.load))?
            .clone();
        let reported = match target.loaded()?.running_handlers().await {
            Ok(handlers) => handlers.or(reported),
            Err(LocalError::Refused { .. } | LocalError::Retired) => return None,
            Err(_) => reported,
        };
        let table = table.load();
        let route = load
            .function
            .get()
            .and_then(|function| table.routes.functions.get(function));
        let entry = load
            .function
            .get()
            .and_then(|function| table.find(&function.to_string()));
        let time_limit = entry.map_or(self.invoke_limit, |entry| match reported {
            Some(_) => entry.invoke_limit(),
            None => entry.handler_limit(),
        });
        Some(AbandonedCall {
            elapsed: since?.elapsed(),
            time_limit,
            reported,
            is_draining: load.function.get().is_some()
                && route.is_none_or(|route| routed(route).all(|id| *id != target.replica)),
        })
    }
}

impl HandlerWatch for AbandonedCalls {
    /// One task per replica watches all of its abandoned handlers.
    #[cold]
    fn keep_busy(&self, call: LocalCall) {
        let Some((table, runtime)) = self.table.upgrade().zip(Handle::try_current().ok()) else {
            return;
        };
        let work = &call.load.work;
        if work.abandoned_at.lock().replace(Instant::now()).is_some() {
            return;
        }
        let watch = self.clone();
        runtime.spawn(async move {
            let mut reported = None;
            loop {
                let since = *call.load.work.abandoned_at.lock();
                sleep(HANDLER_POLL).await;
                let found = watch.inspect(&table, &call.load, since, reported).await;
                reported = found.and_then(|found| found.reported);
                let mut latest = call.load.work.abandoned_at.lock();
                if *latest == since && !found.as_ref().is_some_and(is_still_running) {
                    *latest = None;
                    break;
                }
            }
            drop(call);
        });
    }
}
