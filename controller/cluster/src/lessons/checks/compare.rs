//! Compares texts as they look, and finds their first difference. The Python runtime's `check/typography.py` has the
//! same rules for assertions.

use std::{cmp::Reverse, collections::BTreeSet};

use api::lessons::progress::{Difference, MarkedText};
use icu_normalizer::ComposingNormalizerBorrowed;

/// Joins accents to their letters. A compatibility form would go too far, and turn `²` into `2`.
fn composed(text: &str) -> String {
    ComposingNormalizerBorrowed::new_nfc()
        .normalize(text)
        .into_owned()
}

/// Returns the characters of `text`, with plain quotes, dashes and spaces.
pub(super) fn plain(text: &str) -> Vec<char> {
    let simplify = |character| match character {
        '\u{2018}'..='\u{201b}' | '\u{2039}' | '\u{203a}' | '\u{2032}' | '\u{2bc}' => '\'',
        '\u{201c}'..='\u{201f}' | '\u{ab}' | '\u{bb}' | '\u{2033}' => '"',
        '\u{2010}'..='\u{2015}' | '\u{2212}' => '-',
        '\u{a0}' | '\u{2007}' | '\u{2009}' | '\u{202f}' => ' ',
        other => other,
    };
    composed(text).chars().map(simplify).collect()
}

/// Returns how many characters are the same at the start of both texts. The end of a text counts as a line break.
pub(super) fn shared(one: &[char], other: &[char]) -> usize {
    let pairs = one.iter().chain(&['\n']).zip(other.iter().chain(&['\n']));
    pairs.take_while(|(one, other)| one == other).count()
}

/// Returns where `whole` comes closest to containing `part`, unless none of its lines is similar.
fn closest(part: &[char], whole: &[char]) -> Option<usize> {
    let pairs = |text: &[char]| -> BTreeSet<_> {
        let lower = |pair: &[char]| (pair[0].to_ascii_lowercase(), pair[1].to_ascii_lowercase());
        text.windows(2).map(lower).collect()
    };
    let wanted = pairs(part.split(|character| *character == '\n').next()?);
    let mut next = 0;
    let lines = whole.split(|character| *character == '\n').map(|line| {
        let start = next;
        next += line.len() + 1;
        (pairs(line).intersection(&wanted).count(), start..next)
    });
    let similar = lines.filter(|(common, _)| 3 * common > wanted.len());
    let (_, line) = similar.min_by_key(|(common, _)| Reverse(*common))?;
    line.min_by_key(|start| Reverse(shared(part, &whole[*start..])))
}

fn marked(text: &str, index: usize) -> MarkedText {
    let (text, mut line, mut column) = (composed(text), 0, 0);
    for character in text.chars().chain(['\n']).take(index) {
        (line, column) = if character == '\n' {
            (line + 1, 0)
        } else {
            (line, column + 1)
        };
    }
    MarkedText { text, line, column }
}

/// Marks where `actual` first differs from `expected`. With `is_part`, it only had to contain `expected`.
pub(super) fn difference(expected: &str, actual: &str, is_part: bool) -> Option<Difference> {
    let (wanted, found) = (plain(expected), plain(actual));
    let start = if is_part {
        closest(&wanted, &found)
    } else {
        Some(0)
    };
    let same = start.map_or(0, |start| shared(&wanted, &found[start..]));
    (wanted != found).then(|| Difference {
        expected: marked(expected, same),
        actual: marked(actual, start.map_or(usize::MAX, |start| start + same)),
        subject: None,
        hint: false,
    })
}
