//! Calls the real decisions about earlier copies, as the controller does.

use api::{
    Generation,
    apps::{Model, Service},
    v1,
};
use cluster::{
    AppAction,
    apps::{
        AppChange,
        copies::{self, thinning::Ages},
        update::{
            Edition,
            begin::{Decision, Request, decide},
            plan::Trials,
        },
    },
};

use super::super::Leader;

/// The timers that a leader keeps in memory.
#[derive(Default)]
pub(super) struct Timers(Trials, Ages);

impl Timers {
    pub(super) fn observe(&mut self, leader: &Leader) -> Vec<AppAction> {
        let mut actions = self.0.observe(leader.nodes(), leader.now());
        actions.extend(self.1.observe(&leader.state, leader.now()));
        actions.extend(copies::next(leader.nodes(), leader.wall()));
        actions.extend((!leader.state.apps().labels_copies()).then_some(AppAction::LabelCopies));
        actions
    }
}

/// Returns the change and the notes for a script's deployment of another image.
pub(super) fn update(leader: &Leader, edition: Edition, no_copy: bool) -> (AppChange, Vec<String>) {
    let request = Request {
        edition,
        model: &Model {
            services: [("db".to_owned(), Service::default())].into(),
            ..Model::default()
        },
        choices: &v1::UpdateApp {
            no_copy,
            ..v1::UpdateApp::default()
        },
        deployment: Some([].into()),
    };
    match decide(leader.nodes(), "shop", leader.shop(), request, leader.wall()) {
        Ok(Decision::Begin(update, notes)) => (
            AppChange::Update(update),
            notes.iter().map(ToString::to_string).collect(),
        ),
        other => panic!("a script's deployment must succeed: {other:?}"),
    }
}

pub(super) fn use_copy(leader: &Leader, copy: Generation) -> AppAction {
    copies::use_copy(leader.nodes(), copy).unwrap()
}
