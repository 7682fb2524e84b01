//! Limits the size of the message ids in the state.
//!
//! A message id includes the message's arguments, which can be large, such as a replica's last output. Ids are used
//! only for translation. Stored texts may lack an id, so no decision may depend on them.

use api::{Message, MessageId, message::Argument};

/// The maximum size of a stored message id with its arguments, in bytes. A message with a larger id is shown in
/// English.
const MAX_BYTES: usize = 1536;

/// The bytes counted for the JSON syntax around each value. Counting them also limits nesting to a depth that a
/// snapshot can hold.
const OVERHEAD: usize = 32;

/// Prepares `message` to be stored in the state. An id that is too large is dropped.
pub(crate) fn stored(message: Message) -> Message {
    message.filter_id(|id| size(id) <= MAX_BYTES)
}

fn size(id: &MessageId) -> usize {
    let args = id
        .args
        .iter()
        .map(|(name, value)| name.len() + argument_size(value));
    OVERHEAD + id.id.len() + args.sum::<usize>()
}

fn argument_size(argument: &Argument) -> usize {
    match argument {
        Argument::Text(text) => OVERHEAD + text.len(),
        Argument::List(items) => OVERHEAD + items.iter().map(argument_size).sum::<usize>(),
        Argument::Message(id) => size(id),
    }
}

#[cfg(test)]
mod tests {
    use api::message;

    use super::*;

    #[test]
    fn oversized_message_is_stored_without_its_translation_id() {
        let wrapped = |inner: Message| message!("e.wrapped", "{inner}", inner);
        let long = "x".repeat(MAX_BYTES);
        let deep = (0..50).fold(Message::from("x"), |inner, _| wrapped(inner));

        assert!(stored(wrapped("x".repeat(1000).into())).id().is_some());
        for (message, text) in [(wrapped(long.as_str().into()), long.as_str()), (deep, "x")] {
            let message = stored(message);
            assert_eq!((message.as_str(), message.id()), (text, None));
        }
    }
}
