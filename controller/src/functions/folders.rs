//! Deploys a function's code, settings and data files as one change, and checks such deployments in advance.

use std::{collections::BTreeSet, io, sync::Arc, time::Duration};

use api::{
    FunctionSpec, Message,
    functions::source::{DataFile, Source},
    message, v1,
};
use axum::{
    Extension, Json,
    body::{Body, Bytes},
    extract::State,
};
use cluster::{
    access::{
        permissions::{Permission::ChangeFunctions, allows},
        visibility::{Private, may_view_function},
    },
    functions::{
        data::folder::{Folder, FolderPlan},
        folders,
        images::{PlannedBuild, builders},
        versions::{Extras, Origin},
    },
    state::command::Expect,
    views,
};
use futures_util::TryStreamExt as _;
use http::StatusCode;
use tokio::{
    io::{AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _},
    time::timeout,
};
use tokio_util::io::StreamReader;

use super::{
    Functions,
    images::{fresh::refresh_images, http::may_change_images},
    openfaas::functions::{Turn, deploy_action, read_deployment},
};
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, post, read_json},
    leader::Bramble,
};

/// How long a request's JSON may take to arrive.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// The maximum length of a stack file's id, which the state holds for each function.
const MAX_STACK_ID: usize = 64;

pub(super) fn routes() -> Vec<Route<Functions>> {
    vec![
        post("/api/v1/folders", ChangeFunctions, deploy)
            .doc(
                Tag::Functions,
                "Deploy a function with its code, settings and data files",
            )
            .describe(|op| op.json_body::<v1::Folder>()),
        post("/api/v1/folders/check", ChangeFunctions, check)
            .max_body(v1::Folder::MAX_BYTES)
            .doc(Tag::Functions, "Report what deploying folders would change")
            .describe(|op| op.json_body::<v1::CheckFolders>()),
    ]
}

/// A valid request to deploy a folder.
struct Deployment<'a> {
    functions: &'a Functions,
    user: &'a str,
    spec: FunctionSpec,
    source: Option<Arc<Source>>,
    request: v1::Folder,
}

/// What a [`Deployment`] would do to a state.
struct DryRun {
    /// The plan for its files, unless it deploys an image.
    plan: Option<FolderPlan>,
    report: v1::FolderReport,
    after: cluster::State,
}

impl<'a> Deployment<'a> {
    fn read(functions: &'a Functions, user: &'a str, mut request: v1::Folder) -> Result<Self, ApiError> {
        let settings = request.deployment.take().to_string();
        let (spec, source) = read_deployment(&functions.bramble, user, "", settings.as_bytes())?;
        if !may_view_function(&functions.bramble.state(), user, &spec.name) {
            return Err(Private.into());
        }
        if request.stack.as_ref().is_some_and(|id| id.len() > MAX_STACK_ID) {
            return Err(ApiError::bad_request(message!(
                "functions.stack-id-too-long",
                "`stack` is longer than {limit} bytes; use a hash",
                limit = MAX_STACK_ID
            )));
        }
        let deployment = Self {
            functions,
            user,
            spec,
            source,
            request,
        };
        match deployment.files() {
            Some(files) => files.check().map_err(ApiError::bad_request)?,
            None if deployment.request.data.is_empty() => {}
            None => {
                return Err(ApiError::bad_request(message!(
                    "files.folder-without-source",
                    "data files can only be deployed together with source code; add `source`, or put them into the image"
                )));
            }
        }
        Ok(deployment)
    }

