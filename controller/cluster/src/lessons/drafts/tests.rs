use api::{
    FunctionSpec,
    functions::source::Runtime,
    lessons::drafts::{DraftReceipt, NewDraft},
};

use super::{
    pending::{MAX_CLASS_BYTES, MAX_DRAFTS, MAX_PUPIL_BYTES},
    *,
};
use crate::{
    FunctionAction,
    merges::drafts::save_as_functions,
    state::command::Expect,
    testing::{World, bramble, spec},
};

const NOW: Timestamp = Timestamp::from_millis(4_000_000_000_000);

fn code(text: &str) -> Source {
    Source {
        runtime: Runtime::Python,
        files: [("handler.py".to_owned(), text.to_owned())].into(),
    }
}

fn draft(function: &str, text: &str) -> NewDraft {
    NewDraft {
        function: function.to_owned(),
        based_on: None,
        source: code(text),
        replaces: BTreeMap::new(),
    }
}

fn hello() -> FunctionName {
    FunctionName::new("hello", "ada").unwrap()
}

fn save_hello(text: &str) -> FunctionAction {
    let spec = FunctionSpec {
        name: hello(),
        image: Runtime::Python.image().to_owned(),
        ..FunctionSpec::clone(&spec("hello"))
    };
    FunctionAction::DeploySource {
        spec: Arc::new(spec),
        source: Arc::new(code(text)),
        expect: Expect::Any,
    }
}

struct Class {
    world: World,
    pending: PendingDrafts,
}

impl Class {
    /// A class in which Ada has the function `hello`.
    fn of(pupils: &[&str]) -> Self {
        Self {
            world: bramble().pi(1).lesson(pupils).does(save_hello("saved")),
            pending: PendingDrafts::default(),
        }
    }

    fn put(&mut self, pupil: &str, editor: &str, new: NewDraft) -> Result<DraftReceipt, DraftError> {
        self.pending.put(&self.world.state, pupil, editor, new, NOW)
    }

    /// Writes the pending changes, and returns the number of commands.
    fn flush(&mut self) -> usize {
        let batches = self.pending.batches(&self.world.state);
        for batch in &batches {
            self.world.apply(batch.clone()).into_result().unwrap();
        }
        self.pending.drop_written(&self.world.state);
        batches.len()
    }

    fn stored(&self, pupil: &str) -> Vec<&str> {
        let drafts = stored(&self.world.state, pupil).iter();
        drafts
            .map(|draft| draft.source.files["handler.py"].as_str())
            .collect()
    }
}

#[test]
fn changed_drafts_of_a_class_are_written_with_one_command() {
    let mut class = Class::of(&["ada", "ben"]);
    for text in ["p", "print"] {
        assert!(!class.put("ada", "a", draft("hello", text)).unwrap().stored);
        assert!(!class.put("ben", "b", draft("", text)).unwrap().stored);
    }
    assert_eq!(class.flush(), 1);
    assert_eq!([class.stored("ada"), class.stored("ben")], [["print"], ["print"]]);
    assert!(class.put("ada", "a", draft("hello", "print")).unwrap().stored);
    class.put("ben", "c", draft("", "soon saved")).unwrap();
    assert!(class.pending.remove(&class.world.state, "ben", "c", None).stored);
    assert_eq!(class.flush(), 0);
}

#[test]
fn retried_batch_does_not_override_later_changes() {
    let mut class = Class::of(&["ada"]);
    class.put("ada", "a", draft("hello", "one")).unwrap();
    class.put("ada", "b", draft("hello", "two")).unwrap();
    class.pending.batches(&class.world.state);
    let in_flight = class.pending.batches(&class.world.state).remove(0);
    class.pending.remove(&class.world.state, "ada", "a", None);
    class.world.apply(in_flight);
    class.flush();
    assert_eq!(class.stored("ada"), ["two"]);
}

#[test]
fn draft_from_another_device_is_replaced_only_if_unchanged() {
    let mut class = Class::of(&["ada"]);
    let continuing = |tag: Option<u64>| NewDraft {
        replaces: [("laptop".to_owned(), tag.unwrap())].into(),
        ..draft("hello", "tablet")
    };
    let seen = class.put("ada", "laptop", draft("hello", "old")).unwrap().tag;
    let unseen = class.put("ada", "laptop", draft("hello", "new")).unwrap().tag;
    class.put("ada", "tablet", continuing(seen)).unwrap();
    class.pending.remove(&class.world.state, "ada", "laptop", seen);
    class.flush();
    assert_eq!(class.stored("ada"), ["new", "tablet"]);
    class.put("ada", "tablet", continuing(unseen)).unwrap();
    class.flush();
    assert_eq!(class.stored("ada"), ["tablet"]);
}

