//! `bramble up --watch`: deploys each function again when it changes.
//!
//! Polling the files' metadata works the same on every system, and on network drives. A difference only starts a closer
//! look: the functions are planned again, and those whose plans differ are deployed. So ignored files, temporary files
//! and saves without a change deploy nothing.

use std::{
    collections::BTreeMap,
    env,
    fs::{self, Metadata},
    hash::{DefaultHasher, Hash as _, Hasher as _},
    path::{Path, PathBuf},
    time::{Duration, Instant, SystemTime},
};

use api::{backoff::Backoff, v1::ListedFunctions};
use tokio::time::sleep;

use super::{
    UpArgs,
    plan::{Plan, plan},
    project::Project,
    send::Session,
    source::GENERATED_FOLDERS,
};
use crate::{
    connection::logins::Logins,
    failure::{Exit, Failure},
    functions::stack::{self, StackFunction},
    output::out::Out,
};

/// The shortest pause between two looks at the files. They must be the same in both before they are deployed.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How long files may keep changing before they are deployed anyway, because a log may never stop.
const MAX_DEBOUNCE: Duration = Duration::from_secs(5);

/// The coarsest resolution of modification times, which is FAT's.
const TIME_RESOLUTION: Duration = Duration::from_secs(2);

/// The delays before a function that the bramble has not accepted is offered again.
const RETRY: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(15));

/// The metadata that shows whether a file has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Stamp {
    bytes: u64,
    modified: Option<SystemTime>,
    created: Option<SystemTime>,
    /// Whether another write could get the same time. The file is read once more when that is over.
    is_recent: bool,
}

type Stamps = BTreeMap<PathBuf, Stamp>;

/// The result of deploying one function's latest contents.
#[derive(Debug, Default)]
struct Outcome {
    /// The [`fingerprint`] of the last plan that was deployed, or that failed in a way which repeating it cannot fix.
    settled: Option<u64>,
    /// The last error that was printed.
    error: Option<String>,
}

struct Watcher<'a> {
    file: Option<&'a str>,
    args: &'a UpArgs,
    logins: &'a Logins,
    out: &'a Out,
    /// The files and folders that the functions were last read from.
    roots: Vec<PathBuf>,
    outcomes: BTreeMap<String, Outcome>,
    stack_text: Option<Vec<u8>>,
    /// The last error in the stack file that was printed.
    error: Option<String>,
    /// The stack file's functions when those that have left it were last named.
    listed: Option<ListedFunctions>,
    /// Whether a function is waiting for the bramble rather than for an edit.
    needs_retry: bool,
    has_printed: bool,
}

/// Deploys the project in the working directory after each change, until the process is interrupted.
pub(super) async fn watch(
    file: Option<&str>,
    args: &UpArgs,
    logins: &Logins,
    out: &Out,
) -> Result<(), Failure> {
    let folder = env::current_dir().unwrap_or_default();
    let mut watcher = Watcher {
        // A stack file that is missing for a moment must not turn its folder into a function.
        file: file.or(stack::source::find_default()),
        args,
        logins,
        out,
        // Without a valid stack file, any new file could be the function.
        roots: vec![PathBuf::from(".")],
        outcomes: BTreeMap::new(),
        stack_text: None,
        error: None,
        listed: None,
        needs_retry: false,
        has_printed: false,
    };
    let (mut seen, mut retries) = (scan(&watcher.roots), 0);
    loop {
        watcher.deploy_changes().await?;
        if std::mem::take(&mut watcher.has_printed) {
            out.line("Watching for changes. Press Ctrl+C to stop.")?;
        }
        retries = if watcher.needs_retry { retries + 1 } else { 0 };
        let retry_at = watcher
            .needs_retry
            .then(|| Instant::now() + RETRY.nth(retries - 1));
        seen = next_change(&folder, &watcher.roots, seen, retry_at).await;
    }
}

