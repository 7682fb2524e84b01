//! Provides the Python kit: a set of libraries, from the host's Debian packages, that every Python function can import.
//!
//! The kit is not copied into the image. The image contains only symbolic links, and the engine mounts the host folders
//! that the links point to. The links use names that stay the same across Debian updates, so an image derived from
//! `bramble/python` uses the kit of whichever node runs it.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
    process::Command,
    time::SystemTime,
};

use super::{program::Program, shell};

/// The label that marks images that use the Python kit. Derived images inherit the label.
pub const KIT_LABEL: &str = "bramble.kit";

/// Debian's Python packages, on the host and in replicas. Only those with a link in [`MODULES`] can be imported.
const PACKAGES: &str = "/usr/lib/python3/dist-packages";

/// Fonts for Pillow, on the host and in replicas.
const FONTS: &str = "/usr/share/fonts/truetype/dejavu";

/// Where the host's shared libraries are mounted in replicas. Mounting them at their usual path would hide the
/// libraries that the image's own Python needs.
const LIBRARIES: &str = "/opt/kit/lib";

/// The folder of links that is on Python's module path.
const MODULES: &str = "/opt/kit/python";

/// The folders that an image needs for the mounts.
pub(super) const MOUNT_POINTS: [&str; 3] = [PACKAGES, FONTS, LIBRARIES];

/// The kit's libraries, followed by their dependencies in Debian 12 and 13.
const NAMES: [&str; 25] = [
    "PIL",
    "gpiod",
    "gpiozero",
    "numpy",
    "paho",
    "pygal",
    "requests",
    "serial",
    "smbus2",
    "certifi",
    "chardet",
    "charset_normalizer",
    "colorzero",
    "idna",
    "importlib_metadata",
    "jaraco",
    "more_itertools",
    "packaging",
    "pkg_resources",
    "platformdirs",
    "setuptools",
    "six.py",
    "typing_extensions.py",
    "urllib3",
    "zipp",
];

/// The distributions whose metadata is named differently from their module's file or folder.
const DISTRIBUTIONS: [&str; 4] = ["paho_mqtt", "pillow", "pyserial", "spidev"];

/// The system libraries that wheels may use without including them: those in auditwheel's manylinux policies, and three
/// that only PEP 513 allowed. Replicas get the ones that the host has.
pub(super) const WHEEL_LIBRARIES: [&str; 27] = [
    "libanl.so.1",
    "libatomic.so.1",
    "libc.so.6",
    "libcrypt.so.1",
    "libdl.so.2",
    "libexpat.so.1",
    "libgcc_s.so.1",
    "libGL.so.1",
    "libglib-2.0.so.0",
    "libgobject-2.0.so.0",
    "libgthread-2.0.so.0",
    "libICE.so.6",
    "libm.so.6",
    "libmvec.so.1",
    "libncursesw.so.5",
    "libnsl.so.1",
    "libpanelw.so.5",
    "libpthread.so.0",
    "libresolv.so.2",
    "librt.so.1",
    "libSM.so.6",
    "libstdc++.so.6",
    "libutil.so.1",
    "libX11.so.6",
    "libXext.so.6",
    "libXrender.so.1",
    "libz.so.1",
];

/// The parts of the Python kit that are installed on this host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Kit {
    /// The host's folders, each with the path at which replicas can read it.
    pub mounts: Vec<(PathBuf, PathBuf)>,
    /// The file name suffix of the host's compiled modules, which identifies its Python version and architecture.
    suffix: String,
    /// The time at which a package was last installed or removed.
    modified: Option<SystemTime>,
}

