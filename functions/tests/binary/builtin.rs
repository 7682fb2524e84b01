//! Tests the real binary's built-in functions, and the catalogue that images are built from.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::process::{Child, Stdio};
use std::sync::atomic::{AtomicU16, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal};

use crate::support::{functions, run};

#[test]
fn list_command_json_output_matches_snapshot() {
    let output = run(functions().args(["list", "--json"]), b"");

    let actual = String::from_utf8(output.stdout).unwrap();
    let expected = include_str!("../list.json");
    let mismatch = actual
        .lines()
        .zip(expected.lines())
        .find(|(actual, expected)| actual != expected);
    assert_eq!(mismatch, None, "first differing line (actual, expected)");
    assert_eq!(actual.len(), expected.len());
}

#[test]
fn list_command_prints_functions_and_tools() {
    let output = run(functions().arg("list"), b"");

    let text = String::from_utf8(output.stdout).unwrap();
    for name in [
        "env",
        "shasum",
        "sleep",
        "nodeinfo",
        "sh",
        "echo",
        "tr",
        "sha512sum",
    ] {
        assert!(
            text.lines()
                .any(|line| line.split_whitespace().next() == Some(name)),
            "{name}"
        );
    }
}

#[test]
fn help_shows_a_usage_example() {
    let output = run(functions().arg("--help"), b"");

    assert!(output.status.success());
    assert!(
        String::from_utf8(output.stdout)
            .unwrap()
            .contains("echo Hello | functions run cows")
    );
}

#[test]
fn function_runs_in_a_shell_pipeline() {
    let output = run(
        functions()
            .args(["run", "left-pad"])
            .env("Http_Query", "width=4&with=."),
        b"7\n",
    );
    assert_eq!(output.stdout, b"...7\n");

    let output = run(functions().args(["run", "temperature"]), b"warm");
    assert_eq!(output.status.code(), Some(2));
    assert_eq!(
        String::from_utf8(output.stderr).unwrap(),
        "functions: `warm` is not a valid temperature; use a value such as 20 C, 68 F or 293.15 K.\n"
    );
}

#[test]
fn sleep_waits_and_reports_the_duration() {
    let started = Instant::now();
    let output = run(
        functions().args(["run", "sleep"]).env("Http_X_Sleep", "150ms"),
        b"",
    );

    assert_eq!(output.stdout, b"Slept for: 0.150000s");
    assert!(started.elapsed() >= Duration::from_millis(150));
    let output = run(functions().args(["run", "sleep"]).env("sleep_duration", "0"), b"");
    assert_eq!(output.stdout, b"Slept for: 0.000000s");
}

#[test]
fn sleep_rejects_an_invalid_duration() {
    let output = run(
        functions().args(["run", "sleep"]).env("Http_X_Sleep", "soon"),
        b"",
    );

    assert_eq!(output.status.code(), Some(2));
    assert!(
        String::from_utf8(output.stderr)
            .unwrap()
            .contains("X-Sleep is `soon`")
    );
}

#[test]
fn sleep_under_watchdog_reports_invalid_duration_on_stdout() {
    let output = run(
        functions()
            .args(["run", "sleep"])
            .env("Http_Method", "GET")
            .env("Http_X_Sleep", "soon"),
        b"",
    );

    assert_eq!(
        output.status.code(),
        Some(0),
        "otherwise the caller would see `exit status 2`"
    );
    assert_eq!(
        String::from_utf8(output.stdout).unwrap(),
        "Did not sleep: X-Sleep is `soon`, which is not a duration such as 2s, 1m30s or 250ms.\n"
    );
}

#[test]
fn nodeinfo_returns_text_or_json() {
    let text = String::from_utf8(run(functions().args(["run", "nodeinfo"]), b"").stdout).unwrap();
    for part in [
        "Hostname: ",
        "\n\nArch: ",
        "\nCPUs: ",
        "\nTotal mem: ",
        "MB\nPlatform: linux\nUptime: ",
    ] {
        assert!(text.contains(part), "{part:?} is missing in {text}");
    }

    let json = run(
        functions()
            .args(["run", "nodeinfo"])
            .env("Http_Accept", "application/json"),
        b"",
    )
    .stdout;
    let info: serde_json::Value = serde_json::from_slice(&json).unwrap();
    assert!(info["total_memory_bytes"].as_u64().unwrap() > 1_000_000);
    assert!(info["cpus"].as_u64().unwrap() > 0);
}

