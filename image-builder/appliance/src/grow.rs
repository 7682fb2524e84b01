//! Computes a partition table whose last partition fills the card.

/// The partition table is rewritten only if the partition would grow by at least this many sectors (64 MiB).
const MIN_GROWTH_SECTORS: u32 = 64 * 2048;

/// The byte offset of the partition entries in the first sector.
const ENTRIES_OFFSET: usize = 446;
const ENTRY_BYTES: usize = 16;

/// The number of the data partition, which is the last of the four.
pub const PARTITION: usize = 4;

/// Returns the first sector with the data partition grown to fill a card of `sectors` sectors. Returns `None` if there
/// is too little room to grow, or if the partition table is not that of a Bramble image.
pub fn grow_table(first_sector: &[u8; 512], sectors: u64) -> Option<[u8; 512]> {
    if first_sector[510..] != [0x55, 0xaa] {
        return None;
    }
    let read_u32 = |offset: usize| Some(u32::from_le_bytes(*first_sector[offset..].first_chunk()?));
    let last = ENTRIES_OFFSET + (PARTITION - 1) * ENTRY_BYTES;
    let (start, length) = (read_u32(last + 8)?, read_u32(last + 12)?);
    // Do not grow the data partition if someone has moved another partition after it, because that one would be
    // overwritten.
    let mut others = (ENTRIES_OFFSET..last).step_by(ENTRY_BYTES);
    if others.any(|entry| read_u32(entry + 8) >= Some(start)) {
        return None;
    }
    // An MBR addresses at most 2 TiB. Round down to a whole MiB.
    let end = u32::try_from(sectors).unwrap_or(u32::MAX) / 2048 * 2048;
    let new_length = end.checked_sub(start)?;
    if new_length < length.saturating_add(MIN_GROWTH_SECTORS) {
        return None;
    }
    let mut table = *first_sector;
    table[last + 12..last + 16].copy_from_slice(&new_length.to_le_bytes());
    Some(table)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(start: u32, length: u32) -> [u8; 512] {
        let mut table = [0; 512];
        table[510..].copy_from_slice(&[0x55, 0xaa]);
        table[ENTRIES_OFFSET + 3 * ENTRY_BYTES + 8..][..4].copy_from_slice(&start.to_le_bytes());
        table[ENTRIES_OFFSET + 3 * ENTRY_BYTES + 12..][..4].copy_from_slice(&length.to_le_bytes());
        table
    }

    #[test]
    fn last_partition_grows_to_fill_the_card() {
        let grown_once = grow_table(&table(1_000_000, 200_000), 31_116_288).unwrap();
        assert_eq!(grown_once, table(1_000_000, 31_116_288 / 2048 * 2048 - 1_000_000));
        assert_eq!(grow_table(&grown_once, 31_116_288), None);
    }

    #[test]
    fn unrecognised_partition_tables_are_not_changed() {
        let mut rearranged = table(1_000_000, 200_000);
        rearranged[ENTRIES_OFFSET + 8..][..4].copy_from_slice(&2_000_000_u32.to_le_bytes());
        assert_eq!(grow_table(&rearranged, 31_116_288), None);
        assert_eq!(grow_table(&[0; 512], 31_116_288), None);
        assert_eq!(grow_table(&table(1_000_000, 200_000), 1_000), None);
    }

    #[test]
    fn the_partition_also_grows_on_cards_over_2_tib() {
        assert!(grow_table(&table(1_000_000, 200_000), u64::MAX).is_some());
    }
}
