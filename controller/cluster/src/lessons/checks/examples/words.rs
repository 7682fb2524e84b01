//! Splits a program's output into lines, and those into words and numbers.

use super::super::{Dialogue, compare::plain};

/// Words that say nothing alone, in the portal's languages.
const FILLERS: &str = "a an and are as at be by for from has have i in is it it's its me my of on or please so sorry that that's \
    the then there this to was we were will with you you're your am an auf aus bist bitte das dein deine dem den der des die du \
    ein eine einen es fuer hast hat ich im ist leider mit oder sie sind um und von war zu";

/// Words that count as the first of their group.
const SYNONYMS: [&str; 5] = [
    "not cannot no false nicht nein kein keine keinen",
    "win wins won winner gewonnen gewinnst gewinnt",
    "lose loses lost loser verloren verlierst verliert",
    "correct right richtig",
    "wrong incorrect falsch",
];

/// The names of the numbers from 0 to 12.
const NUMERALS: [&str; 2] = [
    "zero one two three four five six seven eight nine ten eleven twelve",
    "null eins zwei drei vier fuenf sechs sieben acht neun zehn elf zwoelf",
];

/// The [`Token::key`] of all negations.
pub(super) const NOT: &str = "not";

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kind {
    Word,
    Number {
        value: f64,
        decimals: usize,
    },
    /// A whole line without letters or digits.
    Symbols,
}

/// A word, a number or a line of symbols.
#[derive(Clone, Debug)]
pub(super) struct Token {
    pub(super) text: String,
    /// The same for all ways of writing it.
    pub(super) key: String,
    pub(super) kind: Kind,
    /// Its offset in the line, in bytes.
    pub(super) start: usize,
}

impl Token {
    fn new(text: &str, start: usize, kind: Kind) -> Self {
        let key = match kind {
            Kind::Number { value, decimals } if decimals > 0 || value.abs() < 1e15 => {
                (value + 0.0).to_string()
            }
            // A single letter may be a grade, which must not be mistaken for "a".
            Kind::Word if text.chars().count() > 1 => {
                let plain = [("ä", "ae"), ("ö", "oe"), ("ü", "ue"), ("ß", "ss")];
                let word = plain
                    .iter()
                    .fold(text.to_lowercase(), |word, (from, to)| word.replace(from, to));
                let word = if word.ends_with("n't") { NOT } else { &word };
                let group = SYNONYMS
                    .iter()
                    .find(|group| group.split(' ').any(|other| other == word));
                group
                    .and_then(|group| group.split(' ').next())
                    .unwrap_or(word)
                    .to_owned()
            }
            _ => text.to_owned(),
        };
        let text = text.to_owned();
        Self {
            text,
            key,
            kind,
            start,
        }
    }

    pub(super) fn is_number(&self) -> bool {
        matches!(self.kind, Kind::Number { .. })
    }

    /// Returns the number that this word names, such as 5 for "five".
    pub(super) fn numeral(&self) -> Option<usize> {
        let key = if ["none", "nothing", "nichts", NOT].contains(&self.key.as_str()) {
            "zero"
        } else {
            &self.key
        };
        NUMERALS
            .iter()
            .find_map(|names| names.split(' ').position(|name| name == key))
    }

    pub(super) fn is_filler(&self) -> bool {
        self.key == "I" || FILLERS.split(' ').any(|filler| filler == self.key)
    }
}

/// A line of output, or the part of it before or after a prompt.
#[derive(Clone, Debug)]
pub(super) struct Line {
    pub(super) text: String,
    pub(super) tokens: Vec<Token>,
    pub(super) is_prompt: bool,
    /// Whether it is a prompt, looks like a question, or was followed at once by reading an answer.
    pub(super) is_question: bool,
    /// How many answers the program had read before, unless it reported no reading at all.
    pub(super) answers: Option<usize>,
}

