//! Node capacity and the resource requests of replicas. Scheduling uses *requested* memory and CPU, not the amounts
//! that happen to be free.

use api::{Cpu, FunctionSpec, Memory, NodeFacts, nodes::facts::memory_for_replicas};

/// Memory and CPU together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Amounts {
    /// Memory.
    pub memory: Memory,
    /// CPU.
    pub cpu: Cpu,
}

impl Amounts {
    /// Returns the sum.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            memory: self.memory.saturating_add(other.memory),
            cpu: self.cpu.saturating_add(other.cpu),
        }
    }

    /// Returns the difference, saturating at zero.
    #[must_use]
    pub fn minus(self, other: Self) -> Self {
        Self {
            memory: self.memory.saturating_sub(other.memory),
            cpu: self.cpu.saturating_sub(other.cpu),
        }
    }

    /// Whether both amounts fit in `room`.
    pub fn fits(self, room: Self) -> bool {
        self.memory <= room.memory && self.cpu <= room.cpu
    }
}

/// CPU reserved for the system: agent, gateway and engine take about a tenth of one core under load.
const CPU_RESERVE: Cpu = Cpu::from_millis(100);

/// Returns the total memory and CPU available to replicas on a node with these facts.
pub fn for_replicas(facts: &NodeFacts) -> Amounts {
    Amounts {
        memory: memory_for_replicas(facts.memory),
        cpu: facts.cpu.saturating_sub(CPU_RESERVE),
    }
}

/// Returns the memory and CPU that one replica of `spec` requests.
pub fn request(spec: &FunctionSpec) -> Amounts {
    Amounts {
        memory: spec.memory_request(),
        cpu: spec.cpu_request(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::facts;

    fn memory_for_replicas(mib: u32) -> Memory {
        for_replicas(&facts(1, mib)).memory
    }

    #[test]
    fn memory_is_reserved_for_the_system_on_every_board_size() {
        assert_eq!(memory_for_replicas(429), Memory::from_mib(279));
        assert_eq!(memory_for_replicas(924), Memory::from_mib(724));
        assert_eq!(memory_for_replicas(1850), Memory::from_mib(1594));
        assert_eq!(memory_for_replicas(8000), Memory::from_mib(7200));
    }

    #[test]
    fn eleven_default_sized_functions_fit_on_a_1_gb_board() {
        let each = Memory::from_mib(64).bytes();
        assert_eq!(memory_for_replicas(924).bytes() / each, 11);
    }

    #[test]
    fn board_with_less_memory_than_the_system_reserve_has_no_capacity() {
        assert_eq!(memory_for_replicas(100), Memory::ZERO);
    }
}
