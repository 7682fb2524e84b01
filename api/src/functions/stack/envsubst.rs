//! Expands `${…}` in stack files. Every form that `faas-cli` supports (through drone/envsubst) is implemented, so that
//! the same files work with both tools.
//!
//! ```text
//!   ${V}                     the value, or an empty string if unset
//!   ${V:-d} ${V:=d} ${V=d}   d if the value is empty; d may contain ${…}
//!   ${V:?d} ${V:+d}          the same, as in drone/envsubst
//!   ${V^} ${V^^}             upper-case the first letter, or all letters
//!   ${V,} ${V,,}             lower-case the first letter, or all letters
//!   ${V:p} ${V:p:n}          the substring from position p, of length n; a negative p counts from the end
//!   ${#V}                    the length in characters
//!   ${V#x} ${V##x}           strip the shortest or longest prefix that matches x
//!   ${V%x} ${V%%x}           strip the shortest or longest suffix that matches x
//!   ${V/a/b} ${V//a/b}       replace the first a, or every a, with b
//!   ${V/#a/b} ${V/%a/b}      replace a leading or trailing a with b
//!   $$ \/ \\                 a literal dollar sign, slash or backslash
//! ```
//!
//! Patterns are matched by [`text::glob`].

use text::glob::{self, Pattern};

use crate::{Message, ToMessage, encoding::yaml, message};

/// The maximum nesting depth of substitutions, which bounds the recursion.
const MAX_DEPTH: usize = 16;

/// A substitution that is unterminated or has an unknown form.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct BadSubstitution {
    /// The line number, starting at 1.
    pub(super) line: usize,
    /// The first characters of the substitution.
    pub(super) excerpt: String,
}

impl ToMessage for BadSubstitution {
    fn message(&self) -> Message {
        let problem = message!(
            "stack.invalid-substitution",
            "`{text}` is not a valid substitution; use $$ for a literal dollar sign",
            text = self.excerpt
        );
        yaml::at_line(self.line, &problem)
    }
}

/// Replaces every `${…}` in `text`, looking up variables with `lookup`. An empty value means that the variable is not
/// set.
///
/// # Errors
/// Returns the first substitution that cannot be parsed.
pub(super) fn substitute(text: &str, lookup: &dyn Fn(&str) -> String) -> Result<String, BadSubstitution> {
    let mut reader = Reader {
        text,
        position: 0,
        depth: 0,
        lookup,
    };
    let mut output = String::with_capacity(text.len());
    while let Some(c) = reader.next() {
        match (c, reader.peek()) {
            ('$', Some('$')) | ('\\', Some('/' | '\\')) => output.extend(reader.next()),
            ('$', Some('{')) => {
                let start = reader.position - 1;
                reader.next();
                let replaced = reader.substitution().ok_or_else(|| BadSubstitution {
                    line: text[..start].matches('\n').count() + 1,
                    excerpt: text[start..]
                        .lines()
                        .next()
                        .unwrap_or_default()
                        .chars()
                        .take(30)
                        .collect(),
                })?;
                output.push_str(&replaced);
            }
            _ => output.push(c),
        }
    }
    Ok(output)
}

struct Reader<'a> {
    text: &'a str,
    position: usize,
    /// The current nesting depth.
    depth: usize,
    lookup: &'a dyn Fn(&str) -> String,
}

