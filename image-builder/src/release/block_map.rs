//! Generates a block map, which lets bmaptool skip the half of an image that is free space.
//!
//! Skipped blocks keep the card's old contents, so a block is skipped only if its file system marks it as free or it
//! lies between partitions. All other blocks are written even if they contain only zeros, because they may belong to a
//! journal or an empty table.

use std::{
    fs::File,
    io::{self, Read},
    iter,
    ops::Range,
    path::Path,
};

use anyhow::Result;
use api::text::hex;
use ring::digest::{self, SHA256};

use crate::{
    ext4,
    inspect::Image,
    layout::{MIB, Partition},
    squashfs,
};

/// The map's block size in bytes.
const BLOCK: u64 = 4096;

/// Returns an image's block map as XML.
///
/// # Errors
/// If the image cannot be read.
pub fn block_map(path: &Path) -> Result<String> {
    let mut file = File::open(path)?;
    let size = file.metadata()?.len();
    Ok(map(&mut file, size, &unused_ranges(path)?)?)
}

/// Returns the sorted byte ranges that need not be written to a card.
fn unused_ranges(path: &Path) -> Result<Vec<Range<u64>>> {
    let image = Image::open(path, false)?;
    let mut ranges = gaps(&image.parts);
    for (index, part) in image.parts.iter().enumerate() {
        let free = match index {
            0 => image.fat()?.free_ranges()?,
            // Write the first MiB even of an empty system partition, so that old data on the card is not mistaken for a
            // system.
            1 | 2 => iter::once(squashfs::size(&image.file, *part).unwrap_or(0) + MIB..part.length).collect(),
            _ => ext4::free_ranges(path, *part)?,
        };
        ranges.extend(
            free.into_iter()
                .map(|range| part.start + range.start..part.start + range.end)
                .filter(|range| range.end <= part.end()),
        );
    }
    ranges.sort_by_key(|range| range.start);
    Ok(ranges)
}

/// Returns the gaps between partitions. Excludes the first MiB, so that old partition tables are overwritten.
fn gaps(parts: &[Partition]) -> Vec<Range<u64>> {
    let mut parts = parts.to_vec();
    parts.sort_by_key(|part| part.start);
    let ends = [MIB].into_iter().chain(parts.iter().map(|part| part.end()));
    ends.zip(parts.iter().map(|part| part.start))
        .map(|(end, start)| end..start)
        .filter(|gap| !gap.is_empty())
        .collect()
}

/// Renders the map for `size` bytes, omitting blocks that lie entirely within `unused`.
fn map(image: &mut impl Read, size: u64, unused: &[Range<u64>]) -> io::Result<String> {
    let count = size.div_ceil(BLOCK);
    let mut needed = vec![true; usize::try_from(count).map_err(io::Error::other)?];
    for range in unused {
        for block in range.start.div_ceil(BLOCK)..range.end / BLOCK {
            if let Some(needed) = usize::try_from(block).ok().and_then(|at| needed.get_mut(at)) {
                *needed = false;
            }
        }
    }
    let mut ranges = String::new();
    let mut at = 0;
    let mut block = Vec::new();
    for run in needed.chunk_by(|one, next| one == next) {
        let mut hash = digest::Context::new(&SHA256);
        for _ in run {
            block.clear();
            image.take(BLOCK).read_to_end(&mut block)?;
            if run[0] {
                hash.update(&block);
            }
        }
        let (first, last) = (at, at + run.len() as u64 - 1);
        at = last + 1;
        if run[0] {
            let sum = hex(hash.finish().as_ref());
            let span = if first == last {
                first.to_string()
            } else {
                format!("{first}-{last}")
            };
            ranges += &format!("    <Range chksum=\"{sum}\"> {span} </Range>\n");
        }
    }
    let mapped = needed.iter().filter(|needed| **needed).count();
    let text = |sum: &str| {
        format!(
            "<?xml version=\"1.0\" ?>\n<bmap version=\"2.0\">\n  <ImageSize> {size} </ImageSize>\n  <BlockSize> {BLOCK} </BlockSize>\n  <BlocksCount> {count} </BlocksCount>\n  <MappedBlocksCount> {mapped} </MappedBlocksCount>\n  <ChecksumType> sha256 </ChecksumType>\n  <BmapFileChecksum> {sum} </BmapFileChecksum>\n  <BlockMap>\n{ranges}  </BlockMap>\n</bmap>\n",
        )
    };
    // The map's own checksum is computed with zeros in its place.
    let own = hex(digest::digest(&SHA256, text(&"0".repeat(64)).as_bytes()).as_ref());
    Ok(text(&own))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout;

    #[test]
    fn block_map_omits_free_blocks_but_keeps_zero_filled_ones() {
        let image = vec![0; 6 * 4096];
        let unused = [0..4096, 3 * 4096 - 1..4 * 4096 + 1];
        let map = map(&mut image.as_slice(), 6 * 4096, &unused).unwrap();
        assert!(
            map.contains("> 1-2 </Range>") && map.contains("> 4-5 </Range>"),
            "{map}"
        );
        assert!(map.contains("<MappedBlocksCount> 4 <"));
    }

    #[test]
    fn block_map_never_skips_the_first_mebibyte() {
        let [fat, mut root, var, _] = layout::plan(2 * MIB, MIB);
        root.length = MIB;
        assert_eq!(gaps(&[fat, root, var]), [MIB..fat.start, root.end()..var.start]);
    }
}
