//! Stores a node's identity and membership on its SD card.
//!
//! ```text
//! DIR/identity/key.pem                            the node's key, created at its first start
//! DIR/identity/certificate.pem, authority.pem     its certificates, once it belongs to a bramble
//! DIR/identity/copy/                              a copy of these files and member.toml; see `identity_copy`
//! DIR/name                                        its name, which the system uses as the host name
//! DIR/member.toml                                 the bramble's name and controllers
//! DIR/founding.pem                                the certificate authority, until a new bramble has stored it
//! DIR/raft…/                                      the controller's files; see `controller_files`
//! DIR/totals                                      invocation totals, between a planned stop and the next start
//! DIR/nodes                                       the last known members of the bramble
//! DIR/https                                       the HTTPS certificate, and whether plain HTTP is served
//! DIR/app-names                                   the current and former `.local` names of apps
//! DIR/removed                                     the name of the bramble that removed this node
//! DIR/leaving                                     present while everything but the key is being deleted
//! ```
//!
//! These files are written rarely, and in an order that makes a power cut harmless: for example, an interrupted founder
//! founds the same bramble again. The effect of a flipped bit on each file is described in
//! docs/internals/decisions/0031-files-on-the-card.md, and tested in `damage_tests`.

use std::{
    fs,
    io::{self, Write as _},
    net::SocketAddr,
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

use agent::SavedMembers;
use anyhow::{Context, Result};
use api::{
    NodeId,
    encoding::{
        checksum,
        versioned::{decode, encode_checked},
    },
    names::{LocalName, is_host_name},
    settings::{file::DEFAULT_NAME, https::Certificates},
};
use durable::replace;
use serde::{Deserialize, Serialize};
use tracing::warn;
use transport::{Authority, Identity, NodeKey};

use crate::card::identity_copy;

/// The node's directory.
#[derive(Clone, Debug)]
pub(crate) struct NodeDirectory(PathBuf);

/// A node's saved membership, used to contact its bramble after a restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Membership {
    /// The bramble's name.
    pub(crate) name: String,
    /// Whether a user is known to have made changes in the bramble. If so, this node never leaves the bramble
    /// automatically.
    #[serde(default)]
    pub(crate) work: bool,
    /// This node's name in the bramble, or `None` until the node has been told it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) node_name: Option<String>,
    /// The bramble's `.local` name, which overrides the name in `bramble.toml`. `None` until the node has been told of
    /// one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) local_name: Option<LocalName>,
    /// The nodes that ran a controller when this one joined.
    #[serde(default)]
    pub(crate) controllers: Vec<Contact>,
}

/// A node, and the address at which it was reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Contact {
    pub(crate) id: NodeId,
    pub(crate) address: SocketAddr,
}

impl Membership {
    /// Reads a membership from `file`. Returns `None` if the file is damaged.
    pub(crate) fn read(file: &Path) -> Option<Self> {
        toml::from_str(checksum::check(&fs::read_to_string(file).ok()?)?).ok()
    }
}

impl NodeDirectory {
    /// Opens the directory `path`, creating it if necessary.
    pub(crate) fn open(path: &Path) -> Result<Self> {
        let context = || format!("failed to use {} as this node's state directory", path.display());
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(path)
            .with_context(context)?;
        let home = Self(path.canonicalize().with_context(context)?);
        if home.leaving_file().exists() {
            home.leave()?;
        }
        identity_copy::sync(&home);
        if home.founding_file().exists() && home.founding().is_none() && !home.has_controller() {
            // The certificate authority of the half-founded bramble is damaged. No other node has joined yet, so leave
            // and found a new bramble.
            home.leave()?;
        }
        Ok(home)
    }

    /// Wraps the directory `path` without creating or repairing anything. Use this in processes other than the node.
    pub(crate) fn unopened(path: &Path) -> Self {
        Self(path.to_owned())
    }

    /// Runs `work` on a blocking thread, so that a slow or failing SD card does not delay functions.
    pub(crate) async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let home = self.clone();
        tokio::task::spawn_blocking(move || work(&home)).await?
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    pub(crate) fn identity_dir(&self) -> PathBuf {
        self.0.join("identity")
    }

    pub(crate) fn membership_file(&self) -> PathBuf {
        self.0.join("member.toml")
    }

    fn founding_file(&self) -> PathBuf {
        self.0.join("founding.pem")
    }

    fn nodes_file(&self) -> PathBuf {
        self.0.join("nodes")
    }

    fn https_file(&self) -> PathBuf {
        self.0.join("https")
    }

    fn app_names_file(&self) -> PathBuf {
        self.0.join("app-names")
    }

    fn removed_file(&self) -> PathBuf {
        self.0.join("removed")
    }

