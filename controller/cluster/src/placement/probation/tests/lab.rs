//! Runs a leader against simulated nodes that follow their orders. Code that starts with `broken` cannot be loaded, and a
//! replica whose variable `acts` starts with `crashes` does so every ten seconds.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::{
    FunctionName, Message, NodeId, ReplicaId,
    functions::source::{DataFile, Runtime, Source, SourceResponse, TriedCode},
    leader::sync::{CallError, DesiredReplica, Phase, ReplicaReport},
    v1,
};

use crate::{
    Action, FunctionAction, LeaderMemory, PlacementAction, State, VersionAction,
    functions::{
        Function,
        data::FileChanges,
        fallback::Stage,
        source::grants::granted,
        versions::{Extras, Origin},
    },
    leader::sync::{desired, receive},
    state::command::Expect,
    testing::{World, counters, moment, name, pi, report, spec},
    views,
};

pub(super) const ERROR: &str = "handler.py, line 3: SyntaxError";

pub(super) struct Lab {
    pub(super) world: World,
    pub(super) memory: LeaderMemory,
    pub(super) name: FunctionName,
    /// More fields of each deployment.
    pub(super) extra: &'static str,
    /// The nodes that report no results.
    pub(super) silent: BTreeSet<NodeId>,
    /// The reason why the nodes cannot provide new code.
    pub(super) obstacle: Option<Message>,
    /// Every action that was proposed.
    pub(super) log: Vec<Action>,
    second: u64,
    /// When each replica was first seen, and the last code that it has loaded.
    running: BTreeMap<ReplicaId, (u64, Option<String>)>,
}

fn text(response: &SourceResponse) -> &String {
    &response.source.files["handler.py"]
}

fn loads(code: &str) -> bool {
    !code.starts_with("broken")
}

fn source(code: &str) -> Arc<Source> {
    Arc::new(Source {
        runtime: Runtime::Python,
        files: [("handler.py".to_owned(), code.to_owned())].into(),
    })
}

impl Lab {
    pub(super) fn on(world: World) -> Self {
        Self {
            memory: LeaderMemory::new(&world.state, moment(0)),
            world,
            name: name("hello"),
            extra: "",
            silent: BTreeSet::new(),
            obstacle: None,
            log: Vec::new(),
            second: 0,
            running: BTreeMap::new(),
        }
    }

    pub(super) fn state(&self) -> &State {
        &self.world.state
    }

    pub(super) fn function(&self) -> &Function {
        self.state().function(&self.name).unwrap()
    }

    pub(super) fn does(&mut self, action: impl Into<Action>) -> &mut Self {
        let action = action.into();
        self.log.push(action.clone());
        self.world.apply(action).into_result().unwrap();
        self
    }

    /// Returns `action` as the leader would propose it now.
    pub(super) fn version(&self, action: FunctionAction, origin: Origin) -> VersionAction {
        VersionAction::PutVersion {
            name: self.name.clone(),
            action: Box::new(action.into()),
            extras: Box::new(Extras {
                origin,
                ..Extras::default()
            }),
            replaced: self.memory.evidence(self.state(), &self.name),
        }
    }

    pub(super) fn deploy(&mut self, acts: &str, code: &str) -> &mut Self {
        let (name, extra) = (&self.name, self.extra);
        let action = FunctionAction::DeploySource {
            spec: spec(&format!(
                r#"{name},"image":"bramble/python","envVars":{{"acts":"{acts}"}}{extra}"#
            )),
            source: source(code),
            expect: Expect::Any,
        };
        self.does(self.version(action, Origin::Edit))
    }

    pub(super) fn saving(&self, code: &str) -> VersionAction {
        let action = FunctionAction::ChangeSource {
            name: self.name.clone(),
            source: source(code),
            based_on: None,
        };
        self.version(action, Origin::Edit)
    }

    pub(super) fn save(&mut self, code: &str) -> &mut Self {
        self.does(self.saving(code))
    }

    /// Writes or deletes the data file `path`.
    pub(super) fn write(&mut self, path: &str, contents: Option<&str>, origin: Origin) -> &mut Self {
        let action = FunctionAction::ChangeFiles {
            name: self.name.clone(),
            based_on: self.function().source.as_ref().unwrap().version,
            changes: FileChanges {
                data: [(
                    path.to_owned(),
                    contents.map(|text| DataFile::of(text.as_bytes())),
                )]
                .into(),
                by_run: origin == Origin::Run,
                ..FileChanges::default()
            },
        };
        self.does(self.version(action, origin))
    }

    pub(super) fn scale(&mut self, replicas: u32) -> &mut Self {
        self.does(PlacementAction::scale(self.name.clone(), replicas, ""))
    }

    pub(super) fn elect(&mut self) -> &mut Self {
        self.memory = LeaderMemory::new(self.state(), moment(self.second * 1000));
        self
    }

