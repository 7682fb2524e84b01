//! Repairs the encoding and curly quotes that text editors and word processors introduce into `bramble.toml`.

use toml::de::DeTable;

use super::parts::{LineKind, line_kind};
use crate::text;

/// The fix for a file that a word processor has saved in its own format.
pub const PLAIN_TEXT_FIX: &str =
    "save it as plain text called bramble.toml (in TextEdit, choose Format > Make Plain Text first)";

/// The text of a settings file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decoded {
    /// The text, with straight quotes around its values.
    pub text: String,
    /// The problem with the file's format or encoding, and its fix.
    pub problem: Option<String>,
    /// Whether any curly quotes were replaced with straight ones.
    pub had_curly_quotes: bool,
}

/// Decodes the bytes of a settings file.
pub fn decode(bytes: &[u8]) -> Decoded {
    let (text, problem) = text::decode(bytes);
    if text.trim_start().starts_with("{\\rtf") || bytes.starts_with(b"PK\x03\x04") {
        return Decoded {
            problem: Some(format!(
                "the file is rich text, so its settings are ignored: {PLAIN_TEXT_FIX}"
            )),
            ..Decoded::default()
        };
    }
    let straight: String = text.split_inclusive('\n').map(straighten).collect();
    Decoded {
        had_curly_quotes: straight != text,
        text: straight,
        problem: problem.map(str::to_owned),
    }
}

fn straight_form(letter: char) -> char {
    match letter {
        '“' | '”' | '„' | '«' | '»' => '"',
        '‘' | '’' | '‚' => '\'',
        letter => letter,
    }
}

fn is_quote(letter: char) -> bool {
    matches!(straight_form(letter), '"' | '\'')
}

/// A string whose closing quote has not been found yet.
struct OpenString {
    /// The string's opening quote, converted to a straight quote.
    quote: char,
    is_curly: bool,
    /// Whether the string is a list item, as opposed to the value of a key.
    is_item: bool,
    start: usize,
}

impl OpenString {
    /// Returns whether a curly quote closes this string, given the text `rest` after the quote. If not, the quote is
    /// part of the value, as in `Anna’s iPhone`.
    fn ends_before(&self, rest: &str) -> bool {
        let next = rest.trim_start();
        let is_end_of_value =
            next.is_empty() || next.starts_with([',', '}', ']', '#', '=']) || next.chars().all(is_quote);
        let later_quotes = rest.matches(self.quote).count();
        if self.is_curly || later_quotes == 0 {
            return is_end_of_value;
        }
        // TextEdit makes quotes curly only next to edited text, so a string can open with a straight quote and close
        // with a curly one. A later straight quote may then belong to another value.
        let following = next.trim_start_matches([' ', '\t', ',', '{', '}', ']']);
        let has_comma = next[..next.len() - following.len()].contains(',');
        let is_comment = following.starts_with('#') && later_quotes.is_multiple_of(2);
        let is_key = self.is_item && next.starts_with('=') && is_assignment(next);
        is_comment
            || is_key
            || has_comma && (is_assignment(following) || self.is_item && following.starts_with(is_quote))
    }
}

/// Returns whether `text` starts with a key and its value.
fn is_assignment(text: &str) -> bool {
    text.split_once('=').is_some_and(|(key, value)| {
        let key = key.trim().trim_matches(is_quote);
        let value = value.trim_start();
        key.chars()
            .all(|letter| letter.is_alphanumeric() || matches!(letter, '_' | '-' | ':'))
            && (value.starts_with(is_quote) || value.starts_with("true") || value.starts_with("false"))
    })
}

/// Returns whether `line` is already valid TOML that sets one string. Always false for Wi-Fi network keys, because an
/// `ssid` with a curly closing quote can parse as one string that includes the password.
fn is_valid_string_setting(line: &str) -> bool {
    let has_strings = |table: &DeTable<'_>| table.values().all(|value| value.get_ref().is_str());
    matches!(line_kind(line), LineKind::OtherKey | LineKind::CardKey)
        && DeTable::parse(line).is_ok_and(|table| has_strings(table.get_ref()))
}

