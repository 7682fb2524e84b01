//! The load and memory of a virtual Pi, which shares its computer with the rest of a demo and must not report the
//! host's figures.

use std::{collections::BTreeMap, fs};

use api::{Cpu, Memory, NodeVitals, ReplicaId, leader::sync::ReplicaUsage};

use crate::config::VirtualBoard;

/// The host resources that a virtual Pi uses.
#[derive(Debug)]
pub(super) struct Share<'a> {
    pub(super) replicas: &'a BTreeMap<ReplicaId, ReplicaUsage>,
    /// The memory of the node's own process.
    pub(super) node_memory: Memory,
    /// The CPU cap for the replicas, if the demo sets one.
    pub(super) cap: Option<Cpu>,
}

impl Share<'_> {
    /// Replaces the host's figures with those of `board`.
    pub(super) fn apply(&self, board: &VirtualBoard, host: NodeVitals) -> NodeVitals {
        let (mut cpu, mut memory) = (Cpu::ZERO, self.node_memory);
        for replica in self.replicas.values() {
            cpu = cpu.saturating_add(replica.cpu);
            memory = memory.saturating_add(replica.memory);
        }
        // A Pi that reaches its cap is as busy as a board with all its cores in use.
        let busy = f64::from(cpu.millis()) / f64::from(self.cap.unwrap_or(board.cpu).millis().max(1));
        NodeVitals {
            load: busy.min(1.0) * f64::from(board.cpu.millis()) / 1000.0,
            memory_available: board.memory.saturating_sub(memory).min(host.memory_available),
            temperature_c: None,
            ..host
        }
    }
}

/// Returns the memory that only this process uses. The program's code is shared with the other nodes.
pub(super) fn node_memory() -> Memory {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"));
    let kib = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    Memory::from_bytes(kib.unwrap_or(0) * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the vitals of a 1 GB board with two replicas that each use `millis` of CPU and 100 MiB.
    fn vitals(millis: u32, cap: Option<Cpu>, host_mib: u32) -> NodeVitals {
        let board = VirtualBoard {
            board: "Raspberry Pi 3 Model B".to_owned(),
            memory: Memory::from_mib(1024),
            cpu: Cpu::from_cores(4),
            serial: None,
        };
        let usage = ReplicaUsage {
            cpu: Cpu::from_millis(millis),
            memory: Memory::from_mib(100),
            ..ReplicaUsage::default()
        };
        let share = Share {
            replicas: &[(ReplicaId(1), usage), (ReplicaId(2), usage)].into(),
            node_memory: Memory::from_mib(24),
            cap,
        };
        let host = NodeVitals {
            load: 17.0,
            memory_available: Memory::from_mib(host_mib),
            ..NodeVitals::default()
        };
        share.apply(&board, host)
    }

    #[test]
    fn virtual_pi_load_follows_the_cpu_usage_of_its_replicas() {
        let load = |millis, cap: Option<u32>| vitals(millis, cap.map(Cpu::from_millis), 8000).load;
        let loads = [
            load(0, None),
            load(250, None),
            load(125, Some(500)),
            load(300, Some(500)),
        ];
        assert_eq!(loads, [0.0, 0.5, 2.0, 4.0]);
    }

    #[test]
    fn available_memory_is_limited_by_both_board_and_host() {
        assert_eq!(vitals(0, None, 8000).memory_available, Memory::from_mib(800));
        assert_eq!(vitals(0, None, 300).memory_available, Memory::from_mib(300));
    }
}
