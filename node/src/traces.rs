//! Removes the traces that a node leaves outside its directory: the engine's containers, networks and firewall rules,
//! and the secrets and source code that are held in memory.

use std::path::Path;

use anyhow::Result;
use api::{NodeId, settings::file::Settings};
use transport::NodeKey;

/// Removes everything that a node created outside its state directory, `state`.
///
/// # Errors
/// Fails if containers may be left behind.
pub async fn clear(state: &Path, settings: &Settings) -> Result<()> {
    let Ok(key) = NodeKey::load(&state.join("identity")) else {
        // There is no key, so the node never ran and there is nothing to remove.
        return Ok(());
    };
    forget_secrets(key.id());
    Ok(agent::engine::remove_leftovers(settings.docker.as_deref(), key.id()).await?)
}

/// Removes the secrets and source code of the node's functions. On a real Pi, a power cut has the same effect.
pub fn forget_secrets(node: NodeId) {
    let home = agent::files::secrets::home(node);
    if let Some(node_dir) = home.parent() {
        // Ignore errors, because the directory usually does not exist.
        _ = std::fs::remove_dir_all(node_dir);
    }
}
