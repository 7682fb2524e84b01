//! Writes the layers of built-in images: one with the `fwatchdog` and `functions` binaries, and one with a host program
//! if needed.
//!
//! Each layer is generated twice, first to measure it and then to write it, so it never has to be held in memory. The
//! output is reproducible, because it records no owners or timestamps. Only a host program's files keep their
//! timestamps, which Python uses to validate its compiled files.

use std::{
    collections::BTreeSet,
    fs::{self, File, Metadata},
    io::{self, Write},
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
    sync::Arc,
};

use api::text::hex;
use sha2::{Digest, Sha256};
use tar::{Builder, EntryType, Header};

use super::{Builtins, Program, kit, python};

const PASSWD: &str = "root:x:0:0:root:/root:/sbin/nologin\napp:x:12000:12000:app:/home/app:/sbin/nologin\n";
const GROUP: &str = "root:x:0:\napp:x:12000:\n";

/// The mount points outside the home folder, each after its parent. Docker would otherwise create them on the card for
/// each container.
const MOUNT_POINTS: [&str; 10] = [
    "dev/",
    "dev/pts/",
    "dev/shm/",
    "proc/",
    "run/",
    "run/sandbox/",
    "sys/",
    "var/",
    "var/openfaas/",
    "var/openfaas/secrets/",
];

/// The contents of a layer.
#[derive(Clone, Debug)]
pub(super) enum Content {
    /// The watchdog, the functions and their supporting files.
    Builtins(Arc<Builtins>),
    /// A host program.
    Program(Arc<Program>),
    /// The Python runtime's byte code. It has its own layer, because it depends on both the built-in binaries and the
    /// host's Python.
    ByteCode(Vec<u8>),
}

/// A layer with its size and hash.
#[derive(Debug)]
pub(super) struct Layer {
    content: Content,
    /// The SHA-256 of the layer's tar file.
    pub(super) hash: String,
    /// The layer's size in bytes.
    pub(super) bytes: u64,
}

impl Layer {
    /// Computes the layer's size and hash, which reads all its files.
    pub(super) fn new(content: Content) -> io::Result<Self> {
        let mut writer = HashingWriter::default();
        content.write(&mut writer)?;
        Ok(Self {
            content,
            hash: hex(&writer.hash.finalize()),
            bytes: writer.bytes,
        })
    }

    /// Returns the layer's path in an archive.
    pub(super) fn name(&self) -> String {
        format!("{}/layer.tar", self.hash)
    }

    /// Writes the layer as a tar file.
    pub(super) fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        self.content.write(out)
    }
}

impl Content {
    fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut layer = Builder::new(out);
        match self {
            Self::Builtins(builtins) => add_builtins(&mut layer, builtins)?,
            Self::Program(program) => {
                let folders = BTreeSet::new();
                let mut copier = FileCopier {
                    layer: &mut layer,
                    folders,
                };
                copier.add_program(program)?;
            }
            Self::ByteCode(bytes) => {
                for name in ["usr/", "usr/lib/"] {
                    layer.append_data(&mut header(EntryType::Directory, 0o755, 0), name, io::empty())?;
                }
                let mut header = header(EntryType::Regular, 0o644, bytes.len() as u64);
                layer.append_data(&mut header, python::BYTE_CODE, bytes.as_slice())?;
            }
        }
        layer.finish()
    }
}

/// A writer that only hashes and counts its input.
#[derive(Debug, Default)]
struct HashingWriter {
    hash: Sha256,
    bytes: u64,
}