#[test]
fn draft_that_exceeds_the_per_pupil_limits_is_refused() {
    let mut class = Class::of(&["ada", "ben"]);
    for number in 0..MAX_DRAFTS {
        class.put("ada", &number.to_string(), draft("", "x")).unwrap();
    }
    assert_eq!(
        class.put("ada", "more", draft("", "y")),
        Err(DraftError::PupilFull)
    );
    let long = "x".repeat(MAX_PUPIL_BYTES);
    assert_eq!(
        class.put("ada", "0", draft("", &long)),
        Err(DraftError::PupilFull)
    );
    class.put("ben", "b", draft("", "x")).unwrap();
    class.flush();
    assert_eq!(class.stored("ada"), ["x"; MAX_DRAFTS]);
}

#[test]
fn draft_that_exceeds_the_class_limit_is_refused() {
    let names: Vec<_> = (0..MAX_CLASS_BYTES / MAX_PUPIL_BYTES)
        .map(|number| format!("p{number}"))
        .collect();
    let mut class = Class::of(
        &names
            .iter()
            .map(String::as_str)
            .chain(["ada"])
            .collect::<Vec<_>>(),
    );
    let full = "x".repeat(MAX_PUPIL_BYTES - code("").bytes());
    for name in &names {
        class.put(name, "a", draft("", &full)).unwrap();
    }
    assert_eq!(class.put("ada", "a", draft("", "x")), Err(DraftError::ClassFull));
    assert_eq!(class.flush(), 2);
}

#[test]
fn invalid_drafts_are_refused() {
    let mut class = Class::of(&["ada"]);
    assert_eq!(class.put("ada", "a b", draft("", "x")), Err(DraftError::Editor));
    assert_eq!(
        class.put("ada", "a", draft("other", "x")),
        Err(DraftError::NoTarget)
    );
    assert_eq!(
        class.put("openfaas-fn", "a", draft("", "x")),
        Err(DraftError::NoTarget)
    );
    assert!(matches!(
        class.put("ada", "a", draft("", "\0")),
        Err(DraftError::Source(_))
    ));
}

#[test]
fn saving_or_removing_a_function_clears_its_obsolete_drafts() {
    let mut class = Class::of(&["ada"]);
    class.put("ada", "a", draft("hello", "one")).unwrap();
    class.put("ada", "b", draft("hello", "two")).unwrap();
    class.flush();
    class.world.apply(save_hello("one"));
    assert_eq!(class.stored("ada"), ["two"]);
    class.put("ada", "c", draft("hello", "three")).unwrap();
    class
        .world
        .apply(FunctionAction::RemoveFunction { name: hello() });
    assert_eq!((class.flush(), class.stored("ada").len()), (0, 0));
}

#[test]
fn last_edited_prefers_a_newer_draft_to_saved_code() {
    let mut class = Class::of(&["ada"]);
    assert_eq!(last_edited(&class.world.state, "ada").as_deref(), Some("hello"));
    class.put("ada", "a", draft("", "new")).unwrap();
    class.flush();
    assert_eq!(last_edited(&class.world.state, "ada"), None);
}

#[test]
fn drafts_stay_in_order_after_the_clock_is_set_back() {
    let mut class = Class::of(&["ada"]);
    let put_in_1970 = |class: &mut Class, editor, new| {
        let now = Timestamp::default();
        class
            .pending
            .put(&class.world.state, "ada", editor, new, now)
            .unwrap();
        class.flush();
    };
    put_in_1970(&mut class, "a", draft("", "first"));
    assert_eq!(
        last_edited(&class.world.state, "ada"),
        None,
        "it is newer than the saved code"
    );
    class.put("ada", "b", draft("hello", "second")).unwrap();
    put_in_1970(&mut class, "c", draft("hello", "third"));
    assert_eq!(class.stored("ada"), ["first", "second", "third"]);
}

#[test]
fn drafts_get_distinct_editor_ids_before_a_merge() {
    let mut class = Class::of(&["ada", "ben"]);
    for (pupil, editor) in [("ada", "tablet"), ("ada", "merged1"), ("ben", "tablet")] {
        class.put(pupil, editor, draft("", pupil)).unwrap();
    }
    class.flush();
    let action = DraftAction::before_merge(&class.world.state, "ben", "ada");
    class.world.apply(action.unwrap());
    assert_eq!(class.stored("ben"), ["ben"]);
    assert_eq!(DraftAction::before_merge(&class.world.state, "ben", "ada"), None);
}

#[test]
fn drafts_are_saved_as_protected_functions_beside_the_saved_code() {
    let mut class = Class::of(&["ada"]);
    for (editor, function) in [("a", "hello"), ("b", "hello"), ("c", "")] {
        class.put("ada", editor, draft(function, editor)).unwrap();
    }
    class.flush();
    let action = save_as_functions(&class.world.state, "class").unwrap();
    let state = class.world.does(action).state;
    for (name, text) in [
        ("hello", "saved"),
        ("hello-draft-1", "a"),
        ("hello-draft-2", "b"),
        ("new-draft-1", "c"),
    ] {
        let name = FunctionName::new(name, "ada").unwrap();
        assert_eq!(*state.current_source(&name).unwrap().source, code(text));
        assert_eq!(
            state.is_protected(&state.function(&name).unwrap().spec),
            text != "saved"
        );
    }
    assert_eq!(save_as_functions(&state, "class"), None);
}
