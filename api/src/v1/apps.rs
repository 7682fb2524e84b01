//! Apps: `/api/v1/apps` and related routes.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    Memory, Reason,
    apps::{
        Build, Port, Project,
        sync::{Disk, ServicePhase},
    },
};

/// Response to GET `/api/v1/apps`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Apps {
    /// The apps, by name.
    pub apps: Vec<App>,
    /// The volumes that no app uses.
    pub kept: Vec<KeptVolumes>,
    /// The USB disks of the nodes that are up, by node name.
    pub disks: BTreeMap<String, Vec<Disk>>,
}

/// An app, without its variables and files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct App {
    /// Its name.
    pub name: String,
    /// Its phase.
    pub status: AppPhase,
    /// Its state or problem, as a sentence.
    pub sentence: Reason,
    /// The node that it lives on.
    pub node: String,
    /// The USB disk that holds its volumes, or none for the card.
    pub disk: Option<String>,
    /// The memory that is reserved for it.
    pub memory_bytes: Memory,
    /// The namespaces whose functions may connect to it.
    pub namespaces: BTreeSet<String>,
    /// Its services.
    pub services: Vec<AppService>,
    /// Its web interface, if it publishes a port that is likely to have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub web: Option<AppWeb>,
    /// Its volumes.
    pub volumes: Vec<AppVolume>,
    /// Warnings, such as one about card wear.
    pub warnings: Vec<Reason>,
    /// The move or standby copy that is in progress.
    pub transfer: Option<AppTransfer>,
    /// Why the last standby copy failed, or a move in the last ten minutes.
    pub transfer_error: Option<Reason>,
    /// Its update in progress, and the version that a rollback returns to.
    #[serde(default)]
    pub updates: super::AppUpdates,
    /// Remarks on a deployment, such as the images that it changes. Only the response to that request has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<Reason>,
    /// Its standby copy, if it should have one.
    pub standby: Option<AppStandby>,
    /// Every other node, with the reason why the app cannot move there, if any.
    pub targets: BTreeMap<String, Option<Reason>>,
}

/// The web interface of an app.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AppWeb {
    /// The service that provides it.
    pub service: String,
    /// Its published port.
    pub port: u16,
    /// Its address on the local network, such as `http://grafana-home.local`, if it has a name there.
    pub url: Option<String>,
}

/// The phase of an app.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum AppPhase {
    /// Some services are not ready yet, or it is being updated or rolled back.
    #[default]
    Starting,
    /// At least one service is running, and any others have completed.
    Running,
    /// A service is failing, or the app cannot start.
    Failing,
    /// Its services are being stopped.
    Stopping,
    /// An admin has stopped it, or every service has completed.
    Stopped,
    /// It is moving.
    Moving,
    /// It is waiting for its volumes from a backup.
    Restoring,
    /// Its node is down or has been removed.
    Offline,
}

/// A service of an app.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AppService {
    /// Its name.
    pub name: String,
    /// Its image.
    pub image: String,
    /// The host name under which functions reach it.
    pub host: String,
    /// Its published ports.
    pub ports: Vec<Port>,
    /// Its phase.
    pub status: ServicePhase,
    /// The reason why it is waiting or failing.
    pub reason: Option<Reason>,
    /// How often it has been restarted.
    pub restarts: u32,
}

/// A volume of an app.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AppVolume {
    /// Its name.
    pub name: String,
    /// Its size, once it has been measured.
    pub bytes: Option<u64>,
    /// The estimated bytes written per day, once it has been watched for long enough.
    pub daily_write_bytes: Option<u64>,
    /// Whether no service mounts it any more, so that it can be deleted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unused: bool,
}

/// The progress of a move or a standby copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AppTransfer {
    /// The receiving node.
    pub to: String,
    /// Whether this is a move.
    pub is_move: bool,
    /// The current step, as a sentence.
    pub sentence: Reason,
    /// The bytes received so far.
    pub done_bytes: u64,
    /// The estimated total.
    pub total_bytes: u64,
}

/// An app's standby copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AppStandby {
    /// The node that keeps it.
    pub node: String,
    /// The USB disk that holds it, or none for the card.
    pub disk: Option<String>,
    /// The time between copies.
    pub every_minutes: u32,
    /// When the latest copy was started, in RFC 3339. None until the first is complete.
    pub copied_at: Option<String>,
    /// The age of that copy.
    pub age_seconds: Option<u64>,
}

