//! Decides when a call times out, and passes the time limits for the call's jobs and nested calls to the node in
//! headers.
//!
//! A call's timer pauses while the call waits for jobs. These pauses may add up to at most the time limit of one job. A
//! nested call also stops when its caller runs out of time. On the node, `cluster::helpers::deadline` handles the same
//! headers.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::LazyLock;
use std::time::Duration;

use http1::Name;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, Sleep, sleep, timeout};

use crate::deadline::Deadline;
use crate::request::Head;

/// The header with the calling function's remaining time, in milliseconds. A client that sets this header can only
/// shorten its own call.
const TIME_LEFT: Name = Name::new("x-bramble-time-left");

/// The header with the time limit for jobs, in seconds. It is omitted if the default applies. The node removes this
/// header from clients' requests.
const JOB_LIMIT: Name = Name::new("x-bramble-job-limit");
const DEFAULT_JOB_LIMIT: Duration = Duration::from_secs(600);

/// The header with the call's deadline, which runtime helpers such as `bramble.call` send back to the node.
const DEADLINE: Name = Name::new("x-bramble-deadline");

/// Present on every call that came through a node.
const CALL_ID: Name = Name::new("x-call-id");

/// Nested calls and jobs get this much extra time, so that the calling function times out first and the error points to
/// a line in the caller's code.
const GRACE: Duration = Duration::from_secs(1);

/// The client that waits for a call.
pub(super) struct Client {
    /// Closed when the client disconnects.
    presence: oneshot::Sender<()>,
    connection: Rc<Deadline>,
    arrived: Instant,
    /// The time that the calling function had left when this request arrived.
    inherited: Option<Duration>,
    job_limit: Duration,
    has_node: bool,
}

impl Client {
    /// Reads the time limits from a request's headers, and removes those headers.
    pub(super) fn new(head: &mut Head, presence: oneshot::Sender<()>, connection: Rc<Deadline>) -> Self {
        let number = |name| head.text(name)?.parse().ok();
        let client = Self {
            presence,
            connection,
            arrived: Instant::now(),
            inherited: number(TIME_LEFT).map(Duration::from_millis),
            job_limit: number(JOB_LIMIT).map_or(DEFAULT_JOB_LIMIT, Duration::from_secs),
            has_node: head.headers.contains(CALL_ID),
        };
        head.headers.remove(&[TIME_LEFT, JOB_LIMIT, DEADLINE]);
        client
    }

    fn inherited_remaining(&self) -> Option<Duration> {
        Some(self.inherited?.saturating_sub(self.arrived.elapsed()))
    }

    /// Whether the calling function has run out of time.
    pub(super) fn has_timed_out(&self) -> bool {
        self.inherited_remaining() == Some(Duration::ZERO)
    }

    /// Adds the [`DEADLINE`] header to a call's encoded headers. `remaining` is the time until the call's own timeout.
    pub(super) fn append_deadline(&self, head: &mut Vec<u8>, remaining: Duration) {
        let Some(now) = self.has_node.then(uptime_ms).flatten() else {
            return;
        };
        let (remaining, inherited) = (
            remaining.saturating_add(GRACE),
            self.inherited_remaining().unwrap_or(Duration::MAX),
        );
        for part in ["\n", DEADLINE.as_str(), ":"] {
            head.extend_from_slice(part.as_bytes());
        }
        for time in [
            Duration::ZERO,
            remaining,
            remaining.saturating_add(self.job_limit),
        ] {
            let ms = u64::try_from(time.min(inherited).as_millis()).unwrap_or(u64::MAX);
            head.push(b' ');
            head.extend_from_slice(itoa::Buffer::new().format(now.saturating_add(ms)).as_bytes());
        }
    }

    /// Waits until the call must be stopped, and returns the limit that it exceeded. `timer` is the call's own timeout.
    pub(super) async fn wait_for_timeout(
        self,
        timer: Pin<&mut Sleep>,
        limit: Duration,
        jobs: watch::Receiver<u32>,
    ) -> Duration {
        let inherited = self.inherited_remaining().zip(self.inherited);
        let own_timeout = self.run_timer(timer, limit, jobs);
        match inherited {
            Some((remaining, total)) => Box::pin(timeout(remaining, own_timeout)).await.unwrap_or(total),
            None => own_timeout.await,
        }
    }

    /// Waits for `timer`, pausing it while the call has running `jobs`. Returns early if the client disconnects during
    /// a job.
    async fn run_timer(
        mut self,
        mut timer: Pin<&mut Sleep>,
        limit: Duration,
        mut jobs: watch::Receiver<u32>,
    ) -> Duration {
        let mut job_budget = self.job_limit;
        loop {
            tokio::select! {
                () = &mut timer => break,
                Ok(_) = jobs.wait_for(|jobs| *jobs > 0) => self.connection.clear(),
            }
            let started = Instant::now();
            let remaining = timer.deadline() - started;
            timer.set(sleep(remaining.saturating_add(job_budget)));
            tokio::select! {
                () = self.presence.closed() => return limit,
                () = &mut timer => return limit.saturating_add(self.job_limit),
                Ok(_) = jobs.wait_for(|jobs| *jobs == 0) => {}
            }
            let waited = started.elapsed();
            timer.set(sleep(remaining.saturating_sub(waited.saturating_sub(job_budget))));
            job_budget = job_budget.saturating_sub(waited);
        }
        if job_budget.is_zero() {
            limit.saturating_add(self.job_limit)
        } else {
            limit
        }
    }
}

/// Returns the milliseconds since this Pi booted. The node reads the same clock, which is not affected by changes to
/// the date.
fn uptime_ms() -> Option<u64> {
    static FILE: LazyLock<Option<File>> = LazyLock::new(|| File::open("/proc/uptime").ok());
    let mut text = [0; 32];
    FILE.as_ref()?.read_at(&mut text, 0).ok()?;
    let (seconds, rest) = str::from_utf8(&text).ok()?.split_once('.')?;
    Some(seconds.parse::<u64>().ok()? * 1000 + rest.get(..2)?.parse::<u64>().ok()? * 10)
}
