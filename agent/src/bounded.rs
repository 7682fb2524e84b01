//! Limits the size of message ids in reports to the leader.

use api::Message;

/// Prepares a message for a report to the leader. Drops the translation id if it exceeds 2 KiB, because the id's
/// arguments can contain arbitrarily long output from Docker.
pub(crate) fn message(message: Message) -> Message {
    message.filter_id(|id| id.to_header().is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oversized_message_id_is_dropped_but_the_text_is_kept() {
        let bounded = |output: &str| message(api::message!("example.output", "{output}", output));
        let long = "x".repeat(3000);

        assert!(bounded("short").id().is_some());
        assert_eq!(bounded(&long), long);
        assert_eq!(bounded(&long).id(), None);
    }
}
