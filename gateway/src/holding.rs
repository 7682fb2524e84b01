//! Makes calls to a sleeping local replica wait. If the replica is frozen, calls wait until its [`Gate`] opens. If it
//! is stopped, they wait until it has an address again.

use std::{
    fmt::Display,
    pin::pin,
    sync::{
        Arc,
        atomic::{
            AtomicBool, AtomicU64,
            Ordering::{Relaxed, SeqCst},
        },
    },
    task::{Context, Waker},
};

use api::{FunctionName, ReplicaId};
use tokio::{sync::Notify, time::timeout};

use crate::{
    Gateway,
    counters::ReplicaLoad,
    gateway::Inner,
    headers,
    local::Local,
    responses::{self, BoxedResponse},
    table::{ReplicaLocation, Target},
};

/// Blocks the calls to one replica while it sleeps.
#[derive(Debug, Default)]
pub(crate) struct Gate {
    is_closed: AtomicBool,
    called: Notify,
    opened: Notify,
}

impl Gate {
    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed.load(SeqCst)
    }

    /// Waits until the gate is open. If it is closed, also signals that a call has arrived, so that the replica gets
    /// woken.
    pub(crate) async fn pass(&self) {
        loop {
            // Subscribe before checking, so that no notification is missed.
            let opened = self.opened.notified();
            if !self.is_closed() {
                return;
            }
            self.called.notify_one();
            opened.await;
        }
    }

    fn close(&self) {
        self.is_closed.store(true, SeqCst);
        // Discard any notification left over from the last time the gate was closed.
        _ = pin!(self.called.notified()).poll(&mut Context::from_waker(Waker::noop()));
    }

    fn open(&self) {
        self.is_closed.store(false, SeqCst);
        self.opened.notify_waiters();
    }
}

/// A guard that holds back calls to a replica until dropped.
#[derive(Debug)]
pub struct Hold {
    load: Arc<ReplicaLoad>,
    /// How many times a call has woken a local replica.
    wakes: Arc<AtomicU64>,
}

impl Hold {
    /// Waits until a call arrives or the replica is woken explicitly.
    pub async fn called(&self) {
        self.load.gate.called.notified().await;
        if self.load.local_in_flight() > 0 {
            self.wakes.fetch_add(1, Relaxed);
        }
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.load.gate.open();
    }
}

impl Gateway {
    /// Holds back new calls to the local `replica`. Returns `None` if any call is in flight.
    pub fn hold(&self, replica: ReplicaId) -> Option<Hold> {
        let load = self.local_load(replica)?;
        load.gate.close();
        // A call increments the in-flight counter before checking the gate, so either the check below sees the call or
        // the closed gate blocks it.
        let wakes = Arc::clone(&self.0.wakes);
        let hold = Hold { load, wakes };
        (hold.load.local_in_flight() == 0).then_some(hold)
    }

    /// Wakes the local `replica` as if a call had arrived.
    pub fn wake(&self, replica: ReplicaId) {
        if let Some(load) = self.local_load(replica) {
            load.gate.called.notify_one();
        }
    }

    /// Whether calls to this node's `replica` are held back.
    pub fn is_held(&self, replica: ReplicaId) -> bool {
        self.local_load(replica).is_some_and(|load| load.gate.is_closed())
    }

    /// Returns the number of calls to the local `replica` that have started.
    pub fn local_calls(&self, replica: ReplicaId) -> u64 {
        self.local_load(replica).map_or(0, |load| load.started())
    }

    /// Waits until a call needs a local replica that is stopped.
    pub async fn needs_start(&self) {
        self.0.start.notified().await;
    }
}

impl Inner {
    /// Waits until the local replica `target` is awake. Returns `None` if the replica no longer exists.
    pub(crate) async fn wait_until_awake(&self, target: &Target) -> Option<Arc<Local>> {
        target.load.gate.pass().await;
        loop {
            let address_changed = target.load.address_changed.notified();
            // Looks the replica up again, because a restart changes its address.
            let found = self.table.load().local_replica(target.replica)?.location.clone();
            if let ReplicaLocation::Local(Some(local)) = found
                && !local.is_retired()
            {
                return Some(local);
            }
            self.start.notify_one();
            address_changed.await;
        }
    }

