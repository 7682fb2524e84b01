//! Shortens the end of a program's output so that it fits into a message, and recognises known causes in it.

use api::{Message, message};

/// The maximum numbers of lines and characters.
const MAX_LINES: usize = 3;
const MAX_CHARS: usize = 300;

/// Returns the last lines of `output`, joined into one.
pub(crate) fn of(output: &[u8]) -> String {
    let text = String::from_utf8_lossy(output);
    let lines: Vec<String> = text
        .lines()
        .map(|line| {
            line.chars()
                .filter(|c| !c.is_control())
                .collect::<String>()
                .trim()
                .to_owned()
        })
        .filter(|line| !line.is_empty())
        .collect();
    let text = lines[lines.len().saturating_sub(MAX_LINES)..].join(" / ");
    match text.chars().count().checked_sub(MAX_CHARS) {
        None | Some(0) => text,
        Some(excess) => std::iter::once('…').chain(text.chars().skip(excess)).collect(),
    }
}

/// Whether the output shows that the kernel could not run a program. Docker reports such a start as successful.
pub(crate) fn shows_wrong_format(output: &str) -> bool {
    output.to_lowercase().contains("exec format error")
}

/// Returns the cause and the fix for [`shows_wrong_format`].
pub(crate) fn wrong_format_advice() -> Message {
    message!(
        "engine.wrong-format",
        "its program is built for a different processor, whatever the image's label says, or is a script without \
         a `#!` line; use an image that is built for this Pi, or add that line"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_output_lines_are_joined_into_one_line() {
        assert_eq!(of(b"one\ntwo\n\n  three\x1b[0m\nfour\n"), "two / three[0m / four");
        assert_eq!(of(b""), "");
        assert_eq!(of(&[b'x'; 1000]).chars().count(), MAX_CHARS + 1);
    }
}
