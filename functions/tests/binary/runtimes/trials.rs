//! Tests that saved code is tried before it replaces the code that serves.

use std::{fs, thread};

use tempfile::TempDir;

use super::{UserFunction, outcome, point, write_folder};
use crate::programs::HttpResponse;

impl UserFunction {
    /// Saves `code` as a Python handler, with `second_line` in the file `current`.
    fn offer(&self, version: u32, second_line: &str, code: &str) {
        write_folder(&self.folder, &version.to_string(), &[("handler.py", code)]);
        point(&self.folder, &format!("{version}\n{second_line}"));
    }

    /// Asks for the result of the trial, as a node does.
    fn trial(&self, version: u32) -> HttpResponse {
        let version = version.to_string();
        let response = wait::until("the result of the trial", || {
            let response = self
                .running
                .request("GET", "/_/health", &[("X-Bramble-Task", &version)], b"");
            (response.status != 503).then_some(response)
        });
        assert_eq!(response.headers["x-function-version"], version);
        response
    }

    fn call_version(&self, version: &str) -> HttpResponse {
        self.running
            .request("GET", "", &[("X-Function-Version", version)], b"")
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.folder.path().join(name)).unwrap_or_default()
    }
}

#[test]
fn trial_explains_what_a_call_would_and_runs_nothing() {
    for case in include_str!("trials.txt").split("\n== ").skip(1) {
        let (title, text) = case.split_once('\n').unwrap();
        let [runtime, template, expected] = title.splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!("{title}");
        };
        // The JavaScript disguises its write, after which a trial would not follow `require`.
        let (handler, statement) = match runtime {
            "python" => (
                "handler.py",
                "import os; open(os.environ['TMPDIR'] + '/ran', 'w').write('yes')",
            ),
            "javascript" => (
                "handler.js",
                "require('fs')['write' + 'FileSync'](process.env.TMPDIR + '/ran', 'yes');",
            ),
            _ => ("handler.sh", "echo yes >$TMPDIR/ran"),
        };
        let text = format!("{handler}\n{text}\n").replace("RUNS", statement);
        let files = text
            .split("\n-- ")
            .map(|file| file.split_once('\n').unwrap_or((file, "")));
        let files: Vec<_> = files.collect();
        let function = UserFunction::start_with(runtime, "60s", &[("handler_template", template)], &files);

        let trial = function.trial(1);

        assert_eq!(function.read("ran"), "", "{case}");
        if expected == "passes" {
            assert_eq!(trial.status, 200, "{case}\n{}", trial.text());
            continue;
        }
        assert!(
            trial.status == 422 && trial.text().contains(expected),
            "{case}\n{}",
            trial.text()
        );
        let call = function.running.get("");
        assert_eq!(trial.text(), call.text(), "{case}");
        for header in [
            "x-function-error",
            "x-function-error-type",
            "x-function-error-i18n",
        ] {
            assert_eq!(trial.headers.get(header), call.headers.get(header), "{case}");
        }
    }
}

/// Returns a handler whose import records itself and creates files in the folder `PRIVATE`. Its calls return the number
/// of calls so far and those files. `last` is the last statement of the import.
fn handler(name: &str, last: &str) -> String {
    format!(
        r"import os
with open(os.environ['TMPDIR'] + '/imports', 'a') as imports: imports.write('{name} ')
tmp, count = os.environ['PRIVATE'], 0
os.makedirs(tmp + '/cache/{name}', exist_ok=True)
with open(tmp + '/owner', 'w') as owner: owner.write('{name}')
def handle(req):
    global count
    count += 1
    return f'{name} {{count}} ' + open(tmp + '/owner').read() + ' ' + '+'.join(os.listdir(tmp + '/cache'))
{last}
"
    )
}

/// Starts version 1 of [`handler`], and calls it once.
fn serving(timeout: &str, last: &str) -> (UserFunction, TempDir) {
    let tmp = TempDir::new().unwrap();
    let path = tmp.path().to_str().unwrap();
    let variables = [("PRIVATE", path), ("bramble_private_tmp", path)];
    let function = UserFunction::start_with(
        "python",
        timeout,
        &variables,
        &[("handler.py", &handler("one", last))],
    );
    assert_eq!(function.trial(1).status, 200);
    wait::until("the first version to serve", || {
        function.running.get("/_/health").status == 200
    });
    assert_eq!(function.running.get("").text(), "one 1 one one");
    (function, tmp)
}

