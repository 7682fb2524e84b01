//! Tests that each log line is tagged with the call that wrote it, so that the editor can filter the log.

use std::thread;

use super::{start, wait_for_log};

/// Returns the log lines tagged with the id `run`, with the tag removed.
fn lines_of<'a>(log: &'a str, run: &str) -> Vec<&'a str> {
    let tag = format!("[run {run}]");
    log.lines().filter_map(|line| line.strip_prefix(&tag)).collect()
}

#[test]
fn interleaved_calls_tag_their_own_log_lines() {
    let handler = r#"
const gate = Promise.withResolvers();
let arrived = 0;
module.exports = async ({ body }) => {
  process.stdout.write(`${body} starts`);
  if (++arrived === 3) gate.resolve();
  await gate.promise;
  console.log(`\n${body} passed`);
  await gate.promise.then(() => console.error(`${body} then`));
  await new Promise((done) => setTimeout(() => done(console.log(`${body} timer`)), 1));
  await kv.get("nothing");
  process.stdout.write(`${body} unfinished`);
  return "done";
};
"#;
    let function = start(&[], &[("handler.js", handler)]);
    let runs = ["aaaaaaaa", "0123456789abcdef", "invalid"];
    thread::scope(|scope| {
        for run in runs {
            let function = &function;
            scope.spawn(move || {
                let response =
                    function
                        .running
                        .request("POST", "", &[("X-Function-Run", run)], run.as_bytes());
                assert_eq!(response.text(), "done");
            });
        }
    });
    let log = wait_for_log(&function, "invalid unfinished\n");
    for run in &runs[..2] {
        let mut expected = ["starts", "passed", "then", "timer", "unfinished"]
            .map(|word| format!(" {run} {word}"))
            .to_vec();
        expected.push(String::new());
        assert_eq!(lines_of(&log, run), expected, "{log}");
    }
    assert_eq!(
        log.lines().filter(|line| line.starts_with("invalid ")).count(),
        5,
        "{log}"
    );
}

#[test]
fn failing_script_logs_its_output_and_error() {
    let function = start(
        &[],
        &[("handler.js", "console.log('before');\nif (prompt()) missing();\n")],
    );
    let call = |run, body| {
        function
            .running
            .request("POST", "", &[("X-Function-Run", run)], body)
    };
    assert_eq!(call("11111111", b"").text(), "before\n");
    let failed = call("22222222", b"fail");
    assert!(failed.status == 500 && !failed.text().contains("before"));
    let log = wait_for_log(&function, "[run 22222222]\n");
    assert_eq!(lines_of(&log, "11111111"), [""]);
    let lines = lines_of(&log, "22222222");
    assert_eq!(lines[..2], [" before", " ReferenceError: missing is not defined"]);
    assert!(lines[2].contains("handler.js:2"), "{log}");
}

#[test]
fn timer_error_fails_only_the_call_that_set_the_timer() {
    let handler = r#"
module.exports = async ({ path }) => {
  if (path === "/fail") setTimeout(() => { throw new Error("mine"); }, 1);
  else await kv.set("waits", true);
  while (!(await kv.get("go"))) await new Promise((done) => setTimeout(done, 10));
  return "fine";
};
"#;
    let function = start(&[], &[("handler.js", handler)]);
    thread::scope(|scope| {
        let other = scope.spawn(|| function.running.get("").text());
        function.wait_for_key("waits");
        let failed = function.running.get("/fail").text();
        function.store_value("go", "true");
        assert_eq!(failed, "handler.js, line 3: mine.\n");
        assert_eq!(other.join().unwrap(), "fine");
    });
}
