//! The route that downloads a class's work.

use std::{io, sync::Arc};

use api::{Timestamp, message};
use axum::{
    body::Body,
    extract::{Path, Query, State},
    response::{IntoResponse, Response},
};
use cluster::access::permissions::Permission::Teach;
use futures_util::{StreamExt as _, stream};
use http::{HeaderMap, StatusCode, header};
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::{io::AsyncReadExt as _, task::spawn_blocking};

use super::{
    archive, data_files,
    folders::{self, Locale},
    leading_entry,
};
use crate::{
    http::{ApiError, Route, Tag, V1Error, get},
    leader::Bramble,
    lessons::{Lessons, archive::MISSING, http::no_such_lesson},
    storage::Storage,
};

const TAR: &str = "application/x-tar";

pub(in crate::lessons) fn routes() -> Vec<Route<Lessons>> {
    vec![
        get("/api/v1/lessons/{code}/export", Teach, export)
            .doc(Tag::Lessons, "Download the pupils' work as an archive")
            .describe(|op| op.returns_file(TAR)),
    ]
}

/// The format of the archive.
#[derive(Clone, Copy, Debug, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Format {
    /// A tar archive with a folder for each namespace.
    #[default]
    Tar,
    /// A ZIP archive with a folder for each pupil, their drafts, and `results.csv`.
    Zip,
}

/// The query parameters of GET `/api/v1/lessons/{code}/export`.
#[derive(Debug, Deserialize, JsonSchema)]
struct Exporting {
    #[serde(default)]
    format: Format,
}

async fn export(
    State(bramble): State<Bramble>,
    State(storage): State<Storage>,
    Path(code): Path<String>,
    Query(Exporting { format }): Query<Exporting>,
    headers: HeaderMap,
) -> Result<Response, V1Error> {
    bramble.flush_drafts().await;
    let state = bramble.state();
    let title = &state.lessons().get(&code).ok_or_else(no_such_lesson)?.title;
    if matches!(format, Format::Tar) {
        return tar(state, code, storage, bramble.clock.wall()).await;
    }
    let now = bramble.clock.local(&state);
    // Spreadsheets that are set to German expect semicolons.
    let language = headers.get(header::ACCEPT_LANGUAGE);
    let is_german = language.is_some_and(|language| language.as_bytes().starts_with(b"de"));
    let locale = Locale {
        separator: if is_german { b';' } else { b',' },
        zone: now.time_zone().clone(),
    };
    let unsaved = bramble.unsaved_progress().clone();
    let progress = unsaved.of_class(&state, &code);
    let archive = folders::class_archive(&state, &code, title, progress, &locale).map_err(failed)?;
    Ok(archive.download(title, storage, &now))
}

fn failed(error: io::Error) -> ApiError {
    let reason = message!(
        "lessons.export-failed",
        "failed to create the archive: {error}",
        error
    );
    ApiError::with_status(StatusCode::INTERNAL_SERVER_ERROR, reason)
}

async fn tar(
    state: Arc<cluster::State>,
    code: String,
    storage: Storage,
    now: Timestamp,
) -> Result<Response, V1Error> {
    let headers = [
        (header::CONTENT_TYPE, TAR.to_owned()),
        (
            header::CONTENT_DISPOSITION,
            format!("attachment; filename=\"{code}.tar\""),
        ),
        (header::CACHE_CONTROL, "no-store".to_owned()),
    ];
    let data = stream::iter(data_files(&state, &code));
    let data = data.then(move |(path, sha256)| data_entry(storage.clone(), path, sha256, now));
    // Build the archive on a blocking thread, because thirty pupils may have written several megabytes.
    let archive = spawn_blocking(move || archive(&state, &code, now)).await;
    let archive = archive.map_err(io::Error::other).flatten().map_err(failed)?;
    let body = Body::from_stream(data.chain(stream::iter([Ok(archive)])));
    Ok((headers, body).into_response())
}

/// Reads a data file for the tar archive.
async fn data_entry(storage: Storage, path: String, sha256: String, at: Timestamp) -> io::Result<Vec<u8>> {
    let Some(mut file) = storage.open_file(&sha256).await else {
        return leading_entry(&format!("{path}.missing"), MISSING, at);
    };
    let mut contents = Vec::new();
    file.read_to_end(&mut contents).await?;
    leading_entry(&path, &contents, at)
}
