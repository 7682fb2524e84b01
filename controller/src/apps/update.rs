//! The routes that update an app and roll it back. `cluster::apps::update` makes the decisions.

use std::{collections::BTreeSet, sync::Arc};

use api::{
    Message, Reason, ToMessage,
    apps::{Model, PullPolicy},
    functions::images::{ImageFacts, ImageSource},
    message, v1,
};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, State},
};
use cluster::{
    AppAction,
    access::permissions::Permission::ChangeNodes,
    apps::{
        App, AppChange, Content, Images,
        copies::space,
        plan::check_source,
        update::{
            Edition, Update,
            begin::{self, Decision, Request},
            image_changes, plan,
        },
    },
    functions::images::{Resolution, resolve_name},
};
use http::StatusCode;

use super::{Apps, find};
use crate::{
    functions::{find_image, refresh_images},
    http::{ApiError, Route, SignedIn, Tag, V1Error, delete, post, read_json},
};

type User = Extension<SignedIn>;

pub(super) fn routes() -> Vec<Route<Apps>> {
    vec![
        post("/api/v1/apps/{name}/update-check", ChangeNodes, check)
            .doc(Tag::Apps, "Look for newer versions of an app's images"),
        post("/api/v1/apps/{name}/update", ChangeNodes, update)
            .doc(Tag::Apps, "Copy an app's volumes, and update its images")
            .describe(|op| op.json_body::<v1::UpdateApp>().optional_body()),
        delete("/api/v1/apps/{name}/update", ChangeNodes, cancel)
            .doc(Tag::Apps, "Cancel an app's update or rollback"),
        post("/api/v1/apps/{name}/rollback", ChangeNodes, roll_back)
            .doc(Tag::Apps, "Return an app to its version from before an update")
            .describe(|op| op.status(StatusCode::ACCEPTED)),
        delete("/api/v1/apps/{name}/rollback", ChangeNodes, delete_rollback)
            .doc(Tag::Apps, "Delete an app's earlier version and its data"),
    ]
}

/// Returns the strictest pull policy among the services that use `image`. If a service builds the image, returns
/// `Always`, so that the latest build is used.
pub(super) fn pull_policy(model: &Model, image: &str) -> PullPolicy {
    let services = || model.services.values().filter(|service| service.image == image);
    if services().any(|service| service.build.is_some()) {
        PullPolicy::Always
    } else {
        services()
            .map(|service| service.pull_policy)
            .max()
            .unwrap_or_default()
    }
}

impl Apps {
    fn meaning(&self, image: &str) -> Resolution {
        let (bramble, state) = (&self.bramble, self.bramble.state());
        resolve_name(&state, &bramble.memory().reports, image, bramble.clock.wall())
    }

    /// Looks up an image, and asks its registry only if `policy` allows that.
    pub(super) async fn find_image(
        &self,
        image: &str,
        policy: PullPolicy,
    ) -> Result<Arc<ImageFacts>, Message> {
        match (self.meaning(image), policy) {
            (
                Resolution::QueryRegistry {
                    fallback: Some(held), ..
                },
                PullPolicy::Missing | PullPolicy::Never,
            ) => Ok(Arc::new(held)),
            (Resolution::QueryRegistry { .. }, PullPolicy::Never) => Err(message!(
                "apps.pull-forbidden",
                "no Pi has the image {image}, and its `pull_policy` is `never`; push the image, or change that setting",
                image
            )),
            _ => Box::pin(find_image(&self.bramble, &self.vault, image)).await,
        }
    }

    /// Converts a deployment to an app update if the deployment changes an image, if an update is already in
    /// progress, or if it `is_required`. Adds messages for the user to `notes`.
    pub(super) fn as_update(
        &self,
        state: &cluster::State,
        deployment: &AppAction,
        model: &Model,
        choices: &v1::UpdateApp,
        is_required: bool,
        notes: &mut Vec<Message>,
    ) -> Result<Option<Decision>, ApiError> {
        let AppAction::PutApp {
            name,
            replaces: Some(replaces),
            definition,
            outline,
            images,
            namespaces,
            restoring: false,
            ..
        } = deployment.clone()
        else {
            return Ok(None);
        };
        let edition = Edition {
            definition,
            outline,
            images,
        };
        // A deployment that replaces another version is refused when it is applied.
        let app = state.apps().get(&name);
        let Some(app) = app.filter(|app| app.content == Content::Ready && app.version == replaces) else {
            return Ok(None);
        };
        let (changes, is_updating) = (
            image_changes(state, app, &edition),
            app.updates.incoming().is_some(),
        );
        if changes.is_empty() && !is_updating && !is_required {
            return Ok(None);
        }
        notes.extend(changes.into_iter().map(|v1::ImageChange { service, from, to }| {
            message!(
                "apps.image-changes",
                "Service {service} changes from {from} to {to}.",
                service,
                from,
                to
            )
        }));
        let request = Request {
            edition,
            model,
            choices,
            deployment: Some(namespaces),
        };
        self.decide(state, &name, app, request).map(Some)
    }

    fn decide(
        &self,
        state: &cluster::State,
        name: &str,
        app: &App,
        request: Request<'_>,
    ) -> Result<Decision, ApiError> {
        let memory = self.bramble.memory();
        begin::decide(memory.nodes(state), name, app, request, self.bramble.clock.wall())
            .map_err(ApiError::conflict)
    }

    async fn change_updates(&self, user: &str, name: &str, update: Update) -> Result<(), ApiError> {
        let action = AppAction::change(name, AppChange::Update(update));
        self.bramble.change(user, action).await.map(drop)
    }

