//! The routes that list, download, upload and delete files, either in an app or in retained volumes that no app uses.

use std::io;

use api::{
    apps::files::{FILES_PREFIX, FileAction, FileRequest, Listing, TOTAL_BYTES},
    message,
};
use axum::{
    Extension,
    body::Body,
    extract::{Path, Query, State},
    response::{IntoResponse, Response},
};
use cluster::{
    access::permissions::Permission::ChangeNodes,
    apps::{Fate, Location},
};
use futures_util::{StreamExt as _, stream};
use http::{HeaderMap, HeaderName, HeaderValue, Request, StatusCode, header};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use schemars::JsonSchema;
use serde::Deserialize;

use super::{abbreviate, choose_service};
use crate::{
    apps::{Apps, find},
    http::{ApiError, Route, SignedIn, Tag, V1Error, delete, get, put},
};

const BYTES: &str = "application/octet-stream";
const TAR: &str = "application/x-tar";

/// The length limit for a path, as in Linux.
const MAX_PATH_BYTES: usize = 4096;

type User = Extension<SignedIn>;

pub(super) fn routes() -> Vec<Route<Apps>> {
    vec![
        get("/api/v1/apps/{name}/files", ChangeNodes, list)
            .doc(
                Tag::Apps,
                "List a folder of an app, or of the kept volumes with this id",
            )
            .describe(|op| op.returns::<Listing>()),
        delete("/api/v1/apps/{name}/files", ChangeNodes, remove)
            .doc(Tag::Apps, "Delete an app's file or folder"),
        get("/api/v1/apps/{name}/file", ChangeNodes, read)
            .doc(Tag::Apps, "Download an app's file")
            .describe(|op| op.returns_file(BYTES)),
        put("/api/v1/apps/{name}/file", ChangeNodes, write)
            .doc(Tag::Apps, "Create or replace an app's file")
            .describe(|op| op.file_body(BYTES)),
        get("/api/v1/apps/{name}/archive", ChangeNodes, pack)
            .doc(Tag::Apps, "Download an app's file or folder as a tar archive")
            .describe(|op| op.returns_file(TAR)),
        put("/api/v1/apps/{name}/archive", ChangeNodes, unpack)
            .doc(Tag::Apps, "Extract a tar archive in an app")
            .describe(|op| op.file_body(TAR)),
    ]
}

/// Selects a file or folder.
#[derive(Debug, Deserialize, JsonSchema)]
struct Place {
    /// `VOLUME/PATH`, or an absolute path in a container. Listing an empty path shows the volumes.
    #[serde(default)]
    path: String,
    /// The service whose container an absolute path refers to. Optional if the app has only one service.
    service: Option<String>,
}

/// The options for deleting.
#[derive(Debug, Deserialize, JsonSchema)]
struct Deleting {
    /// Also deletes a folder that is not empty.
    #[serde(default)]
    recursive: bool,
}

/// The options for creating an archive.
#[derive(Debug, Deserialize, JsonSchema)]
struct Packing {
    /// If the path is a link, copies its target instead.
    #[serde(default)]
    follow_link: bool,
    /// Replaces each unreadable file with a link to `.bramble-unreadable`, instead of ending the response with an error.
    #[serde(default)]
    skip_unreadable: bool,
}

/// The options for extracting an archive.
#[derive(Debug, Deserialize, JsonSchema)]
struct Unpacking {
    /// Treats the archive as a copy of one file or folder. If `path` is an existing folder, the copy is placed inside
    /// it. Otherwise the copy is saved as `path`.
    #[serde(default)]
    as_copy: bool,
    /// Keeps the file owners recorded in the archive, instead of using the destination's owner.
    #[serde(default)]
    keep_owners: bool,
}

/// A file operation, and the location of the app volumes that it applies to.
#[derive(Debug)]
struct Job {
    user: String,
    /// The app that owns these volumes, or that last owned them.
    app: String,
    copy: Location,
    is_kept: bool,
    request: FileRequest,
}

