//! Tests that a function's files stay within reach when they are replaced or refused.

mod bramble;
mod model;

use std::time::Duration;

use cluster::{
    FunctionAction, Moment,
    functions::data::earlier::{Expiry, LIFETIME},
    views,
};

use bramble::{Bramble, Folder, name};

fn folder(files: &[(&str, &str)]) -> Folder {
    files
        .iter()
        .map(|&(path, text)| (path.to_owned(), text.to_owned()))
        .collect()
}

fn diary() -> Bramble {
    let mut bramble = Bramble::default();
    bramble.deploy(folder(&[("todo.txt", "milk")]));
    bramble.upload("c.db", "seed");
    bramble
}

/// Starts a run, and returns a closure that ends it with these files written.
fn start(bramble: &Bramble, files: &[(&str, &str)], killed: bool) -> impl Fn(&mut Bramble) -> String + use<> {
    let (base, before, mut after) = (bramble.version(), bramble.folder(), bramble.folder());
    after.extend(folder(files));
    move |bramble| bramble.finish_run(base, &before, &after, killed)
}

fn run(bramble: &mut Bramble, files: &[(&str, &str)], killed: bool) -> String {
    start(bramble, files, killed)(bramble)
}

#[test]
fn journal_is_set_aside_with_its_database_and_restoring_can_be_undone() {
    let mut bramble = diary();
    let finish = start(&bramble, &[("c.db-wal", "1 row"), ("todo.txt", "tea")], true);
    assert_eq!(run(&mut bramble, &[("c.db", "2000 rows")], false), "");
    let winner = bramble.folder();
    // A node repeats its request after a change of leader.
    for _ in 0..2 {
        assert!(finish(&mut bramble).contains("set aside"));
        assert_eq!((&bramble.folder(), bramble.sets().len()), (&winner, 1));
    }
    assert!(
        bramble
            .state
            .activity()
            .any(|event| event.text.contains("set aside"))
    );

    bramble.restore(0);
    let restored = bramble.folder();
    assert_eq!(
        [
            &restored["c.db"],
            &restored["c.db-wal"],
            &bramble.code()["todo.txt"]
        ],
        ["seed", "1 row", "tea"]
    );
    bramble.restore(0);
    assert_eq!(bramble.folder(), winner);

    bramble.apply(FunctionAction::RemoveFunction { name: name() });
    assert_eq!(bramble.state.data_in_use().count(), 0);
}

#[test]
fn files_with_refused_names_can_be_restored_under_other_names() {
    let mut bramble = diary();
    assert_eq!(run(&mut bramble, &[(".lock", ""), ("a", "1")], false), "");
    run(
        &mut bramble,
        &[
            (".old", "milk"),
            ("_old", "2"),
            ("handler.py", "3"),
            ("todo.txt", ""),
        ],
        false,
    );
    assert_eq!(bramble.folder()["todo.txt"], "milk");
    bramble.restore(0);
    let files = bramble.folder();
    assert_eq!(
        ["2_old", "_old", "_handler.py", "handler.py"].map(|path| &files[path]),
        ["milk", "2", "3", ""]
    );
}

#[test]
fn run_that_ends_after_an_image_was_deployed_is_set_aside() {
    let mut bramble = diary();
    let finish = start(&bramble, &[("c.db", "rows")], false);
    bramble.deploy_image();
    finish(&mut bramble);
    let sets = bramble.sets();
    assert_eq!([&sets[0].1["c.db"], &sets[1].1["c.db"]], ["rows", "seed"]);
}

#[test]
fn uploading_a_folder_creates_one_set() {
    let mut bramble = diary();
    for text in ["old", "new"] {
        for number in 0..8 {
            bramble.upload(&number.to_string(), text);
        }
    }
    assert_eq!(
        Vec::from_iter(bramble.sets().iter().map(|(_, files)| files.len())),
        [8]
    );
}

#[test]
fn runs_supersede_the_last_upload() {
    let is_superseded = |bramble: &Bramble, path: &str, text: &str| {
        views::source(&bramble.state, &name())
            .unwrap()
            .is_superseded(path, text.as_bytes())
    };
    for lacks_origin in [false, true] {
        let mut bramble = Bramble::default();
        bramble.deploy(folder(&[("todo.txt", "milk")]));
        if lacks_origin {
            bramble.store_without_origin("c.db", "seed");
        } else {
            bramble.upload("c.db", "seed");
        }
        assert!(!is_superseded(&bramble, "c.db", "seed"));
        for text in ["1", "2"] {
            run(&mut bramble, &[("c.db", text), ("todo.txt", text)], false);
            bramble.deploy(folder(&[("handler.py", text), ("todo.txt", text)]));
        }
        assert!(is_superseded(&bramble, "c.db", "seed") && is_superseded(&bramble, "todo.txt", "milk"));
        assert!(!is_superseded(&bramble, "c.db", "1") && bramble.sets().is_empty());
        assert_eq!(is_superseded(&bramble, "c.db", ""), lacks_origin);
        bramble.upload("c.db", "seed");
        assert!(!is_superseded(&bramble, "c.db", "seed"));
        bramble.restore(0);
        assert!(is_superseded(&bramble, "c.db", "seed"));
    }
}

#[test]
fn sets_expire_by_running_time_whatever_their_date() {
    let (mut bramble, mut expiry) = (diary(), Expiry::default());
    bramble.upload("c.db", "saved in 1970");
    let start = Moment::new(LIFETIME * 3);
    for age in [Duration::ZERO, LIFETIME - Duration::from_secs(1)] {
        assert_eq!(expiry.due(&bramble.state, start.after(age)), []);
    }
    bramble.upload("c.db", "newest");
    for action in expiry.due(&bramble.state, start.after(LIFETIME)) {
        bramble.apply(action);
    }
    let sets = bramble.sets();
    assert_eq!((sets.len(), sets[0].1["c.db"].as_str()), (1, "saved in 1970"));
}
