use super::*;

fn expecting(output: &str) -> Check {
    Check {
        output: Some(output.to_owned()),
        ..Check::default()
    }
}

fn printing(output: &str) -> Observation {
    let mut observation = Observation::default();
    observation.add_output(output.as_bytes());
    observation
}

fn result_of(check: &Check, observation: &Observation) -> CheckResult {
    evaluate(check, &prepare(check, None, "secret".to_owned()), observation)
}

#[test]
fn output_check_ignores_line_endings_and_trailing_white_space() {
    let check = expecting("Hello, Ada! \r\n\r\n  Bye\n");
    for (output, passes) in [
        ("Hello, Ada!\n\n  Bye", true),
        ("Hello, Ada!\t \r\n \r\n  Bye \n\n\n", true),
        ("hello, Ada!\n\n  Bye", false),
        ("Hello, Ada!\n  Bye", false),
        ("Hello, Ada!\n\nBye", false),
        ("\nHello, Ada!\n\n  Bye", false),
        ("", false),
    ] {
        let result = result_of(&check, &printing(output));
        assert_eq!((result.passed, result.error), (passes, None), "{output:?}");
    }
}

#[test]
fn replica_receives_the_check_input_but_not_the_expected_output() {
    let check = Check {
        input: "Ada".to_owned(),
        ..expecting("Hello")
    };
    let json = serde_json::to_string(&prepare(&check, None, "secret".to_owned())).unwrap();
    assert_eq!(json, r#"{"input":"Ada\n"}"#);
}

#[test]
fn crash_or_timeout_fails_the_check_despite_correct_output() {
    for (code, is_overdue, expected) in [
        (1, false, "status 1"),
        (137, false, "memory"),
        (0, true, "too long"),
    ] {
        let observation = Observation {
            code,
            is_overdue,
            ..printing("42")
        };
        let result = result_of(&expecting("42"), &observation);
        assert!(!result.passed && result.error.unwrap().error.contains(expected));
    }
}

#[test]
fn assertions_pass_only_with_the_matching_proof_token() {
    let check = Check {
        python: Some("assert True".to_owned()),
        ..Check::default()
    };
    for (event, passes) in [
        ("", false),
        (r#"{"type": "checked"}"#, false),
        (r#"{"type": "checked", "proof": "guess"}"#, false),
        (r#"{"type": "checked", "proof": "secret"}"#, true),
    ] {
        let mut observation = printing("secret");
        observation.add_event(event.as_bytes());
        assert_eq!(result_of(&check, &observation).passed, passes, "{event}");
    }
}

#[test]
fn oversized_output_is_truncated_and_fails_the_check() {
    let mut observation = printing("42");
    for _ in 0..3 {
        observation.add_output(&vec![b'\n'; MAX_OUTPUT_BYTES]);
    }
    assert_eq!(observation.output.len(), MAX_OUTPUT_BYTES + 1);
    assert!(!result_of(&expecting("42"), &observation).passed);
}

#[test]
fn overdue_program_that_was_kept_waiting_is_not_blamed_for_a_loop() {
    for (event, expected) in [
        (r#"{"type":"delayed","cause":"processor"}"#, "processor"),
        (r#"{"type":"delayed","cause":"response"}"#, "another function"),
        ("", "loop"),
    ] {
        let mut observation = printing("42");
        observation.is_overdue = true;
        observation.add_event(event.as_bytes());
        let error = result_of(&expecting("42"), &observation).error.unwrap().error;
        assert!(error.contains(expected), "{event}");
    }
}

#[test]
fn typography_is_ignored_but_letters_and_digits_are_not() {
    for (one, other, passes) in [
        ("That’s\u{a0}5", "That's 5", true),
        ("„a“ – «b» — −1", "\"a\" - \"b\" - -1", true),
        ("Zoe\u{308}", "Zoë", true),
        ("Zoe", "Zoë", false),
        ("5²", "52", false),
        ("\u{410}da", "Ada", false),
        ("‘a’", "\"a\"", false),
    ] {
        assert_eq!(
            result_of(&expecting(one), &printing(other)).passed,
            passes,
            "{one}"
        );
        assert_eq!(
            result_of(&expecting(other), &printing(one)).passed,
            passes,
            "{one}"
        );
    }
}

#[test]
fn prompts_and_output_after_the_last_input_are_optional() {
    let mut observation = printing("Name? Hi\nAgain\n");
    observation.add_event(br#"{"type": "dialogue", "prompts": [[0, 6], [3, 1], [7, 99]], "end": 9}"#);
    for expected in ["Hi", "Name? Hi", "Hi\nAgain"] {
        assert!(result_of(&expecting(expected), &observation).passed, "{expected}");
    }
    let typo = result_of(&expecting("Ho"), &observation);
    assert_eq!(
        (typo.passed, typo.actual.as_str(), typo.error),
        (false, "Hi", None)
    );
    let unfinished = result_of(&expecting("Hi\nBye"), &observation);
    assert!(unfinished.difference.unwrap().hint && unfinished.error.unwrap().error.contains("more input"));
}

#[test]
fn first_real_difference_is_marked_in_both_texts() {
    for (expected, actual, is_part, places) in [
        ("Zoë's 5", "Zoe\u{308}’s 6", false, [(0, 6), (0, 6)]),
        ("a\nb", "a", false, [(1, 0), (1, 0)]),
        (
            "Hello, Ada!",
            "Welcome!\nOh, Hello, Ada !",
            true,
            [(0, 10), (1, 14)],
        ),
        ("Hello, Ada!", "Hi\nhello, ada!", true, [(0, 0), (1, 0)]),
        ("Hello, Ada!", "Welcome!", true, [(0, 0), (1, 0)]),
    ] {
        let event = serde_json::json!({"type": "compared", "expected": expected, "actual": actual, "is_part": is_part});
        let mut observation = Observation {
            code: 1,
            ..printing(actual)
        };
        observation.add_event(event.to_string().as_bytes());
        let found = result_of(&Check::default(), &observation).difference.unwrap();
        assert_eq!(
            [found.expected, found.actual].map(|text| (text.line, text.column)),
            places,
            "{actual}"
        );
    }
}
