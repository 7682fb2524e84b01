//! Limits the size of message ids in reports to the leader.

use api::{Message, MessageId};

/// Splits a message into the two fields of a report. Drops an id that is larger than 2 KiB, because its arguments can repeat
/// output of any length from Docker.
pub(crate) fn into_parts(message: Message) -> (String, Option<MessageId>) {
    let (text, id) = message.into_parts();
    (text, id.filter(|id| id.to_header().is_some()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_id_is_dropped_and_the_text_is_kept() {
        let parts = |output: &str| into_parts(api::message!("example.output", "{output}", output));
        let long = "x".repeat(3000);

        assert!(parts("short").1.is_some());
        assert_eq!(parts(&long), (long, None));
    }
}
