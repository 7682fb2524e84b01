use api::functions::source::{DataFiles, MAX_DATA_FILES, RunFiles, Runtime};

use super::*;
use crate::{
    FunctionAction,
    state::command::Expect,
    testing::{World, bramble, name, refused, spec},
};

fn source(files: &[(&str, &str)]) -> Arc<Source> {
    let files = files
        .iter()
        .map(|(path, text)| ((*path).to_owned(), (*text).to_owned()));
    Arc::new(Source {
        runtime: Runtime::Python,
        files: files.collect(),
    })
}

fn deploy(function: &str) -> FunctionAction {
    FunctionAction::DeploySource {
        spec: spec(&format!(r#"{function},"image":"bramble/python""#)),
        source: source(&[("handler.py", "one"), ("best.txt", "0")]),
        expect: Expect::Any,
    }
}

fn game() -> World {
    bramble().pi(1).does(deploy("game"))
}

fn edit(files: &[(&str, &str)], based_on: u64) -> FunctionAction {
    FunctionAction::ChangeSource {
        name: name("game"),
        source: source(files),
        based_on: Some(based_on),
    }
}

fn current(world: &World) -> Arc<SourceVersion> {
    Arc::clone(world.state.current_source(&name("game")).unwrap())
}

fn commit(world: &mut World, name: FunctionName, changes: FileChanges) -> Result<(), Message> {
    let current = world.state.current_source(&name).unwrap();
    admit(&world.state, &name, current, &changes)?;
    let based_on = current.version;
    if !changes.is_empty() {
        world
            .apply(FunctionAction::ChangeFiles {
                name,
                based_on,
                changes,
            })
            .into_result()
            .unwrap();
    }
    Ok(())
}

/// Saves the files that a console run wrote, and returns the notice.
fn save_run(world: &mut World, base: u64, files: &[(&str, Option<&str>)]) -> String {
    end_run(world, base, files, false)
}

fn end_run(world: &mut World, base: u64, files: &[(&str, Option<&str>)], failed: bool) -> String {
    let changes = files
        .iter()
        .map(|(path, text)| ((*path).to_owned(), text.map(Vec::from)));
    let run = RunFiles {
        function: name("game"),
        user: "ada".to_owned(),
        base,
        changes: changes.collect(),
        killed: false,
        failed,
        emptied: Default::default(),
        lost: false,
    };
    let written: DataFiles = run
        .changes
        .iter()
        .filter_map(|(path, bytes)| Some((path.clone(), DataFile::of(bytes.as_ref()?))))
        .collect();
    let planner = plan::Planner::new(&world.state, &run.function).unwrap();
    let plan = planner.run(&run, &written);
    if let Some(action) = plan.action {
        world.apply(action).into_result().unwrap();
    }
    plan.notice.unwrap_or_default().to_string()
}

/// Uploads a fake file. Its hash is derived from `path`, so equal paths count as identical contents.
fn upload(world: &mut World, function: &str, path: &str, mib: u64) -> Result<(), Message> {
    let file = DataFile {
        bytes: mib << 20,
        ..DataFile::of(path.as_bytes())
    };
    let data = [(path.to_owned(), Some(file))].into();
    commit(
        world,
        name(function),
        FileChanges {
            data,
            ..FileChanges::default()
        },
    )
}

#[test]
fn failed_run_that_shortens_a_file_leaves_the_whole_one_within_reach() {
    for (text, failed, is_kept) in [
        (Some("Ada"), true, true),
        (Some(""), true, true),
        (None, true, true),
        (Some("Ada Ben Cleo"), true, false),
        (Some("Ada"), false, false),
    ] {
        let mut world = game();
        let base = current(&world).version;
        save_run(&mut world, base, &[("names.txt", Some("Ada Ben"))]);
        let base = current(&world).version;
        let notice = end_run(&mut world, base, &[("names.txt", text)], failed);
        let sets = &world.state.function(&name("game")).unwrap().earlier_files.sets;
        let kept = sets
            .first()
            .and_then(|stored| stored.set.files["names.txt"].clone());
        assert_eq!(kept, is_kept.then(|| DataFile::of(b"Ada Ben")), "{text:?}");
        assert_eq!(notice.contains("can be restored"), is_kept);
    }
}

#[test]
fn run_of_a_removed_function_is_told_apart_from_its_namesake() {
    let world = game();
    let base = current(&world).version;
    let is_namesake = |world: &World| {
        world
            .state
            .function(&name("game"))
            .unwrap()
            .was_created_after(base)
    };
    let world = world.does(edit(&[("handler.py", "two")], base));
    assert!(!is_namesake(&world));
    let world = world.does(FunctionAction::RemoveFunction { name: name("game") });
    assert!(is_namesake(&world.does(deploy("game"))));
}

#[test]
fn stale_edit_cannot_overwrite_files_saved_by_a_console_run() {
    let mut world = game();
    let opened = current(&world).version;
    save_run(&mut world, opened, &[("log.txt", Some("1"))]);
    let overwrites = edit(&[("handler.py", "two"), ("log.txt", "")], opened);
    assert!(matches!(
        refused(&mut world, overwrites),
        Refusal::SourceChanged { .. }
    ));
    world = world.does(edit(&[("handler.py", "two"), ("best.txt", "0")], opened));
    assert!(current(&world).data.contains_key("log.txt"));

    let opened = current(&world).version;
    save_run(&mut world, opened, &[("best.txt", Some("9"))]);
    let undoes = edit(&[("handler.py", "three"), ("best.txt", "0")], opened);
    assert!(matches!(
        refused(&mut world, undoes),
        Refusal::SourceChanged { .. }
    ));
}

#[test]
fn console_run_does_not_overwrite_newer_files() {
    let mut world = game();
    let base = current(&world).version;
    world = world.does(edit(&[("handler.py", "two"), ("best.txt", "edited")], base));
    upload(&mut world, "game", "cat.png", 1).unwrap();
    let files = [
        ("best.txt", Some("9")),
        ("cat.png", None),
        ("handler.py", None),
        ("log.txt", Some("1")),
    ];
    let report = save_run(&mut world, base, &files);
    assert!(
        report.contains("were set aside") && report.contains("best.txt was changed"),
        "{report}"
    );
    let stored = current(&world);
    assert_eq!(
        stored.source,
        source(&[("handler.py", "two"), ("best.txt", "edited")])
    );
    assert_eq!(Vec::from_iter(stored.data.keys()), ["cat.png"]);
    // Repeat the request, as a node would after a change of leader.
    assert_eq!(
        (save_run(&mut world, base, &files), current(&world)),
        (report, stored)
    );
}

#[test]
fn console_runs_do_not_evict_user_edits_from_the_history() {
    let mut world = game();
    for round in 0..15 {
        let (base, best, next) = (
            current(&world).version,
            round.to_string(),
            (round + 1).to_string(),
        );
        world = world.does(edit(&[("handler.py", &next), ("best.txt", &best)], base));
        assert_eq!(save_run(&mut world, base, &[("best.txt", Some(&next))]), "");
        upload(&mut world, "game", &next, 0).unwrap();
    }
    let function = world.state.function(&name("game")).unwrap();
    assert_eq!(function.sources().filter(|saved| !saved.by_run).count(), 16);
    assert!(
        function
            .earlier_sources
            .versions()
            .iter()
            .all(|saved| saved.data.is_empty())
    );
}

#[test]
fn oversized_text_file_becomes_a_data_file() {
    let mut world = game();
    let base = current(&world).version;
    save_run(&mut world, base, &[("best.txt", Some(&"9".repeat(200_000)))]);
    let stored = current(&world);
    assert_eq!(
        (stored.source.files.len(), stored.data["best.txt"].file.bytes),
        (1, 200_000)
    );
    save_run(&mut world, stored.version, &[("best.txt", None)]);
    assert_eq!(world.state.data_in_use().count(), 0);
}

#[test]
fn data_storage_is_limited_per_function_per_namespace_and_in_total() {
    let pupils: Vec<String> = (0..16).map(|number| format!("p{number}")).collect();
    let mut world = game().lesson(&Vec::from_iter(pupils.iter().map(String::as_str)));
    for pupil in &pupils {
        let function = format!("a.{pupil}");
        world = world.does(deploy(&function));
        let result = upload(&mut world, &function, pupil, 8);
        assert_eq!(
            result.is_err_and(|error| error.contains("all namespaces")),
            pupil == "p15"
        );
    }
    world = world.does(deploy("b.p0"));
    assert!(
        upload(&mut world, "a.p0", "more", 1)
            .unwrap_err()
            .contains("total of 8 MiB")
    );
    assert!(
        upload(&mut world, "b.p0", "more", 5)
            .unwrap_err()
            .contains("share of 12 MiB")
    );
    // Identical contents count once, and `openfaas-fn` has its own pool.
    upload(&mut world, "a.p15", "p0", 8).unwrap();
    upload(&mut world, "game", "more", 8).unwrap();
    let accepted =
        (0..MAX_DATA_FILES).filter(|number| upload(&mut world, "game", &number.to_string(), 0).is_ok());
    assert_eq!(accepted.count(), MAX_DATA_FILES - 1);
}

#[test]
fn renaming_to_an_invalid_name_keeps_the_original_file() {
    let mut world = game();
    let base = current(&world).version;
    for (renamed, remains) in [("old/.best", true), ("old/best", false)] {
        save_run(&mut world, base, &[("best.txt", None), (renamed, Some("0"))]);
        assert_eq!(current(&world).source.files.contains_key("best.txt"), remains);
    }
}

/// Replaces a function's database with fake contents of this size.
fn replace(world: &mut World, function: &str, mib: u64) {
    let file = DataFile {
        bytes: mib << 20,
        ..DataFile::of(&world.state.revision().0.to_le_bytes())
    };
    let planner = plan::Planner::new(&world.state, &name(function)).unwrap();
    let plan = planner.upload(&[("c.db".to_owned(), Some(file))].into()).unwrap();
    world.apply(plan.action.unwrap()).into_result().unwrap();
}

/// Returns the number of a function's sets, and of those that were removed early.
fn sets(world: &World, function: &str) -> (usize, u32) {
    let earlier = &world.state.function(&name(function)).unwrap().earlier_files;
    (earlier.sets.len(), earlier.removed_early)
}

#[test]
fn earlier_files_give_way_within_their_share_and_never_block_a_save() {
    let mut world = game().lesson(&["ada", "ben"]);
    for (function, mib, saves) in [("a.ben", 1, 7), ("a.ada", 3, 3), ("b.ada", 8, 2)] {
        world = world.does(deploy(function));
        (0..saves).for_each(|_| replace(&mut world, function, mib));
    }
    assert_eq!(
        ["a.ben", "a.ada", "b.ada"].map(|function| sets(&world, function)),
        [(5, 1), (1, 1), (1, 0)]
    );
    assert!(
        world
            .state
            .activity()
            .any(|event| event.text.contains("a.ada were removed early"))
    );
}

#[test]
fn largest_namespace_gives_way_when_the_pool_of_earlier_files_is_full() {
    let pupils: Vec<String> = (0..30).map(|number| format!("p{number}")).collect();
    let mut world = game().lesson(&Vec::from_iter(pupils.iter().map(String::as_str)));
    for pupil in &pupils {
        let function = format!("a.{pupil}");
        world = world.does(deploy(&function));
        (0..4).for_each(|_| replace(&mut world, &function, if pupil == "p0" { 1 } else { 3 }));
    }
    let removed: u32 = pupils
        .iter()
        .map(|pupil| sets(&world, &format!("a.{pupil}")).1)
        .sum();
    assert_eq!((sets(&world, "a.p0"), removed), ((3, 0), 4));
}

#[test]
fn journal_that_was_set_aside_alone_never_meets_another_database() {
    let mut world = game();
    replace(&mut world, "game", 1);
    let base = current(&world).version;
    save_run(&mut world, base, &[("c.db", Some("rows"))]);
    assert!(save_run(&mut world, base, &[("c.db-journal", Some("old"))]).contains("set aside"));
    assert_eq!(Vec::from_iter(current(&world).data.keys()), ["c.db"]);
    let planner = plan::Planner::new(&world.state, &name("game")).unwrap();
    let restored = planner.restore(world.state.revision().0, &BTreeMap::new());
    assert!(restored.unwrap_err().contains("another copy of its database"));
}

#[test]
fn run_that_exceeds_a_limit_is_set_aside() {
    let mut world = game();
    replace(&mut world, "game", 8);
    let base = current(&world).version;
    assert!(save_run(&mut world, base, &[("log", Some("1"))]).contains("total of 8 MiB"));
    assert_eq!((sets(&world, "game"), current(&world).version), ((1, 0), base));
}

#[test]
fn teachers_journal_is_not_copied_beside_a_pupils_database() {
    let mut world = game();
    upload(&mut world, "game", "c.db", 1).unwrap();
    let mut copy = Arc::unwrap_or_clone(current(&world));
    copy.data.get_mut("c.db").unwrap().by = Actor::User("ada".to_owned());
    upload(&mut world, "game", "c.db-wal", 1).unwrap();
    assert!(FileChanges::for_copy(&current(&world), &copy, "ada", true).is_empty());
}
