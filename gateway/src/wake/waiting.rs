//! Makes calls wait for a ready replica, and asks the leader whether the function can run at all.

use std::{sync::Arc, time::Duration};

use api::{
    backoff::Backoff,
    leader::sync::PROBLEM_PREFIX,
    memory::{
        Obstacle,
        tuning::{PATIENCE, SLOW_STEP},
    },
};
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout, timeout_at},
};

use crate::{
    controllers::{Controllers, RESPONSE_TIMEOUT},
    count::{
        counters::{Call, Demand},
        nested_call::NestedCall,
    },
    responses::{self, BoxedResponse},
    status::Status,
    table::{Entry, shared::SharedTable},
    this_node::ThisNode,
    wake::backlog::Backlogs,
};

/// Follows a function's name, to ask the leader for its status even if the problem may soon pass.
pub const STATUS_SUFFIX: &str = "/status";

/// Follows a function's name, to ask the leader why its latest version cannot run, although an older one may serve.
pub const LATEST_SUFFIX: &str = "/latest";

/// The delay before asking the leader whether the function can run. Most replicas are ready sooner.
const FIRST_QUERY_DELAY: Duration = Duration::from_millis(250);

/// The initial and maximum delay before asking the leader again whether the function can run. Asking again is
/// necessary, because the leader may respond before it has tried to place a replica.
const QUERY_BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(5));

/// The calls that wait for the leader to place a replica.
#[derive(Debug)]
pub(crate) struct ReplicaWaits {
    table: Arc<SharedTable>,
    node: Arc<ThisNode>,
    controllers: Controllers,
    backlogs: Backlogs,
    /// Notified when a function is first in demand.
    demanded: Notify,
}

impl ReplicaWaits {
    pub(crate) fn new(table: Arc<SharedTable>, node: Arc<ThisNode>, controllers: Controllers) -> Self {
        Self {
            table,
            node,
            controllers,
            backlogs: Backlogs::default(),
            demanded: Notify::new(),
        }
    }

    /// Waits until a function needs a replica.
    pub(crate) async fn demanded(&self) {
        self.demanded.notified().await;
    }

    /// Requests a replica of a function from the leader, until the returned guard is dropped.
    pub(crate) fn demand(&self, entry: &Entry) -> Demand {
        let demand = Demand::new(entry.counts.clone());
        self.demanded.notify_one();
        demand
    }

    /// Counts `call` as waiting, so that the leader starts the called function. Returns `false` if another call is
    /// already waiting.
    pub(crate) fn request_replica(&self, call: &mut Call) -> bool {
        let is_first = call.start_waiting();
        if is_first {
            self.demanded.notify_one();
        }
        is_first
    }

    /// Waits until the function has a replica or is removed.
    ///
    /// # Errors
    /// Returns the response for the client if there is no point in waiting longer.
    pub(crate) async fn wait_for_replica(
        &self,
        call: &mut Call,
        deadline: Instant,
        entry: &Entry,
    ) -> Result<(), BoxedResponse> {
        let (function, limit) = (&entry.function, entry.wait_limit());
        let waiter = self
            .backlogs
            .join(function, limit)
            .ok_or_else(|| responses::too_many_starts(function))?;
        let problem = async {
            let turn = if entry.counts.is_demanded() {
                None
            } else {
                Some(waiter.turn().await)
            };
            let is_first = self.request_replica(call);
            let hold_turn = async {
                if is_first {
                    sleep(SLOW_STEP).await;
                }
                drop(turn);
                std::future::pending().await
            };
            tokio::select! {
                problem = self.problem(entry) => problem,
                never = hold_turn => never,
            }
        };
        tokio::select! {
            biased;
            routed = timeout_at(deadline, self.routed(entry)) => {
                if routed.is_err() {
                    let status = Box::pin(self.leader_status(entry)).await;
                    return Err(responses::no_replica(&function.to_string(), limit, status));
                }
            }
            problem = problem => return Err(responses::cannot_run(function.name(), &problem)),
            true = waiter.falls_behind() => return Err(responses::too_many_starts(function)),
        }
        waiter.finish();
        Ok(())
    }

    /// Like [`Self::wait_for_replica`], but bypasses the backlog, because the caller holds memory in the meantime.
    pub(crate) async fn wait_as_nested(
        &self,
        call: &mut Call,
        nested: &NestedCall,
        deadline: Instant,
        entry: &Entry,
    ) -> Result<(), BoxedResponse> {
        let started = Instant::now();
        let function = &entry.function;
        self.request_replica(call);
        let routed = tokio::select! {
            biased;
            routed = timeout_at(deadline, self.routed(entry)) => routed,
            problem = self.problem(entry) => return Err(responses::cannot_run(function.name(), &problem)),
        };
        if routed.is_err() {
            let waited = Duration::from_secs(started.elapsed().as_secs().max(1));
            return Err(match self.leader_status(entry).await {
                Some(status) => responses::cannot_run(function.name(), &status),
                None => responses::no_replica(&function.to_string(), waited, None),
            });
        }
        let delay = self.node.delay(function, Obstacle::Starts, started.elapsed());
        nested.load.work.delays.record(started, &delay);
        Ok(())
    }

    /// Waits until the function has a replica or is removed, without a time limit.
    pub(crate) async fn routed(&self, entry: &Entry) {
        let name = entry.function.to_string();
        let is_unchanged = |current: &Arc<Entry>| {
            current.targets.is_empty()
                && current.since == entry.since
                && Arc::ptr_eq(&current.counts, &entry.counts)
        };
        loop {
            let routed = entry.counts.route_changed.notified();
            if !self
                .table
                .load()
                .find_for(&name, entry.since)
                .is_some_and(is_unchanged)
            {
                return;
            }
            routed.await;
        }
    }

    /// Waits until the leader reports why the function cannot run.
    async fn problem(&self, entry: &Entry) -> Status {
        let (mut pause, mut next_pause) = (FIRST_QUERY_DELAY, QUERY_BACKOFF.first);
        loop {
            let since = Instant::now();
            sleep(pause).await;
            if let Some(problem) = self.ask_problem(entry, since).await {
                return problem;
            }
            (pause, next_pause) = (next_pause, QUERY_BACKOFF.after(next_pause));
        }
    }

    /// Asks the leader why the function cannot run, unless another call has asked after `since`.
    pub(crate) async fn ask_problem(&self, entry: &Entry, since: Instant) -> Option<Status> {
        let (cached, suffix) = match entry.since {
            Some(_) => (&entry.counts.latest_problem, LATEST_SUFFIX),
            None => (&entry.counts.problem, ""),
        };
        let mut cached = cached.lock().await;
        if cached.as_ref().is_none_or(|(fetched_at, _)| *fetched_at <= since) {
            let fetched_at = Instant::now();
            let path = format!("{PROBLEM_PREFIX}{}{suffix}", entry.function);
            let response = timeout(RESPONSE_TIMEOUT, self.controllers.query_leader(&path)).await;
            *cached = Some((fetched_at, response.ok().flatten()));
        }
        cached.as_ref().and_then(|(_, problem)| problem.clone())
    }

    /// Asks the leader for the function's status, which says what its replicas are waiting for.
    async fn leader_status(&self, entry: &Entry) -> Option<Status> {
        let path = format!("{PROBLEM_PREFIX}{}{STATUS_SUFFIX}", entry.function);
        timeout(PATIENCE / 2, self.controllers.query_leader(&path))
            .await
            .ok()?
    }
}
