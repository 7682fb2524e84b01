//! Tests switching to a new version of a function's code.

use std::time::{Duration, Instant};
use std::{fs, thread};

use tempfile::TempDir;

use super::UserFunction;

/// A handler that blocks on `/wait` until the key `go` is stored, and responds immediately on other paths.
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
fn new_version_serves_new_calls_while_old_calls_finish() {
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
        let function = UserFunction::start(runtime, "60s", &[(file, waiting)]);
        thread::scope(|scope| {
            let waiting_call = scope.spawn(|| function.running.get("/wait").text());
            function.wait_for_key("waits");
            assert_eq!(
                function.running.get("").text(),
                "one",
                "calls should run concurrently"
            );
            function.save(2, &[(file, next)]);
            assert_eq!(function.running.get("").text(), "two");
            function.store_value("go", "true");
            assert_eq!(
                waiting_call.join().unwrap(),
                "one",
                "a call should finish on the version that it started on"
            );
        });
    }
}

#[test]
fn request_waits_until_the_requested_code_version_is_saved() {
    let function = UserFunction::python("def handle(req):\n    return 'one'\n");
    assert_eq!(function.running.get("").text(), "one");
    let headers = [("X-Function-Version", "2")];
    thread::scope(|scope| {
        let pending = scope.spawn(|| function.running.request("GET", "", &headers, b"").text());
        // Requests without the header do not wait for the new version.
        assert_eq!(function.running.get("").text(), "one");
        function.save(2, &[("handler.py", "def handle(req):\n    return 'two'\n")]);
        assert_eq!(pending.join().unwrap(), "two");
    });
}

#[test]
fn interpreter_startup_does_not_count_towards_the_timeout() {
    let function = UserFunction::python("def handle(req):\n    return 'one'\n");
    assert_eq!(function.running.get("").text(), "one");
    // Simulate a slow Pi. The wrapper removes its own folder from `PATH` to find the real Python.
    let slow = "sleep 4\nPATH=${PATH#*:}\nexec python3 \"$@\"";
    function.programs.put_script("python3", slow);
    function.save(
        2,
        &[(
            "handler.py",
            "import time\ndef handle(req):\n    time.sleep(1000)\n",
        )],
    );
    let timeout = [("X-Timeout", "3s")];
    let started = Instant::now();
    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                assert_eq!(function.running.request("GET", "", &timeout, b"").status, 504);
                let elapsed = started.elapsed();
                assert!(elapsed >= Duration::from_secs(4 + 3), "stopped after {elapsed:?}");
            });
        }
    });
}

#[test]
fn job_item_runs_on_the_requested_version_or_is_rejected() {
    let function = UserFunction::javascript("module.exports = () => 'one'");
    function.save(3, &[("handler.js", "module.exports = () => 'three'")]);
    let item = |version| {
        function.running.request(
            "POST",
            "",
            &[("X-Bramble-Job", version), ("X-Function-Version", version)],
            b"",
        )
    };
    assert_eq!([item("3").text(), item("1").text()], ["three", "one"]);
    assert_eq!([item("2").status, item("4").status], [410, 429]);
}

#[test]
fn recently_active_job_keeps_its_own_interpreter() {
    let function = UserFunction::javascript("let count = 0; module.exports = () => String(++count)");
    function.save(2, &[("handler.js", "")]);
    let counts = |jobs: &str| -> String {
        let item = |job| {
            function.running.request(
                "POST",
                "",
                &[("X-Bramble-Job", job), ("X-Function-Version", "1")],
                b"",
            )
        };
        jobs.split(' ').map(|job| item(job).text()).collect()
    };
    assert_eq!(counts("a a b a b a"), "121122");
    assert_eq!(counts("c d e a b c d a"), "11111111");
}

const FILL_TMP: &str = r"
import os
def handle(outside):
    os.chdir(os.environ['TMPDIR'])
    os.remove('.lock')
    os.symlink(outside, 'link')
    os.makedirs('locked/inner')
    os.chmod('locked', 0)
    for _ in range(1500):
        os.mkdir('deep')
        os.chdir('deep')
";

#[test]
fn new_code_version_clears_the_private_tmp_folder() {
    let (tmp, outside) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let path = tmp.path().to_str().unwrap();
    let start =
        |variables: &[_]| UserFunction::start_with("python", "60s", variables, &[("handler.py", FILL_TMP)]);
    let private = start(&[("TMPDIR", path), ("bramble_private_tmp", path)]);
    let shared = start(&[("TMPDIR", outside.path().to_str().unwrap())]);
    let preserved = [tmp.path().join(".bramble/runs/1"), outside.path().join("kept")];
    for folder in &preserved {
        fs::create_dir_all(folder).unwrap();
    }
    // The watchdog accepts calls before it has written the lock file, which the handler deletes.
    wait::until("the lock file", || tmp.path().join(".lock").exists());
    let response = private
        .running
        .request("POST", "", &[], outside.path().to_str().unwrap().as_bytes());
    assert_eq!(response.status, 200, "{}", response.text());
    assert_eq!(private.running.get("/_/health").status, 200);
    for function in [&private, &shared] {
        function.save(2, &[("handler.py", "def handle(req): return 'two'")]);
        assert_eq!(function.running.get("").text(), "two");
    }
    assert!(preserved.iter().all(|folder| folder.exists()));
    for entry in fs::read_dir(path).unwrap().flatten() {
        assert!(
            entry.file_name().to_string_lossy().starts_with(".bramble"),
            "{entry:?}"
        );
    }
}

#[test]
fn temporary_files_are_not_deleted_while_a_call_is_running() {
    let tmp = TempDir::new().unwrap();
    let variables = [("bramble_private_tmp", tmp.path().to_str().unwrap())];
    let function = UserFunction::start_with(
        "javascript",
        "60s",
        &variables,
        &[("handler.js", WAITING_JAVASCRIPT)],
    );
    let file = tmp.path().join("in-use");
    fs::write(&file, "").unwrap();
    thread::scope(|scope| {
        scope.spawn(|| function.running.get("/wait"));
        function.wait_for_key("waits");
        function.save(2, &[("handler.js", "module.exports = () => 'two'")]);
        assert_eq!(function.running.get("").text(), "two");
        assert!(file.exists());
        function.store_value("go", "true");
    });
    assert_eq!(function.running.get("").text(), "two");
    assert!(!file.exists());
}
