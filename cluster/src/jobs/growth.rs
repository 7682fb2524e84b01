//! Decides whether a job starts more workers, or makes do with the replicas that its function has.
//!
//! A start costs CPU time, and so does replacing the sandbox. That is wasted if the job soon ends or loses the core.

use std::time::Duration;

use api::jobs::{JobProgress, protocol::Starter};

use super::Entry;
use crate::time::Moment;

/// Jobs that arrive within this time of each other are a *rush*: more will probably follow, and need the cores.
const RUSH: Duration = Duration::from_secs(1);

/// The longest that a job waits for a rush to end.
const MAX_RUSH_WAIT: Duration = Duration::from_secs(10);

/// The minimum time that additional workers must save to be worth starting.
const MIN_SAVING_MS: u64 = 2000;

/// A job with this much time left gets its exact share, even if that only moves it to a core of its own.
const LONG_JOB_MS: u64 = 30_000;

/// Whether `job` should wait for a rush to end. Races, and the jobs that users start directly, never do.
pub(super) fn is_in_rush(job: &Entry, all: &[Entry], now: Moment) -> bool {
    let age = |job: &Entry| now.since(job.last_report) + Duration::from_millis(job.progress.ms);
    let is_newcomer = |other: &Entry| other.ticket.function != job.ticket.function && age(other) < RUSH;
    matches!(job.ticket.starter, Starter::Function(_))
        && job.ticket.watch.is_none()
        && age(job) < MAX_RUSH_WAIT
        && all.iter().any(is_newcomer)
}

/// Whether growing from `workers` to `share` saves enough time at the job's current pace. Returns `true` if the pace is
/// unknown.
pub(super) fn pays_off(progress: JobProgress, workers: u32, share: u32) -> bool {
    let items_left = progress.total.map(|total| total.saturating_sub(progress.done));
    let ms_left = items_left.and_then(|items| items.saturating_mul(progress.ms).checked_div(progress.done));
    // A job without a core of its own still has a worker.
    let added = u64::from(share.saturating_sub(workers.max(1)));
    ms_left.is_none_or(|ms| ms >= LONG_JOB_MS || ms * added >= MIN_SAVING_MS * u64::from(share))
}
