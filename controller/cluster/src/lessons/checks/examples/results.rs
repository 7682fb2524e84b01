//! Picks the results from the model answer's output: the values that it works out, and the words that it decides on.
//!
//! Its source code tells the two apart, because its own wording is written there and a computed word is not.

use std::collections::{BTreeMap, BTreeSet};

use api::tasks::Check;

use super::{
    super::compare::plain,
    words::{Kind, Line, NOT, Token, listed, tokens},
};

/// If the instructions contain one of these, they say how to round.
const ROUNDING: [&str; 6] = [" round", "decimal", " d.p", "runde", "nachkomma", "dezimalstelle"];

/// If they contain one of these, capitals count in all computed words.
const LOWER_CASE: [&str; 4] = ["lower case", "lower-case", "lowercase", "kleinbuchstaben"];

pub(super) type Keys = BTreeSet<String>;

/// The words of a task's instructions and model answer.
#[derive(Debug)]
pub(super) struct Context {
    /// The words of the instructions as they are written, without headings, each between spaces.
    prose: String,
    given: Keys,
    /// The words in quotes, in bold or as code.
    quoted: Keys,
    /// The model answer's words and numbers, as they are written.
    written: Keys,
    pub(super) asks_to_round: bool,
    asks_for_lower_case: bool,
}

impl Context {
    pub(super) fn new(instructions: &str, answer: &str) -> Self {
        let all = String::from_iter(plain(instructions));
        let body = Vec::from_iter(all.lines().filter(|line| !line.starts_with('#')));
        let between =
            |text: &str, mark: &str| Vec::from_iter(text.split(mark).skip(1).step_by(2).flat_map(tokens));
        let inline = body
            .iter()
            .flat_map(|line| [between(line, "\""), between(line, "**")]);
        let quoted = inline.flatten().chain(between(&all, "`"));
        let code = String::from_iter(plain(answer))
            .replace("\\n", " ")
            .replace("\\t", " ")
            .replace("\\'", "'");
        // The apostrophe in `f'Hello'` is not part of a word.
        let written = tokens(&code).into_iter().chain(tokens(&code.replace('\'', " ")));
        Self {
            prose: phrase(&tokens(&body.join("\n"))),
            given: tokens(&all).into_iter().map(|token| token.key).collect(),
            quoted: quoted.map(|token| token.key).collect(),
            written: written
                .map(|token| if token.is_number() { token.key } else { token.text })
                .collect(),
            asks_for_lower_case: LOWER_CASE.iter().any(|word| all.to_lowercase().contains(word)),
            asks_to_round: ROUNDING.iter().any(|word| all.to_lowercase().contains(word)),
        }
    }

    /// Whether the instructions have this word, given in lower case.
    pub(super) fn mentions(&self, word: &str) -> bool {
        self.given.contains(word)
    }

    /// Whether the instructions quote this word, so that pupils cannot use their own.
    pub(super) fn dictates(&self, token: &Token) -> bool {
        self.quoted.contains(&token.key)
    }
}

fn phrase(tokens: &[Token]) -> String {
    tokens
        .iter()
        .fold(" ".to_owned(), |text, token| text + &token.text + " ")
}

/// The output of one of the model answer's runs.
pub(super) struct Output<'a> {
    pub(super) check: &'a Check,
    pub(super) lines: Vec<Line>,
    /// Whether only the words that the teacher requires count.
    pub(super) is_incidental: bool,
    pub(super) is_random: bool,
}

/// Something that a program must print. The numbers are places in a line of the model answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Wanted {
    /// A value, which must follow the line's earlier ones. If its capitals are what was computed, it is exact.
    Value { place: usize, is_exact: bool },
    /// Any one of these words.
    Choice(Vec<usize>),
}

impl Wanted {
    pub(super) fn places(&self) -> &[usize] {
        match self {
            Self::Value { place, .. } => std::slice::from_ref(place),
            Self::Choice(places) => places,
        }
    }

    fn word(place: usize) -> Self {
        Self::Value {
            place,
            is_exact: false,
        }
    }
}

