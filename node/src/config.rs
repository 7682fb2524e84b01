//! Defines the configuration of a node.

use std::{net::SocketAddr, path::PathBuf, sync::Arc};

use agent::{EngineConfig, updates::Program};
use api::{
    functions::store::Catalogue,
    settings::file::{Peer, Settings},
};
use controller::Plugs;
use gateway::Threads;
use hardware::light::LightConfig;
use serde::{Deserialize, Serialize};
use transport::Network;

/// The configuration of a node: its directory, its network, its engine and its board.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The node's directory.
    pub state: PathBuf,
    /// The program that the node is running.
    pub program: Program,
    /// The settings from the card.
    pub settings: Settings,
    /// The problems found in the card's settings.
    pub settings_problems: Vec<String>,
    /// The addresses for HTTP. Defaults to port 8080 on all addresses.
    pub http: Vec<SocketAddr>,
    /// The address for Prometheus. Defaults to port 8082 on loopback, unless `http` lists addresses.
    pub metrics: Option<SocketAddr>,
    /// The address on which to listen for other nodes. Defaults to port 7443 on all addresses.
    pub node_port: Option<SocketAddr>,
    /// The addresses of other nodes, in addition to those in the settings.
    pub peers: Vec<Peer>,
    /// The network that connects the members.
    pub network: Network,
    /// The dedicated threads that serve function calls on the fast path. Defaults to the node's own runtime.
    pub invocations: Option<Threads>,
    /// Whether to discover nodes, and be discovered, by multicast.
    pub multicast: bool,
    /// Whether to shorten the waits for other nodes before founding a bramble. Used when all nodes start at once on one
    /// machine.
    pub fast_start: bool,
    /// The board that a virtual Pi imitates.
    pub virtual_board: Option<VirtualBoard>,
    /// The simulated power plugs of a demo's virtual Pis.
    pub plugs: Option<Arc<dyn Plugs>>,
    /// The node's lights, which override those in the settings.
    pub lights: Vec<LightConfig>,
    /// The file for the message on this Pi's screen.
    pub screen_message: Option<PathBuf>,
    /// The root of the kernel files that describe the board and its sensors.
    pub root: PathBuf,
    /// How replicas are run.
    pub engine: EngineConfig,
    /// The directory that contains the built-in functions.
    pub builtin_dir: PathBuf,
    /// The ready-made functions in the function store.
    pub catalogue: Catalogue,
    /// An admin password that this node sets each time it becomes the leader.
    pub admin_password: Option<String>,
}

/// The board that a virtual Pi imitates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct VirtualBoard {
    /// The abbreviation used in node names.
    pub short: String,
    /// The board's display name.
    pub model: String,
    /// The board's memory, in bytes.
    pub memory_bytes: u64,
    /// The number of CPU cores.
    pub cores: u16,
    /// The board's serial number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serial: Option<String>,
}
