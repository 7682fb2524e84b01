//! The routes that read, use and delete earlier copies. `cluster::apps::copies` makes the decisions.

use api::{
    Generation,
    apps::{Definition, Project},
    message,
};
use axum::{
    Extension, Json,
    extract::{Path, State},
};
use cluster::{
    AppAction,
    access::permissions::Permission::ChangeNodes,
    apps::{
        copies::{
            self,
            giving_up::{Reuse, reuse},
        },
        update::Edition,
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

impl Apps {
    /// Prepares for a new app to run on the `chosen` copy, or on the one that is kept for its name. If an ordinary
    /// deployment would not do, recreates the app from that copy, and returns its version and whether to update it.
    pub(super) async fn reuse_copy(
        &self,
        user: &str,
        name: &str,
        chosen: Option<Generation>,
        (edition, project): (&Edition, &Project),
    ) -> Result<Option<(u64, bool)>, ApiError> {
        let reuse = {
            let state = self.bramble.state();
            let is_same = |old: &Edition| {
                let old = self.unseal(&state, name, &old.definition);
                old.is_ok_and(|old| old.project == *project)
            };
            reuse(&state, name, chosen, edition, is_same)
        };
        let Some(Reuse { recreate, is_update }) = reuse else {
            return Ok(None);
        };
        let version = self.bramble.change(user, recreate).await?;
        Ok(Some((version.0, is_update)))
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