/// The results of one run.
#[derive(Debug)]
pub(super) struct Expected {
    pub(super) lines: Vec<Line>,
    /// The results in each line.
    pub(super) wanted: Vec<Vec<Wanted>>,
    pub(super) typed: Vec<Token>,
    /// Whether the results are random, so that their order does not matter.
    pub(super) is_random: bool,
    /// The words that are a result only in other runs.
    pub(super) forbidden: Keys,
    /// The results that pupils would have to guess, because the instructions lack them.
    pub(super) guesses: Vec<String>,
}

impl Expected {
    pub(super) fn is_result(&self, line: usize, place: usize) -> bool {
        self.wanted[line]
            .iter()
            .any(|wanted| wanted.places().contains(&place))
    }

    pub(super) fn has(&self, text: &str) -> bool {
        self.lines
            .iter()
            .flat_map(|line| &line.tokens)
            .any(|token| token.text == text)
    }

    fn is_empty(&self) -> bool {
        self.wanted.iter().all(Vec::is_empty)
    }

    /// Adds the tokens for which `select` returns true, given their line and place, unless they are results already.
    fn add(&mut self, select: impl Fn(usize, usize, &Token) -> bool) {
        for (number, line) in self.lines.iter().enumerate() {
            for (place, token) in line.tokens.iter().enumerate() {
                if select(number, place, token) && !self.is_result(number, place) {
                    self.wanted[number].push(Wanted::word(place));
                }
            }
            self.wanted[number].sort_by_key(|wanted| wanted.places()[0]);
        }
    }

    fn remove(&mut self, select: impl Fn(usize, usize, &Token) -> bool) {
        for (number, (line, wanted)) in self.lines.iter().zip(&mut self.wanted).enumerate() {
            let stays = |place: &usize| !select(number, *place, &line.tokens[*place]);
            wanted.retain_mut(|wanted| match wanted {
                Wanted::Value { place, .. } => stays(place),
                Wanted::Choice(places) => {
                    places.retain(stays);
                    !places.is_empty()
                }
            });
        }
    }

    /// Returns the words that were chosen as results.
    pub(super) fn choices(&self) -> impl Iterator<Item = &Token> {
        let lines = self.lines.iter().zip(&self.wanted);
        lines.flat_map(|(line, wanted)| {
            let choices = wanted.iter().filter(|wanted| matches!(wanted, Wanted::Choice(_)));
            choices.flat_map(Wanted::places).map(|place| &line.tokens[*place])
        })
    }
}

/// Where a token comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    /// A word that the model answer's code contains.
    Wording,
    /// A number that its code contains, and that is the same in every run.
    Fixed,
    /// A repetition of the input.
    Typed,
    Computed,
}

/// What the runs have in common.
struct Survey<'a> {
    context: &'a Context,
    /// The tokens that every run prints.
    common: Keys,
    /// The words on a line with a negation that only some runs print, such as "prime".
    negated: Keys,
    /// The lines with each wording, and what had been typed for them.
    sentences: BTreeMap<String, Vec<(&'a Line, &'a [Token])>>,
    /// Whether the runs differ in their lines of symbols.
    has_patterns: bool,
}

