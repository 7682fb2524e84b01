//! Glob patterns. `*` matches any text, `?` matches one character, `[a-c]` and `[^x]` are character classes, and `\`
//! escapes the next character.

/// A parsed glob pattern.
pub type Pattern = Vec<Part>;

/// One element of a pattern.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// A literal character.
    Literal(char),
    /// Any single character.
    Any,
    /// Any number of characters.
    Star,
    /// A character class.
    Class {
        /// The inclusive character ranges.
        ranges: Vec<(char, char)>,
        /// Whether the class matches characters outside the ranges instead.
        negated: bool,
    },
}

/// Parses a pattern. An unclosed bracket is treated as a literal.
pub fn parse(text: &str) -> Pattern {
    let mut pattern = Pattern::new();
    let mut rest = text.chars();
    while let Some(c) = rest.next() {
        pattern.push(match c {
            '*' => Part::Star,
            '?' => Part::Any,
            '\\' => Part::Literal(rest.next().unwrap_or('\\')),
            '[' => match parse_class(rest.as_str()) {
                Some((part, after)) => {
                    rest = after.chars();
                    part
                }
                None => Part::Literal('['),
            },
            c => Part::Literal(c),
        });
    }
    pattern
}

/// Parses a character class, starting after its `[`. Also returns the text after the `]`.
fn parse_class(text: &str) -> Option<(Part, &str)> {
    let mut rest = text.chars();
    let negated = text.starts_with(['^', '!']);
    if negated {
        rest.next();
    }
    let mut ranges = Vec::new();
    loop {
        let low = match rest.next()? {
            ']' if !ranges.is_empty() => return Some((Part::Class { ranges, negated }, rest.as_str())),
            '\\' => rest.next()?,
            c => c,
        };
        let mut ahead = rest.clone();
        match (ahead.next(), ahead.next()) {
            (Some('-'), Some(high)) if high != ']' => {
                rest = ahead;
                ranges.push((low, high));
            }
            _ => ranges.push((low, low)),
        }
    }
}

/// Returns whether all of `text` matches `pattern`. The running time is at most proportional to the product of their
/// lengths.
pub fn matches(pattern: &[Part], text: &str) -> bool {
    let text: Vec<char> = text.chars().collect();
    let (mut p, mut t) = (0, 0);
    // The position to backtrack to if matching fails after the last `*`.
    let mut retry = None;
    while t < text.len() {
        match pattern.get(p) {
            Some(Part::Star) => {
                retry = Some((p, t));
                p += 1;
            }
            Some(part) if matches_char(part, text[t]) => {
                p += 1;
                t += 1;
            }
            _ => match retry {
                Some((star, consumed)) => {
                    retry = Some((star, consumed + 1));
                    p = star + 1;
                    t = consumed + 1;
                }
                None => return false,
            },
        }
    }
    pattern[p..].iter().all(|part| *part == Part::Star)
}

fn matches_char(part: &Part, c: char) -> bool {
    match part {
        Part::Literal(literal) => *literal == c,
        Part::Any => true,
        Part::Star => false,
        Part::Class { ranges, negated } => {
            ranges.iter().any(|(low, high)| (*low..=*high).contains(&c)) != *negated
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_follow_glob_syntax() {
        let rows = [
            ("", "", true),
            ("*", "", true),
            ("*gif*", "my-gif-maker", true),
            ("*gif", "gifs", false),
            ("fn?", "fn1", true),
            ("fn?", "fn", false),
            ("[a-c]x", "bx", true),
            ("[^a-c]x", "bx", false),
            ("[!a]x", "bx", true),
            ("[]]", "]", true),
            ("[", "[", true),
            (r"\*", "*", true),
            (r"\*", "x", false),
            ("a*b*c", "a/b/b/c", true),
            ("a*b*c", "acb", false),
        ];
        for (pattern, text, expected) in rows {
            assert_eq!(matches(&parse(pattern), text), expected, "{pattern} {text}");
        }
    }

    #[test]
    fn matching_is_fast_even_with_many_wildcards() {
        assert!(!matches(&parse(&"*a".repeat(50)), &"b".repeat(5000)));
    }
}