    fn leaving_file(&self) -> PathBuf {
        self.0.join("leaving")
    }

    /// Returns the node's key, generating it at the first start.
    pub(crate) fn key(&self) -> Result<NodeKey> {
        let directory = self.identity_dir();
        if directory.join("key.pem").exists() {
            let key = identity_copy::load_with_fallback(&directory, NodeKey::load);
            return key.context("failed to read the node's key");
        }
        let key = NodeKey::generate().context("failed to generate the node's key")?;
        key.save(&directory).context("failed to save the node's key")?;
        identity_copy::sync(self);
        Ok(key)
    }

    /// Returns the node's identity and membership, if it is part of a bramble.
    pub(crate) fn membership(&self) -> Result<Option<(Identity, Membership)>> {
        let directory = self.identity_dir();
        if !directory.join("certificate.pem").exists() || !directory.join("authority.pem").exists() {
            return Ok(None);
        }
        let file = self.membership_file();
        if matches!(file.try_exists(), Ok(false)) {
            return Ok(None);
        }
        let identity = identity_copy::load_with_fallback(&directory, Identity::load);
        let identity = identity.context("failed to read the node's identity")?;
        let membership = [file, identity_copy::membership_path(&directory)];
        let membership = membership.iter().find_map(|file| Membership::read(file));
        let membership = membership.unwrap_or_else(|| {
            warn!("member.toml is damaged; this node has to rediscover the other members of its bramble");
            Membership {
                name: DEFAULT_NAME.to_owned(),
                work: true,
                node_name: None,
                local_name: None,
                controllers: Vec::new(),
            }
        });
        Ok(Some((identity, membership)))
    }

    fn save_membership(&self, membership: &Membership) -> Result<()> {
        let text = toml::to_string(membership).context("failed to write the membership as TOML")?;
        write(&self.membership_file(), &checksum::add(&text))
    }

    /// Records that a user has changed something in the bramble. This is written once per membership.
    pub(crate) fn mark_modified(&self) -> Result<()> {
        self.update_membership(|membership| membership.work = true)
    }

    /// Saves this node's name in the bramble.
    pub(crate) fn save_name(&self, name: &str) -> Result<()> {
        self.update_membership(|membership| membership.node_name = Some(name.to_owned()))?;
        self.save_host_name(name)
    }

    /// Saves the bramble's `.local` name, so that it applies after a restart without a leader.
    pub(crate) fn save_local_name(&self, name: Option<LocalName>) -> Result<()> {
        self.update_membership(|membership| membership.local_name = name)
    }

    /// Saves the system's host name, which is the name assigned by the bramble or else `default`. Writes only if it has
    /// changed.
    pub(crate) fn save_host_name(&self, default: &str) -> Result<()> {
        let assigned = self
            .membership()?
            .and_then(|(_, membership)| membership.node_name);
        let line = format!("{}\n", assigned.as_deref().unwrap_or(default));
        let file = self.0.join("name");
        match fs::read_to_string(&file) {
            Ok(before) if before == line => Ok(()),
            _ => write(&file, &line),
        }
    }

    /// Updates the membership, if there is one. Writes only if it has changed.
    fn update_membership(&self, change: impl FnOnce(&mut Membership)) -> Result<()> {
        let Some((_, before)) = self.membership()? else {
            return Ok(());
        };
        let mut membership = before.clone();
        change(&mut membership);
        if membership == before {
            return Ok(());
        }
        self.save_membership(&membership)?;
        identity_copy::sync(self);
        Ok(())
    }

    /// Returns the last known members of the bramble, or `None` if none have been received yet.
    pub(crate) fn saved_members(&self) -> Result<Option<SavedMembers>> {
        match fs::read(self.nodes_file()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            text => {
                let text = text.context("failed to read the list of nodes")?;
                decode(&text).map(Some).context("the list of nodes is damaged")
            }
        }
    }

    pub(crate) fn save_members(&self, members: &SavedMembers) -> Result<()> {
        let text = String::from_utf8(encode_checked(members)).expect("JSON is text");
        write(&self.nodes_file(), &text)
    }

    /// Returns the saved HTTPS certificates. Returns `None` if the file is missing or damaged, in which case the leader
    /// sends them again.
    pub(crate) fn certificates(&self) -> Option<Certificates> {
        decode(&fs::read(self.https_file()).ok()?).ok()
    }

    /// Saves the HTTPS certificates.
    pub(crate) fn save_certificates(&self, certificates: &Certificates) -> Result<()> {
        let text = String::from_utf8(encode_checked(certificates)).expect("JSON is text");
        write(&self.https_file(), &text)
    }

