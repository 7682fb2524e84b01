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
fn output_check_ignores_only_line_endings_and_trailing_white_space() {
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
