//! Tests the rules for examples on recorded runs. `engines::fairness` measures them on real programs.

use api::{
    functions::source::{Runtime, Source},
    lessons::progress::CheckResult,
    tasks::Check,
};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::{Model, Observation, Sample};

/// Returns a run that printed `output`. Each `>` stands for reading an answer.
fn run(output: &str) -> Observation {
    let mut observation = Observation::default();
    let mut reads = Vec::new();
    for part in output.split('>') {
        observation.add_output(part.as_bytes());
        reads.push(observation.output.len());
    }
    reads.pop();
    let event = json!({"type": "dialogue", "prompts": [], "reads": reads});
    observation.add_event(event.to_string().as_bytes());
    observation
}

fn with_effects(drawing: &Value, pins: &Value) -> Observation {
    let mut observation = Observation::default();
    let event = json!({"type": "effects", "is_random": false, "drawing": drawing, "pins": pins});
    observation.add_event(event.to_string().as_bytes());
    observation
}

fn model_of(instructions: &str, code: &str, samples: Vec<Sample>) -> Model {
    let files = [("README.md", instructions), ("teacher/answer.py", code)];
    let source = Source {
        runtime: Runtime::Python,
        files: files
            .map(|(path, text)| (path.to_owned(), text.to_owned()))
            .into(),
    };
    Model::new(&source, samples)
}

fn sample(input: &str, runs: Vec<Observation>) -> Sample {
    let check = Check {
        input: input.to_owned(),
        ..Check::default()
    };
    Sample { check, runs }
}

/// `code` is the model answer's wording, and each example is an input and an output.
fn model(instructions: &str, code: &str, examples: &[(&str, &str)]) -> Model {
    let samples = examples
        .iter()
        .map(|(input, output)| sample(input, vec![run(output)]));
    model_of(instructions, code, samples.collect())
}

/// Returns the result of the first example alone.
fn judge(model: &Model, runs: &[Observation]) -> CheckResult {
    model.evaluate(&[runs.to_vec()]).remove(0)
}

/// Checks the verdict on each output for the first example: the start of the error, or nothing if it passes.
#[track_caller]
fn assert_verdicts(model: &Model, cases: &[(&str, &str)]) {
    for (output, expected) in cases {
        let result = judge(model, &[run(output)]);
        let error = result
            .error
            .map(|error| error.error.to_string())
            .unwrap_or_default();
        assert!(
            error.contains(expected) && result.passed == expected.is_empty(),
            "{output}: {error}"
        );
    }
}

fn highlighted(model: &Model) -> Vec<String> {
    let pieces = model.describe(0).output.into_iter();
    pieces
        .filter(|piece| piece.result == Some(true))
        .map(|piece| piece.text)
        .collect()
}

#[test]
fn numbers_count_by_value_in_any_words() {
    let examples = [
        ("3\n4", ">>The area of 3 by 4 is 12"),
        ("2\n5", ">>The area of 2 by 5 is 10"),
    ];
    let area = model("Print the area.", "'The area of by is'", &examples);
    assert_eq!(highlighted(&area), ["12"]);
    assert_verdicts(
        &area,
        &[
            ("Areas!\nWidth?\n>Height?\n>\n12.00cm\nBye", ""),
            (">>Fläche: 12,0", ""),
            ("12, without reporting any reads", ""),
            (">>Row 4\nRow 8\nRow 12\nIn all 12", ""),
            (">>112", "`12` is missing"),
            (">>-12", "`12` is missing"),
            ("Try 12\n>>7", "`12` is missing"),
            (">>Sum 7\nSum 12", "should not print `Sum 7`"),
        ],
    );
}

#[test]
fn results_may_swap_places_only_with_their_labels() {
    let scores = model("", "'Highest Average'", &[("9", ">Highest: 18\nAverage: 12")]);
    assert_verdicts(
        &scores,
        &[
            (">The average is twelve, and the highest is 18", ""),
            (">Highest: 12\nAverage: 18", "wrong place"),
        ],
    );
}

#[test]
fn rounding_is_free_unless_the_instructions_fix_it() {
    let free = model("Print the mean.", "", &[("10", ">3.3333333")]);
    assert_verdicts(
        &free,
        &[
            (">3.33", ""),
            (">3.3", ""),
            (">3", "missing"),
            (">3.4", "missing"),
        ],
    );
    let fixed = model("Now round it to two places.", "", &[("10", ">3.33")]);
    assert_verdicts(&fixed, &[(">3.330", ""), (">3.3333", "missing")]);
}

#[test]
fn a_decision_must_not_be_contradicted() {
    let examples = [("4", ">4 is even"), ("7", ">7 is odd")];
    let parity = model("Say if it is even or odd.", "'is even' 'is odd'", &examples);
    assert_verdicts(
        &parity,
        &[
            ("Odd or even\n>EVEN!\nAnother odd one?", ""),
            (">even\nodd", "should not print `odd`"),
            (">uneven", "`even` is missing"),
        ],
    );
    let examples = [("7", ">7 is prime"), ("8", ">8 is not prime")];
    let prime = model("Say whether it is prime.", "'is prime' 'is not prime'", &examples);
    assert_verdicts(&prime, &[(">Prime!", ""), (">7 isn't prime", "should not print")]);
}

