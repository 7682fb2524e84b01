//! Looks for the model answer's results in a program's output, and for text that contradicts them.

use std::collections::{BTreeMap, BTreeSet};

use api::{Message, message};

use super::{
    results::{Context, Expected, Keys, Wanted},
    words::{Kind, Line, Token},
};

/// A line with this many results is a list, which must not have further items.
const LIST_LENGTH: usize = 3;

/// A token of the program's output, and the number of its line.
type Printed<'a> = (usize, &'a Token);

fn is_same(context: &Context, wanted: &Token, found: &Token, is_exact: bool) -> bool {
    match (wanted.kind, found.kind) {
        (
            Kind::Number { value, decimals },
            Kind::Number {
                value: other,
                decimals: others,
            },
        ) if decimals > 0 => {
            // One may be rounded, unless the instructions say how. `2.0` and `2.5` are not rounded forms of anything.
            let fewer = decimals.min(others);
            let may_round = !context.asks_to_round && decimals != others && fewer > 0 && decimals > 1;
            let exponent = i32::try_from(fewer).unwrap_or(i32::MAX);
            let rounding = if may_round {
                0.5 / 10_f64.powi(exponent)
            } else {
                0.0
            };
            (value - other).abs() <= rounding + 1e-9 * value.abs()
        }
        (Kind::Number { .. }, Kind::Word) => found
            .numeral()
            .is_some_and(|number| number.to_string() == wanted.key),
        (Kind::Word, _) if is_exact => wanted.text == found.text,
        _ => wanted.key == found.key,
    }
}

/// Returns the span in which `tokens` first repeat all of the input, in order.
fn echo<'a>(typed: &[Token], tokens: impl Iterator<Item = &'a Token>) -> Option<Vec<usize>> {
    let is_typed = |token: &Token| typed.iter().any(|typed| typed.key == token.key);
    let repeated = Vec::from_iter(tokens.enumerate().filter(|(_, token)| is_typed(token)));
    // Without a further copy, the repetition is itself the result.
    if typed.len() < 2 || repeated.len() <= typed.len() {
        return None;
    }
    let mut spans = repeated.windows(typed.len());
    let span = spans.find(|span| {
        span.iter()
            .map(|(_, token)| &token.key)
            .eq(typed.iter().map(|typed| &typed.key))
    })?;
    Some(span.iter().map(|(index, _)| *index).collect())
}

/// Whether `line` was printed before this many answers had been read.
fn is_before(line: &Line, answers: usize) -> bool {
    line.answers.is_some_and(|read| read < answers)
}

/// Returns the tokens that may be results, in order.
fn candidates<'a>(expected: &Expected, lines: &'a [Line], answers: usize) -> Vec<Printed<'a>> {
    let numbered = lines
        .iter()
        .enumerate()
        .filter(|(_, line)| !is_before(line, answers.min(1)));
    let mut printed = Vec::from_iter(
        numbered.flat_map(|(number, line)| line.tokens.iter().map(move |token| (number, token))),
    );
    // Repeating all the numbers does not show that a program has found the largest one.
    let model = expected.lines.iter().flat_map(|line| &line.tokens);
    let is_selection = model
        .filter(|token| expected.typed.iter().any(|typed| typed.key == token.key))
        .count()
        < expected.typed.len();
    if is_selection && let Some(span) = echo(&expected.typed, printed.iter().map(|(_, token)| *token)) {
        span.into_iter().rev().for_each(|index| _ = printed.remove(index));
    }
    printed
}

/// Returns the nearest words before and after `token` in its line.
fn neighbours<'a>(line: &'a Line, token: &Token) -> [Option<&'a str>; 2] {
    let place = line.tokens.partition_point(|other| other.start < token.start);
    let says = |other: &&Token| !other.is_filler();
    let both = [
        line.tokens[..place].iter().rfind(says),
        line.tokens[place + 1..].iter().find(says),
    ];
    both.map(|other| {
        other
            .filter(|other| other.kind == Kind::Word)
            .map(|other| other.key.as_str())
    })
}

