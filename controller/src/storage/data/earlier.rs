//! The routes for a function's earlier files, which have the permissions of its data files, and their expiry.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use api::{
    FunctionName, FunctionSpec, functions::source::MAX_SOURCE_BYTES, message, packages::REQUIREMENTS_FILE, v1,
};
use axum::{
    Extension, Json,
    extract::{Path, Query, State},
    response::Response,
};
use cluster::{
    Action, EarlierFilesAction, FunctionAction, Refusal,
    access::permissions::Permission::ChangeFunctions,
    functions::data::{
        earlier::{Expiry, FileSet},
        plan::no_such_set,
    },
    state::command::Expect,
    views,
};
use http::StatusCode;
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::io::AsyncReadExt as _;

use super::http::{BYTES, accessible, no_such_file, open, unavailable};
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, delete, get, post},
    leader::{Bramble, LeaderTask},
    storage::Storage,
};

pub(in crate::storage) fn routes() -> Vec<Route<Storage>> {
    vec![
        get(
            "/api/v1/functions/{namespace}/{name}/earlier-files",
            ChangeFunctions,
            list,
        )
        .doc(Tag::Functions, "List a function's earlier files"),
        delete(
            "/api/v1/functions/{namespace}/{name}/earlier-files/{id}",
            ChangeFunctions,
            remove,
        )
        .doc(Tag::Functions, "Delete a set of earlier files"),
        get(
            "/api/v1/functions/{namespace}/{name}/earlier-files/{id}/files/{file}",
            ChangeFunctions,
            download,
        )
        .doc(Tag::Functions, "Download an earlier file")
        .describe(|op| op.returns_file(BYTES)),
        post(
            "/api/v1/functions/{namespace}/{name}/earlier-files/{id}/restore",
            ChangeFunctions,
            restore,
        )
        .doc(Tag::Functions, "Restore a set of earlier files"),
    ]
}

fn find(storage: &Storage, name: &FunctionName, id: &str) -> Result<(u64, FileSet), ApiError> {
    let state = storage.bramble.state();
    let found = id
        .parse()
        .ok()
        .and_then(|id| Some((id, state.function(name)?.earlier_files.set(id)?.clone())));
    found.ok_or_else(|| ApiError::not_found(no_such_set()))
}

async fn list(
    State(storage): State<Storage>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((namespace, name)): Path<(String, String)>,
) -> Result<Json<v1::EarlierFiles>, V1Error> {
    let name = accessible(&storage, &user, &namespace, &name)?;
    let listed = views::earlier_files(&storage.bramble.state(), &name);
    Ok(Json(listed.ok_or(Refusal::NoSuchFunction(name))?))
}

async fn download(
    State(storage): State<Storage>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((namespace, name, id, path)): Path<(String, String, String, String)>,
) -> Result<Response, V1Error> {
    let name = accessible(&storage, &user, &namespace, &name)?;
    let (_, mut set) = find(&storage, &name, &id)?;
    let file = set
        .files
        .remove(&path)
        .flatten()
        .ok_or_else(|| no_such_file(&path))?;
    Ok(storage.download(&path, &file).await?)
}

async fn remove(
    State(storage): State<Storage>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((namespace, name, id)): Path<(String, String, String)>,
) -> Result<StatusCode, V1Error> {
    let name = accessible(&storage, &user, &namespace, &name)?;
    let (id, _) = find(&storage, &name, &id)?;
    let action = EarlierFilesAction::DeleteEarlierFiles { name, id };
    storage.bramble.change(&user, action).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// The options for restoring earlier files.
#[derive(Debug, Deserialize, JsonSchema)]
struct Restoring {
    /// If the function now runs an image, deploy its last source code again first.
    #[serde(default)]
    with_code: bool,
}

/// Returns the deployment that replaces a function's image with its last source code, if that is still stored.
fn last_code(state: &cluster::State, name: &FunctionName) -> Option<Action> {
    let function = state
        .function(name)
        .filter(|function| function.source.is_none())?;
    let source = Arc::clone(&function.sources().next_back()?.source);
    let spec = Arc::new(FunctionSpec {
        image: source.runtime.image().to_owned(),
        process: None,
        ..FunctionSpec::clone(&function.spec)
    });
    Some(
        FunctionAction::DeploySource {
            spec,
            source,
            expect: Expect::Present,
        }
        .into(),
    )
}

async fn restore(
    State(storage): State<Storage>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((namespace, name, id)): Path<(String, String, String)>,
    Query(Restoring { with_code }): Query<Restoring>,
) -> Result<Json<v1::FilesSaved>, V1Error> {
    let name = accessible(&storage, &user, &namespace, &name)?;
    let (id, set) = find(&storage, &name, &id)?;
    let deployment = last_code(&storage.bramble.state(), &name);
    if let Some(action) = deployment.filter(|_| with_code) {
        storage.prepare(&user, &action).await?;
        storage.bramble.change(&user, action).await?;
    }
    let current = storage.bramble.state().current_source(&name).cloned();
    let current = current.map_err(|_| {
        ApiError::conflict(message!(
            "files.restore-needs-source",
            "{name} runs an image, which has no data files; deploy source code first, or download the files",
            name
        ))
    })?;
    let mut texts = BTreeMap::new();
    for (path, file) in &set.files {
        let Some(file) = file else { continue };
        // Open every file, so that a damaged set never replaces intact files.
        let mut opened = open(&storage, path, file).await?;
        let is_text = current.source.files.contains_key(path) || set.holds_code(&current, path);
        if is_text && file.bytes <= MAX_SOURCE_BYTES as u64 {
            let mut bytes = Vec::new();
            opened
                .read_to_end(&mut bytes)
                .await
                .map_err(|_| unavailable(path))?;
            texts.insert(path.clone(), bytes);
        }
    }
    if let Some(requirements) = texts.get(REQUIREMENTS_FILE) {
        let mut source = Arc::clone(&current.source);
        let text = String::from_utf8_lossy(requirements).into_owned();
        Arc::make_mut(&mut source)
            .files
            .insert(REQUIREMENTS_FILE.to_owned(), text);
        let change = FunctionAction::ChangeSource {
            name: name.clone(),
            source,
            based_on: None,
        };
        storage.prepare(&user, &change.into()).await?;
    }
    let restored = storage.change_files(&user, &name, Vec::new(), |planner| planner.restore(id, &texts));
    Ok(Json(restored.await?))
}

/// Deletes the sets that have reached the end of their lifetime.
pub(in crate::storage) struct Expirer {
    bramble: Bramble,
    expiry: Expiry,
}

impl Expirer {
    pub(in crate::storage) fn new(bramble: &Bramble) -> Self {
        Self {
            bramble: bramble.clone(),
            expiry: Expiry::default(),
        }
    }
}

impl LeaderTask for Expirer {
    const INTERVAL: Duration = Duration::from_secs(600);

    async fn pass(&mut self) -> Option<Duration> {
        let due = self.expiry.due(&self.bramble.state(), self.bramble.clock.now());
        for action in due {
            self.bramble.propose_and_log(action.into()).await;
        }
        None
    }
}