/// Waits until the files differ from `seen` and have stopped changing, or until `deadline`.
async fn next_change(
    folder: &Path,
    roots: &[PathBuf],
    mut seen: Stamps,
    deadline: Option<Instant>,
) -> Stamps {
    let (mut pause, mut changing_since) = (POLL_INTERVAL, None);
    loop {
        sleep(pause).await;
        // A build tool may have deleted the folder and created it again.
        _ = env::set_current_dir(folder);
        let started = Instant::now();
        let stamps = scan(roots);
        // Leave most of a core free, however large the folder is.
        pause = POLL_INTERVAL.max(started.elapsed() * 10);
        let is_done = if stamps == seen {
            changing_since.is_some() || deadline.is_some_and(|deadline| started >= deadline)
        } else {
            changing_since.get_or_insert(started).elapsed() >= MAX_DEBOUNCE
        };
        if is_done {
            return stamps;
        }
        seen = stamps;
    }
}

impl Watcher<'_> {
    /// Deploys the functions that have changed. Fails only if watching is pointless.
    async fn deploy_changes(&mut self) -> Result<(), Failure> {
        self.needs_retry = false;
        // The notes on the stack file are printed once for each edit of it.
        let (text, muted) = (self.file.and_then(|file| fs::read(file).ok()), Out::muted());
        let out = if text == self.stack_text { &muted } else { self.out };
        self.stack_text = text;
        let project = match Project::read(self.file, self.args, out).await {
            Ok(project) => project,
            Err(failure) => {
                let previous = self.error.replace(failure.message.clone());
                return self.report(failure, previous.as_deref());
            }
        };
        (self.error, self.roots) = (None, roots(&project));
        self.outcomes
            .retain(|name, _| project.functions.contains_key(name));
        for (name, function) in &project.functions {
            let mut outcome = self.outcomes.remove(name).unwrap_or_default();
            let previous = outcome.error.take();
            if let Err(failure) = self.update(&project, name, function, &mut outcome.settled).await {
                outcome.error = Some(failure.message.clone());
                // Each deployment that fails is reported, even if its error is the same.
                let previous = previous.filter(|_| outcome.settled.is_none());
                self.report(failure, previous.as_deref())?;
            }
            self.outcomes.insert(name.clone(), outcome);
        }
        if self.listed != project.listed
            && !self.needs_retry
            && let Ok(api) = self
                .args
                .target
                .connect_with(self.logins, project.gateway.as_deref())
                .await
        {
            let (project, args, out) = (&project, self.args, self.out);
            Session {
                api: &api,
                project,
                args,
                out,
            }
            .report_unlisted()
            .await;
            self.listed.clone_from(&project.listed);
        }
        Ok(())
    }

    /// Deploys one function, unless its plan is the one that is `settled`.
    async fn update(
        &mut self,
        project: &Project,
        name: &str,
        function: &StackFunction,
        settled: &mut Option<u64>,
    ) -> Result<(), Failure> {
        let (args, out) = (self.args, self.out);
        let before = settled.take();
        let planned = plan(name, function.clone(), project, args, &Out::muted())?;
        let current = Some(fingerprint(&planned, project, args));
        if current == before {
            *settled = current;
            return Ok(());
        }
        let api = args
            .target
            .connect_with(self.logins, project.gateway.as_deref())
            .await?;
        let session = Session {
            api: &api,
            project,
            args,
            out,
        };
        // The check writes nothing, so it is repeated until the bramble is back or has the missing secret.
        let checked = session.check(std::slice::from_ref(&planned)).await;
        self.needs_retry |= checked.is_err();
        let checked = checked?.pop().unwrap_or_default();

        self.has_printed = true;
        // Planning again only prints the notes.
        _ = plan(name, function.clone(), project, args, out);
        let result = match session.build(&planned).await {
            Ok(()) => session.deploy(&planned, &checked).await,
            failed => failed,
        };
        if result
            .as_ref()
            .is_err_and(|failure| failure.exit == Exit::Unreachable)
        {
            self.needs_retry = true;
        } else {
            *settled = current;
        }
        result
    }

    /// Prints `failure`, unless it repeats the `previous` one. Returns it if no edit can fix it.
    fn report(&mut self, failure: Failure, previous: Option<&str>) -> Result<(), Failure> {
        if matches!(failure.exit, Exit::BrokenPipe | Exit::NotSignedIn) {
            return Err(failure);
        }
        if previous != Some(failure.message.as_str()) {
            self.out.note(format!("bramble: {}", failure.message));
            self.has_printed = true;
        }
        Ok(())
    }
}

