//! The routes with which teachers rename, remove and merge pupils.

use api::{message, v1};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, State},
};
use cluster::{
    DraftAction, LessonAction,
    access::permissions::Permission::Teach,
    merges::{Merge, MergeAction, leftovers},
};
use http::StatusCode;

use super::{
    Lessons,
    http::no_such_lesson,
    names::{is_same, read_name},
};
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, delete, get, patch, post, read_json},
    leader::{Bramble, Vault},
};

pub(super) fn routes() -> Vec<Route<Lessons>> {
    vec![
        patch("/api/v1/lessons/{code}/pupils/{pupil}", Teach, rename)
            .doc(Tag::Lessons, "Rename a pupil")
            .describe(|op| op.json_body::<v1::RenamePupil>()),
        delete("/api/v1/lessons/{code}/pupils/{pupil}", Teach, remove)
            .doc(Tag::Lessons, "Remove a pupil and their work"),
        post("/api/v1/lessons/{code}/pupils/{pupil}/merge", Teach, merge)
            .doc(
                Tag::Lessons,
                "Give a pupil the work of another pupil, or left-over work",
            )
            .describe(|op| op.json_body::<v1::MergePupil>()),
        get("/api/v1/lessons/{code}/leftovers", Teach, list_leftovers)
            .doc(Tag::Lessons, "List the work that was kept when lessons ended"),
    ]
}

async fn rename(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((code, namespace)): Path<(String, String)>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let v1::RenamePupil { name } = read_json(&body)?;
    let name = read_name(&name).map_err(ApiError::bad_request)?;
    let state = bramble.state();
    state.check_pupil(&code, &namespace)?;
    if state
        .pupils(&code)
        .any(|(other, pupil)| other != namespace && is_same(&pupil.name, &name))
    {
        return Err(ApiError::conflict(message!(
            "lessons.rename-taken",
            "another pupil in this class is called {name}; choose a different name, or merge the two",
            name
        ))
        .into());
    }
    drop(state);
    bramble
        .change(
            &user,
            LessonAction::RenamePupil {
                code,
                namespace,
                name,
            },
        )
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn remove(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((code, namespace)): Path<(String, String)>,
) -> Result<StatusCode, V1Error> {
    bramble
        .change(&user, LessonAction::RemovePupil { code, namespace })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

fn check_merge(state: &cluster::State, code: &str, from: &str, into: &str) -> Result<(), ApiError> {
    state.check_pupil(code, into)?;
    if from == into || !(state.is_pupil_of(code, from) || leftovers::is_leftover(state, from)) {
        return Err(ApiError::bad_request(message!(
            "lessons.merge-source",
            "{from} is neither another pupil in this class nor work left over from a lesson; choose one of those",
            from
        )));
    }
    Ok(())
}

async fn merge(
    State(bramble): State<Bramble>,
    State(vault): State<Vault>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((code, into)): Path<(String, String)>,
    body: Bytes,
) -> Result<Json<v1::Merged>, V1Error> {
    let v1::MergePupil { from } = read_json(&body)?;
    check_merge(&bramble.state(), &code, &from, &into)?;
    bramble.flush_last_keystrokes().await;
    bramble.flush_progress().await;
    let renaming = DraftAction::before_merge(&bramble.state(), &from, &into);
    if let Some(action) = renaming {
        bramble.change(&user, action).await?;
    }
    let state = bramble.state();
    check_merge(&state, &code, &from, &into)?;
    let merge = Merge::plan(&state, &from, &into, |old, new| {
        vault.seal(&state, new, &vault.open(&state, old)?.unwrap_or_default())
    })?;
    drop(state);
    let renamed = merge.renamed();
    bramble
        .change(&user, MergeAction::MergePupil { code, merge })
        .await?;
    Ok(Json(renamed))
}

async fn list_leftovers(
    State(bramble): State<Bramble>,
    Path(code): Path<String>,
) -> Result<Json<Vec<v1::Leftover>>, V1Error> {
    let state = bramble.state();
    state.lessons().get(&code).ok_or_else(no_such_lesson)?;
    Ok(Json(leftovers::all(&state)))
}
