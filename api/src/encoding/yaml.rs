//! Reads YAML with helpful errors, and writes YAML scalars. The parser is `serde-saphyr`, because it is maintained, is
//! pure Rust and limits alias expansion. It can also read `true` or `10` as strings, which is necessary for environment
//! variables.

use serde::de::DeserializeOwned;
use serde_saphyr::{Error, ExternalMessageSource, NonFiniteFloatPolicy, Options, granit_parser::ErrorKind};

use crate::{Message, message};

/// Parses a single YAML document. Empty documents in `text` are ignored.
///
/// # Errors
/// Describes the problem in a phrase that can be embedded in a sentence, with the line number if known.
pub fn read<T: DeserializeOwned>(text: &str) -> Result<T, Message> {
    read_with(text, NonFiniteFloatPolicy::Reject)
}

/// Like [`read`], for a caller that inspects only the structure. A value that overflows as a number, such as the commit
/// `123e456`, is not an error, but loses its text.
pub(crate) fn read_structure<T: DeserializeOwned>(text: &str) -> Result<T, Message> {
    read_with(text, NonFiniteFloatPolicy::AsString)
}

fn read_with<T: DeserializeOwned>(text: &str, floats: NonFiniteFloatPolicy) -> Result<T, Message> {
    let describe = |error: Error| {
        let Some(number) = error.location().map(|location| location.line()) else {
            return error_text(error.without_snippet());
        };
        let line = usize::try_from(number)
            .ok()
            .and_then(|number| text.lines().nth(number.checked_sub(1)?));
        let is_syntax_error = matches!(error.without_snippet(), Error::ExternalMessage { .. });
        // The parser mistakes some tab-indented lines for unindented ones.
        let problem = match line {
            Some(line) if is_syntax_error && indentation(line).contains('\t') => tab_error(),
            _ => error_text(error.without_snippet()),
        };
        at_line(number, &problem)
    };
    let mut documents = serde_saphyr::from_multiple_with_options(text, options(floats)).map_err(describe)?;
    match (documents.pop(), documents.is_empty()) {
        (Some(document), true) => Ok(document),
        (Some(_), false) => Err(message!(
            "yaml.several-documents",
            "the file contains more than one document, separated by `---`: put each in a separate file"
        )),
        (None, _) => serde_saphyr::from_str_with_options(text, options(floats)).map_err(describe),
    }
}

/// Returns the parser's options. Its limits are stricter, because YAML aliases can expand a small file enormously. The
/// default limits assume more memory than a Pi has, and a larger stack than a node's threads have.
fn options(floats: NonFiniteFloatPolicy) -> Options {
    serde_saphyr::options! {
        // Accept `"true"` as a boolean, and a blank value as an empty list or section.
        coerce_quoted_scalars: true,
        null_as_string: true,
        non_finite_float_policy: floats,
        budget: serde_saphyr::budget! {
            max_depth: 12,
            max_nodes: 50_000,
            max_total_scalar_bytes: 4 << 20,
        },
    }
}

/// Prefixes `problem` with its line number.
pub(crate) fn at_line(line: impl std::fmt::Display, problem: &Message) -> Message {
    message!("yaml.at-line", "line {line}: {problem}", line, problem)
}

fn tab_error() -> Message {
    message!("yaml.tab", "tabs are not allowed here: use spaces instead")
}

/// Returns the line's leading whitespace.
fn indentation(line: &str) -> &str {
    &line[..line.len() - line.trim_start().len()]
}

/// Describes the problem and its fix.
fn error_text(error: &Error) -> Message {
    match error {
        Error::ExternalMessage { source, .. } => match &**source {
            ExternalMessageSource::Parser(error) => syntax_error(error.kind()),
            _ => error.to_string().into(),
        },
        Error::DuplicateMappingKey { key: Some(key), .. } => {
            message!(
                "yaml.duplicate-key",
                "`{key}` appears twice: remove one of them",
                key
            )
        }
        Error::Unexpected { expected, .. } if let Some(message) = type_error(expected) => message,
        Error::SerdeInvalidType { expected, .. } if let Some(message) = type_error(expected) => message,
        Error::AliasError { error, .. } => error_text(error),
        Error::Budget { .. } => {
            message!(
                "yaml.too-complex",
                "the file is too large or complex: split it, reduce the nesting, or use fewer aliases"
            )
        }
        Error::InvalidBooleanStrict { .. } => {
            message!("yaml.expected-boolean", "expected true or false, without quotes")
        }
        error => error.to_string().into(),
    }
}

