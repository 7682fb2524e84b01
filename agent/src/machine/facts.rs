//! Collects the facts that this node reports about its board, system and engine.

use std::path::Path;

use api::{BoardDetails, Cpu, Devices, Memory, NodeFacts, nodes::facts::EngineKind};
use hardware::{Board, System, revision::Processor};

use crate::{
    config::{AgentConfig, EngineConfig},
    engine::{EngineFacts, platforms::platforms},
};

impl AgentConfig {
    /// Returns the facts about this node, without its engine's capabilities.
    pub fn facts(&self) -> NodeFacts {
        Machine::read(&self.root).facts(self, &EngineFacts::default())
    }
}

/// Properties that do not change while the program runs.
#[derive(Clone, Debug)]
pub(crate) struct Machine {
    board: Board,
    system: System,
}

impl Machine {
    /// Reads the machine's properties from the file system at `root`.
    pub(crate) fn read(root: &Path) -> Self {
        Self {
            board: hardware::board::read(root),
            system: System::read(root),
        }
    }

    /// Returns the facts about this node, including its engine's capabilities.
    pub(crate) fn facts(&self, config: &AgentConfig, engine_facts: &EngineFacts) -> NodeFacts {
        let simulated = config.virtual_board.as_ref();
        NodeFacts {
            name: config.name.clone(),
            board: simulated
                .map_or(&self.board.display_name, |simulated| &simulated.board)
                .clone(),
            address: config.address.current(),
            memory: simulated.map_or(Memory::from_bytes(self.system.memory_bytes), |simulated| {
                simulated.memory
            }),
            cpu: simulated.map_or(Cpu::from_cores(self.system.cores), |simulated| simulated.cpu),
            platforms: platforms(&self.board.platforms(&self.system), &engine_facts.platforms),
            os: self.system.os.clone(),
            page_bytes: self.system.page_bytes,
            engine: match config.engine {
                EngineConfig::Docker { .. } => EngineKind::Docker,
                EngineConfig::Process { .. } => EngineKind::Process,
                EngineConfig::Fake(_) => EngineKind::Fake,
            },
            version: config.version.clone(),
            serial: simulated
                .map_or(&self.board.serial, |simulated| &simulated.serial)
                .clone(),
            devices: devices(config),
            details: if config.has_own_hardware() {
                details(&self.board)
            } else {
                BoardDetails::default()
            },
            // The sync loop fills in `python`, and also `system`, which changes during an update.
            system: None,
            python: None,
        }
    }
}

fn details(board: &Board) -> BoardDetails {
    BoardDetails {
        revision: board.revision.map(|revision| format!("{:x}", revision.code)),
        version: board
            .revision
            .map(|revision| format!("{}.{}", revision.version.0, revision.version.1)),
        processor: board.processor.and_then(Processor::name).map(str::to_owned),
        memory_fitted: board.memory_mib.map(Memory::from_mib),
    }
}

/// Returns the devices that this node can offer to functions. They are not cached, because cameras and microcontrollers
/// can be plugged in at any time. Only containers get devices, and virtual Pis have none.
fn devices(config: &AgentConfig) -> Devices {
    match config.engine {
        EngineConfig::Docker { .. } if config.virtual_board.is_none() => {
            let kinds = hardware::devices::offered(&config.root);
            kinds.into_iter().filter_map(|kind| kind.parse().ok()).collect()
        }
        _ => Devices::default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::NodeId;

    #[test]
    fn devices_are_offered_only_to_containers() {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir(root.path().join("dev")).unwrap();
        for name in ["gpiochip0", "i2c-1"] {
            std::fs::write(root.path().join("dev").join(name), "").unwrap();
        }
        let config = AgentConfig {
            root: root.path().to_owned(),
            virtual_board: None,
            ..config()
        };
        assert_eq!(config.facts().devices.to_string(), "gpio, i2c");
        let simulated = AgentConfig {
            virtual_board: self::config().virtual_board,
            ..config.clone()
        };
        assert!(simulated.facts().devices.is_empty());
        let confine_command = Vec::new();
        let processes = AgentConfig {
            engine: EngineConfig::Process { confine_command },
            ..config
        };
        assert!(processes.facts().devices.is_empty());
    }

    #[test]
    fn hardware_device_kinds_match_the_api() {
        assert_eq!(hardware::devices::KINDS, api::Device::ALL.map(api::Device::name));
    }

    fn config() -> AgentConfig {
        AgentConfig {
            node: NodeId::from_number(1),
            name: "pi-3b-plus-0001".to_owned(),
            bramble: "test".to_owned(),
            version: "0".to_owned(),
            address: crate::OwnAddress::Fixed("127.0.0.1:7443".parse().unwrap()),
            state_dir: "/".into(),
            root: "/".into(),
            builtin_dir: "/".into(),
            engine: EngineConfig::Docker { address: None },
            rejected_peers: crate::RejectedPeers::default(),
            virtual_board: Some(crate::config::VirtualBoard {
                board: "Raspberry Pi 3 Model B Plus".to_owned(),
                memory: Memory::from_mib(906),
                cpu: Cpu::from_cores(4),
                serial: None,
            }),
        }
    }

    #[test]
    fn virtual_pi_simulates_its_board_but_not_its_architecture() {
        let config = config();
        let machine = Machine::read(Path::new("/"));
        let facts = machine.facts(&config, &EngineFacts::default());
        assert_eq!(
            (facts.board.as_str(), facts.memory),
            ("Raspberry Pi 3 Model B Plus", Memory::from_mib(906))
        );
        assert_eq!(facts.cpu, Cpu::from_cores(4));
        assert_eq!(
            facts.platforms[0].architecture(),
            match std::env::consts::ARCH {
                "x86_64" => "amd64",
                "aarch64" => "arm64",
                other => other,
            }
        );
        let real = machine.facts(
            &AgentConfig {
                virtual_board: None,
                ..config
            },
            &EngineFacts::default(),
        );
        assert!(real.memory > Memory::ZERO && real.page_bytes >= 4096);
    }
}
