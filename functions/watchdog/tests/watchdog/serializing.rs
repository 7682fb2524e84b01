//! Tests `mode=serializing` of the real binary (docs/reference/openfaas.md, "The watchdog").

use std::fs;
use std::io::{Read, Write};
use std::thread;
use std::time::Duration;

use crate::support::{self, Response, Watchdog, binary_body, is_running, send};

/// Starts a watchdog in serializing mode for a shell script.
fn script(text: &str, variables: &[(&str, &str)]) -> Watchdog {
    Watchdog::for_script(text, &[&[("mode", "serializing")], variables].concat())
}

fn serializing(variables: &[(&str, &str)]) -> Watchdog {
    Watchdog::start(&[&[("mode", "serializing")], variables].concat())
}

#[test]
fn body_is_piped_to_stdin_and_stdout_is_returned() {
    let watchdog = serializing(&[("fprocess", "tr a-z A-Z")]);

    let response = watchdog.post(b"hello");

    assert_eq!(response.status, 200);
    assert_eq!(response.text(), "HELLO");
    assert_eq!(response.header("content-type"), Some("application/octet-stream"));
    assert_eq!(response.header("content-length"), Some("5"));
    let duration: f64 = response.header("x-duration-seconds").unwrap().parse().unwrap();
    assert!(duration > 0.0 && duration < 20.0);
}

#[test]
fn large_binary_body_is_echoed_intact() {
    let watchdog = serializing(&[("fprocess", "cat")]);
    let body = binary_body();

    let response = watchdog.post(&body);

    assert_eq!(
        response.header("content-length"),
        Some(body.len().to_string().as_str())
    );
    assert!(response.body == body);
}

#[test]
fn chunked_request_body_reaches_the_function_intact() {
    let watchdog = serializing(&[("fprocess", "cat")]);
    let mut stream = watchdog.connect();
    let head = "POST / HTTP/1.1\r\nHost: x\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n";
    stream.write_all(head.as_bytes()).unwrap();
    for chunk in ["5\r\nhello\r\n", "6\r\n world\r\n", "0\r\n\r\n"] {
        stream.write_all(chunk.as_bytes()).unwrap();
        thread::sleep(Duration::from_millis(20));
    }

    assert_eq!(Response::read(&mut stream).unwrap().text(), "hello world");
}

#[test]
fn chunked_request_sets_the_http_transfer_encoding_variable() {
    let watchdog = serializing(&[("fprocess", "printenv Http_Transfer_Encoding")]);
    let mut stream = watchdog.connect();
    let head =
        "POST / HTTP/1.1\r\nHost: x\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n";
    stream.write_all(head.as_bytes()).unwrap();

    assert_eq!(Response::read(&mut stream).unwrap().text(), "chunked\n");
    // Without chunking the variable is unset, so printenv fails.
    assert_eq!(watchdog.post(b"x").status, 500);
}

#[test]
fn function_that_ignores_its_input_still_responds() {
    let body = binary_body();
    for (fprocess, expected) in [
        ("echo done", &b"done\n"[..]),
        ("true", b""),
        ("head -c 10", &body[..10]),
    ] {
        let watchdog = serializing(&[("fprocess", fprocess)]);

        let response = watchdog.post(&body);

        assert_eq!(response.status, 200, "{fprocess}");
        assert_eq!(response.body, expected, "{fprocess}");
    }
}

#[test]
fn function_that_writes_before_reading_does_not_deadlock() {
    let watchdog = script("head -c 1000000 /dev/zero; cat | wc -c", &[]);

    let response = watchdog.post(&binary_body());

    assert_eq!(response.status, 200);
    assert_eq!(&response.body[1_000_000..], b"5242880\n");
}

#[test]
fn request_without_a_body_gets_empty_stdin() {
    let watchdog = serializing(&[("fprocess", "cat")]);

    let response = watchdog.get("/");

    assert_eq!((response.status, response.body.len()), (200, 0));
}

#[test]
fn request_details_are_passed_as_environment_variables() {
    let watchdog = serializing(&[
        ("fprocess", "env"),
        ("own", "kept"),
        ("content_type", "text/plain"),
    ]);

    let headers = [
        ("X-Call-Id", "abc-1"),
        ("Content-Type", "text/csv"),
        ("X-Twice", "1"),
        ("X-Twice", "2"),
    ];
    let response = watchdog.request("PUT", "/a%20b/c?q=1%202&r", &headers, b"hello");

    assert_eq!(response.header("content-type"), Some("text/plain"));
    let lines: Vec<_> = response.text().lines().collect();
    for line in [
        "Http_X_Call_Id=abc-1",
        "Http_Content_Type=text/csv",
        "Http_Content_Length=5",
        "Http_X_Twice=1",
        "Http_Method=PUT",
        "Http_Path=/a b/c",
        "Http_Query=q=1%202&r",
        "own=kept",
    ] {
        assert!(lines.contains(&line), "{line} is missing in {lines:#?}");
    }
    assert!(!lines.iter().any(|line| line.starts_with("Http_Host=")));
}