impl Kit {
    /// Finds the Python kit on this host, and adds its symbolic links to `python`. `libraries` is the host's folder of
    /// shared libraries.
    pub(super) fn find(python: &mut Program, program: &Path, libraries: &Path, suffix: &str) -> Self {
        let packages = Path::new(PACKAGES);
        // This module is a single compiled file, which needs only the C library.
        let spidev = format!("spidev{suffix}");
        for name in entries(packages).into_iter().chain([spidev]) {
            let link = Path::new(MODULES).join(&name);
            python.links.insert(link, packages.join(name));
        }
        // If this fails, the compiled modules report what is missing when they are imported.
        let needed = needed_libraries(program, libraries, suffix).unwrap_or_default();
        for library in shell::libraries(&needed) {
            _ = link_library(python, libraries, library);
        }
        for name in WHEEL_LIBRARIES {
            _ = link_library(python, libraries, &libraries.join(name));
        }
        let hosts = [packages, Path::new(FONTS), libraries].into_iter();
        let mounts = hosts.zip(MOUNT_POINTS).filter(|(host, _)| host.is_dir());
        Self {
            mounts: mounts
                .map(|(host, inside)| (host.into(), inside.into()))
                .collect(),
            suffix: suffix.to_owned(),
            modified: packages_modified(),
        }
    }

    /// Returns the path at which replicas can read the host's `file`, if it is among the mounted shared libraries.
    pub(super) fn mounted_library(&self, file: &Path) -> Option<PathBuf> {
        let (host, inside) = self
            .mounts
            .iter()
            .find(|(_, inside)| inside == Path::new(LIBRARIES))?;
        Some(inside.join(file.strip_prefix(host).ok()?))
    }

    /// Returns whether the host's packages are unchanged since the kit was found.
    pub(super) fn is_current(&self) -> bool {
        self.modified == packages_modified() && self.mounts.iter().all(|(host, _)| host.is_dir())
    }

    /// Returns the runtime's environment variables, for a replica that sees its image's files under `root`.
    pub fn environment(&self, root: &Path, mock_pins: bool) -> Vec<(&'static str, String)> {
        let modules = root.join(MODULES.trim_start_matches('/'));
        let mut environment = vec![
            ("BRAMBLE_PYTHON_KIT", modules.display().to_string()),
            ("BRAMBLE_PYTHON_KIT_SUFFIX", self.suffix.clone()),
        ];
        environment.extend(mock_pins.then(|| ("GPIOZERO_PIN_FACTORY", "mock".to_owned())));
        environment
    }
}

/// Returns the version of each package in this host's kit, by name.
pub(crate) fn kit_versions() -> BTreeMap<String, String> {
    let version = |name: &String| {
        let name = name
            .strip_suffix(".dist-info")
            .or(name.strip_suffix(".egg-info"))?;
        let mut parts = name.split('-');
        Some((parts.next()?.to_lowercase(), parts.next()?.to_owned()))
    };
    entries(Path::new(PACKAGES)).iter().filter_map(version).collect()
}

fn packages_modified() -> Option<SystemTime> {
    fs::metadata(PACKAGES).and_then(|found| found.modified()).ok()
}

/// Returns the entries of `packages` to link to: all of the kit's modules, even if they are not installed, and the
/// metadata of the installed ones.
fn entries(packages: &Path) -> BTreeSet<String> {
    let is_metadata = |name: &String| {
        let distribution = name.split('-').next().unwrap_or_default().to_lowercase();
        name.ends_with("-info")
            && NAMES
                .iter()
                .chain(&DISTRIBUTIONS)
                .any(|known| *known == distribution)
    };
    let installed = fs::read_dir(packages).into_iter().flatten().flatten();
    let installed = installed.filter_map(|entry| entry.file_name().into_string().ok());
    installed
        .filter(is_metadata)
        .chain(NAMES.map(str::to_owned))
        .collect()
}