    fn files(&self) -> Option<Folder<'_>> {
        Some(Folder {
            source: self.source.as_deref()?,
            data: &self.request.data,
            replace_files: self.request.replace_files,
        })
    }

    /// Returns the files whose contents follow the request.
    fn attached(&self) -> Result<Vec<(String, DataFile)>, ApiError> {
        let mut data = self.request.data.clone();
        let files = self.request.attached.iter().map(|path| data.remove_entry(path));
        files.collect::<Option<_>>().ok_or_else(|| {
            ApiError::bad_request(message!(
                "files.attached-unknown",
                "`attached` repeats a path, or has one that `data` lacks; list each attached data file once"
            ))
        })
    }

    fn action(&self, plan: Option<&FolderPlan>) -> cluster::Action {
        let source = plan.map(|plan| Arc::clone(&plan.source));
        deploy_action(self.spec.clone(), source, Expect::Any)
    }

    fn extras(&self, plan: Option<&FolderPlan>) -> Extras {
        Extras {
            origin: Origin::Folder,
            files: plan.map(|plan| plan.files.clone()),
            stack: self.request.stack.clone(),
            ..Extras::default()
        }
    }

    fn dry_run(&self, state: &cluster::State) -> Result<DryRun, ApiError> {
        let (Functions { bramble, storage, .. }, name) = (self.functions, &self.spec.name);
        let is_stored = |file: &DataFile| storage.has_file(&file.sha256);
        let plan = self.files().map(|files| files.plan(state, name, is_stored));
        let plan = plan.transpose().map_err(ApiError::forbidden)?;
        let (action, extras) = (self.action(plan.as_ref()), self.extras(plan.as_ref()));
        let after = bramble.dry_run(state, self.user, name, action, extras)?;
        let function = after.function(name).expect("the function has just been deployed");
        let files = plan.as_ref().map(|plan| plan.report.clone()).unwrap_or_default();
        let report = folders::report(state.function(name), function, files, self.user);
        Ok(DryRun { plan, report, after })
    }

    /// Like [`Self::dry_run`] for the current state, but also checks that no contents are missing.
    fn plan(&self) -> Result<(Option<FolderPlan>, v1::FolderReport), ApiError> {
        let DryRun { plan, report, .. } = self.dry_run(&self.functions.bramble.state())?;
        let mut needed = report.files.needed.iter();
        if let Some(name) = needed.find(|path| !self.request.attached.contains(*path)) {
            return Err(ApiError::conflict(message!(
                "files.attachment-missing",
                "the function does not have these contents of {name}; attach them, and try again",
                name = name.as_str()
            )));
        }
        Ok((plan, report))
    }

    async fn commit(&self) -> Result<v1::FolderReport, ApiError> {
        let Functions { bramble, storage, .. } = self.functions;
        let (plan, report) = self.plan()?;
        if let Some(plan) = &plan {
            storage.store_texts(&plan.texts).await?;
        }
        let (action, extras) = (self.action(plan.as_ref()), self.extras(plan.as_ref()));
        bramble.try_deploy(self.user, action, Some(extras)).await??;
        Ok(report)
    }

    /// Commits the code and then the data files, because the previous release has no action for both.
    async fn commit_separately(&self) -> Result<v1::FolderReport, ApiError> {
        let Functions { bramble, storage, .. } = self.functions;
        let (plan, report) = self.plan()?;
        let action = self.action(plan.as_ref());
        let (texts, files) = plan.map_or_default(|plan| (plan.texts, plan.files.changes.data));
        storage.store_texts(&texts).await?;
        bramble.change(self.user, action).await?;
        if !files.is_empty() {
            storage
                .change_files(self.user, &self.spec.name, Vec::new(), |planner| {
                    planner.upload(&files)
                })
                .await?;
        }
        Ok(report)
    }
}

/// Reads the JSON at the start of `body`.
async fn read_request(body: impl AsyncBufRead + Send + Unpin) -> Result<v1::Folder, ApiError> {
    let (mut json, mut body) = (Vec::new(), body.take(v1::Folder::MAX_BYTES as u64 + 1));
    let read = timeout(READ_TIMEOUT, body.read_until(0, &mut json)).await;
    if !matches!(read, Ok(Ok(_))) {
        return Err(ApiError::bad_request(message!(
            "functions.folder-interrupted",
            "the request was interrupted; try again"
        )));
    }
    let json = json.strip_suffix(b"\0").unwrap_or(&json);
    if json.len() > v1::Folder::MAX_BYTES {
        let reason = message!(
            "functions.folder-too-large",
            "the settings and the source code are larger than {limit} MiB; send large files as data files",
            limit = v1::Folder::MAX_BYTES >> 20
        );
        return Err(ApiError::with_status(StatusCode::PAYLOAD_TOO_LARGE, reason));
    }
    read_json(json)
}

