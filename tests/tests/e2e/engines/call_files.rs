//! Tests that a call either keeps the files that it writes, or fails.

use std::{collections::BTreeSet, thread};

use serde_json::json;
use tests::demo::{Client, Demo, engine};

/// Guest books, which add their input to `book.txt` and print that file.
const BOOKS: [(&str, &str, &str); 3] = [
    (
        "python",
        "handler.py",
        "import sys\nbook = open('book.txt').read()\nif name := sys.stdin.read():\n  book += name + '\\n'\n  \
         open('book.txt', 'w').write(book)\nprint(book, end='')",
    ),
    (
        "javascript",
        "handler.js",
        "const fs = require('fs'), name = prompt();\nif (name) fs.appendFileSync('book.txt', `${name}\\n`);\n\
         process.stdout.write(fs.readFileSync('book.txt'));",
    ),
    (
        "shell",
        "handler.sh",
        "name=$(cat)\n[ -z \"$name\" ] || echo $name >> book.txt\ncat book.txt",
    ),
];

/// Lets `callers` sign a book at once. Returns the names of those who were told that it worked.
fn sign_at_once(visitor: &Client, book: &str, prefix: &str, callers: usize) -> Vec<String> {
    let sign = |number: usize| {
        let name = format!("{prefix}{number}");
        let response = visitor.send("POST", &format!("/function/{book}"), name.clone());
        assert!(
            [200, 500].contains(&response.status.as_u16()),
            "{}",
            response.text()
        );
        (response.status == 200).then_some(name)
    };
    thread::scope(|scope| {
        let callers = Vec::from_iter((0..callers).map(|number| scope.spawn(move || sign(number))));
        callers
            .into_iter()
            .filter_map(|caller| caller.join().unwrap())
            .collect()
    })
}

#[test]
fn guest_book_has_exactly_the_lines_of_its_successful_calls() {
    let demo = Demo::builder().nodes(2).engine(engine()).start();
    let visitor = Client::new(&demo.portal);
    for (runtime, file, code) in BOOKS {
        let source = json!({"runtime": runtime, "files": {file: code, "book.txt": ""}});
        demo.deploy(json!({"service": runtime, "source": source}));
    }
    for (book, ..) in BOOKS {
        demo.wait_for_ready(book, 1);
        let mut signed = Vec::new();
        // A call that the machine delays for seconds loses its turn, so one burst may not be enough.
        let has_taken_turns = (0..5).any(|burst| {
            let before = signed.len();
            signed.extend(sign_at_once(&visitor, book, &format!("burst{burst}-"), 12));
            signed.len() == before + 12
        });
        assert!(has_taken_turns, "{book}: {signed:?}");
        if book == "shell" {
            demo.scale(book, 2);
            demo.wait_for_ready(book, 2);
            signed.extend(sign_at_once(&visitor, book, "apart", 6));
        }
        for round in 0..4 {
            let next = sign_at_once(&visitor, book, &format!("round{round}-"), 1);
            assert_eq!(next.len(), 1, "{book}: a call finds the files of the one before");
            signed.extend(next);
        }
        let text = visitor.get(&format!("/function/{book}")).text();
        assert_eq!(text.lines().count(), signed.len(), "{book}: {text}");
        let lines = BTreeSet::from_iter(text.lines().map(str::to_owned));
        assert_eq!(lines, BTreeSet::from_iter(signed), "{book}");
        let function = format!("/api/v1/functions/openfaas-fn/{book}");
        assert_eq!(
            demo.client().get(&format!("{function}/files/book.txt")).text(),
            text
        );
        let versions = demo.client().get(&format!("{function}/source")).json()["versions"].take();
        assert!(versions.as_array().unwrap().len() <= 2, "{versions}");
    }

    // Only the owner learns why a call's files were refused.
    let source = json!({"runtime": "shell", "files": {"handler.sh": "echo true > tool.sh; echo Saved"}});
    demo.deploy(json!({"service": "tools", "source": source}));
    demo.wait_for_ready("tools", 1);
    let hidden = visitor.get("/function/tools");
    assert!(
        hidden.status == 500 && hidden.text().contains("only its owner"),
        "{}",
        hidden.text()
    );
    let error = demo.client().get("/function/tools").text();
    for expected in ["tool.sh is source code", "/tmp", "key-value store"] {
        assert!(error.contains(expected), "{error}");
    }
}
