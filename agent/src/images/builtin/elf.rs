//! Checks whether a file is a program that can run in an empty image.

use api::{Message, Platform, ToMessage, message};

/// Why a file does not run in an empty image.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub enum ElfError {
    /// Not a program, or a damaged one.
    NotElf,
    /// The program requires a dynamic loader.
    Dynamic(String),
    /// The program is built for an unsupported architecture.
    Machine(u16),
}

impl ToMessage for ElfError {
    fn message(&self) -> Message {
        match self {
            Self::NotElf => message!("engine.not-elf", "it is not an ELF executable"),
            Self::Dynamic(loader) => message!(
                "engine.needs-loader",
                "it needs the dynamic loader {loader}, which an empty image does not have",
                loader
            ),
            Self::Machine(machine) => message!(
                "engine.unknown-processor",
                "it is built for an unknown processor ({machine})",
                machine
            ),
        }
    }
}

const PT_LOAD: u64 = 1;
const PT_INTERP: u64 = 3;

/// Returns the platform of the static program in `bytes`.
///
/// # Errors
/// Fails if the file is not a program or is not statically linked.
pub(super) fn check_static(bytes: &[u8]) -> Result<Platform, ElfError> {
    let elf = Elf::open(bytes).ok_or(ElfError::NotElf)?;
    if let Some(loader) = elf.loader().ok_or(ElfError::NotElf)? {
        return Err(ElfError::Dynamic(loader));
    }
    match elf
        .read_uint(18, 2)
        .and_then(|machine| u16::try_from(machine).ok())
    {
        Some(3) => Ok(Platform::new("linux", "386", "")),
        Some(40) => Ok(Platform::new("linux", "arm", "v7")),
        Some(62) => Ok(Platform::new("linux", "amd64", "")),
        Some(183) => Ok(Platform::new("linux", "arm64", "")),
        Some(243) => Ok(Platform::new("linux", "riscv64", "")),
        Some(other) => Err(ElfError::Machine(other)),
        None => Err(ElfError::NotElf),
    }
}

/// Returns the largest page size that a program supports, if its first `bytes` reveal it.
pub(crate) fn page_bytes(bytes: &[u8]) -> Option<u32> {
    Elf::open(bytes)?.page_bytes()
}

/// A little-endian ELF file. All supported platforms are little-endian.
struct Elf<'a> {
    bytes: &'a [u8],
    is_64: bool,
}

impl<'a> Elf<'a> {
    fn open(bytes: &'a [u8]) -> Option<Self> {
        match bytes.get(..6)? {
            [0x7f, b'E', b'L', b'F', class @ (1 | 2), 1] => Some(Self {
                bytes,
                is_64: *class == 2,
            }),
            _ => None,
        }
    }

    fn read_uint(&self, offset: usize, size: usize) -> Option<u64> {
        let bytes = self.bytes.get(offset..offset.checked_add(size)?)?;
        Some(
            bytes
                .iter()
                .rev()
                .fold(0, |number, byte| number << 8 | u64::from(*byte)),
        )
    }

    fn read_usize(&self, offset: usize, size: usize) -> Option<usize> {
        usize::try_from(self.read_uint(offset, size)?).ok()
    }

    /// Returns the offset of each entry in the segment table, or `None` if the file is truncated.
    fn segments(&self) -> Option<Vec<usize>> {
        let (table, entry_size, entries, word) = if self.is_64 {
            (32, 54, 56, 8)
        } else {
            (28, 42, 44, 4)
        };
        let table = self.read_usize(table, word)?;
        let (entry_size, entries) = (self.read_usize(entry_size, 2)?, self.read_usize(entries, 2)?);
        (0..entries)
            .map(|entry| table.checked_add(entry.checked_mul(entry_size)?))
            .collect()
    }

    /// Returns the smallest alignment of the loaded segments, which is the largest supported page size.
    fn page_bytes(&self) -> Option<u32> {
        let mut smallest = None;
        for at in self.segments()? {
            if self.read_uint(at, 4)? != PT_LOAD {
                continue;
            }
            let (offset, word) = if self.is_64 { (48, 8) } else { (28, 4) };
            let alignment = u32::try_from(self.read_uint(at.checked_add(offset)?, word)?).ok()?;
            smallest = Some(smallest.map_or(alignment, |smallest: u32| smallest.min(alignment)));
        }
        smallest.filter(|smallest| smallest.is_power_of_two())
    }

    /// Returns the dynamic loader that the program requires, or `None` if the file is truncated.
    fn loader(&self) -> Option<Option<String>> {
        let word = if self.is_64 { 8 } else { 4 };
        for at in self.segments()? {
            if self.read_uint(at, 4)? != PT_INTERP {
                continue;
            }
            let (offset, length) = if self.is_64 { (8, 32) } else { (4, 16) };
            let start = self.read_usize(at.checked_add(offset)?, word)?;
            let end = start.checked_add(self.read_usize(at.checked_add(length)?, word)?)?;
            let text = String::from_utf8_lossy(self.bytes.get(start..end)?);
            return Some(Some(text.trim_end_matches('\0').to_owned()));
        }
        Some(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_programs_are_rejected_without_panicking() {
        assert_eq!(check_static(b"#!/bin/sh\n"), Err(ElfError::NotElf));
        let program = std::fs::read(std::env::current_exe().unwrap()).unwrap();
        for cut in 0..200 {
            assert!(check_static(&program[..cut]).is_err());
        }
    }

    #[test]
    fn dynamic_linking_error_includes_the_loader_path() {
        // The test binary itself is dynamically linked.
        let program = std::fs::read(std::env::current_exe().unwrap()).unwrap();
        match check_static(&program) {
            Err(ElfError::Dynamic(loader)) => assert!(loader.contains("ld-"), "{loader}"),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn supported_page_size_is_read_from_the_elf_file() {
        let program = std::fs::read(std::env::current_exe().unwrap()).unwrap();
        let pages = page_bytes(&program[..64 << 10]).unwrap();
        assert!(pages >= 4096 && pages.is_power_of_two(), "{pages}");
        assert_eq!(page_bytes(b"#!/bin/sh\n"), None);
        for cut in 0..200 {
            _ = page_bytes(&program[..cut]);
        }
    }
}
