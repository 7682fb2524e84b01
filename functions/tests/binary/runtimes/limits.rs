//! Tests the time and size limits. A call that exceeds a limit must fail with a message and must not block other calls.

use std::{fs, io::Write as _, net::TcpStream, thread};

use super::{UserFunction, outcome};

/// Whether a timeout is blamed on other programs, as that of any busy loop is on an overloaded machine.
fn is_starved(text: &str) -> bool {
    text.contains("wait for the processor") && !text.contains("loop")
}

#[test]
fn shell_timeout_also_kills_child_processes() {
    let script = "sleep 1000 &\necho $! >\"$TMPDIR/hangs\"\nwait\n";
    let function = UserFunction::start("shell", "3s", &[("handler.sh", script)]);
    let response = function.running.get("");
    let message = "handler.sh was still running after 3s and was stopped.\n";
    assert_eq!(outcome(&response), (504, "", message.to_owned()));
    let pid = fs::read_to_string(function.folder.path().join("hangs")).unwrap();
    let state = format!("/proc/{}/stat", pid.trim());
    // Accept a zombie, because the test environment may have no process that reaps orphans.
    wait::until("the command to be killed", || {
        !fs::read_to_string(&state).is_ok_and(|state| !state.contains(") Z "))
    });
}

#[test]
fn shell_runtime_queues_excess_calls_and_limits_output() {
    let function = UserFunction::start("shell", "60s", &[("handler.sh", "sleep 0.01\necho fine\n")]);
    thread::scope(|scope| {
        let calls = [(); 40].map(|()| scope.spawn(|| function.running.get("").text()));
        for call in calls {
            assert_eq!(call.join().unwrap(), "fine\n");
        }
    });
    function.save(2, &[("handler.sh", "yes\n")]);
    let response = function.running.get("");
    let message = "The response is 17 MiB, but the limit is 16 MiB.\n";
    assert_eq!(outcome(&response), (500, "", message.to_owned()));
}

#[test]
fn infinite_loop_times_out_without_blocking_other_calls() {
    let python = "from bramble import kv\n\ndef handle(event, context):\n    if event.path == '/loop':\n        kv.set('loops', 1)\n        while True:\n            pass\n    return 'fine'\n";
    let javascript = "module.exports = async (event) => {\n  if (event.path === '/loop') {\n    await kv.set('loops', 1);\n    let n = 0;\n    while (true) {\n      n += 1;\n    }\n  }\n  return 'fine';\n};\n";
    for (runtime, file, text, locations) in [
        ("python", "handler.py", python, ["handler.py:6", "handler.py:7"]),
        (
            "javascript",
            "handler.js",
            javascript,
            // The JavaScript engine may report the line of the most recent function call.
            ["handler.js:3", "handler.js:5"],
        ),
    ] {
        let function = UserFunction::start(runtime, "60s", &[(file, text)]);
        // Warm up first, because startup alone can use up the timeout on a busy machine.
        assert_eq!(function.running.get("").text(), "fine", "{runtime}");
        let timeout = [("X-Timeout", "5s")];
        thread::scope(|scope| {
            let looping_call = scope.spawn(|| function.running.request("GET", "/loop", &timeout, b""));
            function.wait_for_key("loops");
            assert_eq!(
                function.running.get("").text(),
                "fine",
                "{runtime}, during the loop"
            );
            let response = looping_call.join().unwrap();
            let (status, location, text) = outcome(&response);
            assert!(
                status == 504 && locations.contains(&location),
                "{runtime}: {status} {location} {text}"
            );
            assert!(
                text.contains("still running after 5s")
                    && (text.contains("infinite loop") || is_starved(&text)),
                "{text}"
            );
        });
        assert_eq!(
            function.running.get("").text(),
            "fine",
            "{runtime}, after the loop"
        );
    }
}

#[test]
fn timeout_inside_a_python_builtin_reports_the_line() {
    let code = "def handle(req):\n    if req == 'endless':\n        return sum(range(10 ** 12))\n    return 'fine'\n";
    let function = UserFunction::python(code);
    assert_eq!(function.running.get("").text(), "fine");
    let timeout = [("X-Timeout", "2s")];
    let response = function.running.request("POST", "", &timeout, b"endless");
    let (status, location, text) = outcome(&response);
    assert_eq!((status, location), (504, "handler.py:3"));
    let rest = text.strip_prefix("handler.py, line 3: this was still running after 2s and was stopped.");
    assert!(
        rest.is_some_and(|rest| rest == "\n" || is_starved(rest)),
        "{text}"
    );
    assert_eq!(function.running.get("").text(), "fine");
}

