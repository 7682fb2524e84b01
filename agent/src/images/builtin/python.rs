//! Finds the host's CPython and the files that it needs, for functions written in Python.
//!
//! The script `python.py` reports the location of the standard library, and gets the required shared libraries from the
//! loader.

use std::{
    fs, io,
    path::{Path, PathBuf},
    process::Command,
};

use api::{Message, ToMessage, message, text::hex};
use serde::Deserialize;
use sha2::{Digest, Sha256};

use super::{
    Kit,
    program::{Need, Program},
};

/// The path of Python inside replicas. On the host, Debian's Python has the same path, and is preferred to any other
/// Python in `PATH`.
const PROGRAM: &str = "/usr/bin/python3";

/// Debian's location for TLS certificates.
const CERTIFICATES: &str = "/etc/ssl/certs/ca-certificates.crt";

/// The description of the console's terminal, which `curses` needs, in Debian 13 and Debian 12.
const TERMINFO: [&str; 2] = [
    "/usr/share/terminfo/x/xterm-256color",
    "/lib/terminfo/x/xterm-256color",
];

/// The path inside an image layer at which the Python runtime looks for its [`byte_code`].
pub(super) const BYTE_CODE: &str = "usr/lib/bramble-python.bin";

/// The name prefixes of standard library parts that no function needs: tests, GUI modules, tools for installing or
/// embedding Python, the `help` texts, and `nis`, which alone would add eight libraries.
const EXCLUDED: [&str; 12] = [
    "_ctypes_test",
    "_test",
    "_tkinter",
    "config-",
    "dist-packages",
    "ensurepip",
    "idlelib",
    "nis.",
    "pydoc_data",
    "site-packages",
    "test",
    "tkinter",
];

/// Returns whether a file or folder of the standard library is excluded.
pub(super) fn is_excluded(name: &str) -> bool {
    EXCLUDED.iter().any(|prefix| name.starts_with(prefix))
}

/// The host has no usable CPython.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.message())]
pub struct NoPython(String);

impl ToMessage for NoPython {
    fn message(&self) -> Message {
        message!(
            "engine.no-python",
            "Python functions need Python 3.9 or later with its standard library, which this Pi does not \
             have ({error}); install python3 on this Pi",
            error = self.0
        )
    }
}

/// The output of `python.py`.
#[derive(Debug, Deserialize)]
struct Dependencies {
    version: String,
    program: PathBuf,
    folders: Vec<PathBuf>,
    libraries: Vec<PathBuf>,
    /// The name of the folder in `/usr/lib` that holds Debian's shared libraries.
    multiarch: String,
    /// The file name suffix of compiled modules.
    suffix: String,
    certificates: PathBuf,
}

/// Finds Python and queries its dependencies. Blocks for about 100 ms on a PC.
///
/// # Errors
/// Returns [`NoPython`], which includes the fix.
pub(super) fn find() -> Result<Program, NoPython> {
    let try_program = |program| query_dependencies(program).and_then(|needs| collect_files(&needs));
    try_program(PROGRAM)
        .or_else(|_| try_program("python3"))
        .map_err(|error| NoPython(error.to_string()))
}

/// Returns the runtime's modules as byte code compiled by the host's Python, so that replicas need not compile them at
/// each start. Without the byte code, replicas still start, but more slowly.
pub(super) fn byte_code(functions: &Path) -> Option<Vec<u8>> {
    let mut command = Command::new(functions);
    command.args(["runtime", "python-byte-code"]);
    if query_dependencies(PROGRAM).is_ok() {
        command.env("PATH", Path::new(PROGRAM).parent()?);
    }
    match command.output() {
        Ok(output) if output.status.success() => Some(output.stdout),
        failure => {
            let error = failure.map(|output| String::from_utf8_lossy(&output.stderr).into_owned());
            tracing::warn!(?error, "cannot compile the Python runtime in advance");
            None
        }
    }
}

fn collect_files(needs: &Dependencies) -> io::Result<Program> {
    let mut python = Program::new(Need::Python3);
    for path in needs.folders.iter().chain([&needs.program]) {
        python.add(path)?;
    }
    // Skip the entries that have no path: the program itself and the kernel's vDSO.
    for library in needs.libraries.iter().filter(|library| library.is_absolute()) {
        python.add(library)?;
    }
    // The loader's library cache and the time zone data.
    let data = ["/etc/ld.so.cache", "/usr/share/zoneinfo", CERTIFICATES];
    for path in data.into_iter().chain(TERMINFO).map(Path::new) {
        if path.exists() {
            python.add(path)?;
        }
    }
    let certificates = &needs.certificates;
    if certificates.exists() {
        python.add(certificates)?;
    } else {
        python.links.insert(certificates.clone(), CERTIFICATES.into());
    }
    let program = needs.program.canonicalize()?;
    let libraries = Path::new("/usr/lib").join(&needs.multiarch);
    python.kit = Some(Kit::find(&mut python, &program, &libraries, &needs.suffix));
    if program != Path::new(PROGRAM) {
        python.links.insert(PROGRAM.into(), program);
    }
    // Hash the files' contents, because a system update may patch a library without changing Python's version. Metadata
    // would not reveal that: all files in a system image have the same timestamp, and a patch often leaves the size
    // unchanged.
    let mut version = Sha256::new_with_prefix(&needs.version);
    for file in python.files.iter().filter(|file| file.is_file()) {
        version.update(fs::read(file)?);
    }
    version.update(format!("{:?}", python.links));
    python.version = hex(&version.finalize());
    Ok(python)
}

