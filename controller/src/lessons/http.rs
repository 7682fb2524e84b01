//! The routes that teachers use to run lessons.

use std::iter;

use api::{Cpu, Memory, Quota, message, v1};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, Query, State},
};
use cluster::{
    LessonAction,
    access::permissions::Permission::Teach,
    lessons::{ClassChange, Lesson},
    merges::drafts::save_as_functions,
};
use http::StatusCode;
use schemars::JsonSchema;
use serde::Deserialize;

use super::{Lessons, codes};
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, delete, get, patch, post, put, read_json},
    leader::Bramble,
};

/// The default quota per pupil. It allows several functions at once in any language, and still fits thirty pupils on four 1 GB
/// Pis.
const DEFAULT_QUOTA: Quota = Quota {
    functions: Some(10),
    replicas: Some(10),
    memory: Some(Memory::from_mib(256)),
    cpu: Some(Cpu::from_cores(1)),
};

/// The maximum length of a title, in characters.
const MAX_TITLE: usize = 60;

pub(super) fn routes() -> Vec<Route<Lessons>> {
    vec![
        get("/api/v1/lessons", Teach, list).doc(Tag::Lessons, "List all lessons"),
        post("/api/v1/lessons", Teach, start)
            .doc(Tag::Lessons, "Start a lesson")
            .describe(|op| op.json_body::<v1::NewLesson>().status(StatusCode::CREATED)),
        get("/api/v1/lessons/{code}", Teach, show).doc(Tag::Lessons, "Get a lesson and its pupils"),
        patch("/api/v1/lessons/{code}", Teach, change)
            .doc(
                Tag::Lessons,
                "Close, reopen or rename a class, or change who can join it",
            )
            .describe(|op| op.json_body::<v1::ChangeLesson>()),
        delete("/api/v1/lessons/{code}", Teach, end)
            .doc(Tag::Lessons, "End a lesson, and keep or remove the pupils' work"),
        put("/api/v1/lessons/{code}/pause", Teach, pause)
            .doc(Tag::Lessons, "Pause or resume a lesson")
            .describe(|op| op.json_body::<v1::PauseLesson>()),
    ]
}

pub(super) fn no_such_lesson() -> ApiError {
    ApiError::not_found(message!("lessons.unknown", "lesson not found; it may have ended"))
}

fn lesson(bramble: &Bramble, code: &str) -> Result<v1::Lesson, ApiError> {
    let lessons = cluster::lessons::view::all(&bramble.state());
    let lesson = lessons.into_iter().find(|lesson| lesson.code == code);
    lesson.ok_or_else(no_such_lesson)
}

async fn list(State(bramble): State<Bramble>) -> Json<Vec<v1::Lesson>> {
    Json(cluster::lessons::view::all(&bramble.state()))
}

async fn show(State(bramble): State<Bramble>, Path(code): Path<String>) -> Result<Json<v1::Lesson>, V1Error> {
    Ok(Json(lesson(&bramble, &code)?))
}

/// Starts a lesson. The default title is numbered rather than based on the join code, because titles are visible to all
/// users and the code grants access.
async fn start(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<(StatusCode, Json<v1::Lesson>), V1Error> {
    let v1::NewLesson {
        title,
        quota,
        private,
    } = read_json(&body)?;
    let title = read_title(&title)?;
    let private = private.unwrap_or(true);
    let state = bramble.state();
    let mut codes = iter::repeat_with(codes::generate);
    let code = codes.find(|code| !state.lessons().contains_key(code));
    let code = code.expect("there are more codes than lessons");
    let title = if title.is_empty() {
        numbered_title(&state)
    } else {
        title
    };
    drop(state);
    let lesson = Lesson {
        title,
        began: bramble.clock.wall(),
        by: user.clone(),
        quota: quota.map_or(DEFAULT_QUOTA, read_quota),
        is_private: private,
        is_shared: !private,
        ..Lesson::default()
    };
    bramble
        .change(&user, LessonAction::start(code.clone(), lesson))
        .await?;
    Ok((StatusCode::CREATED, Json(self::lesson(&bramble, &code)?)))
}

/// Checks a title's length, and removes its extra spaces.
fn read_title(typed: &str) -> Result<String, ApiError> {
    if typed.chars().count() > MAX_TITLE {
        return Err(ApiError::bad_request(message!(
            "lessons.title-too-long",
            "the title is longer than {max} characters",
            max = MAX_TITLE
        )));
    }
    Ok(typed.split_whitespace().collect::<Vec<_>>().join(" "))
}

/// Returns the first unused title of the form `Lesson 1`.
fn numbered_title(state: &cluster::State) -> String {
    let mut titles = (1..).map(|number: u32| format!("Lesson {number}"));
    let is_free = |title: &String| state.lessons().values().all(|lesson| lesson.title != *title);
    titles.find(is_free).expect("there are more numbers than lessons")
}

fn read_quota(requested: v1::Quota) -> Quota {
    let requested = Quota::from(requested);
    Quota {
        functions: requested.functions.or(DEFAULT_QUOTA.functions),
        replicas: requested.replicas.or(DEFAULT_QUOTA.replicas),
        memory: requested.memory.or(DEFAULT_QUOTA.memory),
        cpu: requested.cpu.or(DEFAULT_QUOTA.cpu),
    }
}

async fn change(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(code): Path<String>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let mut request: v1::ChangeLesson = read_json(&body)?;
    request.title = request.title.as_deref().map(read_title).transpose()?;
    if request.title.as_deref() == Some("") {
        let reason = message!(
            "lessons.title-missing",
            "the title is empty; type one, such as Class 7b"
        );
        return Err(ApiError::bad_request(reason).into());
    }
    if request.closed == Some(true) {
        bramble.flush_last_keystrokes().await;
    }
    let change = ClassChange::plan(&bramble.state(), &code, request);
    bramble
        .change(&user, LessonAction::ChangeClass { code, change })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn pause(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(code): Path<String>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let v1::PauseLesson { paused } = read_json(&body)?;
    bramble.flush_drafts().await;
    let action = LessonAction::PauseLesson { code, paused };
    bramble.change(&user, action).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Whether to keep the pupils' work.
#[derive(Clone, Copy, Debug, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Work {
    /// Keep the pupils' functions, and save their drafts as functions.
    #[default]
    Keep,
    /// Remove the pupils' work, and every mention of their names.
    Remove,
}

/// The query parameters of DELETE `/api/v1/lessons/{code}`.
#[derive(Debug, Deserialize, JsonSchema)]
struct Ending {
    #[serde(default)]
    work: Work,
}

async fn end(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(code): Path<String>,
    Query(Ending { work }): Query<Ending>,
) -> Result<StatusCode, V1Error> {
    let keep = matches!(work, Work::Keep);
    if keep && lesson(&bramble, &code).is_ok_and(|lesson| lesson.private) {
        return Err(ApiError::conflict(message!(
            "lessons.keep-private",
            "ending a private class would let every user read its work; close the class instead, or delete it with work=remove"
        ))
        .into());
    }
    let action = if keep {
        bramble.flush_drafts().await;
        let saving = save_as_functions(&bramble.state(), &code);
        if let Some(action) = saving {
            bramble.change(&user, action).await?;
        }
        LessonAction::EndLesson { code, keep }
    } else {
        LessonAction::DeleteClass { code }
    };
    bramble.change(&user, action).await?;
    Ok(StatusCode::NO_CONTENT)
}
