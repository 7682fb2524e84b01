//! Judges examples: the checks for which a program must give the same results as the model answer, in any words.
//!
//! [`results`] picks the results from the model answer's output, and [`text`] looks for them in a program's.
//! [`drawings`] and [`pins`] compare the rest, and [`verdicts`] combines them. docs/reference/classes.md has the rules.

mod drawings;
mod pins;
mod results;
#[cfg(test)]
mod tests;
mod text;
mod verdicts;
mod words;

use api::{
    functions::source::Source,
    lessons::{
        examples::{Example, Piece, Shape},
        progress::CheckResult,
    },
    message,
    runs::{CheckRun, RunError},
    tasks::{self, Check},
};
use serde::Deserialize;

use super::{EXCERPT_BYTES, Observation, result};
use results::{Context, Expected};
use words::Line;

/// What a program did besides printing.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Effects {
    /// Whether it used random numbers.
    pub is_random: bool,
    drawing: Option<drawings::Drawing>,
    pins: pins::Record,
}

impl Effects {
    fn shapes(&self) -> &[Shape] {
        self.drawing.as_ref().map_or(&[], |drawing| &drawing.shapes)
    }
}

/// An example, and the model answer's run for each draw. There is only one run unless it uses random numbers.
#[derive(Clone, Debug)]
pub struct Sample {
    /// The example.
    pub check: Check,
    /// The runs.
    pub runs: Vec<Observation>,
}

/// What a program must do in each of a task's examples.
#[derive(Debug)]
pub struct Model {
    samples: Vec<Sample>,
    context: Context,
    /// The results of each sample's runs.
    expected: Vec<Vec<Expected>>,
}

fn lines(run: &Observation) -> Vec<Line> {
    let length = if run.has_too_much_output() {
        EXCERPT_BYTES
    } else {
        run.output.len()
    };
    words::lines(&run.output[..length], &run.dialogue)
}

/// Returns the lines that are not prompts.
fn printed(run: &Observation) -> Vec<Line> {
    let mut lines = lines(run);
    lines.retain(|line| !line.is_prompt);
    lines
}

fn error_of(run: &Observation) -> Option<RunError> {
    run.error(&CheckRun::default()).or_else(|| {
        let is_cut = run.effects.drawing.as_ref()?.is_too_large();
        let problem = message!(
            "checks.drawing-too-large",
            "the drawing has too many lines to be checked; draw fewer or longer ones"
        );
        is_cut.then(|| problem.into())
    })
}

impl Model {
    /// Picks the results of all of a task's examples together, because they include the words that differ between them.
    pub fn new(task: &Source, samples: Vec<Sample>) -> Self {
        let context = Context::new(tasks::instructions(task), tasks::answer(task).unwrap_or_default());
        let outputs = samples.iter().flat_map(|sample| {
            sample.runs.iter().map(|run| results::Output {
                check: &sample.check,
                lines: printed(run),
                is_random: run.effects.is_random,
                // The text of such a program is usually only a commentary.
                is_incidental: !run.effects.shapes().is_empty() || !run.effects.pins.used().is_empty(),
            })
        });
        let mut picked = results::pick(&context, outputs.collect()).into_iter();
        let expected = samples
            .iter()
            .map(|sample| picked.by_ref().take(sample.runs.len()).collect())
            .collect();
        Self {
            samples,
            context,
            expected,
        }
    }

    /// Returns the number of runs that the example at `index` needs.
    pub fn draws(&self, index: usize) -> usize {
        self.samples[index].runs.len()
    }

    /// Returns why the example at `index` cannot be used. This may quote the model answer, so it is not for pupils.
    pub fn problem(&self, index: usize) -> Option<RunError> {
        let Sample { check, runs } = &self.samples[index];
        runs.iter().find_map(error_of).or_else(|| {
            let is_printed = |word: &&str| self.expected[index].iter().any(|run| run.has(word));
            let word = words::listed(&check.require).find(|word| !is_printed(word))?;
            let problem = message!(
                "checks.required-missing",
                "the check requires `{word}`, but the model answer does not print it; edit the check",
                word
            );
            Some(problem.into())
        })
    }

    /// Describes the example at `index` for the teacher.
    pub fn describe(&self, index: usize) -> Example {
        let (runs, expected) = (&self.samples[index].runs, &self.expected[index]);
        let mut output = Vec::new();
        for (number, line) in expected[0].lines.iter().enumerate() {
            let mut add = |text: &str, result| {
                output.extend((!text.is_empty()).then(|| Piece {
                    text: text.to_owned(),
                    result,
                }));
            };
            let mut next = 0;
            for (place, token) in line.tokens.iter().enumerate() {
                add(&line.text[next..token.start], None);
                add(&token.text, Some(expected[0].is_result(number, place)));
                next = token.start + token.text.len();
            }
            add(&format!("{}\n", &line.text[next..]), None);
        }
        let mut guesses = expected.iter().flat_map(|run| &run.guesses);
        let warning = guesses.next().map(|word| {
            message!(
                "checks.word-not-given",
                "pupils must print “{word}”, but the instructions do not say so; add it to them",
                word = word.as_str()
            )
        });
        Example {
            output,
            random: runs.len() > 1,
            drawing: runs[0].effects.shapes().to_vec(),
            pins: runs[0].effects.pins.used(),
            error: self.problem(index).map(RunError::sentence),
            warnings: warning.into_iter().collect(),
        }
    }

    /// Returns the result of an example that cannot be used. Only the teacher's own check says why.
    pub fn refusal(&self, index: usize, is_for_teacher: bool) -> Option<CheckResult> {
        let mut problem = self.problem(index)?;
        if !is_for_teacher {
            problem = RunError::from(message!(
                "checks.model-fails",
                "this check does not work, because the task's model answer fails; tell your teacher"
            ));
        }
        Some(result(
            &self.samples[index].check,
            String::new(),
            Some(problem),
            None,
        ))
    }
}
