//! Runs a task's checks, one after another. `cluster::lessons::checks` decides whether each check has passed.

mod model;
mod trial;

use std::time::Duration;

use api::{
    FunctionName,
    lessons::progress::{CheckResult, CheckResults, NewCheck},
    message,
    runs::{CheckRun, DRAWS, MAX_REQUEST_BYTES, RunError},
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
use tokio::{task::spawn_blocking, time::Instant};

use super::Runs;
use crate::http::{ApiError, Route, SignedIn, Tag, V1Error, post, read_json};
pub(super) use model::Memos;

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
    vec![route, model::route(), trial::route()]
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

/// The program that is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Program {
    Saved,
    ModelAnswer,
    Empty,
}

/// The checks to run for one request, with fingerprints of what is being tested.
struct Plan {
    task: FunctionName,
    checks: Vec<(Check, CheckRun)>,
    subject: Option<Fingerprint>,
    code: Option<Fingerprint>,
}

fn plan(state: &cluster::State, user: &str, name: &FunctionName, program: Program) -> Result<Plan, ApiError> {
    check_access(state, user, name).map_err(ApiError::forbidden)?;
    let task = state.task_of(name).ok_or_else(no_task)?;
    let source = &task.source.source;
    let replacement = match program {
        Program::Saved => None,
        Program::ModelAnswer => Some(model_answer(state, name)?),
        Program::Empty => Some((source.runtime.handler().to_owned(), String::new())),
    };
    let (mut checks, originals) = (Vec::new(), to_reset(state, name));
    for check in tasks::checks(source).map_err(ApiError::conflict)? {
        let mut run = prepare_within_limit(&check, replacement.clone())?;
        for (path, original) in &originals {
            let file = original.as_ref().map(|original| original.file.clone());
            run.files.insert(path.clone(), file);
        }
        checks.push((check, run));
    }
    Ok(Plan {
        task: task.name.clone(),
        checks,
        subject: Fingerprint::of_code_and_checks(state, name),
        code: Fingerprint::of_code(state, name),
    })
}

fn prepare_within_limit(check: &Check, replacement: Option<(String, String)>) -> Result<CheckRun, ApiError> {
    let run = prepare(check, replacement, proof()?);
    if serde_json::to_vec(&run).is_ok_and(|json| json.len() > MAX_REQUEST_BYTES) {
        return Err(ApiError::conflict(message!(
            "checks.too-large",
            "the check “{name}” and the model answer are larger than {limit} KiB together; shorten them",
            name = check.name,
            limit = MAX_REQUEST_BYTES >> 10
        )));
    }
    Ok(run)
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
    let program = if answer {
        Program::ModelAnswer
    } else {
        Program::Saved
    };
    let plan = plan(&runs.bramble.state(), &user, &name, program)?;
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

/// The result of each check, and the first error in the program's own code.
struct Verdicts {
    checks: Vec<CheckResult>,
    crash: Option<RunError>,
    /// Whether the model answer works in every example. If not, the results say nothing about the program.
    has_working_model: bool,
}

impl Runs {
    /// Runs the checks of `plan`.
    async fn judge(&self, user: &str, name: &FunctionName, plan: &Plan) -> Result<Verdicts, ApiError> {
        let all = plan.checks.iter().map(|(check, _)| check);
        let model = self.model(
            &plan.task,
            all.filter(|check| check.is_example()).cloned().collect(),
        );
        let model = Box::pin(model).await?;
        let (started, mut timeouts, mut crash) = (Instant::now(), 0, None);
        // The examples are judged together at the end.
        let (mut results, mut examples) = (Vec::new(), Vec::new());
        for (check, run) in &plan.checks {
            let example = check.is_example().then_some(examples.len());
            examples.extend(example.map(|_| Vec::new()));
            let refusal = example.and_then(|index| model.refusal(index, *name == plan.task));
            if let Some(result) = refusal.or_else(|| (timeouts >= MAX_TIMEOUTS).then(|| skip(check))) {
                results.push((Some(result), example));
                continue;
            }
            let mut observations = Vec::new();
            for draw in (0..DRAWS).take(example.map_or(1, |index| model.draws(index))) {
                if started.elapsed() > TOTAL_TIMEOUT {
                    return Err(too_busy());
                }
                let run = CheckRun {
                    draw: example.map(|_| draw),
                    ..run.clone()
                };
                let observation = Box::pin(self.observe(user, name, &run)).await?;
                timeouts += usize::from(observation.has_timed_out());
                let error = observation.error(&run);
                observations.push(observation);
                if let Some(error) = error {
                    // A failed assertion has no location in the program, so it is not recorded as a crash.
                    let is_crash = error.file.is_some() && error.line.is_some();
                    crash = crash.or(is_crash.then_some(error));
                    break;
                }
            }
            results.push((
                example.is_none().then(|| evaluate(check, run, &observations[0])),
                example,
            ));
            if let Some(index) = example {
                examples[index] = observations;
            }
        }
        let has_working_model = (0..examples.len()).all(|index| model.problem(index).is_none());
        // Comparing large drawings takes a while.
        let judged = spawn_blocking(move || model.evaluate(&examples));
        let judged = judged.await.map_err(|_| too_busy())?;
        let checks = results
            .into_iter()
            .filter_map(|(result, example)| result.or_else(|| judged.get(example?).cloned()));
        Ok(Verdicts {
            checks: checks.collect(),
            crash,
            has_working_model,
        })
    }

    async fn run_checks(
        &self,
        user: &str,
        name: &FunctionName,
        plan: Plan,
    ) -> Result<CheckResults, ApiError> {
        let Verdicts {
            checks,
            crash,
            has_working_model,
        } = self.judge(user, name, &plan).await?;
        let (passed, total) = (checks.iter().filter(|check| check.passed).count(), checks.len());
        if let Some((subject, code)) = plan
            .subject
            .zip(plan.code)
            .filter(|_| total > 0 && has_working_model)
        {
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
