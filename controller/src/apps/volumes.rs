//! Prevents a deployment from abandoning volumes by mistake, and deletes unused volumes.

use std::collections::BTreeSet;

use api::{
    Generation,
    apps::{Model, sync::UNUSED_VOLUME_PREFIX},
    message,
};
use axum::{
    Extension,
    body::Body,
    extract::{Path, State},
};
use cluster::{BackupAction, access::permissions::Permission::ChangeNodes, apps::volumes};
use http::{Request, StatusCode};

use super::Apps;
use crate::http::{ApiError, Route, SignedIn, Tag, V1Error, delete};

pub(super) fn routes() -> Vec<Route<Apps>> {
    vec![
        delete("/api/v1/apps/{name}/volumes/{volume}", ChangeNodes, delete_unused)
            .doc(Tag::Apps, "Delete a volume that an app no longer uses"),
    ]
}

impl Apps {
    /// Returns the app's volumes in use, or those of the earlier copy `copy`, that `model` would not mount.
    fn volumes_left_by(&self, name: &str, copy: Option<Generation>, model: &Model) -> BTreeSet<String> {
        let (state, memory) = (self.bramble.state(), self.bramble.memory());
        let chosen = copy.and_then(|copy| Some(&state.apps().earlier_copy(copy).ok()?.location));
        let old = state.apps().get(name).filter(|_| chosen.is_none());
        let home = chosen
            .or(old.map(|old| &old.home))
            .or(state.apps().kept_for(name));
        let report = home.and_then(|home| memory.apps.copy(home));
        volumes::left_behind(old.map(|old| &old.outline), report, model)
    }

    /// Returns the volumes that an app uses, or that were kept when it was removed.
    pub(super) fn volumes_in_use(&self, name: &str, copy: Option<Generation>) -> BTreeSet<String> {
        self.volumes_left_by(name, copy, &Model::default())
    }

    /// Fails with 428, which asks for confirmation, if deploying `model` would leave existing volumes unused.
    pub(super) fn check_volumes_stay(
        &self,
        name: &str,
        copy: Option<Generation>,
        model: &Model,
    ) -> Result<(), ApiError> {
        let left = self.volumes_left_by(name, copy, model);
        if left.is_empty() {
            return Ok(());
        }
        let question = message!(
            "apps.leaves-volumes",
            "The app would stop using these volumes: {names}. Their data would be kept, but its services would start without it.",
            names = Vec::from_iter(left).join(", ")
        );
        Err(ApiError::with_status(StatusCode::PRECONDITION_REQUIRED, question))
    }
}

async fn delete_unused(
    State(apps): State<Apps>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((name, volume)): Path<(String, String)>,
) -> Result<StatusCode, V1Error> {
    let (home, version) = apps.inspect(&name, |nodes, app| {
        let unused = volumes::unused(app, nodes.apps.copy(&app.home));
        if !unused.is_some_and(|unused| unused.contains(&volume)) {
            return Err(ApiError::conflict(message!(
                "apps.volume-not-unused",
                "app {name} has no unused volume named {volume}; check the name, and run the app without that volume first",
                name = name.as_str(),
                volume = volume.as_str()
            )));
        }
        Ok((app.home.clone(), app.version))
    })?;
    let path = format!("{UNUSED_VOLUME_PREFIX}{}/{version}/{volume}", home.generation);
    apps.call_node(home.node, Request::delete(path), Body::empty())
        .await
        .map(drop)?;
    // Despite its name, `BackupAction::note` can record any event.
    let event = message!(
        "apps.volume-deleted",
        "The unused volume {volume} of app {name} was deleted.",
        volume,
        name
    );
    apps.bramble
        .change(&user, BackupAction::note(event, Some(home.node), false))
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
