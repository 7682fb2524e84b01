//! State transitions for lessons.

use std::sync::Arc;

use api::{FunctionName, message};

use crate::{
    lessons::{Lesson, MAX_LESSONS, MAX_PUPILS, Pupil},
    state::{
        activity::{About, Kind},
        apply::Change,
        limit::{self, too_many},
        outcome::Refusal,
    },
};

impl Change<'_> {
    pub(crate) fn start_lesson(&mut self, code: String, lesson: Lesson) -> Result<(), Refusal> {
        if self.state.lessons.contains_key(&code) {
            return Err(Refusal::LessonExists);
        }
        if self.state.lessons.len() >= MAX_LESSONS {
            return Err(too_many(limit::LESSONS, MAX_LESSONS));
        }
        let text = message!(
            "lessons.started",
            "The lesson {title} started.",
            title = lesson.title
        );
        self.record(Kind::Class, About::bramble(), text);
        self.state.lessons.insert(code, Arc::new(lesson));
        Ok(())
    }

    /// Adds a pupil to a lesson. A pupil whose user account was removed can rejoin and keeps their work.
    pub(crate) fn join_lesson(
        &mut self,
        code: String,
        namespace: String,
        pupil: Pupil,
    ) -> Result<(), Refusal> {
        let lesson = self.state.lessons.get(&code).cloned();
        let lesson = lesson.ok_or(Refusal::NoSuchLesson)?;
        let same = self
            .state
            .pupils(&code)
            .find(|(_, other)| other.name == pupil.name)
            .map(|(existing, _)| existing.to_owned());
        let is_returning = match same {
            Some(existing) if existing != namespace || self.state.users.contains_key(&existing) => {
                return Err(Refusal::AlreadyJoined(pupil.name));
            }
            same => same.is_some(),
        };
        if lesson.is_closed {
            return Err(Refusal::ClassClosed(lesson.title.clone()));
        }
        if lesson.is_joining_closed && !is_returning {
            return Err(Refusal::JoiningClosed(lesson.title.clone()));
        }
        if self.state.users.contains_key(&namespace) {
            return Err(Refusal::UserExists(namespace));
        }
        self.check_room_for_user()?;
        let text = message!(
            "lessons.pupil-joined",
            "{name} joined the lesson {title}.",
            name = pupil.name,
            title = lesson.title
        );
        if !is_returning {
            if self.state.namespace(&namespace).is_some() {
                return Err(Refusal::NamespaceExists(namespace));
            }
            if self.state.pupils(&code).count() >= MAX_PUPILS {
                return Err(too_many(limit::PUPILS, MAX_PUPILS));
            }
            let pupil = Pupil {
                lesson: code,
                ..pupil
            };
            self.create_pupil_namespace(namespace.clone(), lesson.quota, pupil)?;
        }
        self.create_pupil(namespace.clone());
        self.record(Kind::ClassJoined, About::name(&namespace), text);
        Ok(())
    }

    pub(crate) fn pause_lesson(&mut self, code: &str, paused: bool) -> Result<(), Refusal> {
        let lesson = self.state.lessons.get_mut(code).ok_or(Refusal::NoSuchLesson)?;
        if lesson.is_paused == paused {
            return Ok(());
        }
        let lesson = Arc::make_mut(lesson);
        lesson.is_paused = paused;
        let text = if paused {
            message!(
                "lessons.was-paused",
                "The lesson {title} was paused.",
                title = lesson.title
            )
        } else {
            message!(
                "lessons.resumed",
                "The lesson {title} was resumed.",
                title = lesson.title
            )
        };
        self.record(Kind::Class, About::bramble(), text);
        self.exempt_from_pause(self.state.exempt_from_pause.clone());
        Ok(())
    }

    /// Exempts `function` from its lesson's pause. Clears the exemption instead if the class is closed or no longer
    /// paused.
    pub(crate) fn exempt_from_pause(&mut self, function: Option<FunctionName>) {
        self.state.exempt_from_pause = function.filter(|function| self.state.is_paused(function));
    }

    pub(crate) fn end_lesson(&mut self, code: &str, keep: bool) -> Result<(), Refusal> {
        let pupils = self.state.pupils(code).map(|(name, _)| name.to_owned());
        let pupils: Vec<String> = pupils.collect();
        let lesson = self.state.lessons.remove(code).ok_or(Refusal::NoSuchLesson)?;
        self.exempt_from_pause(self.state.exempt_from_pause.clone());
        if lesson.is_private {
            self.routes_changed();
        }
        for name in pupils {
            if !keep {
                self.delete_namespace(&name);
                continue;
            }
            self.delete_pupil(&name);
            if let Some(namespace) = self.state.namespaces.get_mut(&name) {
                Arc::make_mut(namespace).pupil = None;
            }
        }
        let text = if keep {
            message!(
                "lessons.ended-work-kept",
                "The lesson {title} ended, and the pupils' work was kept.",
                title = lesson.title
            )
        } else {
            message!(
                "lessons.ended-work-removed",
                "The lesson {title} ended, and the pupils' work was removed.",
                title = lesson.title
            )
        };
        self.record(Kind::ClassRemoved, About::bramble(), text);
        Ok(())
    }
}
