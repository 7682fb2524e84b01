//! Tests JavaScript and shell scripts interactively, starting them the way the watchdog does for the live console.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::net::UnixListener;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;
use tempfile::TempDir;

use crate::programs::Programs;

struct Run {
    child: Child,
    folder: TempDir,
    events: UnixListener,
    _programs: Programs,
}

impl Run {
    fn start(language: &str, code: &str) -> Self {
        Self::start_with(language, code, Programs::functions)
    }

    fn on_terminal(language: &str, code: &str) -> Self {
        Self::start_with(language, code, |programs| {
            let (inner, mut command) = (programs.functions(), Command::new("python3"));
            command.args(["-c", "import pty, sys; sys.exit(pty.spawn(sys.argv[1:]) >> 8)"]);
            command.arg(inner.get_program()).args(inner.get_args());
            command
        })
    }

    fn start_with(language: &str, code: &str, command: impl Fn(&Programs) -> Command) -> Self {
        let (folder, programs) = (TempDir::new().unwrap(), Programs::find());
        let path = |name| folder.path().join(name);
        fs::write(
            path(if language == "shell" {
                "handler.sh"
            } else {
                "handler.js"
            }),
            code,
        )
        .unwrap();
        let events = UnixListener::bind(path("events")).unwrap();
        events.set_nonblocking(true).unwrap();
        let output = File::create(path("output")).unwrap();
        let child = command(&programs)
            .args(["runtime", language])
            .arg(folder.path())
            .env("BRAMBLE_CONSOLE", path("events"))
            .env("BRAMBLE_CONSOLE_ARGS", r#"["a b", "-c"]"#)
            .stdin(Stdio::piped())
            .stderr(output.try_clone().unwrap())
            .stdout(output)
            .process_group(0)
            .spawn()
            .unwrap();
        Self {
            child,
            folder,
            events,
            _programs: programs,
        }
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.folder.path().join(name)).unwrap()
    }

    /// Waits for `prompt`, and then types `input`.
    fn reply(&mut self, prompt: &str, input: &str) {
        wait::until(&format!("the question `{prompt}`"), || {
            let output = self.read("output");
            if output.ends_with(prompt) {
                Ok(())
            } else {
                Err(output)
            }
        });
        self.child
            .stdin
            .as_ref()
            .unwrap()
            .write_all(input.as_bytes())
            .unwrap();
    }

