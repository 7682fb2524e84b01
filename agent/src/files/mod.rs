//! Provides functions with files, which are fetched from the leader, held in memory and updated in place.
//!
//! ```text
//! new orders ──► follow ──► leader ──► <home>/env.openfaas-fn@5/…   the replicas of version 5 of `env` have it mounted
//!                   ▲
//!                   └── the start of a replica waits
//! ```
//!
//! Each version of a function has folders of its own, so a replica never sees the code or the secrets of another. Nothing
//! is written to the SD card. Like containers, the files outlive the agent, but they are lost on power-off.
//!
//! [`secrets`] and [`sources`] define the two kinds of files, `follow` schedules their updates, and `store` carries them
//! out. `masks` keeps secrets out of errors and logs. `packages` installs the wheels that source code needs, which are
//! stored on the card. `data` holds the data files beside the source code, and a [`RunFileSaver`] saves the files that a
//! console run writes.

mod data;
mod follow;
mod keeper;
pub(crate) mod masks;
pub(crate) mod packages;
pub mod secrets;
pub mod sources;
mod store;

use std::path::{Path, PathBuf};

use api::NodeId;
use gateway::Gateway;
use transport::Peer;

use crate::migrate::HOME_SUFFIX;
pub use data::CachedData;
pub(crate) use data::{FETCH_TIMEOUT, download};
pub(crate) use follow::{FunctionFiles, Needed};
pub use keeper::RunFileSaver;
pub(crate) use store::Store;

/// Returns the directory for this `kind` of files on `node`.
fn home_of(node: NodeId, kind: &str) -> PathBuf {
    in_memory(node).join(format!("{kind}{HOME_SUFFIX}"))
}

/// Returns the directory for the files of replicas on `node`. It is on an in-memory file system if one is available.
pub(crate) fn in_memory(node: NodeId) -> PathBuf {
    let in_memory = [Path::new("/run"), Path::new("/dev/shm")];
    let usable = |base: &&Path| rustix::fs::access(*base, rustix::fs::Access::WRITE_OK).is_ok();
    let base = in_memory.into_iter().find(usable);
    let base = base.map_or_else(std::env::temp_dir, Path::to_path_buf);
    base.join(format!("bramble-{node}"))
}

/// Returns the sandboxes' directory, which is a sibling of `home`. Sandboxes mirror the function files in `home`.
pub(crate) fn sandboxes_beside(home: &Path) -> PathBuf {
    home.with_file_name("sandboxes")
}

pub(crate) fn leader(gateway: &Gateway) -> Option<Peer> {
    let routes = gateway.routes();
    let id = routes.leader?;
    Some(Peer {
        id,
        address: *routes.nodes.get(&id)?,
    })
}