#[test]
fn healthy_code_is_imported_once_and_keeps_only_its_own_files() {
    let (function, _tmp) = serving("60s", "");
    function.offer(2, "fallback 1", &handler("two", ""));
    assert_eq!(function.call_version("2").text(), "two 1 two two");
    assert_eq!(function.trial(2).status, 200);
    point(&function.folder, "2");
    assert_eq!(function.running.get("").text(), "two 2 two two");
    assert_eq!(function.read("imports"), "one two ");
}

#[test]
fn broken_code_changes_nothing_and_shows_its_error_only_to_the_editor() {
    let (function, _tmp) = serving("60s", "");
    function.offer(2, "fallback 1", &handler("two", "1 / 0"));
    assert_eq!(function.trial(2).status, 422);
    let mut count = 1;
    for current in ["2\nfallback 1", "2\nfallback", "2\nrejected 1"] {
        point(&function.folder, current);
        let response = function.call_version("2");
        let (status, place, _) = outcome(&response);
        assert_eq!((status, place), (500, "handler.py:10"), "{current}");
        for response in [function.running.get(""), function.call_version("1")] {
            count += 1;
            assert_eq!(outcome(&response), (200, "", format!("one {count} one one")));
        }
    }
    assert_eq!(function.running.get("/_/health").status, 200);
    wait::until("the editor's interpreters to exit", || {
        function.running.children() == 1
    });
}

#[test]
fn hanging_import_leaves_calls_to_the_fallback() {
    let (function, _tmp) = serving("600s", "");
    let waits = "while not os.path.exists(os.environ['TMPDIR'] + '/go'): __import__('time').sleep(0.05)";
    function.offer(2, "fallback 1", &handler("two", waits));
    thread::scope(|scope| {
        let editor = scope.spawn(|| function.call_version("2").text());
        wait::until("the import to start", || function.read("imports").contains("two"));
        assert!(function.running.get("").text().starts_with("one 2 "));
        fs::write(function.folder.path().join("go"), "").unwrap();
        assert_eq!(editor.join().unwrap(), "two 1 two two");
    });
}

#[test]
fn import_that_never_ends_fails_its_trial() {
    for (runtime, file, code) in [
        (
            "python",
            "handler.py",
            "import time\ndef handle(req): pass\ntime.sleep(1000)\n",
        ),
        (
            "javascript",
            "handler.js",
            "export default () => 1;\n\nawait new Promise((done) => setTimeout(done, 1e6));\n",
        ),
    ] {
        let function = UserFunction::start(runtime, "1s", &[(file, "")]);
        write_folder(&function.folder, "2", &[(file, code)]);
        point(&function.folder, "2\nfallback 1");
        let trial = function.trial(2);
        // On an overloaded machine, the interpreter may be too slow to name the line.
        let (status, place, text) = outcome(&trial);
        assert!(
            status == 422 && text.contains("after") && (place.is_empty() || place == format!("{file}:3")),
            "{text}"
        );
    }
}

#[test]
fn serving_code_makes_way_if_it_holds_what_the_saved_code_needs() {
    let locks = "import fcntl; lock = open(os.environ['TMPDIR'] + '/pin', 'w'); fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)";
    let (function, _tmp) = serving("60s", locks);
    function.offer(2, "fallback 1", &handler("two", &format!("{locks}; 1 / 0")));
    assert!(function.trial(2).text().contains("divided by zero"));
    assert_eq!(function.running.get("").text(), "one 1 one one");
    function.offer(3, "fallback 1", &handler("three", locks));
    assert_eq!(function.trial(3).status, 200);
    assert_eq!(function.running.get("").text(), "three 1 three three");
}

#[test]
fn rejected_code_is_loaded_neither_for_calls_nor_for_job_items() {
    let (function, _tmp) = serving("60s", "");
    write_folder(
        &function.folder,
        "2-fallback",
        &[("handler.py", &handler("old", ""))],
    );
    function.offer(2, "rejected 2-fallback", &handler("two", ""));
    assert_eq!(function.running.get("").text(), "old 1 old old");
    let item = [("X-Bramble-Job", "a"), ("X-Function-Version", "2")];
    assert_eq!(
        function.running.request("POST", "", &item, b"").text(),
        "old 2 old old"
    );
    assert_eq!(function.read("imports"), "one old ");
}
