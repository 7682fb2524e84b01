//! Updating an app and rolling it back: `/api/v1/apps/{name}/update` and related routes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Reason;

/// The state of an app's updates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AppUpdates {
    /// The update or rollback that is in progress. The app's status is `starting` meanwhile.
    pub progress: Option<AppUpdateProgress>,
    /// Why the last update or rollback was abandoned. This reason also appears in the app's warnings.
    pub error: Option<Reason>,
    /// Whether the app has been updated and has not become healthy since.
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
    /// The estimated total number of bytes to copy.
    pub total_bytes: u64,
}

/// The version of an app from before an update.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AppRollback {
    /// When an update replaced this version, in RFC 3339 format.
    pub replaced_at: String,
    /// The number of seconds since this version was replaced.
    pub age_seconds: u64,
    /// The id of the unused volumes that hold this version's data. Null if the update did not copy the volumes.
    pub volumes: Option<String>,
    /// The images that a rollback would change.
    pub images: Vec<ImageChange>,
}

/// A change of one service's image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ImageChange {
    /// The service.
    pub service: String,
    /// The service's current image, with an abbreviated digest.
    pub from: String,
    /// The service's new image.
    pub to: String,
}

/// Response to POST `/api/v1/apps/{name}/update-check` and `/api/v1/apps/{name}/update`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AppUpdateCheck {
    /// The services whose image tags now point to different images.
    pub newer: Vec<ImageChange>,
    /// The reasons why some images could not be checked.
    pub problems: Vec<Reason>,
    /// Why the volumes cannot be copied. If this is set, the update requires `no_copy`.
    pub cannot_copy: Option<Reason>,
}

/// Body of POST `/api/v1/apps/{name}/update`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UpdateApp {
    /// Whether to update without copying the volumes. A rollback then cannot restore the data.
    #[serde(default)]
    pub no_copy: bool,
}