    /// Checks for newer versions of the app's images. Returns the app's configuration with the images that were found,
    /// and a report for the user.
    async fn look_for_updates(
        &self,
        name: &str,
        app: &App,
    ) -> Result<(Edition, v1::AppUpdateCheck), ApiError> {
        let model = self.open(&self.bramble.state(), name, app)?.model;
        let names: BTreeSet<_> = app.outline.images().collect();
        refresh_images(&self.bramble, &self.bulk, &Vec::from_iter(names.iter().copied())).await?;
        let (mut found, mut problems) = (Images::new(), Vec::new());
        for image in names {
            // An update check honours only the `never` pull policy, because `missing` applies only to deployments.
            let policy = Some(pull_policy(&model, image)).filter(|policy| *policy == PullPolicy::Never);
            let asks_registry =
                policy.is_none() && matches!(self.meaning(image), Resolution::QueryRegistry { .. });
            match self.find_image(image, policy.unwrap_or_default()).await {
                // The registry lookup failed, so the result is an image that a node pulled earlier.
                Ok(facts) if asks_registry && facts.source != ImageSource::Registry => problems.push(message!(
                    "apps.registry-unavailable",
                    "the registry did not provide {image}; check the Internet connection, and try again later",
                    image
                )),
                Ok(facts) => found.extend([(image.to_owned(), facts)]),
                Err(problem) => problems.push(problem),
            }
        }
        let mut edition = app.edition();
        edition.images.extend(found);
        let newer = image_changes(&self.bramble.state(), app, &edition);
        let cannot_copy = self.inspect(name, |nodes, app| {
            Ok(space::check(nodes, name, app, plan::needs(nodes, app, &edition), &[]).err())
        })?;
        let check = v1::AppUpdateCheck {
            cannot_copy: cannot_copy.filter(|_| !newer.is_empty()).map(Reason::from),
            newer,
            problems: problems
                .into_iter()
                .map(|problem| problem.sentence().into())
                .collect(),
            ..v1::AppUpdateCheck::default()
        };
        Ok((edition, check))
    }
}

async fn check(
    State(apps): State<Apps>,
    Path(name): Path<String>,
) -> Result<Json<v1::AppUpdateCheck>, V1Error> {
    let app = find(&apps.bramble.state(), &name)?.clone();
    Ok(Json(apps.look_for_updates(&name, &app).await?.1))
}

async fn update(
    State(apps): State<Apps>,
    Extension(SignedIn { user }): User,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<Json<v1::AppUpdateCheck>, V1Error> {
    let choices = if body.is_empty() {
        v1::UpdateApp::default()
    } else {
        read_json(&body)?
    };
    let app = find(&apps.bramble.state(), &name)?.clone();
    plan::check_idle(&name, &app).map_err(ApiError::conflict)?;
    let (edition, mut check) = apps.look_for_updates(&name, &app).await?;
    if check.newer.is_empty() {
        return Ok(Json(check));
    }
    apps.inspect(&name, |nodes, app| {
        check_source(nodes, app)
            .and_then(|()| nodes.check_home(plan::needs(nodes, app, &edition), app.home.node))
            .map_err(ApiError::conflict)
    })?;
    if !check.problems.is_empty() {
        let text = message!(
            "apps.partial-update",
            "Only some of the app's images could be checked, so its services may end up on versions that do not work together."
        );
        let kind = v1::UpdateQuestionKind::Partial;
        if choices.ask && !choices.confirmed.contains(&kind) {
            let text = Message::join(" ", check.problems.iter().map(ToMessage::message).chain([text]));
            check.question = Some(v1::UpdateQuestion {
                kind,
                text: text.into(),
                copies: Vec::new(),
            });
            return Ok(Json(check));
        }
        check.notes.push(text.into());
    }
    let model = apps.open(&apps.bramble.state(), &name, &app)?.model;
    let request = Request {
        edition,
        model: &model,
        choices: &choices,
        deployment: None,
    };
    match apps.decide(&apps.bramble.state(), &name, &app, request)? {
        Decision::Ask(question) => check.question = Some(question),
        Decision::Begin(begin, notes) => {
            apps.change_updates(&user, &name, begin).await?;
            check.notes.extend(notes.into_iter().map(Reason::from));
        }
    }
    Ok(Json(check))
}

async fn cancel(
    State(apps): State<Apps>,
    Extension(SignedIn { user }): User,
    Path(name): Path<String>,
) -> Result<StatusCode, V1Error> {
    let id = apps.inspect(&name, |_, app| {
        app.updates
            .pending
            .as_ref()
            .map(|pending| pending.id)
            .ok_or_else(|| {
                ApiError::conflict(message!(
                    "apps.not-updating",
                    "app {name} is not being updated or rolled back",
                    name = name.as_str()
                ))
            })
    })?;
    apps.change_updates(&user, &name, Update::Cancel { id, failure: None })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn roll_back(
    State(apps): State<Apps>,
    Extension(SignedIn { user }): User,
    Path(name): Path<String>,
) -> Result<StatusCode, V1Error> {
    let update = apps.inspect(&name, |nodes, app| {
        plan::roll_back(nodes, &name, app).map_err(ApiError::conflict)
    })?;
    apps.change_updates(&user, &name, update).await?;
    Ok(StatusCode::ACCEPTED)
}

async fn delete_rollback(
    State(apps): State<Apps>,
    Extension(SignedIn { user }): User,
    Path(name): Path<String>,
) -> Result<StatusCode, V1Error> {
    apps.inspect(&name, |_, app| {
        plan::earlier(&name, app).map(drop).map_err(ApiError::conflict)
    })?;
    apps.change_updates(&user, &name, Update::Forget).await?;
    Ok(StatusCode::NO_CONTENT)
}
