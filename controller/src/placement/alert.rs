//! Scales functions in response to alerts, for users who keep the Alertmanager from their OpenFaaS setup.

use api::{FunctionName, Message, message};
use axum::{Extension, body::Bytes, extract::State};
use cluster::{
    Action, PlacementAction,
    access::permissions::{self, Permission::ChangeFunctions},
    placement::autoscale::after_alert,
};
use http::StatusCode;
use serde::Deserialize;
use serde_json::Value;

use crate::{
    http::{ApiError, Route, SignedIn, Tag, post},
    leader::Bramble,
};

/// The body that Alertmanager sends.
#[derive(Debug, Deserialize)]
struct Alerts {
    #[serde(default)]
    alerts: Vec<Alert>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Alert {
    status: String,
    labels: AlertLabels,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct AlertLabels {
    function_name: String,
}

pub(super) fn routes() -> Vec<Route<Bramble>> {
    vec![
        post("/system/alert", ChangeFunctions, alert)
            .doc(
                Tag::Functions,
                "Scale functions on a Prometheus alert, as the OpenFaaS gateway does",
            )
            .describe(|op| op.json_body::<Value>().status(StatusCode::OK)),
    ]
}

/// Scales the function named in each alert. Unknown functions are skipped, and the remaining alerts are still processed
/// after a failure.
async fn alert(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, ApiError> {
    let Alerts { alerts } = serde_json::from_slice(&body).map_err(|_| {
        ApiError::bad_request(message!(
            "placement.alert-invalid",
            "Unable to parse alert, bad format."
        ))
    })?;
    let mut statuses = Vec::new();
    let mut messages = Vec::new();
    for (number, alert) in alerts.iter().enumerate() {
        if let Err(error) = scale(&bramble, &user, alert).await {
            let (status, message) = error.into_parts();
            statuses.push(status);
            messages.push(message!(
                "placement.alert-failed",
                "[{number}] {reason}",
                number,
                reason = message
            ));
        }
    }
    // Prefer a 5xx status to a 4xx status, because a 5xx makes Alertmanager try again.
    match statuses.into_iter().max() {
        None => Ok(StatusCode::OK),
        Some(status) => Err(ApiError::with_status(status, Message::join("\n", messages))),
    }
}

async fn scale(bramble: &Bramble, user: &str, alert: &Alert) -> Result<(), ApiError> {
    let action = {
        let state = bramble.state();
        let name = alert.labels.function_name.parse::<FunctionName>().ok();
        let Some(function) = name.and_then(|name| state.function(&name)) else {
            return Ok(());
        };
        let replicas = after_alert(function, alert.status == "firing");
        let action = Action::Placement(PlacementAction::scale(function.spec.name.clone(), replicas, ""));
        if replicas == function.wanted {
            return Ok(permissions::check(&state, user, &action)?);
        }
        action
    };
    bramble.change(user, action).await.map(drop)
}