impl Job {
    fn new(apps: &Apps, user: User, name: &str, place: Place, action: FileAction) -> Result<Self, ApiError> {
        let (state, Place { path, service }) = (apps.bramble.state(), place);
        if path.len() > MAX_PATH_BYTES {
            return Err(ApiError::bad_request(message!(
                "files.path-too-long",
                "the path is too long"
            )));
        }
        let is_in_container = path.starts_with('/');
        // `name` is either an app's name or the id of retained volumes. They cannot be confused, because only an id
        // contains a dot.
        let mut unused = state.apps().unused().filter(|copy| copy.fate != Fate::Discarded);
        let kept = unused.find(|copy| copy.location.generation.to_string() == name);
        let (app, copy, service) = match kept {
            Some(_) if is_in_container => {
                return Err(ApiError::bad_request(message!(
                    "files.kept-has-no-container",
                    "kept volumes have no container; start the path with a volume's name"
                )));
            }
            Some(kept) => (kept.app.clone(), kept.location.clone(), None),
            None => {
                let app = find(&state, name)?;
                if action.writes() && app.moving().is_some() {
                    return Err(moving(name));
                }
                let service =
                    (is_in_container || service.is_some()).then(|| choose_service(name, app, service));
                (name.to_owned(), app.home.clone(), service.transpose()?)
            }
        };
        Ok(Self {
            user: user.0.user,
            app,
            copy,
            is_kept: kept.is_some(),
            request: FileRequest {
                service,
                path,
                action,
            },
        })
    }

    fn url(&self) -> String {
        format!(
            "{FILES_PREFIX}{}?{}",
            self.copy.generation,
            self.request.to_query()
        )
    }

    /// Formats the path for the activity list. Where needed, it is prefixed with the service name or the id of the
    /// retained volumes.
    fn path(&self) -> String {
        let path = abbreviate(&self.request.path);
        match &self.request.service {
            _ if self.is_kept => format!("{}:{path}", self.copy.generation),
            Some(service) if path.starts_with('/') => format!("{service}:{path}"),
            _ => path,
        }
    }

