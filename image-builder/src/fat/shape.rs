//! Decodes a FAT32 file system's geometry from its first sector, and its cluster chains from its allocation table. Does
//! no I/O.
//!
//! Cards often come back from schools damaged, so invalid data must never cause a panic or an endless loop.

use std::{io, ops::Range};

/// The layout of a FAT32 file system. All offsets are in bytes from its start, and lie within it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Geometry {
    /// The offset of the first allocation table.
    pub table_offset: u64,
    /// Whether the first allocation table is the active one. This matters because Linux always reads the first table,
    /// but fatfs writes to whichever table the boot sector marks as active.
    pub is_table_active: bool,
    /// The offset of the FSInfo sector, which holds the free cluster count.
    pub fs_info_offset: u64,
    /// The offset of the first cluster, which is number 2.
    data_offset: u64,
    /// Size of a cluster in bytes.
    pub cluster_bytes: u64,
    /// The number of clusters.
    clusters: u32,
    /// The root folder's first cluster.
    pub root: u32,
}

/// The number of the first cluster.
const FIRST: u32 = 2;
/// Table entries at or above this value end a chain.
const END: u32 = 0x0fff_fff8;

impl Geometry {
    /// Parses the first sector of a file system of `length` bytes.
    ///
    /// # Errors
    /// If the sector is not FAT32 or has impossible values.
    pub(super) fn read(sector: &[u8; 512], length: u64) -> io::Result<Self> {
        let short = |at: usize| u64::from(u16::from_le_bytes([sector[at], sector[at + 1]]));
        let long = |at: usize| short(at) | short(at + 2) << 16;
        let invalid = |reason: &str| {
            Err(damaged(&format!(
                "its first sector is not valid for FAT32: {reason}"
            )))
        };
        let (sector_bytes, cluster_sectors) = (short(11), u64::from(sector[13]));
        if sector[510..] != [0x55, 0xaa] {
            return invalid("its signature is missing");
        }
        if ![512, 1024, 2048, 4096].contains(&sector_bytes) || !cluster_sectors.is_power_of_two() {
            return invalid("the sector or cluster size is invalid");
        }
        let (reserved, tables, table_sectors) = (short(14), u64::from(sector[16]), long(36));
        if reserved == 0 || tables == 0 || table_sectors == 0 || short(17) != 0 || short(22) != 0 {
            return invalid("it has no allocation table");
        }
        let (total_sectors, data_start) = (long(32), reserved + tables * table_sectors);
        if total_sectors * sector_bytes > length || total_sectors <= data_start {
            return invalid("it is larger than its partition");
        }
        let clusters =
            ((total_sectors - data_start) / cluster_sectors).min(table_sectors * sector_bytes / 4 - 2);
        let shape = Self {
            table_offset: reserved * sector_bytes,
            is_table_active: sector[40] & 0x80 == 0 || sector[40] & 0x0f == 0,
            fs_info_offset: short(48) * sector_bytes,
            data_offset: data_start * sector_bytes,
            cluster_bytes: cluster_sectors * sector_bytes,
            clusters: u32::try_from(clusters).unwrap_or(u32::MAX).min(END - FIRST - 8),
            root: u32::from_le_bytes([sector[44], sector[45], sector[46], sector[47]]),
        };
        if short(48) >= reserved || !shape.is_cluster(shape.root) {
            return invalid("it has no root folder");
        }
        Ok(shape)
    }

    /// Returns the size of an allocation table in bytes.
    pub(super) fn table_bytes(&self) -> usize {
        (self.clusters as usize + FIRST as usize) * 4
    }

    /// Returns a cluster's byte offset.
    pub(super) fn cluster_offset(&self, cluster: u32) -> u64 {
        self.data_offset + u64::from(cluster.saturating_sub(FIRST)) * self.cluster_bytes
    }

    fn is_cluster(&self, number: u32) -> bool {
        (FIRST..self.clusters.saturating_add(FIRST)).contains(&number)
    }
}

/// The allocation table, which maps each cluster to the next in its chain.
#[derive(Clone, Debug)]
pub(super) struct Table {
    shape: Geometry,
    next: Vec<u32>,
}