fn query_dependencies(program: &str) -> io::Result<Dependencies> {
    let output = Command::new(program)
        .args(["-I", "-S", "-c", include_str!("python.py")])
        .args(EXCLUDED)
        // Unset this variable to match the environment inside replicas.
        .env_remove("LD_LIBRARY_PATH")
        .output()?;
    if output.status.success() {
        return Ok(serde_json::from_slice(&output.stdout)?);
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(
        stderr.lines().last().unwrap_or_default().to_owned(),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_python_and_its_dependencies_are_found() {
        let python = find().unwrap();
        let includes = |part: &str| {
            python
                .files
                .iter()
                .any(|file| file.to_string_lossy().contains(part))
        };
        for part in ["/bin/python3", "/lib/python3.", "libc.", "libssl", "libsqlite3"] {
            assert!(includes(part), "{part} is missing: {python:?}");
        }
        assert!(!includes("libtk") && !includes("lib-dynload"), "{python:?}");
        // The Python kit is mounted, so its files must not be among those to copy.
        assert!(!includes("dist-packages") && !includes("liblapack"), "{python:?}");
    }

    #[test]
    fn libraries_that_wheels_may_assume_are_provided_with_their_dependencies() {
        use crate::images::builtin::{kit::WHEEL_LIBRARIES, shell};
        let python = find().unwrap();
        let folder = Path::new("/usr/lib").join(query_dependencies(PROGRAM).unwrap().multiarch);
        let names = WHEEL_LIBRARIES
            .into_iter()
            .chain(["libmvec.so.1", "libnsl.so.1", "libanl.so.1"]);
        let present: Vec<_> = names
            .map(|name| folder.join(name))
            .filter(|path| path.exists())
            .collect();
        let traced = Command::new(PROGRAM)
            .env("LD_TRACE_LOADED_OBJECTS", "1")
            .env("LD_PRELOAD", std::env::join_paths(&present).unwrap())
            .output();
        let traced = String::from_utf8(traced.unwrap().stdout).unwrap();
        assert!(
            present.len() > 5 && shell::libraries(&traced).count() > 5,
            "{traced}"
        );
        for image in [python.slim(), python] {
            let paths: Vec<_> = image.files.iter().chain(image.links.keys()).collect();
            for library in shell::libraries(&traced) {
                let is_provided = paths.iter().any(|path| path.file_name() == library.file_name());
                assert!(is_provided, "{} is missing", library.display());
            }
        }
    }

    #[test]
    fn interpreters_own_time_zones_are_included() {
        let zones = tempfile::tempdir().unwrap();
        let like_conda = format!(
            "import sysconfig\nsysconfig.get_config_vars()['TZPATH'] = '/nonexistent:{}'\n",
            zones.path().display()
        );
        let script = like_conda + include_str!("python.py");
        let output = Command::new("python3")
            .args(["-I", "-S", "-c", &script])
            .args(EXCLUDED)
            .output();
        let needs = serde_json::from_slice(&output.unwrap().stdout).unwrap();
        let python = collect_files(&needs).unwrap();
        assert!(python.files.iter().any(|file| file == zones.path()), "{python:?}");
    }

    #[test]
    fn patching_a_library_changes_the_version_hash() {
        let folder = tempfile::tempdir().unwrap();
        let library = folder.path().join("libssl.so.3");
        let version = |text: &str| {
            fs::write(&library, text).unwrap();
            let needs = Dependencies {
                version: "3.13.5".to_owned(),
                program: library.clone(),
                folders: Vec::new(),
                libraries: Vec::new(),
                multiarch: "none".to_owned(),
                suffix: ".none".to_owned(),
                certificates: library.clone(),
            };
            collect_files(&needs).unwrap().version
        };
        assert_ne!(version("as it was"), version("mended"));
    }

    #[test]
    fn unusable_python_error_includes_the_reason() {
        let folder = tempfile::tempdir().unwrap();
        let missing = folder.path().join("python3");
        assert!(query_dependencies(&missing.to_string_lossy()).is_err());
        let error_text = NoPython("its version is 3.8".to_owned()).to_string();
        assert!(
            error_text.contains("(its version is 3.8)") && error_text.ends_with("install python3 on this Pi")
        );
    }
}
