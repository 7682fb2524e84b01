//! Plans a card's partitions, and encodes and decodes the partition table. Does no I/O.
//!
//! | Partition | File system | Mounted at | Writes |
//! | --- | --- | --- | --- |
//! | 1, 256 MiB | FAT | `/boot/firmware` | settings by users; the status and system updates by the Pi |
//! | 2 and 3, the system slots | SquashFS | `/` (the active slot) | system updates, to the inactive slot |
//! | 4, to the end of the card | ext4 | `/var` | the node's state and Docker's images |

/// The size of a sector in bytes.
pub const SECTOR: u64 = 512;
/// Partitions begin and end at multiples of this.
pub const MIB: u64 = 1024 * 1024;
/// Where the first partition starts.
pub const START: u64 = 4 * MIB;
/// The size of the boot partition.
pub const FAT_BYTES: u64 = 256 * MIB;
/// The default size of each system partition (slot), in MiB. This size leaves 2 GB free on a 4 GB card.
pub const SLOT_MIB: u32 = 640;
/// The disk id of every image. Its partitions' ids end in -01 to -04.
pub const LABEL_ID: u32 = 0x5049_434c;

/// A partition of an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Partition {
    /// The partition type, which is 0x0c for FAT32 and 0x83 for Linux.
    pub kind: u8,
    /// The offset in bytes.
    pub start: u64,
    /// The size in bytes.
    pub length: u64,
}

impl Partition {
    /// Returns the offset just past the partition's last byte.
    pub fn end(self) -> u64 {
        self.start + self.length
    }
}

/// Plans a card's four partitions. `slot` is the size of each system partition and `var` is the size of `/var`, both in
/// bytes.
pub fn plan(slot: u64, var: u64) -> [Partition; 4] {
    let mut next = START;
    [(0x0c, FAT_BYTES), (0x83, slot), (0x83, slot), (0x83, var)].map(|(kind, length)| {
        let part = Partition {
            kind,
            start: next,
            length: length.next_multiple_of(MIB),
        };
        next = part.end();
        part
    })
}

/// Encodes these partitions as a master boot record.
pub fn table(parts: &[Partition]) -> [u8; 512] {
    let mut sector = [0; 512];
    sector[440..444].copy_from_slice(&LABEL_ID.to_le_bytes());
    for (part, entry) in parts.iter().zip(sector[446..510].as_chunks_mut::<16>().0) {
        let sectors = |bytes: u64| u32::try_from(bytes / SECTOR).expect("images are smaller than 2 TiB");
        if part.kind == 0x0c {
            entry[0] = 0x80;
        }
        // These CHS values mean that the LBA fields apply instead.
        entry[1..4].copy_from_slice(&[0xfe, 0xff, 0xff]);
        entry[4] = part.kind;
        entry[5..8].copy_from_slice(&[0xfe, 0xff, 0xff]);
        entry[8..12].copy_from_slice(&sectors(part.start).to_le_bytes());
        entry[12..16].copy_from_slice(&sectors(part.length).to_le_bytes());
    }
    sector[510..].copy_from_slice(&[0x55, 0xaa]);
    sector
}

/// Returns the PARTUUID of partition `number`, counted from 1, in the master boot record `sector`.
pub fn partuuid(sector: &[u8; 512], number: usize) -> String {
    let label = u32::from_le_bytes([sector[440], sector[441], sector[442], sector[443]]);
    format!("{label:08x}-{number:02}")
}

/// Parses a master boot record. Returns no partitions if its signature is missing.
pub fn read(sector: &[u8; 512]) -> Vec<Partition> {
    if sector[510..] != [0x55, 0xaa] {
        return Vec::new();
    }
    let number = |bytes: &[u8]| u64::from(u32::from_le_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]));
    sector[446..510]
        .as_chunks::<16>()
        .0
        .iter()
        .filter(|entry| entry[4] != 0)
        .map(|entry| Partition {
            kind: entry[4],
            start: number(&entry[8..12]) * SECTOR,
            length: number(&entry[12..16]) * SECTOR,
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_table_round_trips() {
        let parts = plan(500 * MIB + 1, 90 * MIB);
        assert_eq!(read(&table(&parts)), parts);
        assert_eq!(parts[1].length, 501 * MIB);
        assert_eq!(partuuid(&table(&parts), 2), "5049434c-02");
        assert_eq!(read(&[0; 512]), []);
    }

    #[test]
    fn no_two_partitions_overlap() {
        let parts = plan(MIB + 1, MIB);
        assert!(parts.windows(2).all(|pair| pair[0].end() <= pair[1].start));
    }
}