#[test]
fn every_http_method_calls_the_function() {
    let watchdog = serializing(&[("fprocess", "printenv Http_Method")]);

    for method in ["GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"] {
        assert_eq!(watchdog.request(method, "/", &[], b"").text().trim(), method);
    }
    let head = watchdog.request("HEAD", "/", &[], b"");
    assert_eq!(
        (head.status, head.header("content-length"), head.body.len()),
        (200, Some("5"), 0)
    );
}

#[test]
fn failing_function_returns_500_with_its_exit_status() {
    let watchdog = script("echo half an answer; echo the reason >&2; exit 3", &[]);

    let response = watchdog.post(b"x");

    assert_eq!(response.status, 500);
    assert_eq!(response.text(), "exit status 3\n");
    assert!(response.header("x-duration-seconds").is_some());
    wait::until("standard error to be logged", || {
        watchdog.log().contains("stderr: the reason\n")
    });
}

#[test]
fn timeout_kills_the_function_and_its_children() {
    let text = "echo $$ >> $TMPDIR/ids; sleep 1000 & echo $! >> $TMPDIR/ids; wait";
    let watchdog = script(text, &[("exec_timeout", support::SHORT_TIMEOUT)]);

    let response = watchdog.post(b"x");

    assert_eq!(response.status, 500);
    assert!(
        response.text().contains("exec_timeout (3s)"),
        "{}",
        response.text()
    );
    for id in watchdog.wait_for_pids(2) {
        wait::until("the process to be killed", || !is_running(id));
    }
    wait::until("all zombies to be reaped", || watchdog.children().is_empty());
}

#[test]
fn timeout_kills_an_orphan_that_holds_stdout_open() {
    let watchdog = script(
        "sleep 1000 & echo $! >> $TMPDIR/ids",
        &[("exec_timeout", support::SHORT_TIMEOUT)],
    );

    let response = watchdog.post(b"x");

    assert_eq!(response.status, 500);
    let id = watchdog.wait_for_pids(1)[0];
    wait::until("the process to be killed", || !is_running(id));
}