/// Returns the lines of `output`, with plain quotes and dashes.
pub(super) fn lines(output: &[u8], dialogue: &Dialogue) -> Vec<Line> {
    let (mut spans, mut next) = (Vec::new(), 0);
    for &(start, end) in &dialogue.prompts {
        if [next, start, end, output.len()].is_sorted() {
            spans.extend([(next..start, false), (start..end, true)]);
            next = end;
        }
    }
    spans.push((next..output.len(), false));
    let mut lines = Vec::new();
    for (span, is_prompt) in spans {
        let mut offset = span.start;
        for bytes in output[span].split_inclusive(|byte| *byte == b'\n') {
            let text = String::from_iter(plain(String::from_utf8_lossy(bytes).trim_end()));
            let mut tokens = tokens(&text);
            if tokens.is_empty() && !text.is_empty() {
                tokens.push(Token::new(&text, 0, Kind::Symbols));
            }
            let answers =
                (!dialogue.reads.is_empty()).then(|| dialogue.reads.partition_point(|read| *read <= offset));
            offset += bytes.len();
            let is_question =
                is_prompt || text.ends_with(['?', ':']) || dialogue.reads.binary_search(&offset).is_ok();
            lines.push(Line {
                text,
                tokens,
                is_prompt,
                is_question,
                answers,
            });
        }
    }
    lines
}

/// Returns the words and numbers in `text`.
pub(super) fn tokens(text: &str) -> Vec<Token> {
    let (mut found, mut start) = (Vec::new(), 0);
    while let Some(first) = text[start..].chars().next() {
        let (before, rest) = text.split_at(start);
        let is_sign = first == '-'
            && rest[1..].starts_with(|next: char| next.is_ascii_digit())
            && !before.ends_with(|last: char| last.is_alphanumeric() || last == ')');
        let token = if is_sign || first.is_ascii_digit() {
            Some(number(before, rest))
        } else {
            first.is_alphabetic().then(|| word(start, rest))
        };
        start += token.as_ref().map_or(first.len_utf8(), |token| token.text.len());
        found.extend(token);
    }
    found
}

fn word(start: usize, rest: &str) -> Token {
    let is_inside = |at: usize, letter: char| {
        letter.is_alphabetic() || letter == '\'' && rest[at + 1..].starts_with(char::is_alphabetic)
    };
    let end = rest.char_indices().find(|(at, letter)| !is_inside(*at, *letter));
    Token::new(&rest[..end.map_or(rest.len(), |(at, _)| at)], start, Kind::Word)
}

/// Reads a number such as `-3`, `2.5`, `2,5` or `1,000`. Other commas and points separate numbers, as in `1,2,3`.
fn number(before: &str, rest: &str) -> Token {
    let sign = usize::from(rest.starts_with('-'));
    let is_in_list = before
        .strip_suffix([',', '.'])
        .is_some_and(|before| before.ends_with(|last: char| last.is_ascii_digit()));
    let end = rest[sign..].find(|next: char| !next.is_ascii_digit() && (is_in_list || !".,".contains(next)));
    let run = rest[..end.map_or(rest.len(), |end| sign + end)].trim_end_matches(['.', ',']);
    let (whole, fraction) = run.split_once('.').unwrap_or((run, ""));
    let groups = Vec::from_iter(whole.split(','));
    let (text, plain) = if fraction.contains(['.', ',']) {
        (groups[0], groups[0].to_owned())
    } else if groups[1..].iter().all(|group| group.len() == 3) {
        (run, run.replace(',', ""))
    } else if groups.len() == 2 && fraction.is_empty() && !groups[1].is_empty() {
        (run, run.replace(',', "."))
    } else {
        (groups[0], groups[0].to_owned())
    };
    let kind = Kind::Number {
        value: plain.parse().unwrap_or_default(),
        decimals: plain.split_once('.').map_or(0, |(_, digits)| digits.len()),
    };
    Token::new(text, before.len(), kind)
}

/// Returns the entries of a check's `require` or `ignore`.
pub(super) fn listed(list: &str) -> impl Iterator<Item = &str> {
    list.lines().map(str::trim_end).filter(|entry| !entry.is_empty())
}
