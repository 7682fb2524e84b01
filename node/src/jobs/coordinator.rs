//! Runs one job: reads its input, calls its workers, sends its results and reports to the leader.

use std::{collections::BTreeMap, convert::Infallible, pin::pin, sync::Arc, time::Duration};

use api::{
    NodeId,
    jobs::{
        JobFailure, JobSpan, JobState,
        protocol::{Grant, Report, Ticket, Worker},
    },
    message,
};
use bytes::Bytes;
use futures_util::{
    FutureExt, StreamExt,
    future::{BoxFuture, FusedFuture},
    stream::{self, FuturesUnordered},
};
use gateway::{Body, DrainedBody, Gateway, ItemResponse, JobCalls, NoResponse};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{
    Options,
    batches::{self, Batches},
    input::{Input, Item},
    lanes::Lanes,
    ledger::Ledger,
};

/// The shortest and the longest time between progress reports to the leader. Reports are frequent at first, so that the
/// job learns about new workers at once.
const MIN_REPORT_INTERVAL: Duration = Duration::from_millis(15);
const MAX_REPORT_INTERVAL: Duration = Duration::from_millis(250);

/// An unwatched job with one busy worker reports only once in this many intervals, because it has no spare cores to
/// give back. This reduces load, since a class may run thirty such jobs at once.
const QUIET_TICKS: u64 = 4;

/// How long to delay the response while waiting for the first input item, so that invalid input can be rejected with an
/// HTTP error status.
const FIRST_ITEM_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a job waits when no worker accepts any of its items.
const NO_WORKER_TIMEOUT: Duration = Duration::from_secs(60);

/// How many times a job's final report is retried while there is no leader, and the pause before each attempt.
const FINAL_REPORT_RETRIES: u32 = 30;
const FINAL_REPORT_DELAY: Duration = Duration::from_secs(1);

const CANCELLED: u16 = 409;

/// Sends a report to the leader. The result is `None` if no leader responds soon.
pub(crate) type Leader = Box<dyn Fn(Report) -> BoxFuture<'static, Option<Grant>> + Send>;

type Attempt = (Worker, Vec<Item>, JobSpan, Result<ItemResponse, NoResponse>);

pub(crate) struct Coordinator {
    gateway: Gateway,
    leader: Leader,
    ticket: Ticket,
    calls: Arc<JobCalls>,
    started: Instant,
    /// The last time that a worker responded, or that the job had no need for a worker.
    last_progress: Instant,
    ledger: Ledger,
    lanes: Lanes,
    batches: Batches,
    attempts: FuturesUnordered<BoxFuture<'static, Attempt>>,
    /// One token per node, which cancels the calls in progress on that node.
    aborts: BTreeMap<NodeId, CancellationToken>,
    /// The number of timeline spans that the leader has acknowledged.
    confirmed: usize,
}

fn disconnected() -> JobFailure {
    let message = message!(
        "jobs.disconnected",
        "the job was cancelled because its request was interrupted"
    );
    JobFailure::new(CANCELLED, message)
}

impl Coordinator {
    pub(crate) fn new(
        gateway: Gateway,
        leader: Leader,
        ticket: Ticket,
        calls: JobCalls,
        options: &Options,
        content_type: &str,
    ) -> Self {
        Self {
            gateway,
            leader,
            ticket,
            // Jobs that are watched live, such as the portal's races, are not batched, so that each item appears as
            // soon as it is done.
            batches: Batches::new(calls.task.is_some() && options.watch.is_none()),
            calls: Arc::new(calls),
            started: Instant::now(),
            last_progress: Instant::now(),
            ledger: Ledger::new(Input::new(content_type), options),
            lanes: Lanes::default(),
            attempts: FuturesUnordered::new(),
            aborts: BTreeMap::new(),
            confirmed: 0,
        }
    }

