//! The function that the tests deploy and roll back.

use super::*;

/// One function, which its owner changes in the way that the controller does.
pub(super) struct Shop {
    pub(super) world: World,
    pub(super) name: &'static str,
}

impl Shop {
    pub(super) fn new() -> Self {
        let mut shop = Self {
            world: bramble(),
            name: "shop",
        };
        shop.apply(FunctionAction::PutSecret {
            name: SecretName::new("openfaas-fn", "key"),
            value: Sealed("value".to_owned()),
            expect: Expect::Any,
        });
        shop
    }

    pub(super) fn function(&self) -> &Function {
        self.world.state.function(&name(self.name)).unwrap()
    }

    pub(super) fn source(&self) -> &SourceVersion {
        self.function().source.as_ref().unwrap()
    }

    pub(super) fn handler(&self) -> &str {
        &self.source().source.files["handler.py"]
    }

    pub(super) fn numbers(&self) -> Vec<u64> {
        let versions = self.function().earlier_versions();
        versions.iter().map(|version| version.record.number).collect()
    }

    pub(super) fn apply(&mut self, action: impl Into<Action>) {
        let command = Command::by_user(name(self.name).namespace(), Timestamp::default(), action);
        self.world.state.apply(command).into_result().unwrap();
    }

    /// Returns the new version's number.
    pub(super) fn put(&mut self, action: impl Into<Action>, extras: Extras) -> u64 {
        let mut action = action.into();
        let name = changed_function(&action).unwrap().0.clone();
        if extras.files.is_none() {
            action = keep_replaced(&self.world.state, action);
        }
        self.apply(VersionAction::PutVersion {
            name,
            action: Box::new(action),
            extras: Box::new(extras),
            replaced: None,
        });
        self.function().number()
    }

    /// Ends the trial of the latest version, and returns its number.
    pub(super) fn judge(&mut self, stage: Option<Stage>) -> u64 {
        let function = self.function();
        let (version, number) = (function.version, function.number());
        if function.fallback.is_some() {
            self.apply(FallbackAction::JudgeUpdate {
                name: name(self.name),
                version,
                stage,
                reason: Message::from("line 3"),
                restricted: None,
                number: Some(number),
                proven: None,
            });
        }
        number
    }

    /// `settings` has further JSON fields, each after a comma.
    pub(super) fn start(&mut self, text: &str, settings: &str) {
        let action = FunctionAction::DeploySource {
            spec: spec(&format!(r#"{},"image":"bramble/python"{settings}"#, self.name)),
            source: code(text),
            expect: Expect::Any,
        };
        self.put(action, Extras::default());
    }

    pub(super) fn deploy(&mut self, text: &str, settings: &str) -> u64 {
        self.start(text, settings);
        self.judge(None)
    }

    pub(super) fn deploy_broken(&mut self, text: &str, settings: &str) -> u64 {
        self.start(text, settings);
        self.judge(Some(Stage::Failed))
    }

    pub(super) fn deploy_image(&mut self, facts: ImageFacts, stage: Option<Stage>) -> u64 {
        let action = FunctionAction::PutFunction {
            spec: spec(&format!(r#"{},"image":"shop:latest""#, self.name)),
            expect: Expect::Any,
        };
        self.put(action, Extras::default());
        self.apply(FunctionAction::PinImage {
            function: name(self.name),
            version: self.function().version,
            facts: Arc::new(facts),
        });
        self.judge(stage)
    }

    pub(super) fn planner(&self) -> Planner<'_> {
        Planner::new(&self.world.state, &name(self.name)).unwrap()
    }

    pub(super) fn upload(&mut self, path: &str, file: DataFile) -> u64 {
        let plan = self.planner().upload(&[(path.to_owned(), Some(file))].into());
        self.put(plan.unwrap().action.unwrap(), Extras::default());
        self.judge(None)
    }

    pub(super) fn run_writes(&mut self, path: &str, text: &str) {
        let run =
            json!({"function": name(self.name), "user": "ada", "base": self.source().version, "changes": {}});
        let mut run: RunFiles = serde_json::from_value(run).unwrap();
        run.changes.insert(path.to_owned(), Some(text.into()));
        let plan = self.planner().run(&run, &[(path.to_owned(), file(text))].into());
        let extras = Extras {
            origin: Origin::Run,
            ..Extras::default()
        };
        self.put(plan.action.unwrap(), extras);
    }

    pub(super) fn plan(&self, wanted: Option<u64>) -> Result<Rollback, Message> {
        let number = choose(self.function(), wanted)?;
        plan(
            &self.world.state,
            &Reports::new(moment(0)),
            &name(self.name),
            number,
        )
    }

    /// Returns the notes.
    pub(super) fn roll_back(&mut self, wanted: Option<u64>) -> String {
        let Rollback {
            action,
            extras,
            notes,
        } = self.plan(wanted).unwrap();
        self.put(action, extras);
        self.judge(None);
        Message::join(" ", notes).to_string()
    }

    /// Returns the function in a new bramble that has restored a backup of this one.
    pub(super) fn restored(&self) -> Self {
        let stored = serde_json::to_string(&backup::items(&self.world.state)).unwrap();
        let restore = Action::from(BackupAction::Restore {
            revision: self.world.state.revision(),
            items: serde_json::from_str(&stored).unwrap(),
        });
        assert!(restore.is_new());
        Self {
            world: bramble().does(restore),
            name: self.name,
        }
    }
}
