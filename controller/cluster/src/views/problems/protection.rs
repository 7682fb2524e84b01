//! Finds functions that are stored with a misspelt or misplaced access rule.

use std::time::Duration;

use api::{ToMessage, message, nodes::sensors::Severity, problems::ProblemKind};

use super::Evidence;
use crate::{
    access::visibility::is_private_function,
    problems::{Onset, Problem, Survey},
};

pub(super) fn check(&Evidence { state, .. }: &Evidence<'_>, survey: &mut Survey) {
    for (name, function) in state.functions() {
        let Some(rule) = function.spec.stray_rules().into_iter().next() else {
            continue;
        };
        let texts = [
            message!(
                "problems.access-rule-ignored",
                "An access rule of {name} has no effect",
                name
            ),
            rule.message().sentence(),
            message!(
                "problems.access-rule-ignored-fix",
                "Correct or remove the key in the function's settings and in its stack file."
            ),
        ];
        let id = ProblemKind::AccessRuleIgnored.id(name);
        let link = format!("/ui/functions/{}/{}", name.namespace(), name.name());
        let problem = Problem {
            // Without a function, only admins see the problem.
            function: (!is_private_function(state, name)).then(|| name.clone()),
            ..Problem::new(&id, Severity::Warning, &link, texts)
        };
        // Pupils' names must not leave the bramble in an alert.
        let onset = match state.pupil(name.namespace()) {
            Some(_) => Onset::ListOnly,
            None => Onset::After(Duration::ZERO),
        };
        survey.add(problem, onset);
    }
}
