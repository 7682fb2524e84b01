//! Lessons: a class joins with a code, and each pupil gets a namespace.

mod action;
pub(crate) mod apply;
#[cfg(test)]
mod tests;
pub mod view;

use std::{collections::BTreeMap, sync::Arc};

use api::{Quota, Timestamp};
use serde::{Deserialize, Serialize};

pub use action::LessonAction;

use crate::state::State;

/// Maximum number of lessons.
pub const MAX_LESSONS: usize = 32;

/// The maximum number of pupils per lesson. Anyone with the code can join, so a limit is needed.
pub const MAX_PUPILS: usize = 100;

/// A lesson. Anyone with its code can join and gets a namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lesson {
    /// Its title.
    pub title: String,
    /// When it started.
    pub began: Timestamp,
    /// The user who started it.
    pub by: String,
    /// The quota of each pupil's namespace.
    #[serde(default)]
    pub quota: Quota,
    /// Whether it is paused. If so, its pupils cannot make changes, and their functions have no replicas.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_paused: bool,
}

/// The owner of a namespace in a lesson. The pupil's user has the same name as the namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pupil {
    /// The code of the lesson.
    pub lesson: String,
    /// The name, as typed.
    pub name: String,
    /// A colour, from 0 to 11.
    pub colour: u8,
}

impl State {
    /// All lessons, by code.
    pub fn lessons(&self) -> &BTreeMap<String, Arc<Lesson>> {
        &self.lessons
    }

    /// The namespaces of the lesson `code`, with their owners.
    pub fn pupils<'a>(&'a self, code: &'a str) -> impl Iterator<Item = (&'a str, &'a Pupil)> {
        let owned = self.namespaces.iter();
        let owned = owned.filter_map(|(name, namespace)| Some((name.as_str(), namespace.pupil.as_ref()?)));
        owned.filter(move |(_, pupil)| pupil.lesson == code)
    }

    /// Whether the namespace `name` belongs to a pupil.
    pub(crate) fn is_in_lesson(&self, name: &str) -> bool {
        self.namespaces
            .get(name)
            .is_some_and(|namespace| namespace.pupil.is_some())
    }

    /// The lesson that the namespace `name` belongs to, while it is paused.
    pub fn paused_lesson(&self, name: &str) -> Option<&Lesson> {
        let pupil = self.namespaces.get(name)?.pupil.as_ref()?;
        let lesson = self.lessons.get(&pupil.lesson)?;
        lesson.is_paused.then_some(lesson)
    }
}
