//! An in-memory file system that loses unsynced changes in a power cut.
//!
//! As on ext4, directory entries are committed in order and all together, but possibly before the content of their
//! files.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Item {
    Folder,
    File { content: Vec<u8>, is_synced: bool },
}

impl Item {
    /// Returns a file that has just been written.
    pub(super) fn file(content: Vec<u8>) -> Self {
        Self::File {
            content,
            is_synced: false,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Disk {
    items: BTreeMap<PathBuf, Item>,
    /// A snapshot of the items at the last file system commit, or `None` if nothing has changed since then.
    committed: Option<BTreeMap<PathBuf, Item>>,
}

impl Disk {
    pub(super) fn get(&self, path: &Path) -> Option<&Item> {
        self.items.get(path)
    }

    pub(super) fn read(&self, path: &Path) -> Option<&str> {
        match self.get(path)? {
            Item::File { content, .. } => str::from_utf8(content).ok(),
            Item::Folder => None,
        }
    }

    /// Returns `folder` and everything below it, parents first.
    pub(super) fn tree(&self, folder: &Path) -> impl Iterator<Item = (&PathBuf, &Item)> {
        let items = self.items.range(folder.to_owned()..);
        items.take_while(move |(path, _)| path.starts_with(folder))
    }

    pub(super) fn children(&self, folder: &Path) -> Vec<PathBuf> {
        let paths = self.tree(folder).map(|(path, _)| path);
        paths
            .filter(|path| path.parent() == Some(folder))
            .cloned()
            .collect()
    }

    fn items_mut(&mut self) -> &mut BTreeMap<PathBuf, Item> {
        self.committed.get_or_insert_with(|| self.items.clone());
        &mut self.items
    }

    /// Creates or replaces an item, and creates its parents.
    pub(super) fn put(&mut self, path: &Path, item: Item) {
        let items = self.items_mut();
        for parent in path.ancestors().skip(1) {
            items.entry(parent.to_owned()).or_insert(Item::Folder);
        }
        items.insert(path.to_owned(), item);
    }

    pub(super) fn remove(&mut self, path: &Path) {
        if self.get(path).is_some() {
            self.items_mut().retain(|other, _| !other.starts_with(path));
        }
    }

    pub(super) fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        if self.get(from).is_none() {
            return Err(io::ErrorKind::NotFound.into());
        }
        if !self.children(to).is_empty() {
            return Err(io::ErrorKind::DirectoryNotEmpty.into());
        }
        let moved = self.tree(from).map(|(path, item)| {
            let relative = path.strip_prefix(from).unwrap();
            (PathBuf::from_iter(to.iter().chain(relative)), item.clone())
        });
        let moved = Vec::from_iter(moved);
        self.remove(from);
        self.items_mut().extend(moved);
        Ok(())
    }

    /// Writes and syncs one file, as a database does. This commits all directory entries, but no other file's content.
    pub(super) fn write_durably(&mut self, path: PathBuf, text: String) {
        let file = Item::File {
            content: text.into_bytes(),
            is_synced: true,
        };
        self.items.insert(path, file);
        self.committed = None;
    }

    pub(super) fn sync(&mut self) {
        for item in self.items.values_mut() {
            if let Item::File { is_synced, .. } = item {
                *is_synced = true;
            }
        }
        self.committed = None;
    }

    /// Whether a power cut would lose anything.
    pub(super) fn is_dirty(&self) -> bool {
        let is_unsynced = |item: &Item| matches!(item, Item::File { is_synced: false, .. });
        self.committed.is_some() || self.items.values().any(is_unsynced)
    }

    /// Empties unsynced files. Recent directory changes survive only if `had_committed` is true.
    pub(super) fn lose_power(&mut self, had_committed: bool) {
        if let Some(committed) = self.committed.take().filter(|_| !had_committed) {
            self.items = committed;
        }
        for item in self.items.values_mut() {
            if let Item::File {
                content,
                is_synced: false,
            } = item
            {
                content.clear();
            }
        }
        self.sync();
    }
}

#[test]
fn power_cut_loses_unsynced_content_and_may_lose_renames() {
    let [synced, draft, renamed] = ["/kept", "/draft", "/renamed"].map(Path::new);
    for (had_committed, expected) in [(true, Some("")), (false, None)] {
        let mut disk = Disk::default();
        disk.put(synced, Item::file(b"1".to_vec()));
        disk.sync();
        disk.put(draft, Item::file(b"2".to_vec()));
        disk.rename(draft, renamed).unwrap();
        disk.lose_power(had_committed);
        assert_eq!([disk.read(synced), disk.read(renamed)], [Some("1"), expected]);
    }
}
