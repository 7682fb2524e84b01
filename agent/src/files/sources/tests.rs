//! Tests the folders that replicas have mounted.

use std::{
    fs, io,
    os::unix::fs::{MetadataExt, PermissionsExt},
    time::{Duration, SystemTime},
};

use api::functions::source::{DataFile, DataFiles, Runtime, Source};
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;

use super::{Contents::*, *};

/// A node's memory with the folder of one version.
struct World {
    _memory: TempDir,
    folder: PathBuf,
    cache: Cache,
}

fn code_with(version: u64, files: &[(&str, &str)]) -> SourceResponse {
    let file = |(name, text): &(&str, &str)| ((*name).to_owned(), (*text).to_owned());
    SourceResponse {
        version,
        source: Source {
            runtime: Runtime::Python,
            files: files.iter().map(file).collect(),
        },
        packages: None,
        data: DataFiles::new(),
        fallback: None,
        is_rejected: false,
    }
}

fn code(version: u64, handler: &str) -> SourceResponse {
    code_with(version, &[("handler.py", handler)])
}

fn data(contents: &[u8]) -> DataFiles {
    DataFiles::from([("my data/größe".to_owned(), DataFile::of(contents))])
}

impl World {
    fn new() -> Self {
        let memory = tempfile::tempdir().unwrap();
        let home = memory.path().join("sources-by-version");
        let folder = home.join("quiz.ada@1");
        fs::create_dir_all(&folder).unwrap();
        Self {
            _memory: memory,
            folder,
            cache: Cache::beside(&home),
        }
    }

    /// Returns the text of `current` afterwards.
    fn write(&self, contents: &Contents) -> io::Result<String> {
        contents.write(&self.folder, &self.cache)?;
        Ok(self.read("current"))
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.folder.join(name)).unwrap()
    }

    fn metadata(&self, name: &str) -> fs::Metadata {
        fs::metadata(self.folder.join(name)).unwrap()
    }

    fn code_with_data(&self, version: u64, contents: &[u8]) -> SourceResponse {
        self.cache.insert(&DataFile::of(contents), contents).unwrap();
        SourceResponse {
            data: data(contents),
            ..code(version, "")
        }
    }
}

#[test]
fn new_code_is_written_beside_the_old_and_readable_by_any_user() {
    let world = World::new();
    let old = code_with(7, &[("handler.py", "old"), ("lib/dice/d6.py", "6")]);
    assert_eq!(world.write(&Saved(old)).unwrap(), "7");
    // A restarted agent writes the same code again.
    for _ in 0..2 {
        assert_eq!(world.write(&Saved(code(9, "new"))).unwrap(), "9");
    }
    assert_eq!(
        ["7/handler.py", "9/handler.py"].map(|name| world.read(name)),
        ["old", "new"]
    );
    assert_eq!(entries(&world.folder).len(), 3);
    let mode = |name: &str| world.metadata(name).permissions().mode() & 0o777;
    assert_eq!(
        ["7", "7/lib", "current", "7/lib/dice/d6.py"].map(mode),
        [0o755, 0o755, 0o444, 0o444]
    );
}

#[test]
fn fallback_keeps_its_folder_through_any_number_of_saves() {
    let world = World::new();
    world.write(&Saved(code(7, "works"))).unwrap();
    let handler = fs::File::open(world.folder.join("7/handler.py")).unwrap();
    for version in [8, 9, 10, 11, 100] {
        let on_trial = OnTrial(code(version, "broken"), Some(code(7, "works")));
        assert_eq!(world.write(&on_trial).unwrap(), format!("{version}\nfallback 7"));
    }
    let rejected = Rejected(code(100, "broken"), code(7, "works"));
    assert_eq!(world.write(&rejected).unwrap(), "100\nrejected 7");
    assert_eq!(
        world.metadata("7/handler.py").ino(),
        handler.metadata().unwrap().ino()
    );
    let left = ["8", "9", "10", "11", "100"].map(|name| world.folder.join(name).exists());
    assert_eq!(left, [false, true, true, true, true]);
}

#[test]
fn fallback_with_the_number_of_other_code_is_never_confused_with_it() {
    let world = World::new();
    let works = || code(12, "import random");
    let broken = code_with(12, &[("handler.py", "import random"), ("random.py", "(")]);
    for (contents, expected) in [
        (Delayed(12, works()), "12\nrejected 12-fallback"),
        (Rejected(broken, works()), "12\nrejected 12-fallback"),
        (OnTrial(code(15, ""), Some(works())), "15\nfallback 12-fallback"),
        (Saved(works()), "12\nrejected 12-fallback"),
    ] {
        assert_eq!(world.write(&contents).unwrap(), expected);
        assert!(!world.folder.join("12-fallback/random.py").exists());
    }
}

