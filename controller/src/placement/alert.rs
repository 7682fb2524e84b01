//! `/system/alert`: scaling by an Alertmanager that somebody had for OpenFaaS.

use api::FunctionName;
use axum::{Extension, body::Bytes, extract::State};
use cluster::{Action, PlacementAction, access::permissions, placement::autoscale::after_alert};
use http::StatusCode;
use serde::Deserialize;

use crate::http::error::ApiError;
use crate::{Controller, access::auth::SignedIn};

/// What an Alertmanager sends.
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

/// POST: scales the functions of all alerts. Unknown functions are skipped, and one failure does not stop the others.
pub(crate) async fn alert(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, ApiError> {
    let Alerts { alerts } = serde_json::from_slice(&body)
        .map_err(|_| ApiError::bad_request("Unable to parse alert, bad format."))?;
    let mut statuses = Vec::new();
    let mut messages = Vec::new();
    for (number, alert) in alerts.iter().enumerate() {
        if let Err(error) = scale(&controller, &user, alert).await {
            let (status, message) = error.into_parts();
            statuses.push(status);
            messages.push(format!("[{number}] {message}"));
        }
    }
    // A 5xx takes precedence over a refusal, because it makes Alertmanager try again.
    match statuses.into_iter().max() {
        None => Ok(StatusCode::OK),
        Some(status) => Err(ApiError::with_status(status, messages.join("\n"))),
    }
}

async fn scale(controller: &Controller, user: &str, alert: &Alert) -> Result<(), ApiError> {
    let action = {
        let state = controller.state();
        let name = alert.labels.function_name.parse::<FunctionName>().ok();
        let Some(function) = name.and_then(|name| state.function(&name)) else {
            return Ok(());
        };
        let replicas = after_alert(function, alert.status == "firing");
        let action = Action::Placement(PlacementAction::ScaleFunction {
            name: function.spec.name.clone(),
            replicas,
            reason: String::new(),
        });
        if replicas == function.wanted {
            return Ok(permissions::check(&state, user, &action)?);
        }
        action
    };
    controller.change(user, action).await.map(drop)
}
