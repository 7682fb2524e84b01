//! Runs a task's checks, one after another. `cluster::lessons::checks` decides whether each check has passed.

use std::time::Duration;

use api::{
    FunctionName,
    lessons::progress::{CheckResults, NewCheck},
    message,
    runs::{CheckRun, MAX_REQUEST_BYTES},
    tasks::{self, Check},
};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, State},
};
use cluster::{
    access::permissions::Permission::ChangeFunctions,
    lessons::{
        checks::{MAX_TIMEOUTS, evaluate, prepare, skip},
        progress::{Fingerprint, Score},
    },
    runs::check_access,
    tasks::check_files::to_reset,
};
use tokio::time::Instant;

use super::Runs;
use crate::http::{ApiError, Route, SignedIn, Tag, V1Error, post, read_json};

/// Once a request has run for this long, no further checks are started.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(180);

pub(super) fn routes() -> Vec<Route<Runs>> {
    let route = post(
        "/api/v1/functions/{namespace}/{name}/check",
        ChangeFunctions,
        check,
    )
    .doc(Tag::Lessons, "Run a task's checks")
    .describe(|op| op.json_body::<NewCheck>().optional_body());
    vec![route]
}

fn no_task() -> ApiError {
    ApiError::not_found(message!(
        "checks.no-task",
        "this function has no checks, because it is neither a task nor a copy of a task that is handed out"
    ))
}

/// Returns the name of the starter's file, and the model answer that replaces it.
fn model_answer(state: &cluster::State, name: &FunctionName) -> Result<(String, String), ApiError> {
    let task = state.task_of(name).filter(|task| task.name == name);
    let answer = task.and_then(|task| {
        let source = &task.source.source;
        Some((
            source.runtime.handler().to_owned(),
            tasks::answer(source)?.to_owned(),
        ))
    });
    answer.ok_or_else(|| {
        ApiError::bad_request(message!(
            "checks.no-answer",
            "this function has no model answer to check; only the teacher's own task can have one"
        ))
    })
}

/// Returns the settings that take the model answer to a console run, because replicas do not have it.
pub(super) fn answer_run(
    state: &cluster::State,
    user: &str,
    name: &FunctionName,
) -> Result<CheckRun, ApiError> {
    check_access(state, user, name).map_err(ApiError::forbidden)?;
    let run = CheckRun {
        replacement: Some(model_answer(state, name)?),
        ..CheckRun::default()
    };
    if serde_json::to_vec(&run).is_ok_and(|json| json.len() > MAX_REQUEST_BYTES) {
        return Err(ApiError::conflict(message!(
            "checks.answer-too-large",
            "the model answer is larger than {limit} KiB; shorten it",
            limit = MAX_REQUEST_BYTES >> 10
        )));
    }
    Ok(run)
}

/// The checks to run for one request, with fingerprints of what is being tested.
struct Plan {
    checks: Vec<(Check, CheckRun)>,
    subject: Option<Fingerprint>,
    code: Option<Fingerprint>,
}

fn plan(
    state: &cluster::State,
    user: &str,
    name: &FunctionName,
    use_model_answer: bool,
) -> Result<Plan, ApiError> {
    check_access(state, user, name).map_err(ApiError::forbidden)?;
    let task = state.task_of(name).ok_or_else(no_task)?;
    let source = &task.source.source;
    let replacement = use_model_answer.then(|| model_answer(state, name)).transpose()?;
    let (mut checks, originals) = (Vec::new(), to_reset(state, name));
    for check in tasks::checks(source).map_err(ApiError::conflict)? {
        let mut run = prepare(&check, replacement.clone(), proof()?);
        if serde_json::to_vec(&run).is_ok_and(|json| json.len() > MAX_REQUEST_BYTES) {
            return Err(ApiError::conflict(message!(
                "checks.too-large",
                "the check “{name}” and the model answer are larger than {limit} KiB together; shorten them",
                name = check.name,
                limit = MAX_REQUEST_BYTES >> 10
            )));
        }
        for (path, original) in &originals {
            let file = original.as_ref().map(|original| original.file.clone());
            run.files.insert(path.clone(), file);
        }
        checks.push((check, run));
    }
    let subject = Fingerprint::of_code_and_checks(state, name);
    let code = Fingerprint::of_code(state, name);
    Ok(Plan {
        checks,
        subject,
        code,
    })
}

fn proof() -> Result<String, ApiError> {
    let number = getrandom::u64().map_err(|error| ApiError::unavailable(error.to_string()))?;
    Ok(format!("{number:016x}"))
}

async fn check(
    State(runs): State<Runs>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((namespace, name)): Path<(String, String)>,
    body: Bytes,
) -> Result<Json<CheckResults>, V1Error> {
    let name = FunctionName::new(&name, &namespace).map_err(|_| no_task())?;
    let NewCheck { answer } = if body.is_empty() {
        NewCheck::default()
    } else {
        read_json(&body)?
    };
    let plan = plan(&runs.bramble.state(), &user, &name, answer)?;
    // Use a separate task, so that the current run is still ended and the score is still recorded if the client
    // disconnects.
    let work = tokio::spawn(async move { runs.run_checks(&user, &name, plan).await });
    Ok(Json(work.await.map_err(|_| too_busy())??))
}

fn too_busy() -> ApiError {
    ApiError::unavailable(message!(
        "checks.too-busy",
        "the checks could not be finished in time; try again when the Pis are less busy"
    ))
}

impl Runs {
    async fn run_checks(
        &self,
        user: &str,
        name: &FunctionName,
        plan: Plan,
    ) -> Result<CheckResults, ApiError> {
        let (started, mut timeouts, mut checks) = (Instant::now(), 0, Vec::new());
        let mut crash = None;
        for (check, run) in &plan.checks {
            if timeouts >= MAX_TIMEOUTS {
                checks.push(skip(check));
                continue;
            }
            if started.elapsed() > TOTAL_TIMEOUT {
                return Err(too_busy());
            }
            let observation = Box::pin(self.observe(user, name, run)).await?;
            timeouts += usize::from(observation.has_timed_out());
            // A failed assertion has no location in the program, so it is not recorded as a crash.
            let error = observation.error(run);
            crash = crash.or(error.filter(|error| error.file.is_some() && error.line.is_some()));
            checks.push(evaluate(check, run, &observation));
        }
        let (passed, total) = (checks.iter().filter(|check| check.passed).count(), checks.len());
        if let Some((subject, code)) = plan.subject.zip(plan.code).filter(|_| total > 0) {
            // Only the leader can store the score.
            if !self.bramble.is_leader() {
                return Err(raft::ProposeError::NoLeader.into());
            }
            let (state, at) = (self.bramble.state(), self.bramble.clock.wall());
            let score = Score {
                passed,
                total,
                subject,
                code,
            };
            let mut progress = self.bramble.unsaved_progress();
            progress.record_score(&state, name, score, at);
            // The error's line number would be wrong if the code was saved again during the checks.
            if crash.is_some() && Fingerprint::of_code(&state, name) == Some(code) {
                progress.record_run(&state, user, name, crash.into(), at);
            }
        }
        Ok(CheckResults {
            passed,
            total,
            checks,
        })
    }
}
