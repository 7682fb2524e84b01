//! Tests that overlapping runs, kills and `bramble up` leave every copy of a real SQLite database within reach.

use std::fs;

use serde_json::Value;
use tests::{console::Console, demo::Demo};

use crate::commands::operator::Operator;

/// Runs each line of input as Python. Its bare `except` means that Stop has to kill it.
const MENU: &str = "
import os, sqlite3
def connect(name, mode='delete'):
    global db
    db = sqlite3.connect(name)
    db.execute(f'pragma journal_mode={mode}')
    db.execute('create table if not exists t(x)')
def add(count):
    db.executemany('insert into t values(?)', [('x' * 50,)] * count)
while True:
    try:
        line = input('ready')
    except:
        continue
    exec(line)
    print('finished')
";

struct Club {
    demo: Demo,
    operator: Operator,
}

impl Club {
    /// Runs `code` to its end, and returns what it printed.
    fn run(&self, code: &str) -> String {
        let output = self
            .operator
            .succeeds_with("run club", format!("{code}; raise SystemExit\n"));
        output.trim_start_matches("ready").trim().to_owned()
    }

    /// Runs `code`, and leaves the program waiting.
    fn start(&self, code: &str) -> Console {
        let mut console = Console::start(&self.demo.client(), "openfaas-fn/club");
        console.expect("ready");
        console.type_in(&format!("{code}\n"));
        console.expect("finished\r\nready");
        console
    }

    fn add(&self, name: &str, mode: &str, rows: u32) {
        self.run(&format!(
            "connect('{name}', '{mode}'); add({rows}); db.commit(); db.close()"
        ));
    }

    #[track_caller]
    fn assert_rows(&self, name: &str, rows: u32) {
        let query = "select (select count(*) from t), * from pragma_integrity_check";
        let code =
            format!("db = sqlite3.connect('{name}'); print(*db.execute('{query}').fetchone()); db.close()");
        assert_eq!(self.run(&code), format!("{rows} ok"));
    }

    fn newest_set(&self) -> u64 {
        let list: Value =
            serde_json::from_str(&self.operator.succeeds("earlier-files list club --json")).unwrap();
        list["sets"][0]["id"].as_u64().unwrap()
    }

    fn restore_newest(&self) {
        self.operator
            .succeeds(&format!("earlier-files restore club {}", self.newest_set()));
    }

    #[track_caller]
    fn assert_says(&self, line: &str, code: i32, text: &str) {
        let result = self.operator.run(line);
        assert!(
            result.code == code && (result.out.contains(text) || result.err.contains(text)),
            "{line}: {result:?}"
        );
    }
}

fn database_never_meets_the_journal_of_another_run(club: &Club) {
    for (mode, work, rows) in [("wal", "add(1); db.commit()", 6), ("delete", "add(60000)", 5)] {
        let name = format!("{mode}.db");
        club.add(&name, mode, 5);
        let mut loser = club.start(&format!("connect('{name}', '{mode}'); {work}"));
        club.add(&name, mode, 2000);
        let exit = loser.stop();
        assert!(exit["error"].to_string().contains("earlier files"), "{exit}");
        club.assert_rows(&name, 2005);
        club.assert_says("why club", 0, "earlier files");
        club.assert_says("earlier-files list club", 0, &format!("{name}-"));
        for rows in [rows, 2005] {
            club.restore_newest();
            club.assert_rows(&name, rows);
        }
    }
}

fn entries_that_a_run_moves_stay_in_one_of_the_files(club: &Club) {
    let read = "print([open(name).read() for name in ('todo', 'done')])";
    club.run("open('todo', 'w').write('milk')");
    let mut mover = club.start("open('done', 'a').write(open('todo').read()); open('todo', 'w').close()");
    club.run("open('done', 'w').write('eggs')");
    mover.type_in("raise SystemExit\n");
    mover.finish();
    assert_eq!(club.run(read), "['milk', 'eggs']");
    club.restore_newest();
    assert_eq!(club.run(read), "['', 'milk']");
}

fn up_skips_files_that_only_runs_have_changed(club: &Club) {
    let read = "print(open('notes.txt').read(), open('my notes').read())";
    club.add("c.db", "delete", 3);
    club.run("[open(name, 'a').write('+run') for name in ('notes.txt', 'my notes')]");
    for comment in ["one", "two"] {
        club.operator
            .write_file("club/handler.py", &format!("# {comment}{MENU}"));
        club.assert_says("up club", 0, "runs have changed: c.db, my notes, notes.txt.");
    }
    club.assert_rows("c.db", 3);
    assert_eq!(club.run(read), "seed+run seed+run");

    club.operator.write_file("club/my notes", "new");
    club.assert_says("up club", 0, "bramble earlier-files restore club");
    assert_eq!(club.run(read), "seed+run new");

    club.assert_says("up club --replace-files", 0, "bramble earlier-files restore club");
    assert_eq!(
        club.run("print(os.path.getsize('c.db'), open('notes.txt').read())"),
        "0 seed"
    );
    club.restore_newest();
    club.assert_says("up club", 0, "runs have changed: c.db, notes.txt.");
    club.assert_rows("c.db", 3);
}

fn files_outlive_an_image(club: &Club) {
    club.assert_says("deploy --name club --image bramble/env", 0, "earlier files");
    let download = format!("earlier-files download club {} saved", club.newest_set());
    club.assert_says(&download, 0, "saved/c.db");
    assert_eq!(
        fs::read(club.operator.home.path().join("saved/my notes")).unwrap(),
        b"new"
    );
    club.assert_says(&download, 1, "saved is not empty");
    let restore = format!("earlier-files restore club {}", club.newest_set());
    club.assert_says(&restore, 1, "--with-code");
    club.assert_says(&format!("{restore} --with-code"), 0, "Restored: c.db");
    club.assert_says("up club", 0, "runs have changed: c.db");
    club.assert_rows("c.db", 3);

    let delete = format!("earlier-files delete club {}", club.newest_set());
    club.assert_says(&delete, 1, "--yes");
    club.assert_says(&format!("{delete} --yes"), 0, "Deleted");
    club.assert_says(&delete, 5, "has no set");
}

#[test]
fn replaced_and_refused_files_can_be_restored() {
    let (demo, operator) = (
        Demo::builder().nodes(1).engine("process").start(),
        Operator::new(),
    );
    operator.log_in(&demo);
    fs::create_dir(operator.home.path().join("club")).unwrap();
    // The space makes `my notes` a data file. The others are deployed as source code.
    for (name, text) in [
        ("handler.py", MENU),
        ("c.db", ""),
        ("notes.txt", "seed"),
        ("my notes", "seed"),
    ] {
        operator.write_file(&format!("club/{name}"), text);
    }
    operator.succeeds("up club");
    let club = Club { demo, operator };
    database_never_meets_the_journal_of_another_run(&club);
    entries_that_a_run_moves_stay_in_one_of_the_files(&club);
    up_skips_files_that_only_runs_have_changed(&club);
    files_outlive_an_image(&club);
}