/// Describes a value of the wrong type.
fn type_error(expected: &str) -> Option<Message> {
    match expected {
        "sequence start" | "a sequence" => Some(message!(
            "yaml.expected-list",
            "expected a list: use [one, two], or put each item on a line that starts with `- `"
        )),
        "mapping start" | "a map" => Some(message!(
            "yaml.expected-map",
            "expected key-value pairs, one per line, such as `name: value`"
        )),
        "string" | "a string" => Some(message!(
            "yaml.expected-scalar",
            "expected a single value, not a list or key-value pairs"
        )),
        _ => None,
    }
}

/// Describes a syntax error.
fn syntax_error(kind: &ErrorKind) -> Message {
    use ErrorKind as Is;
    match kind {
        Is::TabNotAllowed
        | Is::TabInBlockIndentation
        | Is::TabInIndentation
        | Is::TabInPlainScalar
        | Is::TabAtBlockScalarStart => tab_error(),
        Is::UnclosedQuotedScalar
        | Is::DocumentIndicatorInQuotedScalar
        | Is::InvalidQuotedScalarIndent
        | Is::InvalidTrailingSingleQuotedScalar
        | Is::InvalidTrailingDoubleQuotedScalar => message!(
            "yaml.unclosed-quote",
            "a closing quotation mark is missing or is followed by extra text"
        ),
        Is::UnknownQuotedScalarEscape | Is::InvalidQuotedScalarHexEscape => {
            message!(
                "yaml.backslash",
                "a backslash in double quotes starts an escape sequence: double the backslash, or use single quotes"
            )
        }
        Is::UnclosedFlowCollection { .. }
        | Is::MismatchedFlowCollectionEnd { .. }
        | Is::MisplacedFlowCollectionEnd
        | Is::UnexpectedEofFlowMapping
        | Is::UnexpectedEofFlowSequence
        | Is::ExpectedFlowMappingSeparator
        | Is::ExpectedFlowSequenceSeparator => {
            message!(
                "yaml.unclosed-bracket",
                "a closing bracket or a comma is missing: use the form [one, two] or {{name: value, other: value}}"
            )
        }
        Is::MappingValueNotAllowed | Is::InvalidColonPlacement | Is::InvalidMappingValueWhitespace => {
            message!(
                "yaml.unexpected-colon",
                "unexpected colon: quote any value that contains a colon, close every bracket above, and \
                 check this line's indentation"
            )
        }
        Is::SimpleKeyExpected | Is::InvalidSimpleKey => {
            message!(
                "yaml.missing-colon",
                "a colon and a space are missing: use the form `name: value`"
            )
        }
        Is::UnexpectedCharacter { .. } => {
            message!(
                "yaml.unexpected-character",
                "a value cannot start with this character: put the value in quotes"
            )
        }
        Is::InvalidIndentation
        | Is::ExpectedBlockMappingKey
        | Is::ExpectedBlockSequenceEntry
        | Is::MappingKeyNotAllowed
        | Is::BlockSequenceEntryNotAllowed => {
            message!(
                "yaml.indentation",
                "the indentation is wrong: indent related lines by the same number of spaces, and further \
                 than their parent key"
            )
        }
        _ => message!("yaml.invalid", "this is not valid YAML"),
    }
}

/// Decodes a file, tolerating encodings other than UTF-8, code fences and curly quotes. Also returns a note for the
/// user wherever the file's meaning had to be guessed.
pub fn decode_leniently(bytes: &[u8]) -> (String, Vec<Message>) {
    let (text, problem) = text::decode(bytes);
    let (text, curly) = straighten(&strip_code_fence(text));
    let curly = curly.then(|| {
        message!(
            "yaml.curly-quotes",
            "curly quotes around values are treated as straight quotes"
        )
    });
    (
        text,
        problem.map(encoding_problem).into_iter().chain(curly).collect(),
    )
}

