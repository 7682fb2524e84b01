//! The routes for listing and muting problems, and for setting up notifications.

use api::{
    message,
    problems::{
        MuteProblem, NewHeartbeat, NewReceiver, NotificationFormat, Notifications, ProblemList, SecretUrl,
    },
};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, State},
};
use cluster::{
    ProblemAction,
    access::permissions::Permission::{ChangeNodes, ViewNodes},
    problems::{MAX_PROBLEMS, Mute, Problem, Receiver},
    sealed::Sealed,
    views,
};
use http::StatusCode;
use serde::de::DeserializeOwned;

use super::{
    Problems, URL_PURPOSE,
    payload::Notification,
    send::{SendError, parse_url},
};
use crate::http::{ApiError, Route, SignedIn, Tag, V1Error, delete, get, post, put, read_json};

pub(super) fn routes() -> Vec<Route<Problems>> {
    vec![
        get("/api/v1/problems", ViewNodes, list).doc(Tag::Nodes, "List the problems that need attention"),
        put("/api/v1/problems/{id}/mute", ChangeNodes, mute)
            .doc(Tag::Nodes, "Mute a problem")
            .describe(|op| op.json_body::<MuteProblem>().optional_body()),
        delete("/api/v1/problems/{id}/mute", ChangeNodes, unmute).doc(Tag::Nodes, "Unmute a problem"),
        get("/api/v1/notifications", ChangeNodes, status)
            .doc(Tag::Settings, "Get the status of notifications"),
        put("/api/v1/notifications/receiver", ChangeNodes, set_receiver)
            .doc(Tag::Settings, "Set the webhook or ntfy address for notifications")
            .describe(|op| op.json_body::<NewReceiver>()),
        delete("/api/v1/notifications/receiver", ChangeNodes, remove_receiver)
            .doc(Tag::Settings, "Turn notifications off"),
        post("/api/v1/notifications/receiver/test", ChangeNodes, test_receiver)
            .doc(Tag::Settings, "Send a test notification"),
        put("/api/v1/notifications/heartbeat", ChangeNodes, set_heartbeat)
            .doc(Tag::Settings, "Set the heartbeat address")
            .describe(|op| op.json_body::<NewHeartbeat>()),
        delete("/api/v1/notifications/heartbeat", ChangeNodes, remove_heartbeat)
            .doc(Tag::Settings, "Turn the heartbeat off"),
        post(
            "/api/v1/notifications/heartbeat/test",
            ChangeNodes,
            test_heartbeat,
        )
        .doc(Tag::Settings, "Send a heartbeat now"),
    ]
}

impl Problems {
    async fn change(&self, user: &str, action: ProblemAction) -> Result<StatusCode, V1Error> {
        self.bramble.change(user, action).await?;
        Ok(StatusCode::NO_CONTENT)
    }

    /// Returns the current or muted problem with this id.
    fn find(&self, id: &str) -> Result<Problem, ApiError> {
        let state = self.bramble.state();
        let muted = state.problems().muted.values().map(|mute| mute.problem.clone());
        let found = self
            .current()
            .into_iter()
            .chain(muted)
            .find(|problem| problem.details.id == id);
        found.ok_or_else(|| {
            ApiError::not_found(message!(
                "problems.not-found",
                "problem {id} not found; `bramble problems` lists the current ones",
                id = format!("{id:.200}")
            ))
        })
    }

    fn encrypt(&self, SecretUrl(url): &SecretUrl) -> Result<Sealed, ApiError> {
        parse_url(url).map_err(ApiError::bad_request)?;
        Ok(self
            .vault
            .seal_for(&self.bramble.state(), URL_PURPOSE, url.as_bytes())?)
    }
}

/// Like [`read_json`], but its error shows an example instead of quoting the body.
fn read_confidential<T: DeserializeOwned>(body: &[u8], example: &str) -> Result<T, ApiError> {
    read_json(body).map_err(|_| {
        ApiError::bad_request(message!(
            "problems.invalid-body",
            "invalid request body: expected {example}",
            example
        ))
    })
}

async fn list(
    State(problems): State<Problems>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Json<ProblemList> {
    Json(views::problems::list(
        &problems.bramble.state(),
        &problems.current(),
        &user,
    ))
}

async fn mute(
    State(problems): State<Problems>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(id): Path<String>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let always = !body.is_empty() && read_json::<MuteProblem>(&body)?.always;
    let problem = problems.find(&id)?;
    if problems.bramble.state().problems().muted.len() >= MAX_PROBLEMS {
        let reason = message!(
            "problems.too-many-muted",
            "{max} problems are already muted; unmute one first",
            max = MAX_PROBLEMS
        );
        return Err(ApiError::conflict(reason).into());
    }
    let mute = Box::new(Mute { problem, always });
    problems.change(&user, ProblemAction::MuteProblem { mute }).await
}

async fn unmute(
    State(problems): State<Problems>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(id): Path<String>,
) -> Result<StatusCode, V1Error> {
    let key = problems.find(&id)?.key;
    problems.change(&user, ProblemAction::UnmuteProblem { key }).await
}

async fn status(State(problems): State<Problems>) -> Json<Notifications> {
    let (state, local) = (problems.bramble.state(), problems.local());
    let recorded = state.problems();
    Json(Notifications {
        format: recorded.receiver.as_ref().map(|receiver| receiver.format),
        heartbeat: recorded.heartbeat.is_some(),
        pending: recorded.outbox.len(),
        receiver_error: local.receiver_error.clone().map(Into::into),
        heartbeat_error: local.heartbeat_error.clone().map(Into::into),
    })
}

async fn set_receiver(
    State(problems): State<Problems>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let NewReceiver { format, url } =
        read_confidential(&body, r#"{"format": "webhook" | "ntfy", "url": "…"}"#)?;
    if format == NotificationFormat::Ntfy && parse_url(&url.0).is_ok_and(|url| url.path().ends_with('/')) {
        let reason = message!(
            "problems.no-topic",
            "an ntfy address must end with a topic, as in ntfy.sh/my-topic"
        );
        return Err(ApiError::bad_request(reason).into());
    }
    let receiver = Some(Receiver {
        format,
        url: problems.encrypt(&url)?,
    });
    problems
        .change(&user, ProblemAction::SetReceiver { receiver })
        .await
}

async fn remove_receiver(
    State(problems): State<Problems>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Result<StatusCode, V1Error> {
    problems
        .change(&user, ProblemAction::SetReceiver { receiver: None })
        .await
}

async fn set_heartbeat(
    State(problems): State<Problems>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let NewHeartbeat { url } = read_confidential(&body, r#"{"url": "…"}"#)?;
    let url = Some(problems.encrypt(&url)?);
    problems.change(&user, ProblemAction::SetHeartbeat { url }).await
}

async fn remove_heartbeat(
    State(problems): State<Problems>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Result<StatusCode, V1Error> {
    problems
        .change(&user, ProblemAction::SetHeartbeat { url: None })
        .await
}

async fn test_receiver(State(problems): State<Problems>) -> Result<StatusCode, V1Error> {
    test_result(problems.notify(&Notification::new(&[])).await)
}

async fn test_heartbeat(State(problems): State<Problems>) -> Result<StatusCode, V1Error> {
    test_result(problems.send_heartbeat().await)
}

/// A failure is not reported as 502, which clients take to mean that the bramble itself is unreachable.
fn test_result(result: Result<(), SendError>) -> Result<StatusCode, V1Error> {
    result.map_err(|error| ApiError::with_status(StatusCode::FAILED_DEPENDENCY, error.reason))?;
    Ok(StatusCode::NO_CONTENT)
}
