//! Starts a function's latest version without calling it, so that its trial has a result even if the function sleeps.

use std::time::Duration;

use api::FunctionName;
use axum::extract::{Path, State};
use cluster::{
    Refusal,
    access::permissions::Permission::ChangeFunctions,
    runs::{AtZero, choose},
    views::is_trial_pending,
};
use http::StatusCode;
use tokio::time::{Instant, sleep, timeout_at};

use super::Runs;
use crate::{
    functions::openfaas::existing_name,
    http::{Route, Tag, V1Error, post},
};

/// How long one request keeps a function awake. This allows for pulling an image or installing packages.
const TIME_LIMIT: Duration = Duration::from_mins(5);

/// The pause between checks for the result. It is too short for the replica to be frozen while its code loads.
const POLL: Duration = Duration::from_millis(250);

/// How long a function keeps its replica after the result, so that nodes can report the calls that it has had meanwhile.
const LINGER: Duration = Duration::from_secs(3);

pub(super) fn routes() -> Vec<Route<Runs>> {
    vec![
        post(
            "/api/v1/functions/{namespace}/{name}/trial",
            ChangeFunctions,
            request,
        )
        .doc(
            Tag::Functions,
            "Start a function's latest version without calling it",
        ),
    ]
}

async fn request(
    State(runs): State<Runs>,
    Path((namespace, name)): Path<(String, String)>,
) -> Result<StatusCode, V1Error> {
    let (name, state) = (existing_name(&name, &namespace)?, runs.bramble.state());
    if state.function(&name).is_none() {
        return Err(Refusal::NoSuchFunction(name).into());
    }
    // The trial of a task, or of a function that a pause or its quota keeps from starting, is not pending.
    if runs.is_trial_pending(&name) && runs.trials.lock().insert(name.clone()) {
        let at_zero = AtZero::of(&state, &runs.bramble.memory(), &name);
        tokio::spawn(
            runs.bramble
                .closing
                .clone()
                .run_until_cancelled_owned(async move {
                    runs.keep_awake(&name).await;
                    let unused = at_zero.filter(|_| !runs.active().includes(&name));
                    let action = unused
                        .and_then(|unused| unused.restore(&runs.bramble.state(), &runs.bramble.memory()));
                    if let Some(action) = action {
                        runs.bramble.propose_and_log(action).await;
                    }
                    runs.trials.lock().remove(&name);
                }),
        );
    }
    Ok(StatusCode::NO_CONTENT)
}

impl Runs {
    fn is_trial_pending(&self, name: &FunctionName) -> bool {
        self.bramble.is_leader() && is_trial_pending(&self.bramble.state(), &self.bramble.memory(), name)
    }

    /// Keeps a replica running until the latest version has been tried, even if another is deployed meanwhile.
    async fn keep_awake(&self, name: &FunctionName) {
        let deadline = Instant::now() + TIME_LIMIT;
        while self.is_trial_pending(name) && Instant::now() < deadline {
            _ = timeout_at(deadline, self.until_tried(name)).await;
            sleep(LINGER).await;
        }
    }

    async fn until_tried(&self, name: &FunctionName) {
        let mut demand = None;
        while self.is_trial_pending(name) {
            let state = self.bramble.state();
            if let Some((replica, _)) = choose(&state, name) {
                demand = None;
                // An image is started as soon as it is placed, and might pass this request to its handler.
                if state
                    .function(name)
                    .is_some_and(|function| function.source.is_some())
                {
                    self.gateway.load(name, replica).await;
                }
            } else {
                demand = demand.or_else(|| self.gateway.demand(name));
            }
            sleep(POLL).await;
        }
    }
}
