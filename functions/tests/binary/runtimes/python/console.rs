//! Tests text input and output, files and errors in the live console, starting the Python runtime the way the watchdog
//! does.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;
use tempfile::TempDir;

use super::{KIT, functions};

/// A running console program. Its temporary folder holds the source code in `code`, and stdout and stderr together in
/// `output`.
pub(super) struct Console {
    child: Child,
    listener: UnixListener,
    events: Option<BufReader<UnixStream>>,
    folder: TempDir,
}

impl Console {
    pub(super) fn new(code: &str) -> Self {
        Self::with_files(functions(), &[("handler.py", code)])
    }

    pub(super) fn with_files(mut command: Command, files: &[(&str, &str)]) -> Self {
        let folder = TempDir::new().unwrap();
        let [code, socket, output] = ["code", "socket", "output"].map(|name| folder.path().join(name));
        fs::create_dir(&code).unwrap();
        for (name, text) in files {
            fs::write(code.join(name), text).unwrap();
        }
        let listener = UnixListener::bind(&socket).unwrap();
        listener.set_nonblocking(true).unwrap();
        let output = File::create(output).unwrap();
        let child = command
            .args(["runtime", "python"])
            .arg(code)
            .env("TMPDIR", folder.path())
            .env("BRAMBLE_CONSOLE", socket)
            .envs([KIT])
            .stdin(Stdio::piped())
            .stdout(output.try_clone().unwrap())
            .stderr(output)
            .process_group(0)
            .spawn()
            .unwrap();
        Self {
            child,
            listener,
            events: None,
            folder,
        }
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.folder.path().join(name)).unwrap()
    }

    pub(super) fn wait_for_output(&self, text: &str) {
        wait::until(&format!("the output {text:?}"), || {
            let output = self.read("output");
            output.contains(text).then_some(()).ok_or(output)
        });
    }

    pub(super) fn enter(&mut self, line: &str) {
        writeln!(self.child.stdin.as_mut().unwrap(), "{line}").unwrap();
    }

    fn events(&mut self) -> &mut BufReader<UnixStream> {
        self.events.get_or_insert_with(|| {
            let (stream, _) = wait::until("the program to connect", || self.listener.accept());
            stream.set_read_timeout(Some(wait::LIMIT)).unwrap();
            BufReader::new(stream)
        })
    }

    pub(super) fn next_event(&mut self) -> Value {
        let mut line = String::new();
        _ = self.events().read_line(&mut line);
        assert!(line.len() < 200 << 10);
        serde_json::from_str(&line).unwrap_or_else(|_| panic!("no event; output: {}", self.read("output")))
    }

    pub(super) fn send(&mut self, event: &Value) {
        let line = format!("{event}\n");
        self.events().get_mut().write_all(line.as_bytes()).unwrap();
    }

    pub(super) fn interrupt(&self) {
        kill_process_group(Pid::from_child(&self.child), Signal::INT).unwrap();
    }

    /// Sends the signal with which the watchdog announces a kill.
    fn warn(&self) {
        kill_process_group(Pid::from_child(&self.child), Signal::URG).unwrap();
    }

    /// Closes stdin, checks the exit code and returns the output.
    pub(super) fn expect_exit(&mut self, code: i32) -> String {
        self.child.stdin = None;
        let status = wait::until("the program to exit", || self.child.try_wait().unwrap());
        let output = self.read("output");
        assert_eq!(status.code(), Some(code), "{output}");
        output
    }
}

