//! Chooses the status codes for changes that were refused or could not be committed.

use api::{ToMessage, message};
use cluster::{Refusal, access::shares::Exhausted, state::outcome::Stale};
use http::StatusCode;
use raft::ProposeError;

use crate::http::ApiError;

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        let status = match refusal {
            Refusal::NoSuchFunction(_)
            | Refusal::NoSuchNode(_)
            | Refusal::NoSuchImage(_)
            | Refusal::NoSuchUser(_)
            | Refusal::NoSuchSecret(_)
            | Refusal::NoSuchNamespace(_)
            | Refusal::NoSuchApp(_)
            | Refusal::NoSuchLesson
            | Refusal::NoSuchPupil(_)
            | Refusal::NoSource(_) => StatusCode::NOT_FOUND,
            Refusal::Quota(_)
            | Refusal::Egress { .. }
            | Refusal::ClassClosed(_)
            | Refusal::JoiningClosed(_) => StatusCode::FORBIDDEN,
            Refusal::NoRoomForSource => StatusCode::INSUFFICIENT_STORAGE,
            Refusal::AlreadyExists(_)
            | Refusal::NameTaken(_)
            | Refusal::StillThere(_)
            | Refusal::AlreadyFounded
            | Refusal::SecretExists(_)
            | Refusal::SourceChanged { .. }
            | Refusal::AnotherKey
            | Refusal::ModifiedByUser
            | Refusal::Dissolved(_)
            | Refusal::UserExists(_)
            | Refusal::NamespaceExists(_)
            | Refusal::App(_)
            | Refusal::LessonExists
            | Refusal::MergeOutdated
            | Refusal::AlreadyJoined(_)
            | Refusal::LastAdmin(_)
            | Refusal::NeedsPassword(_)
            | Refusal::DefaultNamespace
            | Refusal::TooMany { .. }
            | Refusal::Unknown
            | Refusal::Stale(Stale::Function(_) | Stale::Node(_) | Stale::Room(_) | Stale::Unfounded) => {
                StatusCode::CONFLICT
            }
        };
        Self::with_status(status, refusal.message())
    }
}

impl From<Exhausted> for ApiError {
    fn from(exhausted: Exhausted) -> Self {
        Self::with_status(StatusCode::INSUFFICIENT_STORAGE, exhausted.message())
    }
}

impl From<ProposeError> for ApiError {
    fn from(error: ProposeError) -> Self {
        if matches!(error, ProposeError::Full) {
            return Self::with_status(StatusCode::INSUFFICIENT_STORAGE, error.message());
        }
        Self::with_status(
            StatusCode::SERVICE_UNAVAILABLE,
            message!("leader.try-again", "{error}; try again in a moment", error),
        )
    }
}
