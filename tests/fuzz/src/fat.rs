//! Fuzzes the FAT32 code by damaging a partition as the input directs. Reading the partition must give errors or
//! consistent results. A written file must be readable, and writing or removing one file must leave the others
//! unchanged.
//!
//! The first input byte selects the operation. Each following group of five bytes changes one value in a used sector:
//! an entry of the cluster table, the first cluster of a file, or any byte.

use std::{fs::File, io::Write as _, os::unix::fs::FileExt as _, sync::LazyLock};

use fatfs::{FatType, FileSystem, FormatVolumeOptions, FsOptions, format_volume};
use image_builder::{
    fat::{Fat, Window},
    layout::Partition,
};
use rustix::fs::{MemfdFlags, memfd_create};

use crate::input::Choices;

const SECTOR: usize = 512;

/// About the smallest partition that counts as FAT32.
const PART: Partition = Partition {
    kind: 0x0c,
    start: 0,
    length: 33 << 20,
};

const SETTINGS: &str = "bramble.toml";
const OTHERS: [&str; 2] = ["config.txt", "A rather long name.txt"];

fn empty_card() -> File {
    let card = File::from(memfd_create("card", MemfdFlags::CLOEXEC).unwrap());
    card.set_len(PART.length).unwrap();
    card
}

/// The offset and content of each non-zero sector in an intact partition.
static SECTORS: LazyLock<Vec<(u64, [u8; SECTOR])>> = LazyLock::new(|| {
    let card = empty_card();
    let options = FormatVolumeOptions::new()
        .fat_type(FatType::Fat32)
        .bytes_per_cluster(512);
    format_volume(Window::new(&card, PART), options).unwrap();
    let system = FileSystem::new(Window::new(&card, PART), FsOptions::new()).unwrap();
    system.root_dir().create_dir("overlays").unwrap();
    for (byte, name) in (1..).zip([SETTINGS, OTHERS[0], OTHERS[1], "overlays/a.dtbo"]) {
        let mut file = system.root_dir().create_file(name).unwrap();
        file.write_all(&[byte; 600]).unwrap();
    }
    system.unmount().unwrap();
    assert_eq!(Fat::open(&card, PART).unwrap().read(SETTINGS).unwrap(), [1; 600]);
    let sectors = (0..1 << 20).step_by(SECTOR).map(|offset| {
        let mut sector = [0; SECTOR];
        card.read_exact_at(&mut sector, offset).unwrap();
        (offset, sector)
    });
    sectors.filter(|(_, sector)| *sector != [0; SECTOR]).collect()
});

pub(crate) fn run(input: &[u8]) {
    let (mut choices, mut sectors) = (Choices(input), SECTORS.clone());
    let operation = choices.below(4);
    if operation == 0 {
        // This operation only reads, so shrink the file system to 1,200 sectors for speed.
        sectors[0].1[32..36].copy_from_slice(&1200_u32.to_le_bytes());
    }
    while !choices.is_empty() {
        let (sector, offset, byte) = (
            choices.below(sectors.len()),
            choices.below(SECTOR),
            choices.byte(),
        );
        let sector = &mut sectors[sector].1;
        // Use a low cluster number, because a fully random number would rarely point to a cluster that is in use.
        let cluster = u32::from(byte % 16).to_le_bytes();
        match choices.below(4) {
            0 => sector[offset % 16 * 4..][..4].copy_from_slice(&cluster),
            1 => sector[offset % 16 * 32 + 26] = cluster[0],
            // Target the boot sector's fields and a folder's first entries.
            2 => sector[offset % 64] = byte,
            _ => sector[offset] = byte,
        }
    }
    let card = empty_card();
    for (offset, sector) in &sectors {
        card.write_all_at(sector, *offset).unwrap();
    }
    let Ok(fat) = Fat::open(&card, PART) else {
        return;
    };
    if operation == 0 {
        return read(&fat);
    }

    let before = OTHERS.map(|name| fat.read(name).ok());
    match operation {
        1 => _ = fat.remove(SETTINGS),
        2 => _ = fat.finish_interrupted_write(SETTINGS),
        _ => {
            if fat.write(SETTINGS, &[b'#'; 1100]).is_ok() {
                assert_eq!(fat.read(SETTINGS).unwrap(), [b'#'; 1100]);
            }
        }
    }
    for (name, before) in OTHERS.into_iter().zip(before) {
        assert!(
            before.is_none() || fat.read(name).ok() == before,
            "{name} has changed"
        );
    }
    assert_eq!(card.metadata().unwrap().len(), PART.length);
}

fn read(fat: &Fat<'_>) {
    let free = fat.free_ranges().unwrap();
    assert!(free.windows(2).all(|pair| pair[0].end < pair[1].start));
    assert!(free.iter().all(|range| range.end <= PART.length));
    let sum: u64 = free.iter().map(|range| range.end - range.start).sum();
    assert_eq!(sum, fat.free().unwrap());
    let files = fat.files().unwrap_or_default();
    for (name, _) in &files {
        if let Ok(content) = fat.read(name) {
            let is_listed = |(other, size): &(String, u64)| {
                other.eq_ignore_ascii_case(name) && *size == content.len() as u64
            };
            assert!(files.iter().any(is_listed), "the size of {name}");
        }
    }
}
