//! Finds the host's POSIX shell and the files that it needs, for shell functions. On Debian these are `dash`, the C
//! library and the loader, 2 MB in total.

use std::{fs, io, path::Path, process::Command};

use api::text::hex;
use sha2::{Digest, Sha256};

use super::{
    elf::{ElfError, check_static},
    program::{Need, Program},
};

/// The shell's path on the host and inside replicas, where it replaces the built-in shell.
const SHELL: &str = "/bin/sh";

/// Finds the shell, and asks the dynamic loader which libraries the shell needs. Blocks for a few milliseconds.
pub(super) fn find() -> Program {
    find_at(Path::new(SHELL)).unwrap_or_else(|_| Program::new(Need::Sh))
}

fn find_at(path: &Path) -> io::Result<Program> {
    let mut program = Program::new(Need::Sh);
    match check_static(&fs::read(path)?) {
        Ok(_) => {}
        Err(ElfError::Dynamic(loader)) => {
            let output = Command::new(loader)
                .arg("--list")
                .arg(path)
                .env_clear()
                .output()?;
            for library in libraries(&String::from_utf8_lossy(&output.stdout)) {
                program.add(library)?;
            }
        }
        Err(other) => return Err(io::Error::other(other)),
    }
    // Uses this exact path, even if it is a link.
    program.files.insert(path.to_owned());
    let mut hash = Sha256::new();
    for file in &program.files {
        hash.update(fs::read(file)?);
    }
    program.version = hex(&hash.finalize());
    Ok(program)
}

/// Extracts the paths from the loader's output. Each line is either `libc.so.6 => /lib/libc.so.6 (0x7f1c5e000000)` or a
/// bare path.
pub(super) fn libraries(list: &str) -> impl Iterator<Item = &Path> {
    let paths = list.lines().filter_map(|line| {
        let (library, _address) = line.split_once(" (0x")?;
        Some(Path::new(library.split_whitespace().last()?))
    });
    // The kernel's vDSO has a name but no path.
    paths.filter(|path| path.is_absolute())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_shell_and_its_libraries_are_found() {
        let shell = find();
        let files: Vec<_> = shell.files.iter().map(|file| file.to_string_lossy()).collect();
        assert!(files.iter().any(|file| file == "/bin/sh"), "{files:?}");
        assert!(files.iter().any(|file| file.contains("/libc.")), "{files:?}");
        assert!(files.len() < 10 && !shell.version.is_empty(), "{files:?}");
    }

    #[test]
    fn libraries_are_parsed_from_loader_output() {
        // Raspberry Pi OS preloads an extra library into every program.
        let list = "\tlinux-vdso.so.1 (0xbecd3000)\n\
            \t/usr/lib/arm-linux-gnueabihf/libarmmem-${PLATFORM}.so => /usr/lib/arm-linux-gnueabihf/libarmmem-v7l.so (0xb6f0a000)\n\
            \tlibc.so.6 => /lib/arm-linux-gnueabihf/libc.so.6 (0xb6d9e000)\n\
            \t/lib/ld-linux-armhf.so.3 (0xb6f1f000)\n\tlibgone.so => not found\n";
        let expected = [
            "/usr/lib/arm-linux-gnueabihf/libarmmem-v7l.so",
            "/lib/arm-linux-gnueabihf/libc.so.6",
            "/lib/ld-linux-armhf.so.3",
        ];
        assert!(libraries(list).eq(expected.map(Path::new)));
    }

    #[test]
    fn script_or_missing_file_is_rejected_as_the_shell() {
        let folder = tempfile::tempdir().unwrap();
        let script = folder.path().join("sh");
        fs::write(&script, "#!/bin/true\n").unwrap();
        assert!(find_at(&script).is_err() && find_at(&folder.path().join("no")).is_err());
    }
}
