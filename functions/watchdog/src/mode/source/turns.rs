//! Makes the calls of a script that writes files take turns, because only one of several concurrent changes could be kept.
//!
//! Nothing tells in advance whether a call will write. Calls therefore take turns if the code looks as if it writes, or
//! if a similar call has done so. Each call that waits or keeps others waiting in vain uses up some *patience*, and once
//! that is gone, calls run concurrently until the next write.

use std::cell::Cell;
use std::fs;
use std::path::Path;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use hyper::Method;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, timeout};

use crate::request::Head;

/// The patience for code that only looks as if it writes, and after a write.
const FIRST_PATIENCE: Duration = Duration::from_secs(2);
const FULL_PATIENCE: Duration = Duration::from_secs(5);

/// The patience that even a quick call uses up.
const MIN_COST: Duration = Duration::from_millis(100);

/// How long a call waits before it runs without a turn. Gateways wait a minute for a response.
const MAX_WAIT: Duration = Duration::from_secs(45);

/// Kinds of request that have their own patience, so that viewing a guest book need not wait for those who sign it.
#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    View,
    Query,
    Submit,
}

impl Kind {
    pub(super) fn of(head: &Head) -> Self {
        if !matches!(head.method, Method::GET | Method::HEAD) {
            Self::Submit
        } else if head.path_and_query() == "/" {
            Self::View
        } else {
            Self::Query
        }
    }
}

pub(super) struct Turns {
    /// Has one permit, which is the turn.
    baton: Arc<Semaphore>,
    /// Each waiting call holds a clone.
    waiters: Rc<()>,
    /// The patience for each [`Kind`], or `None` until the code has been looked at.
    patience: Cell<Option<[Duration; 3]>>,
}

/// One call's part in taking turns.
pub(super) struct Turn {
    turns: Rc<Turns>,
    kind: Kind,
    permit: Option<OwnedSemaphorePermit>,
    since: Instant,
    has_waited: bool,
    has_written: bool,
}

impl Turns {
    pub(super) fn new() -> Rc<Self> {
        Rc::new(Self {
            baton: Arc::new(Semaphore::new(1)),
            waiters: Rc::default(),
            patience: Cell::default(),
        })
    }

    /// Starts afresh for other code.
    pub(super) fn forget(&self) {
        self.patience.set(None);
    }

    /// Registers a call, which does not have the turn yet.
    pub(super) fn join(self: &Rc<Self>, kind: Kind) -> Turn {
        Turn {
            turns: self.clone(),
            kind,
            permit: None,
            since: Instant::now(),
            has_waited: false,
            has_written: false,
        }
    }
}

impl Turn {
    fn patience(&self) -> Duration {
        let all = self.turns.patience.get();
        all.map_or(FIRST_PATIENCE, |all| all[self.kind as usize])
    }

    fn set_patience(&self, patience: Duration) {
        let mut all = self.turns.patience.get().unwrap_or([FIRST_PATIENCE; 3]);
        all[self.kind as usize] = patience;
        self.turns.patience.set(Some(all));
    }

    pub(super) fn has_waiters(&self) -> bool {
        Rc::strong_count(&self.turns.waiters) > 1
    }

    /// Takes the turn if the call needs it. Returns false if the call has to [`Self::wait`].
    pub(super) fn try_take(&mut self, may_write: impl FnOnce() -> bool) -> bool {
        if self.turns.patience.get().is_none() {
            let first = if may_write() {
                FIRST_PATIENCE
            } else {
                Duration::ZERO
            };
            self.turns.patience.set(Some([first; 3]));
        }
        if self.patience().is_zero() {
            return true;
        }
        self.permit = self.turns.baton.clone().try_acquire_owned().ok();
        self.permit.is_some()
    }

    pub(super) async fn wait(&mut self) {
        let _waiter = self.turns.waiters.clone();
        let permit = timeout(MAX_WAIT, self.turns.baton.clone().acquire_owned()).await;
        let permit = permit.ok().and_then(Result::ok);
        self.permit = permit.filter(|_| !self.patience().is_zero());
        (self.since, self.has_waited) = (Instant::now(), true);
    }

    /// Runs `call`, and passes the turn on if that takes too long. The time until `start` has completed does not count.
    pub(super) async fn limit<T>(
        &mut self,
        start: impl Future<Output = ()>,
        mut call: Pin<&mut impl Future<Output = T>>,
    ) -> T {
        if self.permit.is_some() {
            let (patience, since) = (self.patience(), &mut self.since);
            let overdue = Box::pin(async move {
                start.await;
                *since = Instant::now();
                sleep(patience).await;
            });
            tokio::select! {
                result = call.as_mut() => return result,
                () = overdue => {}
            }
            self.pass_on();
        }
        call.await
    }

    /// Records that the call has written files, so that later calls wait until those are stored.
    pub(super) fn note_write(&mut self) {
        self.has_written = true;
        self.set_patience(FULL_PATIENCE);
        if self.permit.is_none() {
            self.permit = self.turns.baton.clone().try_acquire_owned().ok();
        }
    }

