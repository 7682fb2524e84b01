//! Presents one partition of a larger file as a file of its own.

use std::{
    fs::File,
    io::{self, Read, Seek, SeekFrom, Write},
};

use crate::layout::Partition;

/// One partition of a larger file.
#[derive(Debug)]
pub struct Window<'a> {
    file: &'a File,
    part: Partition,
    position: u64,
}

impl<'a> Window<'a> {
    /// Creates a window onto `part` in `file`.
    pub fn new(file: &'a File, part: Partition) -> Self {
        Self {
            file,
            part,
            position: 0,
        }
    }

    fn clamp_length(&self, requested: usize) -> usize {
        let left = self.part.length.saturating_sub(self.position);
        usize::try_from(left).unwrap_or(usize::MAX).min(requested)
    }

    fn positioned_file(&self) -> io::Result<&'a File> {
        let mut file = self.file;
        file.seek(SeekFrom::Start(self.part.start + self.position))?;
        Ok(file)
    }
}

impl Read for Window<'_> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let length = self.clamp_length(bytes.len());
        let read = self.positioned_file()?.read(&mut bytes[..length])?;
        self.position += read as u64;
        Ok(read)
    }
}

impl Write for Window<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = self.clamp_length(bytes.len());
        let written = self.positioned_file()?.write(&bytes[..length])?;
        self.position += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Seek for Window<'_> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let at = match to {
            SeekFrom::Start(at) => Some(at),
            SeekFrom::Current(by) => self.position.checked_add_signed(by),
            SeekFrom::End(by) => self.part.length.checked_add_signed(by),
        };
        self.position = at.ok_or_else(|| io::Error::from(io::ErrorKind::InvalidInput))?;
        Ok(self.position)
    }
}
