//! User-facing messages about the nodes' clocks and attempts to set them.

use api::{
    Message, Timestamp,
    clocks::{ClockOutcome, ClockSource},
    message,
};

use super::exchange::Observation;

/// Formats a time such as `2026-11-21 08:30:00 UTC`.
pub(super) fn in_utc(time: Timestamp) -> String {
    format!("{:.19} UTC", time.to_rfc3339().replace('T', " "))
}

/// Describes a node's clock.
pub(super) fn status(observed: &Observation) -> Message {
    let node = &observed.name;
    let Ok(reading) = observed.reading else {
        return message!("clocks.status-unreachable", "{node} is not responding.", node);
    };
    let time = in_utc(reading.time);
    match reading.source {
        ClockSource::TimeServer => message!(
            "clocks.status-time-server",
            "The time on {node} is {time}, from a time server.",
            node,
            time
        ),
        ClockSource::Admin => message!(
            "clocks.status-admin",
            "The time on {node} is {time}, set by an admin or from another Pi.",
            node,
            time
        ),
        ClockSource::NotSet => message!(
            "clocks.status-not-set",
            "The time on {node} is {time}, but its clock has not been set and is probably wrong.",
            node,
            time
        ),
        ClockSource::System | ClockSource::Virtual | ClockSource::Unknown => message!(
            "clocks.status-system",
            "The time on {node} is {time}.",
            node,
            time
        ),
    }
}

/// Describes the result of setting a node's clock.
pub(super) fn outcome(node: &str, outcome: ClockOutcome) -> Message {
    match outcome {
        ClockOutcome::Set | ClockOutcome::AlreadySet => {
            message!("clocks.set", "The clock of {node} was set.", node)
        }
        ClockOutcome::Synchronised => message!(
            "clocks.synchronised",
            "{node} gets its time from a time server, so its clock was not changed.",
            node
        ),
        ClockOutcome::Virtual => message!(
            "clocks.virtual",
            "{node} is a virtual Pi and uses its computer's clock, which was not changed.",
            node
        ),
        ClockOutcome::Unreachable => message!(
            "clocks.unreachable",
            "{node} is not responding. If it restarts, it will get the time from a Pi whose clock is set.",
            node
        ),
        ClockOutcome::Unsupported => message!(
            "clocks.unsupported",
            "The clock of {node} cannot be set because its system lacks the bramble-clock service. Write the current image to its SD card, install the current package, or use a time server.",
            node
        ),
        ClockOutcome::Failed => message!(
            "clocks.failed",
            "{node} failed to set its clock. Try again, or run `journalctl -u bramble-clock` on it to see the reason.",
            node
        ),
    }
}

/// Returns the activity list message for clocks that an admin set, or `None` if no clock was set.
pub(super) fn set_by_admin(outcomes: &[(String, ClockOutcome)], time: Timestamp) -> Option<Message> {
    let (count, nodes) = set_nodes(outcomes)?;
    Some(message!(
        "clocks.set-by-admin",
        [
            "The clock of {nodes} was set to {time}.",
            "The clocks of {nodes} were set to {time}."
        ],
        count,
        nodes,
        time = in_utc(time)
    ))
}

/// Returns the activity list message for clocks that were set to match the node `source`, or `None` if no clock was
/// set.
pub(super) fn set_from_node(outcomes: &[(String, ClockOutcome)], source: &str) -> Option<Message> {
    let (count, nodes) = set_nodes(outcomes)?;
    Some(message!(
        "clocks.set-from-node",
        [
            "The clock of {nodes} was set to match {source}.",
            "The clocks of {nodes} were set to match {source}."
        ],
        count,
        nodes,
        source
    ))
}

/// Returns the number and the names of the nodes whose clocks were set.
fn set_nodes(outcomes: &[(String, ClockOutcome)]) -> Option<(usize, String)> {
    let set = outcomes
        .iter()
        .filter(|(_, outcome)| *outcome == ClockOutcome::Set);
    let names: Vec<&str> = set.map(|(name, _)| name.as_str()).collect();
    (!names.is_empty()).then(|| (names.len(), names.join(", ")))
}
