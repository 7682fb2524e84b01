//! Compares `bramble.map` in the console with the built-in `map`, for programs that use their arguments and files.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::process::Command;
use std::thread;

use tempfile::TempDir;

use super::console::Console;
use super::{KIT, Runtime, functions};

const OPTIONS: (&str, &str) = (
    "options.py",
    "from sys import argv\nFIRST = argv[1]\ndef read(): return FIRST, argv[2:]",
);

const CREATE_FILES: &str = "
import os, sqlite3
os.mkdir('levels')
for name in 'old.txt', 'levels/1.txt':
    with open(name, 'w') as file: file.write('old')
for name, mode in ('a b.db', 'delete'), ('wal.db', 'wal'):
    database = sqlite3.connect(name)
    database.executescript(f'pragma journal_mode={mode}; create table t (n); insert into t values (1)')
    database.close()
";

const PRELUDE: &str = "
import bramble, os, sqlite3, sys
from pathlib import Path
from _bramble.jobs import logged
def write(name): Path(name).write_text('1')
def count(name): return sqlite3.connect(name, uri=True).execute('select count(*) from t').fetchone()[0]
def check(function, item=None):
    logged.clear()
    found, expected = bramble.map(function, [item]), list(map(function, [item]))
    assert found == expected, (found, expected)
    assert NOTICE in str(logged) if NOTICE else not logged, logged
os.system('cp -r $FILES/. .')
";

/// Starts a mock coordinator for jobs of one chunk. Each job gets a new worker, with `code` and a copy of the folder
/// `files`. Returns the value for `kv_url`.
fn coordinator(code: String, files: &TempDir) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}/kv", listener.local_addr().unwrap());
    let files = files.path().join(".");
    thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = BufReader::new(stream.unwrap());
            let lines = stream.by_ref().lines().map(Result::unwrap);
            let request: Vec<_> = lines.take_while(|line| line != "0").collect();
            let chunk = request.iter().find(|line| line.starts_with('{')).unwrap();
            let mut worker = Runtime::unloaded(&[("handler.py", &code), OPTIONS], &[KIT]);
            let folder = worker.folder.path().join("code");
            let copied = Command::new("cp").arg("-r").args([&files, &folder]).status();
            assert!(copied.unwrap().success());
            let result = worker.request("/", &["x-bramble-task: 1"], chunk).body;
            let line = format!("{{\"index\":0,\"status\":200,\"result\":{result}}}\n");
            let response = format!("HTTP/1.1 200 OK\r\n\r\n{:x}\r\n{line}\r\n0\r\n\r\n", line.len());
            stream.get_mut().write_all(response.as_bytes()).unwrap();
        }
    });
    address
}

#[test]
fn map_sees_the_arguments_and_files_of_its_caller() {
    let files = TempDir::new().unwrap();
    let created = Command::new("python3")
        .args(["-c", CREATE_FILES])
        .current_dir(&files)
        .status();
    assert!(created.unwrap().success());
    for program in include_str!("map.txt").split("\n== ").skip(1) {
        let (title, code) = program.split_once('\n').unwrap();
        let notice = title.split_once(" => ").unwrap_or_default().1;
        let code = format!("NOTICE = {notice:?}{PRELUDE}{code}");
        let mut command = functions();
        command
            .env("BRAMBLE_CONSOLE_ARGS", r#"["10","--fast"]"#)
            .env("FILES", files.path())
            .env("kv_url", coordinator(code.clone(), &files));
        let output = Console::with_files(command, &[("handler.py", &code), OPTIONS]).expect_exit(0);
        assert!(output.contains(notice), "{title}: {output}");
    }
}

#[test]
fn worker_declines_a_chunk_that_is_not_exact() {
    let mut worker = Runtime::new("import sys\ndef handle(req): return '%d.%d' % sys.version_info[:2]");
    let version = worker.post("").body;
    let chunk = format!(r#"{{"task":"{version} gAMu","exact":false,"token":"t"}}"#);
    assert_eq!(
        worker.request("/", &["x-bramble-task: 1"], &chunk).body,
        r#"{"declined":"the program's own Pi has not been updated yet","receipt":"t"}"#
    );
}