#[test]
fn replica_starts_on_the_fallback_while_the_saved_code_is_delayed() {
    let can_start = |current: &str, fallback: Option<(u64, bool)>| {
        let order = Order {
            time_zone: None,
            source: 9,
            fallback: fallback.map(|(version, is_rejected)| CodeFallback { version, is_rejected }),
            is_update: false,
        };
        order.is_served_by(&Pointer::parse(current).unwrap())
    };
    let current = World::new().write(&Delayed(9, code(7, "works"))).unwrap();
    assert!(can_start(&current, Some((7, false))) && can_start(&current, Some((7, true))));
    assert!(!can_start(&current, None) && !can_start(&current, Some((8, false))));
    assert!(can_start("9", None) && can_start("9\nfallback", Some((7, false))));
    assert!(!can_start("9\nfallback", Some((7, true))));
}

#[test]
fn shared_folder_names_only_the_code_that_should_serve() {
    let world = World::new();
    for (contents, expected) in [
        (OnTrial(code(9, ""), Some(code(7, ""))), "9"),
        (Rejected(code(9, ""), code(7, "")), "7"),
    ] {
        contents.write_shared(&world.folder, &world.cache).unwrap();
        assert_eq!(world.read("current"), expected);
    }
}

#[test]
fn source_code_from_a_previous_bramble_is_replaced() {
    let world = World::new();
    for version in 10..14 {
        world.write(&Saved(code(version, "theirs"))).unwrap();
    }
    for version in [7, 13] {
        world.write(&Saved(code(version, "ours"))).unwrap();
        assert_eq!(world.read(&format!("{version}/handler.py")), "ours");
    }
}

#[test]
fn path_traversal_fails_and_keeps_the_previous_version() {
    let world = World::new();
    world.write(&Saved(code(7, ""))).unwrap();
    assert!(world.write(&Saved(code_with(8, &[("../../evil", "1")]))).is_err());
    assert_eq!(world.read("current"), "7");
    world.write(&Saved(code(8, ""))).unwrap();
    assert!(!world.folder.join(".unfinished").exists());
}

#[test]
fn data_files_in_use_or_recently_replaced_are_not_evicted() {
    let world = World::new();
    let (cache, folder) = (&world.cache, &world.folder);
    for (version, contents) in [(1, b"old"), (2, b"one"), (3, b"two")] {
        let fallback = world.code_with_data(0, b"was");
        let saved = world.code_with_data(version, contents);
        world.write(&OnTrial(saved, Some(fallback))).unwrap();
    }
    assert!(cache.insert(&DataFile::of(b"new"), b"bad").is_err());
    let target = Target {
        owner: FunctionVersion::of_folder(folder).unwrap(),
        shared: None,
        superseded: CancellationToken::new(),
    };
    let fits = |contents: &[u8], budget| cache.claim(&target, &data(contents), budget);
    assert!(!fits(b"new", 9));
    assert!(!folder.join("1").exists());
    assert_eq!(world.read("2/my data/größe"), "one");

    let pointer = fs::File::open(folder.join("current")).unwrap();
    pointer
        .set_modified(SystemTime::now() - Duration::from_secs(3600))
        .unwrap();
    let handler = fs::File::open(folder.join("2/handler.py")).unwrap();
    handler.lock_shared().unwrap();
    assert!(!fits(b"new", 9));
    handler.unlock().unwrap();
    assert!(fits(b"new", 9));
    assert!(!fits(b"too", 9), "the room is promised to a download");
    assert_eq!(
        ["0/my data/größe", "3/my data/größe"].map(|name| world.read(name)),
        ["was", "two"]
    );

    // A file that has arrived for code that is not written yet stays until its order changes.
    cache.insert(&DataFile::of(b"new"), b"new").unwrap();
    fs::remove_dir_all(folder).unwrap();
    let is_kept = |contents: &[u8]| {
        cache.prune();
        cache.path(&DataFile::of(contents)).exists()
    };
    assert!(is_kept(b"new") && !is_kept(b"two"));
    target.superseded.cancel();
    assert!(!is_kept(b"new"));
}
