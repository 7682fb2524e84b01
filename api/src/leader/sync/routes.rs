//! The routes that the leader sends to every gateway.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
};

use serde::{Deserialize, Serialize};

use crate::{
    encoding::versioned::Versioned,
    gateway::GatewaySettings,
    ids::{FunctionName, Generation, NodeId, ReplicaId, SessionId},
    protection::{KnownToken, Policy},
    units::Timestamp,
};

/// The routes to all functions: everything that a gateway needs to forward invocations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Routes {
    /// The epoch and revision of the state that the routes were built from. A gateway rejects routes older than its
    /// own.
    pub revision: Generation,
    /// Admitted nodes and their addresses.
    pub nodes: BTreeMap<NodeId, SocketAddr>,
    /// Removed nodes. Members refuse connections with them, even though they still have certificates.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub removed: BTreeSet<NodeId>,
    /// The nodes that run a controller, for forwarding requests to the management API.
    pub controllers: BTreeSet<NodeId>,
    /// The leader.
    pub leader: Option<NodeId>,
    /// The names of the nodes, for reporting which of them are reachable.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub names: BTreeMap<NodeId, String>,
    /// Settings of all gateways.
    #[serde(default, skip_serializing_if = "GatewaySettings::is_usual")]
    pub gateway: GatewaySettings,
    /// The revision at which the HTTPS certificates or settings last changed. `None` until HTTPS is first used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub https: Option<u64>,
    /// The bramble's `.local` name, if the name configured on the SD cards has been overridden.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub local_name: Option<crate::names::LocalName>,
    /// Whether the bramble has ever had an app. Nodes then take part in [`crate::apps::sync`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub apps: bool,
    /// All tokens, by hash. Empty unless a function or namespace is protected.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tokens: BTreeMap<SessionId, KnownToken>,
    /// All functions, including those without a ready replica.
    pub functions: BTreeMap<FunctionName, FunctionRoute>,
}

impl Routes {
    /// Applies `changes`, which must be based on these routes.
    pub fn apply(&mut self, changes: RouteChanges) {
        self.revision = changes.revision;
        for (function, route) in changes.functions {
            match route {
                Some(route) => self.functions.insert(function, route),
                None => self.functions.remove(&function),
            };
        }
    }
}

/// An incremental update of the routes. It is used when only the routes to functions have changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouteChanges {
    /// The version that the changes are based on.
    pub since: Generation,
    /// The resulting version.
    pub revision: Generation,
    /// The new route to each affected function, or `None` if it was removed.
    pub functions: BTreeMap<FunctionName, Option<FunctionRoute>>,
}

/// The version of the latest routes, which lets a gateway check whether its routes are out of date.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LatestRoutes {
    /// The version of the routes.
    pub revision: Generation,
}

impl Versioned for LatestRoutes {
    const NAME: &'static str = "version of the routes";
    const VERSION: u32 = 1;
}

/// The route to one function.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FunctionRoute {
    /// When the function was first deployed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created: Option<Timestamp>,
    /// The ready replicas and their nodes.
    pub ready: BTreeMap<ReplicaId, NodeId>,
    /// Where calls for the latest version go, while replicas of other versions serve too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latest: Option<LatestRoute>,
    /// The concurrency limit of each ready replica that has one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub limits: BTreeMap<ReplicaId, u32>,
    /// The function's own timeout in seconds, if it has one. If no replica is ready, it is set only while one is busy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit_s: Option<u32>,
    /// Whether the function is served on the public port.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub public: bool,
    /// Whether the function is left out of the metrics, and shows its errors only to its owners.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub private: bool,
    /// The access policy, if the function is protected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy: Option<Arc<Policy>>,
}

/// The replicas that have a function's latest code and settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LatestRoute {
    /// The lowest version of the source code that only these replicas have.
    pub since: u64,
    /// The replicas and their nodes, including those whose code cannot be loaded.
    pub replicas: BTreeMap<ReplicaId, NodeId>,
}