/// Returns the side and the word that say what a result means. If its line ends with a word, labels follow their numbers.
fn label<'a>(line: &'a Line, token: &Token) -> Option<(usize, &'a str)> {
    let side = usize::from(!line.tokens.last()?.is_number());
    Some((side, neighbours(line, token)[side]?))
}

/// Returns the indices of the results in `printed`, or the first result that is missing.
fn find<'a>(
    context: &Context,
    expected: &'a Expected,
    lines: &[Line],
    printed: &[Printed<'_>],
    has_own_words: bool,
) -> Result<BTreeSet<usize>, &'a Token> {
    let mut labels = BTreeMap::<_, usize>::new();
    for (line, all) in expected.lines.iter().zip(&expected.wanted) {
        for wanted in all {
            *labels
                .entry(label(line, &line.tokens[wanted.places()[0]]))
                .or_default() += 1;
        }
    }
    let (mut used, mut start) = (BTreeSet::new(), 0);
    for (line, all) in expected.lines.iter().zip(&expected.wanted) {
        let mut next_value = start;
        for wanted in all {
            let (from, is_exact) = match wanted {
                Wanted::Value { is_exact, .. } => (next_value, *is_exact),
                Wanted::Choice(_) => (start, false),
            };
            let token = &line.tokens[wanted.places()[0]];
            let fits = |index: &usize| {
                let mut tokens = wanted.places().iter().map(|place| &line.tokens[*place]);
                !used.contains(index)
                    && tokens.any(|token| is_same(context, token, printed[*index].1, is_exact))
            };
            // A result may come early if it has a label that no other has, such as "average".
            let own_label = label(line, token).filter(|own| labels[&Some(*own)] == 1);
            let is_labelled = |index: &usize| {
                let (number, found) = printed[*index];
                own_label.is_some_and(|(side, own)| neighbours(&lines[number], found)[side] == Some(own))
            };
            let early = || {
                (0..from)
                    .filter(fits)
                    .find(|index| expected.is_random || is_labelled(index))
            };
            let Some(index) = (from..printed.len()).find(fits).or_else(early) else {
                if has_own_words && matches!(wanted, Wanted::Choice(_)) && !context.dictates(token) {
                    continue;
                }
                // "0 hours and 45 minutes" may be shortened.
                if token.key == "0" && all.len() == 2 && label(line, token).is_some_and(|(side, _)| side == 1)
                {
                    continue;
                }
                return Err(token);
            };
            used.insert(index);
            if matches!(wanted, Wanted::Value { .. }) {
                next_value = next_value.max(index + 1);
            }
        }
        start = used.last().map_or(0, |last| last + 1);
    }
    Ok(used)
}

/// Returns a line with its numbers blanked out, or the kinds of symbol that it has.
fn shape(line: &Line) -> String {
    let part = |token: &Token| match token.kind {
        Kind::Word => format!("{} ", token.key),
        Kind::Number { .. } => "0 ".to_owned(),
        Kind::Symbols => BTreeSet::from_iter(token.text.chars().filter(|symbol| *symbol != ' '))
            .into_iter()
            .collect(),
    };
    line.tokens.iter().map(part).collect()
}

/// Returns the largest number of numbers that follow one another in `line`.
fn list_length(line: &Line) -> usize {
    line.tokens
        .split(|token| !token.is_number())
        .map(<[Token]>::len)
        .max()
        .unwrap_or(0)
}

