//! Reads a file of a function or an app in the form that a node needs.

use std::{fs, io, path::Path};

use crate::os;

#[derive(Debug)]
pub(crate) struct ProjectFile {
    pub(crate) content: Vec<u8>,
    pub(crate) mode: u32,
}

impl ProjectFile {
    pub(crate) fn read(path: &Path) -> io::Result<Self> {
        let content = fs::read(path)?;
        Ok(match os::mode(&fs::metadata(path)?) {
            Some(mode) => Self { content, mode },
            None => Self::from_windows(path, content),
        })
    }

    /// Makes programs executable. Scripts also lose their carriage returns and byte order mark, which Linux would read
    /// as part of a command. Other files may be data, so they stay unchanged.
    fn from_windows(path: &Path, content: Vec<u8>) -> Self {
        let unmarked = content.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&content);
        if !archive::is_program(path, unmarked) {
            return Self { content, mode: 0o644 };
        }
        let script = str::from_utf8(unmarked).ok().filter(|text| !text.contains('\0'));
        let converted = script.map(|text| text.replace("\r\n", "\n").into_bytes());
        Self {
            content: converted.unwrap_or(content),
            mode: 0o755,
        }
    }

    pub(crate) fn is_executable(&self) -> bool {
        self.mode & 0o111 != 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_from_windows_become_runnable_and_data_is_unchanged() {
        for (name, content, expected, mode) in [
            ("start", "\u{feff}#!/bin/sh\r\nls\r\n", "#!/bin/sh\nls\n", 0o755),
            ("lib.sh", "a=1\r\n", "a=1\n", 0o755),
            ("installer.sh", "#!/bin/sh\n\0\r\n", "#!/bin/sh\n\0\r\n", 0o755),
            ("server", "\x7fELF\0\r\n", "\x7fELF\0\r\n", 0o755),
            ("list.csv", "\u{feff}a,b\r\n", "\u{feff}a,b\r\n", 0o644),
        ] {
            let file = ProjectFile::from_windows(Path::new(name), content.into());
            assert_eq!(file.content, expected.as_bytes(), "{name}");
            assert_eq!(file.mode, mode, "{name}");
        }
    }
}
