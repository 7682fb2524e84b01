//! Explains why a shell script failed. The portal's code editor translates the messages using
//! `web/texts/de/runtime/shell.toml`.

use std::fmt::Write as _;

use serde_json::{Map, Value, json};

use super::SCRIPT;
use crate::runtime::channel;

/// The maximum length of an argument in `x-function-error-i18n`, in characters.
const MAX_ARGUMENT_CHARS: usize = 200;

/// The maximum length of the `x-function-error-i18n` value.
const MAX_HEADER_BYTES: usize = 2 << 10;

/// The English text of each message, keyed by its id without the `shell.` prefix.
const TEXTS: [(&str, &str); 10] = [
    (
        "command-not-found",
        "{command}: command not found. Check the spelling, or run `functions list` to see the available commands.",
    ),
    (
        "spaces-in-assignment",
        "{name}: command not found. To set a variable, write `{name}=value` without spaces around the `=`.",
    ),
    (
        "bash-syntax",
        "`{syntax}` is Bash syntax, but functions run in a POSIX shell. Use `{replacement}` instead.",
    ),
    (
        "bash-script",
        "{error}. This script asks for Bash, but functions run in a POSIX shell, which does not support Bash syntax.",
    ),
    ("failed", "handler.sh failed ({status}). {error}"),
    (
        "timeout",
        "handler.sh was still running after {limit} and was stopped.",
    ),
    (
        "read-only",
        "{error}. Write temporary files to /tmp, and keep other data in the key-value store.",
    ),
    (
        "still-writing",
        "The call's files were not kept, because a background command is still writing {name}. End the script with `wait`, or use /tmp or the key-value store.",
    ),
    ("cannot-run", "handler.sh cannot run: {error}."),
    (
        "unknown-template",
        "handler_template is `{value}`, but shell functions only support `bramble`. Change or remove the variable.",
    ),
];

/// Bash features that `dash` lacks. Each entry has the error that `dash` reports, the Bash syntax to look for on the
/// failing line, and the POSIX equivalent.
const BASH: [(&str, &str, &str); 9] = [
    ("[[: not found", "[[", "[ … ]"),
    ("source: not found", "source", ". ./file"),
    ("let: not found", "let", "n=$((n + 1))"),
    ("declare: not found", "declare", "name=value"),
    ("function: not found", "function", "name() { …; }"),
    ("Syntax error: \"(\" unexpected", "function ", "name() { …; }"),
    ("Syntax error: \"(\" unexpected", "=(", "set -- a b c"),
    ("Syntax error: Bad for loop variable", "((", "for i in $(seq 10)"),
    ("Syntax error: redirection unexpected", "<<<", "echo … | command"),
];

/// The head and body of a response.
pub(super) type Response = (String, Vec<u8>);

/// Returns an error response with the message `id`, and the script's line number if it is known.
pub(super) fn failure(status: u16, line: Option<&str>, id: &str, arguments: &[(&str, &str)]) -> Response {
    let (_, text) = TEXTS.iter().find(|(known, _)| *known == id).unwrap_or(&("", ""));
    let fill = |text: String, (name, value): &(&str, &str)| text.replace(&format!("{{{name}}}"), value);
    let message = arguments.iter().fold((*text).to_owned(), fill);
    let (mut head, body) = channel::failure(status, line.map(|line| (SCRIPT, line)), &message);
    let shortened = |value: &str| Value::String(value.chars().take(MAX_ARGUMENT_CHARS).collect());
    let arguments: Map<_, _> = arguments
        .iter()
        .map(|(name, value)| ((*name).to_owned(), shortened(value)))
        .collect();
    let mut ascii = String::new();
    for unit in json!({"id": format!("shell.{id}"), "args": arguments})
        .to_string()
        .encode_utf16()
    {
        match u8::try_from(unit) {
            Ok(byte @ b' '..=b'~') => ascii.push(byte.into()),
            _ => _ = write!(ascii, "\\u{unit:04x}"),
        }
    }
    if ascii.len() <= MAX_HEADER_BYTES {
        _ = write!(head, "\nx-function-error-i18n: {ascii}");
    }
    (head, body)
}

