//! The boards that the demo simulates: four from a real classroom bramble, followed by larger models.

use api::Memory;

/// A simulated board's name, memory and cores. The architecture is always the host's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Board {
    /// The short model name used in node names, such as `pi-3b`.
    pub(super) short: &'static str,
    /// The board's display name.
    pub(super) model: &'static str,
    /// The installed memory.
    pub(super) memory: Memory,
    /// The number of CPU cores.
    pub(super) cores: u16,
}

const fn board(short: &'static str, model: &'static str, memory_mib: u32) -> Board {
    Board {
        short,
        model,
        memory: Memory::from_mib(memory_mib),
        cores: 4,
    }
}

const PI_3B_PLUS: Board = board("pi-3b-plus", "Raspberry Pi 3 Model B Plus", 1024);
const PI_3B: Board = board("pi-3b", "Raspberry Pi 3 Model B", 1024);
const PI_2B: Board = board("pi-2b", "Raspberry Pi 2 Model B", 1024);

const fn pi_4b(memory_mib: u32) -> Board {
    board("pi-4b", "Raspberry Pi 4 Model B", memory_mib)
}

const fn pi_5(memory_mib: u32) -> Board {
    board("pi-5", "Raspberry Pi 5", memory_mib)
}

/// The boards of the first four nodes. Further nodes cycle through `LARGER`.
const CLASSROOM: [Board; 4] = [PI_3B_PLUS, PI_3B, PI_3B_PLUS, PI_2B];
const LARGER: [Board; 6] = [
    pi_4b(2048),
    pi_5(4096),
    pi_4b(4096),
    pi_5(8192),
    pi_4b(1024),
    pi_5(2048),
];

/// Returns the board for the virtual Pi at the zero-based `index`.
pub(super) fn for_index(index: usize) -> Board {
    match index.checked_sub(CLASSROOM.len()) {
        None => CLASSROOM[index],
        Some(offset) => LARGER[offset % LARGER.len()],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_four_nodes_use_the_1_gib_classroom_boards() {
        let names: Vec<_> = (0..4).map(|i| for_index(i).short).collect();
        assert_eq!(names, ["pi-3b-plus", "pi-3b", "pi-3b-plus", "pi-2b"]);
        assert!((0..4).all(|i| for_index(i).memory == Memory::from_mib(1024)));
    }

    #[test]
    fn further_nodes_cycle_through_the_larger_boards() {
        assert_eq!(for_index(4).short, "pi-4b");
        assert_eq!(for_index(5).short, "pi-5");
        assert_eq!(for_index(4 + 6), for_index(4));
    }
}
