//! Drives a console run from start to finish, and reports its progress to the leader.

use std::{future::pending, sync::Arc, time::Duration};

use api::{
    Message, ReplicaId, ToMessage as _,
    encoding::versioned::encode,
    message,
    runs::{
        CheckRun, FailureEvent, NewRun, REPORT_PATH, Report, RunError, RunExit, RunKey, RunLimits,
        RunOutcome, Verdict, killed,
    },
    streams::Exit,
};
use bytes::Bytes;
use gateway::RunCall;
use http::Request;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::mpsc,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use transport::{
    Peer,
    frames::{self, Frames},
    read_value,
};

use super::{
    Host, check_files,
    run::{Batch, Run, expiry},
    session::{self, Collected, Ending, INTERRUPTED},
};

/// The interval between reports to the leader, and the timeout for each report.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// The time limit for a watchdog to stop a program. The same limit then applies to sending the files that the program
/// changed.
const WATCHDOG_TIMEOUT: Duration = Duration::from_secs(60);

/// The exit code of a program that was killed.
const KILLED: u16 = RunError::KILLED;

pub(super) struct Lifecycle {
    pub(super) host: Arc<Host>,
    pub(super) run: Arc<Run>,
    pub(super) key: RunKey,
    pub(super) replica: ReplicaId,
    pub(super) request: NewRun,
    pub(super) limits: RunLimits,
    pub(super) check: Option<Box<CheckRun>>,
}

impl Lifecycle {
    pub(super) async fn execute(
        &self,
        watchdog: impl AsyncRead + AsyncWrite,
        call: RunCall,
        input: mpsc::Receiver<Batch>,
    ) {
        let (reader, mut writer) = tokio::io::split(watchdog);
        let (mut frames, ended) = (frames::read(reader), CancellationToken::new());
        let _claim = self.host.replicas.claim(self.replica, self.check.is_some());
        let work = async {
            let _ended = ended.drop_guard_ref();
            let send = async {
                if let Some(check) = &self.check {
                    _ = check_files::send(&self.host, &self.run, &self.key.function, check, &mut writer)
                        .await;
                }
                _ = session::send(&self.run, &self.request, self.check.as_deref(), input, writer).await;
                pending().await
            };
            let stop_deadline = async {
                // Run the program at low CPU priority. Restore the normal priority when it is told to stop, so that it
                // can exit in time.
                let priority = self
                    .host
                    .replicas
                    .lower_priority(self.replica, &self.host.set_priority);
                self.run.stopping.cancelled().await;
                drop(priority);
                sleep(WATCHDOG_TIMEOUT).await;
            };
            let mask = self.host.gateway.masks().get(&self.key.function);
            let ending = tokio::select! {
                ending = session::receive(&self.run, &mut frames, mask.as_deref()) => ending,
                never = send => never,
                () = stop_deadline => Err(session::replica_lost()),
            };
            if self.check.is_some() {
                return (None, self.conclude_check(ending, frames, call).await);
            }
            let outcome = ending.as_ref().ok().and_then(|ending| self.outcome(ending));
            (outcome, self.conclude(ending, frames, call).await)
        };
        let ((outcome, exit), ()) = tokio::join!(work, self.monitor(&ended));
        self.report(true, outcome).await;
        // By the time the client sees the exit, this run no longer counts towards the user's limit, so the client can
        // start another run immediately.
        self.run.state.send_modify(|state| state.exit = Some(exit));
    }

    /// Returns how the program ended, or `None` if it was stopped or failed because the bramble was unavailable.
    fn outcome(&self, Ending { code, failure, .. }: &Ending) -> Option<RunOutcome> {
        let is_stopped = self.run.stopping.is_cancelled() || *code == INTERRUPTED;
        (!is_stopped && !failure.as_ref().is_some_and(is_outage))
            .then(|| RunError::from_exit(*code, failure.as_ref()).into())
    }

    /// Returns the result of a run that checks a pupil's program. The result's error reports a forced stop, a failed
    /// replica or an outage, but not an error that the program itself raised.
    async fn conclude_check(
        &self,
        ending: Result<Ending, Message>,
        frames: Frames<impl AsyncRead + Unpin>,
        call: RunCall,
    ) -> RunExit {
        let stopped = self.run.stopping.is_cancelled();
        let reason = self.run.state.borrow().stop_reason.clone();
        let exit = match ending {
            Ok(Ending { code, failure, .. }) => {
                // Wait for the watchdog's last frame. By then, it has removed the working folder, which may contain the
                // model answer.
                Collected::receive(frames, WATCHDOG_TIMEOUT).await;
                let outage = failure
                    .filter(is_outage)
                    .and_then(|failure| RunError::from_exit(code, Some(&failure)));
                let outage = outage.map(|outage| outage.error);
                let error = reason.or(outage).map(Into::into);
                Exit { code, error }
            }
            Err(problem) => Exit::failed(KILLED, reason.unwrap_or(problem)),
        };
        call.finish(None);
        RunExit {
            exit,
            stopped,
            version: None,
        }
    }

