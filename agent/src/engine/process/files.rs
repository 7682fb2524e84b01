//! Creates the directories that replicas run in, under the node's directory.
//!
//! ```text
//! run/root/   the / of every replica: both built-in binaries, the tools' names, and mount points
//! run/r7/     the /tmp of replica r7
//! ```

use std::{
    fs, io,
    net::IpAddr,
    os::unix::fs::{PermissionsExt, symlink},
    path::{Path, PathBuf},
};

use api::ReplicaId;

use super::confine::{DEVICES, SECRETS, SOURCE, STREAMS, path_in_root};
use crate::{
    engine::{GATEWAY_NAMES, PACKAGES},
    folders::remove_folder,
    images::builtin::{Builtins, Program},
};

/// The directories of one node's replicas.
#[derive(Clone, Debug)]
pub(super) struct Files {
    run: PathBuf,
}

impl Files {
    /// Uses the directory `run`, which must belong to this engine alone.
    pub(super) fn new(run: PathBuf) -> Self {
        Self { run }
    }

    pub(super) fn root(&self) -> PathBuf {
        self.run.join("root")
    }

    pub(super) fn tmp(&self, replica: ReplicaId) -> PathBuf {
        self.run.join(replica.to_string())
    }

    /// Recreates the shared root directory.
    pub(super) fn create_root(&self, builtins: &Builtins, gateway: IpAddr) -> io::Result<()> {
        remove_folder(&self.run)?;
        let root = self.root();
        for directory in ["usr/bin", "bin", "tmp", "proc", "dev/pts", "etc", SECRETS, SOURCE] {
            fs::create_dir_all(root.join(directory))?;
        }
        fs::create_dir_all(path_in_root(&root, Path::new(PACKAGES)))?;
        for device in DEVICES {
            fs::write(root.join("dev").join(device), "")?;
        }
        for (name, target) in STREAMS {
            symlink(target, root.join("dev").join(name))?;
        }
        fs::write(
            root.join("etc/passwd"),
            "app:x:12000:12000:app:/tmp:/sbin/nologin\n",
        )?;
        fs::write(
            root.join("etc/hosts"),
            format!(
                "127.0.0.1 localhost\n::1 localhost\n{gateway} {}\n",
                GATEWAY_NAMES.join(" ")
            ),
        )?;
        for (from, name) in [
            (builtins.watchdog(), "fwatchdog"),
            (builtins.functions(), "functions"),
        ] {
            let to = root.join("usr/bin").join(name);
            // Prefer a hard link, which takes no space. Fall back on copying, because hard links cannot cross file
            // systems.
            if fs::hard_link(&from, &to).is_err() {
                fs::copy(&from, &to)?;
            }
        }
        for tool in &builtins.table.tools {
            // Use hard links, because a replica may mount a host program over one tool. With a symbolic link, that
            // mount would cover the shared binary instead.
            fs::hard_link(root.join("usr/bin/functions"), root.join("bin").join(tool))?;
        }
        make_world_readable(&root)
    }

    /// Adds the links to a host program, and the mount points for its files.
    pub(super) fn add(&self, program: &Program) -> io::Result<()> {
        let root = self.root();
        let create_parent = |path: &Path| path.parent().map_or(Ok(()), fs::create_dir_all);
        for (link, target) in &program.links {
            let link = path_in_root(&root, link);
            create_parent(&link)?;
            if fs::read_link(&link).is_ok_and(|earlier| earlier != *target) {
                // Replace the link, because a system upgrade may have renamed its target.
                _ = fs::remove_file(&link);
            }
            match symlink(target, link) {
                Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
                _ => {}
            }
        }
        for (_, inside) in program.kit.iter().flat_map(|kit| &kit.mounts) {
            fs::create_dir_all(path_in_root(&root, inside))?;
        }
        for file in &program.files {
            let mount_point = path_in_root(&root, file);
            if file.is_dir() {
                fs::create_dir_all(mount_point)?;
            } else if !mount_point.exists() {
                create_parent(&mount_point)?;
                fs::write(mount_point, "")?;
            }
        }
        make_world_readable(&root)
    }

    /// Copies this machine's current resolver settings for the replicas.
    pub(super) fn copy_resolver(&self) {
        let copy = self.root().join("etc/resolv.conf");
        let current = fs::read("/etc/resolv.conf").unwrap_or_default();
        // Write the file only if it has changed, because other replicas may be reading it.
        if fs::read(&copy).ok().as_ref() != Some(&current) {
            // If this fails, replicas can resolve only this node's names.
            _ = fs::write(&copy, current).and_then(|()| make_world_readable(&copy));
        }
    }

    /// Creates an empty directory for this replica that `user` may write to.
    pub(super) fn create_tmp(&self, replica: ReplicaId, user: Option<u32>) -> io::Result<PathBuf> {
        let tmp = self.tmp(replica);
        _ = fs::remove_dir_all(&tmp);
        fs::create_dir_all(&tmp)?;
        if user.is_some() {
            std::os::unix::fs::chown(&tmp, user, user)?;
        }
        Ok(tmp)
    }

    pub(super) fn remove_tmp(&self, replica: ReplicaId) {
        // Any leftovers only use a little space until the next start.
        _ = fs::remove_dir_all(self.tmp(replica));
    }
}

/// Lets all users read these files and enter the directories. Replicas run as a different user, and the appliance's
/// umask denies other users all access.
fn make_world_readable(path: &Path) -> io::Result<()> {
    let metadata = fs::symlink_metadata(path)?;
    if metadata.is_symlink() {
        return Ok(());
    }
    let mode = metadata.permissions().mode();
    // Extends the owner's execute permission to all users.
    let new_mode = mode | 0o444 | (mode & 0o100) >> 3 | (mode & 0o100) >> 6;
    if new_mode != mode {
        fs::set_permissions(path, fs::Permissions::from_mode(new_mode))?;
    }
    if metadata.is_dir() {
        for entry in fs::read_dir(path)? {
            make_world_readable(&entry?.path())?;
        }
    }
    Ok(())
}