/// Volumes that no app uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KeptVolumes {
    /// The id for DELETE `/api/v1/app-volumes/{id}`.
    pub id: String,
    /// The app that they belonged to.
    pub app: String,
    /// Their node.
    pub node: String,
    /// Whether a new app with that name uses them. If not, a recovery, an update or a rollback left them behind.
    pub reusable: bool,
    /// Whether a rollback of the app returns to them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub for_rollback: bool,
    /// Their size, once it has been measured.
    pub bytes: Option<u64>,
}

/// Body of PUT `/api/v1/apps/{name}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PutApp {
    /// The Compose file, its variables and its files.
    #[serde(flatten)]
    pub project: Project,
    /// The namespaces whose functions may connect to it. If omitted, an existing app keeps its list, and a new one has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespaces: Option<BTreeSet<String>>,
    /// Where a new app should live. An existing app can only be moved.
    #[serde(flatten)]
    pub place: AppPlace,
    /// Refuses the request if the app exists.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub create_only: bool,
    /// Refuses the request with status 428 if the app would stop using a volume.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep_volumes: bool,
    /// Keeps the exact images that the app uses, even if their tags now refer to newer ones.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep_images: bool,
}

/// A place for an app, and the body of POST `/api/v1/apps/{name}/move`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AppPlace {
    /// The node's name. If omitted, Bramble chooses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The id of a USB disk. If omitted, the volumes are on the card.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<String>,
}

/// Body of PUT `/api/v1/apps/{name}/access`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AppAccess {
    /// The namespaces whose functions may connect to the app.
    pub namespaces: BTreeSet<String>,
}

/// Body of PUT `/api/v1/apps/{name}/standby`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NewStandby {
    /// Where to keep the copy.
    #[serde(flatten)]
    pub place: AppPlace,
    /// The time between copies.
    pub every_minutes: u32,
}

/// Body of POST `/api/v1/nodes/{node}/disks/{disk}/format`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FormatDisk {
    /// Must be `erase`, to confirm that everything on the disk will be lost.
    pub confirm: String,
}

/// Response to POST `/api/v1/app-check`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AppCheck {
    /// Whether it can be deployed as it is.
    pub accepted: bool,
    /// The name that `COMPOSE_PROJECT_NAME` or the Compose file gives the app, if any.
    pub name: Option<String>,
    /// Everything that is refused, ignored or changed, by line.
    pub findings: Vec<Finding>,
    /// The differences from Docker Compose that apply to the whole app, if it is accepted.
    #[serde(default)]
    pub differences: Vec<Reason>,
    /// The variables that the file uses.
    pub variables: Vec<AppVariable>,
    /// The relative paths of the files and folders that it refers to. Clients send those that exist.
    pub paths: BTreeSet<String>,
    /// Those of `paths` that must be sent, but were not.
    pub missing_files: BTreeSet<String>,
    /// The image of each service.
    pub images: BTreeMap<String, String>,
    /// How to build the images that have `build`, by image name.
    pub builds: BTreeMap<String, Build>,
}

/// A remark about one line of a Compose file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    /// The line, from 1. None if it concerns the whole project.
    pub line: Option<u32>,
    /// The key, such as `services.db.privileged`.
    pub key: String,
    /// The consequence.
    pub verdict: Verdict,
    /// The reason, and the fix if there is one.
    #[serde(flatten)]
    pub reason: Reason,
}

/// Bramble's treatment of a part of a Compose file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The app cannot be deployed with it.
    #[default]
    Refused,
    /// The app cannot be deployed until a variable or file is supplied.
    Missing,
    /// It has no effect.
    Ignored,
    /// It works differently, as when a host folder becomes a volume.
    Changed,
}

/// A variable in a Compose file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AppVariable {
    /// Its name.
    pub name: String,
    /// Whether the project gives it a value.
    pub is_set: bool,
    /// The value that the file uses if it is not set.
    pub default: Option<String>,
    /// The file's own explanation, from `${NAME:?explanation}`.
    pub hint: Option<String>,
    /// Whether its name suggests a password or key.
    pub is_password: bool,
}

/// One entry in GET `/api/v1/app-store`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StoreApp {
    /// The suggested name for the app.
    pub name: String,
    /// The product's name.
    pub title: String,
    /// Its purpose, and how to connect to it.
    pub description: Reason,
    /// Its Compose file and other files.
    pub project: Project,
    /// The memory that it reserves.
    pub memory_bytes: Memory,
    /// Whether its images must still be downloaded.
    pub needs_internet: bool,
    /// Why no node can run it at the moment.
    pub does_not_fit: Option<Reason>,
}