/// Asks the dynamic loader which shared libraries the kit's compiled modules and [`WHEEL_LIBRARIES`] need, and returns its
/// output. None of their code is executed.
fn needed_libraries(program: &Path, libraries: &Path, suffix: &str) -> io::Result<String> {
    let mut modules = Vec::from(WHEEL_LIBRARIES.map(|name| libraries.join(name)));
    modules.retain(|library| library.exists());
    for name in NAMES {
        compiled_modules(&Path::new(PACKAGES).join(name), suffix, 1, &mut modules);
    }
    if modules.is_empty() {
        return Ok(String::new());
    }
    // Prefer the reference BLAS, because OpenBLAS allocates buffers that exceed a replica's default memory limit.
    let preferred = ["blas", "lapack"].map(|name| libraries.join(name));
    let output = Command::new(program)
        .arg("--version")
        .env_clear()
        .env("LD_TRACE_LOADED_OBJECTS", "1")
        .env(
            "LD_PRELOAD",
            std::env::join_paths(modules).map_err(io::Error::other)?,
        )
        .env(
            "LD_LIBRARY_PATH",
            std::env::join_paths(preferred).map_err(io::Error::other)?,
        )
        .output()?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Collects the compiled modules in `folder` and in `depth` levels of subfolders.
fn compiled_modules(folder: &Path, suffix: &str, depth: u8, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        // Skip Pillow's Tk module, which would pull in a dozen more libraries.
        if name.ends_with(suffix) && !name.starts_with("_imagingtk") {
            found.push(entry.path());
        } else if depth > 0 && name != "__pycache__" && entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            compiled_modules(&entry.path(), suffix, depth - 1, found);
        }
    }
}

/// Makes `library` available to the loader in a replica. It is linked if it is under the host's `libraries`, and copied
/// otherwise.
fn link_library(python: &mut Program, libraries: &Path, library: &Path) -> io::Result<()> {
    let (file, name) = (library.canonicalize()?, library.file_name().unwrap_or_default());
    if library.starts_with(PACKAGES) {
        return Ok(());
    }
    // Prefer the symlink next to the library, because its name has no minor version and so survives updates. Do not use
    // symlinks from Debian's alternatives system, because they resolve through /etc.
    let sibling = file.with_file_name(name);
    let is_direct = fs::read_link(&sibling).is_ok_and(|target| Some(target.as_os_str()) == file.file_name());
    match if is_direct { &sibling } else { &file }.strip_prefix(libraries) {
        Ok(relative) if !python.files.contains(&file) => {
            let target = Path::new(LIBRARIES).join(relative);
            python.links.insert(libraries.join(name), target);
            Ok(())
        }
        _ => python.add(library),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;
    use crate::images::builtin::Need;

    #[test]
    fn only_bundled_python_packages_get_symlinks() {
        let packages = tempfile::tempdir().unwrap();
        let kit = ["numpy", "numpy-2.2.4.dist-info", "Pillow-9.4.0.egg-info"];
        let others = ["pip", "pip-25.1.1.dist-info", "numpy_extra-1.dist-info"];
        for name in kit.iter().chain(&others) {
            fs::create_dir(packages.path().join(name)).unwrap();
        }
        let linked = entries(packages.path());
        assert!(kit.iter().all(|name| linked.contains(*name)), "{linked:?}");
        assert!(!others.iter().any(|name| linked.contains(*name)), "{linked:?}");
        // A module is linked even if it is not installed here, because another node may have it.
        assert!(linked.contains("requests"));
    }

    #[test]
    fn library_symlinks_omit_the_minor_version() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap();
        let lib = root.join("lib");
        fs::create_dir_all(lib.join("blas")).unwrap();
        for file in ["lib/blas/libblas.so.3.12.1", "lib/libz.so.1.3", "libelsewhere.so"] {
            fs::write(root.join(file), "").unwrap();
        }
        symlink("libblas.so.3.12.1", lib.join("blas/libblas.so.3")).unwrap();
        symlink(lib.join("blas/libblas.so.3"), root.join("alternative")).unwrap();
        symlink(root.join("alternative"), lib.join("libblas.so.3")).unwrap();
        symlink("libz.so.1.3", lib.join("libz.so.1")).unwrap();

        let mut python = Program::new(Need::Python3);
        python.add(&lib.join("libz.so.1")).unwrap();
        for library in ["lib/libblas.so.3", "lib/libz.so.1", "libelsewhere.so"] {
            link_library(&mut python, &lib, &root.join(library)).unwrap();
        }
        let links = [
            (lib.join("libblas.so.3"), "/opt/kit/lib/blas/libblas.so.3".into()),
            (lib.join("libz.so.1"), "libz.so.1.3".into()),
        ];
        assert_eq!(python.links, links.into());
        assert_eq!(
            python.files,
            [lib.join("libz.so.1.3"), root.join("libelsewhere.so")].into()
        );
    }
}
