use api::functions::source::{MAX_SOURCE_BYTES, RunFiles, Runtime};

use super::*;
use crate::{
    Action, Command, FunctionAction, VersionAction,
    functions::{
        data::plan::Planner,
        folders::{report, unlisted},
        versions::{Extras, Origin},
    },
    leader::replaced_files::keep_replaced,
    state::command::Expect,
    testing::{bramble, name, spec},
};

/// A function that the user `by` deploys from a folder. A path with a space stands for a data file.
struct Site {
    state: State,
    function: &'static str,
    settings: &'static str,
    by: &'static str,
    stack: Option<&'static str>,
    replace_files: bool,
}

fn site() -> Site {
    Site {
        state: bramble().pi(1).build(),
        function: "site",
        settings: "",
        by: "ada",
        stack: None,
        replace_files: false,
    }
}

fn python(files: &[(&str, &str)]) -> Source {
    let texts = [("handler.py", "")].iter().chain(files);
    let texts = texts.filter(|(path, _)| !path.contains(' '));
    Source {
        runtime: Runtime::Python,
        files: texts
            .map(|(path, text)| ((*path).to_owned(), (*text).to_owned()))
            .collect(),
    }
}

/// Describes a data file. A number stands for that many KiB.
fn file(text: &str) -> DataFile {
    let file = DataFile::of(text.as_bytes());
    DataFile {
        bytes: text.parse::<u64>().map_or(file.bytes, |kib| kib << 10),
        ..file
    }
}

fn list(paths: &BTreeSet<String>) -> String {
    Vec::from_iter(paths.iter().map(String::as_str)).join(", ")
}

impl Site {
    fn function(&self) -> &Function {
        self.state.function(&name(self.function)).unwrap()
    }

    fn has(&self, path: &str) -> Option<DataFile> {
        self.function().source.as_ref().unwrap().file(path)
    }

    fn earlier(&self) -> Vec<&String> {
        let sets = self.function().earlier_files.sets.iter();
        sets.flat_map(|stored| stored.set.files.keys()).collect()
    }

    fn commit(&mut self, action: impl Into<Action>, extras: Extras) {
        let action = VersionAction::PutVersion {
            name: name(self.function),
            action: Box::new(action.into()),
            extras: Box::new(extras),
            replaced: None,
        };
        let command = Command::by_user(self.by, Timestamp::default(), action);
        self.state.apply(command).into_result().unwrap();
    }

