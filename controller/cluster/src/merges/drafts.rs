//! Turns drafts into functions when a class ends and its work is kept, because only a pupil can have drafts.

use std::{collections::BTreeSet, sync::Arc};

use api::{FunctionSpec, functions::openfaas::FunctionDeployment, message};

use crate::{
    LessonAction,
    functions::source::SourceVersion,
    lessons::drafts::stored,
    state::{
        State,
        activity::{About, Kind},
        apply::Change,
        command::Actor,
    },
};

/// Returns the action that saves the drafts of the class `code` as functions such as `dice-draft-1`, if it has any.
pub fn save_as_functions(state: &State, code: &str) -> Option<LessonAction> {
    let mut drafts = Vec::new();
    for (namespace, pupil) in state.pupils(code) {
        let names = state
            .functions_in(namespace)
            .map(|(name, _)| name.name().to_owned());
        let mut used: BTreeSet<_> = names.collect();
        drafts.extend(pupil.drafts.iter().filter_map(|draft| {
            let stem = if draft.function.is_empty() {
                "new"
            } else {
                &draft.function
            };
            let mut names = (1..).map(|number: u32| format!("{stem:.50}-draft-{number}"));
            let deployment = FunctionDeployment {
                service: names.find(|name| used.insert(name.clone()))?,
                image: draft.source.runtime.image().to_owned(),
                ..FunctionDeployment::default()
            };
            let mut spec = FunctionSpec::check(&deployment, namespace).ok()?;
            // Nobody chose to publish this code.
            spec.require_auth();
            Some((draft.editor.clone(), state.with_memory_bounds(Arc::new(spec))))
        }));
    }
    (!drafts.is_empty()).then_some(LessonAction::SaveDrafts { drafts })
}

impl Change<'_> {
    /// Replaces drafts with sleeping functions. Quotas are not checked, because the code is already stored.
    pub(crate) fn save_drafts(&mut self, drafts: Vec<(String, Arc<FunctionSpec>)>) {
        for (editor, spec) in drafts {
            let name = spec.name.clone();
            let mut rest = stored(self.state, name.namespace()).to_vec();
            let index = rest.iter().position(|draft| draft.editor == editor);
            let Some(index) = index.filter(|_| self.state.function(&name).is_none()) else {
                continue;
            };
            let (draft, author) = (rest.remove(index), Actor::User(name.namespace().to_owned()));
            let source = SourceVersion::new(self.revision, Arc::clone(&draft.source), draft.at, author);
            self.insert_asleep(spec, source);
            self.set_drafts(name.namespace(), rest);
            let text = message!("drafts.saved-as", "An unsaved draft was kept as {name}.", name);
            self.record(Kind::Function, About::function(name), text);
        }
    }
}
