//! Converts errors to HTTP responses: the only place that chooses status codes.

use api::v1;
use axum::{
    Json,
    response::{IntoResponse, Response},
};
use cluster::{
    Refusal,
    access::{permissions::Denied, shares::Exhausted},
    state::outcome::Stale,
};
use http::{HeaderMap, HeaderValue, StatusCode, header};
use raft::ProposeError;

use crate::{
    VaultError,
    access::auth::{AuthError, is_browser},
    backup::BadBackup,
};

/// An error message for users, as plain text.
#[derive(Debug)]
pub(crate) struct ApiError {
    status: StatusCode,
    words: String,
    ask_for_credentials: bool,
}

impl ApiError {
    fn new(status: StatusCode, words: impl Into<String>) -> Self {
        Self {
            status,
            words: words.into(),
            ask_for_credentials: false,
        }
    }

    /// An error with any status.
    pub(crate) fn with_status(status: StatusCode, words: impl Into<String>) -> Self {
        Self::new(status, words)
    }

    /// The status and the message, for APIs with another error format.
    pub(crate) fn into_parts(self) -> (StatusCode, String) {
        (self.status, self.words)
    }

    /// 400: the request is invalid.
    pub(crate) fn bad_request(words: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, words)
    }

    /// 404: the requested item does not exist.
    pub(crate) fn not_found(words: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, words)
    }

    /// 409: not possible in the present state.
    pub(crate) fn conflict(words: impl Into<String>) -> Self {
        Self::new(StatusCode::CONFLICT, words)
    }

    /// 403: authenticated, but without permission.
    pub(crate) fn forbidden(words: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, words)
    }

    /// 503: not possible at the moment.
    pub(crate) fn unavailable(words: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, words)
    }

    /// Not authenticated. Programs are told how to sign in; browsers are not, because they would remember the
    /// credentials.
    pub(crate) fn from_auth(error: AuthError, headers: &HeaderMap) -> Self {
        let status = match error {
            AuthError::Invalid | AuthError::Token(_) => StatusCode::UNAUTHORIZED,
            AuthError::CrossOrigin => StatusCode::FORBIDDEN,
            AuthError::Busy => StatusCode::TOO_MANY_REQUESTS,
            AuthError::NoLeader => StatusCode::SERVICE_UNAVAILABLE,
        };
        let ask_for_credentials = error == AuthError::Invalid && !is_browser(headers);
        Self {
            ask_for_credentials,
            ..Self::new(status, error.to_string())
        }
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        let status = match refusal {
            Refusal::NoSuchFunction(_)
            | Refusal::NoSuchNode(_)
            | Refusal::NoSuchImage(_)
            | Refusal::NoSuchUser(_)
            | Refusal::NoSuchSecret(_)
            | Refusal::NoSuchNamespace(_)
            | Refusal::NoSuchLesson
            | Refusal::NoSource(_) => StatusCode::NOT_FOUND,
            Refusal::Quota(_) | Refusal::Egress { .. } => StatusCode::FORBIDDEN,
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
            | Refusal::LessonExists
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
        Self::new(status, refusal.to_string())
    }
}

impl From<Exhausted> for ApiError {
    fn from(exhausted: Exhausted) -> Self {
        Self::new(StatusCode::INSUFFICIENT_STORAGE, exhausted.to_string())
    }
}

impl From<Denied> for ApiError {
    fn from(denied: Denied) -> Self {
        Self::forbidden(denied.to_string())
    }
}

impl From<ProposeError> for ApiError {
    fn from(error: ProposeError) -> Self {
        if matches!(error, ProposeError::Full) {
            return Self::new(StatusCode::INSUFFICIENT_STORAGE, error.to_string());
        }
        Self::new(
            StatusCode::SERVICE_UNAVAILABLE,
            format!("{error}; try again in a moment"),
        )
    }
}

impl From<VaultError> for ApiError {
    fn from(error: VaultError) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, error.to_string())
    }
}

impl From<BadBackup> for ApiError {
    fn from(error: BadBackup) -> Self {
        match &error {
            BadBackup::Io(cause) => Self::new(StatusCode::INSUFFICIENT_STORAGE, format!("{error}: {cause}")),
            BadBackup::NoRoom { .. } => Self::new(StatusCode::INSUFFICIENT_STORAGE, error.to_string()),
            _ => Self::bad_request(error.to_string()),
        }
    }
}

/// An error in the format of `/api/v1/`.
#[derive(Debug)]
pub(crate) struct V1Error(ApiError);

impl<E: Into<ApiError>> From<E> for V1Error {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl IntoResponse for V1Error {
    fn into_response(self) -> Response {
        let (status, error) = self.0.into_parts();
        (
            status,
            Json(v1::Error {
                error,
                error_i18n: None,
            }),
        )
            .into_response()
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let mut response = (self.status, self.words).into_response();
        if self.ask_for_credentials {
            let realm = HeaderValue::from_static("Basic realm=\"Restricted\"");
            response.headers_mut().insert(header::WWW_AUTHENTICATE, realm);
        }
        response
    }
}
