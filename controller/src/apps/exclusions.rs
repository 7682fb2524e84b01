//! The routes that exclude a volume from every backup, and include it again.

use api::message;
use axum::{
    Extension,
    extract::{Path, State},
};
use cluster::{BackupAction, access::permissions::Permission::ChangeNodes, apps::backup::check_exclusion};
use http::StatusCode;

use super::Apps;
use crate::http::{ApiError, Route, SignedIn, Tag, V1Error, delete, put};

const PATH: &str = "/api/v1/backup/exclusions/{name}/{volume}";

pub(super) fn routes() -> Vec<Route<Apps>> {
    vec![
        put(PATH, ChangeNodes, exclude).doc(Tag::Backups, "Exclude an app's volume from every backup"),
        delete(PATH, ChangeNodes, include).doc(Tag::Backups, "Include an excluded volume in backups again"),
    ]
}

async fn exclude(
    State(apps): State<Apps>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((name, volume)): Path<(String, String)>,
) -> Result<StatusCode, V1Error> {
    apps.inspect(&name, |nodes, app| {
        let model = apps.open(nodes.state, &name, app)?.model;
        check_exclusion(nodes, &name, app, &model, &volume).map_err(ApiError::conflict)
    })?;
    let action = BackupAction::ExcludeVolume {
        app: name,
        volume,
        excluded: true,
    };
    apps.bramble.change(&user, action).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn include(
    State(apps): State<Apps>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((name, volume)): Path<(String, String)>,
) -> Result<StatusCode, V1Error> {
    if !apps.inspect(&name, |_, app| Ok(app.exclusions.always.contains(&volume)))? {
        return Err(ApiError::not_found(message!(
            "backup.not-excluded",
            "app {name} has no excluded volume named {volume}",
            name,
            volume
        ))
        .into());
    }
    let action = BackupAction::ExcludeVolume {
        app: name,
        volume,
        excluded: false,
    };
    apps.bramble.change(&user, action).await?;
    Ok(StatusCode::NO_CONTENT)
}
