//! Decides which of the files uploaded with a Compose file to copy into a volume. A service's own changes are never
//! overwritten. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use api::{
    apps::{File, Volume},
    text::hex,
};
use sha2::{Digest as _, Sha256};

use super::marker::{Marker, UNKNOWN};
use crate::{
    apps::{
        file_ops::{Entries, Entry, NewFile, Operation, Owner, STAGING},
        storage::fingerprint,
    },
    migrate,
};

const ROOT: Owner = (0, 0);

/// The default owner of uploaded files, used if the volume specifies none. These are the ids of the first user on a
/// typical Linux computer.
const SENDER: Owner = (1000, 1000);

/// The suffixes of the files that form an SQLite database. Mixing versions of these files corrupts the database.
const DATABASE_PARTS: [&str; 4] = ["-wal", "-shm", "-journal", ""];

/// Files that exist only to keep an empty folder in version control. They get special treatment because some servers
/// require an empty data folder.
const PLACEHOLDERS: [&str; 2] = ["/.gitkeep", "/.keep"];

pub(super) fn hash(file: &File) -> String {
    hex(&Sha256::digest(&file.content))
}

/// Returns `path` and the files that may only be replaced together with it, such as an SQLite database's journal.
fn related(path: &str) -> impl Iterator<Item = String> {
    let stem = DATABASE_PARTS.iter().find_map(|suffix| path.strip_suffix(suffix));
    let stem = stem.filter(|stem| !stem.is_empty() && !stem.ends_with('/'));
    let parts = stem
        .into_iter()
        .flat_map(|stem| DATABASE_PARTS.map(|suffix| format!("{stem}{suffix}")));
    parts.chain([path.to_owned()])
}

/// Returns the folders that contain `path`, starting with the volume itself.
fn parents(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(|(end, _)| &path[..end])
}

/// A volume to bring up to date.
#[derive(Debug)]
pub(super) struct Update<'a> {
    pub(super) name: &'a str,
    pub(super) volume: &'a Volume,
    /// `None` until the volume has been created.
    pub(super) marker: Option<Marker>,
}

