//! Tests how the watchdog behaves when its log is read late, slowly or not at all.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, ChildStderr, Command, Stdio};
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal};
use tempfile::TempDir;

use crate::support::{Response, TIMEOUT, Watchdog, read_head, send};

/// A watchdog whose log is not drained automatically.
struct UndrainedWatchdog {
    port: u16,
    child: Child,
    log: BufReader<ChildStderr>,
    folder: TempDir,
}

impl UndrainedWatchdog {
    fn start(folder: TempDir, variables: &[(&str, &str)]) -> Self {
        let mut child = Command::new(env!("CARGO_BIN_EXE_fwatchdog"))
            .env_clear()
            .env("PATH", std::env::var("PATH").unwrap())
            .env("TMPDIR", folder.path())
            .envs([("port", "0"), ("bramble_metrics_port", "0")])
            .envs(variables.iter().copied())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut log = BufReader::new(child.stderr.take().unwrap());
        let mut line = String::new();
        while !line.contains("Listening on port: ") {
            line.clear();
            assert_ne!(log.read_line(&mut line).unwrap(), 0, "ended early");
        }
        let port = line.trim().rsplit(' ').next().unwrap().parse().unwrap();
        Self {
            port,
            child,
            log,
            folder,
        }
    }

    /// Starts a watchdog in static mode, where requests do little besides logging, and waits until it is ready.
    fn start_static() -> Self {
        let folder = TempDir::new().unwrap();
        let path = folder.path().to_str().unwrap().to_owned();
        let mut watchdog = Self::start(folder, &[("mode", "static"), ("static_path", &path)]);
        let mut line = String::new();
        watchdog.log.read_line(&mut line).unwrap();
        assert!(line.contains("Writing lock-file"), "{line}");
        wait::until("the lock file to be written", || {
            watchdog.folder.path().join(".lock").exists()
        });
        watchdog
    }

    fn get(&self, target: &str) -> u16 {
        let mut stream = TcpStream::connect(("127.0.0.1", self.port)).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        send(&mut stream, "GET", target, &[], b"");
        Response::read(&mut stream).expect("no response").status
    }

    /// Sends numbered requests, each of which logs a line of about 1 KB.
    fn log_lines(&self, numbers: std::ops::Range<usize>) {
        let padding = "x".repeat(1000);
        let mut stream = TcpStream::connect(("127.0.0.1", self.port)).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        let mut responses = BufReader::new(stream.try_clone().unwrap());
        for number in numbers {
            let head = format!("HEAD /{number}?{padding} HTTP/1.1\r\nHost: x\r\n\r\n");
            stream.write_all(head.as_bytes()).unwrap();
            assert_eq!(read_head(&mut responses).expect("no response").0, 404);
        }
    }

    fn signal(&self, signal: Signal) {
        rustix::process::kill_process(Pid::from_child(&self.child), signal).unwrap();
    }
}

impl Drop for UndrainedWatchdog {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

/// Extracts the request number from a log line.
fn request_number(line: &str) -> Option<usize> {
    line.split("HEAD /").nth(1)?.split('?').next()?.parse().ok()
}

#[test]
fn full_log_drops_and_counts_lines_instead_of_blocking_requests() {
    let mut watchdog = UndrainedWatchdog::start_static();
    watchdog.log_lines(0..800);
    assert_eq!(watchdog.get("/_/health"), 200);

    let mut line = String::new();
    let mut logged = 0;
    let lost = loop {
        line.clear();
        assert_ne!(watchdog.log.read_line(&mut line).unwrap(), 0);
        if let Some((count, _)) = line.split_once(" lines of this log were lost") {
            break count.parse::<usize>().unwrap();
        }
        assert_eq!(
            request_number(&line),
            Some(logged),
            "missing or reordered line: {line}"
        );
        logged += 1;
    };

    assert!(logged > 256 * 1024 / 1200, "{logged}");
    assert_eq!(logged + lost, 800);
    watchdog.log_lines(800..810);
    for expected in 800..810 {
        line.clear();
        watchdog.log.read_line(&mut line).unwrap();
        assert_eq!(request_number(&line), Some(expected), "{line}");
    }
}

#[test]
fn queued_log_lines_are_written_before_exit() {
    let mut watchdog = UndrainedWatchdog::start_static();
    watchdog.log_lines(0..200);
    watchdog.signal(Signal::INT);

    let mut rest = String::new();
    watchdog.log.read_to_string(&mut rest).unwrap();

    let logged: Vec<_> = rest.lines().filter_map(request_number).collect();
    assert_eq!(logged, (0..200).collect::<Vec<_>>());
}

#[test]
fn shutdown_completes_even_if_nothing_reads_the_log() {
    let mut watchdog = UndrainedWatchdog::start_static();
    watchdog.log_lines(0..400);
    watchdog.signal(Signal::INT);

    wait::until("the watchdog to exit", || {
        watchdog.child.try_wait().unwrap().is_some()
    });
}

#[test]
fn function_output_is_not_lost_if_the_log_is_read_late() {
    let folder = TempDir::new().unwrap();
    let fprocess = Watchdog::script(&folder, "seq 100000 >&2");
    let mut watchdog = UndrainedWatchdog::start(folder, &[("fprocess", &fprocess), ("prefix_logs", "true")]);
    let port = watchdog.port;
    let caller = thread::spawn(move || {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        send(&mut stream, "GET", "/", &[], b"");
        Response::read(&mut stream).unwrap().status
    });
    thread::sleep(Duration::from_millis(200));

    let mut line = String::new();
    for expected in 1..=100_000 {
        line.clear();
        // Skip the watchdog's own lines.
        while !line.contains("stderr: ") {
            line.clear();
            assert_ne!(watchdog.log.read_line(&mut line).unwrap(), 0);
        }
        assert!(
            line.ends_with(&format!("stderr: {expected}\n")),
            "{expected}: {line}"
        );
    }
    assert_eq!(caller.join().unwrap(), 200);
}
