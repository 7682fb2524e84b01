//! API responses about lessons and pupils.

use std::{cmp::Reverse, sync::Arc};

use api::v1;

use crate::{
    lessons::{Lesson, Pupil},
    state::State,
};

/// Returns all lessons, newest first.
pub fn all(state: &State) -> Vec<v1::Lesson> {
    let mut lessons: Vec<_> = state.lessons().iter().collect();
    lessons.sort_by_key(|(_, lesson)| Reverse(lesson.began));
    let lesson = |(code, lesson): (&String, &Arc<Lesson>)| v1::Lesson {
        code: code.clone(),
        title: lesson.title.clone(),
        began: lesson.began.to_rfc3339(),
        by: lesson.by.clone(),
        paused: lesson.is_paused,
        closed: lesson.is_closed,
        private: lesson.is_private,
        joining_closed: lesson.is_joining_closed,
        tasks: lesson.tasks.clone(),
        tasks_version: lesson
            .tasks
            .iter()
            .filter_map(|name| state.task(name))
            .map(|task| task.source.version)
            .sum(),
        pupils: state
            .pupils(code)
            .map(|(namespace, stored)| (namespace.to_owned(), pupil(stored)))
            .collect(),
    };
    lessons.into_iter().map(lesson).collect()
}

/// Returns the pupil who owns the namespace `name`, if it belongs to a lesson.
pub fn owner(state: &State, name: &str) -> Option<v1::Pupil> {
    state.namespace(name)?.pupil.as_ref().map(pupil)
}

fn pupil(Pupil { name, colour, .. }: &Pupil) -> v1::Pupil {
    v1::Pupil {
        name: name.clone(),
        colour: *colour,
    }
}