impl Reader<'_> {
    fn rest(&self) -> &str {
        &self.text[self.position..]
    }

    fn peek(&self) -> Option<char> {
        self.rest().chars().next()
    }

    fn next(&mut self) -> Option<char> {
        let c = self.peek()?;
        self.position += c.len_utf8();
        Some(c)
    }

    fn take(&mut self, text: &str) -> bool {
        let found = self.rest().starts_with(text);
        if found {
            self.position += text.len();
        }
        found
    }

    /// Consumes the first of `choices` that matches. Longer choices must come first.
    fn take_any(&mut self, choices: &[&'static str]) -> Option<&'static str> {
        choices.iter().copied().find(|choice| self.take(choice))
    }

    fn take_while(&mut self, accept: impl Fn(char) -> bool) -> String {
        let mut taken = String::new();
        while let Some(c) = self.peek().filter(|c| accept(*c)) {
            taken.push(c);
            self.position += c.len_utf8();
        }
        taken
    }

    fn name(&mut self) -> Option<String> {
        let name = self.take_while(|c| c.is_alphanumeric() || c == '_' || c == '-');
        (!name.is_empty()).then_some(name)
    }

    /// Expands the substitution that follows `${`, and consumes its closing brace.
    fn substitution(&mut self) -> Option<String> {
        if self.depth == MAX_DEPTH {
            return None;
        }
        self.depth += 1;
        let replaced = self.expand();
        self.depth -= 1;
        replaced
    }

    fn expand(&mut self) -> Option<String> {
        if self.take("#") {
            let name = self.name()?;
            let length = (self.lookup)(&name).chars().count();
            return self.take("}").then(|| length.to_string());
        }
        let name = self.name()?;
        let value = (self.lookup)(&name);
        if self.take("}") {
            return Some(value);
        }
        if self.take_any(&[":=", ":-", ":?", ":+", "="]).is_some() {
            let default = self.default()?;
            return Some(if value.is_empty() { default } else { value });
        }
        if let Some(operator) = self.take_any(&["^^", "^", ",,", ","]) {
            return self.take("}").then(|| change_case(&value, operator));
        }
        if self.take(":") {
            return self.expand_substring(&value);
        }
        if let Some(operator) = self.take_any(&["##", "#", "%%", "%"]) {
            let pattern = self.argument(|c| c != '}', false)?;
            return self.take("}").then(|| strip_pattern(&value, operator, &pattern));
        }
        let operator = self.take_any(&["//", "/#", "/%", "/"])?;
        let old = self.argument(|c| c != '/', true)?;
        if self.take_while(|c| c == '/').is_empty() {
            return None;
        }
        let new = match self.peek()? {
            '}' => String::new(),
            _ => self.argument(|c| c != '}', true)?,
        };
        self.take("}").then(|| replace(&value, operator, &old, &new))
    }

    /// Reads a default value, including nested substitutions and the closing `}`.
    fn default(&mut self) -> Option<String> {
        let mut text = String::new();
        loop {
            if self.take("}") {
                return Some(text);
            }
            if self.take("${") {
                text.push_str(&self.substitution()?);
            } else {
                text.push(self.next()?);
            }
        }
    }

    /// Reads one nested substitution, or a non-empty run of characters that satisfy `accept`.
    fn argument(&mut self, accept: impl Fn(char) -> bool, escapes: bool) -> Option<String> {
        if self.take("${") {
            return self.substitution();
        }
        let mut text = String::new();
        while let Some(c) = self.peek() {
            let escaped = escapes && ["\\/", "\\\\", "$$"].iter().any(|e| self.rest().starts_with(e));
            if escaped {
                self.next();
                text.extend(self.next());
            } else if accept(c) && !self.rest().starts_with("${") {
                text.extend(self.next());
            } else {
                break;
            }
        }
        (!text.is_empty()).then_some(text)
    }

    /// Reads the rest of `${V:position}` or `${V:position:length}`, and returns that substring of `value`.
    fn expand_substring(&mut self, value: &str) -> Option<String> {
        let from = self.argument(|c| c != ':' && c != '}', false)?;
        let length = if self.take(":") {
            Some(self.argument(|c| c != '}', false)?)
        } else {
            None
        };
        self.take("}").then(|| substring(value, &from, length.as_deref()))
    }
}

/// Returns a substring of `value`. An invalid number selects the whole value.
fn substring(value: &str, from: &str, length: Option<&str>) -> String {
    let characters: Vec<char> = value.chars().collect();
    let Ok(from) = from.parse::<i64>() else {
        return value.to_owned();
    };
    let end = i64::try_from(characters.len()).unwrap_or(i64::MAX);
    let from = if from < 0 {
        (end + from).max(0)
    } else {
        from.min(end)
    };
    let to = match length.map(str::parse::<i64>) {
        None => end,
        Some(Ok(length)) => from.saturating_add(length.max(0)).min(end),
        Some(Err(_)) => return value.to_owned(),
    };
    let index = |number: i64| usize::try_from(number).unwrap_or(0);
    characters[index(from)..index(to)].iter().collect()
}

fn change_case(value: &str, operator: &str) -> String {
    let mut characters = value.chars();
    match operator {
        "^^" => value.to_uppercase(),
        ",," => value.to_lowercase(),
        "^" => characters
            .next()
            .map_or_else(String::new, |c| c.to_uppercase().chain(characters).collect()),
        _ => characters
            .next()
            .map_or_else(String::new, |c| c.to_lowercase().chain(characters).collect()),
    }
}

fn strip_pattern(value: &str, operator: &str, pattern: &str) -> String {
    let pattern: Pattern = glob::parse(pattern);
    let boundaries = value.char_indices().map(|(at, _)| at).chain([value.len()]);
    let from_start = operator.starts_with('#');
    let matching = |at: &usize| {
        if from_start {
            *at > 0 && glob::matches(&pattern, &value[..*at])
        } else {
            *at < value.len() && glob::matches(&pattern, &value[*at..])
        }
    };
    let mut positions = boundaries.filter(matching);
    // The first match is the shortest prefix or the longest suffix.
    let position = match operator {
        "#" | "%%" => positions.next(),
        _ => positions.next_back(),
    };
    match position {
        None => value.to_owned(),
        Some(at) if from_start => value[at..].to_owned(),
        Some(at) => value[..at].to_owned(),
    }
}

fn replace(value: &str, operator: &str, old: &str, new: &str) -> String {
    match operator {
        "//" => value.replace(old, new),
        "/#" => value
            .strip_prefix(old)
            .map_or_else(|| value.to_owned(), |rest| format!("{new}{rest}")),
        "/%" => value
            .strip_suffix(old)
            .map_or_else(|| value.to_owned(), |rest| format!("{rest}{new}")),
        _ => value.replacen(old, new, 1),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(name: &str) -> String {
        let known = [
            ("V", "abcABC123ABCabc"),
            ("word", "straße"),
            ("LOUD", "LOUD"),
            ("path", "/path/to/file.tar.gz"),
            ("dir", "path/to/file"),
            ("tag", "1.2"),
            ("a-b", "dash"),
            ("n", "2"),
            ("letters", "日本語"),
        ];
        let found = known.iter().find(|(key, _)| *key == name);
        found.map(|(_, value)| (*value).to_owned()).unwrap_or_default()
    }

    #[test]
    fn all_substitution_forms_expand_as_in_faas_cli() {
        let rows = [
            ("plain text", "plain text"),
            ("${V}", "abcABC123ABCabc"),
            ("x${tag}y${tag}z", "x1.2y1.2z"),
            ("${none}", ""),
            ("${a-b}", "dash"),
            ("$tag and 5$", "$tag and 5$"),
            // Defaults.
            ("${none:-d}", "d"),
            ("${none:=d}", "d"),
            ("${none=d}", "d"),
            ("${none:?d}", "d"),
            ("${none:+d}", "d"),
            ("${tag:-d}", "1.2"),
            ("${tag:=d}", "1.2"),
            ("${tag=d}", "1.2"),
            ("${none:-}", ""),
            ("${none:-${tag}}", "1.2"),
            ("${none:-a ${tag}-b ${none:-c}}", "a 1.2-b c"),
            ("${none:-http://x:80/y}", "http://x:80/y"),
            ("something ${none=${LOUD,,}}", "something loud"),
            // Upper and lower case.
            ("${dir^}", "Path/to/file"),
            ("${dir^^}", "PATH/TO/FILE"),
            ("${LOUD,}", "lOUD"),
            ("${LOUD,,}", "loud"),
            ("${none^}${none,}", ""),
            // Substrings.
            ("${V:3}", "ABC123ABCabc"),
            ("${V:3:3}", "ABC"),
            ("${V:12:99}", "abc"),
            ("${V:99}${V:99:1}", ""),
            ("${V:-3}", "abcABC123ABCabc"),
            ("${V:0:-3}", ""),
            ("${V:x}", "abcABC123ABCabc"),
            ("${letters:1:1}", "本"),
            ("${V:${n}:1}", "c"),
            // Length.
            ("${#V}", "15"),
            ("${#word}", "6"),
            ("${#none}", "0"),
            // Prefixes and suffixes.
            ("${dir#*/}", "to/file"),
            ("${dir##*/}", "file"),
            ("${path#*/}", "path/to/file.tar.gz"),
            ("${path##*/}", "file.tar.gz"),
            ("${path%.*}", "/path/to/file.tar"),
            ("${path%%.*}", "/path/to/file"),
            ("${V#abc}", "ABC123ABCabc"),
            ("${V%?bc}", "abcABC123ABC"),
            ("${V#[a-c]}", "bcABC123ABCabc"),
            ("${V#xyz}", "abcABC123ABCabc"),
            ("${path%${none:-.gz}}", "/path/to/file.tar"),
            // Replacing.
            ("${V/abc/x}", "xABC123ABCabc"),
            ("${V//abc/x}", "xABC123ABCx"),
            ("${V/#abc/x}", "xABC123ABCabc"),
            ("${V/%abc/x}", "abcABC123ABCx"),
            ("${V//ABC/}", "abc123abc"),
            ("${V/#ABC/x}", "abcABC123ABCabc"),
            (r"${dir/\//-}", "path-to/file"),
            (r"${dir//\//-}", "path-to-file"),
            ("${tag/./${n}}", "122"),
            // Escapes.
            ("$${V}", "${V}"),
            ("$${none=${tag}}", "${none=1.2}"),
            ("a$$b $$${tag}", "a$b $1.2"),
            (r"a\/b \\ \n", r"a/b \ \n"),
        ];
        for (text, expected) in rows {
            assert_eq!(substitute(text, &value).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn substitution_errors_include_the_line_number() {
        let bad = [
            "${", "${}", "${V", "${V:-x", "${ V}", "${V!}", "${V:}", "${V^x}", "${#}", "${V/a}", "${V///b}",
            "${V#}", "${V:1:}",
        ];
        for text in bad {
            let error = substitute(&format!("a\nb: {text}\nc"), &value).unwrap_err();
            assert_eq!(error.line, 2, "{text}: {error:?}");
            assert!(error.excerpt.starts_with(text), "{text}: {error:?}");
        }
    }
}