    /// Returns the saved names of apps. There are none if the file is missing or damaged.
    pub(crate) fn app_names(&self) -> Vec<String> {
        let file = fs::read_to_string(self.app_names_file()).unwrap_or_default();
        let lines = checksum::check(&file).unwrap_or_default().lines();
        lines
            .filter(|line| line.split('.').all(is_host_name))
            .map(str::to_owned)
            .collect()
    }

    /// Saves the current and former names of apps.
    pub(crate) fn save_app_names(&self, names: &[String]) -> Result<()> {
        write(&self.app_names_file(), &checksum::add(&names.join("\n")))
    }

    /// Records that this node was removed from the named bramble.
    pub(crate) fn mark_removed(&self, bramble: &str) -> Result<()> {
        write(&self.removed_file(), bramble)
    }

    /// Returns the name of the bramble that removed this node, or `None` once the node is readmitted. The node counts
    /// as removed whenever the marker file exists, even if the file is unreadable.
    pub(crate) fn removed_from(&self) -> Option<String> {
        match fs::read(self.removed_file()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            name => Some(String::from_utf8_lossy(&name.unwrap_or_default()).into_owned()),
        }
    }

    /// Deletes the membership and its files, but not the node's key. Also completes an earlier deletion that was
    /// interrupted.
    pub(crate) fn leave(&self) -> Result<()> {
        write(&self.leaving_file(), "")?;
        self.forget_controller()?;
        let identity = self.identity_dir();
        for file in [
            self.founding_file(),
            identity_copy::membership_path(&identity),
            self.membership_file(),
            self.https_file(),
            self.app_names_file(),
            self.nodes_file(),
            identity.join("certificate.pem"),
            identity.join("authority.pem"),
            self.leaving_file(),
        ] {
            remove(&file)?;
        }
        Ok(())
    }

    /// Saves this node's membership in a bramble.
    pub(crate) fn join(&self, identity: &Identity, membership: &Membership) -> Result<()> {
        self.save_membership(membership)?;
        identity
            .save(&self.identity_dir())
            .context("failed to save the node's certificate")?;
        identity_copy::sync(self);
        remove(&self.removed_file())
    }

    /// Saves the certificate authority of the bramble that this node is founding.
    pub(crate) fn begin_founding(&self, authority: &Authority) -> Result<()> {
        let text = format!("{}{}", authority.certificate_pem(), authority.key_pem());
        write(&self.founding_file(), &checksum::add(&text))
    }

    /// Returns the certificate authority of the bramble that this node is founding, or `None` once the authority is
    /// stored in the cluster state. A damaged file is ignored, because no other node trusts the authority yet.
    pub(crate) fn founding(&self) -> Option<Authority> {
        let file = match fs::read_to_string(self.founding_file()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
            file => file.unwrap_or_default(),
        };
        let authority = checksum::check(&file).and_then(|text| {
            let (certificate, key) = text.split_at(text.find("-----BEGIN PRIVATE KEY")?);
            Authority::from_pem(certificate, key).ok()
        });
        if authority.is_none() {
            warn!("founding.pem is damaged; ignoring it");
        }
        authority
    }

    /// Deletes the certificate authority's file, once the bramble has stored its contents.
    pub(crate) fn end_founding(&self) -> Result<()> {
        remove(&self.founding_file())
    }
}

/// Removes a file if it exists.
pub(crate) fn remove(path: &Path) -> Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("failed to remove {}", path.display()))
        }
        _ => Ok(()),
    }
}

