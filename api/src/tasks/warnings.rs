//! Finds checks that every program would pass. It reads just enough Python to recognise the common mistakes.
//!
//! The runtime's `check/rewrite.py` tests bare conditions and calls forgotten test functions, so those need no warning.

use super::{Check, checks};
use crate::{Message, functions::source::Source, message};

const BLOCKS: [&str; 11] = [
    "async", "class", "def", "elif", "else", "except", "finally", "for", "if", "try", "while",
];
const COMPARISONS: [&str; 9] = ["==", "!=", "<", "<=", ">", ">=", "in", "is", "not"];
/// Functions and methods that the runtime tests even without `assert`.
const PREDICATES: &str = "all any callable hasattr isinstance search match fullmatch isclose exists startswith endswith \
    isalnum isalpha isascii isdecimal isdigit isidentifier islower isnumeric isprintable isspace istitle isupper";

/// Returns a warning for each of a task's checks that cannot fail, or has an assertion that cannot.
pub fn warnings(source: &Source) -> Vec<Message> {
    checks(source)
        .unwrap_or_default()
        .iter()
        .filter_map(warning)
        .collect()
}

fn warning(check: &Check) -> Option<Message> {
    let all = statements(check.python.as_deref()?);
    let name = check.name.as_str();
    if let Some(found) = all
        .iter()
        .find(|statement| statement.condition().is_some_and(is_always_true))
    {
        return Some(message!(
            "tasks.checks-always-true",
            "line {line} of the check “{name}” cannot fail, because it is always true; write it like `assert total == 6, \"Add all the numbers\"`",
            line = found.line,
            name
        ));
    }
    (check.output.is_none() && !can_fail(&all)).then(|| {
        message!(
            "tasks.checks-no-assertion",
            "the check “{name}” cannot fail unless the program crashes; add the expected output, or an unindented line like `assert total == 6`",
            name
        )
    })
}

/// A simple statement, or the heading of a block.
struct Statement<'a> {
    line: usize,
    indent: usize,
    tokens: Vec<&'a str>,
}

impl<'a> Statement<'a> {
    /// Returns the condition of an assertion or a bare condition.
    fn condition(&self) -> Option<&[&'a str]> {
        match self.tokens.as_slice() {
            ["assert", rest @ ..] => Some(split(rest, ",")[0]),
            [first, ..] if BLOCKS.contains(first) || *first == "return" => None,
            tokens => {
                let first = split(unwrapped(tokens), ",")[0];
                let mut verdicts = COMPARISONS.into_iter().chain(PREDICATES.split(' '));
                let has = |token: &str| split(unwrapped(tokens), token).len() > 1;
                let is_condition = verdicts.any(|token| split(first, token).len() > 1);
                (is_condition && !["=", "if", "import"].into_iter().any(has)).then_some(first)
            }
        }
    }

    fn returns_verdict(&self) -> bool {
        let ["return", value @ ..] = self.tokens.as_slice() else {
            return false;
        };
        let returned = Self {
            tokens: value.to_vec(),
            ..*self
        };
        value == ["False"] || returned.condition().is_some()
    }

    fn is_test(&self) -> bool {
        let fails = |token: &&str| token.starts_with("assert") || ["raise", "exit"].contains(token);
        self.condition().is_some() || self.tokens.iter().any(fails)
    }
}

/// Returns the length in bytes of the token that starts `code` with the character `first`.
fn token_length(code: &str, first: char) -> usize {
    let is_word = |character: char| character.is_alphanumeric() || character == '_';
    let end = if let Some(quote) = ["\"\"\"", "'''", "\"", "'"]
        .into_iter()
        .find(|quote| code.starts_with(quote))
    {
        let mut is_escaped = false;
        code.char_indices().skip(quote.len()).find_map(|(at, character)| {
            let is_end = !is_escaped && code[at..].starts_with(quote);
            is_escaped = !is_escaped && character == '\\';
            is_end.then_some(at + quote.len())
        })
    } else if first == '#' {
        code.find('\n')
    } else if is_word(first) {
        code.find(|character| !is_word(character))
    } else if ["==", "!=", "<=", ">=", ":=", "\\\n"]
        .into_iter()
        .any(|pair| code.starts_with(pair))
    {
        Some(2)
    } else {
        Some(first.len_utf8())
    };
    end.unwrap_or(code.len())
}

fn nesting(token: &str) -> i32 {
    i32::from(["(", "[", "{"].contains(&token)) - i32::from([")", "]", "}"].contains(&token))
}

fn statements(mut code: &str) -> Vec<Statement<'_>> {
    let mut all: Vec<Statement<'_>> = Vec::new();
    let (mut line, mut indent, mut depth, mut is_open) = (1, 0, 0, false);
    while let Some(first) = code.chars().next() {
        let (token, rest) = code.split_at(token_length(code, first));
        code = rest;
        depth += nesting(token);
        match (first, all.last_mut().filter(|_| is_open)) {
            ('\n', _) if depth == 0 => (indent, is_open) = (0, false),
            (';', _) => is_open = false,
            (':', Some(last)) if token == ":" && depth == 0 && BLOCKS.contains(&last.tokens[0]) => {
                (indent, is_open) = (indent + 1, false);
            }
            (' ' | '\t', None) => indent += 1,
            (' ' | '\t' | '\r' | '\n' | '#' | '\\', _) => {}
            (_, Some(last)) => last.tokens.push(token),
            (_, None) => {
                all.push(Statement {
                    line,
                    indent,
                    tokens: vec![token],
                });
                is_open = true;
            }
        }
        line += token.matches('\n').count();
    }
    all
}

