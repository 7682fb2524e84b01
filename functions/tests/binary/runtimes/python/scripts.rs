//! Tests scripts, which have no handler and run from top to bottom on every call.

use std::fs;

use super::{HTML, RUN_HEADER, Runtime, STOP, TEXT};

#[test]
fn script_reads_the_request_and_prints_the_response() {
    let svg = "<svg xmlns=\"http://www.w3.org/2000/svg\"></svg>\n";
    for (code, input, content_type, output) in [
        ("print('Hello')", "", TEXT, "Hello\n"),
        ("", "", TEXT, ""),
        (
            "print(input('Name? '), input())",
            "Ada\r\nü",
            TEXT,
            "Name? Ada\nAda ü\n",
        ),
        (
            "import sys\nprint(sum(map(int, sys.stdin)))",
            "1\n2\n",
            TEXT,
            "3\n",
        ),
        (
            "print(len(open(0).read()))",
            &"x".repeat(200_000),
            TEXT,
            "200000\n",
        ),
        (
            "try:\n  input()\nexcept EOFError:\n  print('none')",
            "",
            TEXT,
            "none\n",
        ),
        (
            "if __name__ == '__main__':\n  print(1)\n  quit()\nprint(2)",
            "",
            TEXT,
            "1\n",
        ),
        (
            "import os\nprint(1)\nos.system('echo $Http_Method')",
            "",
            TEXT,
            "1\nPOST\n",
        ),
        (
            "import threading\nthreading.Timer(0.05, print, [1]).start()",
            "",
            TEXT,
            "1\n",
        ),
        ("import atexit\natexit.register(print, 1)", "", TEXT, "1\n"),
        ("handle = input()\nprint(handle)", "ada", TEXT, "ada\n"),
        (
            "with open(0) as handle:\n  print(handle.read())",
            "a",
            TEXT,
            "a\n",
        ),
        ("from math import *\nprint(floor(pi))", "", TEXT, "3\n"),
        (
            "print(f\"<h1>{input('Name? ')}</h1>\")",
            "Ada",
            HTML,
            "<h1>Ada</h1>\n",
        ),
        ("print(1)\ninput('Press Enter')", "", TEXT, "1\nPress Enter\n"),
        ("print('<3 you>')", "", TEXT, "<3 you>\n"),
        ("print('<svg></svg>')", "", "image/svg+xml", svg),
        ("print(b'<svg></svg>\\n')", "", "image/svg+xml", svg),
    ] {
        assert_eq!(
            Runtime::new(code).post(input).summary(),
            ("200", content_type, output),
            "{code}"
        );
    }
}

#[test]
fn script_runs_exactly_once_per_call() {
    let code = "import os\nfile = open(os.environ['TMPDIR'] + '/runs', 'a')\nfile.write('x')\n";
    let mut function = Runtime::new(code);
    function.post("");
    function.post("");
    assert_eq!(
        fs::read_to_string(function.folder.path().join("runs")).unwrap(),
        "xx"
    );
}

#[test]
fn concurrent_calls_share_no_state() {
    let code = "
import os, random, time
import shared
shared.names.append(input())
print(shared.names)
meeting = os.environ['TMPDIR'] + '/meeting'
os.makedirs(meeting + '/' + shared.names[0])
while len(os.listdir(meeting)) < 2:
    time.sleep(0.01)
print(shared.names, input())
print(random.random())
";
    let mut function = Runtime::with_files(&[("handler.py", code), ("shared.py", "names = []")], &[]);
    function.start_call("/", &[], "1\n1");
    function.start_call("/", &[], "2\n2");
    let [first, second] = [(); 2].map(|()| {
        let response = function.receive();
        let expected_prefix = format!("['{0}']\n['{0}'] {0}\n", response.call);
        response
            .body
            .strip_prefix(&expected_prefix)
            .expect(&response.body)
            .to_owned()
    });
    assert_ne!(first, second, "each call has its own random numbers");
}