/// Atomically writes a file that only its owner can read.
pub(crate) fn write(path: &Path, text: &str) -> Result<()> {
    let written = replace(path, 0o600, |file| file.write_all(text.as_bytes()));
    written.with_context(|| format!("failed to write {}", path.display()))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn home() -> (tempfile::TempDir, NodeDirectory) {
        let folder = tempfile::tempdir().unwrap();
        let home = NodeDirectory::open(&folder.path().join("state")).unwrap();
        (folder, home)
    }

    #[test]
    fn a_new_node_keeps_its_key_and_has_no_membership() {
        let (_folder, home) = home();
        let id = home.key().unwrap().id();
        assert_eq!(home.key().unwrap().id(), id);
        assert!(home.membership().unwrap().is_none());
    }

    #[test]
    fn certificate_authority_is_reloaded_after_interrupted_founding() {
        let (_folder, home) = home();
        assert!(home.founding().is_none());
        let authority = Authority::create().unwrap();
        home.begin_founding(&authority).unwrap();
        let reloaded = home.founding().unwrap();
        assert_eq!(reloaded.certificate(), authority.certificate());
        home.end_founding().unwrap();
        home.end_founding().unwrap();
        assert!(home.founding().is_none());
    }

    /// Makes the node the only member of a new bramble.
    pub(crate) fn join_new_bramble(home: &NodeDirectory) -> (Identity, Membership) {
        let authority = Authority::create().unwrap();
        let key = home.key().unwrap();
        let (_, certificate) = authority.issue(&key.request().unwrap()).unwrap();
        let identity = Identity::new(key, certificate, authority.certificate().clone()).unwrap();
        let membership = Membership {
            name: "garden".to_owned(),
            work: false,
            node_name: None,
            local_name: None,
            controllers: vec![Contact {
                id: NodeId::from_number(1),
                address: "192.168.1.20:7443".parse().unwrap(),
            }],
        };
        home.join(&identity, &membership).unwrap();
        (identity, membership)
    }

    #[test]
    fn membership_survives_a_restart() {
        let (_folder, home) = home();
        let (identity, membership) = join_new_bramble(&home);
        let (saved_identity, saved_membership) = home.membership().unwrap().unwrap();
        assert_eq!(
            (saved_identity.id(), saved_membership),
            (identity.id(), membership)
        );
    }

    #[test]
    fn a_member_with_a_damaged_file_does_not_found_a_new_bramble() {
        let (_folder, home) = home();
        let (identity, _) = join_new_bramble(&home);
        for damaged in [&b"name = \"g\xe1rden\""[..], b"\0\0\0", b""] {
            for file in ["member.toml", "identity/copy/member.toml"] {
                fs::write(home.path().join(file), damaged).unwrap();
            }
            let (saved_identity, membership) = home.membership().unwrap().unwrap();
            assert!(saved_identity.id() == identity.id() && membership.work);
        }
    }

    #[test]
    fn member_list_is_kept_until_the_node_leaves() {
        let (_folder, home) = home();
        join_new_bramble(&home);
        assert_eq!(home.saved_members().unwrap(), None);
        let known = SavedMembers {
            nodes: [NodeId::from_number(1)].into(),
            removed: [NodeId::from_number(2)].into(),
            epoch: 1,
        };
        home.save_members(&known).unwrap();
        assert_eq!(home.saved_members().unwrap(), Some(known));
        home.leave().unwrap();
        assert_eq!(home.saved_members().unwrap(), None);
    }

    #[test]
    fn membership_updates_are_saved() {
        let (_folder, home) = home();
        join_new_bramble(&home);
        home.mark_modified().unwrap();
        home.save_name("window").unwrap();
        home.mark_modified().unwrap();
        let (_, membership) = home.membership().unwrap().unwrap();
        assert!(membership.work && membership.node_name.as_deref() == Some("window"));
        assert_eq!(membership.controllers.len(), 1);
    }

    #[test]
    fn the_host_name_is_the_assigned_name_or_else_the_default() {
        let (_folder, home) = home();
        let host_name = || fs::read_to_string(home.path().join("name")).unwrap();
        home.save_host_name("pi-4b-7f2a").unwrap();
        assert_eq!(host_name(), "pi-4b-7f2a\n");
        join_new_bramble(&home);
        home.save_name("window").unwrap();
        home.save_host_name("pi-4b-7f2a").unwrap();
        assert_eq!(host_name(), "window\n");
        home.leave().unwrap();
        home.save_host_name("pi-4b-7f2a").unwrap();
        assert_eq!(host_name(), "pi-4b-7f2a\n");
    }

    #[test]
    fn leaving_deletes_the_membership_but_keeps_the_key() {
        let (_folder, home) = home();
        let (identity, _) = join_new_bramble(&home);
        fs::create_dir_all(home.raft_dir().join("log")).unwrap();
        home.begin_founding(&Authority::create().unwrap()).unwrap();
        home.leave().unwrap();
        assert!(home.membership().unwrap().is_none() && home.founding().is_none());
        assert!(!home.has_controller());
        assert_eq!(home.key().unwrap().id(), identity.id());
    }

    #[test]
    fn a_removal_is_remembered_until_the_node_is_readmitted() {
        let (_folder, home) = home();
        join_new_bramble(&home);
        home.mark_removed("garden").unwrap();
        home.leave().unwrap();
        assert_eq!(home.removed_from().as_deref(), Some("garden"));
        join_new_bramble(&home);
        assert_eq!(home.removed_from(), None);
    }

    #[test]
    fn leaving_a_bramble_resumes_after_an_interruption() {
        let (_folder, home) = home();
        join_new_bramble(&home);
        fs::create_dir_all(home.raft_dir()).unwrap();
        write(&home.leaving_file(), "").unwrap();
        let reopened = NodeDirectory::open(home.path()).unwrap();
        assert!(reopened.membership().unwrap().is_none() && !reopened.has_controller());
        assert!(!reopened.leaving_file().exists());
    }
}
