//! Limits the size of message ids in reports to the leader.

use api::Message;

/// Prepares a message for a report. Drops an id that is larger than 2 KiB, because its arguments can repeat
/// output of any length from Docker.
pub(crate) fn message(message: Message) -> Message {
    message.filter_id(|id| id.to_header().is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_id_is_dropped_and_the_text_is_kept() {
        let bounded = |output: &str| message(api::message!("example.output", "{output}", output));
        let long = "x".repeat(3000);

        assert!(bounded("short").id().is_some());
        assert_eq!(bounded(&long), long);
        assert_eq!(bounded(&long).id(), None);
    }
}
