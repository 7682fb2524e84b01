//! The routes for a function's data files. Even reading a file requires permission to change the function, because the
//! function's code may write anything into its files.

use api::{
    FunctionName, ToMessage,
    functions::source::{DataFile, MAX_DATA_BYTES, too_much_data},
    message, v1,
};
use axum::{
    Extension, Json,
    body::Body,
    extract::{Path, State},
    response::{IntoResponse, Response},
};
use cluster::{
    access::permissions::Permission::ChangeFunctions,
    functions::data::{check_path, earlier::Contents},
};
use http::{StatusCode, header};

use super::check_access;
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, delete, get, put},
    storage::{Incoming, Storage, copies::streamed},
};

const PATH: &str = "/api/v1/functions/{namespace}/{name}/files/{file}";

pub(crate) const BYTES: &str = "application/octet-stream";

pub(in crate::storage) fn routes() -> Vec<Route<Storage>> {
    vec![
        get(PATH, ChangeFunctions, download)
            .doc(Tag::Functions, "Download a data file")
            .describe(|op| op.returns_file(BYTES)),
        put(PATH, ChangeFunctions, upload)
            .doc(Tag::Functions, "Add or replace a data file")
            .describe(|op| op.file_body(BYTES)),
        delete(PATH, ChangeFunctions, remove).doc(Tag::Functions, "Delete a data file"),
    ]
}

/// A data file that a user may access. The file may not exist yet.
struct Target {
    user: String,
    function: FunctionName,
    path: String,
    existing: Option<DataFile>,
}

impl Target {
    fn new(
        storage: &Storage,
        user: String,
        (namespace, name, path): (String, String, String),
    ) -> Result<Self, ApiError> {
        let function = accessible(storage, &user, &namespace, &name)?;
        let state = storage.bramble.state();
        let current = state.current_source(&function)?;
        check_path(&current.source, &path).map_err(ApiError::bad_request)?;
        let existing = current.data.get(&path).map(|stored| stored.file.clone());
        Ok(Self {
            user,
            function,
            path,
            existing,
        })
    }

    fn existing(&self) -> Result<&DataFile, ApiError> {
        self.existing.as_ref().ok_or_else(|| no_such_file(&self.path))
    }

    async fn set(
        &self,
        storage: &Storage,
        contents: Option<Incoming>,
    ) -> Result<Json<v1::FilesSaved>, V1Error> {
        // Check access again, because the user's permissions may have changed during a long upload.
        check_access(&storage.bramble.state(), &self.user, &self.function)?;
        let file = contents.as_ref().map(|incoming| DataFile {
            sha256: incoming.sha256(),
            bytes: incoming.bytes,
        });
        let files = Contents::from([(self.path.clone(), file)]);
        let saved = storage.change_files(&self.user, &self.function, Vec::from_iter(contents), |planner| {
            planner.upload(&files)
        });
        Ok(Json(saved.await?))
    }
}

/// Returns the function's name, if `user` may access its files.
pub(super) fn accessible(
    storage: &Storage,
    user: &str,
    namespace: &str,
    name: &str,
) -> Result<FunctionName, ApiError> {
    let function =
        FunctionName::new(name, namespace).map_err(|error| ApiError::not_found(error.message()))?;
    check_access(&storage.bramble.state(), user, &function)?;
    Ok(function)
}

pub(super) fn no_such_file(name: &str) -> ApiError {
    ApiError::not_found(message!(
        "files.not-found",
        "there is no data file named {name}",
        name
    ))
}

pub(super) fn unavailable(name: &str) -> ApiError {
    ApiError::unavailable(message!(
        "files.lost",
        "no running controller has the file {name}; switch on all Pis, or upload it again",
        name
    ))
}

pub(super) async fn open(
    storage: &Storage,
    path: &str,
    file: &DataFile,
) -> Result<tokio::fs::File, ApiError> {
    storage
        .open_file(&file.sha256)
        .await
        .ok_or_else(|| unavailable(path))
}

async fn download(
    State(storage): State<Storage>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(path): Path<(String, String, String)>,
) -> Result<Response, V1Error> {
    let target = Target::new(&storage, user, path)?;
    Ok(storage.download(&target.path, target.existing()?).await?)
}

impl Storage {
    /// Returns the response that downloads `file`. The caller must have checked the user's permissions.
    pub(crate) async fn download(&self, path: &str, file: &DataFile) -> Result<Response, ApiError> {
        Ok(as_attachment(streamed(open(self, path, file).await?)))
    }
}

/// Responds with a user's file, which a browser must never treat as a page of the portal.
pub(crate) fn as_attachment(contents: Body) -> Response {
    let headers = [
        (header::CONTENT_TYPE, BYTES),
        (header::CONTENT_DISPOSITION, "attachment"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    (headers, contents).into_response()
}

async fn upload(
    State(storage): State<Storage>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(path): Path<(String, String, String)>,
    body: Body,
) -> Result<Json<v1::FilesSaved>, V1Error> {
    let target = Target::new(&storage, user, path)?;
    let _permit = storage.data_limits.start_upload(target.function.namespace())?;
    let mut incoming = storage.store.begin().await?;
    if !incoming
        .add_all(body.into_data_stream(), MAX_DATA_BYTES as u64)
        .await?
    {
        return Err(ApiError::with_status(StatusCode::PAYLOAD_TOO_LARGE, too_much_data()).into());
    }
    target.set(&storage, Some(incoming)).await
}

async fn remove(
    State(storage): State<Storage>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(path): Path<(String, String, String)>,
) -> Result<Json<v1::FilesSaved>, V1Error> {
    let target = Target::new(&storage, user, path)?;
    target.existing()?;
    target.set(&storage, None).await
}