impl Write for HashingWriter {
    fn write(&mut self, chunk: &[u8]) -> io::Result<usize> {
        self.hash.update(chunk);
        self.bytes += chunk.len() as u64;
        Ok(chunk.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

type LayerBuilder<'a> = Builder<&'a mut dyn Write>;

fn add_builtins(layer: &mut LayerBuilder<'_>, builtins: &Builtins) -> io::Result<()> {
    for (name, mode) in [
        ("bin/", 0o755),
        ("etc/", 0o755),
        ("home/", 0o755),
        ("tmp/", 0o1777),
        ("usr/", 0o755),
        ("usr/bin/", 0o755),
    ] {
        layer.append_data(&mut header(EntryType::Directory, mode, 0), name, io::empty())?;
    }
    for name in MOUNT_POINTS {
        layer.append_data(&mut header(EntryType::Directory, 0o755, 0), name, io::empty())?;
    }
    for name in ["home/app/", "home/app/function/", "home/app/packages/"] {
        let mut home = header(EntryType::Directory, 0o755, 0);
        home.set_uid(12_000);
        home.set_gid(12_000);
        layer.append_data(&mut home, name, io::empty())?;
    }
    for (name, text) in [("etc/passwd", PASSWD), ("etc/group", GROUP)] {
        let mut header = header(EntryType::Regular, 0o644, text.len() as u64);
        layer.append_data(&mut header, name, text.as_bytes())?;
    }
    for (name, path) in [
        ("usr/bin/fwatchdog", builtins.watchdog()),
        ("usr/bin/functions", builtins.functions()),
    ] {
        let file = File::open(path)?;
        let mut header = header(EntryType::Regular, 0o755, file.metadata()?.len());
        layer.append_data(&mut header, name, file)?;
    }
    for tool in &builtins.table.tools {
        let mut header = header(EntryType::Symlink, 0o777, 0);
        layer.append_link(&mut header, format!("bin/{tool}"), "/usr/bin/functions")?;
    }
    Ok(())
}

/// Copies host files into a layer, at the same paths.
struct FileCopier<'a, 'b> {
    layer: &'a mut LayerBuilder<'b>,
    /// The folders that were already added.
    folders: BTreeSet<PathBuf>,
}

impl FileCopier<'_, '_> {
    fn add_program(&mut self, program: &Program) -> io::Result<()> {
        if program.kit.is_some() {
            // Includes the mount points, which Docker would otherwise create on the card for each container.
            for folder in kit::MOUNT_POINTS.map(Path::new) {
                self.add_parents(folder)?;
                self.add_folder(folder)?;
            }
        }
        for path in program.mounts.iter().flatten() {
            self.add_parents(path)?;
            if path.is_dir() {
                self.add_folder(path)?;
            } else {
                let mut header = header(EntryType::Regular, 0o755, 0);
                self.layer
                    .append_data(&mut header, layer_path(path), io::empty())?;
            }
        }
        for (link, target) in &program.links {
            self.add_parents(link)?;
            self.add_link(link, target)?;
        }
        for file in &program.files {
            self.add_parents(file)?;
            // If the path is a symbolic link, copy the file that it points to.
            self.copy(file, &fs::metadata(file)?)?;
        }
        Ok(())
    }

    /// Adds the parent directories of `path`, because an engine would create missing ones with other permissions.
    fn add_parents(&mut self, path: &Path) -> io::Result<()> {
        let parents: Vec<&Path> = path.ancestors().skip(1).collect();
        // The root directory already exists.
        parents
            .into_iter()
            .rev()
            .skip(1)
            .try_for_each(|folder| self.add_folder(folder))
    }

    fn add_folder(&mut self, path: &Path) -> io::Result<()> {
        if !self.folders.insert(path.to_owned()) {
            return Ok(());
        }
        let mut header = header(EntryType::Directory, 0o755, 0);
        self.layer.append_data(&mut header, layer_path(path), io::empty())
    }

    fn add_link(&mut self, path: &Path, target: &Path) -> io::Result<()> {
        let mut header = header(EntryType::Symlink, 0o777, 0);
        self.layer.append_link(&mut header, layer_path(path), target)
    }

    fn copy(&mut self, path: &Path, metadata: &Metadata) -> io::Result<()> {
        if metadata.is_dir() {
            self.add_folder(path)?;
            let names = fs::read_dir(path)?.map(|entry| Ok(entry?.file_name()));
            for name in names.collect::<io::Result<BTreeSet<_>>>()? {
                if !python::is_excluded(&name.to_string_lossy()) {
                    let path = path.join(name);
                    self.copy(&path, &fs::symlink_metadata(&path)?)?;
                }
            }
        } else if metadata.is_symlink() {
            self.add_link(path, &fs::read_link(path)?)?;
        } else if metadata.is_file() {
            let is_program = metadata.permissions().mode() & 0o100 != 0;
            let mode = if is_program { 0o755 } else { 0o644 };
            let mut header = header(EntryType::Regular, mode, metadata.len());
            header.set_mtime(u64::try_from(metadata.mtime()).unwrap_or(0));
            self.layer
                .append_data(&mut header, layer_path(path), File::open(path)?)?;
        }
        Ok(())
    }
}

/// Converts a host path into a path inside a layer.
fn layer_path(path: &Path) -> &Path {
    path.strip_prefix("/").unwrap_or(path)
}

pub(super) fn header(kind: EntryType, mode: u32, bytes: u64) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(mode);
    header.set_size(bytes);
    header.set_mtime(0);
    header.set_uid(0);
    header.set_gid(0);
    header
}