    /// Streams the node's response. Downloads are sent as attachments, so that browsers never render or execute them,
    /// whatever the file name.
    async fn read(self, apps: Apps, headers: HeaderMap) -> Result<Response, V1Error> {
        let permit = apps.admit(&self.user)?;
        let response = apps.relay(self.copy.node, Request::post(self.url()), Body::empty());
        let (parts, body) = response.await?.into_parts();
        let (kind, extension) = match self.request.action {
            FileAction::List => ("application/json", None),
            FileAction::Read => (BYTES, Some("")),
            _ => (TAR, Some(".tar")),
        };
        let mut response_headers = HeaderMap::from_iter([
            (header::CONTENT_TYPE, HeaderValue::from_static(kind)),
            (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
        ]);
        if let Some(extension) = extension {
            let event = message!(
                "files.downloaded",
                "{path} was downloaded from app {name}.",
                path = self.path(),
                name = self.app
            );
            apps.record(&self.user, self.copy.node, event).await?;
            let name = std::path::Path::new(&self.request.path).file_name();
            let name = name.and_then(|name| name.to_str()).unwrap_or(&self.app);
            let name = utf8_percent_encode(name, NON_ALPHANUMERIC);
            let attachment = HeaderValue::try_from(format!("attachment; filename*=UTF-8''{name}{extension}"));
            response_headers.insert(
                header::CONTENT_DISPOSITION,
                attachment.expect("it is percent-encoded"),
            );
            for name in [header::ETAG, HeaderName::from_static(TOTAL_BYTES)] {
                if let Some(value) = parts.headers.get(&name) {
                    response_headers.insert(name, value.clone());
                }
            }
        }
        // End an interrupted download with an error, so that the client does not mistake it for a complete file.
        let cut_off = Box::pin(apps.until_cut_off(headers, permit));
        let chunks = stream::unfold(
            Some((Body::new(body).into_data_stream(), cut_off)),
            |state| async {
                let (mut body, mut cut_off) = state?;
                tokio::select! {
                    chunk = body.next() => Some((chunk?.map_err(io::Error::other), Some((body, cut_off)))),
                    () = &mut cut_off => Some((Err(io::ErrorKind::ConnectionAborted.into()), None)),
                }
            },
        );
        Ok((response_headers, Body::from_stream(chunks)).into_response())
    }

    /// Records a write operation in the activity list, and only then forwards the operation to the node.
    async fn write(self, apps: Apps, headers: HeaderMap, body: Body) -> Result<StatusCode, V1Error> {
        let permit = apps.admit(&self.user)?;
        let stopping = || {
            ApiError::unavailable(message!(
                "files.cut-off",
                "the operation was interrupted, because you were signed out or the controller stopped; try again"
            ))
        };
        let (path, name) = (self.path(), self.app.clone());
        let event = match self.request.action {
            FileAction::Delete { .. } => message!(
                "files.deleting",
                "The deletion of {path} in app {name} was requested.",
                path,
                name
            ),
            _ => message!(
                "files.uploading",
                "An upload to {path} in app {name} was started.",
                path,
                name
            ),
        };
        apps.record(&self.user, self.copy.node, event).await?;
        // Use a separate task, so that a failure is recorded even if the client disconnects.
        let task = tokio::spawn(async move {
            let result = tokio::select! {
                response = apps.relay(self.copy.node, Request::post(self.url()), body) => response.map(drop),
                () = apps.clone().until_cut_off(headers, permit) => Err(stopping()),
                () = apps.until_moving(&self.app), if !self.is_kept => Err(moving(&self.app)),
            };
            if result.is_err() {
                let event = message!(
                    "files.change-failed",
                    "A change to {path} in app {name} failed.",
                    path,
                    name
                );
                _ = apps.record(&self.user, self.copy.node, event).await;
            }
            result
        });
        task.await.map_err(|_| stopping())??;
        Ok(StatusCode::NO_CONTENT)
    }
}

fn moving(name: &str) -> ApiError {
    ApiError::conflict(message!(
        "files.app-moving",
        "the files of app {name} cannot be changed while it moves; try again afterwards",
        name
    ))
}

async fn list(
    State(apps): State<Apps>,
    user: User,
    Path(name): Path<String>,
    Query(place): Query<Place>,
    headers: HeaderMap,
) -> Result<Response, V1Error> {
    let job = Job::new(&apps, user, &name, place, FileAction::List)?;
    job.read(apps, headers).await
}

async fn read(
    State(apps): State<Apps>,
    user: User,
    Path(name): Path<String>,
    Query(place): Query<Place>,
    headers: HeaderMap,
) -> Result<Response, V1Error> {
    let job = Job::new(&apps, user, &name, place, FileAction::Read)?;
    job.read(apps, headers).await
}

async fn pack(
    State(apps): State<Apps>,
    user: User,
    Path(name): Path<String>,
    Query(place): Query<Place>,
    Query(Packing {
        follow_link,
        skip_unreadable,
    }): Query<Packing>,
    headers: HeaderMap,
) -> Result<Response, V1Error> {
    let job = Job::new(
        &apps,
        user,
        &name,
        place,
        FileAction::Pack {
            follow_link,
            skip_unreadable,
        },
    )?;
    job.read(apps, headers).await
}

async fn write(
    State(apps): State<Apps>,
    user: User,
    Path(name): Path<String>,
    Query(place): Query<Place>,
    headers: HeaderMap,
    body: Body,
) -> Result<StatusCode, V1Error> {
    let tag = headers.get(header::IF_MATCH);
    let if_match = tag.map(|tag| abbreviate(&String::from_utf8_lossy(tag.as_bytes())));
    let job = Job::new(&apps, user, &name, place, FileAction::Write { if_match })?;
    job.write(apps, headers, body).await
}

async fn unpack(
    State(apps): State<Apps>,
    user: User,
    Path(name): Path<String>,
    Query(place): Query<Place>,
    Query(Unpacking { as_copy, keep_owners }): Query<Unpacking>,
    headers: HeaderMap,
    body: Body,
) -> Result<StatusCode, V1Error> {
    let job = Job::new(
        &apps,
        user,
        &name,
        place,
        FileAction::Unpack { as_copy, keep_owners },
    )?;
    job.write(apps, headers, body).await
}

async fn remove(
    State(apps): State<Apps>,
    user: User,
    Path(name): Path<String>,
    Query(place): Query<Place>,
    Query(Deleting { recursive }): Query<Deleting>,
    headers: HeaderMap,
) -> Result<StatusCode, V1Error> {
    let job = Job::new(&apps, user, &name, place, FileAction::Delete { recursive })?;
    job.write(apps, headers, Body::empty()).await
}
