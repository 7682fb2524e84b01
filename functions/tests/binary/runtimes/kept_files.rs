//! Tests that the files which a script's call writes are stored before it responds, using a mock node.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::thread;

use sha2::{Digest, Sha256};
use tempfile::TempDir;

use super::{UserFunction, point, write_folder};

/// Each script adds its input to `book`, fails if that is `fail`, and prints the book.
const BOOKS: [(&str, &str, &str); 3] = [
    (
        "python",
        "handler.py",
        "import sys\nname = sys.stdin.read()\nif name:\n  print(name, file=open('book', 'a'))\n\
         assert name != 'fail'\nprint(open('book').read(), end='')",
    ),
    (
        "javascript",
        "handler.js",
        "const fs = require('fs'), name = prompt();\nif (name) fs.appendFileSync('book', `${name}\\n`);\n\
         if (name === 'fail') throw new Error('no');\nprocess.stdout.write(fs.readFileSync('book'));",
    ),
    (
        "shell",
        "handler.sh",
        "name=$(cat)\n[ -z \"$name\" ] || echo $name >> book\n[ \"$name\" != fail ] && cat book",
    ),
];

/// Stores a call's files in a new folder below `home`, as a bramble does. Refuses them if there is a file `refusal`.
pub(super) fn keep(home: &Path, mut frames: &[u8]) -> Result<u64, String> {
    if let Ok(reason) = fs::read_to_string(home.join("refusal")) {
        return Err(reason);
    }
    let (mut changes, mut originals, mut name) = (BTreeMap::new(), BTreeMap::new(), String::new());
    while let Some(([_, length @ ..], rest)) = frames.split_first_chunk::<5>() {
        let (payload, rest) = rest.split_at(u32::from_be_bytes(*length) as usize);
        frames = rest;
        let (command, argument) = payload.split_at(payload.iter().position(|byte| *byte == b' ').unwrap());
        let text = String::from_utf8_lossy(&argument[1..]).into_owned();
        match command {
            b"file" | b"deleted" => {
                name = text;
                changes.insert(name.clone(), (command == b"file").then(Vec::<u8>::new));
            }
            b"data" => changes
                .get_mut(&name)
                .unwrap()
                .as_mut()
                .unwrap()
                .extend(&argument[1..]),
            b"original" => _ = originals.insert(text[65..].to_owned(), text[..64].to_owned()),
            _ => {}
        }
    }
    let current = fs::read_to_string(home.join("current")).unwrap();
    let words: Vec<_> = current.split_whitespace().collect();
    let version = words[0].parse::<u64>().unwrap() + 1;
    for name in changes.keys() {
        let stored = fs::read(home.join(words[0]).join(name)).ok();
        if stored.map(|stored| text::hex(&Sha256::digest(stored))).as_ref() != originals.get(name) {
            return Err(format!("{name} was changed meanwhile"));
        }
    }
    let add_folder = |old: &str, new: String| {
        let folder = home.join(&new);
        let copied = Command::new("cp")
            .arg("-r")
            .arg(home.join(old))
            .arg(&folder)
            .status();
        assert!(copied.unwrap().success());
        for (name, contents) in &changes {
            let path = folder.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            match contents {
                Some(contents) => fs::write(path, contents).unwrap(),
                None => fs::remove_file(path).unwrap(),
            }
        }
        new
    };
    let mut next = add_folder(words[0], version.to_string());
    if let [_, mode, fallback] = words[..] {
        next += &format!("\n{mode} {}", add_folder(fallback, format!("{version}-fallback")));
    }
    fs::write(home.join("next"), next).unwrap();
    fs::rename(home.join("next"), home.join("current")).unwrap();
    Ok(version)
}

fn books() -> impl Iterator<Item = UserFunction> {
    let start = |(runtime, file, code)| UserFunction::start(runtime, "60s", &[(file, code), ("book", "")]);
    BOOKS.into_iter().map(start)
}

/// Returns the targets of the requests that the node has received.
fn saves(function: &UserFunction) -> String {
    function.stored.lock().get("saves").cloned().unwrap_or_default()
}

#[test]
fn guest_book_has_one_line_for_each_call_that_succeeded() {
    for function in &Vec::from_iter(books()) {
        let sign = |name: String| (function.running.post("", name.as_bytes()).status == 200).then_some(name);
        let mut signed: Vec<_> = thread::scope(|scope| {
            let callers = Vec::from_iter((0..8).map(|number| scope.spawn(move || sign(number.to_string()))));
            callers
                .into_iter()
                .filter_map(|caller| caller.join().unwrap())
                .collect()
        });
        for name in ["Ada", "Ada", "Ben"] {
            signed.push(sign(name.to_owned()).expect("calls in a row never conflict"));
        }
        let book = function.running.get("").text();
        let mut lines: Vec<_> = book.lines().collect();
        lines.sort_unstable();
        assert_eq!(lines, signed);
        assert_eq!(saves(function).lines().count(), 11, "reading saves nothing");
    }
}