impl<'a> Survey<'a> {
    fn new(context: &'a Context, outputs: &'a [Output<'_>], typed: &'a [Vec<Token>]) -> Self {
        let all = |output: &'a Output<'_>| output.lines.iter().flat_map(|line| &line.tokens);
        let keys = outputs
            .iter()
            .map(|output| Keys::from_iter(all(output).map(|token| token.key.clone())));
        let symbols = outputs.iter().map(|output| {
            let symbols = all(output).filter(|token| token.kind == Kind::Symbols);
            Vec::from_iter(symbols.map(|token| &token.text))
        });
        let mut survey = Self {
            context,
            common: keys.reduce(|one, other| &one & &other).unwrap_or_default(),
            negated: Keys::new(),
            sentences: BTreeMap::new(),
            has_patterns: BTreeSet::from_iter(symbols).len() > 1,
        };
        for (output, typed) in outputs.iter().zip(typed) {
            for line in &output.lines {
                let wording = survey.wording(line);
                survey.sentences.entry(wording).or_default().push((line, typed));
                if !survey.common.contains(NOT) && line.tokens.iter().any(|token| token.key == NOT) {
                    survey
                        .negated
                        .extend(line.tokens.iter().map(|token| token.key.clone()));
                }
            }
        }
        survey
    }

    fn is_wording(&self, token: &Token) -> bool {
        token.kind == Kind::Word && self.context.written.contains(&token.text)
    }

    /// Returns a line with its values blanked out.
    fn wording(&self, line: &Line) -> String {
        let word = |token: &Token| format!("{} ", if self.is_wording(token) { &token.key } else { "_" });
        line.tokens.iter().map(word).collect()
    }

    /// Compares each value with those at the same place in similar lines, so that `1 * 1 = 1` still has a result.
    fn origins(&self, line: &Line, typed: &[Token]) -> Vec<Origin> {
        // A sample is enough, and keeps this quick for a long output.
        let similar = &self.sentences[&self.wording(line)];
        let sample = || similar.iter().step_by(similar.len().div_ceil(50));
        let origin = |(place, token): (usize, &Token)| {
            let repeats = |index: usize| {
                let is_same = |(line, typed): &(&Line, &[Token])| {
                    typed
                        .get(index)
                        .is_some_and(|typed| is_repeated(typed, &line.tokens[place]))
                };
                is_repeated(&typed[index], token) && sample().all(is_same)
            };
            let is_fixed = self.context.written.contains(&token.key)
                && self.common.contains(&token.key)
                && sample().all(|(line, _)| line.tokens[place].key == token.key);
            if self.is_wording(token) {
                Origin::Wording
            } else if (0..typed.len()).any(repeats) {
                Origin::Typed
            } else if token.is_number() && is_fixed || token.kind == Kind::Symbols && !self.has_patterns {
                Origin::Fixed
            } else {
                Origin::Computed
            }
        };
        line.tokens.iter().enumerate().map(origin).collect()
    }

    /// Returns the words of `line` that only some runs print, preferring those that the instructions name.
    fn decisions(&self, line: &Line, may_be_guessed: bool) -> Vec<Wanted> {
        let places = |test: &dyn Fn(&Token) -> bool| {
            let tokens = line.tokens.iter().enumerate();
            let found = tokens.filter(|(_, token)| {
                let decides = !self.common.contains(&token.key) || self.negated.contains(&token.key);
                self.is_wording(token) && decides && test(token)
            });
            Vec::from_iter(found.map(|(place, _)| place))
        };
        let Context { quoted, given, .. } = self.context;
        let says = |token: &Token| !token.is_filler() && token.key != NOT;
        let mut found = places(&|token| says(token) && quoted.contains(&token.key));
        // All quoted words are needed, whereas any of the others shows the decision.
        let is_quoted = !found.is_empty();
        if found.is_empty() {
            found = places(&|token| says(token) && given.contains(&token.key));
        }
        let negation =
            places(&|token| token.key == NOT && (!found.is_empty() || may_be_guessed || given.contains(NOT)));
        if found.is_empty() && negation.is_empty() && may_be_guessed {
            found = places(&says);
        }
        let mut choices = Vec::from_iter(negation.into_iter().map(|place| vec![place]));
        if is_quoted {
            choices.extend(found.into_iter().map(|place| vec![place]));
        } else if !found.is_empty() {
            choices.push(found);
        }
        choices.into_iter().map(Wanted::Choice).collect()
    }

    fn pick(&self, expected: &mut Expected) {
        let origins = Vec::from_iter(
            expected
                .lines
                .iter()
                .map(|line| self.origins(line, &expected.typed)),
        );
        for may_be_guessed in [false, true] {
            if !expected.is_empty() {
                break;
            }
            for (number, line) in expected.lines.iter().enumerate() {
                let computed =
                    (0..line.tokens.len()).filter(|place| origins[number][*place] == Origin::Computed);
                let values = computed.map(|place| Wanted::Value {
                    place,
                    is_exact: self.context.asks_for_lower_case
                        || is_recased(&line.tokens[place], &expected.typed),
                });
                expected.wanted[number] = values.chain(self.decisions(line, may_be_guessed)).collect();
            }
        }
        // A line without those is a result if it repeats a word of the input, or if the instructions dictate it.
        let is_typed = |number: usize, place: usize| origins[number][place] == Origin::Typed;
        let is_free = Vec::from_iter(expected.wanted.iter().map(Vec::is_empty));
        expected.add(|number, place, token| is_free[number] && is_typed(number, place) && !token.is_number());
        let is_dictated = Vec::from_iter(expected.lines.iter().enumerate().map(|(number, line)| {
            origins[number].iter().all(|origin| *origin == Origin::Wording)
                && !line.text.ends_with(['?', ':'])
                && self.context.prose.contains(&phrase(&line.tokens))
        }));
        expected.add(|number, _, token| is_free[number] && is_dictated[number] && !token.is_filler());
        if expected.is_empty() {
            expected.add(|number, place, token| {
                origins[number][place] != Origin::Wording || self.context.quoted.contains(&token.key)
            });
        }
        if expected.is_empty() {
            expected.add(|_, _, _| true);
        }
    }
}

/// Whether `token` repeats `typed`. Changing it to capitals is a computation.
fn is_repeated(typed: &Token, token: &Token) -> bool {
    typed.key == token.key && (token.is_number() || typed.text == token.text)
}

/// Whether `token` is a word that the model answer has put into capitals, or a typed word with other capitals.
fn is_recased(token: &Token, typed: &[Token]) -> bool {
    let is_variant = |typed: &Token| typed.key == token.key && typed.text != token.text;
    !typed.iter().any(|typed| typed.text == token.text)
        && (token.text == token.text.to_uppercase()
            || token.text != token.text.to_lowercase() && typed.iter().any(is_variant))
}

/// Returns the results of each output.
pub(super) fn pick(context: &Context, outputs: Vec<Output<'_>>) -> Vec<Expected> {
    let typed = Vec::from_iter(
        outputs
            .iter()
            .map(|output| tokens(&String::from_iter(plain(&output.check.input)))),
    );
    let survey = Survey::new(context, &outputs, &typed);
    let mut all = Vec::new();
    for (output, typed) in outputs.iter().zip(&typed) {
        let mut expected = Expected {
            lines: output.lines.clone(),
            wanted: vec![Vec::new(); output.lines.len()],
            typed: typed.clone(),
            is_random: output.is_random,
            forbidden: Keys::new(),
            guesses: Vec::new(),
        };
        if !output.is_incidental {
            survey.pick(&mut expected);
        }
        // The teacher sees only the first run, so a random value stands for the others in its place.
        let first = outputs
            .iter()
            .find(|other| std::ptr::eq(other.check, output.check))
            .unwrap_or(output);
        let is_in = |list: &str, number: usize, place: usize, token: &Token| {
            let seen = first.lines.get(number).and_then(|line| line.tokens.get(place));
            let seen = seen.filter(|_| !survey.is_wording(token)).unwrap_or(token);
            listed(list).any(|word| word == seen.text)
        };
        expected.add(|number, place, token| is_in(&output.check.require, number, place, token));
        expected.remove(|number, place, token| is_in(&output.check.ignore, number, place, token));
        for (number, line) in expected.lines.iter().enumerate() {
            let results = expected.wanted[number]
                .iter()
                .map(|wanted| &line.tokens[wanted.places()[0]]);
            let guessed = results.filter(|token| survey.is_wording(token) && !context.mentions(&token.key));
            expected.guesses.extend(guessed.map(|token| token.text.clone()));
        }
        all.push(expected);
    }
    drop(survey);
    let chosen = Keys::from_iter(
        all.iter()
            .flat_map(Expected::choices)
            .map(|token| token.key.clone()),
    );
    for (expected, output) in all.iter_mut().zip(outputs) {
        let own = output
            .lines
            .iter()
            .flat_map(|line| &line.tokens)
            .chain(&expected.typed);
        expected.forbidden = &chosen - &Keys::from_iter(own.map(|token| token.key.clone()));
    }
    all
}
