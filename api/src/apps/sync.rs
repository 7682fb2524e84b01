//! The protocol for apps between nodes.
//!
//! Once a bramble has had an app, each node long-polls [`SYNC_PATH`] with a [`Report`] and receives its [`Orders`]. The
//! leader confirms its leadership before it responds, so orders are never stale.
//!
//! Orders and reports are about *copies*. A copy is one set of an app's volumes on one disk, and is identified by the
//! [`Generation`] at which it was ordered. Generations are never reused, and only one copy of an app is ever told to run.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::Ipv4Addr,
    sync::Arc,
    time::Duration,
};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Model, Port};
use crate::{
    Devices, Generation, NodeId, Reason, encoding::versioned::Versioned, functions::images::ImageFacts,
};

/// The path at which the leader accepts a [`Report`] and returns a [`AppSyncResponse`].
pub const SYNC_PATH: &str = "/v1/app-sync";

/// The prefix of the paths that every node serves.
pub const NODE_PREFIX: &str = "/v1/apps/";

/// The path prefix for copies, followed by a generation. `GET` streams that copy as a tar archive, and `PUT` fills it
/// from one. In a transfer, the query is the generation of the new copy.
pub const COPY_PREFIX: &str = "/v1/apps/copies/";

/// The path prefix for unused volumes, followed by `GENERATION/VERSION/VOLUME`. `DELETE` deletes the volume if that
/// version of the app is current and does not use it.
pub const UNUSED_VOLUME_PREFIX: &str = "/v1/apps/unused-volumes/";

/// The path prefix for tunnels, followed by `APP/SERVICE/PROTOCOL/PORT`. The request is upgraded to a connection to
/// that port.
pub const TUNNEL_PREFIX: &str = "/v1/apps/tunnels/";

/// Takes a [`LogsRequest`], and responds with one [`LogLine`] per line.
pub const LOGS_PATH: &str = "/v1/apps/logs";

/// The path prefix for formatting, followed by a [`Disk::id`]. `POST` erases that disk and prepares it for volumes.
pub const FORMAT_PREFIX: &str = "/v1/apps/format/";

/// How long the leader holds a long poll open if nothing changes.
pub const MAX_WAIT: Duration = Duration::from_secs(5);

/// How long an app with a standby copy keeps running without a response from the leader.
pub const LEASE: Duration = Duration::from_secs(60);

/// The space that apps must leave free on a node's card, for its controller and its system.
pub const CARD_RESERVE: u64 = 256 << 20;

/// A node's report on its copies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// The [`AppSyncResponse::digest`] of the node's current orders.
    pub digest: String,
    /// The state of each copy in the node's orders.
    pub copies: BTreeMap<Generation, CopyReport>,
    /// The node's USB disks.
    pub disks: Vec<Disk>,
    /// The published ports on which the node cannot listen.
    pub blocked_ports: BTreeSet<Port>,
}

impl Versioned for Report {
    const NAME: &'static str = "app report";
    const VERSION: u32 = 1;
}

/// The state of one copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CopyReport {
    /// The copy's phase.
    pub phase: CopyPhase,
    /// The current problem or activity, if any.
    pub reason: Option<Reason>,
    /// The [`Order::version`] that `services` refers to.
    pub version: u64,
    /// The services. Empty once none has a container, unless the copy is told to run.
    pub services: BTreeMap<String, ServiceReport>,
    /// The volumes, once they have been measured.
    pub volumes: BTreeMap<String, VolumeUsage>,
    /// The bytes received so far.
    pub received_bytes: u64,
    /// Some of the files whose new versions were not copied into their volumes, because a service had modified them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub skipped_files: Vec<String>,
    /// The volumes that no service of `version` mounts. `None` until that version has started, or if the node runs 0.7.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unused_volumes: Option<BTreeSet<String>>,
}

/// A node's progress with a copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CopyPhase {
    /// The node has not finished its task yet.
    #[default]
    Pending,
    /// The node has the app's images.
    Prepared,
    /// The copy is complete and durable.
    Present,
    /// The copy should exist, but does not.
    Missing,
    /// The node has given up preparing or receiving the copy.
    Failed,
    /// The copy has been deleted.
    Gone,
}

/// The state of one service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceReport {
    /// The service's phase.
    pub phase: ServicePhase,
    /// Why the service is waiting or failing.
    pub reason: Option<Reason>,
    /// The number of restarts.
    pub restarts: u32,
}

