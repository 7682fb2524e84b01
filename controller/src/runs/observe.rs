//! Runs a program for one check, and collects its output and exit status.

use std::time::Duration;

use api::{
    FunctionName, ToMessage as _, message,
    runs::{CheckRun, NewRun, Operation, RunExit, RunKey, RunLimits},
    streams::Kind,
};
use cluster::lessons::checks::Observation;
use futures_util::StreamExt as _;
use hyper_util::rt::TokioIo;
use tokio::time::{sleep, timeout};
use transport::frames;

use super::{Runs, node_of};
use crate::http::ApiError;

/// How long a program may run. The limit is generous, because a whole class may be sharing the CPUs.
const TIME_LIMIT: Duration = Duration::from_secs(30);

/// The time limit that the node itself enforces, in case the controller that started the check has gone.
pub(super) const NODE_LIMITS: RunLimits = RunLimits { time_limit_s: 45 };

/// How long the controller waits for the result.
const RESULT_TIMEOUT: Duration = Duration::from_secs(60);

impl Runs {
    /// Runs `check` as a console run that belongs to `user`. An error means that the check could not run, not that the
    /// program failed.
    pub(super) async fn observe(
        &self,
        user: &str,
        function: &FunctionName,
        check: &CheckRun,
    ) -> Result<Observation, ApiError> {
        let started = self.start(user, function, NewRun::default(), Some(check)).await?;
        let key = RunKey {
            id: started.id,
            user: user.to_owned(),
            function: function.clone(),
        };
        let node = node_of(&key)?;
        let observed = tokio::select! {
            observed = timeout(RESULT_TIMEOUT, self.follow_check(&key)) => observed.ok().flatten(),
            () = self.until_lost(node) => None,
            () = self.bramble.closing.cancelled() => None,
        };
        let (observation, exit) = observed.ok_or_else(|| {
            ApiError::unavailable(message!(
                "checks.interrupted",
                "the checks were interrupted because {name} stopped responding; try again",
                name = started.node
            ))
        })?;
        // Release the run now, because the node's final report may not have arrived yet. Otherwise this run would still
        // count towards the user's limit when the next check starts.
        self.active().release(&key);
        match exit.exit.error {
            Some(reason) => Err(ApiError::unavailable(reason.message())),
            None => Ok(Observation {
                code: exit.exit.code,
                is_overdue: observation.is_overdue && exit.stopped,
                ..observation
            }),
        }
    }

    /// Reads all of a run's output, and stops the run if it exceeds a limit. Returns `None` if the connection fails.
    async fn follow_check(&self, key: &RunKey) -> Option<(Observation, RunExit)> {
        let follow = self.relay(key.clone(), Operation::Follow { from: 0 }, &[]);
        let stream = hyper::upgrade::on(follow.await.ok()?).await.ok()?;
        let mut frames = frames::read(TokioIo::new(stream));
        let mut deadline = Box::pin(sleep(TIME_LIMIT));
        let (mut observation, mut is_stopping) = (Observation::default(), false);
        loop {
            tokio::select! {
                frame = frames.next() => match frame?.ok()? {
                    (Kind::Output, bytes) => observation.add_output(&bytes),
                    (Kind::Event, json) => observation.add_event(&json),
                    (Kind::Exit, json) => return Some((observation, serde_json::from_slice(&json).ok()?)),
                    _ => {}
                },
                () = &mut deadline, if !is_stopping => observation.is_overdue = true,
            }
            if !is_stopping && (observation.is_overdue || observation.has_too_much_output()) {
                is_stopping = true;
                self.relay(key.clone(), Operation::Stop, &[]).await.ok()?;
            }
        }
    }
}
