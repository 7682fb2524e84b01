//! Tests the real binary's startup, health, readiness and shutdown.

use std::fs;
use std::io::{BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Command, Output, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use tempfile::TempDir;

use crate::support::{self, BLOCKING_SCRIPT, Response, Watchdog, is_running, read_head, send};

/// Runs the binary to completion.
fn run(arguments: &[&str], variables: &[(&str, &str)]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_fwatchdog"));
    command
        .args(arguments)
        .env_clear()
        .envs(variables.iter().copied());
    command.stdin(Stdio::null()).output().unwrap()
}

#[test]
fn health_is_ok_only_while_the_lock_file_exists() {
    let watchdog = Watchdog::start(&[("fprocess", "cat")]);
    let health = watchdog.get("/_/health");
    assert_eq!((health.status, health.text()), (200, "OK"));
    assert_eq!(watchdog.request("POST", "/_/health", &[], b"").status, 405);
    assert_eq!(watchdog.get("/_/ready").status, 200);
    assert_eq!(watchdog.request("POST", "/_/ready", &[], b"").status, 405);

    fs::remove_file(watchdog.lock_file()).unwrap();

    assert_eq!(watchdog.get("/_/health").status, 503);
    assert_eq!(watchdog.get("/_/ready").status, 503);
    assert_eq!(watchdog.post(b"still served").text(), "still served");
}

#[test]
fn readiness_probe_calls_the_function_at_ready_path() {
    let watchdog = Watchdog::start(&[("fprocess", "printenv Http_Path"), ("ready_path", "/am-i")]);

    let ready = watchdog.get("/_/ready");

    assert_eq!((ready.status, ready.text()), (200, "/am-i\n"));
}

#[test]
fn suppress_lock_skips_the_lock_file() {
    let watchdog = Watchdog::start_unready(&[("fprocess", "cat"), ("suppress_lock", "true")]);
    wait::until("the log line", || watchdog.log().contains("suppress_lock"));

    assert!(!watchdog.lock_file().exists());
    assert_eq!(watchdog.get("/_/health").status, 503);
    assert_eq!(watchdog.post(b"served").text(), "served");
}

#[test]
fn run_healthcheck_flag_checks_the_lock_file() {
    let folder = TempDir::new().unwrap();
    let check = || {
        run(
            &["-run-healthcheck"],
            &[("TMPDIR", folder.path().to_str().unwrap())],
        )
        .status
        .success()
    };
    assert!(!check());

    fs::write(folder.path().join(".lock"), "").unwrap();

    assert!(check());
}

#[test]
fn version_flag_prints_the_version() {
    let output = run(&["-version"], &[]);

    assert!(output.status.success());
    assert_eq!(
        String::from_utf8(output.stdout).unwrap().trim(),
        concat!("fwatchdog ", env!("CARGO_PKG_VERSION"))
    );
}

#[test]
fn invalid_settings_are_refused_with_a_message() {
    for (variables, part) in [
        (&[][..], "fprocess"),
        (
            &[("fprocess", "cat"), ("mode", "afterburn")],
            "mode `afterburn` is not supported: OpenFaaS removed it, use http instead",
        ),
        (
            &[("fprocess", "cat"), ("mode", "carrier-pigeon")],
            "mode `carrier-pigeon` is not supported; supported: streaming, serializing, http, source, static",
        ),
        (
            &[("mode", "inproc")],
            "mode `inproc` is not supported: it is for handlers compiled into a watchdog",
        ),
        (
            &[("fprocess", "cat"), ("jwt_auth", "true")],
            "`jwt_auth` is not supported",
        ),
        (
            &[
                ("mode", "static"),
                ("static_path", "/no/such/folder"),
                ("port", "0"),
            ],
            "`static_path` /no/such/folder",
        ),
        (&[("fprocess", "cat"), ("mode", "http")], "upstream_url"),
        (&[("fprocess", "cat"), ("write_timeout", "0")], "write_timeout"),
    ] {
        let output = run(&[], variables);
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(1));
        assert!(stderr.contains(part), "{stderr}");
    }
}

#[test]
fn watchdog_reports_unhealthy_but_keeps_serving_after_sigterm() {
    let watchdog = Watchdog::start(&[("fprocess", "cat"), ("healthcheck_interval", "10m")]);

    watchdog.signal(Signal::TERM);
    wait::until("the lock file to be removed", || !watchdog.lock_file().exists());

    assert_eq!(watchdog.get("/_/health").status, 503);
    assert_eq!(watchdog.get("/_/ready").status, 503);
    assert_eq!(watchdog.post(b"still served").text(), "still served");

    let mut watchdog = Watchdog::start(&[("fprocess", "cat"), ("healthcheck_interval", "1s")]);
    let started = Instant::now();
    watchdog.signal(Signal::TERM);
    assert!(watchdog.wait_for_exit().success());
    assert!(started.elapsed() >= Duration::from_secs(1));
}

