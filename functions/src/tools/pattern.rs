//! Converts `grep` and `sed` patterns to `regex-lite` syntax.
//!
//! In POSIX basic syntax, `+ ? | ( ) { }` are literal unless escaped with a backslash. Extended syntax and `regex-lite`
//! do the opposite. Backreferences (`\1`) are rejected, because `regex-lite` does not support them.

use regex_lite::{Regex, RegexBuilder};

use super::Failure;

/// The dialect and options of a pattern.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Dialect {
    pub(super) extended: bool,
    pub(super) fixed: bool,
    pub(super) ignore_case: bool,
    pub(super) whole_word: bool,
    pub(super) whole_line: bool,
}

impl Dialect {
    /// Compiles a pattern.
    ///
    /// # Errors
    /// When the pattern is malformed.
    pub(super) fn compile(self, pattern: &str) -> Result<Regex, Failure> {
        let mut expression = if self.fixed {
            regex_lite::escape(pattern)
        } else if self.extended {
            pattern.to_owned()
        } else {
            from_basic(pattern)
        };
        if self.whole_word {
            expression = format!(r"\b(?:{expression})\b");
        }
        if self.whole_line {
            expression = format!("^(?:{expression})$");
        }
        RegexBuilder::new(&expression)
            .case_insensitive(self.ignore_case)
            .build()
            .map_err(|error| Failure::Usage(format!("`{pattern}`: {error}")))
    }
}

/// Converts a basic expression to extended syntax.
fn from_basic(pattern: &str) -> String {
    let mut extended = String::with_capacity(pattern.len());
    let mut letters = pattern.chars().peekable();
    let mut at_start = true;
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => match letters.next() {
                Some(special @ ('+' | '?' | '|' | '(' | ')' | '{' | '}')) => {
                    extended.push(special);
                    at_start = matches!(special, '(' | '|');
                    continue;
                }
                Some(other) => extended.extend(['\\', other]),
                None => extended.push('\\'),
            },
            plain @ ('+' | '?' | '|' | '(' | ')' | '{' | '}') => extended.extend(['\\', plain]),
            // A leading `*` has nothing to repeat, so it is literal.
            '*' if at_start => extended.push_str(r"\*"),
            '[' => {
                extended.push('[');
                bracket(&mut letters, &mut extended);
            }
            other => extended.push(other),
        }
        at_start = at_start && letter == '^';
    }
    extended
}

/// Copies the rest of a bracket expression, escaping what POSIX treats as literal there: `\`, a leading `]`, and a `[`
/// that does not start a class.
fn bracket(letters: &mut std::iter::Peekable<std::str::Chars<'_>>, out: &mut String) {
    if let Some(not) = letters.next_if_eq(&'^') {
        out.push(not);
    }
    if letters.next_if_eq(&']').is_some() {
        out.push_str(r"\]");
    }
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => out.push_str(r"\\"),
            '[' if letters.peek() == Some(&':') => {
                out.push('[');
                let mut before = ' ';
                for inner in letters.by_ref() {
                    out.push(inner);
                    if before == ':' && inner == ']' {
                        break;
                    }
                    before = inner;
                }
            }
            '[' => out.push_str(r"\["),
            other => out.push(other),
        }
        if letter == ']' {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn basic_patterns_follow_posix_rules() {
        for (pattern, text, matches) in [
            ("a+b", "a+b", true),
            ("a+b", "aab", false),
            (r"a\+b", "aab", true),
            (r"^\(ab\)\{2\}$", "abab", true),
            ("(x)", "(x)", true),
            (r"a\|b", "b", true),
            ("*a", "*a", true),
            ("^*a", "*a", true),
            ("[[:digit:]]x", "7x", true),
            ("[]x]", "]", true),
            (r"[\]n", r"\n", true),
            (r"1\.5", "145", false),
            (".", "x", true),
        ] {
            let found = Dialect::default().compile(pattern).unwrap().is_match(text);
            assert_eq!(found, matches, "{pattern} in {text}");
        }
    }
}