/// Splits `tokens` at each `separator` outside brackets.
fn split<'a, 'b>(tokens: &'a [&'b str], separator: &str) -> Vec<&'a [&'b str]> {
    let mut depth = 0;
    let parts = tokens.split(|token| {
        depth += nesting(token);
        depth == 0 && *token == separator
    });
    parts.collect()
}

/// Removes a pair of brackets around a whole expression.
fn unwrapped<'a, 'b>(tokens: &'a [&'b str]) -> &'a [&'b str] {
    match tokens {
        ["(", inner @ .., ")"] if split(tokens, ")").len() == 2 => inner,
        _ => tokens,
    }
}

fn is_always_true(condition: &[&str]) -> bool {
    let condition = unwrapped(condition);
    let is_empty_text = |token: &str| token.trim_matches(['"', '\'']).is_empty();
    let is_name = |token: &&str| {
        token.starts_with(|first: char| first.is_alphabetic() || first == '_') && *token != "True"
    };
    // A tuple or a generator is true, whatever it contains.
    [",", "for"]
        .into_iter()
        .any(|token| split(condition, token).len() > 1)
        || split(condition, "or").into_iter().any(|choice| match choice {
            [] | ["0"] => false,
            [only] if is_empty_text(only) => false,
            [part, "in", _] => is_empty_text(part),
            [left, "==" | "<=" | ">=" | "is", right] => left == right,
            ["len", "(", _, ")", ">=", "0"] => true,
            _ => !choice.iter().any(is_name),
        })
}

/// Returns the statements inside the block whose heading is at `index`.
fn body<'a, 'b>(all: &'a [Statement<'b>], index: usize) -> &'a [Statement<'b>] {
    let rest = &all[index + 1..];
    &rest[..rest
        .iter()
        .take_while(|inner| inner.indent > all[index].indent)
        .count()]
}

/// Whether any test runs, and is allowed to fail.
fn can_fail(all: &[Statement<'_>]) -> bool {
    let is_used = |name: &str| {
        all.iter()
            .flat_map(|statement| &statement.tokens)
            .filter(|token| **token == name)
            .count()
            > 1
    };
    let mut index = 0;
    while let Some(statement) = all.get(index) {
        let after = index + 1 + body(all, index).len();
        let is_skipped = match statement.tokens.as_slice() {
            ["def", name, "(", ")", ..]
                if name.starts_with("test") && body(all, index).iter().any(Statement::returns_verdict) =>
            {
                return true;
            }
            ["def", _, "(", ")", ..] if statement.indent == 0 => false,
            ["def" | "class", name, ..] | ["async", "def", name, ..] => {
                statement.indent == 0 && !is_used(name)
            }
            ["try"] => all.get(after).is_some_and(|next| {
                matches!(
                    next.tokens.as_slice(),
                    ["except"] | ["except", "Exception" | "AssertionError", ..]
                )
            }),
            ["if", "False"] => true,
            _ if statement.is_test() => return true,
            _ => false,
        };
        index = if is_skipped { after } else { index + 1 };
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warning_for(python: &str) -> String {
        let check = Check {
            python: Some(python.to_owned()),
            ..Check::default()
        };
        warning(&check)
            .map(|warning| warning.to_string())
            .unwrap_or_default()
    }

    #[test]
    fn checks_without_an_effective_assertion_are_pointed_out() {
        for python in [
            "pass",
            "total = 999",
            "is_even(2)",
            "print(total == 999)",
            "ok = total == 999",
            "from math import isclose",
            "# assert total == 999",
            "'''ü\\'''\nassert total == 999\n'''",
            "if total != 999: print('wrong')",
            "def check():\n    return total == 999",
            "def test_total(capsys):\n    assert total == 999",
            "class Tests(TestCase):\n    def test(self):\n        self.assertEqual(total, 999)",
            "try:\n    assert total == 999\nexcept:\n    print('wrong')",
        ] {
            assert!(
                warning_for(python).contains("unless the program crashes"),
                "{python}"
            );
        }
    }

    #[test]
    fn assertions_that_are_always_true_are_pointed_out() {
        for condition in [
            "True",
            "1 + 1 == 2",
            "'total == 999'",
            "(total == 999,\n 'Add them')",
            "total == total",
            "output == 'a' or 'b', 'Print one'",
            "'a' or 'b' in output",
            "'' in output",
            "(n > 0 for n in numbers)",
        ] {
            assert!(
                warning_for(&format!("assert x\nassert {condition}")).starts_with("line 2 "),
                "{condition}"
            );
        }
    }

    #[test]
    fn checks_that_can_fail_get_no_warning() {
        for python in [
            "total == 999",
            "total == 999, 'Add them'",
            "output.startswith('Hi')",
            "isinstance(total, int)",
            "def test_total():\n    return total == 999",
            "def test_total():\n\n    assert total == 999",
            "def expect(n): assert f(n)\nexpect(1)",
            "x = '#'; assert x in output",
            "assert (a, b) == (1, 2), 'Swap them'",
            "assert (name or 'x') == \\\n 'x'",
            "assert roll() == roll()",
            "for n in [1, 2]: assert f(n)",
            "if total != 6:\n    raise ValueError",
            "try:\n    f()\n    assert False\nexcept ValueError:\n    pass",
            "try:\n    f()\nexcept:\n    assert 0, 'It crashed'",
        ] {
            assert_eq!(warning_for(python), "", "{python}");
        }
    }
}
