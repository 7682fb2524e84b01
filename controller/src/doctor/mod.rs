//! Runs a node's self-test for an admin. The node does the testing, and keeps its latest report in memory.

use std::time::Duration;

use api::{
    Message, MessageId, NodeId,
    doctor::{LightAnswer, Order, Report, SELF_TEST_PATH},
    encoding::versioned::{decode, encode},
    message,
};
use axum::{
    Json,
    body::Bytes,
    extract::{Path, State},
};
use cluster::{BackupAction, access::permissions::Permission::ChangeNodes, nodes::NodePhase};
use http::{Request, StatusCode};
use tokio::time::timeout;
use transport::{Client, Peer, read_body};

use crate::{
    http::{ApiError, Route, Tag, V1Error, bind, get, post, put, read_json},
    leader::Bramble,
    nodes::find_node,
};

/// The time limit for a node's self-test response. It exceeds the combined time limits of the individual checks.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(420);

/// The size limit for a report.
const MAX_REPORT_BYTES: usize = 256 << 10;

/// The handles for reaching nodes.
#[derive(Clone, Debug)]
struct Doctor {
    bramble: Bramble,
    bulk: Client,
}

/// Returns the feature's management API routes.
pub(crate) fn routes(bramble: &Bramble, bulk: &Client) -> Vec<Route> {
    let doctor = Doctor {
        bramble: bramble.clone(),
        bulk: bulk.clone(),
    };
    let routes = vec![
        post("/api/v1/nodes/{name}/self-test", ChangeNodes, run)
            .doc(Tag::Nodes, "Run a node's self-test and wait for its report"),
        get("/api/v1/nodes/{name}/self-test", ChangeNodes, latest)
            .doc(Tag::Nodes, "Get a node's latest self-test report"),
        get("/api/v1/nodes/{name}/self-test/text", ChangeNodes, latest_text)
            .doc(Tag::Nodes, "Get a node's latest self-test report as plain text"),
        put("/api/v1/nodes/{name}/self-test/light", ChangeNodes, confirm_light)
            .doc(
                Tag::Nodes,
                "Record whether the status light blinked during the self-test",
            )
            .describe(|op| op.json_body::<LightAnswer>()),
    ];
    bind(&doctor, [routes])
}

async fn run(State(doctor): State<Doctor>, Path(name): Path<String>) -> Result<Json<Report>, V1Error> {
    let (node, report) = doctor.send(&name, Order::Run).await?;
    doctor.record(node, &report).await;
    Ok(Json(report))
}

async fn latest(State(doctor): State<Doctor>, Path(name): Path<String>) -> Result<Json<Report>, V1Error> {
    Ok(Json(doctor.send(&name, Order::Latest).await?.1))
}

async fn latest_text(State(doctor): State<Doctor>, Path(name): Path<String>) -> Result<String, V1Error> {
    Ok(doctor.send(&name, Order::Latest).await?.1.to_string())
}

async fn confirm_light(
    State(doctor): State<Doctor>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<Json<Report>, V1Error> {
    let confirmation: LightAnswer = read_json(&body)?;
    let (node, report) = doctor.send(&name, Order::Light(confirmation)).await?;
    // The result was already recorded after the test. Record it again only if the user reports that the light did not
    // blink.
    if !confirmation.blinked {
        doctor.record(node, &report).await;
    }
    Ok(Json(report))
}

impl Doctor {
    /// Sends a self-test request to the node called `name`, and returns the node's id and report.
    async fn send(&self, name: &str, order: Order) -> Result<(NodeId, Report), ApiError> {
        let id = find_node(&self.bramble, name)?;
        let not_responding = || {
            ApiError::conflict(message!(
                "doctor.node-down",
                "{name} is not responding; check its power and network, or run `bramble doctor --local` on it",
                name
            ))
        };
        let node = self.bramble.state().nodes().get(&id).cloned();
        let node = node
            .filter(|node| node.phase == NodePhase::Up)
            .ok_or_else(not_responding)?;
        let address = node.facts.address;
        let exchange = async {
            let request = Request::post(SELF_TEST_PATH).body(encode(&order).into()).ok()?;
            let response = self.bulk.request(Peer { id, address }, request).await;
            let (head, body) = response.ok()?.into_parts();
            Some((head, read_body(body, MAX_REPORT_BYTES).await.ok()?))
        };
        let (head, body) = timeout(RESPONSE_TIMEOUT, exchange)
            .await
            .ok()
            .flatten()
            .ok_or_else(not_responding)?;
        let message_id = head.headers.get(message::HEADER);
        let message_id = message_id.and_then(|value| MessageId::from_header(value.as_bytes()));
        let report = read_response(name, head.status, message_id, &body)?;
        Ok((id, report))
    }

    /// Adds the result to the activity list.
    async fn record(&self, node: NodeId, report: &Report) {
        let event = BackupAction::note(report.summary(), Some(node), false);
        self.bramble.propose_and_log(event.into()).await;
    }
}

/// Interprets the response of the node `name`.
fn read_response(
    name: &str,
    status: StatusCode,
    message_id: Option<MessageId>,
    body: &[u8],
) -> Result<Report, ApiError> {
    let error = || Message::from_parts(String::from_utf8_lossy(body), message_id);
    match status {
        StatusCode::OK => decode(body).map_err(|error| invalid_report(name, error.to_string().into())),
        StatusCode::CONFLICT => Err(ApiError::conflict(error())),
        StatusCode::GONE => Err(ApiError::not_found(error())),
        _ => Err(invalid_report(name, error())),
    }
}

fn invalid_report(name: &str, error: Message) -> ApiError {
    let message = message!(
        "doctor.node-error",
        "{name} did not return a report: {error}",
        name,
        error
    );
    ApiError::with_status(StatusCode::BAD_GATEWAY, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn self_test_errors_from_a_node_are_mapped_to_api_errors() {
        for (status, body, expected, text) in [
            (409, "already running", 409, "already running"),
            (410, "run one first", 404, "run one first"),
            (200, "{", 502, "did not return a report"),
        ] {
            let status = StatusCode::from_u16(status).unwrap();
            let error = read_response("pi-7f2a", status, None, body.as_bytes()).unwrap_err();
            let (status, message) = error.into_parts();
            assert!(
                status.as_u16() == expected && message.contains(text),
                "{status}: {message}"
            );
        }
    }
}
