//! Starts a run, once its function's latest version has a replica.

use std::time::Duration;

use api::{
    FunctionName, Message, NodeId, ReplicaId, message,
    runs::{CheckRun, NewRun, Operation, RunKey, StartedRun},
};
use cluster::{
    runs::{check_access, choose},
    views::{latest_problem, status_text},
};
use gateway::Delay;
use http::StatusCode;
use tokio::time::{sleep, timeout};

use super::{Runs, observe};
use crate::http::ApiError;

/// How long a run waits for a replica.
const REPLICA_TIMEOUT: Duration = Duration::from_secs(60);

/// The shortest and longest pause between attempts.
const PAUSES: (Duration, Duration) = (Duration::from_millis(5), Duration::from_millis(250));

pub(crate) fn no_script(name: &str, namespace: &str) -> ApiError {
    ApiError::not_found(message!(
        "runs.no-source",
        "there is no function {name}.{namespace} with source code; check the name, or call the function if it runs an image",
        name,
        namespace
    ))
}

impl Runs {
    pub(super) async fn start(
        &self,
        user: &str,
        function: &FunctionName,
        run: NewRun,
        check: Option<&CheckRun>,
    ) -> Result<StartedRun, ApiError> {
        let mut delay: Option<Delay> = None;
        let attempts = async {
            let (mut demand, mut pause) = (None, PAUSES.0);
            loop {
                let run = self.check(user, function, &run)?;
                let (place, problem) = self.choose_replica(function);
                if let Some(place) = place {
                    match self
                        .start_at(place, user, function, run, check)
                        .await
                        .map_err(ApiError::into_parts)
                    {
                        // Retrying is safe, because either the program has not started or its Pi is gone.
                        Err((StatusCode::TOO_EARLY | StatusCode::GONE, _)) => {
                            delay = self.delay(place, function).or(delay.take())
                        }
                        result => {
                            return result.map_err(|(status, text)| ApiError::with_status(status, text));
                        }
                    }
                }
                if let Some(problem) = problem {
                    return Err(ApiError::unavailable(problem));
                }
                demand = demand.or_else(|| self.gateway.demand(function));
                sleep(pause).await;
                pause = (pause * 5 / 4).min(PAUSES.1);
            }
        };
        let started = timeout(REPLICA_TIMEOUT, attempts).await;
        started.unwrap_or_else(|_| {
            if let Some(delay) = delay {
                return Err(ApiError::unavailable(delay.message()));
            }
            let status = status_text(&self.bramble.state(), &self.bramble.memory(), function);
            Err(ApiError::unavailable(message!(
                "runs.latest-not-started",
                "the latest version did not start within a minute; try again. {status}",
                status
            )))
        })
    }

    /// Returns the reason why a replica cannot be loaded, if its node has reported one.
    fn delay(&self, (replica, node): (ReplicaId, NodeId), function: &FunctionName) -> Option<Delay> {
        let obstacle = *self
            .bramble
            .memory()
            .reports
            .memory(node)?
            .blocked
            .get(&replica)?;
        Some(Delay {
            obstacle,
            waited: REPLICA_TIMEOUT,
            function: function.name().to_owned(),
            node: self.bramble.state().node_name(node),
        })
    }

    /// Validates a run request, and returns the request updated to use the newest version of the source code.
    fn check(&self, user: &str, name: &FunctionName, run: &NewRun) -> Result<NewRun, ApiError> {
        let state = self.bramble.state();
        check_access(&state, user, name).map_err(ApiError::forbidden)?;
        let source = state.function(name).and_then(|function| function.source.as_ref());
        let newest = source
            .ok_or_else(|| no_script(name.name(), name.namespace()))?
            .version;
        if let Some(version) = run.version.filter(|version| *version > newest) {
            return Err(ApiError::not_found(message!(
                "runs.version-not-found",
                "version {version} of the source code has not been saved",
                version
            )));
        }
        Ok(NewRun {
            version: Some(newest),
            ..run.clone()
        })
    }

    /// Returns the replica to run on, if there is one, and the reason not to wait if the run cannot start there.
    fn choose_replica(&self, function: &FunctionName) -> (Option<(ReplicaId, NodeId)>, Option<Message>) {
        let (state, wall) = (self.bramble.state(), self.bramble.clock.wall());
        let problem = latest_problem(&state, &self.bramble.memory(), function, wall);
        (choose(&state, function), problem)
    }

    async fn start_at(
        &self,
        (replica, node): (ReplicaId, NodeId),
        user: &str,
        function: &FunctionName,
        run: NewRun,
        check: Option<&CheckRun>,
    ) -> Result<StartedRun, ApiError> {
        let key = RunKey {
            id: format!("{node}-{:016x}", fastrand::u64(..)),
            user: user.to_owned(),
            function: function.clone(),
        };
        self.active()
            .admit(&self.bramble.state(), &key, self.bramble.clock.now())
            .map_err(|refusal| ApiError::with_status(StatusCode::TOO_MANY_REQUESTS, refusal))?;
        let limits = if check.is_some() && !run.answer {
            observe::NODE_LIMITS
        } else {
            self.bramble.state().run_limits()
        };
        let check = check.cloned().map(Box::new);
        let started = self
            .relay(
                key.clone(),
                Operation::Start {
                    replica,
                    run,
                    limits,
                    check,
                },
                &[],
            )
            .await;
        started.inspect_err(|_| self.active().release(&key))?;
        let node = self.bramble.state().node_name(node);
        Ok(StartedRun { id: key.id, node })
    }
}
