//! Tests invalid values of environment variables, and the variables that no other test module covers.

use std::process::Command;

use crate::support::Watchdog;

#[test]
fn any_truthy_jwt_auth_value_prevents_startup() {
    for value in ["true", "True", "TRUE", " true ", "1", "t", "T", "yes", "Y", "on"] {
        // `fprocess` is not set, so the watchdog would also exit if it overlooked `jwt_auth`. Only the error message
        // shows the difference.
        let mut command = Command::new(env!("CARGO_BIN_EXE_fwatchdog"));
        let output = command.env_clear().env("jwt_auth", value).output().unwrap();
        let error = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(1), "{value}");
        assert!(error.contains("`jwt_auth` is not supported"), "{value}: {error}");
    }
}

#[test]
fn invalid_values_are_logged_and_the_function_still_runs() {
    let invalid = [
        ("read_timeout", "soon", "a duration"),
        ("write_timeout", "soon", "a duration"),
        ("exec_timeout", "soon", "a duration"),
        ("healthcheck_interval", "soon", "a duration"),
        ("max_inflight", "-1", "a number"),
        ("log_buffer_size", "64k", "a number of bytes"),
        ("suppress_lock", "True", "`true` or `false`"),
        ("http_buffer_req_body", "yes", "`true` or `false`"),
        ("buffer_http", "on", "`true` or `false`"),
        ("prefix_logs", "no", "`true` or `false`"),
        ("log_callid", "yes", "`true` or `false`"),
        ("jwt_auth", "none", "`true` or `false`"),
    ];
    let watchdog = Watchdog::for_script("cat", &invalid.map(|(name, value, _)| (name, value)));

    assert_eq!(watchdog.post(b"served").text(), "served");
    for (name, value, expected) in invalid {
        let warning = format!("`{name}` is `{value}`, which is not {expected}");
        wait::until(&warning, || watchdog.log().contains(&warning));
    }
}

#[test]
fn valid_values_cause_no_warning() {
    let watchdog = Watchdog::start(&[
        ("fprocess", "cat"),
        ("max_inflight", "0"),
        ("log_buffer_size", "-1"),
        ("suppress_lock", "False"),
        ("buffer_http", "1"),
        ("log_callid", "True"),
        ("jwt_auth", "false"),
    ]);

    let log = watchdog.log();
    assert!(
        log.contains("Listening on port") && !log.contains("using the default"),
        "{log}"
    );
}

#[test]
fn function_process_variable_overrides_fprocess() {
    let watchdog = Watchdog::start(&[("fprocess", "echo first"), ("function_process", "echo second")]);

    assert_eq!(watchdog.get("/").text(), "second\n");
}

#[test]
fn log_rate_limit_drops_excess_output_but_keeps_the_last_lines() {
    let watchdog = Watchdog::for_script("seq 30000 >&2; echo finished >&2", &[("bramble_log_rate", "200")]);

    watchdog.get("/");

    wait::until("the last line", || watchdog.log().contains("finished"));
    assert!(
        watchdog
            .log()
            .contains("lines were dropped because the function prints too fast")
    );
}
