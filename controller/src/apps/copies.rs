//! The routes that use and delete earlier copies. `cluster::apps::copies` makes the decisions.

use api::{Generation, message};
use axum::{
    Extension,
    extract::{Path, State},
};
use cluster::{
    AppAction,
    access::permissions::Permission::ChangeNodes,
    apps::{Images, Outline, copies},
    state::versions::Release,
};
use http::StatusCode;

use super::Apps;
use crate::http::{ApiError, Route, SignedIn, Tag, V1Error, delete, post};

pub(super) fn routes() -> Vec<Route<Apps>> {
    vec![
        post("/api/v1/app-volumes/{id}/use", ChangeNodes, use_copy)
            .doc(
                Tag::Apps,
                "Run an app on an earlier copy, and keep its current data",
            )
            .describe(|op| op.status(StatusCode::ACCEPTED)),
        delete("/api/v1/app-volumes/{id}", ChangeNodes, delete_copy).doc(Tag::Apps, "Delete an earlier copy"),
    ]
}

impl Apps {
    /// Starts labelling earlier copies, if every controller can. Call this before a change that sets a copy aside.
    pub(super) async fn label_copies(&self, user: &str) -> Result<(), ApiError> {
        let is_needed = {
            let state = self.bramble.state();
            state.apps().have_existed() && !state.apps().labels_copies()
        };
        if is_needed && self.bramble.all_controllers_have(Release::V0_9) {
            self.bramble.change(user, AppAction::LabelCopies).await?;
        }
        Ok(())
    }

    /// Recreates a removed app whose volumes are about to meet other images, so that the deployment becomes an update
    /// and copies them first. Returns the app's version if it did.
    pub(super) async fn recreate_for_update(
        &self,
        user: &str,
        name: &str,
        outline: &Outline,
        images: &Images,
    ) -> Option<u64> {
        let copy = {
            let state = self.bramble.state();
            let copy = state.apps().kept_for(name)?.generation;
            let edition = state.apps().earlier_copy(copy).ok()?.edition()?;
            (!edition.has_images_of(outline, images)).then_some(copy)?
        };
        let recreate = AppAction::RecreateApp { copy, stopped: true };
        Some(self.bramble.change(user, recreate).await.ok()?.0)
    }
}

fn parse_id(id: &str) -> Result<Generation, ApiError> {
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
    let action = {
        let (state, memory) = (apps.bramble.state(), apps.bramble.memory());
        copies::use_copy(memory.nodes(&state), parse_id(&id)?).map_err(ApiError::conflict)?
    };
    apps.label_copies(&user).await?;
    apps.bramble.change(&user, action).await?;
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
