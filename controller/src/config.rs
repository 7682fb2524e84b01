//! The configuration of a controller.

use std::path::PathBuf;

use api::{NodeId, functions::store::Catalogue};
use gateway::Gateway;
use transport::Client;
use zeroize::Zeroizing;

use crate::nodes::founding::Founding;

/// The configuration of a controller.
#[derive(Clone)]
pub struct ControllerConfig {
    /// The node that the controller runs on.
    pub id: NodeId,
    /// The directory for the Raft log and snapshots.
    pub dir: PathBuf,
    /// The settings for creating a new bramble, or `None` if another node created it.
    pub founding: Option<Founding>,
    /// The admin's password. If given, it is applied whenever this controller becomes the leader.
    pub admin_password: Option<String>,
    /// Client for long transfers from other nodes: images and logs.
    pub bulk: Client,
    /// The directory that stores the HTTP requests of queued calls.
    pub queue_dir: PathBuf,
    /// Directory of the Python wheels.
    pub wheels_dir: PathBuf,
    /// This node's gateway, through which queued calls are executed.
    pub gateway: Gateway,
    /// A key that only this node can derive. It protects the bramble-wide key that encrypts secrets.
    pub vault_key: Zeroizing<[u8; 32]>,
    /// The built-in functions offered in the function store.
    pub catalogue: Catalogue,
}

impl std::fmt::Debug for ControllerConfig {
    /// Omits the password.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ControllerConfig")
            .field("id", &self.id)
            .field("dir", &self.dir)
            .finish_non_exhaustive()
    }
}
