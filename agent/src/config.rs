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
    /// This node.
    pub node: NodeId,
    /// Its name: `pi-3b-plus-7f2a`.
    pub name: String,
    /// Identity of the bramble that the node is part of.
    pub bramble: String,
    /// Version of this program.
    pub version: String,
    /// The address of this node's node-to-node port.
    pub address: OwnAddress,
    /// The node's directory: it holds the files that replicas need while they run, the measured speed of the card, and
    /// from a planned stop to the next start the latest invocation totals.
    pub state_dir: PathBuf,
    /// The directory of the built-in functions' files.
    pub builtin_dir: PathBuf,
    /// The root of this machine's files: `/`; for tests and virtual Pis a small tree of the kernel's files.
    pub root: PathBuf,
    /// How replicas are run.
    pub engine: EngineConfig,
    /// The peers that this node rejected.
    pub rejected_peers: RejectedPeers,
    /// The board that a virtual Pi imitates; `None` on a real one.
    pub virtual_board: Option<VirtualBoard>,
}

impl AgentConfig {
    /// Returns whether this node has its own hardware. A virtual Pi has no SD card or power supply, and must not report
    /// the host's problems, unless it was given its own root directory.
    pub(crate) fn is_its_own_machine(&self) -> bool {
        self.virtual_board.is_none() || self.root != Path::new("/")
    }
}

/// How replicas are run.
#[derive(Clone, Debug)]
pub enum EngineConfig {
    /// As containers.
    Docker {
        /// Address of Docker: a path, `unix://…` or `tcp://…`; `None` means `DOCKER_HOST`, else the usual socket.
        place: Option<String>,
    },
    /// As child processes.
    Process {
        /// Program and first arguments that run [`crate::engine::process::sandbox::exec`]: `bramble sandbox`.
        sandbox: Vec<OsString>,
    },
    /// In memory only: for whole brambles inside a test.
    Fake(SharedFakeEngine),
}

/// The board that a virtual Pi imitates. Its architecture stays that of the machine it runs on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VirtualBoard {
    /// The board's display name.
    pub board: String,
    /// Its memory.
    pub memory: Memory,
    /// Its cores.
    pub cpu: Cpu,
    /// Its serial number.
    pub serial: Option<String>,
}
