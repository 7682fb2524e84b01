//! Serves the pictures in a task's instructions to everyone who may read those. They come from the teacher's original,
//! so a pupil's copy needs no update, and nothing that a pupil has uploaded is served.

use api::{Message, message, v1};
use axum::{
    body::Body,
    extract::{Path, State},
    response::Response,
};
use cluster::tasks::{Task, pictures::media_type};

use super::http::{function_name, no_such_task};
use crate::{
    http::{ApiError, V1Error},
    leader::Bramble,
    storage::{Storage, as_attachment},
};

/// The maximum number of warnings about missing pictures.
const MAX_WARNINGS: usize = 5;

/// Returns the picture that `address` refers to in the instructions of `task`.
pub(super) fn find(task: Task<'_>, address: &str) -> Option<v1::TaskPicture> {
    let path = task.picture_at(address)?;
    Some(v1::TaskPicture {
        file: path.to_owned(),
        media_type: media_type(path)?.to_owned(),
        sha256: task.source.file(path)?.sha256,
    })
}

/// Tells the author about the addresses that lead to no picture.
pub(super) fn warnings(missing: &[String]) -> Vec<Message> {
    let warning = |address: &String| {
        message!(
            "tasks.picture-missing",
            "the picture `{address}` cannot be shown; add it to the task as a PNG, JPEG, GIF, WebP or SVG file, outside `teacher/`",
            address = format!("{address:.80}")
        )
    };
    missing.iter().take(MAX_WARNINGS).map(warning).collect()
}

pub(super) async fn download(
    State(bramble): State<Bramble>,
    State(storage): State<Storage>,
    Path((namespace, name, path)): Path<(String, String, String)>,
) -> Result<Response, V1Error> {
    let file = {
        let (state, function) = (bramble.state(), function_name(&namespace, &name)?);
        let task = state.function(&function).and(state.task_of(&function));
        let task = task.ok_or_else(|| no_such_task(&name))?;
        let file = task
            .source
            .file(&path)
            .filter(|_| task.shown_pictures().contains(path.as_str()));
        let file = file.ok_or_else(|| {
            ApiError::not_found(message!(
                "tasks.picture-not-found",
                "the instructions show no picture named {name}",
                name = path.as_str()
            ))
        })?;
        if let Some(text) = task.source.source.files.get(&path) {
            return Ok(as_attachment(Body::from(text.clone())));
        }
        file
    };
    Ok(storage.download(&path, &file).await?)
}
