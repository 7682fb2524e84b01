//! Removes what would still name a pupil after they have been erased.

use crate::{Action, LessonAction, MergeAction, ProblemAction, State};

impl State {
    /// Returns the actions that must come before `action` if it erases pupils. A muted problem names its function, and
    /// can outlast it.
    pub fn before_erasing(&self, action: &Action) -> Vec<ProblemAction> {
        let is_erased = |name: &str| match action {
            Action::Lesson(LessonAction::DeleteClass { code }) => self.is_pupil_of(code, name),
            Action::Lesson(LessonAction::RemovePupil { code, namespace }) => {
                name == namespace && self.is_pupil_of(code, name)
            }
            Action::Merge(MergeAction::MergePupil { merge, .. }) => name == merge.from,
            _ => false,
        };
        let muted = self.problems().muted.iter().filter(|(_, mute)| {
            let function = mute.problem.function.as_ref();
            function.is_some_and(|function| is_erased(function.namespace()))
        });
        muted
            .map(|(key, _)| ProblemAction::UnmuteProblem { key: key.clone() })
            .collect()
    }
}