#[test]
fn incomplete_body_kills_the_function_and_returns_408() {
    let watchdog = script(
        "cat > /dev/null; echo ended > $TMPDIR/ended",
        &[("read_timeout", support::SHORT_TIMEOUT)],
    );
    let mut stream = watchdog.connect();
    stream
        .write_all(b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\nhalf")
        .unwrap();

    let response = Response::read(&mut stream).unwrap();

    assert_eq!(response.status, 408);
    wait::until("the function to be gone", || watchdog.children().is_empty());
    assert!(!watchdog.folder.path().join("ended").exists());
}

#[test]
fn write_timeout_closes_the_connection() {
    let watchdog = script("sleep 1000", &[("exec_timeout", "0"), ("write_timeout", "300ms")]);
    let mut stream = watchdog.connect();
    send(&mut stream, "POST", "/", &[], b"x");

    assert!(Response::read(&mut stream).is_none());

    wait::until("the function to be killed", || watchdog.children().is_empty());
}

#[test]
fn connection_can_be_reused_for_many_requests() {
    let watchdog = serializing(&[("fprocess", "cat")]);
    let mut stream = watchdog.connect();
    for number in 0..20 {
        let body = format!("number {number:02}");
        stream
            .write_all(format!("POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n{body}").as_bytes())
            .unwrap();
        let mut reader = std::io::BufReader::new(&mut stream);
        let (status, _) = support::read_head(&mut reader).unwrap();
        let mut response = [0; 9];
        reader.read_exact(&mut response).unwrap();
        assert_eq!((status, &response[..]), (200, body.as_bytes()));
    }
}

#[test]
fn requests_above_max_inflight_are_rejected() {
    let watchdog = script(
        "while [ ! -e $TMPDIR/go ]; do sleep 0.1; done",
        &[("max_inflight", "1")],
    );
    let mut first = watchdog.connect();
    send(&mut first, "POST", "/", &[], b"x");
    wait::until("the first call to start", || watchdog.children().len() == 1);

    let second = watchdog.post(&binary_body());

    assert_eq!(second.status, 429);
    assert_eq!(second.header("content-type"), Some("text/plain"));
    assert_eq!(second.header("x-openfaas-internal"), Some("faas-middleware"));
    assert_eq!(
        second.text(),
        "Concurrent request limit exceeded. Max concurrent requests: 1\n"
    );
    assert_eq!(watchdog.get("/_/health").status, 200);
    assert_eq!(watchdog.get("/_/ready").status, 429);
    fs::write(watchdog.folder.path().join("go"), "").unwrap();
    assert_eq!(Response::read(&mut first).unwrap().status, 200);
    assert_eq!(watchdog.get("/_/ready").status, 200);
    assert_eq!(watchdog.post(b"x").status, 200);
}

#[test]
fn requests_run_concurrently() {
    // Each call waits until all ten are running.
    let text = "echo >> $TMPDIR/there; until [ $(wc -l < $TMPDIR/there) = 10 ]; do sleep 0.05; done; cat";
    let watchdog = script(text, &[]);

    thread::scope(|scope| {
        for number in 0..10 {
            let watchdog = &watchdog;
            scope.spawn(move || {
                let body = number.to_string();
                assert_eq!(watchdog.post(body.as_bytes()).text(), body);
            });
        }
    });
}

#[test]
fn log_format_matches_the_openfaas_watchdog() {
    // Empty values select the default time limits.
    let watchdog = serializing(&[
        ("fprocess", "cat"),
        ("log_callid", "true"),
        ("read_timeout", ""),
        ("write_timeout", ""),
        ("exec_timeout", ""),
    ]);

    watchdog.request("POST", "/path?q=1", &[("X-Call-Id", "id-7")], b"twelve bytes");

    let log = || watchdog.log();
    wait::until("the log line", || {
        log().contains("POST /path?q=1 - 200 OK - ContentLength: 12B (")
    });
    assert!(log().contains("s) [id-7]\n"), "{}", log());
    assert!(
        log().contains("Watchdog mode: serializing\tfprocess: \"cat\"\n"),
        "{}",
        log()
    );
    assert!(
        log().contains("Timeouts: read: 30s write: 30s hard: 30s health: 30s\n"),
        "{}",
        log()
    );
}

#[test]
fn health_probes_are_not_logged() {
    let watchdog = serializing(&[("fprocess", "cat")]);

    watchdog.request("GET", "/probed", &[("User-Agent", "kube-probe/bramble")], b"");
    watchdog.request("GET", "/called", &[], b"");

    wait::until("the call to be logged", || watchdog.log().contains("/called"));
    assert!(!watchdog.log().contains("/probed"));
}

#[test]
fn output_is_logged_unchanged_when_prefix_logs_is_off() {
    let watchdog = script("printf 'as it is' >&2", &[("prefix_logs", "false")]);

    watchdog.post(b"x");

    wait::until("the output to be logged", || {
        watchdog.log().contains("\nas it is20")
    });
}

/// Returns the watchdog's resident anonymous memory in KiB.
fn memory_kib(watchdog: &Watchdog) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", watchdog.pid().as_raw_nonzero())).unwrap();
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"))
        .unwrap();
    line.trim().trim_end_matches(" kB").parse().unwrap()
}

#[test]
fn memory_is_released_after_large_responses() {
    let watchdog = serializing(&[("fprocess", "head -c 50000000 /dev/zero")]);
    watchdog.request("HEAD", "/", &[], b"");
    let before = memory_kib(&watchdog);

    for _ in 0..3 {
        // Overlap the responses, as real traffic would.
        thread::scope(|scope| {
            for _ in 0..2 {
                scope.spawn(|| assert_eq!(watchdog.get("/").body.len(), 50_000_000));
            }
        });
    }

    let after = memory_kib(&watchdog);
    let files = fs::read_dir(format!("/proc/{}/fd", watchdog.pid().as_raw_nonzero())).unwrap();
    let open_files = files.filter_map(|file| fs::read_link(file.unwrap().path()).ok());
    let open_files: Vec<_> = open_files
        .filter(|file| file.to_string_lossy().contains("memfd:"))
        .collect();
    eprintln!("{before} KiB before, {after} KiB after");
    assert!(open_files.is_empty(), "{open_files:?}");
    assert!(after < 4096, "{before} KiB before, {after} KiB after");
}

#[test]
fn response_too_large_for_memory_fails_with_an_explanation() {
    // Half of the memory limit is available for responses.
    let variables = [("mode", "serializing"), ("fprocess", "yes")];
    let function = Watchdog::start_with_memory_limit(200_000, &variables);

    for _ in 0..2 {
        let response = function.get("/");

        assert_eq!(response.status, 500);
        let text = response.text();
        assert!(
            text.contains("does not fit in memory (102.4MB") && text.contains("mode=streaming"),
            "{text}"
        );
        wait::until("the function to be killed", || function.children().is_empty());
    }
}
