//! Parses each setting of a `bramble.toml` separately, so that an unclosed bracket or quote affects only one value.
//! Used for both the node's settings and the `[card]` settings.

use toml::{
    Spanned,
    de::{DeTable, DeValue, Error},
};

use super::{
    SettingsProblem,
    parts::{LineKind, line_kind},
};

/// The fix for a backslash that was not meant as an escape.
pub const BACKSLASH_FIX: &str = "write each backslash twice, or put the value in single quotes";

/// One key or table, with the lines that follow it.
#[expect(missing_debug_implementations, reason = "it may contain passwords")]
pub struct Section<'a> {
    /// The kind of the section's first line.
    pub kind: LineKind,
    /// The keys and values, as far as they could be parsed.
    pub table: DeTable<'a>,
    /// The first syntax error. Later errors are usually caused by the first.
    pub problem: Option<SettingsProblem>,
    text: &'a str,
    lines_before: usize,
    /// The offset of the first syntax error. A value that extends beyond it may be incomplete.
    error_at: usize,
}

/// Splits `text` before each line for which `starts_section` is true, and parses the sections.
pub fn sections(text: &str, starts_section: impl Fn(LineKind) -> bool) -> Vec<Section<'_>> {
    let mut chunks = Vec::new();
    let (mut start, mut offset, mut lines_before) = (0, 0, 0);
    for (number, line) in text.split_inclusive('\n').enumerate() {
        if starts_section(line_kind(line)) && !is_inside_string(&text[start..offset], &text[offset..]) {
            chunks.push(Section::parse(&text[start..offset], lines_before));
            (start, lines_before) = (offset, number);
        }
        offset += line.len();
    }
    chunks.push(Section::parse(&text[start..], lines_before));
    chunks
}

/// Returns whether `before` opens a multi-line string that `after` closes.
fn is_inside_string(before: &str, after: &str) -> bool {
    ["\"\"\"", "'''"].iter().any(|quotes| {
        let is_open = before.contains(quotes) && DeTable::parse(before).is_err();
        let end = after.find(quotes).filter(|_| is_open);
        let is_odd = |text: &str| text.matches(quotes).count() % 2 == 1;
        // Triple quotes after `=` are ambiguous: they may open another value, or close a value that ends with Base64
        // padding.
        end.is_some_and(|end| is_odd(before) && (is_odd(after) || !after[..end].trim_end().ends_with('=')))
    })
}

impl<'a> Section<'a> {
    fn parse(text: &'a str, lines_before: usize) -> Self {
        let (table, errors) = DeTable::parse_recoverable(text);
        let offset = |error: &Error| error.span().map_or(0, |span| span.start);
        let error = errors.iter().min_by_key(|error| offset(error));
        let mut section = Self {
            kind: line_kind(text.lines().next().unwrap_or_default()),
            table: table.into_inner(),
            problem: None,
            text,
            lines_before,
            error_at: error.map_or(usize::MAX, offset),
        };
        section.problem = error.map(|error| section.explain(error));
        section
    }

    /// Describes a syntax error without quoting the line, which may contain a password.
    fn explain(&self, error: &Error) -> SettingsProblem {
        // The parser reports an unclosed bracket only after any blank lines and comments, so go back to the last line
        // with a setting.
        let before = self
            .text
            .split('\n')
            .take(self.line(self.error_at) - self.lines_before);
        let is_setting = |line: &str| !line.trim().is_empty() && !line.trim_start().starts_with('#');
        let (index, line) = before
            .enumerate()
            .filter(|(_, line)| is_setting(line))
            .last()
            .unwrap_or_default();
        let message = error.message();
        let is_escape = ["escape", "unicode", "hex"]
            .iter()
            .any(|word| message.contains(word));
        // A backslash at the end of a value escapes the closing quote.
        let escaped_quotes = line.matches("\\\"").count();
        let is_unclosed = escaped_quotes > 0 && (line.matches('"').count() - escaped_quotes) % 2 == 1;
        let explanation = if is_escape && line.contains('\\') || is_unclosed {
            format!("this line has a stray backslash: {BACKSLASH_FIX}")
        } else {
            format!("this line is invalid ({message}); the other settings still apply")
        };
        SettingsProblem {
            line: self.lines_before + index + 1,
            message: explanation,
        }
    }

    /// Converts an offset within this section to a line number in the file, starting at 1.
    pub fn line(&self, offset: usize) -> usize {
        let before = self.text.get(..offset).unwrap_or(self.text);
        self.lines_before + before.matches('\n').count() + 1
    }

    /// Returns whether `value` was parsed completely. Without this check, a syntax error before a Wi-Fi password would
    /// make the network look like an open one.
    pub fn is_complete(&self, value: &Spanned<DeValue<'_>>) -> bool {
        let end = value.span().end;
        let raw = self.text.get(value.span()).unwrap_or_default();
        let is_table = value.get_ref().is_table();
        if is_table && raw.starts_with('[') {
            // For a table with a `[header]`, the parser's span covers only the header. So require the whole section to
            // be valid.
            self.problem.is_none()
        } else if is_table && raw.ends_with('}') {
            // The parser reports an unclosed list at the end of the last item, so an item that ends exactly there is
            // complete.
            end <= self.error_at
        } else {
            end < self.error_at
        }
    }
}

/// Returns the value of `key` without surrounding spaces.
///
/// # Errors
/// The cause and the fix, if the value is not a string or is empty.
pub fn read_string(key: &str, value: &DeValue<'_>) -> Result<String, String> {
    match value {
        DeValue::String(text) if text.trim().is_empty() => {
            Err(format!("{key} is empty: enter a value or remove the line"))
        }
        DeValue::String(text) => Ok(text.trim().to_owned()),
        _ => Err(format!("{key} must be in quotes: {key} = \"…\"")),
    }
}

/// Returns the error for a key that was already set on line `first`.
pub fn set_twice(key: &str, first: usize) -> String {
    format!("`{key}` is set twice; the value on line {first} is used: remove one of them")
}