/// Explains a script that exited with `status` after writing `error` to standard error.
pub(super) fn failed(script: &str, status: &str, error: &str) -> Response {
    let Some((line, error)) = parse_error(error) else {
        return failure(500, None, "failed", &[("status", status), ("error", error)]);
    };
    let index = line.parse::<usize>().unwrap_or_default().saturating_sub(1);
    let code = script.lines().nth(index).unwrap_or_default().trim();
    let explained = |id, arguments: &[_]| failure(500, Some(line), id, arguments);
    if let Some((_, syntax, replacement)) = BASH
        .iter()
        .find(|(known, syntax, _)| *known == error && code.contains(syntax))
    {
        return explained(
            "bash-syntax",
            &[("syntax", syntax.trim()), ("replacement", replacement)],
        );
    }
    let command = error
        .strip_suffix(": not found")
        .or(error.strip_suffix(": command not found"));
    let is_assigned = |name: &str| {
        code.strip_prefix(name)
            .is_some_and(|rest| rest.trim_start().starts_with('='))
    };
    let may_be_bash = [
        "Syntax error",
        "Bad substitution",
        "Illegal option",
        "unexpected operator",
    ];
    match command {
        Some(name) if is_assigned(name) => explained("spaces-in-assignment", &[("name", name)]),
        Some(command) => explained("command-not-found", &[("command", command)]),
        None if asks_for_bash(script) && may_be_bash.iter().any(|kind| error.contains(kind)) => {
            explained("bash-script", &[("error", error)])
        }
        None => channel::failure(500, Some((SCRIPT, line)), &format!("{error}.")),
    }
}

/// Whether this error means that a condition in Bash syntax was treated as false, so the script's output is wrong.
pub(super) fn is_bash_condition(error: &str) -> bool {
    parse_error(error).is_some_and(|(_, error)| error == "[[: not found")
}

/// Whether the script's first line names Bash as its interpreter.
pub(super) fn asks_for_bash(script: &str) -> bool {
    let interpreter = script.lines().next().and_then(|line| line.strip_prefix("#!"));
    interpreter.is_some_and(|line| line.split(['/', ' ']).any(|word| word == "bash"))
}

/// Splits an error from the shell itself, such as `handler.sh: 3: shout: not found`, into its line and message.
fn parse_error(error: &str) -> Option<(&str, &str)> {
    let rest = error.strip_prefix(SCRIPT)?.strip_prefix(": ")?;
    let rest = rest.trim_start_matches("-c: ").trim_start_matches("line ");
    let (line, message) = rest.split_once(": ")?;
    line.parse::<u32>().ok()?;
    Some((line, message))
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    #[test]
    fn line_number_is_parsed_from_dash_and_bash_errors() {
        for (error, line, message) in [
            ("handler.sh: 3: shout: not found", "3", "shout: not found"),
            (
                "handler.sh: line 12: shout: command not found",
                "12",
                "shout: command not found",
            ),
            (
                "handler.sh: -c: line 4: syntax error: unexpected end of file",
                "4",
                "syntax error: unexpected end of file",
            ),
        ] {
            assert_eq!(parse_error(error), Some((line, message)));
        }
        for error in ["", "cat: handler.sh: 3: no", "handler.sh: no: 3", "handler.sh: 3"] {
            assert_eq!(parse_error(error), None, "{error}");
        }
    }

    #[test]
    fn every_message_has_a_translation_with_the_same_placeholders() {
        fn placeholders(text: &str) -> BTreeSet<&str> {
            text.split('{')
                .skip(1)
                .filter_map(|rest| rest.split('}').next())
                .collect()
        }
        let german = include_str!("../../../../web/texts/de/runtime/shell.toml").lines();
        let german = german.filter_map(|line| line.strip_prefix("\"shell.")?.split_once("\" = "));
        let german: BTreeMap<_, _> = german.map(|(id, text)| (id, placeholders(text))).collect();
        assert_eq!(german, TEXTS.map(|(id, text)| (id, placeholders(text))).into());
    }

    #[test]
    fn error_translation_header_is_ascii_json_of_limited_length() {
        let header = |error: &str| {
            let (head, _) = failure(500, None, "cannot-run", &[("error", error)]);
            assert!(head.is_ascii());
            let (_, json) = head.split_once("x-function-error-i18n: ")?;
            serde_json::from_str::<Value>(json).ok()
        };
        let expected = |error: &str| Some(json!({"id": "shell.cannot-run", "args": {"error": error}}));
        assert_eq!(header("\"ü🍓\n\x7f"), expected("\"ü🍓\n\x7f"));
        assert_eq!(header(&"x".repeat(5000)), expected(&"x".repeat(200)));
        assert_eq!(header(&"🍓".repeat(200)), None);
    }
}
