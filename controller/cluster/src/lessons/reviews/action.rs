//! The action that stores a teacher's review.

use std::{fmt, sync::Arc};

use api::FunctionName;
use serde::{Deserialize, Serialize};

use super::Review;
use crate::{
    roles::{Permission, Requirement},
    state::{State, action::FeatureAction, apply::Change, outcome::Refusal},
};

/// A change to the review of a pupil's answer. It leaves no entry in the activity list, which classmates can read.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReviewAction {
    /// Replace the review of a pupil's function, even in a class that is paused or closed.
    SetReview {
        /// The pupil's function.
        function: FunctionName,
        /// The new review. An empty one is not stored.
        review: Review,
    },
}

impl FeatureAction for ReviewAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        let Self::SetReview { function, review } = self;
        if change.state.function(&function).is_none() || !change.state.is_in_lesson(function.namespace()) {
            return Err(Refusal::NoSuchFunction(function));
        }
        change.with_pupil(function.namespace(), |pupil| {
            if review == Review::default() {
                pupil.reviews.remove(function.name());
            } else {
                pupil.reviews.insert(function.name().to_owned(), Arc::new(review));
            }
        });
        Ok(())
    }

    fn requirement<'a>(&'a self, _: &'a State) -> Requirement<'a> {
        Requirement::global(Permission::Teach)
    }

    fn takes_space(&self) -> bool {
        let Self::SetReview { review, .. } = self;
        *review != Review::default()
    }
}

impl fmt::Display for ReviewAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("review a pupil's answer")
    }
}

impl Change<'_> {
    /// Removes the review of a function that is being deleted.
    pub(crate) fn forget_review(&mut self, name: &FunctionName) {
        let pupil = self.state.pupil(name.namespace());
        if pupil.is_some_and(|pupil| pupil.reviews.contains_key(name.name())) {
            self.with_pupil(name.namespace(), |pupil| _ = pupil.reviews.remove(name.name()));
        }
    }
}
