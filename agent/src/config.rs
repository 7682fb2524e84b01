//! The configuration of an agent.

use std::{
    ffi::OsString,
    path::{Path, PathBuf},
};

use api::{Cpu, Memory, NodeId};

use crate::{
    discovery::{interfaces::OwnAddress, rejected_peers::RejectedPeers},
    engine::fake::SharedFakeEngine,
};

/// The configuration of an agent.
#[derive(Clone, Debug)]
pub struct AgentConfig {
    /// This node's id.
    pub node: NodeId,
    /// This node's name, such as `pi-3b-plus-7f2a`.
    pub name: String,
    /// The id of the bramble that the node belongs to.
    pub bramble: String,
    /// Version of this program.
    pub version: String,
    /// The address of this node's node-to-node port.
    pub address: OwnAddress,
    /// The node's state directory. It holds the files that running replicas need and the measured speed of the card.
    /// After a graceful stop, it also holds the invocation totals until the next start.
    pub state_dir: PathBuf,
    /// The directory that contains the built-in functions.
    pub builtin_dir: PathBuf,
    /// The root of this machine's file system: `/`, or a small imitation of the kernel's files for tests and virtual
    /// Pis.
    pub root: PathBuf,
    /// How replicas are run.
    pub engine: EngineConfig,
    /// The peers that this node rejected.
    pub rejected_peers: RejectedPeers,
    /// The board that a virtual Pi simulates, or `None` on a real Pi.
    pub virtual_board: Option<VirtualBoard>,
}

impl AgentConfig {
    /// Returns whether this node has its own hardware. A virtual Pi has no SD card or power supply, and must not report
    /// the host's problems. A virtual Pi with its own root directory counts as having hardware.
    pub(crate) fn has_own_hardware(&self) -> bool {
        self.virtual_board.is_none() || self.root != Path::new("/")
    }
}

/// How replicas are run.
#[derive(Clone, Debug)]
pub enum EngineConfig {
    /// Replicas run as Docker containers.
    Docker {
        /// Docker's address: a path, `unix://…` or `tcp://…`. Defaults to `DOCKER_HOST`, and then to the standard
        /// socket.
        address: Option<String>,
    },
    /// Replicas run as child processes.
    Process {
        /// The command prefix that runs [`crate::engine::process::confine::exec`], normally `bramble sandbox`.
        confine_command: Vec<OsString>,
    },
    /// Replicas are simulated in memory, for tests that run whole brambles.
    Fake(SharedFakeEngine),
}

/// The board that a virtual Pi imitates. The architecture is always the host's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VirtualBoard {
    /// The board's display name.
    pub board: String,
    /// The installed memory.
    pub memory: Memory,
    /// The CPU capacity.
    pub cpu: Cpu,
    /// The board's serial number.
    pub serial: Option<String>,
}