    /// Lets the nodes report and the leader decide, once a second.
    pub(super) fn run(&mut self, seconds: u64) -> &mut Self {
        for _ in 0..seconds {
            self.second += 1;
            let now = moment(self.second * 1000);
            for number in 1..=self.state().nodes().len() as u128 {
                let mut request = report(self.state(), number);
                for (id, order) in desired(self.state(), pi(number)) {
                    let report = request.replicas.as_mut().unwrap().get_mut(&id).unwrap();
                    self.behave(pi(number), id, &order, report);
                }
                let actions = receive(&self.world.state, &mut self.memory, pi(number), &request, now);
                self.propose(actions.unwrap());
            }
            let actions = self.memory.pass(&self.world.state, pi(1), now);
            self.propose(actions);
        }
        self
    }

    /// Reports that each of the `calls` so far has failed, the last one with `error`.
    pub(super) fn fail_calls(&mut self, calls: u64, error: &'static str) -> &mut Self {
        let mut failed = counters("hello", 0, 0);
        failed.finished.insert(500, calls);
        failed.error = Some(CallError {
            at: self.state().activity().last().unwrap().time,
            text: error.into(),
            response: None,
            in_a_row: calls,
        });
        let mut request = report(self.state(), 1);
        request.counters = vec![failed];
        let (state, now) = (&self.world.state, moment(self.second * 1000));
        self.memory.failures.record(state, pi(1), &request, now);
        self.run(5)
    }

    fn propose(&mut self, actions: Vec<Action>) {
        for action in actions {
            self.log.push(action.clone());
            self.world.apply(action);
        }
    }

    pub(super) fn code_on(&self, node: NodeId, version: u64) -> SourceResponse {
        granted(self.state(), node, &self.name, Some(version)).unwrap()
    }

    /// Returns the code that an ordinary call to a replica runs.
    fn code_for_calls(&self, node: NodeId, id: ReplicaId, order: &DesiredReplica) -> String {
        let saved = self.code_on(node, order.version);
        let loaded = self.running.get(&id).and_then(|(_, loaded)| loaded.as_ref());
        let fallback = saved
            .fallback
            .as_deref()
            .map(text)
            .or(loaded.filter(|_| order.is_update));
        let fallback = fallback.filter(|_| saved.is_rejected || !loads(text(&saved)));
        fallback.unwrap_or(text(&saved)).clone()
    }

    fn behave(&mut self, node: NodeId, id: ReplicaId, order: &DesiredReplica, report: &mut ReplicaReport) {
        if let Some(reason) = &self.obstacle {
            (report.phase, report.reason) = (Phase::Ready, reason.clone());
            (report.source, report.tried) = (Some(order.version), None);
            return;
        }
        let (saved, serving) = (
            self.code_on(node, order.version),
            self.code_for_calls(node, id, order),
        );
        let (born, loaded) = self.running.entry(id).or_insert((self.second, None));
        let age = self.second - *born;
        if age == 0 {
            return;
        }
        if loads(&serving) {
            *loaded = Some(serving);
        }
        let error = (!loads(text(&saved))).then(|| Message::from(ERROR));
        let crashes = order.spec.env["acts"].starts_with("crashes");
        (report.phase, report.reason) = match &error {
            _ if crashes && age.is_multiple_of(10) => (Phase::Failing, "it exited; last output: oops".into()),
            Some(error) if order.is_update => (Phase::Failing, error.clone()),
            _ => (Phase::Ready, Message::default()),
        };
        report.restarts = if crashes {
            u32::try_from((age - 1) / 10).unwrap()
        } else {
            0
        };
        report.source = Some(saved.version);
        report.tried = (!self.silent.contains(&node)).then(|| TriedCode {
            version: saved.version,
            error: error.map(Into::into),
        });
    }

    /// Returns the variable and the code of each replica that takes ordinary calls, as in `acts+code`.
    pub(super) fn serves(&self) -> Vec<String> {
        let state = self.state();
        let serving = state
            .replicas_of(&self.name)
            .filter(|(_, replica)| state.is_serving(replica));
        serving
            .map(|(id, replica)| {
                let order = &desired(state, replica.node)[&id];
                format!(
                    "{}+{}",
                    order.spec.env["acts"],
                    self.code_for_calls(replica.node, id, order)
                )
            })
            .collect()
    }

    #[track_caller]
    pub(super) fn shows(&mut self, serving: &[&str], stage: Option<Stage>) -> &mut Self {
        assert_eq!(self.serves(), serving);
        assert_eq!(self.function().stage(), stage);
        self
    }

    pub(super) fn replicas(&self) -> Vec<ReplicaId> {
        self.state().replicas().keys().copied().collect()
    }

    pub(super) fn view(&self) -> v1::Function {
        views::function(self.state(), &self.memory, &self.name).unwrap()
    }

    pub(super) fn trial(&self) -> v1::Trial {
        self.view().trial.unwrap()
    }

    pub(super) fn note(&self) -> String {
        self.trial().note.unwrap().text.into()
    }

    pub(super) fn summary(&self) -> v1::FunctionSummary {
        views::function_summaries(self.state(), &self.memory).remove(0)
    }
}