/// Deploys a folder. Attached files go straight to the card, so the leader holds only the JSON in memory.
async fn deploy(
    State(functions): State<Functions>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Body,
) -> Result<Json<v1::FolderReport>, V1Error> {
    let (bramble, storage) = (&functions.bramble, &functions.storage);
    let mut body = StreamReader::new(body.into_data_stream().map_err(io::Error::other));
    let mut deployment = Deployment::read(&functions, &user, read_request(&mut body).await?)?;
    let (name, attached) = (deployment.spec.name.clone(), deployment.attached()?);
    // Refuse bad input before anything is stored.
    let (plan, _) = deployment.plan()?;
    storage.store_attached(name.namespace(), attached, body).await?;
    refresh_images(bramble, &functions.bulk, &[&deployment.spec.image]).await?;
    storage.prepare(&user, &deployment.action(plan.as_ref())).await?;
    let turn = Turn::take(&functions, &mut deployment.spec).await;
    let mut report = if bramble.controllers_are_current() {
        storage.in_turn(&name, || deployment.commit()).await?
    } else {
        deployment.commit_separately().await?
    };
    report.notes = turn.finish(bramble, &user).await.notes;
    Ok(Json(report))
}

/// Checks one folder against `state`, and then applies it to that copy. Returns its report and its action.
fn check_folder(
    functions: &Functions,
    user: &str,
    request: v1::Folder,
    state: &mut cluster::State,
) -> Result<(v1::FolderReport, cluster::Action), ApiError> {
    let mut deployment = Deployment::read(functions, user, request)?;
    let kept = state.keep_rules(&mut deployment.spec);
    let DryRun {
        plan,
        mut report,
        after,
    } = deployment.dry_run(state)?;
    let action = deployment.action(plan.as_ref());
    report.fetches_packages = functions.storage.check_packages(user, &action)?;
    let memory = functions.bramble.memory();
    report.notes = views::deployment_notes(state, &after, &memory, &deployment.spec.name, &kept);
    *state = after;
    Ok((report, action))
}

/// Adds the name of the function that `error` is about.
fn about(name: Option<Message>, error: ApiError) -> ApiError {
    let (status, reason) = error.into_parts();
    ApiError::with_status(status, Message::join(": ", name.into_iter().chain([reason])))
}

async fn check(
    State(functions): State<Functions>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<Json<v1::CheckedFolders>, V1Error> {
    let request: v1::CheckFolders = read_json(&body)?;
    if request.folders.len() > v1::CheckFolders::MAX_FOLDERS {
        return Err(ApiError::bad_request(message!(
            "functions.too-many-folders",
            "one request can check up to {limit} folders; split it",
            limit = v1::CheckFolders::MAX_FOLDERS
        ))
        .into());
    }
    let mut state = cluster::State::clone(&functions.bramble.state());
    let (mut reports, mut actions) = (Vec::new(), Vec::new());
    for folder in request.folders {
        let name = folder.deployment["service"].as_str().map(Message::from);
        let checked = check_folder(&functions, &user, folder, &mut state);
        let (report, action) = checked.map_err(|error| about(name.clone(), error))?;
        reports.push(report);
        actions.extend(request.fetch_packages.then_some((name, action)));
        tokio::task::yield_now().await;
    }
    for (name, action) in actions {
        let prepared = functions.storage.prepare(&user, &action).await;
        prepared.map_err(|error| about(name, error))?;
    }
    let mut unlisted = Vec::new();
    if let Some(stack) = &request.stack {
        unlisted.extend(folders::unlisted(&state, stack).cloned());
        unlisted.retain(|name| {
            may_view_function(&state, &user, name)
                && allows(&state, &user, ChangeFunctions, Some(name.namespace())).is_ok()
        });
    }
    Ok(Json(v1::CheckedFolders {
        reports,
        unlisted,
        build_refusal: check_build(&functions.bramble, &user).err().map(Into::into),
    }))
}

/// Checks that `user` may build an image, and that a node can do so.
fn check_build(bramble: &Bramble, user: &str) -> Result<(), Message> {
    may_change_images(bramble, user).map_err(|error| error.into_parts().1)?;
    let build = PlannedBuild {
        platforms: &BTreeSet::new(),
        names: &BTreeSet::new(),
        context_bytes: 0,
    };
    builders(&bramble.state(), &bramble.memory().reports, build).map(drop)
}
