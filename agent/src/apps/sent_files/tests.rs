use proptest::{collection::btree_map, option, prelude::*, sample::select};

use super::{plan::hash, *};
use crate::apps::file_ops::{Entry, Operation};

const MARKER: &str = "created/v";

/// The content that makes [`Disk`] treat a file as a link.
const LINK: &str = "link";

fn file(text: &str) -> File {
    File {
        content: text.into(),
        ..File::default()
    }
}

/// Parses files in the form `PATH=CONTENT PATH=CONTENT`.
fn pairs(files: &str) -> impl Iterator<Item = (&str, &str)> {
    files.split_whitespace().map(|pair| pair.split_once('=').unwrap())
}

/// A fake volume copy with one volume, `v`. Maps each path to the file's content and whether the file has been synced.
#[derive(Clone, Debug, Default)]
struct Disk(BTreeMap<String, (String, bool)>);

impl Disk {
    fn marker(&self) -> Option<Marker> {
        self.0.get(MARKER).map(|(text, _)| Marker::parse(text))
    }

    fn plan(&self, files: &str) -> Vec<Operation> {
        let volume = Volume {
            files: pairs(files)
                .map(|(path, text)| (path.to_owned(), file(text)))
                .collect(),
            ..Volume::default()
        };
        let update = Update {
            name: "v",
            volume: &volume,
            marker: self.marker(),
        };
        if update.is_current() && !self.marker().unwrap().lacks_paths() {
            return Vec::new();
        }
        let entries = update.paths_to_inspect().into_iter().filter_map(|path| {
            let entry = match self.0.get(&path)?.0.as_str() {
                LINK => Entry::Other,
                text => Entry::File {
                    hash: hash(&file(text)),
                    owner: (0, 0),
                    mode: 0o644,
                },
            };
            Some((path, entry))
        });
        plan::operations(&[update], &entries.collect())
    }

    /// Executes the operations, then simulates a power cut, which empties unsynced files.
    fn execute(&mut self, operations: &[Operation]) {
        for operation in operations.iter().cloned() {
            match operation {
                Operation::CreateFolder(..) => {}
                Operation::Write(path, file) => {
                    _ = self
                        .0
                        .insert(path, (String::from_utf8(file.content).unwrap(), false))
                }
                Operation::Rename { from, to } => {
                    let file = self.0.remove(&from).unwrap();
                    self.0.insert(to, file);
                }
                Operation::Remove(path) => self.0.retain(|other, _| !Path::new(other).starts_with(&path)),
                Operation::Sync => self.0.values_mut().for_each(|(_, is_durable)| *is_durable = true),
            }
        }
        for (text, _) in self.0.values_mut().filter(|(_, is_durable)| !is_durable) {
            text.clear();
        }
    }

    fn deploy(&mut self, files: &str) {
        self.execute(&self.plan(files));
    }

    /// Deploys `files`, and then applies `changes` as a running service would. A change with empty content deletes the
    /// file.
    fn with_changes(files: &str, changes: &str) -> Self {
        let mut disk = Self::default();
        disk.deploy(files);
        for (path, text) in pairs(changes) {
            disk.0
                .insert(format!("volumes/v/{path}"), (text.to_owned(), true));
        }
        disk.0.retain(|_, (text, _)| !text.is_empty());
        disk
    }

    fn with_only_hashes_in_marker(mut self) -> Self {
        let marker = self.marker().unwrap();
        let lines = [marker.fingerprint].into_iter().chain(marker.files.into_values());
        self.0.get_mut(MARKER).unwrap().0 = Vec::from_iter(lines).join("\n");
        self
    }

    fn files(&self) -> String {
        let files = self
            .0
            .iter()
            .filter_map(|(path, (text, _))| Some(format!("{}={text}", path.strip_prefix("volumes/v/")?)));
        Vec::from_iter(files).join(" ")
    }

    fn skipped(&self) -> String {
        Vec::from_iter(self.marker().unwrap().skipped).join(" ")
    }
}