#[test]
fn a_decision_may_be_in_other_words_unless_the_instructions_quote_it() {
    let examples = [("9", ">Child"), ("40", ">Adult"), ("18", ">Adult")];
    let passes = |instructions: &str, outputs: [&str; 3]| {
        let results = model(instructions, "'Child' 'Adult'", &examples)
            .evaluate(&outputs.map(|output| vec![run(output)]));
        results.iter().all(|result| result.passed)
    };
    assert!(passes("Child or adult?", [">Kid", ">Grown-up", ">Grown-up"]));
    assert!(!passes("`Child` or `Adult`?", [">Kid", ">Grown-up", ">Grown-up"]));
    for wrong in [
        [">Kid", ">Grown-up", ">Kid"],
        [">Kid\nBye", ">Bye", ">Bye"],
        [">Adult", ">Kid", ">Kid"],
    ] {
        assert!(!passes("Child or adult?", wrong), "{wrong:?}");
    }
}

#[test]
fn repeating_the_input_is_not_a_result() {
    let examples = [("3\n9\n5", ">>>Largest: 9"), ("8\n1\n2", ">>>Largest: 8")];
    let largest = model("", "'Largest'", &examples);
    assert_verdicts(
        &largest,
        &[(">>>Of 3, 9 and 5: 9", ""), (">>>Of 3, 9 and 5: 5", "missing")],
    );
}

#[test]
fn a_loop_must_not_run_once_too_often() {
    let countdown = model(
        "Count down, then print Lift off!",
        "3 'Lift off!'",
        &[("", "3\n2\n1\nLift off!")],
    );
    assert_verdicts(
        &countdown,
        &[
            ("3...\n2...\n1...\nLIFT OFF", ""),
            ("3\n2\n1\n0\nLift off!", "should not print `0`"),
            ("3,2,1,0\nLift off!", "should not print"),
            ("1\n2\n3\nLift off!", "wrong place"),
            ("3\n2\n1", "`Lift` is missing"),
        ],
    );
    let stars = model("", "'*'", &[("2", ">*\n**"), ("1", ">*")]);
    assert_verdicts(
        &stars,
        &[
            (">---\n*\n**", ""),
            (">*\n**\n***", "should not"),
            (">*\n* *", "missing"),
        ],
    );
}

#[test]
fn a_line_may_repeat_as_often_as_in_the_model_answer() {
    let model = model("Count, and print odd twice.", "'odd'", &[("", "2 odd\nodd\nodd")]);
    assert_verdicts(
        &model,
        &[
            ("2 odd\nodd\nodd", ""),
            ("2 odd\nodd\nodd\nodd", "should not print `odd`"),
        ],
    );
}

#[test]
fn the_teacher_can_change_the_results_and_is_warned_about_words_that_pupils_must_guess() {
    let changed = |require: &str, ignore: &str| {
        let mut example = sample("2", vec![run(">Total 4 of 8")]);
        (example.check.require, example.check.ignore) = (require.to_owned(), ignore.to_owned());
        model_of("", "'Total of'", vec![example])
    };
    assert_eq!(highlighted(&changed("", "")), ["4", "8"]);
    assert!(changed("", "").describe(0).warnings.is_empty());
    let model = changed("Total", "8");
    assert_eq!(highlighted(&model), ["Total", "4"]);
    assert!(model.describe(0).warnings[0].contains("“Total”"));
    assert_verdicts(&model, &[(">total: 4", ""), (">4 8", "`Total` is missing")]);
    assert!(changed("Sum", "").problem(0).unwrap().error.contains("`Sum`"));
}

