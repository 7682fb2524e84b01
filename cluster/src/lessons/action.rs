//! The actions that change lessons.

use std::fmt;

use api::{FunctionName, SessionId};
use serde::{Deserialize, Serialize};

use crate::{
    lessons::{Lesson, Pupil},
    roles::{Permission, Requirement},
    state::{State, action::FeatureAction, apply::Change, outcome::Refusal, versions::Release},
};

/// A change to lessons.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LessonAction {
    /// Start a lesson.
    StartLesson {
        /// The code that pupils use to join it.
        code: String,
        /// The lesson.
        lesson: Lesson,
    },
    /// Add a pupil to a lesson. This creates a namespace, and a user with the same name who can make changes only
    /// there.
    JoinLesson {
        /// The code of the lesson.
        code: String,
        /// The name of the namespace and of the user.
        namespace: String,
        /// The pupil.
        pupil: Pupil,
        /// The id of a new session for this user, so that joining takes only one command.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        session: Option<SessionId>,
        /// The client that opens the session.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        client: Option<String>,
    },
    /// Pause or resume a lesson.
    PauseLesson {
        /// The code of the lesson.
        code: String,
        /// Whether to pause it.
        paused: bool,
    },
    /// Let one pupil's function run for the rest of a pause, instead of any other, so that a teacher can race it.
    ExemptFromPause {
        /// The function.
        function: FunctionName,
    },
    /// End a lesson. Its pupils can no longer sign in.
    EndLesson {
        /// The code of the lesson.
        code: String,
        /// Whether to keep the pupils' namespaces and their contents.
        keep: bool,
    },
}

impl FeatureAction for LessonAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        match self {
            Self::StartLesson { code, lesson } => change.start_lesson(code, lesson),
            Self::JoinLesson {
                code,
                namespace,
                pupil,
                session,
                client,
            } => {
                change.join_lesson(code, namespace.clone(), pupil)?;
                session.map_or(Ok(()), |id| change.open_session(id, namespace, client))
            }
            Self::PauseLesson { code, paused } => change.pause_lesson(&code, paused),
            Self::ExemptFromPause { function } => {
                change.exempt_from_pause(Some(function));
                Ok(())
            }
            Self::EndLesson { code, keep } => change.end_lesson(&code, keep),
        }
    }

    fn requirement<'a>(&'a self, _: &'a State) -> Requirement<'a> {
        Requirement::global(Permission::Teach)
    }

    fn first_release(&self) -> Release {
        match self {
            Self::ExemptFromPause { .. } => Release::V0_8,
            _ => Release::V0_6,
        }
    }

    fn takes_space(&self) -> bool {
        matches!(self, Self::StartLesson { .. } | Self::JoinLesson { .. })
    }
}

impl fmt::Display for LessonAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::StartLesson { lesson, .. } => write!(f, "start the lesson {}", lesson.title),
            Self::JoinLesson { pupil, .. } => write!(f, "add {} to a lesson", pupil.name),
            Self::PauseLesson { paused: true, .. } => f.write_str("pause a lesson"),
            Self::PauseLesson { paused: false, .. } => f.write_str("resume a lesson"),
            Self::ExemptFromPause { function } => write!(f, "let {function} run during a pause"),
            Self::EndLesson { keep: true, .. } => f.write_str("end a lesson and keep its work"),
            Self::EndLesson { keep: false, .. } => f.write_str("end a lesson and remove its work"),
        }
    }
}