#[test]
fn calls_beyond_the_concurrency_limit_are_queued() {
    let mut function = Runtime::new("print(input())");
    for number in 1..=50 {
        function.start_call("/", &[], &number.to_string());
    }
    for _ in 0..50 {
        let response = function.receive();
        assert_eq!(response.body, format!("{}\n", response.call));
    }
}

#[test]
fn output_is_logged_only_when_the_script_fails() {
    let mut function = Runtime::new("print('so far', end='')\n1 / int(input())");
    assert_eq!(function.request("/", &[RUN_HEADER], "1").body, "so far");
    assert_eq!(function.log(), "[run 0123abcd]\n");
    assert!(!function.request("/", &[RUN_HEADER], "0").body.contains("so far"));
    let log = function.log();
    assert!(
        log.contains("[run 0123abcd] so far\n[run 0123abcd] Traceback"),
        "{log}"
    );
    assert!(log.ends_with("by zero\n[run 0123abcd]\n"), "{log}");
}

#[test]
fn time_and_output_limits_stop_a_script_and_report_the_line() {
    let response = Runtime::new("\nwhile True: print('x' * 100_000)").post("");
    assert!(
        response
            .body
            .starts_with("handler.py, line 2: the output is larger than 16 MiB."),
        "{response:?}"
    );

    let mut function = Runtime::new("import sys\nprint('started', file=sys.stderr); sum(range(10 ** 12))");
    let call = function.start_call("/", &[], "");
    wait::until("the script to start", || function.log().contains("started"));
    function.send(STOP, call, "", "3s");
    let response = function.receive();
    assert_eq!(
        (response.status(), response.header("x-function-error")),
        ("504", vec!["handler.py:2"])
    );
}

#[test]
fn assigned_imported_and_decorated_handlers_are_detected() {
    let app = "print('loaded')\ncalls = []\ndef handle(req):\n  calls.append(req)\n  return len(calls)\n";
    for code in [
        "from app import handle",
        "from .app import *",
        "import app\nhandle = app.handle",
        "import app\nhandle = lambda req: app.handle(req)",
        "import app\ndef make():\n  return lambda req: app.handle(req)\nhandle = make()\nhandle.name = 1",
        "import app\nclass App:\n  def run(self, req):\n    return app.handle(req)\nhandle = App().run",
        "import app, functools\n@functools.cache\ndef handle(req):\n  return app.handle(req)",
    ] {
        let mut function = Runtime::with_files(&[("handler.py", code), ("app.py", app)], &[]);
        assert_eq!(
            [function.post("a").body, function.post("b").body],
            ["1", "2"],
            "{code}"
        );
        assert_eq!(function.log(), "loaded\n", "{code}");
    }
    let mut function = Runtime::new("globals()['handle'] = lambda req: req");
    assert_eq!([function.post("a").body, function.post("b").body], ["a", "b"]);
}

#[test]
fn script_function_named_handle_is_not_mistaken_for_a_handler() {
    for (code, output) in [
        (
            "def handle(command):\n  print('doing', command)\nhandle('north')\nprint('bye')",
            "doing north\nbye\n",
        ),
        (
            "def handle(word):\n  return word * 2\ndef main():\n  print(handle(input()))\nmain()",
            "aa\n",
        ),
        (
            "def handle():\n  print(1)\nif __name__ == '__main__':\n  handle()",
            "1\n",
        ),
        // In the remaining cases, `handle` is a real handler, even though the Python file also calls it as a quick
        // test.
        ("def handle(name):\n  return name\nprint(handle('test'))", "a"),
        ("def handle(req):\n  print(req)\nhandle('test')", ""),
        (
            "def handle(name):\n  return name\nif __name__ == '__main__':\n  print(handle(input()))",
            "a",
        ),
    ] {
        let mut function = Runtime::new(code);
        assert_eq!(
            [function.post("a").body, function.post("a").body],
            [output; 2],
            "{code}"
        );
    }
}

#[test]
fn help_builtin_works_in_a_script() {
    let body = Runtime::new("help(len)").post("").body;
    assert!(body.starts_with("Help on built-in function len"), "{body}");
}