impl Update<'_> {
    fn fingerprint(&self) -> String {
        fingerprint(&(&self.volume.files, &self.volume.file))
    }

    /// Whether the marker describes the volume's current files.
    pub(super) fn is_current(&self) -> bool {
        self.marker
            .as_ref()
            .is_some_and(|marker| marker.fingerprint == self.fingerprint())
    }

    /// Returns the files uploaded for this volume, keyed by path in the format that the marker uses.
    fn sent(&self) -> BTreeMap<String, &File> {
        let files = self
            .volume
            .files
            .iter()
            .map(|(path, file)| (format!("/{path}"), file));
        files
            .chain(self.volume.file.iter().map(|file| (String::new(), file)))
            .collect()
    }

    fn path_in_copy(&self, path: &str) -> String {
        format!("volumes/{}{path}", self.name)
    }

    /// Returns the paths that must be inspected on disk before calling [`operations`].
    pub(super) fn paths_to_inspect(&self) -> BTreeSet<String> {
        let mut paths = BTreeSet::new();
        if let Some(marker) = self.marker.as_ref().filter(|_| !self.is_current()) {
            for path in self.sent().keys().chain(marker.files.keys()) {
                paths.extend(related(path).map(|path| self.path_in_copy(&path)));
                paths.extend(parents(path).map(|path| self.path_in_copy(path)));
            }
        }
        paths
    }

    /// Returns the hash of the file at `path`, or `None` if nothing exists there. If something other than a regular
    /// file blocks the path, returns an empty string, which matches no hash.
    fn actual_hash<'e>(&self, path: &str, entries: &'e Entries) -> Option<&'e str> {
        let entry = |path| entries.get(&self.path_in_copy(path));
        let is_reachable = parents(path).all(|parent| matches!(entry(parent), None | Some(Entry::Folder)));
        match entry(path) {
            None if is_reachable => None,
            Some(Entry::File { hash, .. }) if is_reachable => Some(hash),
            _ => Some(""),
        }
    }

    /// Adds this volume's changes to `plan`, and returns the volume's new marker.
    fn decide(&self, entries: &Entries, plan: &mut Plan) -> Marker {
        let (sent, mut marker) = (self.sent(), self.marker.clone().unwrap_or_default());
        let mut hashes: BTreeMap<_, _> = sent
            .iter()
            .map(|(path, file)| (path.clone(), hash(file)))
            .collect();
        if self.is_current() {
            hashes.extend(
                marker
                    .skipped
                    .iter()
                    .map(|path| (path.clone(), UNKNOWN.to_owned())),
            );
            return Marker {
                files: hashes,
                ..marker
            };
        }
        if marker.lacks_paths() {
            let uploads = hashes.iter().map(|(path, hash)| migrate::Upload {
                path: path.clone(),
                hash: hash.clone(),
                found: self.actual_hash(path, entries),
            });
            for (path, hash) in migrate::marker_paths(&marker.hashes, uploads) {
                marker
                    .files
                    .insert(path, hash.unwrap_or_else(|| UNKNOWN.to_owned()));
            }
        }
        (marker.fingerprint, marker.skipped) = (self.fingerprint(), BTreeSet::new());
        let owner = self
            .volume
            .owner
            .unwrap_or(if sent.is_empty() && self.volume.empty_folders.is_empty() {
                ROOT
            } else {
                SENDER
            });
        if self.marker.is_none() && self.volume.file.is_none() {
            plan.folders.insert(self.path_in_copy(""), owner);
            for folder in &self.volume.empty_folders {
                let inside = format!("/{folder}/");
                plan.folders
                    .extend(parents(&inside).map(|path| (self.path_in_copy(path), owner)));
            }
        }

        let copied = marker.files.clone();
        let has_hash_in = |hashes: &BTreeMap<String, String>, path: &str| {
            self.actual_hash(path, entries) == hashes.get(path).map(String::as_str)
        };
        // After a power cut, some files may already have their new content.
        let may_replace =
            |path: &str| related(path).all(|path| has_hash_in(&copied, &path) || has_hash_in(&hashes, &path));
        let mut written = BTreeSet::new();
        for (path, &file) in &sent {
            let (file_owner, old_mode) = match entries.get(&self.path_in_copy(path)) {
                Some(Entry::File { owner, mode, .. }) => (*owner, *mode),
                _ => (owner, file.mode.map_or(0o644, |mode| mode & 0o777)),
            };
            let has_mode = !file.executable || old_mode & 0o111 != 0;
            let has_content = has_hash_in(&hashes, path);
            if !(has_content && has_mode) && may_replace(path) {
                let missing = parents(path)
                    .map(|parent| self.path_in_copy(parent))
                    .filter(|parent| !entries.contains_key(parent));
                plan.folders.extend(missing.map(|parent| (parent, owner)));
                let file = NewFile {
                    content: file.content.clone(),
                    owner: file_owner,
                    mode: if has_mode { old_mode } else { old_mode | 0o111 },
                };
                plan.files.push((self.path_in_copy(path), file));
                written.extend(related(path));
            } else if !has_content && copied.get(path) != hashes.get(path) {
                marker.skipped.insert(path.clone());
                marker
                    .files
                    .entry(path.clone())
                    .or_insert_with(|| UNKNOWN.to_owned());
                continue;
            }
            marker.files.insert(path.clone(), hashes[path].clone());
        }
        // Of the files that are no longer uploaded, delete only old journals and placeholders. The volume may hold the
        // only copy of any other file.
        for path in copied
            .keys()
            .filter(|path| !sent.contains_key(*path) && has_hash_in(&copied, path))
        {
            let is_old_journal =
                written.contains(path) && DATABASE_PARTS[..3].iter().any(|suffix| path.ends_with(suffix));
            if is_old_journal || PLACEHOLDERS.iter().any(|name| path.ends_with(name)) {
                plan.removed.push(self.path_in_copy(path));
                marker.files.remove(path);
            }
        }
        marker
    }
}

#[derive(Default)]
struct Plan {
    folders: BTreeMap<String, Owner>,
    files: Vec<(String, NewFile)>,
    removed: Vec<String>,
}

/// Returns the file operations for these updates. Every file is flushed before it is renamed into place, and the
/// markers are written last. After a power cut, a new plan therefore finishes the remaining work.
pub(super) fn operations(updates: &[Update<'_>], entries: &Entries) -> Vec<Operation> {
    let (mut plan, mut markers) = (Plan::default(), Vec::new());
    for update in updates {
        let content = update.decide(entries, &mut plan).to_string().into_bytes();
        let marker = NewFile {
            content,
            owner: ROOT,
            mode: 0o644,
        };
        markers.push((format!("created/{}", update.name), marker));
    }
    let mut operations = vec![
        Operation::Remove(STAGING.to_owned()),
        Operation::CreateFolder(STAGING.to_owned(), ROOT),
    ];
    let [files, markers] = [plan.files, markers].map(|files| {
        Vec::from_iter(files.into_iter().map(|(to, file)| {
            let from = format!("{STAGING}/{}", operations.len());
            operations.push(Operation::Write(from.clone(), file));
            Operation::Rename { from, to }
        }))
    });
    operations.extend(
        plan.folders
            .into_iter()
            .map(|(path, owner)| Operation::CreateFolder(path, owner)),
    );
    operations.extend(plan.removed.into_iter().map(Operation::Remove));
    for renames in [files, markers] {
        operations.push(Operation::Sync);
        operations.extend(renames);
    }
    operations.extend([Operation::Remove(STAGING.to_owned()), Operation::Sync]);
    operations
}
