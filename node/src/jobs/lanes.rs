//! Tracks which of a job's workers are free. Times are in milliseconds since the job started.

use std::collections::{BTreeMap, BTreeSet};

use api::{NodeId, jobs::protocol::Worker};
use gateway::NoResponse;

/// The initial and maximum backoff for a worker that keeps refusing items. This can happen to a new worker that is not
/// in the routing table yet.
const MIN_PAUSE_MS: u64 = 20;
const MAX_PAUSE_MS: u64 = 2000;

/// How long to avoid a whole node after one of its workers was lost, so that the interrupted item is retried on another
/// node.
const AFTER_LOSS_MS: u64 = 1000;

#[derive(Debug, Default)]
pub(super) struct Lanes {
    granted: Vec<Worker>,
    /// The lane of each busy worker. Lanes number the items that run concurrently on one node.
    busy: BTreeMap<Worker, u32>,
    /// The backoff of each failing worker, as (end time, duration).
    paused: BTreeMap<Worker, (u64, u64)>,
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
        let free_at = |worker: &&Worker| self.paused.get(worker).map_or(0, |(end, _)| *end);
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
        self.busy.remove(&worker);
        let before = self.paused.remove(&worker);
        match failure {
            None => {}
            Some(NoResponse::OtherVersion) => _ = self.unfit.insert(worker),
            Some(NoResponse::Refused) => {
                let pause = before.map_or(MIN_PAUSE_MS, |(_, pause)| (pause * 2).min(MAX_PAUSE_MS));
                self.paused.insert(worker, (now + pause, pause));
            }
            Some(NoResponse::Lost) => {
                let neighbours = self.granted.iter().filter(|other| other.node == worker.node);
                self.paused
                    .extend(neighbours.map(|other| (*other, (now + AFTER_LOSS_MS, AFTER_LOSS_MS))));
            }
        }
    }
}
