//! Tracks which of a job's workers are free. Times are in milliseconds since the job started.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::{NodeId, backoff::Backoff, jobs::protocol::Worker};
use gateway::NoResponse;

/// The back-off for a worker that keeps refusing items. This can happen to a new worker that is not in the routing table
/// yet.
const AFTER_REFUSAL: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(2));

/// How long to avoid a whole node after one of its workers was lost, so that the interrupted item is retried on another
/// node.
const AFTER_LOSS: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Lanes {
    granted: Vec<Worker>,
    /// The lane of each busy worker. Lanes number the items that run concurrently on one node.
    busy: BTreeMap<Worker, u32>,
    /// The pause of each failing worker, as (end time, duration).
    paused: BTreeMap<Worker, (Duration, Duration)>,
    /// The workers that cannot be used, because they will never have the code version that this job needs.
    unfit: BTreeSet<Worker>,
}

impl Lanes {
    pub(super) fn grant(&mut self, workers: Vec<Worker>) {
        self.paused.retain(|worker, _| workers.contains(worker));
        self.granted = workers;
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.granted.iter().map(|worker| worker.node)
    }

    pub(super) fn workers(&self) -> usize {
        self.granted.len()
    }

    pub(super) fn all_lack_the_code(&self) -> bool {
        !self.granted.is_empty() && self.granted.iter().all(|worker| self.unfit.contains(worker))
    }

    /// Marks a free worker as busy, and returns the worker and its lane number. Prefers workers that have not failed.
    pub(super) fn occupy(&mut self, now: u64) -> Option<(Worker, u32)> {
        let now = Duration::from_millis(now);
        let free_at = |worker: &&Worker| self.paused.get(worker).map_or(Duration::ZERO, |(end, _)| *end);
        let idle = self
            .granted
            .iter()
            .filter(|worker| !self.busy.contains_key(worker) && !self.unfit.contains(worker));
        let worker = *idle.min_by_key(free_at).filter(|worker| free_at(worker) <= now)?;
        let is_taken = |lane| {
            self.busy
                .iter()
                .any(|(other, other_lane)| other.node == worker.node && *other_lane == lane)
        };
        let lane = (0..u32::MAX).find(|lane| !is_taken(*lane))?;
        self.busy.insert(worker, lane);
        Some((worker, lane))
    }

    pub(super) fn release(&mut self, worker: Worker, failure: Option<NoResponse>, now: u64) {
        let now = Duration::from_millis(now);
        self.busy.remove(&worker);
        let before = self.paused.remove(&worker);
        match failure {
            None => {}
            Some(NoResponse::OtherVersion) => _ = self.unfit.insert(worker),
            Some(NoResponse::Refused) => {
                let pause = AFTER_REFUSAL.after(before.map_or(Duration::ZERO, |(_, pause)| pause));
                self.paused.insert(worker, (now + pause, pause));
            }
            Some(NoResponse::Lost) => {
                let neighbours = self.granted.iter().filter(|other| other.node == worker.node);
                self.paused
                    .extend(neighbours.map(|other| (*other, (now + AFTER_LOSS, AFTER_LOSS))));
            }
        }
    }
}