    /// Starts the job, and returns a body that streams its results. Dropping the body cancels the job.
    pub(crate) async fn start(mut self, mut body: DrainedBody) -> Result<Body, JobFailure> {
        if let Ok(Err(failure)) = timeout(FIRST_ITEM_TIMEOUT, self.read_first_item(&mut body)).await {
            self.finish(JobState::Failed).await;
            return Err(failure);
        }
        let (output, mut results) = mpsc::channel(2);
        // Reserve channel space for a final error line, so that sending it never has to wait for a slow client.
        let last_line = output.clone().try_reserve_owned().expect("the channel is empty");
        tokio::spawn(async move {
            let failure = self.run(body, &output).await.err();
            // Notify the leader before the client, so that the client can start its next job immediately.
            self.finish(match &failure {
                None => JobState::Finished,
                Some(failure) if failure.status == CANCELLED => JobState::Cancelled,
                Some(_) => JobState::Failed,
            })
            .await;
            if let Some(failure) = failure {
                last_line.send(serde_json::to_string(&failure).expect("it has only string keys") + "\n");
            }
        });
        let lines = stream::poll_fn(move |context| results.poll_recv(context));
        let frames = lines.map(|lines| Ok::<_, Infallible>(Frame::data(Bytes::from(lines))));
        Ok(Body::other(StreamBody::new(frames)))
    }

    async fn read_first_item(&mut self, body: &mut DrainedBody) -> Result<(), JobFailure> {
        while !self.ledger.input.has_item() && self.ledger.input.wants_bytes() {
            self.receive(body.frame().await)?;
        }
        self.ledger.end().transpose().map(drop)
    }

    fn receive(&mut self, frame: Option<hyper::Result<Frame<Bytes>>>) -> Result<(), JobFailure> {
        let frame = frame.transpose().map_err(|_| disconnected())?;
        let bytes = frame.map(|frame| frame.into_data().unwrap_or_default());
        self.ledger.input.push(bytes.as_deref());
        Ok(())
    }

    async fn run(&mut self, mut body: DrainedBody, output: &mpsc::Sender<String>) -> Result<(), JobFailure> {
        let mut reporting = self.report().fuse();
        let mut tick = pin!(sleep(MIN_REPORT_INTERVAL));
        let mut ticks = 0;
        loop {
            if let Some(end) = self.ledger.end() {
                return end.map(drop);
            }
            self.dispatch();
            tokio::select! {
                () = output.closed() => return Err(disconnected()),
                Ok(slot) = output.reserve(), if self.ledger.has_output() => slot.send(self.ledger.output()),
                frame = body.frame(), if self.ledger.input.wants_bytes() => self.receive(frame)?,
                Some(attempt) = self.attempts.next() => self.record(attempt),
                Some(grant) = &mut reporting => self.apply_grant(grant)?,
                () = &mut tick => {
                    self.check_time()?;
                    ticks += 1;
                    let is_quiet = self.lanes.workers() == 1 && !self.attempts.is_empty() && self.ticket.watch.is_none();
                    if reporting.is_terminated() && (!is_quiet || ticks % QUIET_TICKS == 0) {
                        reporting = self.report().fuse();
                    }
                    tick.set(sleep((self.started.elapsed() / 8).clamp(MIN_REPORT_INTERVAL, MAX_REPORT_INTERVAL)));
                }
            }
        }
    }

