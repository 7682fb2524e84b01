//! Converts what earlier releases stored, so that features know only today's shape.

use crate::Message;

/// Shortens the callback URL in a failure reason or event text to its origin. Versions before 0.7 stored the whole URL,
/// whose user name, path and query may hold credentials.
///
/// If the text changes, the message id is dropped, because the message's arguments contain the URL too.
///
/// Call this when the text is shown. A conversion on loading would miss the texts that arrive by replaying the log.
pub fn without_credentials(message: Message) -> Message {
    // This matches text that earlier releases stored, so it must not be reworded.
    const BEFORE_URL: &str = "its result could not be sent to ";
    let redacted = || {
        let (before, rest) = message.split_once(BEFORE_URL)?;
        let (url, cause) = rest.split_once(": ")?;
        let (scheme, rest) = url.split_once("://")?;
        let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        let host = authority.rsplit('@').next()?;
        let cause = if path.len() > 1 {
            cause.replace(path, "that path")
        } else {
            cause.to_owned()
        };
        Some(format!("{before}{BEFORE_URL}{scheme}://{host}: {cause}"))
    };
    redacted()
        .filter(|text| message != *text)
        .map_or(message, Message::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn callback_url_stored_by_an_older_release_is_redacted() {
        for (stored, shown) in [
            (
                "http://user:pw@10.0.0.2:81/hook?token=t: it answered 500",
                "http://10.0.0.2:81: it answered 500",
            ),
            (
                "http://gateway:8080/t0ken: the gateway takes no results at /t0ken",
                "http://gateway:8080: the gateway takes no results at that path",
            ),
            ("https://example.org: no answer", "https://example.org: no answer"),
        ] {
            let reason = |rest| format!("its result could not be sent to {rest}");
            let message = crate::message!("example.reason", "{text}", text = reason(stored));
            let redacted = without_credentials(message);
            assert_eq!(redacted, reason(shown));
            assert_eq!(
                redacted.id().is_some(),
                stored == shown,
                "the id contains the URL too"
            );
        }
    }
}
