//! Updating an app and rolling it back: `/api/v1/apps/{name}/update` and related routes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::KeptVolumes;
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
    /// The app's earlier copies, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub copies: Vec<KeptVolumes>,
    /// If the last update put an earlier image back, the id of the copy that holds that image's data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub matching_copy: Option<String>,
}

/// The progress of an update or a rollback.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AppUpdateProgress {
    /// Whether this is a rollback, or a switch to another earlier copy.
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
    /// The id of the earlier copy that holds this version's data. Null if the update did not copy the volumes.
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
    /// Why the volumes cannot be copied. The update may then require `no_copy` or `give_up`.
    pub cannot_copy: Option<Reason>,
    /// Notes about the update, such as which earlier copies it deletes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<Reason>,
    /// The question that must be answered first, if the request had `ask`. Nothing has been changed in that case.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub question: Option<UpdateQuestion>,
}

/// Body of POST `/api/v1/apps/{name}/update`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UpdateApp {
    /// Whether to update without copying the volumes. A rollback then cannot restore the data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_copy: bool,
    /// Whether the caller can answer a `question` in the response. Otherwise Bramble decides, and explains in `notes`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ask: bool,
    /// The ids of earlier copies to delete, to make room for the new copy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub give_up: Vec<String>,
    /// The kinds of question that the user has answered with "update anyway".
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub confirmed: Vec<UpdateQuestionKind>,
}

/// A decision that an update needs from the app's owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UpdateQuestion {
    /// The kind of question.
    pub kind: UpdateQuestionKind,
    /// The situation, in whole sentences.
    pub text: Reason,
    /// The earlier copies to choose from, newest first.
    pub copies: Vec<KeptVolumes>,
}

/// The subject of an [`UpdateQuestion`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum UpdateQuestionKind {
    /// Some images could not be checked, so only a part of the app would be updated. Answer with `confirmed`.
    #[default]
    Partial,
    /// The update puts an earlier image back. Use the offered copy instead, or answer with `confirmed`.
    Reverted,
    /// The new copy does not fit. Answer with `give_up` or `no_copy`.
    #[serde(rename = "room")]
    Space,
}
