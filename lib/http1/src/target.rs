//! Escapes and restores request targets that `http::Uri` rejects, such as `/?q={"a":1}`.
//!
//! Such a target is percent-encoded on arrival, and restored when it is passed to the function. In between, the
//! [`ESCAPES`] header records which escapes to undo, with a `1` or a `0` for each `%` in the target. The digits are
//! matched to the target from right to left, so path prefixes can be added or removed along the way.

use std::borrow::Cow;

use http::Uri;

use crate::{Headers, name::ESCAPES};

/// The characters that other servers accept and `http::Uri` does not, with their escapes.
const REFUSED: [(char, &str); 4] = [('"', "%22"), ('<', "%3C"), ('>', "%3E"), ('`', "%60")];

/// Returns the encoded target and the value of [`ESCAPES`], or `None` if `target` can stay as it is.
pub(crate) fn escape(target: &str) -> Option<(String, String)> {
    if !target.contains(REFUSED.map(|(refused, _)| refused)) || Uri::try_from(target).is_ok() {
        return None;
    }
    let (mut escaped, mut marks) = (String::new(), String::new());
    for character in target.chars().take_while(|character| *character != '#') {
        match REFUSED.iter().find(|(refused, _)| *refused == character) {
            Some((_, escape)) => {
                escaped.push_str(escape);
                marks.push('1');
            }
            None => {
                escaped.push(character);
                marks.extend((character == '%').then_some('0'));
            }
        }
    }
    Some((escaped, marks))
}

/// Returns `target` as the client sent it, given the request's `headers`.
///
/// A forged [`ESCAPES`] header is harmless, because it can only restore characters that the client could have sent
/// directly.
#[inline]
pub fn restore<'a>(target: &'a str, headers: &Headers) -> Cow<'a, str> {
    match headers.get(ESCAPES) {
        Some(marks) => unescape(target, marks).into(),
        None => target.into(),
    }
}

fn unescape(mut target: &str, marks: &[u8]) -> String {
    let mut reversed = Vec::new();
    for mark in marks.iter().rev() {
        let Some(index) = target.rfind('%') else { break };
        let (before, tail) = target.split_at(index);
        let mut escapes = REFUSED.iter().filter(|_| *mark == b'1');
        match escapes.find_map(|(character, escape)| Some((tail.strip_prefix(escape)?, character))) {
            Some((rest, character)) => reversed.extend(rest.chars().rev().chain([*character])),
            None => reversed.extend(tail.chars().rev()),
        }
        target = before;
    }
    target.chars().chain(reversed.into_iter().rev()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaped_target_is_restored_after_its_prefix_is_stripped() {
        for rest in [r#"?q={"a":1}"#, "/a<b>`?c=%22\"%3c<%&d=ä`", "?%\"22%2\""] {
            let (escaped, marks) = escape(&format!("/a%20b/function/env{rest}")).unwrap();
            assert!(Uri::try_from(&escaped).is_ok(), "{escaped}");
            let escaped = escaped.strip_prefix("/a%20b/function/env").unwrap();
            assert_eq!(unescape(escaped, marks.as_bytes()), rest);
        }
    }

    #[test]
    fn valid_target_is_not_escaped() {
        for target in ["/?a=%22", "/\"?a=`", "/#<"] {
            assert_eq!(escape(target), None, "{target}");
        }
    }

    #[test]
    fn forged_header_cannot_unescape_other_characters() {
        assert_eq!(
            unescape("/%0D%0A%20%23%2F%3C%", b"111111111"),
            "/%0D%0A%20%23%2F<%"
        );
    }
}