/// Returns why `lines` do not have the expected results. With `has_own_words`, they need not state a decision in the model
/// answer's words.
pub(super) fn difference(
    context: &Context,
    expected: &Expected,
    lines: &[Line],
    has_own_words: bool,
) -> Option<Message> {
    let first = expected.wanted.iter().position(|wanted| !wanted.is_empty());
    let answers = first.and_then(|first| expected.lines[first].answers).unwrap_or(0);
    let printed = candidates(expected, lines, answers);
    let used = match find(context, expected, lines, &printed, has_own_words) {
        Ok(used) => used,
        Err(missing) => {
            let result = missing.text.as_str();
            let is_elsewhere = printed.iter().any(|(_, token)| token.text == result);
            return Some(if is_elsewhere {
                message!(
                    "checks.result-misplaced",
                    "the result `{result}` is missing or in the wrong place",
                    result
                )
            } else {
                message!(
                    "checks.result-missing",
                    "the result `{result}` is missing",
                    result
                )
            });
        }
    };
    let mut matches = vec![0; lines.len()];
    used.iter().for_each(|index| matches[printed[*index].0] += 1);
    let shapes = BTreeSet::from_iter(
        lines
            .iter()
            .zip(&matches)
            .filter(|(_, count)| **count > 0)
            .map(|(line, _)| shape(line)),
    );
    // The input is never surplus, and nor is the rest of the model answer's text.
    let mut spare = BTreeSet::from_iter(expected.typed.iter().map(|token| &token.key));
    for (line, _) in expected
        .lines
        .iter()
        .zip(&expected.wanted)
        .filter(|(_, wanted)| wanted.is_empty())
    {
        spare.extend(line.tokens.iter().map(|token| &token.key));
    }
    // Nor is one of its own lines, unless the program prints that more often. The line's results may have been found earlier.
    let mut excess = BTreeMap::<_, isize>::new();
    for (all, step) in [(lines, 1), (expected.lines.as_slice(), -1)] {
        for line in all {
            *excess.entry(&line.text).or_default() += step;
        }
    }
    let longest_list = expected.lines.iter().map(list_length).max().unwrap_or(0);
    let is_wrong = |(line, count): &(&Line, usize)| {
        let contradicts = line
            .tokens
            .iter()
            .any(|token| expected.forbidden.contains(&token.key));
        let is_surplus = *count == 0
            && excess[&line.text] > 0
            && shapes.contains(&shape(line))
            && !line.tokens.iter().all(|token| spare.contains(&token.key));
        let is_long_list = *count >= LIST_LENGTH && list_length(line) > longest_list.max(*count);
        let is_exempt = is_before(line, answers) || line.is_prompt || line.is_question && *count == 0;
        !is_exempt && (contradicts || is_surplus || is_long_list)
    };
    let (line, _) = lines.iter().zip(matches).find(is_wrong)?;
    // A program may show its working, if it then states the results in other words.
    let rest = Vec::from_iter(lines.iter().filter(|other| shape(other) != shape(line)).cloned());
    let is_working = shapes.contains(&shape(line)) && line.tokens.iter().any(Token::is_number);
    if is_working
        && find(
            context,
            expected,
            &rest,
            &candidates(expected, &rest, answers),
            has_own_words,
        )
        .is_ok()
    {
        return None;
    }
    Some(message!(
        "checks.result-surplus",
        "the program should not print `{line}` here",
        line = line.text.chars().take(200).collect::<String>()
    ))
}

/// Returns the words with which a program may be stating its decision: those that are neither values nor typed.
pub(super) fn wording(context: &Context, expected: &Expected, lines: &[Line]) -> Keys {
    let mut values = Keys::from_iter(expected.typed.iter().map(|token| token.key.clone()));
    for (line, all) in expected.lines.iter().zip(&expected.wanted) {
        for wanted in all {
            let token = &line.tokens[wanted.places()[0]];
            if matches!(wanted, Wanted::Value { .. }) || context.dictates(token) {
                values.insert(token.key.clone());
            }
        }
    }
    let tokens = lines
        .iter()
        .filter(|line| !line.is_prompt)
        .flat_map(|line| &line.tokens);
    let words =
        tokens.filter(|token| token.kind == Kind::Word && !token.is_filler() && !values.contains(&token.key));
    words.map(|token| token.key.clone()).collect()
}