    /// Like [`Self::wait_until_awake`], but within the time limit of a call to `function`.
    ///
    /// # Errors
    /// Returns the response for the client if the replica does not wake in time, or is not expected to.
    pub(crate) async fn wake_with_timeout(
        &self,
        target: &Target,
        function: &(dyn Display + Sync),
        can_be_resent: bool,
    ) -> Result<Option<Arc<Local>>, BoxedResponse> {
        let Ok(function) = function.to_string().parse::<FunctionName>() else {
            return Ok(None);
        };
        let (max_wait, is_unloaded) = {
            let table = self.table.load();
            let limit = table
                .routes
                .gateway
                .upstream_timeout()
                .unwrap_or(self.config.wait_limit);
            let route = table.routes.functions.get(&function);
            let has_others = route.is_some_and(|route| route.ready.len() > 1);
            // Leave time to try another replica, or to respond before the client's gateway reports a function timeout.
            let max_wait = if can_be_resent && has_others {
                limit / 2
            } else {
                limit * 9 / 10
            };
            let location = table.local_replica(target.replica).map(|target| &target.location);
            (max_wait, matches!(location, Some(ReplicaLocation::Local(None))))
        };
        // Only a stopped replica joins the backlog of functions that are waiting to start. A frozen replica can resume
        // without queuing.
        let waiter = is_unloaded.then(|| self.waking.join(&function, max_wait));
        let mut refusal = match waiter {
            Some(None) => responses::too_many_starts(&function),
            waiter => {
                let waiter = waiter.flatten();
                tokio::select! {
                    biased;
                    woken = timeout(max_wait, self.wait_until_awake(target)) => match woken {
                        Ok(local) => {
                            if let Some(waiter) = waiter.filter(|_| local.is_some()) {
                                waiter.finish();
                            }
                            return Ok(local);
                        }
                        Err(_) => responses::wake_timed_out(function.name(), max_wait),
                    },
                    true = async {
                        match &waiter {
                            Some(waiter) => waiter.falls_behind().await,
                            None => false,
                        }
                    } => responses::too_many_starts(&function),
                }
            }
        };
        headers::mark_busy(&mut refusal);
        self.add_node_header(&mut refusal.headers);
        Err(refusal)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::counters::LocalCall;

    async fn passes(load: &Arc<ReplicaLoad>) -> bool {
        timeout(Duration::from_millis(20), load.gate.pass()).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn calls_wait_until_the_hold_on_a_replica_is_released() {
        let (load, wakes) = (Arc::<ReplicaLoad>::default(), Arc::default());
        load.gate.close();
        let hold = Hold {
            load: Arc::clone(&load),
            wakes: Arc::clone(&wakes),
        };
        load.gate.called.notify_one();
        hold.called().await;
        assert_eq!(wakes.load(Relaxed), 0, "an explicit wake should not be counted");
        let call = LocalCall::start(load.clone());
        assert!(!passes(&load).await);
        hold.called().await;
        assert_eq!(wakes.load(Relaxed), 1);
        drop(call);
        let waiting =
            [load.clone(), load.clone()].map(|load| tokio::spawn(async move { load.gate.pass().await }));
        tokio::task::yield_now().await;
        drop(hold);
        for call in waiting {
            call.await.unwrap();
        }
        assert!(passes(&load).await);

        load.gate.close();
        let hold = Hold { load, wakes };
        let called = timeout(Duration::from_millis(20), hold.called()).await;
        assert!(called.is_err(), "earlier calls should not wake the replica");
    }

    #[test]
    fn replica_load_counts_started_and_in_flight_calls() {
        let load = Arc::<ReplicaLoad>::default();
        let _first = LocalCall::start(load.clone());
        drop(LocalCall::start(load.clone()));
        assert_eq!((load.local_in_flight(), load.started()), (1, 2));
    }
}