/// Converts a problem reported by [`text::decode`] to a message with a translation id.
fn encoding_problem(problem: &str) -> Message {
    let known = [
        message!(
            "yaml.null-bytes",
            "the file contains zero bytes, which can happen if a card is removed during a write: save \
                 the file again"
        ),
        message!(
            "yaml.truncated",
            "the file ends in the middle of a character: save the file again"
        ),
        message!(
            "yaml.not-utf8",
            "the file is not encoded as UTF-8, so letters such as ä may be wrong: save it as UTF-8"
        ),
    ];
    let found = known.into_iter().find(|message| message == problem);
    found.unwrap_or_else(|| problem.into())
}

/// Strips a Markdown code fence, which is often copied from chats and manuals. Line numbers are preserved.
fn strip_code_fence(text: String) -> String {
    let inner = text.trim_end().strip_suffix("\n```").and_then(|fenced| {
        let (blank, rest) = fenced.split_once("```")?;
        let lines = &rest[rest.find('\n')?..];
        blank.trim().is_empty().then(|| format!("{blank}{lines}\n"))
    });
    inner.unwrap_or(text)
}

/// Replaces curly quotes around a whole value with straight ones, because YAML would treat them as part of the value.
/// Quotes inside values and block scalars are left alone. Also returns whether anything changed.
fn straighten(text: &str) -> (String, bool) {
    let (mut block, mut brackets) = (None, 0);
    let mut output = String::with_capacity(text.len());
    for line in text.split_inclusive('\n') {
        let depth = indentation(line).len();
        if block.is_some_and(|block_depth| depth > block_depth || line.trim().is_empty()) {
            output += line;
            continue;
        }
        let value = line.trim_start_matches([' ', '-']);
        let value = value
            .split_once(": ")
            .map_or(value, |(_, value)| value.trim_start());
        block = value.starts_with(['|', '>']).then_some(depth);
        straighten_line(line, &mut brackets, &mut output);
    }
    let changed = output != text;
    (output, changed)
}

/// Straightens the curly quotes in one line. `brackets` counts the `[` and `{` that are still open.
fn straighten_line(line: &str, brackets: &mut usize, output: &mut String) {
    let mut at_value_start = true;
    let mut rest = line;
    while let Some(character) = rest.chars().next() {
        let mut length = character.len_utf8();
        let after = &rest[length..];
        match character {
            '“' | '”' | '„' | '«' | '‘' | '’' | '‚' if at_value_start => {
                if let Some(inner) = between_curly_quotes(after, *brackets > 0) {
                    *output += &serde_json::Value::from(inner).to_string();
                    // Skip the closing quote.
                    let closing = after[inner.len()..].chars().next().map_or(0, char::len_utf8);
                    rest = &after[inner.len() + closing..];
                    at_value_start = false;
                    continue;
                }
                at_value_start = false;
            }
            '"' | '\'' if at_value_start => {
                length += after.find(character).map_or(after.len(), |end| end + 1);
                at_value_start = false;
            }
            '#' if output.ends_with([' ', '\n']) || output.is_empty() => length = rest.len(),
            '[' | '{' if at_value_start => *brackets += 1,
            ']' | '}' if *brackets > 0 => {
                *brackets -= 1;
                at_value_start = false;
            }
            ',' if *brackets > 0 => at_value_start = true,
            ':' if after.starts_with([' ', '\r', '\n']) => at_value_start = true,
            ' ' | '\t' => {}
            '-' if at_value_start && after.starts_with(' ') => {}
            _ => at_value_start = false,
        }
        *output += &rest[..length];
        rest = &rest[length..];
    }
}

/// Returns `text` up to its closing curly quote, if that quote ends the value.
fn between_curly_quotes(text: &str, in_brackets: bool) -> Option<&str> {
    let (end, closing) = text
        .char_indices()
        .find(|(_, character)| ['“', '”', '»', '„'].contains(character))
        .or_else(|| {
            let mut chars = text.char_indices();
            chars.rfind(|(_, character)| ['‘', '’'].contains(character))
        })?;
    let after = text[end + closing.len_utf8()..].trim_end();
    let ends_value = after.is_empty()
        || after.trim_start().starts_with('#') && after.starts_with(' ')
        || in_brackets && after.trim_start().starts_with([',', ']', '}']);
    ends_value.then(|| &text[..end])
}

