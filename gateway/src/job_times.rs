//! Gives more time to the calls that are waiting for a job.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

use api::FunctionName;
use http1::Headers;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::headers::JOB_LIMIT;

/// How long a call's timeout stays suspended after its job ends. This allows time for a change of leader, and for the
/// function's handler to finish.
const JOB_GRACE_PERIOD: Duration = Duration::from_secs(15);

/// Which functions are waiting for jobs, and for how long they may.
#[derive(Debug, Default)]
pub(crate) struct JobTimes {
    /// When each function was last seen with a job running.
    callers: Mutex<BTreeMap<FunctionName, Instant>>,
    /// The time limit for jobs in seconds, or 0 for the default.
    limit: AtomicU32,
}

impl JobTimes {
    pub(crate) fn record_callers(&self, functions: BTreeSet<FunctionName>) {
        let mut seen = self.callers.lock();
        seen.retain(|_, at| at.elapsed() < JOB_GRACE_PERIOD);
        seen.extend(functions.into_iter().map(|function| (function, Instant::now())));
    }

    /// Whether `function` has recently had a job running.
    pub(crate) fn has_job(&self, function: &FunctionName) -> bool {
        let seen = self.callers.lock();
        seen.get(function)
            .is_some_and(|at| at.elapsed() < JOB_GRACE_PERIOD)
    }

    pub(crate) fn set_limit(&self, seconds: Option<u32>) {
        self.limit.store(seconds.unwrap_or(0), Ordering::Relaxed);
    }

    /// Sets the header with the job time limit on a request, replacing any value from the client.
    pub(crate) fn set_header(&self, headers: &mut Headers) {
        headers.remove(&[JOB_LIMIT]);
        if let seconds @ 1.. = self.limit.load(Ordering::Relaxed) {
            headers.append(JOB_LIMIT, itoa::Buffer::new().format(seconds));
        }
    }
}
