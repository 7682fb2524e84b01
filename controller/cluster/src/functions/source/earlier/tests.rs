use api::{
    encoding::versioned::{decode, encode},
    functions::source::{Runtime, Source},
};

use super::*;
use crate::{
    Action, BackupAction,
    backup::items,
    leader::admission::admit,
    state::command::Expect,
    testing::{World, bramble, name, spec},
    views,
};

impl World {
    /// Saves version `number` of a program of about `size` bytes, as the leader would.
    fn save_version(&mut self, function: &str, number: usize, size: usize) {
        let lines = (0..size / 16).map(|line| format!("print({line:8})\n"));
        let code = format!("# {number:5}\n{}", lines.collect::<String>());
        let action = FunctionAction::DeploySource {
            spec: spec(&format!(r#"{function},"image":"bramble/python""#)),
            source: Arc::new(Source {
                runtime: Runtime::Python,
                files: [("handler.py".to_owned(), code)].into(),
            }),
            expect: Expect::Any,
        };
        self.admit_and_apply(action.into());
    }

    fn admit_and_apply(&mut self, action: Action) {
        let admitted = admit(&self.state, &[], action).unwrap();
        self.apply(admitted.action).into_result().unwrap();
    }

    /// Closes the class that [`World::lesson`] started, changes its join code to `code`, and compresses its pupils'
    /// source history.
    fn close_as(&mut self, code: &str) {
        let mut lesson = self.state.lessons.remove("class").unwrap();
        Arc::make_mut(&mut lesson).is_closed = true;
        self.state.lessons.insert(code.to_owned(), lesson);
        let namespaces = self.state.namespaces.values_mut();
        for pupil in namespaces.filter_map(|namespace| Arc::make_mut(namespace).pupil.as_mut()) {
            if pupil.lesson == "class" {
                code.clone_into(&mut pupil.lesson);
            }
        }
        while let Some(action) = next_compression(&self.state) {
            self.apply(action).into_result().unwrap();
        }
    }

    fn history(&self, function: &str) -> Vec<Arc<SourceVersion>> {
        self.state.function(&name(function)).unwrap().sources().collect()
    }
}

#[test]
fn compression_shrinks_the_history_without_losing_versions() {
    let mut world = bramble().lesson(&["ada"]);
    (0..20).for_each(|number| world.save_version("game.ada", number, 2048));
    assert_eq!(next_compression(&world.state), None, "the class is open");
    let (history, size) = (world.history("game.ada"), encode(&world.state).len());
    let changes = |state: &State| views::source_changes(state, &name("game.ada"), history[5].version, None);
    let diff = changes(&world.state).unwrap();

    world.close_as("7b");
    let stored = encode(&world.state);
    assert!(stored.len() < size / 4, "{} of {size} bytes", stored.len());
    world.state = decode(&stored).unwrap();
    assert_eq!(world.history("game.ada"), history);
    assert_eq!(changes(&world.state), Some(diff));

    world.save_version("game.ada", 20, 2048);
    assert_eq!(world.history("game.ada")[..19], history[1..]);
}

#[test]
fn closed_classes_do_not_count_towards_the_source_code_limit() {
    // Give each pupil a share as large as the whole pool, so that the five classes together exceed every bramble-wide
    // limit.
    let mut world = bramble();
    for pupil in ["ada", "ben", "cleo", "dora", "emil"] {
        world = world.lesson(&[pupil]);
        let namespace = Arc::make_mut(world.state.namespaces.get_mut(pupil).unwrap());
        namespace.shares = [(api::access::shares::Resource::Source, 16 << 20)].into();
        for function in (0..15).map(|number| format!("f{number}.{pupil}")) {
            world.save_version(&function, 0, 240 << 10);
            let saved = Arc::make_mut(world.state.functions.get_mut(&name(&function)).unwrap());
            let deflated = Arc::from("");
            saved.earlier_sources = EarlierSources::Compressed {
                bytes: 760 << 10,
                deflated,
            };
        }
        (0..2).for_each(|number| world.save_version(&format!("last.{pupil}"), number, 2048));
        assert_eq!(world.history(&format!("last.{pupil}")).len(), 2);
        world.close_as(pupil);
    }
    let mut restored = bramble();
    let (revision, items) = (world.state.revision(), items(&world.state));
    restored.admit_and_apply(BackupAction::Restore { revision, items }.into());
    assert_eq!(restored.history("last.emil"), world.history("last.emil"));
}

#[test]
fn corrupt_compressed_history_is_treated_as_empty() {
    for deflated in ["", "!", "AAAA"].map(Arc::from) {
        assert_eq!(EarlierSources::Compressed { bytes: 1, deflated }.versions(), []);
    }
}
