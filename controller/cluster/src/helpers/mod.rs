//! The decisions behind `bramble.call` and `bramble.publish` (docs/functions/helpers.md).
//!
//! Every call has a *depth*. When one call causes another, directly or through an MQTT message, the depth increases by
//! one. Limiting the depth prevents endless loops.

pub mod callee;
pub mod deadline;
pub mod publish;
pub mod recursion;

use api::{Message, message};

/// The request header with the number of calls and messages that led to a call. `bramble.call` and `bramble.publish`
/// pass it on in their requests.
pub const DEPTH: &str = "x-bramble-depth";

/// The maximum depth of nested calls. It is below the 16 calls that a shell replica runs at a time, so a function that
/// calls itself cannot deadlock.
pub const MAX_DEPTH: u8 = 10;

/// Returns the depth of a nested call, given the parent call's [`DEPTH`] header.
///
/// # Errors
/// If the chain of calls would be too long. The runtimes recognise this error in other functions' responses by the
/// first words of its message.
pub fn next_depth(header: Option<&[u8]>) -> Result<u8, Message> {
    let depth = header.and_then(|header| str::from_utf8(header).ok()?.parse::<u8>().ok());
    match depth.unwrap_or(0) {
        depth @ ..MAX_DEPTH => Ok(depth + 1),
        _ => Err(message!(
            "helpers.too-deep",
            "functions have called or triggered each other {max} times in a row; check for a function that calls \
             itself or publishes to its own topic",
            max = MAX_DEPTH
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chain_of_calls_ends_at_the_maximum_depth() {
        for (header, depth) in [(None, 1), (Some(""), 1), (Some("x"), 1), (Some("9"), 10)] {
            assert_eq!(next_depth(header.map(str::as_bytes)), Ok(depth));
        }
        for header in ["10", "255"] {
            let error = next_depth(Some(header.as_bytes())).unwrap_err();
            assert!(error.starts_with("functions have called or triggered each other"));
        }
    }
}
