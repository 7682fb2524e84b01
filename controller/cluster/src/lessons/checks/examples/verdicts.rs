//! Pairs a program's runs with the model answer's, and gives each example its verdict.

use api::{
    lessons::{examples::Drawings, progress::CheckResult},
    runs::RunError,
};

use super::{
    super::result, Model, Observation, drawings, error_of, lines, pins, results::Keys, text, words::Line,
};

/// How a program's run differs from the model answer's.
#[derive(Clone)]
struct Mismatch {
    error: RunError,
    has_other_drawing: bool,
    /// Whether the run lacks only the words for a decision, for which it may have its own.
    is_only_wording: bool,
}

/// One of a program's runs.
struct Attempt<'a> {
    run: &'a Observation,
    lines: Vec<Line>,
    /// How it differs from the model answer's run for each draw.
    mismatches: Vec<Option<Mismatch>>,
    /// The model answer's words for its decisions in the closest run, and the program's own.
    decision: Vec<&'a str>,
    wording: Keys,
}

impl Model {
    /// Returns the result of each example, given the program's run for each of its draws.
    ///
    /// The runs may match the model answer's in any order, because two programs can list their choices differently.
    /// It must be the same order in every example, or a game could swap "too high" and "too low".
    pub fn evaluate(&self, runs: &[Vec<Observation>]) -> Vec<CheckResult> {
        let attempts = Vec::from_iter(runs.iter().enumerate().map(|(index, runs)| {
            Vec::from_iter(
                runs.iter()
                    .enumerate()
                    .map(|(draw, run)| self.attempt(index, draw, run)),
            )
        }));
        // A program states a decision in its own words if it says something that it says for no other decision.
        let has_own_words = |attempt: &Attempt<'_>| {
            let others = attempts
                .iter()
                .flatten()
                .filter(|other| other.decision != attempt.decision);
            let mut others = others.filter(|other| error_of(other.run).is_none()).peekable();
            others.peek().is_some() && others.all(|other| !attempt.wording.is_subset(&other.wording))
        };
        let matches = |attempt: &Attempt<'_>, draw: usize| {
            let mismatch = attempt.mismatches[draw].as_ref();
            mismatch.is_none_or(|mismatch| mismatch.is_only_wording && has_own_words(attempt))
        };
        // Counts the examples in which the program's run for `draw` matches the model answer's for `other`.
        let agreement = |draw: usize, other: usize| {
            let runs = attempts.iter().filter_map(|all| all.get(draw));
            runs.filter(|attempt| other < attempt.mismatches.len() && matches(attempt, other))
                .count()
        };
        let verdict = |(sample, all): (&super::Sample, &Vec<Attempt<'_>>)| {
            let is_paired = |draw: usize| {
                let mut others = 0..sample.runs.len();
                let best = others.clone().map(|other| agreement(draw, other)).max();
                let may_pair = |other| other == draw || Some(agreement(draw, other)) == best;
                others.any(|other| matches(&all[draw], other) && may_pair(other))
                    && all.iter().any(|other| matches(other, draw))
            };
            let crashed = all.iter().position(|attempt| error_of(attempt.run).is_some());
            let failed = crashed.or_else(|| (0..all.len()).find(|draw| !is_paired(*draw)));
            let mismatch = failed.and_then(|draw| all[draw].mismatches[draw].clone());
            let shown = all
                .get(failed.unwrap_or(0))
                .map_or(&[][..], |attempt| &attempt.lines);
            let printed = Vec::from_iter(
                shown
                    .iter()
                    .filter(|line| !line.is_prompt)
                    .map(|line| line.text.as_str()),
            );
            let drawn = failed.filter(|_| {
                mismatch
                    .as_ref()
                    .is_some_and(|mismatch| mismatch.has_other_drawing)
            });
            let error = mismatch.map(|mismatch| mismatch.error);
            CheckResult {
                drawings: drawn.map(|draw| Drawings {
                    expected: sample.runs[draw].effects.shapes().to_vec(),
                    actual: all[draw].run.effects.shapes().to_vec(),
                }),
                ..result(
                    &sample.check,
                    printed.join("\n").trim_end().to_owned(),
                    error,
                    None,
                )
            }
        };
        self.samples.iter().zip(&attempts).map(verdict).collect()
    }

    fn attempt<'a>(&'a self, index: usize, draw: usize, run: &'a Observation) -> Attempt<'a> {
        let (lines, draws) = (lines(run), 0..self.draws(index));
        let mismatches = Vec::from_iter(draws.clone().map(|draw| self.compare(index, draw, run, &lines)));
        let distance = |other: &usize| {
            (
                mismatches[*other].as_ref().map(|found| !found.is_only_wording),
                *other != draw,
            )
        };
        let expected = &self.expected[index][draws.min_by_key(distance).unwrap_or(draw)];
        let decision = expected.choices().filter(|token| !self.context.dictates(token));
        Attempt {
            decision: decision.map(|token| token.key.as_str()).collect(),
            wording: text::wording(&self.context, expected, &lines),
            run,
            lines,
            mismatches,
        }
    }

    fn compare(&self, index: usize, draw: usize, run: &Observation, lines: &[Line]) -> Option<Mismatch> {
        let (model, actual) = (&self.samples[index].runs[draw].effects, &run.effects);
        let mismatch = |error: RunError, has_other_drawing, is_only_wording| Mismatch {
            error,
            has_other_drawing,
            is_only_wording,
        };
        if let Some(error) = error_of(run) {
            return Some(mismatch(error, false, false));
        }
        if let Some(problem) = drawings::difference(&self.context, model.shapes(), actual.shapes()) {
            return Some(mismatch(problem.into(), true, false));
        }
        if let Some(problem) = pins::difference(&model.pins, &actual.pins) {
            return Some(mismatch(problem.into(), false, false));
        }
        let in_text = |has_own_words| {
            text::difference(&self.context, &self.expected[index][draw], lines, has_own_words)
        };
        Some(mismatch(in_text(false)?.into(), false, in_text(true).is_none()))
    }
}