/// Formats `text` as a YAML scalar that every parser reads as a string.
pub fn scalar(text: &str) -> String {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || "_-./:=+@".contains(c);
    let plain = text.chars().all(is_safe)
        && text.starts_with(|c: char| c.is_ascii_alphabetic())
        && !text.ends_with(':')
        && !["true", "false", "null", "yes", "no", "on", "off", "y", "n"]
            .contains(&text.to_lowercase().as_str());
    if plain {
        return text.to_owned();
    }
    // A JSON string is also a valid double-quoted YAML scalar.
    serde_json::Value::from(text).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_curly_quotes_around_a_whole_value_are_straightened() {
        for (input, expected) in [
            ("fprocess: “cat”\r\n", "fprocess: \"cat\"\r\n"),
            ("  - ‘a \"b\"’\n", "  - \"a \\\"b\\\"\"\n"),
            ("zone: „DE“", "zone: \"DE\""),
            ("fprocess: “cat” # as it is\n", "fprocess: \"cat\" # as it is\n"),
            (
                "environment: {fprocess: “cat”, a: [“b”, 'c “d”']}\n",
                "environment: {fprocess: \"cat\", a: [\"b\", 'c “d”']}\n",
            ),
        ] {
            assert_eq!(straighten(input), (expected.to_owned(), true));
        }
        for text in [
            "says: He says “hi”\n",
            "says: “Hi” and “bye”\n",
            "says: “Hi”, she said\n",
            "# “hi”\n",
            "says: \"“hi”\"\n",
            "a:\n  page: |\n    title: “hi”\n\n    “x”\n  b: c\n",
        ] {
            assert_eq!(straighten(text), (text.to_owned(), false));
        }
    }

    #[test]
    fn every_encoding_problem_has_a_translation_id() {
        for bytes in [&b"name: hello\0"[..], b"name: caf\xc3", b"name: K\xe4se\n"] {
            let (_, notes) = decode_leniently(bytes);
            assert!(matches!(&notes[..], [note] if note.id().is_some()), "{notes:?}");
        }
    }

    #[test]
    fn scalars_round_trip_as_strings() {
        for text in [
            "abc",
            "",
            "true",
            "NO",
            "10",
            "1e3",
            "a: b",
            "x:",
            "#x",
            "- y",
            "\"q\"",
            "ü\n",
            "http://a:80",
            "=",
            "~",
        ] {
            assert_eq!(
                read::<String>(&scalar(text)).as_deref(),
                Ok(text),
                "{}",
                scalar(text)
            );
        }
        assert_eq!(scalar("http://bramble.local:8080"), "http://bramble.local:8080");
    }

    #[test]
    fn only_one_non_empty_document_is_allowed() {
        for text in ["a\n---\n", "---\na\n...\n", "a\n---\n# nothing\n---\n"] {
            assert_eq!(read::<String>(text).as_deref(), Ok("a"), "{text:?}");
        }
        let error = read::<String>("a\n---\nb\n").unwrap_err();
        assert!(error.contains("more than one document"), "{error}");
    }

    #[test]
    fn errors_include_the_line_number_and_a_fix() {
        type Lists = std::collections::BTreeMap<String, Vec<String>>;
        for (text, line, hint) in [
            ("a: [x]\n\tb: [y]\n", 2, "tab"),
            ("a: [x]\n b: [y]\n", 2, "spaces"),
            ("a: [x\nb: [y]\n", 2, "close every bracket"),
            ("a: [\"x]\nb: [y]\n", 1, "quotation mark"),
            ("a: [x]\nb\n", 2, "colon"),
            ("a: [x]\nb: x: y\n", 2, "expected a list"),
            ("a: [x]\na: [y]\n", 2, "`a` appears twice"),
            ("a: [x]\nb: y\n", 2, "expected a list"),
            ("a: [x]\nb: [\"C:\\Users\"]\n", 2, "backslash"),
            ("a: [x]\nb: [@x]\n", 2, "in quotes"),
        ] {
            let error = read::<Lists>(text).unwrap_err();
            assert!(
                error.starts_with(&format!("line {line}: ")) && error.contains(hint),
                "{text:?}: {error}"
            );
        }
    }
}
