//! The routes for showing and setting the nodes' clocks.

use std::time::Duration;

use api::{
    Timestamp,
    clocks::{ClockSource, is_plausible},
    message, v1,
};
use axum::{Extension, Json, body::Bytes, extract::State};
use cluster::{
    NodeAction,
    access::permissions::Permission::{ChangeNodes, ViewNodes},
};
use raft::ProposeError;
use tokio::time::Instant;
use tracing::warn;

use super::{
    exchange::{ClockClient, Observation, Reference},
    messages,
};
use crate::http::{ApiError, Route, SignedIn, Tag, V1Error, get, put, read_json};

/// How far the requested time may differ from the clock of a node that is synchronised with a time server.
const MAX_DIFFERENCE: Duration = Duration::from_secs(5 * 60);

pub(super) fn routes() -> Vec<Route<ClockClient>> {
    vec![
        get("/api/v1/clock", ViewNodes, show).doc(Tag::Nodes, "Get each node's time and its source"),
        put("/api/v1/clock", ChangeNodes, set)
            .doc(Tag::Nodes, "Set the clocks of all nodes that have no time server")
            .describe(|op| op.json_body::<v1::SetClocks>()),
    ]
}

async fn show(State(client): State<ClockClient>) -> Json<Vec<v1::NodeClock>> {
    let clock = |node: Observation| {
        let text = messages::status(&node);
        let reading = node.reading.ok();
        v1::NodeClock {
            node: node.name,
            time: reading.map(|reading| reading.time.to_rfc3339()),
            source: reading.map_or(ClockSource::Unknown, |reading| reading.source),
            text,
        }
    };
    Json(client.read_all().await.into_iter().map(clock).collect())
}

async fn set(
    State(client): State<ClockClient>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<Json<Vec<v1::ClockResult>>, V1Error> {
    let at = Instant::now();
    let v1::SetClocks { time } = read_json(&body)?;
    let reference = Reference {
        time: parse_time(&time)?,
        at,
    };
    if !client.bramble.is_leader_with_quorum() {
        return Err(ProposeError::NoLeader.into());
    }
    let nodes = client.read_all().await;
    for node in &nodes {
        if let Some(known) = node.time_from(ClockSource::TimeServer) {
            check_agreement(&node.name, known.time, reference.time_at(known.at))?;
        }
    }
    // Run in a task, so that the event is recorded even if the client disconnects.
    let task = tokio::spawn(async move {
        let outcomes = client.set_all(&nodes, reference, false).await;
        if let Some(event) = messages::set_by_admin(&outcomes, reference.time)
            && let Err(error) = client
                .bramble
                .change(&user, NodeAction::note_attempt(event))
                .await
        {
            warn!(error = %error.into_parts().1, "failed to record that the clocks were set");
        }
        outcomes
    });
    let outcomes = task.await.map_err(|_| ProposeError::Unconfirmed)?;
    let results = outcomes.into_iter().map(|(node, outcome)| v1::ClockResult {
        text: messages::outcome(&node, outcome),
        node,
        outcome,
    });
    Ok(Json(results.collect()))
}

fn parse_time(text: &str) -> Result<Timestamp, ApiError> {
    let truncated = format!("{text:.64}");
    match Timestamp::from_rfc3339(text) {
        Some(time) if is_plausible(time) => Ok(time),
        Some(_) => Err(ApiError::bad_request(message!(
            "clocks.implausible-time",
            "the time {time} is implausible because its year is not between 2026 and 2049; correct the clock \
             on your device and try again",
            time = truncated
        ))),
        None => Err(ApiError::bad_request(message!(
            "clocks.invalid-time",
            "invalid time `{time}`: use a value such as 2026-11-21T08:30:00Z",
            time = truncated
        ))),
    }
}

/// Rejects a time that contradicts a time server, because the nodes would then disagree with each other.
fn check_agreement(node: &str, known: Timestamp, requested: Timestamp) -> Result<(), ApiError> {
    if known.since(requested).max(requested.since(known)) <= MAX_DIFFERENCE {
        return Ok(());
    }
    Err(ApiError::conflict(message!(
        "clocks.contradicts-time-server",
        "no clock was set because {node} has a time server and its time, {time}, differs from yours by more \
         than five minutes; correct the clock on your device and try again",
        node,
        time = messages::in_utc(known)
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_and_implausible_times_are_rejected() {
        for good in [
            "2026-01-01T00:00:00Z",
            "2027-03-01T08:30:00.250+01:00",
            "2049-12-31T23:59:59Z",
        ] {
            assert!(parse_time(good).is_ok(), "{good}");
        }
        for (bad, reason) in [
            ("", "invalid time"),
            ("2027-03-01T08:30:00", "invalid time"),
            ("1800000000", "invalid time"),
            ("1969-12-31T00:00:00Z", "implausible"),
            ("2025-12-31T23:59:59Z", "implausible"),
            ("2050-01-01T00:00:00Z", "implausible"),
        ] {
            let (_, message) = parse_time(bad).unwrap_err().into_parts();
            assert!(message.contains(reason), "{bad}: {message}");
        }
    }
}