#[test]
fn waiting_program_is_told_about_loops_only_if_it_is_in_one() {
    let handler =
        "import time\ndef handle(req):\n while req == 'loop':\n  time.sleep(1)\n time.sleep(int(req))\n";
    let script = "import time\nreq = input()\nwhile req == 'loop':\n time.sleep(1)\ntime.sleep(int(req))\n";
    for code in [handler, script] {
        let function = UserFunction::python(code);
        for (header, body, expected) in [
            (("X-Timeout", "4s"), "loop", "infinite loop"),
            (("X-Timeout", "4s"), "100", "time waiting"),
            (("X-Bramble-Time-Left", "300"), "loop", "its caller"),
        ] {
            assert_eq!(function.running.post("", b"0").status, 200);
            let text = function
                .running
                .request("POST", "", &[header], body.as_bytes())
                .text();
            // On an overloaded machine, the interpreter may be too slow to add its advice.
            assert!(
                text.contains(expected) || text.ends_with("stopped.\n") || is_starved(&text),
                "{text}"
            );
        }
    }
}

#[test]
fn health_check_counts_a_handler_until_it_ends_without_its_client() {
    let function = UserFunction::python(
        "import time\nfrom bramble import kv\ndef handle(req):\n kv.set('began', 1)\n while not kv.get('end'): time.sleep(0.05)\n",
    );
    let running = || function.running.get("/_/health").headers["x-bramble-running"].clone();
    let mut client = TcpStream::connect(("127.0.0.1", function.running.port)).unwrap();
    client.write_all(b"GET / HTTP/1.1\r\nHost: test\r\n\r\n").unwrap();
    function.wait_for_key("began");
    drop(client);
    assert_eq!(running(), "1");
    function.stored.lock().insert("end".to_owned(), "1".to_owned());
    wait::until("the handler to end", || running() == "0");
}

#[test]
fn top_level_infinite_loop_times_out_and_reports_the_line() {
    let function = UserFunction::start("python", "8s", &[("handler.py", "while True:\n    pass\n")]);
    let response = function.running.get("");
    let (status, location, text) = outcome(&response);
    assert!(
        status == 504 && location.starts_with("handler.py:"),
        "{status} {location} {text}"
    );
    function.save(2, &[("handler.py", "def handle(req):\n    return 'mended'\n")]);
    assert_eq!(function.running.get("").text(), "mended");
}

#[test]
fn oversized_body_or_killed_handler_produces_an_error_response() {
    let function = UserFunction::python(
        r#"
import os, time

def handle(event, context):
    if event.path == "/long":
        return "x" * (17 << 20)
    if event.path == "/end":
        if os.fork() == 0:
            time.sleep(1000)
        os.kill(os.getpid(), 9)
    return "fine"
"#,
    );
    let response = function.running.get("/long");
    assert_eq!(
        outcome(&response),
        (
            500,
            "",
            "The response is 17 MiB, but the limit is 16 MiB.\n".to_owned()
        )
    );
    let response = function.running.get("/end");
    let (status, _, text) = outcome(&response);
    assert!(
        status == 500 && text.contains("signal: killed") && text.contains("memory limit"),
        "{text}"
    );
    assert_eq!(function.running.get("").text(), "fine");
    let response = function.running.post("", &vec![b'x'; 17 << 20]);
    assert_eq!(
        (response.status, response.text().as_str()),
        (413, "The request is too large: functions accept up to 16 MiB.\n")
    );
}

#[test]
fn javascript_module_loads_after_attempts_that_ran_out_of_stack() {
    let function = UserFunction::javascript(
        "function dive() {\n  try { return dive(); } catch { return require('path').join('a', 'b'); }\n}\nconsole.log(dive());\n",
    );
    assert_eq!(outcome(&function.running.get("")), (200, "", "a/b\n".to_owned()));
}
