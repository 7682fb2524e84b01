//! Updating an app and rolling it back: `/api/v1/apps/{name}/update` and related routes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Reason;

/// The state of an app's updates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AppUpdates {
    /// The update or rollback that is in progress. The app's status is `starting` meanwhile.
    pub progress: Option<AppUpdateProgress>,
    /// Why the last update or rollback was abandoned. The app's warnings include it.
    pub error: Option<Reason>,
    /// Whether the app has been updated, but has not been healthy yet.
    pub on_trial: bool,
    /// The version that a rollback returns to.
    pub rollback: Option<AppRollback>,
}

/// The progress of an update or a rollback.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AppUpdateProgress {
    /// Whether this is a rollback.
    pub is_rollback: bool,
    /// The bytes copied so far.
    pub done_bytes: u64,
    /// The estimated total.
    pub total_bytes: u64,
}

/// The version of an app from before an update.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AppRollback {
    /// When it was replaced, in RFC 3339.
    pub replaced_at: String,
    /// The time since then.
    pub age_seconds: u64,
    /// The id of the unused volumes that hold its data. None if they were not copied.
    pub volumes: Option<String>,
    /// The images that a rollback would change.
    pub images: Vec<ImageChange>,
}

/// A change of one service's image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ImageChange {
    /// The service.
    pub service: String,
    /// Its current image, with the start of the digest.
    pub from: String,
    /// The image that replaces it.
    pub to: String,
}

/// Response to POST `/api/v1/apps/{name}/update-check` and `/api/v1/apps/{name}/update`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AppUpdateCheck {
    /// The services whose tags now refer to other images.
    pub newer: Vec<ImageChange>,
    /// The reasons why some images could not be checked.
    pub problems: Vec<Reason>,
    /// Why the volumes cannot be copied, so that the update needs `no_copy`.
    pub cannot_copy: Option<Reason>,
}

/// Body of POST `/api/v1/apps/{name}/update`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UpdateApp {
    /// Updates without copying the volumes, so that a rollback cannot restore the data.
    #[serde(default)]
    pub no_copy: bool,
}
