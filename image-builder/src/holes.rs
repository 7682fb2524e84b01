//! Copies files sparsely, because half of an image is zeros.

use std::{
    fs::File,
    io::{self, Read, Seek, SeekFrom, Write},
};

/// A block of zeros. Input blocks that match it are not written, which leaves holes in the file.
static ZEROS: [u8; 1 << 16] = [0; _];

/// Copies all of `from` to the empty file `to`.
///
/// # Errors
/// When reading or writing fails.
pub fn copy(from: &mut impl Read, to: &mut File) -> io::Result<()> {
    let mut block = Vec::new();
    let mut length = 0;
    loop {
        block.clear();
        let read = from.take(ZEROS.len() as u64).read_to_end(&mut block)?;
        if read == 0 {
            return to.set_len(length);
        }
        if block != ZEROS[..read] {
            to.seek(SeekFrom::Start(length))?;
            to.write_all(&block)?;
        }
        length += read as u64;
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn copy_is_identical_and_sparse() {
        let mut bytes = vec![0; 3 << 20];
        bytes[1 << 20] = 7;
        let mut file = tempfile::tempfile().unwrap();
        copy(&mut bytes.as_slice(), &mut file).unwrap();
        assert!(file.metadata().unwrap().blocks() * 512 < 1 << 20);
        file.rewind().unwrap();
        let mut actual = Vec::new();
        file.read_to_end(&mut actual).unwrap();
        assert_eq!(actual, bytes);
    }
}
