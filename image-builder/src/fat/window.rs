//! Presents one partition of a larger file as a file of its own.

use std::{
    fs::File,
    io::{self, Read, Seek, SeekFrom, Write},
};

use crate::layout::Part;

/// One partition of a larger file.
#[derive(Debug)]
pub struct Window<'a> {
    file: &'a File,
    part: Part,
    at: u64,
}

impl<'a> Window<'a> {
    /// Creates a window onto `part` in `file`.
    pub fn new(file: &'a File, part: Part) -> Self {
        Self { file, part, at: 0 }
    }

    fn room(&self, wanted: usize) -> usize {
        let left = self.part.length.saturating_sub(self.at);
        usize::try_from(left).unwrap_or(usize::MAX).min(wanted)
    }

    fn place(&self) -> io::Result<&'a File> {
        let mut file = self.file;
        file.seek(SeekFrom::Start(self.part.start + self.at))?;
        Ok(file)
    }
}

impl Read for Window<'_> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let room = self.room(bytes.len());
        let read = self.place()?.read(&mut bytes[..room])?;
        self.at += read as u64;
        Ok(read)
    }
}

impl Write for Window<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let room = self.room(bytes.len());
        let written = self.place()?.write(&bytes[..room])?;
        self.at += written as u64;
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
            SeekFrom::Current(by) => self.at.checked_add_signed(by),
            SeekFrom::End(by) => self.part.length.checked_add_signed(by),
        };
        self.at = at.ok_or_else(|| io::Error::from(io::ErrorKind::InvalidInput))?;
        Ok(self.at)
    }
}