/// A running echo server.
struct Echo {
    child: Child,
    address: SocketAddr,
}

/// Returns an unused loopback address. Each test process gets its own IP address, and each server gets its own port.
fn unique_address() -> SocketAddr {
    static PORT: AtomicU16 = AtomicU16::new(8080);
    let host = u32::from(Ipv4Addr::new(127, 0, 0, 0)) | std::process::id() & 0xff_ffff;
    (Ipv4Addr::from(host), PORT.fetch_add(1, Relaxed)).into()
}

impl Echo {
    fn start(variables: &[(&str, &str)]) -> Self {
        let address = unique_address();
        let mut command = functions();
        command
            .args(["serve", "echo"])
            .env("bramble_listen_address", address.ip().to_string())
            .env("port", address.port().to_string())
            .envs(variables.iter().copied());
        let echo = Self {
            child: command.stdin(Stdio::piped()).spawn().unwrap(),
            address,
        };
        wait::until("echo to listen", || TcpStream::connect(address));
        echo
    }

    fn exchange(&self, request: &[u8]) -> Vec<u8> {
        let mut stream = TcpStream::connect(self.address).unwrap();
        let (mut sender, request) = (stream.try_clone().unwrap(), request.to_vec());
        thread::spawn(move || _ = sender.write_all(&request));
        let mut response = Vec::new();
        stream.read_to_end(&mut response).unwrap();
        response
    }

    fn wait_for_exit(&mut self) -> Option<i32> {
        wait::until("echo to exit", || self.child.try_wait().unwrap()).code()
    }
}

impl Drop for Echo {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

#[test]
fn echo_returns_the_request_body_and_content_type() {
    let echo = Echo::start(&[]);
    let body = vec![7; 5 * 1024 * 1024];
    let head = format!(
        "POST /any HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Type: a/b\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );

    let response = echo.exchange(&[head.as_bytes(), &body].concat());

    let end = response
        .windows(4)
        .position(|window| window == b"\r\n\r\n")
        .unwrap()
        + 4;
    let head = String::from_utf8(response[..end].to_vec())
        .unwrap()
        .to_lowercase();
    assert!(
        head.starts_with("http/1.1 200 ok") && head.contains("content-type: a/b\r\n"),
        "{head}"
    );
    assert!(response[end..] == body);
}

#[test]
fn echo_health_check_returns_200() {
    let echo = Echo::start(&[]);

    let response = echo.exchange(b"GET /_/health HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");

    let response = String::from_utf8(response).unwrap();
    assert!(
        response.starts_with("HTTP/1.1 200 OK") && response.ends_with("\r\n\r\nOK"),
        "{response}"
    );
}

#[test]
fn echo_exits_on_sigterm_despite_an_idle_connection() {
    let mut echo = Echo::start(&[]);
    let _idle = TcpStream::connect(echo.address).unwrap();

    rustix::process::kill_process(Pid::from_child(&echo.child), Signal::TERM).unwrap();

    assert_eq!(echo.wait_for_exit(), Some(0));
}

#[test]
fn echo_exits_on_closed_stdin_only_if_configured() {
    let mut with_option = Echo::start(&[("bramble_exit_with_stdin", "true")]);
    let mut without_option = Echo::start(&[]);

    drop(with_option.child.stdin.take());
    drop(without_option.child.stdin.take());

    assert_eq!(with_option.wait_for_exit(), Some(0));
    let mut stream = TcpStream::connect(without_option.address).unwrap();
    stream.write_all(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n").unwrap();
    stream
        .read_exact(&mut [0])
        .expect("the server should still respond");
    assert!(without_option.child.try_wait().unwrap().is_none());
}