/// Replaces the curly quotes around values with straight ones.
fn straighten(line: &str) -> String {
    if is_valid_string_setting(line) {
        return line.to_owned();
    }
    let mut straight = String::with_capacity(line.len());
    let mut open: Option<OpenString> = None;
    let mut is_escaped = false;
    for (at, letter) in line.char_indices() {
        let (form, end) = (straight_form(letter), at + letter.len_utf8());
        match &open {
            None if letter == '#' => return straight + &line[at..],
            None if is_quote(letter) => {
                open = Some(OpenString {
                    quote: form,
                    is_curly: form != letter,
                    is_item: !line[..at].trim_end().ends_with('='),
                    start: end,
                });
                straight.push(form);
            }
            Some(string)
                if form == string.quote
                    && !is_escaped
                    && (form == letter
                        || string.is_curly && at == string.start
                        || string.ends_before(&line[end..])) =>
            {
                open = None;
                straight.push(form);
            }
            _ => straight.push(letter),
        }
        is_escaped = letter == '\\' && !is_escaped && open.as_ref().is_some_and(|string| string.quote == '"');
    }
    straight
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_mix_of_straight_and_curly_quotes_is_straightened() {
        for plain in [
            r#"wifi = [{ ssid = "Lab", password = "maple123" }]"#,
            r#"wifi = [{ssid="A"},{ssid="B",hidden=true}, { password = "maple123", ssid = "C" }]"#,
            r#"wifi = { ssid = "Lab", hidden = true, password = "maple123" }"#,
            r#"interfaces = ["eth0", "wlan0"]"#,
            r#"addresses = { "pi-1" = "10.0.0.1/8", pi-2 = "10.0.0.2/8" }"#,
        ] {
            for curled in 0..1_u32 << plain.matches('"').count() {
                let mut written = String::new();
                for (index, part) in plain.split('"').enumerate() {
                    if index > 0 {
                        let is_curly = (curled >> (index - 1)) & 1 == 1;
                        written.push(if is_curly { ['”', '“'][index % 2] } else { '"' });
                    }
                    written += part;
                }
                assert_eq!(straighten(&written), plain, "{written}");
            }
        }
    }

    #[test]
    fn non_english_quotation_marks_are_straightened() {
        for (written, expected) in [
            ("a = ‘DE’", "a = 'DE'"),
            ("a = ‚DE‘", "a = 'DE'"),
            ("a = „DE“", "a = \"DE\""),
            ("a = «DE»", "a = \"DE\""),
            ("a = “Anna’s iPhone”", "a = \"Anna’s iPhone\""),
            ("a = ‘Anna’s iPhone’", "a = 'Anna’s iPhone'"),
            ("a = “““", "a = \"\"\""),
            ("a = \"Lab” # the \"main\" one", "a = \"Lab\" # the \"main\" one"),
        ] {
            assert_eq!(straighten(written), expected);
        }
    }

    #[test]
    fn curly_quotes_inside_a_value_are_kept() {
        for written in [
            "ssid = \"Anna’s iPhone\"\n",
            "ssid = \"the “best”\" # so “she” says\n",
            "join_key = \"say “one”, “two” and “three”\"",
            "password = \"a”, b = c” # d\"",
            "join_key = 'the pupils’ #1 key' # don't change",
            "# write “straight” ones\n",
            "ssid = \"a \\\" ‘b\"",
        ] {
            assert_eq!(straighten(written), written);
        }
    }

    #[test]
    fn rich_text_is_reported_and_ignored() {
        let decoded = decode(b"{\\rtf1\\ansi\n\\f0 bramble = \"garden\"\\\n}");
        assert_eq!(decoded.text, "");
        assert!(decoded.problem.unwrap().contains("rich text"));
    }
}
