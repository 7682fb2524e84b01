//! Drives the decisions about one function's files, as the controller does.

use std::{collections::BTreeMap, sync::Arc};

use api::{
    FunctionName, FunctionSpec, Timestamp,
    functions::source::{DataFile, DataFiles, RunFiles, Runtime, Source},
};
use cluster::{
    Action, Command, FunctionAction, State,
    functions::data::{
        FileChanges,
        plan::{FilePlan, Planner},
    },
    leader::replaced_files::keep_replaced,
    state::command::Expect,
};

/// The contents of files, by path.
pub(super) type Folder = BTreeMap<String, String>;

pub(super) fn name() -> FunctionName {
    FunctionName::new("diary", "openfaas-fn").unwrap()
}

fn spec(image: &str) -> Arc<FunctionSpec> {
    let deployment = serde_json::from_value(serde_json::json!({"service": "diary", "image": image})).unwrap();
    Arc::new(FunctionSpec::check(&deployment, "").unwrap())
}

#[derive(Default)]
pub(super) struct Bramble {
    pub(super) state: State,
    /// The controllers' stored files, by hash.
    stored: BTreeMap<String, String>,
}

impl Bramble {
    fn store(&mut self, text: &str) -> DataFile {
        let file = DataFile::of(text.as_bytes());
        self.stored.insert(file.sha256.clone(), text.to_owned());
        file
    }

    fn read(&self, files: DataFiles) -> Folder {
        files
            .into_iter()
            .map(|(path, file)| (path, self.stored[&file.sha256].clone()))
            .collect()
    }

    /// Applies `action`, and deletes the stored files that the state no longer lists.
    pub(super) fn apply(&mut self, action: impl Into<Action>) {
        let action = keep_replaced(&self.state, action.into());
        let at = Timestamp::from_millis(self.state.revision().0 * 20_000);
        self.state
            .apply(Command::by_user("ada", at, action))
            .into_result()
            .unwrap();
        self.stored
            .retain(|hash, _| self.state.data_in_use().any(|file| file.sha256 == *hash));
    }

    pub(super) fn version(&self) -> u64 {
        self.state.current_source(&name()).unwrap().version
    }

    pub(super) fn code(&self) -> Folder {
        self.state.current_source(&name()).unwrap().source.files.clone()
    }

    pub(super) fn folder(&self) -> Folder {
        let mut folder = self.read(self.state.current_source(&name()).unwrap().data_files());
        folder.extend(self.code());
        folder
    }

    pub(super) fn deploy(&mut self, mut files: Folder) {
        files.entry("handler.py".to_owned()).or_default();
        let source = Arc::new(Source {
            runtime: Runtime::Python,
            files,
        });
        self.apply(FunctionAction::DeploySource {
            spec: spec("bramble/python"),
            source,
            expect: Expect::Any,
        });
    }

    pub(super) fn deploy_image(&mut self) {
        self.apply(FunctionAction::PutFunction {
            spec: spec("bramble/env"),
            expect: Expect::Any,
        });
    }

    fn planner(&self) -> Planner<'_> {
        Planner::new(&self.state, &name()).unwrap()
    }

    fn execute(&mut self, plan: FilePlan) -> String {
        for text in &plan.texts {
            self.store(text);
        }
        if let Some(action) = plan.action {
            self.apply(action);
        }
        plan.notice.unwrap_or_default().to_string()
    }

    pub(super) fn upload(&mut self, path: &str, text: &str) -> String {
        let files = [(path.to_owned(), Some(self.store(text)))].into();
        self.execute(self.planner().upload(&files).unwrap())
    }

    /// Stores a data file without a record of where it came from.
    pub(super) fn store_without_origin(&mut self, path: &str, text: &str) {
        let changes = FileChanges {
            data: [(path.to_owned(), Some(self.store(text)))].into(),
            ..FileChanges::default()
        };
        let based_on = self.version();
        self.apply(FunctionAction::ChangeFiles {
            name: name(),
            based_on,
            changes,
        });
    }

    /// Saves a run that turned `before` into `after`, and returns the notice.
    pub(super) fn finish_run(&mut self, base: u64, before: &Folder, after: &Folder, killed: bool) -> String {
        let mut run = RunFiles {
            function: name(),
            user: "ada".to_owned(),
            base,
            changes: BTreeMap::new(),
            killed,
            failed: killed,
            emptied: Default::default(),
            lost: false,
        };
        let mut written = DataFiles::new();
        for path in before.keys().chain(after.keys()) {
            let related = api::functions::source::database_files(path);
            if related.iter().all(|path| before.get(path) == after.get(path)) {
                continue;
            }
            let text = after.get(path);
            written.extend(text.map(|text| (path.clone(), self.store(text))));
            if killed && text.is_some_and(String::is_empty) {
                run.emptied.insert(path.clone());
            } else {
                run.changes
                    .insert(path.clone(), text.cloned().map(String::into_bytes));
            }
        }
        self.execute(self.planner().run(&run, &written))
    }

    /// Returns the ids and contents of the sets of earlier files, newest first.
    pub(super) fn sets(&self) -> Vec<(u64, Folder)> {
        let sets = cluster::views::earlier_files(&self.state, &name()).unwrap().sets;
        sets.into_iter()
            .map(|set| (set.id, self.read(set.files)))
            .collect()
    }

    pub(super) fn restore(&mut self, index: usize) {
        let (id, files) = self.sets().remove(index);
        let texts = files
            .into_iter()
            .map(|(path, text)| (path, text.into_bytes()))
            .collect();
        self.execute(self.planner().restore(id, &texts).unwrap());
    }
}
