//! A new version of the code answers the next call.

use std::thread;
use std::time::{Duration, Instant};

use super::Written;

/// Waits in the call of `/wait` until `go` is stored; every other call has its answer at once.
const WAITING_PYTHON: &str = r#"
import time
from bramble import kv

def handle(event, context):
    if event.path == "/wait":
        kv.set("waits", True)
        while not kv.get("go"):
            time.sleep(0.01)
    return "one"
"#;

const WAITING_JAVASCRIPT: &str = r#"
module.exports = async (event) => {
  if (event.path === "/wait") {
    await kv.set("waits", true);
    while (!(await kv.get("go"))) await new Promise((done) => setTimeout(done, 10));
  }
  return "one";
};
"#;

#[test]
fn a_new_version_answers_the_next_call_while_others_are_under_way() {
    for (runtime, file, waiting, next) in [
        (
            "python",
            "handler.py",
            WAITING_PYTHON,
            "def handle(req):\n    return 'two'\n",
        ),
        (
            "javascript",
            "handler.js",
            WAITING_JAVASCRIPT,
            "module.exports = () => 'two'",
        ),
    ] {
        let function = Written::start(runtime, "60s", &[(file, waiting)]);
        thread::scope(|scope| {
            let waits = scope.spawn(|| function.running.get("/wait").text());
            function.remembers("waits");
            assert_eq!(function.running.get("").text(), "one", "two calls at a time");
            function.save(2, &[(file, next)]);
            assert_eq!(function.running.get("").text(), "two");
            function.remember("go", "true");
            assert_eq!(
                waits.join().unwrap(),
                "one",
                "a call ends with the version that it began with"
            );
        });
    }
}

#[test]
fn who_has_just_saved_code_is_answered_by_it() {
    let function = Written::python("def handle(req):\n    return 'one'\n");
    assert_eq!(function.running.get("").text(), "one");
    let wanted = [("X-Function-Version", "2")];
    thread::scope(|scope| {
        let asked = scope.spawn(|| function.running.ask("GET", "", &wanted, b"").text());
        // Others do not wait for it.
        assert_eq!(function.running.get("").text(), "one");
        function.save(2, &[("handler.py", "def handle(req):\n    return 'two'\n")]);
        assert_eq!(asked.join().unwrap(), "two");
    });
}

#[test]
fn a_call_does_not_lose_its_time_while_the_interpreter_starts() {
    let function = Written::python("def handle(req):\n    return 'one'\n");
    assert_eq!(function.running.get("").text(), "one");
    // As on a small Pi; the first folder of the path is that of this script.
    let slow = "sleep 4\nPATH=${PATH#*:}\nexec python3 \"$@\"";
    function.programs.put_script("python3", slow);
    function.save(
        2,
        &[(
            "handler.py",
            "import time\ndef handle(req):\n    time.sleep(1000)\n",
        )],
    );
    let limit = [("X-Timeout", "3s")];
    let began = Instant::now();
    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                assert_eq!(function.running.ask("GET", "", &limit, b"").status, 504);
                let took = began.elapsed();
                assert!(took >= Duration::from_secs(4 + 3), "stopped after {took:?}");
            });
        }
    });
}
