//! Closes and reopens a class, and changes its other settings.

use std::{collections::BTreeSet, sync::Arc};

use api::{FunctionName, message, v1};
use serde::{Deserialize, Serialize};

use crate::state::{
    State,
    activity::{About, Kind},
    apply::Change,
    outcome::Refusal,
};

/// New settings for a class. A field that is `None` leaves its setting unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClassChange {
    /// The class's title.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// Whether the class is closed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub is_closed: Option<bool>,
    /// Whether the class is private.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub is_private: Option<bool>,
    /// Whether the teacher is choosing that the class is not private.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_shared: bool,
    /// Whether new pupils are refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub is_joining_closed: Option<bool>,
    /// The functions that go to sleep, so that they do not all start when the class reopens. A call wakes them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub asleep: Vec<FunctionName>,
}

impl ClassChange {
    /// Returns the change that carries out `request` for the class `code`.
    pub fn plan(state: &State, code: &str, request: v1::ChangeLesson) -> Self {
        let class = state.lessons().get(code);
        // Functions are also put to sleep on reopening, because the teacher may have handed out new ones while the
        // class was closed.
        let switches = class.is_some_and(|class| request.closed == Some(!class.is_closed));
        let awake = state.functions().iter().filter(|(name, function)| {
            switches
                && function.wanted > 0
                && state.is_pupil_of(code, name.namespace())
                && state.idle_limit(&function.spec).is_some()
        });
        Self {
            title: request.title,
            is_closed: request.closed,
            is_private: request.private,
            is_shared: request.private == Some(false),
            is_joining_closed: request.joining_closed,
            asleep: awake.map(|(name, _)| name.clone()).collect(),
        }
    }
}

impl Change<'_> {
    pub(crate) fn end_first_day(&mut self, code: &str) -> Result<(), Refusal> {
        let stored = self.state.lessons.get_mut(code).ok_or(Refusal::NoSuchLesson)?;
        Arc::make_mut(stored).is_first_day_over = true;
        Ok(())
    }

    pub(crate) fn change_class(&mut self, code: &str, new: ClassChange) -> Result<(), Refusal> {
        let stored = self.state.lessons.get_mut(code).ok_or(Refusal::NoSuchLesson)?;
        let before = Arc::clone(stored);
        let class = Arc::make_mut(stored);
        class.title = new.title.unwrap_or_else(|| before.title.clone());
        class.is_closed = new.is_closed.unwrap_or(before.is_closed);
        class.is_private = new.is_private.unwrap_or(before.is_private);
        class.is_shared = !class.is_private && (new.is_shared || before.is_shared);
        class.is_joining_closed = new.is_joining_closed.unwrap_or(before.is_joining_closed);
        if *class == *before {
            return Ok(());
        }
        let (title, is_closed, is_private) = (&class.title, class.is_closed, class.is_private);
        let text = match (before.is_closed, is_closed) {
            (false, true) => message!("lessons.was-closed", "{title} was closed.", title),
            (true, false) => message!("lessons.reopened", "{title} was reopened.", title),
            _ => message!(
                "lessons.settings-changed",
                "The settings of {title} were changed.",
                title
            ),
        };
        self.record(Kind::Class, About::bramble(), text);
        if is_private != before.is_private {
            // Gateways need the new setting, because they hide a private function's errors from other callers.
            self.routes_changed();
        }
        for name in &new.asleep {
            if let Some(function) = self.state.functions.get_mut(name) {
                let function = Arc::make_mut(function);
                (function.wanted, function.scaled_by_load) = (0, false);
            }
        }
        if is_closed {
            let pupils = self.state.pupils(code).map(|(name, _)| name.to_owned());
            let pupils: BTreeSet<_> = pupils
                .filter(|name| self.state.signs_in_with_code(name))
                .collect();
            self.state
                .sessions
                .retain(|_, session| !pupils.contains(&session.user));
            self.exempt_from_pause(self.state.exempt_from_pause.clone());
        }
        Ok(())
    }
}
