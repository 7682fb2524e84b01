//! Decides whether a job starts more workers or uses only its function's existing replicas.
//!
//! Starting a worker costs CPU time, and so does replacing the pre-started sandbox that it uses. That time is wasted if
//! the job soon ends or loses the core to another job.

use std::time::Duration;

use api::jobs::{JobProgress, protocol::Starter};

use super::Entry;
use crate::time::Moment;

/// Jobs that arrive within this time of each other form a burst, called a *rush*. More jobs will probably follow and
/// will need the cores.
const RUSH: Duration = Duration::from_secs(1);

/// The longest time that a job delays starting workers while other jobs keep arriving.
const MAX_RUSH_WAIT: Duration = Duration::from_secs(10);

/// The minimum time that additional workers must save to be worth starting.
const MIN_SAVING_MS: u64 = 2000;

/// A job with at least this much time left always starts workers on its assigned cores, even if that only moves it from
/// a shared core to a dedicated one.
const LONG_JOB_MS: u64 = 30_000;

/// Whether `job` should delay starting workers because jobs for other functions are still arriving. Watched jobs such
/// as races, and jobs that users start directly, are never delayed.
pub(super) fn is_in_rush(job: &Entry, all: &[Entry], now: Moment) -> bool {
    let age = |job: &Entry| now.since(job.last_report) + Duration::from_millis(job.progress.ms);
    let is_newcomer = |other: &Entry| other.ticket.function != job.ticket.function && age(other) < RUSH;
    matches!(job.ticket.starter, Starter::Function(_))
        && job.ticket.watch.is_none()
        && age(job) < MAX_RUSH_WAIT
        && all.iter().any(is_newcomer)
}

/// Whether increasing the number of workers from `workers` to `share` saves enough time at the job's current speed.
/// Returns `true` if the speed is unknown.
pub(super) fn pays_off(progress: JobProgress, workers: u32, share: u32) -> bool {
    let items_left = progress.total.map(|total| total.saturating_sub(progress.done));
    let ms_left = items_left.and_then(|items| items.saturating_mul(progress.ms).checked_div(progress.done));
    // Count at least one worker, because a job without a dedicated core still shares a worker.
    let added = u64::from(share.saturating_sub(workers.max(1)));
    ms_left.is_none_or(|ms| ms >= LONG_JOB_MS || ms * added >= MIN_SAVING_MS * u64::from(share))
}