    fn deployment(&self, source: Arc<Source>) -> FunctionAction {
        let (function, settings) = (self.function, self.settings);
        FunctionAction::DeploySource {
            spec: spec(&format!(r#"{function},"image":"bramble/python"{settings}"#)),
            source,
            expect: Expect::Any,
        }
    }

    fn try_up(&mut self, files: &[(&str, &str)]) -> Result<v1::FolderReport, Message> {
        let data = files.iter().filter(|(path, _)| path.contains(' '));
        let data = data.map(|(path, text)| ((*path).to_owned(), file(text)));
        let folder = Folder {
            source: &python(files),
            data: &data.collect(),
            replace_files: self.replace_files,
        };
        folder.check()?;
        let plan = folder.plan(&self.state, &name(self.function), |_| true)?;
        let before = self.state.function(&name(self.function)).cloned();
        let extras = Extras {
            origin: Origin::Folder,
            files: Some(plan.files),
            stack: self.stack.map(str::to_owned),
            ..Extras::default()
        };
        self.commit(self.deployment(plan.source), extras);
        Ok(report(before.as_ref(), self.function(), plan.report, self.by))
    }

    fn up(&mut self, files: &[(&str, &str)]) -> v1::FolderReport {
        self.try_up(files).unwrap()
    }

    fn edit(&mut self, files: &[(&str, &str)]) {
        self.commit(self.deployment(Arc::new(python(files))), Extras::default());
    }

    fn upload(&mut self, path: &str, text: &str) {
        let planner = Planner::new(&self.state, &name(self.function)).unwrap();
        let plan = planner.upload(&[(path.to_owned(), Some(file(text)))].into());
        self.commit(plan.unwrap().action.unwrap(), Extras::default());
    }

    fn run(&mut self, path: &str, text: Option<&str>) {
        let run = RunFiles {
            function: name(self.function),
            user: self.by.to_owned(),
            base: self.function().source.as_ref().unwrap().version,
            changes: [(path.to_owned(), text.map(Vec::from))].into(),
            killed: false,
            failed: false,
            emptied: BTreeSet::new(),
            lost: false,
        };
        let written = DataFiles::from_iter(text.map(|text| (path.to_owned(), file(text))));
        let plan = Planner::new(&self.state, &run.function)
            .unwrap()
            .run(&run, &written);
        let extras = Extras {
            origin: Origin::Run,
            ..Extras::default()
        };
        if let Some(action) = plan.action {
            self.commit(action, extras);
        }
    }
}

#[test]
fn renamed_bundles_do_not_pile_up() {
    let mut site = site();
    for number in 0..8 {
        let (script, kib) = (format!("app {number}.js"), (1500 + number).to_string());
        let files = site.up(&[("index.html", &*script), (&*script, &*kib)]).files;
        assert_eq!(list(&files.needed), script);
        assert_eq!(files.removed.len(), usize::from(number > 0));
        assert_eq!(site.function().source.as_ref().unwrap().data.len(), 1);
    }
    assert!(site.earlier().is_empty());
}

#[test]
fn only_files_that_a_folder_sent_leave_with_it() {
    let mut site = site();
    site.up(&[
        ("sent file", "a"),
        ("run changed", "b"),
        ("uploaded again", "c"),
        ("notes.txt", "d"),
        ("unused.py", ""),
    ]);
    site.run("run changed", Some("run"));
    site.run("notes.txt", Some("run"));
    site.run("run wrote", Some("run"));
    site.upload("uploaded again", "editor");
    site.upload("up loaded", "editor");
    site.replace_files = true;
    let files = site.up(&[]).files;
    assert_eq!(list(&files.removed), "sent file, unused.py");
    assert_eq!(
        list(&files.kept),
        "notes.txt, run changed, run wrote, up loaded, uploaded again"
    );
    assert_eq!(site.has("notes.txt"), Some(file("run")));
}

#[test]
fn files_that_runs_changed_are_skipped_unless_they_changed_in_the_folder() {
    for [same, edited, deleted] in [["same", "edited", "deleted"], ["s ame", "e dited", "d eleted"]] {
        let mut site = site();
        site.up(&[(same, "seed"), (edited, "seed"), (deleted, "seed")]);
        site.run(same, Some("run"));
        site.run(edited, Some("run"));
        site.run(deleted, None);
        let folder = [(same, "seed"), (edited, "new"), (deleted, "seed")];
        for _ in 0..2 {
            assert_eq!(
                list(&site.up(&folder).files.skipped),
                format!("{deleted}, {same}")
            );
            let contents = [same, edited, deleted].map(|path| site.has(path));
            assert_eq!(contents, [Some(file("run")), Some(file("new")), None]);
            assert_eq!(site.earlier(), [edited]);
        }
        site.replace_files = true;
        site.up(&folder);
        assert_eq!(
            [site.has(same), site.has(deleted)],
            [Some(file("seed")), Some(file("seed"))]
        );
        assert_eq!(site.earlier(), [edited, same]);
    }
}

#[test]
fn journals_are_skipped_or_replaced_with_their_database() {
    let mut site = site();
    site.up(&[("a a.db", "seed"), ("b b.db", "seed"), ("c c.db", "seed")]);
    for journal in ["a a.db-wal", "b b.db-wal", "c c.db-wal"] {
        site.run(journal, Some("run"));
    }
    let files = site
        .up(&[("a a.db", "seed"), ("a a.db-wal", "new"), ("b b.db", "new")])
        .files;
    assert_eq!(list(&files.skipped), "a a.db, a a.db-wal");
    assert_eq!(list(&files.removed), "b b.db-wal");
    assert_eq!(list(&files.kept), "c c.db, c c.db-wal");
    assert_eq!(site.has("a a.db-wal"), Some(file("run")));
    assert_eq!(site.earlier(), ["b b.db", "b b.db-wal"]);
}

#[test]
fn written_text_that_no_longer_fits_becomes_a_data_file() {
    let mut site = site();
    let (log, code) = (
        "x".repeat(MAX_SOURCE_BYTES / 4),
        "y".repeat(MAX_SOURCE_BYTES / 8 * 7),
    );
    site.up(&[("log", "seed")]);
    site.run("log", Some(&log));
    for _ in 0..2 {
        let files = site.up(&[("handler.py", &*code), ("log", "seed")]).files;
        assert_eq!((list(&files.skipped), files.needed.len()), ("log".to_owned(), 0));
        assert_eq!(
            site.function().source.as_ref().unwrap().data["log"].file,
            file(&log)
        );
    }
}

#[test]
fn code_can_take_the_name_of_a_folder_that_has_left() {
    let mut site = site();
    site.up(&[("assets/my logo", "a")]);
    site.up(&[("assets", "text")]);
    assert_eq!(site.has("assets/my logo"), None);
}

#[test]
fn only_contents_that_the_function_has_need_not_be_sent() {
    let mut site = site();
    site.up(&[("my secret", "a")]);
    assert!(site.up(&[("new name", "a")]).files.needed.is_empty());
    site.function = "other";
    assert_eq!(list(&site.up(&[("new name", "a")]).files.needed), "new name");
}

#[test]
fn image_that_never_started_does_not_cost_the_files_that_runs_wrote() {
    for paths in [["book.txt", "seed.txt"], ["book.txt", "seed data"]] {
        let (mut site, [book, seed]) = (site(), paths);
        site.up(&[(seed, "seed"), ("old file", "sent")]);
        site.run(book, Some("Ada"));
        site.run(seed, Some("grown"));
        let image = FunctionAction::PutFunction {
            spec: spec(r#"site,"image":"missing""#),
            expect: Expect::Any,
        };
        site.commit(keep_replaced(&site.state, image.into()), Extras::default());
        assert!(site.function().files_warning().is_some());
        // The second deployment shows that the files still count as written.
        for _ in 0..2 {
            let files = site.up(&[(seed, "seed")]).files;
            assert_eq!([list(&files.kept), list(&files.skipped)], paths);
            assert_eq!(
                paths.map(|path| site.has(path)),
                ["Ada", "grown"].map(|text| Some(file(text)))
            );
            assert_eq!(site.has("old file"), None);
            assert_eq!(site.function().files_warning(), None);
        }
    }
}

#[test]
fn limits_apply_to_the_result() {
    let mut site = site();
    site.up(&[("old film", "6000")]);
    site.up(&[("new film", "6001")]);
    site.upload("my song", "2000");
    let error = site.try_up(&[("new film", "7000")]).unwrap_err();
    assert!(error.contains("8 MiB") && error.contains("(my song)"), "{error}");
    let huge = (u64::MAX >> 10).to_string();
    let error = site.try_up(&[("a a", &*huge), ("b b", &*huge)]).unwrap_err();
    assert!(error.includes("files.function-full"), "{error}");
}

#[test]
fn replaced_edits_and_other_users_deployments_are_reported() {
    let mut site = site();
    let replaced = |site: &mut Site, files: &[(&str, &str)]| {
        let number = site.function().number();
        let version = site.up(files).replaces?;
        assert_eq!(version.number, number);
        Some((version.by, version.is_edit))
    };
    let own_edit = Some(("ada".to_owned(), true));
    assert_eq!(site.up(&[("a.py", "1")]).replaces, None);
    assert_eq!(replaced(&mut site, &[("a.py", "2")]), None);

    site.edit(&[("a.py", "portal")]);
    assert_eq!(replaced(&mut site, &[("a.py", "2")]), own_edit);
    site.settings = r#","envVars":{"a":"portal"}"#;
    site.edit(&[("a.py", "2")]);
    site.settings = "";
    assert_eq!(replaced(&mut site, &[("a.py", "2")]), own_edit);

    // Nothing is lost if the folder has taken over the edit, or if an upload stays.
    site.edit(&[("a.py", "3")]);
    assert_eq!(replaced(&mut site, &[("a.py", "3")]), None);
    assert_eq!(replaced(&mut site, &[("a.py", "4")]), None);
    site.upload("my logo", "editor");
    assert_eq!(replaced(&mut site, &[("a.py", "5")]), None);
    site.upload("my logo", "editor again");
    let folder = [("a.py", "5"), ("my logo", "folder")];
    assert_eq!(replaced(&mut site, &folder), own_edit);

    site.by = "ben";
    assert_eq!(replaced(&mut site, &folder), None);
    assert_eq!(replaced(&mut site, &[]), Some(("ada".to_owned(), false)));
}

#[test]
fn stack_names_only_its_own_functions_that_have_left() {
    let mut site = site();
    for (function, stack) in [
        ("stays", Some("shop")),
        ("left", Some("shop")),
        ("moved", Some("shop")),
        ("moved", Some("blog")),
        ("alone", None),
    ] {
        (site.function, site.stack) = (function, stack);
        site.up(&[]);
    }
    let left = |functions: &[&str]| {
        let stack = v1::ListedFunctions {
            id: "shop".to_owned(),
            functions: functions.iter().copied().map(name).collect(),
        };
        Vec::from_iter(unlisted(&site.state, &stack).map(|name| name.name().to_owned()))
    };
    assert_eq!(left(&["stays"]), ["left"]);
    assert!(left(&["stays.staging", "left.staging"]).is_empty());
}

#[test]
fn random_deployments_match_their_folder_and_lose_nothing_that_runs_wrote() {
    const PATHS: [&str; 6] = ["a.txt", "b.txt", "c c", "d d", "e e.db", "e e.db-wal"];
    for seed in 0..40 {
        let (mut random, mut site) = (fastrand::Rng::with_seed(seed), site());
        site.up(&[]);
        let mut written = DataFiles::new();
        for step in 0..30 {
            if random.bool() {
                let (path, text) = (PATHS[random.usize(..PATHS.len())], format!("run {step}"));
                site.run(path, Some(&text));
                written.insert(path.to_owned(), file(&text));
                continue;
            }
            let folder =
                PATHS.map(|path| Some(path).zip([None, Some("one"), Some("two")][random.usize(..3)]));
            let folder = Vec::from_iter(folder.into_iter().flatten());
            site.replace_files = random.u8(..4) == 0;
            let files = site.up(&folder).files;
            for (path, text) in &folder {
                let is_deployed = site.has(path) == Some(file(text));
                assert!(
                    is_deployed || files.skipped.contains(*path),
                    "seed {seed}: {path}"
                );
            }
            let newest = site.function().earlier_files.sets.last();
            written.retain(|path, file| {
                let is_current = site.has(path).as_ref() == Some(&*file);
                let is_earlier =
                    newest.is_some_and(|stored| stored.set.files.get(path) == Some(&Some(file.clone())));
                assert!(is_current || is_earlier, "seed {seed}: {path} was lost");
                is_current
            });
            let number = site.function().number();
            site.replace_files = false;
            assert_eq!(site.up(&folder).files.touched().count(), 0, "seed {seed}");
            assert_eq!(site.function().number(), number, "seed {seed}");
        }
    }
}