#[test]
fn requests_in_progress_finish_before_exit() {
    let mut watchdog = Watchdog::for_script(BLOCKING_SCRIPT, &[("healthcheck_interval", "0")]);
    let mut stream = watchdog.connect();
    send(&mut stream, "POST", "/", &[], b"x");
    wait::until("the call to start", || watchdog.children().len() == 1);

    watchdog.signal(Signal::TERM);
    wait::until("the listener to close", || {
        TcpStream::connect(("127.0.0.1", watchdog.port)).is_err()
    });
    watchdog.release();

    assert_eq!(Response::read(&mut stream).unwrap().status, 200);
    assert!(watchdog.wait_for_exit().success());
}

/// Sends a request on a new connection. Returns `None` if the connection is refused or reset because the watchdog has
/// stopped listening.
fn call(port: u16, body: &[u8]) -> Option<Response> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
    let head = format!(
        "POST / HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    stream.write_all(&[head.as_bytes(), body].concat()).ok()?;
    Response::read(&mut stream)
}

/// Sends SIGTERM under full load. Every request must succeed until `healthcheck_interval` has passed, and every
/// response started after that must be complete.
#[test]
fn shutdown_under_load_completes_every_accepted_request() {
    let body = vec![b'x'; 10_000];
    for mode in ["streaming", "serializing", "static"] {
        let folder = TempDir::new().unwrap();
        fs::write(folder.path().join("index.html"), &body).unwrap();
        let mut watchdog = Watchdog::start(&[
            ("fprocess", "cat"),
            ("mode", mode),
            ("static_path", folder.path().to_str().unwrap()),
            ("healthcheck_interval", "500ms"),
        ]);
        let (port, started) = (watchdog.port, Instant::now());
        let callers: Vec<_> = (0..8)
            .map(|_| {
                let body = body.clone();
                thread::spawn(move || {
                    while let Some(response) = call(port, &body) {
                        assert_eq!(response.status, 200);
                        assert!(response.body == body, "{} bytes", response.body.len());
                    }
                    started.elapsed()
                })
            })
            .collect();
        wait::until("the load to begin", || {
            watchdog.log().matches("POST / - 200").count() >= 16
        });
        let grace_end = started.elapsed() + Duration::from_millis(500);

        watchdog.signal(Signal::TERM);

        assert!(watchdog.wait_for_exit().success());
        let elapsed = started.elapsed();
        assert!(elapsed >= grace_end, "{mode}: {elapsed:?}");
        for caller in callers {
            let refused_at = caller.join().unwrap();
            assert!(refused_at >= grace_end, "{mode}: after {refused_at:?}");
        }
        let log = watchdog.log();
        assert!(log.contains("SIGTERM: no new connections in 500ms\n"), "{log}");
        assert!(log.contains("Exiting. Active connections: 0\n"), "{log}");
    }
}

/// Gateways reuse connections, so the last response must carry `Connection: close`. Otherwise a request could be sent
/// on a connection that is closing.
#[test]
fn shutdown_sends_connection_close_on_busy_connections() {
    for mode in ["serializing", "static"] {
        let folder = TempDir::new().unwrap();
        fs::write(folder.path().join("index.html"), "x").unwrap();
        let mut watchdog = Watchdog::start(&[
            ("fprocess", "cat"),
            ("mode", mode),
            ("static_path", folder.path().to_str().unwrap()),
            ("healthcheck_interval", "300ms"),
        ]);
        let callers: Vec<_> = (0..8)
            .map(|_| {
                let mut stream = watchdog.connect();
                let sent = Instant::now();
                assert_eq!(is_last_response(&mut stream), Some(false), "{mode}");
                thread::spawn(move || send_until_closed(stream, sent))
            })
            .collect();

        watchdog.signal(Signal::TERM);

        assert!(watchdog.wait_for_exit().success());
        for caller in callers {
            caller.join().unwrap();
        }
    }
}