    fn pass_on(&mut self) {
        if self.permit.take().is_some() && !self.has_written && (self.has_waited || self.has_waiters()) {
            let cost = self.since.elapsed().max(MIN_COST);
            self.set_patience(self.patience().saturating_sub(cost));
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.pass_on();
    }
}

/// Guesses whether the code in `folder` writes to that folder. A wrong guess affects only the first concurrent calls.
pub(super) fn may_write(folder: &Path) -> bool {
    fs::read_dir(folder).into_iter().flatten().flatten().any(|entry| {
        let path = entry.path();
        let Some(writes) = language_of(&path) else {
            return false;
        };
        let text = fs::read_to_string(path).unwrap_or_default();
        text.lines()
            .any(|line| writes(line) && !mentions(line, "/tmp TMPDIR tempfile tmpdir"))
    })
}

pub(super) fn is_code(name: &Path) -> bool {
    language_of(name).is_some()
}

/// Returns the test for a line that writes files, if `path` has code.
fn language_of(path: &Path) -> Option<fn(&str) -> bool> {
    match path.extension()?.to_str()? {
        "py" => Some(python_writes),
        "js" | "cjs" | "mjs" => Some(javascript_writes),
        "sh" => Some(shell_writes),
        _ => None,
    }
}

fn mentions(line: &str, words: &str) -> bool {
    words.split(' ').any(|word| line.contains(word))
}

fn python_writes(line: &str) -> bool {
    const WRITERS: &str = ".write_text( .write_bytes( .save( .savefig( .to_csv( .to_json( .savetxt( sqlite3.connect( \
        shelve.open( dbm.open( FileHandler( basicConfig(filename";
    let is_mode = |text: &str| {
        text.starts_with(['w', 'a', 'x']) && text[1..].chars().all(|letter| "bt+".contains(letter))
            || text.starts_with("r+")
    };
    mentions(line, WRITERS) || (line.contains("open(") && line.split(['"', '\'']).any(is_mode))
}

fn javascript_writes(line: &str) -> bool {
    mentions(line, "writeFile appendFile")
}

fn shell_writes(line: &str) -> bool {
    let is_relative = |rest: &str| {
        let target = rest.trim_start_matches(['>', ' ', '"', '\'']);
        target.starts_with(|first: char| first.is_alphanumeric() || "$._".contains(first))
    };
    let mut targets = line.split(" >").skip(1).chain(line.split(">>").skip(1));
    targets.any(is_relative) || line.contains("tee ")
}

#[cfg(test)]
mod tests {
    use std::future::ready;
    use std::pin::pin;

    use tokio::task::{LocalSet, spawn_local};

    use super::*;

    /// Starts ten calls at once, each of which takes `ms`. Returns how many ran at the same time, and how long all took.
    async fn burst(turns: &Rc<Turns>, kind: Kind, is_suspect: bool, ms: u64, writes: bool) -> (u32, u64) {
        let (started, running, most) = (Instant::now(), Rc::new(Cell::new(0)), Rc::new(Cell::new(0)));
        let call = |_| {
            let (mut turn, running, most) = (turns.join(kind), running.clone(), most.clone());
            spawn_local(async move {
                if !turn.try_take(|| is_suspect) {
                    turn.wait().await;
                }
                running.set(running.get() + 1);
                most.set(most.get().max(running.get()));
                turn.limit(ready(()), pin!(sleep(Duration::from_millis(ms))))
                    .await;
                if writes {
                    turn.note_write();
                }
                running.set(running.get() - 1);
            })
        };
        let tasks = LocalSet::new();
        let all = async {
            for task in Vec::from_iter((0..10).map(call)) {
                task.await.unwrap();
            }
        };
        tasks.run_until(all).await;
        (most.get(), started.elapsed().as_secs())
    }

    #[tokio::test(flavor = "current_thread", start_paused = true)]
    async fn writers_take_turns_from_their_first_burst_if_their_code_shows_it() {
        assert_eq!(burst(&Turns::new(), Kind::Submit, true, 1500, true).await.0, 1);
        let turns = Turns::new();
        assert_eq!(burst(&turns, Kind::Submit, false, 1500, true).await.0, 10);
        assert_eq!(burst(&turns, Kind::Submit, false, 4000, true).await.0, 1);
        assert_eq!(burst(&turns, Kind::View, false, 1500, false).await, (10, 1));
    }

    #[tokio::test(flavor = "current_thread", start_paused = true)]
    async fn calls_that_do_not_write_wait_only_briefly_and_once() {
        for ms in [300, 60_000] {
            let turns = Turns::new();
            let (_, seconds) = burst(&turns, Kind::Submit, true, ms, false).await;
            assert!(seconds <= ms / 1000 + FIRST_PATIENCE.as_secs(), "{ms}: {seconds}");
            assert_eq!(burst(&turns, Kind::Submit, true, ms, false).await.0, 10);
            assert_eq!(burst(&turns, Kind::Query, true, 300, true).await.0, 1);
        }
    }

    #[test]
    fn usual_ways_to_write_a_file_are_recognised() {
        for (name, text, expected) in [
            ("handler.py", "with open('book.txt', 'a') as file:", true),
            ("store.py", "json.dump(names, open(path, mode=\"wb\"))", true),
            ("handler.py", "Path('a').write_text(name)", true),
            ("handler.py", "words = open('words.txt', 'r').read()", false),
            (
                "handler.py",
                "open('/tmp/cache', 'w').write(json.dumps(names))",
                false,
            ),
            ("handler.js", "fs.appendFileSync('book.txt', name)", true),
            ("handler.js", "names.map((name) => name > 1)", false),
            ("handler.sh", "echo \"$name\">>book.txt", true),
            ("handler.sh", "date > \"$file\"", true),
            ("handler.sh", "echo '<b>hello</b>' 2>/dev/null >&2", false),
            ("notes.txt", "open('a', 'w') >> b", false),
        ] {
            let folder = tempfile::tempdir().unwrap();
            fs::write(folder.path().join(name), text).unwrap();
            assert_eq!(may_write(folder.path()), expected, "{text}");
        }
    }
}