impl Table {
    /// Reads the table from its bytes.
    pub(super) fn read(shape: Geometry, bytes: &[u8]) -> Self {
        let next = bytes
            .as_chunks::<4>()
            .0
            .iter()
            // The four upper bits are unused.
            .map(|entry| u32::from_le_bytes(*entry) & 0x0fff_ffff)
            .collect();
        Self { shape, next }
    }

    /// Returns the chain of clusters that starts at `first`.
    ///
    /// # Errors
    /// If the chain contains an invalid cluster or a loop.
    pub(super) fn chain(&self, first: u32) -> io::Result<Vec<u32>> {
        let (mut chain, mut cluster) = (Vec::new(), first);
        while cluster < END {
            if !self.shape.is_cluster(cluster) {
                return Err(damaged(
                    "a file or folder refers to a cluster that does not exist",
                ));
            }
            if chain.len() >= self.next.len() {
                return Err(damaged("the clusters of a file or folder form a loop"));
            }
            chain.push(cluster);
            cluster = self.next.get(cluster as usize).copied().unwrap_or(0);
        }
        Ok(chain)
    }

    /// Returns the target of every link in the table, including duplicates.
    pub(super) fn links(&self) -> impl Iterator<Item = u32> {
        self.clusters().map(|(_, next)| next).filter(|next| *next != 0)
    }

    /// Returns the number of free clusters.
    pub(super) fn free(&self) -> u32 {
        let free = self.clusters().filter(|(_, next)| *next == 0).count();
        u32::try_from(free).unwrap_or(u32::MAX)
    }

    /// Returns the byte ranges that belong to no file.
    pub(super) fn free_ranges(&self) -> Vec<Range<u64>> {
        let mut ranges: Vec<Range<u64>> = Vec::new();
        for (cluster, _) in self.clusters().filter(|(_, next)| *next == 0) {
            let start = self.shape.cluster_offset(cluster);
            let end = start + self.shape.cluster_bytes;
            match ranges.last_mut() {
                Some(last) if last.end == start => last.end = end,
                _ => ranges.push(start..end),
            }
        }
        ranges
    }

    fn clusters(&self) -> impl Iterator<Item = (u32, u32)> {
        (0..).zip(self.next.iter().copied()).skip(FIRST as usize)
    }
}

/// The error for a damaged file system.
pub(super) fn damaged(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("it is damaged: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a boot sector for a one-sector table followed by 16 clusters of 512 bytes.
    fn sector() -> [u8; 512] {
        let mut sector = [0; 512];
        for (at, value) in [
            (11, 512),
            (13, 1),
            (14, 2),
            (16, 1),
            (32, 19),
            (36, 1),
            (44, 2),
            (48, 1),
        ] {
            sector[at..at + 2].copy_from_slice(&u16::to_le_bytes(value));
        }
        sector[510..].copy_from_slice(&[0x55, 0xaa]);
        sector
    }

    fn table(entries: &[u32]) -> Table {
        let shape = Geometry::read(&sector(), 19 * 512).unwrap();
        let mut bytes: Vec<u8> = entries.iter().flat_map(|entry| entry.to_le_bytes()).collect();
        bytes.resize(shape.table_bytes(), 0);
        Table::read(shape, &bytes)
    }

    #[test]
    fn table_yields_cluster_chains_and_free_ranges() {
        let table = table(&[0, 0, 4, 0, END]);
        assert_eq!(table.chain(2).unwrap(), [2, 4]);
        assert_eq!(table.free(), 14);
        assert_eq!(table.free_ranges(), [4 * 512..5 * 512, 6 * 512..19 * 512]);
    }

    #[test]
    fn looping_and_out_of_range_chains_are_rejected() {
        let table = table(&[0, 0, 3, 2, 18, 0x0fff_fff7]);
        for (first, expected) in [
            (2, "loop"),
            (4, "does not exist"),
            (5, "does not exist"),
            (0, "does not exist"),
        ] {
            let error = table.chain(first).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn corrupt_boot_sector_does_not_panic() {
        let good = sector();
        Geometry::read(&good, 19 * 512).unwrap();
        Geometry::read(&good, 18 * 512).unwrap_err();
        for at in 0..512 {
            for value in [0, 1, 0x7f, 0x80, 0xff] {
                let mut sector = good;
                sector[at] = value;
                _ = Geometry::read(&sector, 19 * 512);
                sector[11..].fill(value);
                _ = Geometry::read(&sector, u64::MAX);
            }
        }
    }
}