#[test]
fn pupils_do_not_learn_why_the_model_answer_fails() {
    let mut crashed = run("secret");
    crashed.code = 1;
    crashed.add_event(br#"{"type": "failure", "headers": {}, "body": "secret = 1 / 0"}"#);
    let model = model_of("", "", vec![sample("", vec![crashed])]);
    let shown = |is_for_teacher| serde_json::to_string(&model.refusal(0, is_for_teacher).unwrap()).unwrap();
    assert!(shown(true).contains("secret") && !shown(false).contains("secret"));
}

#[test]
fn random_runs_may_match_in_any_order_but_must_cover_the_range() {
    let runs = |outputs: [&str; 4]| Vec::from(outputs.map(run));
    let die = model_of("", "", vec![sample("", runs(["3", "4", "1", "6"]))]);
    assert!(judge(&die, &runs(["4", "3", "6", "1"])).passed);
    let mut free = sample("", runs(["3", "4", "1", "6"]));
    free.check.ignore = "3".to_owned();
    assert!(judge(&model_of("", "", vec![free]), &runs(["7"; 4])).passed);
    for wrong in [["3", "3", "1", "5"], ["3", "4", "0", "6"], ["3", "3", "3", "3"]] {
        assert!(!judge(&die, &runs(wrong)).passed, "{wrong:?}");
    }
}

#[test]
fn random_runs_must_match_in_the_same_order_in_every_example() {
    let game = |secrets: [u8; 4], words: [&str; 2]| {
        [20, 50, 80].map(|guess| Vec::from(secrets.map(|secret| run(words[usize::from(guess > secret)]))))
    };
    let samples = ["20", "50", "80"]
        .into_iter()
        .zip(game([35, 70, 1, 100], ["low", "high"]));
    let samples = samples.map(|(input, runs)| sample(input, runs)).collect();
    let model = model_of("Print `low` or `high`.", "'low' 'high'", samples);
    let passes = |runs: [Vec<Observation>; 3]| model.evaluate(&runs).iter().all(|result| result.passed);
    assert!(passes(game([70, 35, 100, 1], ["low", "high"])));
    assert!(!passes(game([35, 70, 1, 100], ["high", "low"])));
}

fn drawn(points: &[f64], colour: &str, filled: bool) -> Observation {
    let shape = json!({"points": points, "filled": filled, "colour": colour, "names": [colour]});
    with_effects(&json!({"shapes": [shape], "cut": false}), &json!({"changes": []}))
}

#[test]
fn a_colour_counts_only_if_the_instructions_name_it() {
    let line = [0.0, 0.0, 50.0, 0.0, 0.0, 50.0];
    for (instructions, colour, filled, passes) in [
        ("Any colour", "blue", false, true),
        ("Fill it with red", "red", true, true),
        ("Fill it with red", "red", false, false),
        ("Fill it with red", "blue", true, false),
    ] {
        let model = model_of(
            instructions,
            "",
            vec![sample("", vec![drawn(&line, "red", true)])],
        );
        let result = judge(&model, &[drawn(&line, colour, filled)]);
        assert_eq!((result.passed, result.drawings.is_none()), (passes, passes));
    }
}

#[test]
fn pins_must_change_at_the_same_times_after_the_first_change() {
    let pins = |changes: Value, until: Option<f64>| {
        with_effects(&Value::Null, &json!({"changes": [[17, changes]], "until": until}))
    };
    let blink = pins(json!([[0, 1], [1, 0], [2, 1], [3, 0]]), None);
    let model = model_of("", "", vec![sample("", vec![blink])]);
    for (changes, until, expected) in [
        (json!([[5, 1], [6, 0], [7.02, 1], [8, 0]]), None, ""),
        (
            json!([[0, 1], [1, 0], [1, 1], [3, 0]]),
            None,
            "GPIO 17 should turn off at 1 s.",
        ),
        (
            json!([[0, 1], [0.5, 0]]),
            None,
            "GPIO 17 should not change at 0.5 s.",
        ),
        (
            json!([[0, 1], [1, 0], [2, 1], [3, 0], [4, 1]]),
            Some(9.0),
            "GPIO 17 should not change at 4 s.",
        ),
        (
            json!([[0, 1], [0, 0]]),
            Some(0.0),
            "GPIO 17 should turn on at 0 s.",
        ),
        (json!([]), None, "GPIO 17 should turn on at 0 s."),
    ] {
        let error = judge(&model, &[pins(changes, until)]).error;
        assert_eq!(
            error.map(|error| error.error.to_string()).unwrap_or_default(),
            expected
        );
    }
}

proptest! {
    #[test]
    fn a_model_answer_passes_its_own_examples(
        outputs in prop::collection::vec("((even|odd|not|Ada|é|-?[0-9]{1,3}|[*.,'?-])[ \n>]?){0,12}", 1..4),
        input in "(Ada|[0-9]|\n){0,4}",
    ) {
        let examples = Vec::from_iter(outputs.iter().map(|output| (input.as_str(), output.as_str())));
        let model = model("Print `even` or odd.", "'even' 'odd' 'not' 1", &examples);
        for result in model.evaluate(&Vec::from_iter(outputs.iter().map(|output| vec![run(output)]))) {
            prop_assert!(result.passed, "{result:?}");
        }
    }

    #[test]
    fn a_drawing_may_be_moved_turned_and_mirrored_but_not_enlarged(
        corners in prop::collection::vec((-100.0..100.0, -100.0..100.0), 1..8),
        angle in 0.0..6.3_f64,
        mirror in prop::sample::select(vec![1.0, -1.0]),
    ) {
        let corners: Vec<(f64, f64)> = [vec![(-100.0, 0.0), (100.0, 0.0)], corners].concat();
        let (sin, cos) = angle.sin_cos();
        let moved = |scale: f64| {
            let turn = |(x, y): &(f64, f64)| [30.0 + scale * (x * cos - mirror * y * sin), scale * (x * sin + mirror * y * cos)];
            drawn(&Vec::from_iter(corners.iter().rev().flat_map(turn)), "", false)
        };
        let original = Vec::from_iter(corners.iter().flat_map(|(x, y)| [*x, *y]));
        let model = model_of("", "", vec![sample("", vec![drawn(&original, "", false)])]);
        prop_assert!(judge(&model, &[moved(1.0)]).passed);
        prop_assert!(!judge(&model, &[moved(1.1)]).passed);
    }
}
