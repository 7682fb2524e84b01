use std::sync::Arc;

use api::functions::source::{DataFile, RunFiles, Runtime, Source};
use proptest::prelude::*;

use super::*;
use crate::{
    functions::source::SourceVersion,
    state::command::Expect,
    testing::{World, bramble, moment, name, spec},
};

const SMALL_SAVE: u64 = SAVE_BYTES + FILE_BYTES + 100;

/// A pupil's guest book.
struct Book(World);

impl Book {
    fn new() -> Self {
        let mut book = Self(bramble().pi(1).lesson(&["ada"]));
        book.deploy("book");
        book
    }

    fn deploy(&mut self, function: &str) {
        let files = [("handler.py", "one"), ("names.txt", "Ada")];
        let deploy = FunctionAction::DeploySource {
            spec: spec(&format!(r#"{function}.ada,"image":"bramble/python""#)),
            source: Arc::new(Source {
                runtime: Runtime::Python,
                files: files
                    .map(|(path, text)| (path.to_owned(), text.to_owned()))
                    .into(),
            }),
            expect: Expect::Any,
        };
        self.0.apply(deploy).into_result().unwrap();
    }

    fn current(&self, function: &str) -> Arc<SourceVersion> {
        Arc::clone(self.0.state.current_source(&name(function)).unwrap())
    }

    /// Returns the request of a call that starts now.
    fn call(&self, function: &str, files: &[(&str, Option<&str>)]) -> CallFiles {
        let current = self.current(function);
        let changes = files
            .iter()
            .map(|(path, text)| ((*path).to_owned(), text.map(Vec::from)));
        let originals = files
            .iter()
            .filter_map(|(path, _)| Some(((*path).to_owned(), current.file(path)?.sha256)));
        CallFiles {
            run: RunFiles {
                function: name(function),
                user: String::new(),
                base: current.version,
                changes: changes.collect(),
                killed: false,
                failed: false,
                emptied: BTreeSet::new(),
                lost: false,
            },
            originals: originals.collect(),
        }
    }

    fn save(&mut self, call: &CallFiles) -> Result<CallPlan, Message> {
        let changes = call.run.changes.iter();
        let written = changes.filter_map(|(path, bytes)| Some((path.clone(), DataFile::of(bytes.as_ref()?))));
        let planner = Planner::new(&self.0.state, &call.run.function).unwrap();
        let plan = planner.call(call, &written.collect())?;
        if let Some(action) = plan.change.action.clone() {
            self.0.apply(action).into_result().unwrap();
        }
        Ok(plan)
    }

    fn write(&mut self, files: &[(&str, Option<&str>)]) -> Result<CallPlan, Message> {
        let call = self.call("book.ada", files);
        self.save(&call)
    }
}

#[test]
fn calls_leave_no_trace_in_the_history_or_the_activity() {
    let mut book = Book::new();
    let events = book.0.state.activity().count();
    for count in 2..30 {
        let text = "Ada".repeat(count);
        let plan = book.write(&[("names.txt", Some(&text))]).unwrap();
        assert_eq!((plan.author.as_str(), plan.stored.len()), ("ada", 1));
        assert_eq!(plan.cost_bytes >> 10, 64);
        let stored = &book.current("book.ada").data["names.txt"];
        assert_eq!(stored.file, DataFile::of(text.as_bytes()));
    }
    let function = book.0.state.function(&name("book.ada")).unwrap();
    assert_eq!(function.sources().count(), 2);
    assert!(function.earlier_files.sets.is_empty());
    assert_eq!(book.0.state.activity().count(), events);
}

#[test]
fn each_file_is_charged_for_its_own_syncs() {
    let plan = Book::new().write(&[("a", Some("1")), ("b", Some("2")), ("c", Some("3"))]);
    assert_eq!(plan.unwrap().cost_bytes >> 10, 160);
}

#[test]
fn call_never_overwrites_a_change_that_it_has_not_seen() {
    for (first, second) in [
        (("names.txt", Some("Ada Ben")), ("names.txt", Some("Ada Cleo"))),
        (("names.txt", Some("Ada Ben")), ("names.txt", Some("Ada Ben"))),
        (("names.txt", None), ("names.txt", Some("Ada Ben"))),
        (("names.txt", Some("Ada Ben")), ("names.txt", None)),
        (("new", Some("1")), ("new", Some("1"))),
        (("new.db-wal", Some("1")), ("new.db", Some("2"))),
    ] {
        let mut book = Book::new();
        let [late, other] = [second, ("other", Some("1"))].map(|file| book.call("book.ada", &[file]));
        book.write(&[first]).unwrap();
        assert_eq!(book.save(&late), Err(changed_meanwhile(first.0)), "{second:?}");
        assert!(book.save(&other).is_ok(), "another file is no conflict");
    }
}

#[test]
fn call_changes_neither_code_nor_hidden_files() {
    let mut book = Book::new();
    for path in ["handler.py", "json.py", "requirements.txt", ".packages", "../a"] {
        let result = book.write(&[("fine", Some("1")), (path, Some("1"))]);
        assert!(result.unwrap_err().contains(path), "{path}");
    }
    let harmless = [(".lock", Some("")), ("__pycache__/a.pyc", Some("1"))];
    assert_eq!(book.write(&harmless), Ok(CallPlan::default()));
    assert!(book.current("book.ada").data.is_empty());
}

#[test]
fn failed_call_may_add_to_a_file_but_not_shorten_it() {
    for (text, is_kept) in [(Some("Ada Ben"), true), (Some(""), false), (None, false)] {
        let mut book = Book::new();
        let mut call = book.call("book.ada", &[("names.txt", text)]);
        call.run.failed = true;
        assert_eq!(book.save(&call).is_ok(), is_kept, "{text:?}");
    }
}

#[test]
fn unchanged_database_is_not_stored_again_with_its_journal() {
    let mut book = Book::new();
    book.write(&[("a.db", Some("rows"))]).unwrap();
    let plan = book.write(&[("a.db", Some("rows")), ("a.db-wal", Some("more"))]);
    assert_eq!(Vec::from_iter(plan.unwrap().stored), ["a.db-wal"]);
}

#[test]
fn calls_leave_part_of_the_share_to_the_owner() {
    let mut book = Book::new();
    book.deploy("second");
    book.write(&[("large", Some(&"a".repeat(6 << 20)))]).unwrap();
    let call = book.call("second.ada", &[("large", Some(&"b".repeat(4 << 20)))]);
    assert!(book.save(&call).unwrap_err().contains("only 75%"));
}

/// Returns how many small saves `function` can make at `ms`.
fn saves(allowances: &mut CallAllowances, function: &str, ms: u64) -> usize {
    let function = name(function);
    std::iter::from_fn(|| allowances.charge(&function, SMALL_SAVE, moment(ms)).ok()).count()
}

#[test]
fn function_and_namespace_have_a_burst_and_then_a_slow_rate() {
    let mut allowances = CallAllowances::default();
    assert_eq!(saves(&mut allowances, "one.ada", 0), 255);
    assert_eq!(saves(&mut allowances, "two.ada", 0), 255);
    assert_eq!(saves(&mut allowances, "three.ada", 0), 1);
    assert_eq!(saves(&mut allowances, "one.ben", 0), 255);
    assert_eq!(saves(&mut allowances, "one.ben", 60_000), 4);
}

#[test]
fn class_of_thirty_has_fifty_saves_each() {
    let mut allowances = CallAllowances::default();
    for save in 0..30 * 50 {
        let function = name(&format!("book.pupil{}", save % 30));
        assert_eq!(allowances.charge(&function, SMALL_SAVE, moment(0)), Ok(()));
    }
}

#[test]
fn busy_namespaces_cannot_shut_out_a_modest_one() {
    let mut allowances = CallAllowances::default();
    for minute in (0..300).step_by(5) {
        for pupil in 0..10 {
            saves(&mut allowances, &format!("book.pupil{pupil}"), minute * 60_000);
        }
        let result = allowances.charge(&name("book.ada"), SMALL_SAVE, moment(minute * 60_000));
        assert_eq!(result, Ok(()), "{minute}");
    }
}

proptest! {
    #[test]
    fn no_order_of_calls_exceeds_the_total_rate(
        calls in prop::collection::vec((0..3_u8, 0..8_u8, SAVE_BYTES..9 << 20, 0..20_000_u64), 0..200)
    ) {
        let (mut allowances, mut ms, mut written) = (CallAllowances::default(), 0, 0);
        for (function, namespace, bytes, pause) in calls {
            ms += pause;
            if allowances.charge(&name(&format!("f{function}.n{namespace}")), bytes, moment(ms)).is_ok() {
                written += bytes;
            }
            prop_assert!(written <= TOTAL_BURST + TOTAL_RATE * (ms / 1000 + 1));
        }
    }
}
