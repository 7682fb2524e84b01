//! Tests that scripts can write files and start processes, and that both are cleaned up after each call.

use std::fs;

use super::{KIT, Runtime, STOP};

fn start(code: &str) -> Runtime {
    let code = format!(
        "import os, shutil, subprocess, sys\nfrom pathlib import Path\nhere = Path(__file__).resolve().parent\n{code}"
    );
    let large = "x".repeat(100_000);
    Runtime::with_files(
        &[
            ("handler.py", &code),
            ("a", "old"),
            ("large", &large),
            ("data/b", "deep"),
        ],
        &[KIT],
    )
}

fn count_entries(function: &Runtime, folder: &str) -> usize {
    fs::read_dir(function.folder.path().join(folder)).map_or(0, Iterator::count)
}

#[test]
fn each_call_writes_to_its_own_copy_of_the_files() {
    for (code, expected) in [
        (
            "open('a', mode='a').write('!')\nprint((here / 'a').read_text())",
            "old!",
        ),
        (
            "open(here / 'large', 'a').write('!')\nprint(os.path.getsize('large'))",
            "100001",
        ),
        (
            "open('function/a', 'a').write('!')\nopen('new', 'x')\nprint(open('a').read())",
            "old!",
        ),
        (
            "os.mkdir('new')\n(here / 'new/c').touch()\nprint(os.listdir('new'), Path.cwd() == here)",
            "['c'] True",
        ),
        (
            "os.chdir('data')\nos.rename('b', '../c')\nprint(os.listdir(), open(here / 'c').read())",
            "[] deep",
        ),
        (
            "shutil.rmtree('data')\nos.remove(b'a')\nprint(sorted(os.listdir(here)))",
            "['handler.py', 'large']",
        ),
        (
            "shutil.copytree(here / 'data', here / 'new')\nprint(open('new/b').read())",
            "deep",
        ),
        (
            "import sqlite3\nsqlite3.connect(here / 'db').execute('create table t(x)')\nprint(Path('db').exists())",
            "True",
        ),
        (
            "import shelve\nwith shelve.open('db') as db:\n  print(len(db))\n  db['a'] = 1",
            "0",
        ),
        (
            "import logging\nlogging.basicConfig(filename='a')\nlogging.error(1)\nprint(open('a').read(8))",
            "oldERROR",
        ),
        (
            "from PIL import Image\nImage.new('L', (2, 3)).save('a.png')\nprint(Image.open('a.png').size)",
            "(2, 3)",
        ),
        (
            "os.system('echo >> large')\nprint(os.path.getsize('large'))",
            "100001",
        ),
        (
            "subprocess.run(f'echo 1 >> a; echo 2 >> {here}/a', shell=True, cwd=here)\nprint(*open('a').read().split())",
            "old1 2",
        ),
        (
            "if not os.fork():\n  open('a', 'a').write('!')\n  exit()\nos.wait()\nprint(open('a').read())",
            "old!",
        ),
        ("os.symlink(here, 'link')\nprint(os.path.islink('link'))", "True"),
        (
            "open('new', 'x')\nprint(Path('large').resolve() in map(Path, os.scandir(here)), os.path.islink('large'))",
            "True False",
        ),
    ] {
        let mut function = start(code);
        for _ in 0..2 {
            assert_eq!(function.post("").body.trim_end(), expected, "{code}");
            let counts =
                [".bramble/calls", "code", "code/data"].map(|folder| count_entries(&function, folder));
            assert_eq!(counts, [0, 4, 1], "{code}");
        }
        assert_eq!(function.handed_over, 2, "{code}");
    }
}

#[test]
fn read_only_call_copies_no_files() {
    let mut function = start(
        "import sqlite3\nsqlite3.connect(':memory:')\nsqlite3.connect('file:a?mode=ro', uri=True)\n\
         open(os.environ['TMPDIR'] + '/note', 'w')\nsubprocess.run(['cat', 'a'])\nprint((here / 'data/b').read_text())",
    );
    assert_eq!(function.post("").body, "olddeep\n");
    assert!(!function.folder.path().join(".bramble").exists());
}

#[test]
fn killing_a_call_removes_its_private_workspace() {
    let mut function = start(
        "open('new', 'x')\nif input() == 'kill':\n  os.kill(os.getpid(), 9)\nprint('written', file=sys.stderr)\n\
         import signal\nsignal.pause()",
    );
    // Simulate a leftover workspace, using a pid that is too large to belong to any process.
    fs::create_dir_all(function.folder.path().join(".bramble/calls/99999999-1/files")).unwrap();
    let waiting = function.start_call("/", &[], "wait");
    wait::until("the file to be written", || function.log().contains("written"));
    assert!(function.post("kill").body.contains("signal 9"));
    assert_eq!(count_entries(&function, ".bramble/calls"), 1);
    function.send(STOP, waiting, "", "3s");
    let body = function.receive().body;
    assert!(
        body.contains("`bramble run`") && body.contains("`exec_timeout`"),
        "{body}"
    );
    assert_eq!(count_entries(&function, ".bramble/calls"), 0);
    assert_eq!(function.handed_over, 0, "the files may be incomplete");
}

fn is_running(pid: &str) -> bool {
    let pid: u32 = pid.trim().parse().expect(pid);
    fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|status| !status.contains(") Z "))
}

#[test]
fn child_processes_are_killed_when_the_call_ends() {
    for code in [
        "print(subprocess.Popen(['sleep', '600'], start_new_session=True, env={}).pid)",
        "os.system('sleep 600 & echo $!')",
        "import time\nprint(os.fork() or time.sleep(600), flush=True)\nos._exit(0)",
    ] {
        let mut function = start(code);
        let pid = function.post("").body;
        wait::until(code, || !is_running(&pid));
    }
}

#[test]
fn finished_call_does_not_kill_processes_of_other_calls() {
    let mut function = start(
        "child = subprocess.Popen(['sleep', '600'])\nif input() == 'wait':\n  print(child.pid, file=sys.stderr)\n  child.wait()",
    );
    function.start_call("/", &[], "wait");
    wait::until("the process to start", || function.log().ends_with('\n'));
    for call in [2, 3] {
        assert_eq!(function.post("end").call, call);
    }
    assert!(is_running(&function.log()));
}