    /// Waits for the program to exit, without closing its stdin. Returns the exit code and the output.
    fn finish(&mut self) -> (i32, String) {
        let status = wait::until("the run to end", || {
            self.child.try_wait().unwrap().ok_or("running")
        });
        (status.code().unwrap(), self.read("output"))
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

#[test]
fn program_exits_after_its_prompts_even_if_stdin_stays_open() {
    let lines = "const lines = require('readline').createInterface(process.stdin, process.stdout);";
    for (language, code) in [
        ("javascript", "console.log(prompt('A? ') + input('B? '))"),
        (
            "javascript",
            &format!("{lines} lines.question('A? ', (a) => lines.question('B? ', (b) => alert(a + b)))"),
        ),
        (
            "javascript",
            &format!("{lines} alert(await lines.question('A? ') + prompt('B? ')); lines.close()"),
        ),
        (
            "javascript",
            &format!(
                "{lines} lines.on('line', (a) => {{ alert(a + prompt('B? ')); lines.close() }}); setTimeout(() => process.stdout.write('A? '), 20)"
            ),
        ),
        (
            "javascript",
            "const a = prompt('A? '); process.stdout.write('B? '); process.stdin.on('data', (b) => { process.stdout.write(a + b); process.stdin.pause() })",
        ),
        ("shell", "printf 'A? '; read a\r\nprintf 'B? '; read b; echo $a$b"),
    ] {
        let mut run = Run::start(language, code);
        run.reply("A? ", "ü\n");
        run.reply("B? ", "2\n");
        assert_eq!(run.finish(), (0, "A? B? ü2\n".to_owned()), "{code}");
    }
}

#[test]
fn automatic_check_of_a_javascript_solution_hides_prompts() {
    let code = "const { kv } = require('bramble');
        await kv.set('a b', prompt('A? '));
        alert(await require('readline').createInterface(process.stdin, process.stdout).question('B? '));
        alert([await kv.get('a b'), await kv.add('n', 2), await kv.keys('a'), await kv.get('c', 0)]);
        input('C? ')";
    let mut run = Run::start_with("javascript", code, |programs| {
        let mut command = programs.functions();
        command.env("BRAMBLE_CONSOLE_CHECK", "unused");
        command
    });
    run.child.stdin.take().unwrap().write_all(b"x\ny\n").unwrap();
    let (code, output) = run.finish();
    assert_eq!((code, output.as_str()), (0, "y\nx,2,a b,0\n"));
}

#[test]
fn javascript_reads_piped_input_to_its_end() {
    for code in [
        "for (let line; (line = prompt()) !== null; ) alert(line)",
        "alert(input()); alert(require('fs').readFileSync(0, 'utf8'))",
        "for await (const line of require('readline').createInterface(process.stdin)) alert(line)",
        "let all = ''; for await (const chunk of process.stdin) all += chunk; alert(all)",
        "let all = ''; process.stdin.setEncoding('utf8').on('data', (text) => all += text).on('end', () => alert(all))",
    ] {
        let mut run = Run::start("javascript", code);
        run.child.stdin.take().unwrap().write_all(b"1\n2").unwrap();
        assert_eq!(run.finish(), (0, "1\n2\n".to_owned()), "{code}");
    }
}

#[test]
fn programs_can_use_arguments_files_and_exit_codes() {
    let save = "require('fs').writeFileSync('saved', process.argv.slice(2).join());";
    for (language, code) in [
        (
            "javascript",
            &*format!("{save} setInterval(() => process.exit(3), 1)"),
        ),
        (
            "javascript",
            &format!("process.on('exit', () => {{ {save} }}); process.exitCode = 3"),
        ),
        ("shell", "printf %s \"$1,$2\" > saved; exit 3"),
    ] {
        let mut run = Run::start(language, code);
        assert_eq!(run.finish(), (3, String::new()), "{code}");
        assert_eq!(run.read("saved"), "a b,-c");
        assert!(run.events.accept().is_err(), "an exit code is not a failure");
    }
}

#[test]
fn programs_can_clear_a_terminal() {
    for (language, code) in [
        (
            "javascript",
            "const name = prompt('Name? '); console.clear(); alert(name)",
        ),
        ("shell", "read -p 'Name? ' name; clear; echo $name"),
    ] {
        let mut run = Run::on_terminal(language, code);
        run.reply("Name? ", "Ada\n");
        assert_eq!(run.finish(), (0, "Name? Ada\r\n\x1b[H\x1b[2JAda\r\n".to_owned()));
    }
}

#[test]
fn javascript_reads_single_keys_in_raw_mode() {
    let code = "require('readline').emitKeypressEvents(process.stdin.setRawMode(true));
        process.stdin.on('keypress', (_, key) => (key.name === 'q' ? process.stdin.pause() : alert(key.name)));
        alert(typeof process.stdout.columns)";
    let mut run = Run::on_terminal("javascript", code);
    run.reply("number\r\n", "\x1b[A");
    run.reply("up\r\n", "\rq");
    assert_eq!(run.finish(), (0, "number\r\nup\r\nreturn\r\n".to_owned()));
}

#[test]
fn programs_can_catch_an_interrupt() {
    for (language, code) in [
        (
            "javascript",
            "process.on('SIGINT', () => process.exit(7)); setInterval(() => {}, 1e6); alert('ready')",
        ),
        (
            "shell",
            "trap 'exit 7' INT; echo ready; while :; do sleep 1; done",
        ),
    ] {
        let mut run = Run::start(language, code);
        run.reply("ready\n", "");
        kill_process_group(Pid::from_child(&run.child), Signal::INT).unwrap();
        assert_eq!(run.finish().0, 7, "{code}");
    }
}

#[test]
fn program_error_is_printed_and_sent_as_a_failure_event() {
    for (language, code, exit_code, explanation) in [
        (
            "javascript",
            "const name = 1;\nalert(nmae)",
            1,
            "Did you mean `name`?",
        ),
        ("javascript", "\nsetTimeout(async () => null.x)", 1, "is null"),
        ("javascript", "await 0;\nnull.x", 1, "is null"),
        ("javascript", "\nalert('a)", 1, "closing quote"),
        ("shell", "\nshout hi\n", 127, "shout: command not found"),
        ("shell", "\npets=(cat dog)", 2, "Bash syntax"),
    ] {
        let mut run = Run::start(language, code);
        let (actual, output) = run.finish();
        assert!(
            actual == exit_code && output.contains("handler.") && !output.contains("<bramble>"),
            "{actual}: {output}"
        );
        let event: Value = serde_json::from_reader(run.events.accept().unwrap().0).unwrap();
        assert_eq!(event["type"], "failure");
        assert!(
            event["headers"]["x-function-error"]
                .as_str()
                .unwrap()
                .ends_with(":2"),
            "{event}"
        );
        assert!(event["body"].as_str().unwrap().contains(explanation), "{event}");
    }
}

#[test]
fn console_shows_a_notice_instead_of_calling_a_handler() {
    let (code, output) = Run::start("javascript", "module.exports = () => process.exit(1)").finish();
    assert!(code == 0 && output.contains("defines a handler"), "{output}");
}

#[test]
fn javascript_input_loop_that_does_not_stop_fails_a_check() {
    for (code, passes) in [("for (;;) input()", false), ("input();\ninput()", true)] {
        let mut run = Run::start_with("javascript", code, |programs| {
            let mut command = programs.functions();
            command.env("BRAMBLE_CONSOLE_CHECK", "unused");
            command
        });
        run.child.stdin.take().unwrap().write_all(b"x\n").unwrap();
        assert_eq!(run.finish().0 == 0, passes, "{code}");
    }
}
