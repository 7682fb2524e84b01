//! The routes that read, use and delete earlier copies. `cluster::apps::copies` makes the decisions.

use api::{
    Generation, Revision,
    apps::{Definition, Project},
    message, v1,
};
use axum::{
    Extension, Json,
    extract::{Path, State},
};
use cluster::{
    AppAction, Command,
    access::permissions::Permission::ChangeNodes,
    apps::{
        copies::{
            self,
            giving_up::{Reuse, reuse},
        },
        update::{Edition, begin::Decision},
    },
};
use http::StatusCode;

use super::Apps;
use crate::http::{ApiError, Route, SignedIn, Tag, V1Error, delete, get, post};

pub(super) fn routes() -> Vec<Route<Apps>> {
    vec![
        post("/api/v1/app-volumes/{id}/use", ChangeNodes, use_copy)
            .doc(
                Tag::Apps,
                "Run an app on an earlier copy, and keep its current data",
            )
            .describe(|op| op.status(StatusCode::ACCEPTED)),
        get("/api/v1/app-volumes/{id}/project", ChangeNodes, project).doc(
            Tag::Apps,
            "Get an earlier copy's Compose file, variables and files",
        ),
        delete("/api/v1/app-volumes/{id}", ChangeNodes, delete_copy).doc(Tag::Apps, "Delete an earlier copy"),
    ]
}

/// An app that does not exist yet, and may take over an earlier copy.
pub(super) struct NewApp<'a> {
    pub(super) name: &'a str,
    /// The copy to run on, instead of the one that is kept for the name.
    pub(super) chosen: Option<Generation>,
    pub(super) edition: &'a Edition,
    pub(super) definition: &'a Definition,
    pub(super) choices: &'a v1::UpdateApp,
}

/// Refuses to deploy over a removed app's data, because the update needs a decision.
fn undecided_reuse(name: &str, question: &v1::UpdateQuestion) -> ApiError {
    ApiError::conflict(message!(
        "apps.reuse-undecided",
        "{situation} To choose what happens, first create app {name} again from its earlier copy. To continue regardless, run `bramble app up` with --yes.",
        situation = question.text.text.clone(),
        name
    ))
}

/// Makes the deployment `put` replace the app that was created at `revision`.
fn replace_app(put: &mut AppAction, revision: Revision) {
    if let AppAction::PutApp { replaces, .. } = put {
        *replaces = Some(revision.0);
    }
}

impl Apps {
    /// Prepares for `put` to deploy the `new` app on an earlier copy. If an ordinary deployment would not do, recreates the
    /// app from that copy, and makes `put` replace it. Returns whether `put` must then be an update.
    pub(super) async fn reuse_copy(
        &self,
        user: &str,
        new: &NewApp<'_>,
        put: &mut AppAction,
    ) -> Result<bool, ApiError> {
        let (steps, is_update) = self.plan_reuse(user, new, put.clone())?;
        for step in steps {
            replace_app(put, self.bramble.change(user, step).await?);
        }
        Ok(is_update)
    }

    /// Returns the steps for [`Self::reuse_copy`], and its result. They are tried on a copy of the state, so that an update
    /// that cannot begin is refused before anything changes.
    fn plan_reuse(
        &self,
        user: &str,
        new: &NewApp<'_>,
        mut put: AppAction,
    ) -> Result<(Vec<AppAction>, bool), ApiError> {
        let mut trial = cluster::State::clone(&self.bramble.state());
        let command = |step: &AppAction| Command::by_user(user, self.bramble.clock.wall(), step.clone());
        let mut steps = Vec::new();
        if let Some(copy) = new.chosen {
            let edition = Box::new(new.edition.clone());
            let describe = AppAction::DescribeCopy { copy, edition };
            trial.apply(command(&describe)).into_result()?;
            steps.push(describe);
        }
        let is_same = |old: &Edition| {
            let old = self.unseal(&trial, new.name, &old.definition);
            old.is_ok_and(|old| old.project == new.definition.project)
        };
        let Some(Reuse { recreate, is_update }) = reuse(&trial, new.name, new.chosen, new.edition, is_same)
        else {
            return Ok((steps, false));
        };
        replace_app(&mut put, trial.apply(command(&recreate)).into_result()?);
        steps.push(recreate);
        let model = &new.definition.model;
        match self.as_update(&trial, &put, model, new.choices, is_update, &mut Vec::new())? {
            // A question can only be returned with an app.
            Some(Decision::Ask(question)) => Err(undecided_reuse(new.name, &question)),
            Some(Decision::Begin(..)) | None => Ok((steps, is_update)),
        }
    }

    /// Makes `new` keep the projects that must outlive the app's current definition, or the one kept at its removal.
    pub(super) fn inherit_projects(&self, name: &str, new: &mut Definition) {
        let state = self.bramble.state();
        let current = state.apps().get(name).map(|app| match app.updates.incoming() {
            Some((incoming, _)) => &incoming.edition.definition,
            None => &app.definition,
        });
        let kept = state
            .apps()
            .kept_for(name)
            .and_then(|kept| state.apps().earlier_copy(kept.generation).ok());
        let kept = kept.and_then(|copy| Some(&copy.edition()?.definition));
        if let Some(Ok(old)) = current.or(kept).map(|old| self.unseal(&state, name, old)) {
            new.inherit(old, current.is_none());
        }
    }

    /// Switches an app to an earlier copy, or recreates it from one.
    pub(super) async fn use_copy(&self, user: &str, copy: Generation) -> Result<(), ApiError> {
        let action = {
            let (state, memory) = (self.bramble.state(), self.bramble.memory());
            copies::use_copy(memory.nodes(&state), copy).map_err(ApiError::conflict)?
        };
        self.bramble.change(user, action).await.map(drop)
    }
}

async fn project(State(apps): State<Apps>, Path(id): Path<String>) -> Result<Json<Project>, V1Error> {
    let state = apps.bramble.state();
    let copy = state
        .apps()
        .earlier_copy(parse_id(&id)?)
        .map_err(ApiError::not_found)?;
    let edition = copy.edition().ok_or_else(|| {
        ApiError::not_found(message!(
            "apps.copy-without-project",
            "this copy's Compose file and variables are unknown"
        ))
    })?;
    Ok(Json(apps.unseal(&state, &copy.app, &edition.definition)?.project))
}

pub(super) fn parse_id(id: &str) -> Result<Generation, ApiError> {
    id.parse().map_err(|_| {
        ApiError::not_found(message!(
            "apps.no-such-volumes",
            "no earlier copy has the id {id}; use an id that `bramble app copies` lists",
            id
        ))
    })
}

async fn use_copy(
    State(apps): State<Apps>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(id): Path<String>,
) -> Result<StatusCode, V1Error> {
    apps.use_copy(&user, parse_id(&id)?).await?;
    Ok(StatusCode::ACCEPTED)
}

async fn delete_copy(
    State(apps): State<Apps>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(id): Path<String>,
) -> Result<StatusCode, V1Error> {
    let generation = parse_id(&id)?;
    apps.bramble
        .change(&user, AppAction::DeleteVolumes { generation })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