#[test]
fn concurrent_calls_take_turns() {
    for function in &Vec::from_iter(books()) {
        let sign = || function.running.post("", b"Ada").status == 200;
        // A call that the machine delays for seconds loses its turn, so one burst may not be enough.
        wait::until("a whole burst to succeed", || {
            thread::scope(|scope| {
                let callers = [(); 8].map(|()| scope.spawn(sign));
                callers.map(|caller| caller.join().unwrap()) == [true; 8]
            })
        });
    }
}

#[test]
fn call_fails_if_its_files_are_refused() {
    for function in books() {
        let refusal = function.folder.path().join("refusal");
        fs::write(&refusal, "there is no room").unwrap();
        let response = function.running.post("", b"Ada");
        assert_eq!(
            (response.status, &*response.headers["x-function-failed"]),
            (500, "true")
        );
        for expected in ["there is no room", "/tmp", "key-value store"] {
            assert!(response.text().contains(expected), "{}", response.text());
        }
        assert!(response.headers["x-function-error-i18n"].contains(r#""reason":{"id":"files.mock"}"#));
        assert!(!function.running.post("", b"fail").text().contains("no room"));
        fs::remove_file(refusal).unwrap();
        assert_eq!(function.running.post("", b"Ben").text(), "Ben\n");
    }
}

#[test]
fn files_of_a_failed_call_are_sent_as_such() {
    for function in books() {
        assert_eq!(function.running.post("", b"fail").status, 500);
        assert_eq!(saves(&function), "/system/files?failed\n");
    }
}

#[test]
fn files_of_a_call_that_times_out_are_dropped() {
    for (runtime, file, code) in [
        ("python", "handler.py", "open('a', 'w')\nwhile True: pass"),
        (
            "javascript",
            "handler.js",
            "require('fs').writeFileSync('a', ''); for (;;);",
        ),
        ("shell", "handler.sh", "echo > a; sleep 600"),
    ] {
        let function = UserFunction::start(runtime, "1s", &[(file, code)]);
        assert_eq!(function.running.get("").status, 504);
        assert_eq!(saves(&function), "");
    }
}

#[test]
fn script_whose_files_end_up_unchanged_saves_nothing() {
    let code = "
import os, sqlite3
open('scratch', 'w').write(os.urandom(8).hex())
os.remove('scratch')
open('chart', 'w').write('always the same')
database = sqlite3.connect('club.db')
if input() == 'create':
    database.executescript('pragma journal_mode = wal; create table members(name)')
    database.close()
else:
    print(database.execute('select count(*) from members').fetchone()[0])
";
    let function = UserFunction::start(
        "python",
        "60s",
        &[("handler.py", code), ("large", &"x".repeat(100_000))],
    );
    assert_eq!(function.running.post("", b"create").status, 200);
    for _ in 0..2 {
        assert_eq!(function.running.post("", b"read").text(), "0\n");
    }
    assert_eq!(saves(&function).lines().count(), 1);
}

#[test]
fn files_that_a_script_leaves_open_are_stored_whole() {
    let code = "
import gzip, shelve, zipfile
mode = input()
log, archive, shelf = gzip.open('log.gz', mode + 't'), zipfile.ZipFile('a.zip', mode), shelve.open('shelf', writeback=True)
if mode == 'w':
    log.write('one')
    archive.writestr('name', 'two')
    shelf.setdefault('list', []).append('three')
else:
    print(log.read(), archive.read('name').decode(), *shelf['list'])
";
    let function = UserFunction::python(code);
    assert_eq!(function.running.post("", b"w").status, 200);
    assert_eq!(function.running.post("", b"r").text(), "one two three\n");
}

#[test]
fn own_writes_keep_tmp_whichever_code_serves() {
    const CODE: &str = "printf x >> $TMPDIR/cache; printf y >> book; cat $TMPDIR/cache book";
    for (current, saved) in [("1", CODE), ("2\nfallback 1", CODE), ("2\nrejected 1", "if")] {
        let tmp = TempDir::new().unwrap();
        let path = tmp.path().to_str().unwrap();
        let variables = [("TMPDIR", path), ("bramble_private_tmp", path)];
        let function = UserFunction::start_with("shell", "60s", &variables, &[("handler.sh", CODE)]);
        if current != "1" {
            write_folder(&function.folder, "2", &[("handler.sh", saved)]);
            point(&function.folder, current);
        }
        // With the header, the first call waits for the trial to end.
        let version = [(
            "X-Function-Version",
            if saved == CODE { &current[..1] } else { "1" },
        )];
        for expected in ["xy", "xxyy", "xxxyyy"] {
            assert_eq!(
                function.running.request("GET", "/", &version, b"").text(),
                expected,
                "{current}"
            );
        }
        function.save(9, &[("handler.sh", &format!("{CODE} # new"))]);
        assert_eq!(function.running.get("").text(), "xy", "{current}");
    }
}