    fn now(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Gives work to each free worker.
    fn dispatch(&mut self) {
        let now = self.now();
        while self.ledger.has_work()
            && let Some((worker, lane)) = self.lanes.occupy(now)
        {
            let items = self.batches.take(&mut self.ledger, worker, self.lanes.workers());
            let node = self.gateway.routes().names.get(&worker.node).cloned();
            let span = JobSpan {
                index: items[0].index,
                node: node.unwrap_or_default(),
                lane,
                start_ms: now,
                ms: 0,
                status: 0,
                result: None,
            };
            let (gateway, calls) = (self.gateway.clone(), self.calls.clone());
            let abort = self.aborts.entry(worker.node).or_default().clone();
            self.attempts.push(Box::pin(async move {
                let call = gateway.invoke_worker(
                    &calls,
                    worker.replica,
                    items[0].content_type,
                    batches::body(&items),
                );
                let outcome = abort.run_until_cancelled(call).await;
                (worker, items, span, outcome.unwrap_or(Err(NoResponse::Lost)))
            }));
        }
    }

    fn record(&mut self, (worker, items, mut span, outcome): Attempt) {
        let (now, failure) = (self.now(), outcome.as_ref().err().copied());
        if failure != Some(NoResponse::Refused) {
            self.last_progress = Instant::now();
        }
        span.ms = now - span.start_ms;
        self.lanes.release(worker, failure, now);
        self.batches
            .record(&mut self.ledger, worker, items, &span, outcome);
    }

    fn apply_grant(&mut self, grant: Grant) -> Result<(), JobFailure> {
        for abort in grant.down.iter().filter_map(|node| self.aborts.remove(node)) {
            abort.cancel();
        }
        self.confirmed = grant.spans;
        self.lanes.grant(grant.workers);
        grant.stop.map_or(Ok(()), Err)
    }

    fn check_time(&mut self) -> Result<(), JobFailure> {
        let seconds = self.ticket.time_limit_s;
        let is_overdue = self
            .calls
            .deadline
            .is_some_and(|deadline| deadline <= Instant::now());
        if is_overdue || self.started.elapsed().as_secs() >= seconds.into() {
            let message = message!(
                "jobs.timed-out",
                "the job did not finish within {seconds} s; use fewer items, or ask an admin to raise the time limit for jobs",
                seconds
            );
            return Err(JobFailure::new(504, message));
        }
        if !self.attempts.is_empty() {
            return Ok(());
        }
        if !self.ledger.has_work() {
            self.last_progress = Instant::now();
        } else if self.lanes.all_lack_the_code() {
            let message = message!(
                "jobs.code-replaced",
                "the function's code was changed while this program or job was running; start it again"
            );
            return Err(JobFailure::new(410, message));
        } else if self.last_progress.elapsed() >= NO_WORKER_TIMEOUT {
            if let Some(delay) = &*self.calls.blocked.lock() {
                return Err(JobFailure::new(503, delay.message()));
            }
            let message = message!(
                "jobs.no-worker",
                "no worker accepted an item for {seconds} s; check the function's status and its max_inflight variable",
                seconds = NO_WORKER_TIMEOUT.as_secs()
            );
            return Err(JobFailure::new(503, message));
        }
        Ok(())
    }

    fn report(&self) -> BoxFuture<'static, Option<Grant>> {
        let mut progress = self.ledger.progress;
        if progress.state == JobState::Running {
            progress.ms = self.now();
        }
        if let Some(Ok(total)) = self.ledger.input.end() {
            progress.total = Some(*total);
        }
        (self.leader)(Report {
            ticket: self.ticket.clone(),
            progress,
            nodes: self.lanes.nodes().collect(),
            first_span: self.confirmed,
            spans: self
                .ledger
                .spans
                .get(self.confirmed..)
                .unwrap_or_default()
                .to_vec(),
        })
    }

    /// Aborts the remaining calls, and sends the job's final report to the leader.
    async fn finish(mut self, state: JobState) {
        self.attempts.clear();
        (self.ledger.progress.state, self.ledger.progress.ms) = (state, self.now());
        if self.send_last_report().await {
            return;
        }
        // Retry in the background. The client need not wait for an election, but without the final report the leader
        // would list the job as failed.
        tokio::spawn(async move {
            for _ in 0..FINAL_REPORT_RETRIES {
                sleep(FINAL_REPORT_DELAY).await;
                if self.send_last_report().await {
                    return;
                }
            }
        });
    }

    /// Returns whether a leader received the complete report.
    async fn send_last_report(&mut self) -> bool {
        // Allow a second report, because a new leader may lack the timeline spans that were sent to its predecessor.
        for _ in 0..2 {
            let report = self.report();
            match report.await {
                Some(grant) if grant.spans < self.ledger.spans.len() => self.confirmed = grant.spans,
                grant => return grant.is_some(),
            }
        }
        false
    }
}