#[test]
fn redeploy_skips_files_that_the_service_changed() {
    for (first, changes, second, expected, skipped) in [
        ("a=1 b=1", "", "a=2 b=1 c=1", "a=2 b=1 c=1", ""),
        ("a=1 b=2", "b=", "a=3 b=2", "a=3", ""),
        ("a=1", "a=", "a=2", "", "/a"),
        ("a=1", "a=live", "a=2", "a=live", "/a"),
        ("a=1 b=2", "a=2", "a=3 b=2", "a=2 b=2", "/a"),
        ("a=1", "b=live", "a=1 b=1", "a=1 b=live", "/b"),
        ("a=1", "d=link", "a=1 d/b=1", "a=1 d=link", "/d/b"),
        ("db=1", "db=live", "db=1 db-wal=2", "db=live", "/db-wal"),
        ("db=1", "db-wal=live", "db=2", "db=1 db-wal=live", "/db"),
        ("db=1 db-wal=2", "", "db=3", "db=3", ""),
        (".gitkeep=1 a=1", "", "", "a=1", ""),
    ] {
        let mut upgraded = Disk::with_changes(first, changes).with_only_hashes_in_marker();
        upgraded.deploy(first);
        for mut disk in [Disk::with_changes(first, changes), upgraded] {
            disk.deploy(second);
            assert_eq!(
                [disk.files(), disk.skipped()],
                [expected, skipped],
                "{first}, {changes}, {second}"
            );
        }
    }
}

#[test]
fn redeploy_never_restores_a_deleted_file_if_the_marker_lacks_paths() {
    for (changes, second, expected, skipped) in [
        ("", "a=3 b=2 c=2", "a=3 b=2 c=2", ""),
        ("b=", "a=3 b=2 c=4", "a=3 c=4", "/b"),
        ("b=", "a=1 b=3", "a=1", "/b"),
        ("b=live", "a=3 b=2", "a=3 b=live", ""),
    ] {
        let mut disk = Disk::with_changes("a=1 b=2", changes).with_only_hashes_in_marker();
        disk.deploy(second);
        assert_eq!(
            [disk.files(), disk.skipped()],
            [expected, skipped],
            "{changes}, {second}"
        );
    }
}

#[test]
fn file_deleted_by_the_service_stays_deleted_across_redeploys() {
    let mut disk = Disk::with_changes("a=1 b=1", "b=");
    disk.deploy("a=2");
    disk.deploy("a=3 b=1");
    assert_eq!(disk.files(), "a=3");
}

#[test]
fn marker_format_is_stable() {
    let text = "0a1b\nfile 2c3d /my settings\nskipped /my settings\n";
    let with_bare_hash = Marker::parse(&text.replace("file", "2c3d\nfile"));
    assert!(!with_bare_hash.lacks_paths() && with_bare_hash.to_string() == text);
    assert_eq!(Marker::parse(text).to_string(), text);
    assert!(Marker::parse("0a1b\nfile 2c3d /../.keep\n").files.is_empty());
}

fn any_files(texts: [&'static str; 2]) -> impl Strategy<Value = String> {
    let paths = select(vec!["a", "d/b", "db", "db-wal", ".keep"]);
    btree_map(paths, select(texts.to_vec()), 0..4)
        .prop_map(|files| Vec::from_iter(files.iter().map(|(path, text)| format!("{path}={text}"))).join(" "))
}

proptest! {
    #[test]
    fn retry_after_a_power_cut_at_any_step_gives_the_same_result(
        earlier in option::of((any_files(["1", "2"]), any_files(["live", ""]))),
        files in any_files(["1", "3"]),
    ) {
        let before = earlier.map(|(files, changes)| Disk::with_changes(&files, &changes)).unwrap_or_default();
        let (operations, mut expected) = (before.plan(&files), before.clone());
        expected.execute(&operations);
        prop_assert_eq!(expected.files().matches("live").count(), before.files().matches("live").count());
        for cut in 0..operations.len() {
            let mut disk = before.clone();
            disk.execute(&operations[..cut]);
            disk.deploy(&files);
            prop_assert_eq!([disk.files(), disk.skipped()], [expected.files(), expected.skipped()]);
        }
    }
}