impl Drop for Console {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

#[test]
fn program_reads_input_saves_a_file_and_sets_the_exit_code() {
    let code = "
import sys
print(__name__, sys.argv[1:], end=' ')
name = sys.stdin.readline().strip()
scores = open('function/scores.txt', 'a')
scores.write(name + input('Score? '))
exit(3)
";
    let mut command = functions();
    command.env("BRAMBLE_CONSOLE_ARGS", r#"["a b","ü"]"#);
    let mut console = Console::with_files(command, &[("handler.py", code), ("scores.txt", "Bo1 ")]);
    console.wait_for_output("__main__ ['a b', 'ü'] ");
    console.enter("Ada");
    console.wait_for_output("Score? ");
    console.enter("7");
    console.expect_exit(3);
    assert_eq!(console.read("code/scores.txt"), "Bo1 Ada7");
}

#[test]
fn program_finds_its_folder_and_is_told_to_save_files_there() {
    let code = "
import errno, os, sys, tempfile
print(open(os.path.join(sys.path[0], 'random.py')).read())
exec('raise error', {'error': OSError(errno.EROFS, 'read-only', '/home/app/scores.txt')})
";
    // `tempfile` must still get the standard `random`.
    let files = [("handler.py", code), ("random.py", "not Python at all")];
    let mut console = Console::with_files(functions(), &files);
    let failure = console.next_event().to_string();
    assert!(failure.contains("file name such as `scores.txt`"), "{failure}");
    assert!(console.expect_exit(1).starts_with("not Python at all\n"));

    let failure = Console::new("open('/home/nobody/log.txt', 'w')").next_event();
    assert!(failure.to_string().contains("such as `log.txt`"), "{failure}");
}

#[test]
fn terminal_supports_hidden_password_input_and_clearing() {
    let code = "
import getpass, os, subprocess
length = len(getpass.getpass())
print(length, os.system('clear'), os.system('cls'), subprocess.call(['clear']))
help(str)
print('Bye')
";
    let (runtime, mut terminal) = (functions(), Command::new("python3"));
    terminal
        .args(["-c", "import pty, sys; pty.spawn(sys.argv[1:])"])
        .arg(runtime.get_program())
        .args(runtime.get_args());
    let mut console = Console::with_files(terminal, &[("handler.py", code)]);
    console.wait_for_output("Password: ");
    console.enter("secret");
    console.wait_for_output(&format!(
        "Password: \r\n{}6 0 0 0\r\nHelp on class str",
        "\x1b[H\x1b[2J".repeat(3)
    ));
    console.wait_for_output("Bye");
}

#[test]
fn exception_produces_a_short_traceback_and_an_explanation() {
    for (code, id, exception) in [
        ("import json\njson.loads('')", "empty-json", "JSONDecodeError"),
        ("\nif True", "missing-colon", "SyntaxError"),
        ("\ninput()", "input-ended", "EOFError"),
        (
            "import turtle\nturtle.color('rot')",
            "turtle-colour-name",
            "`rot`",
        ),
    ] {
        let mut console = Console::new(code);
        let output = console.expect_exit(1);
        assert!(
            output.contains("File \"handler.py\", line 2") && output.contains(exception),
            "{output}"
        );
        assert_eq!(output.matches("File ").count(), 1, "{output}");
        let failure =
            std::iter::repeat_with(|| console.next_event()).find(|event| event["type"] == "failure");
        let headers = &failure.unwrap()["headers"];
        assert_eq!(headers["x-function-error"], "handler.py:2");
        assert!(
            headers["x-function-error-i18n"].as_str().unwrap().contains(id),
            "{headers}"
        );
    }
}

#[test]
fn interrupted_program_flushes_files_and_prints_no_traceback() {
    let mut console =
        Console::new("log = open('log', 'w')\nlog.write('kept')\nprint('on')\nwhile True:\n  pass");
    console.wait_for_output("on\n");
    console.interrupt();
    assert_eq!(console.expect_exit(130), "on\n");
    assert_eq!(console.read("code/log"), "kept");
}

#[test]
fn program_that_ignores_stop_flushes_its_files_at_the_last_warning() {
    let code = "
log = open('log', 'w')
for _ in range(1200): log.write('123456789 ')
while True:
    try:
        print('on')
        while True: pass
    except: pass
";
    let mut console = Console::new(code);
    console.wait_for_output("on\n");
    console.interrupt();
    console.wait_for_output("on\non\n");
    console.warn();
    let status = wait::until("the program to exit", || console.child.try_wait().unwrap());
    assert_eq!(status.signal(), Some(9));
    assert_eq!(console.read("code/log").len(), 12_000);
}

#[test]
fn files_are_flushed_before_the_last_picture_which_can_be_abandoned() {
    // Nothing reads the picture, so sending it never finishes.
    let code = "
import turtle
turtle.tracer(0)
turtle.penup()
for n in range(12000):
    turtle.goto(n % 100, n // 100)
    turtle.dot()
turtle.update()
log = open('log', 'w')
log.write('kept')
print('on')
while True: pass
";
    let mut console = Console::new(code);
    console.wait_for_output("on\n");
    console.interrupt();
    wait::until("the file to be flushed", || {
        (console.read("code/log") == "kept").then_some(())
    });
    wait::until("the program to exit", || {
        console.warn();
        console.child.try_wait().unwrap()
    });
    assert_eq!(console.expect_exit(130), "on\n");
}

#[test]
fn hint_is_printed_if_a_program_never_calls_its_functions() {
    let output = |code| Console::new(code).expect_exit(0);
    assert!(output("def handle(req):\n  return 1").contains("send the function a request"));
    assert!(output("def main():\n  print(1)").contains("`main` is defined but never called"));
    assert_eq!(output("def handle(req):\n  print(req)\nhandle(1)"), "1\n");
}