    /// Saves the files that the program changed, and returns the run's result.
    async fn conclude(
        &self,
        ending: Result<Ending, Message>,
        frames: Frames<impl AsyncRead + Unpin>,
        call: RunCall,
    ) -> RunExit {
        let stopped = self.run.stopping.is_cancelled();
        let mut problems = Vec::from_iter(self.run.state.borrow().stop_reason.clone());
        let (code, failure, version) = match ending {
            Ok(Ending {
                code,
                failure,
                is_full,
            }) => {
                if is_full {
                    problems.push(files_too_large());
                } else if code == KILLED {
                    problems.push(if stopped { killed_by_stop() } else { killed() });
                }
                let files = Collected::receive(frames, WATCHDOG_TIMEOUT).await;
                (code, failure, self.save_files(files, code, &mut problems).await)
            }
            Err(problem) if problem == session::replica_lost() => {
                drop(frames);
                (
                    KILLED,
                    None,
                    self.save_files(Collected::all_lost(problem), KILLED, &mut problems)
                        .await,
                )
            }
            Err(problem) => {
                problems.push(problem);
                (KILLED, None, None)
            }
        };
        let has_failed =
            !stopped && code != 0 && code != INTERRUPTED && !failure.as_ref().is_some_and(is_outage);
        let failure = failure.unwrap_or_default();
        let headers = (&failure.headers).try_into().unwrap_or_default();
        call.finish(has_failed.then_some((headers, failure.body)));
        let error = problems
            .into_iter()
            .reduce(|first, next| Message::join("; ", [first, next]));
        let exit = Exit {
            code,
            error: error.map(Into::into),
        };
        RunExit {
            exit,
            stopped,
            version,
        }
    }

    /// Saves the files that the program changed, and returns the new source code version, if any.
    async fn save_files(&self, mut files: Collected, code: u16, problems: &mut Vec<Message>) -> Option<u64> {
        let request = files.take_request(self.key.function.clone(), self.key.user.clone(), code);
        let saved = self.host.keeper.save(request).await;
        problems.extend(files.skipped.into_iter().chain(files.lost));
        problems.extend(saved.problem.map(|problem| problem.message()));
        saved.version
    }

    /// Stops the run when it reaches a limit or the leader orders a stop. The run continues if there is no leader.
    async fn monitor(&self, ended: &CancellationToken) {
        let started = Instant::now();
        while ended.run_until_cancelled(sleep(REPORT_INTERVAL)).await.is_some() {
            let order = self.report(false, None).await;
            let silence = self.run.state.borrow().last_contact.elapsed();
            if let Some(reason) = order.or_else(|| expiry(self.limits, started.elapsed(), silence)) {
                self.run.stop(Some(reason));
            }
        }
    }

    /// Reports the run's status to the leader. If the leader responds that the run must stop, returns the reason.
    async fn report(&self, ended: bool, outcome: Option<RunOutcome>) -> Option<Message> {
        let leader = {
            let routes = self.host.gateway.routes();
            let id = routes.leader?;
            Peer {
                id,
                address: *routes.nodes.get(&id)?,
            }
        };
        let report = encode(&Report {
            key: self.key.clone(),
            replica: self.replica,
            ended,
            outcome,
        });
        let exchange = async {
            let request = Request::post(REPORT_PATH).body(Bytes::from(report).into()).ok()?;
            let response = self.host.client.request(leader, request).await.ok()?;
            let verdict: Verdict = read_value(response.into_body(), 16 << 10).await?;
            verdict.stop
        };
        Some(timeout(REPORT_TIMEOUT, exchange).await.ok()??.message())
    }
}

fn files_too_large() -> Message {
    message!(
        "runs.files-fill-memory",
        "the program ran out of memory, because the files that it wrote were too large or too many"
    )
}

fn killed_by_stop() -> Message {
    message!(
        "runs.killed-by-stop",
        "the program did not stop in time and was killed, so any files that it was writing may be incomplete"
    )
}

/// Whether a program failed only because the bramble had no leader or was overloaded.
fn is_outage(failure: &FailureEvent) -> bool {
    let kind = failure.headers.get("x-function-error-type");
    kind.is_some_and(|kind| kind == "BrambleUnavailable")
}