/// The phase of a service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ServicePhase {
    /// It is waiting for its image, its dependencies or its first health check.
    #[default]
    Starting,
    /// It is running, and passes its health check if it has one.
    Running,
    /// It has exited with code 0, and is not restarted.
    Completed,
    /// It cannot start, has exited or is unhealthy.
    Failing,
    /// It is being stopped.
    Stopping,
    /// It has no container.
    Stopped,
}

/// The measurements of a volume.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct VolumeUsage {
    /// The disk space used.
    pub bytes: u64,
    /// The estimated bytes written per day, once the volume has been monitored for long enough.
    pub daily_write_bytes: Option<u64>,
}

/// A USB disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Disk {
    /// Identifies it by letters, digits, `_`, `.` and `-`. The id changes when the disk is formatted.
    pub id: String,
    /// Its maker and model.
    pub model: String,
    /// Its size.
    pub bytes: u64,
    /// Its free space, if it is ready for volumes. Otherwise it must be formatted first.
    pub free_bytes: Option<u64>,
}

/// The leader's response to a [`Report`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AppSyncResponse {
    /// Identifies the current orders.
    pub digest: String,
    /// The orders, unless the node has them already.
    pub orders: Option<Orders>,
}

impl Versioned for AppSyncResponse {
    const NAME: &'static str = "app orders";
    const VERSION: u32 = 1;
}

/// Everything that a node does for apps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Orders {
    /// The node's copies. The node stops the containers of any other copy, but deletes data only for [`Task::Discard`].
    pub copies: BTreeMap<Generation, Order>,
    /// The routes to all apps, by name.
    pub routes: BTreeMap<String, Route>,
    /// The names of all nodes, which apps cannot use on the local network. Empty if the leader runs 0.7.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub node_names: BTreeSet<String>,
}

/// A node's order for one copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Order {
    /// The app.
    pub app: String,
    /// The USB disk that holds the copy, or `None` for the card.
    pub disk: Option<String>,
    /// The task.
    pub task: Task,
    /// The version of the app's definition if this is its home copy, and otherwise 0.
    pub version: u64,
    /// The definition, for tasks that [need it](Task::needs_model).
    pub model: Option<Arc<Model>>,
    /// The lookup results for the app's images, by name.
    pub images: BTreeMap<String, Arc<ImageFacts>>,
    /// The devices that an admin has allowed on this node.
    pub devices: Devices,
    /// The node that may read the copy, besides controllers, and the copy that it is filling.
    pub reader: Option<(NodeId, Generation)>,
}

/// A node's task for a copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Task {
    /// Keep the copy without running the app.
    #[default]
    Keep,
    /// Create the copy without any volumes.
    Create,
    /// Wait for a controller to fill the copy from a backup.
    Await,
    /// Run the app on the copy.
    Run {
        /// Whether to stop after [`LEASE`] without a response from the leader.
        leased: bool,
    },
    /// Fetch the app's images.
    Prepare,
    /// Fill the copy from another one.
    Receive {
        /// The node that has the source copy.
        from: NodeId,
        /// The source copy.
        source: Generation,
    },
    /// Delete the copy.
    Discard,
}

impl Task {
    /// Whether the order must include the app's definition.
    pub fn needs_model(self) -> bool {
        matches!(self, Self::Run { .. } | Self::Prepare)
    }
}

/// The route to one app.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// The node that hosts the app.
    pub node: NodeId,
    /// The namespaces whose functions may connect to the app.
    pub namespaces: BTreeSet<String>,
    /// The app's services, by name.
    pub services: BTreeMap<String, ServiceRoute>,
}

/// The route to one service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceRoute {
    /// The virtual address at which functions reach the service.
    pub address: Ipv4Addr,
    /// The service's published ports.
    pub ports: Vec<Port>,
}

/// A request for an app's output.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LogsRequest {
    /// The app.
    pub app: String,
    /// Restricts the output to this service.
    pub service: Option<String>,
    /// The number of recent lines of each service.
    pub tail: u32,
    /// Whether to continue with new lines.
    pub follow: bool,
}

impl Versioned for LogsRequest {
    const NAME: &'static str = "app logs request";
    const VERSION: u32 = 1;
}

/// One line of an app's output.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LogLine {
    /// The service that wrote it.
    pub service: String,
    /// When it was written, in RFC 3339.
    pub timestamp: String,
    /// The text, without the line ending.
    pub text: String,
}