/// Returns a number that changes with anything that deploying `plan` would send.
fn fingerprint(plan: &Plan, project: &Project, args: &UpArgs) -> u64 {
    let mut hasher = DefaultHasher::new();
    let folder = serde_json::json!(plan.folder(project, args)).to_string();
    (folder, &project.gateway).hash(&mut hasher);
    if let Some(context) = &plan.context {
        context.hash_contents(&mut hasher);
    }
    hasher.finish()
}

/// Returns the files and folders that `project` is read from, including those that do not exist yet.
fn roots(project: &Project) -> Vec<PathBuf> {
    let settings = stack::source::NAMES.into_iter().chain([".gitignore"]);
    let mut roots = Vec::from_iter(settings.chain(project.file.as_deref()).map(PathBuf::from));
    roots.extend(project.configuration.copy.iter().flatten().map(PathBuf::from));
    for function in project.functions.values() {
        let files = function.environment_file.iter().flatten();
        roots.extend(files.chain(&function.handler).map(PathBuf::from));
        let languages = function.lang.iter().filter_map(|lang| lang.split('@').next());
        roots.extend(languages.map(|language| Path::new("template").join(language)));
    }
    roots.sort();
    roots.dedup();
    roots
}

/// Returns the stamps of all files in `roots`. Those that vanish in the meantime are left out.
fn scan(roots: &[PathBuf]) -> Stamps {
    fn visit(path: PathBuf, metadata: &Metadata, stamps: &mut Stamps) {
        if !metadata.is_dir() {
            let modified = metadata.modified().ok();
            let age = modified.and_then(|time| time.elapsed().ok());
            let stamp = Stamp {
                bytes: metadata.len(),
                modified,
                created: metadata.created().ok(),
                is_recent: age.is_some_and(|age| age < TIME_RESOLUTION),
            };
            stamps.insert(path, stamp);
            return;
        }
        for entry in fs::read_dir(path).into_iter().flatten().flatten() {
            let name = entry.file_name();
            let is_skipped = name == ".git" || GENERATED_FOLDERS.iter().any(|folder| name == *folder);
            // This does not follow links.
            if !is_skipped && let Ok(metadata) = entry.metadata() {
                visit(entry.path(), &metadata, stamps);
            }
        }
    }
    let mut stamps = Stamps::new();
    for root in roots {
        if let Ok(metadata) = fs::metadata(root) {
            visit(root.clone(), &metadata, &mut stamps);
        }
    }
    stamps
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[derive(Debug, clap::Parser)]
    struct TestCli {
        #[command(flatten)]
        args: UpArgs,
    }

    #[test]
    fn only_files_that_would_be_sent_change_the_fingerprint() {
        for flags in [&["up"][..], &["up", "--build"]] {
            let (folder, args) = (tempfile::tempdir().unwrap(), TestCli::parse_from(flags).args);
            let after_writing = |file: &str, text: &str| {
                fs::write(folder.path().join(file), text).unwrap();
                let function = StackFunction {
                    lang: Some("shell".to_owned()),
                    handler: Some(folder.path().display().to_string()),
                    ..StackFunction::default()
                };
                let project = Project::default();
                let planned = plan("site", function, &project, &args, &Out::muted()).unwrap();
                fingerprint(&planned, &project, &args)
            };
            fs::write(folder.path().join(".dockerignore"), "*.log").unwrap();
            let first = after_writing("handler.sh", "date");
            for file in [
                "handler.sh",
                "handler.sh~",
                ".handler.sh.swp",
                "#handler.sh#",
                "debug.log",
            ] {
                assert_eq!(after_writing(file, "date"), first, "{flags:?} {file}");
            }
            let second = after_writing("handler.sh", "true");
            assert_ne!(second, first, "{flags:?}");
            assert_ne!(after_writing("new file", ""), second, "{flags:?}");
        }
    }

    #[test]
    fn scan_sees_new_files_and_missing_roots_that_appear() {
        let folder = tempfile::tempdir().unwrap();
        let roots = [folder.path().join("site")];
        assert!(scan(&roots).is_empty());
        for name in ["deep", ".git", "node_modules"] {
            fs::create_dir_all(roots[0].join(name)).unwrap();
            fs::write(roots[0].join(name).join("file"), "").unwrap();
        }
        assert_eq!(
            Vec::from_iter(scan(&roots).into_keys()),
            [roots[0].join("deep/file")]
        );
    }
}
