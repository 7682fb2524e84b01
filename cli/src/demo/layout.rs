//! The demo's files: the folder given with `--data`.
//!
//! ```text
//! DIR/password                 the admin password (mode 0600)
//! DIR/bramble.toml             the settings on every card, with the join key (DIR/join-key)
//! DIR/nodes/<name>/            state of one node, and:
//!     identity/                its key, and once it has joined its certificate
//!     addresses.toml           its addresses, also the one for Prometheus
//!     pid  http  log           while it runs: process id, its own address, its output
//!     unplugged                exists while the plug is pulled
//! ```

use std::{
    fs, io,
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail};

/// The demo's folder.
#[derive(Clone, Debug)]
pub(super) struct Layout {
    root: PathBuf,
}

impl Layout {
    /// Opens the folder `root`, creating it if necessary.
    pub(super) fn create(root: &Path) -> Result<Self> {
        let context = || format!("failed to create the folder {}", root.display());
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(root.join("nodes"))
            .with_context(context)?;
        Ok(Self {
            root: root.canonicalize().with_context(context)?,
        })
    }

    /// Opens an existing demo folder.
    pub(super) fn open(root: PathBuf) -> Result<Self> {
        if !root.join("nodes").is_dir() {
            bail!("{} is not a demo folder", root.display());
        }
        Ok(Self { root })
    }

    /// Returns the folder's path.
    pub(super) fn path(&self) -> &Path {
        &self.root
    }

    /// Returns the path of `name` in the demo's folder.
    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.root.join(name)
    }

    /// Returns the folder of the node `name`.
    pub(super) fn node(&self, name: &str) -> NodeFolder {
        NodeFolder(self.root.join("nodes").join(name))
    }

    /// Finds a node's folder by the node's current or original name.
    pub(super) fn find_node(&self, name: &str) -> Option<NodeFolder> {
        let is_match = |original: &String| {
            original == name || self.node(original).current_name().as_deref() == Some(name)
        };
        let original = self.node_names().ok()?.into_iter().find(is_match)?;
        Some(self.node(&original))
    }

    /// Returns the names of all nodes, in order of creation.
    pub(super) fn node_names(&self) -> Result<Vec<String>> {
        let list = self.root.join("nodes.list");
        match fs::read_to_string(&list) {
            Ok(text) => Ok(text.lines().map(str::to_owned).collect()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(error).with_context(|| format!("failed to read {}", list.display())),
        }
    }

    /// Saves the names of all nodes.
    pub(super) fn set_node_names(&self, names: &[String]) -> Result<()> {
        let list = self.root.join("nodes.list");
        fs::write(&list, names.join("\n") + "\n")
            .with_context(|| format!("failed to write {}", list.display()))
    }

    /// Writes a file that only its owner may read.
    pub(super) fn write_private(&self, name: &str, content: &str) -> Result<()> {
        let path = self.file(name);
        fs::OpenOptions::new()
            .create(true)
            .truncate(true)
            .write(true)
            .mode(0o600)
            .open(&path)
            .and_then(|mut file| io::Write::write_all(&mut file, content.as_bytes()))
            .with_context(|| format!("failed to write {}", path.display()))
    }
}

/// The folder of one virtual Pi.
#[derive(Clone, Debug)]
pub(super) struct NodeFolder(PathBuf);

impl NodeFolder {
    /// Returns the path of the node's state folder.
    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    /// Returns the path of `name` in the node's folder.
    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Returns the node's current name in the bramble, if the node has recorded it.
    pub(super) fn current_name(&self) -> Option<String> {
        let name = fs::read_to_string(self.file("name")).ok()?;
        Some(name.trim_end().to_owned())
    }

    /// Whether the node is unplugged.
    pub(super) fn is_unplugged(&self) -> bool {
        self.file("unplugged").exists()
    }

    /// Creates or removes the `unplugged` marker file, which the running demo polls.
    pub(super) fn set_unplugged(&self, unplugged: bool) -> io::Result<()> {
        let marker = self.file("unplugged");
        if unplugged {
            fs::write(marker, "")
        } else {
            match fs::remove_file(marker) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
                _ => Ok(()),
            }
        }
    }

    /// Whether the node is running, according to its PID file.
    pub(super) fn is_running(&self) -> bool {
        self.file("pid").exists()
    }

    /// Removes the `pid` and `http` files after the node's process has exited.
    pub(super) fn remove_process_files(&self) {
        for name in ["pid", "http"] {
            _ = fs::remove_file(self.file(name));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unplugging_and_plugging_in_are_idempotent() {
        let folder = tempfile::tempdir().unwrap();
        let layout = Layout::create(folder.path()).unwrap();
        let node = layout.node("pi-3b-0001");
        fs::create_dir_all(node.path()).unwrap();

        assert!(!node.is_unplugged());
        node.set_unplugged(true).unwrap();
        node.set_unplugged(true).unwrap();
        assert!(node.is_unplugged());
        node.set_unplugged(false).unwrap();
        node.set_unplugged(false).unwrap();
        assert!(!node.is_unplugged());
    }

    #[test]
    fn private_files_have_mode_0600() {
        use std::os::unix::fs::PermissionsExt;
        let folder = tempfile::tempdir().unwrap();
        let layout = Layout::create(folder.path()).unwrap();
        layout.write_private("password", "s3cret").unwrap();
        let mode = fs::metadata(layout.file("password"))
            .unwrap()
            .permissions()
            .mode();
        assert_eq!(mode & 0o777, 0o600);
    }
}