/// Sends a request and returns whether the response has `Connection: close`, or `None` if there is no response.
fn is_last_response(stream: &mut TcpStream) -> Option<bool> {
    stream
        .write_all(b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx")
        .ok()?;
    let mut reader = BufReader::new(stream);
    let (status, headers) = read_head(&mut reader)?;
    assert_eq!(status, 200);
    let header = |name| headers.iter().find(|(key, _)| key.eq_ignore_ascii_case(name));
    let length: usize = header("content-length").unwrap().1.parse().unwrap();
    reader.read_exact(&mut vec![0; length]).unwrap();
    Some(header("connection").is_some_and(|(_, value)| value == "close"))
}

/// Sends requests until a response has `Connection: close`.
fn send_until_closed(mut stream: TcpStream, mut last_sent: Instant) {
    /// How long the watchdog waits for the next request before it closes a connection without notice.
    const CLOSE_DELAY: Duration = Duration::from_millis(250);
    loop {
        let sent = Instant::now();
        match is_last_response(&mut stream) {
            Some(false) => last_sent = sent,
            Some(true) => return,
            // On a busy machine, the next request may arrive after `CLOSE_DELAY`, when the connection has already been
            // closed.
            None => return assert!(last_sent.elapsed() >= CLOSE_DELAY, "closed without notice"),
        }
    }
}

#[test]
fn shutdown_stops_waiting_for_requests_after_write_timeout() {
    let variables = [
        ("fprocess", "sleep 1000"),
        ("healthcheck_interval", "0"),
        ("write_timeout", support::SHORT_TIMEOUT),
        ("exec_timeout", "0"),
    ];
    let mut watchdog = Watchdog::start(&variables);
    let mut stream = watchdog.connect();
    send(&mut stream, "POST", "/", &[], b"x");
    wait::until("the call to start", || watchdog.children().len() == 1);
    let function = watchdog.children()[0].0;

    watchdog.signal(Signal::TERM);

    assert!(watchdog.wait_for_exit().success());
    wait::until("the function to be killed", || !is_running(function));
}

#[test]
fn closing_standard_input_stops_the_watchdog_if_enabled() {
    let mut enabled = Watchdog::start(&[("fprocess", "sleep 1000"), ("bramble_exit_with_stdin", "true")]);
    let mut disabled = Watchdog::start(&[("fprocess", "sleep 1000")]);
    let mut stream = enabled.connect();
    send(&mut stream, "POST", "/", &[], b"x");
    wait::until("the call to start", || enabled.children().len() == 1);
    let function = enabled.children()[0].0;

    enabled.close_stdin();
    disabled.close_stdin();

    assert!(enabled.wait_for_exit().success());
    wait::until("its function to be killed", || !is_running(function));
    assert!(!enabled.lock_file().exists());
    assert_eq!(disabled.get("/_/health").status, 200);
    assert!(!disabled.has_exited());
}

#[test]
fn watchdog_listens_only_on_the_configured_address() {
    let variables = [("fprocess", "cat"), ("bramble_listen_address", "127.0.0.2")];
    let watchdog = Watchdog::start(&variables);

    // Another test may have the same port on 127.0.0.1, but none listens on this address.
    assert!(TcpStream::connect(("127.0.0.99", watchdog.port)).is_err());
    assert!(TcpStream::connect(("127.0.0.2", watchdog.port)).is_ok());
}

#[test]
fn watchdog_settings_are_hidden_from_the_function() {
    let watchdog = Watchdog::start(&[("fprocess", "env"), ("bramble_exit_with_stdin", "true")]);

    assert!(!watchdog.get("/").text().contains("bramble_exit_with_stdin"));
}

/// As PID 1 of a container, the watchdog inherits orphaned processes. This test simulates a container with a PID
/// namespace, and is skipped if the namespace cannot be created.
#[test]
fn watchdog_reaps_orphans_as_pid_1() {
    let unshare = ["--user", "--map-root-user", "--pid", "--fork", "--kill-child"];
    if !Command::new("unshare")
        .args(unshare)
        .arg("true")
        .status()
        .is_ok_and(|status| status.success())
    {
        // `eprintln!` would not work, because its output is shown only for failing tests.
        _ = std::io::stderr()
            .write_all(b"\nnot run: the watchdog as PID 1 (cannot create a process namespace)\n");
        return;
    }
    let folder = TempDir::new().unwrap();
    // The script starts a grandchild that outlives its parent.
    let fprocess = Watchdog::script(
        &folder,
        &format!("({BLOCKING_SCRIPT}) >/dev/null 2>&1 & echo started"),
    );
    let port = wait::free_port();
    let mut child = Command::new("unshare")
        .args(unshare)
        .arg(env!("CARGO_BIN_EXE_fwatchdog"))
        .env("TMPDIR", folder.path())
        .envs([
            ("fprocess", fprocess.as_str()),
            ("port", port.to_string().as_str()),
        ])
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    wait::until("the watchdog to be ready", || {
        folder.path().join(".lock").exists()
    });
    let unshare_id = i32::try_from(child.id()).unwrap();
    let watchdog_id = support::processes()
        .into_iter()
        .find(|p| p.parent == unshare_id)
        .unwrap()
        .id;
    for _ in 0..3 {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        send(&mut stream, "POST", "/", &[], b"x");
        assert_eq!(Response::read(&mut stream).unwrap().text(), "started\n");
    }
    let orphans = || {
        support::processes()
            .iter()
            .filter(|process| process.parent == watchdog_id)
            .count()
    };
    assert!(orphans() > 0, "the watchdog should have adopted the orphans");
    fs::write(folder.path().join("go"), "").unwrap();

    wait::until("all orphans to be reaped", || orphans() == 0);

    child.kill().unwrap();
    child.wait().unwrap();
}
