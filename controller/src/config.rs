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
    /// Directory of the log and its snapshots.
    pub dir: PathBuf,
    /// The settings for founding the bramble; `None` if another node founded it.
    pub founding: Option<Founding>,
    /// The admin's password. If given, it is applied whenever this controller becomes the leader.
    pub admin_password: Option<String>,
    /// Client for long transfers from other nodes: images and logs.
    pub bulk: Client,
    /// Directory of the queued calls' requests.
    pub queue_dir: PathBuf,
    /// Directory of the Python wheels.
    pub wheels_dir: PathBuf,
    /// This node's gateway, which makes queued calls.
    pub gateway: Gateway,
    /// A key that only this node can derive. It encrypts the key for secrets.
    pub vault_key: Zeroizing<[u8; 32]>,
    /// The built-in functions offered in the store.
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
