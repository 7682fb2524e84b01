//! Tests the real binary in its default mode, `streaming` (docs/reference/openfaas.md, "The watchdog").

use std::io::{BufReader, Read, Write};
use std::net::Shutdown;
use std::thread;
use std::time::Duration;

use crate::support::{Response, SHORT_TIMEOUT, Watchdog, binary_body, is_running, read_head, send};

#[test]
fn default_mode_is_streaming() {
    let watchdog = Watchdog::start(&[("fprocess", "tr a-z A-Z")]);

    let response = watchdog.post(b"hello");

    assert_eq!((response.status, response.text()), (200, "HELLO"));
    assert_eq!(response.header("content-type"), Some("application/octet-stream"));
    assert_eq!(response.header("x-duration-seconds"), None);
    assert_eq!(response.header("content-length"), None);
    assert!(
        watchdog
            .log()
            .contains("Watchdog mode: streaming\tfprocess: \"tr a-z A-Z\"\n"),
        "{}",
        watchdog.log()
    );
}

#[test]
fn output_is_sent_while_the_function_still_runs() {
    let watchdog = Watchdog::for_script("echo one; sleep 1000", &[("content_type", "text/plain")]);
    let mut stream = watchdog.connect();
    send(&mut stream, "GET", "/", &[], b"");
    let mut reader = BufReader::new(stream);

    let (status, headers) = read_head(&mut reader).unwrap();
    let mut first = [0; 7];
    reader.read_exact(&mut first).unwrap();

    assert_eq!((status, &first), (200, b"4\r\none\n"));
    assert!(headers.contains(&("content-type".to_owned(), "text/plain".to_owned())));
    assert_eq!(watchdog.children().len(), 1);
}

#[test]
fn headers_are_sent_before_any_output() {
    let watchdog = Watchdog::for_script("sleep 1000", &[]);
    let mut stream = watchdog.connect();
    send(&mut stream, "GET", "/", &[], b"");

    assert_eq!(read_head(&mut BufReader::new(stream)).unwrap().0, 200);
}

#[test]
fn request_body_is_streamed_to_the_function() {
    let watchdog = Watchdog::start(&[("fprocess", "cat")]);
    let mut stream = watchdog.connect();
    let head = "POST / HTTP/1.1\r\nHost: x\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n";
    stream.write_all(head.as_bytes()).unwrap();
    let mut reader = BufReader::new(stream.try_clone().unwrap());

    // Each chunk is echoed before the next is sent.
    stream.write_all(b"5\r\nhello\r\n").unwrap();
    read_head(&mut reader).unwrap();
    let mut response = [0; 10];
    reader.read_exact(&mut response).unwrap();
    assert_eq!(&response, b"5\r\nhello\r\n");
    stream.write_all(b"6\r\n world\r\n0\r\n\r\n").unwrap();
    let mut rest = String::new();
    reader.read_to_string(&mut rest).unwrap();

    assert_eq!(rest, "6\r\n world\r\n0\r\n\r\n");
}

#[test]
fn large_binary_body_is_echoed_intact() {
    let watchdog = Watchdog::start(&[("fprocess", "cat")]);
    let body = binary_body();

    assert!(watchdog.post(&body).body == body);
}

#[test]
fn function_that_ignores_its_input_still_responds() {
    let body = binary_body();
    for (fprocess, expected) in [
        ("echo done", &b"done\n"[..]),
        ("true", b""),
        ("head -c 10", &body[..10]),
    ] {
        let watchdog = Watchdog::start(&[("fprocess", fprocess)]);

        let response = watchdog.post(&body);

        assert_eq!(
            (response.status, &response.body[..]),
            (200, expected),
            "{fprocess}"
        );
    }
}

#[test]
fn request_details_are_passed_as_environment_variables() {
    let watchdog = Watchdog::start(&[("fprocess", "env"), ("bramble_metrics_port", "0")]);

    let headers = [("X-Call-Id", "abc-1"), ("Content-Type", "text/csv")];
    let response = watchdog.request("PUT", "/a%20b/c?q=1", &headers, b"hello");

    let lines: Vec<_> = response.text().lines().collect();
    for line in [
        "Http_X_Call_Id=abc-1",
        "Http_Content_Type=text/csv",
        "Http_Method=PUT",
        "Http_Path=/a b/c",
        "Http_Query=q=1",
    ] {
        assert!(lines.contains(&line), "{line} in {lines:?}");
    }
    assert!(!response.text().contains("bramble_metrics_port"));
}

#[test]
fn failing_function_returns_200_but_is_logged_as_500() {
    let watchdog = Watchdog::for_script("echo begun; echo the reason >&2; exit 3", &[]);

    let response = watchdog.post(b"x");

    assert_eq!((response.status, response.text()), (200, "begun\n"));
    wait::until("the log line", || {
        let log = watchdog.log();
        log.contains("Function failed: exit status 3\n")
            && log.contains("POST / - 500 Internal Server Error - ContentLength: 6B (")
            && log.contains("stderr: the reason\n")
    });
}

#[test]
fn timeout_kills_the_function_and_its_children() {
    let text = "echo begun; echo $$ >> $TMPDIR/ids; sleep 1000 & echo $! >> $TMPDIR/ids; wait";
    let watchdog = Watchdog::for_script(text, &[("exec_timeout", SHORT_TIMEOUT)]);

    let response = watchdog.post(b"x");

    assert_eq!((response.status, response.text()), (200, "begun\n"));
    wait::until("the log line", || watchdog.log().contains("exec_timeout (3s)"));
    for id in watchdog.wait_for_pids(2) {
        wait::until("the process to be killed", || !is_running(id));
    }
    wait::until("all zombies to be reaped", || watchdog.children().is_empty());
}

#[test]
fn client_disconnect_kills_the_function_and_its_children() {
    for mode in ["streaming", "serializing"] {
        let text = "echo begun; echo $$ >> $TMPDIR/ids; sleep 1000 & echo $! >> $TMPDIR/ids; wait";
        let watchdog = Watchdog::for_script(text, &[("mode", mode)]);
        let mut stream = watchdog.connect();
        send(&mut stream, "POST", "/", &[], b"x");
        let ids = watchdog.wait_for_pids(2);

        stream.shutdown(Shutdown::Both).unwrap();

        for id in ids {
            wait::until("the process to be killed", || !is_running(id));
        }
        wait::until("all zombies to be reaped", || watchdog.children().is_empty());
    }
}

#[test]
fn function_is_killed_if_the_request_body_is_incomplete() {
    let watchdog = Watchdog::for_script(
        "cat > /dev/null; echo ended > $TMPDIR/ended",
        &[("read_timeout", SHORT_TIMEOUT)],
    );
    let mut stream = watchdog.connect();
    stream
        .write_all(b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\nhalf")
        .unwrap();

    wait::until("the function to be killed", || {
        watchdog.log().contains("the request body is incomplete") && watchdog.children().is_empty()
    });
    assert!(!watchdog.folder.path().join("ended").exists());
}

#[test]
fn zero_read_timeout_disables_the_limit() {
    for mode in ["streaming", "serializing"] {
        let watchdog = Watchdog::start(&[("fprocess", "cat"), ("read_timeout", "0"), ("mode", mode)]);
        let mut stream = watchdog.connect();
        for chunk in [
            "POST / HTTP/1.1\r\nHost: x\r\n",
            "Connection: close\r\nContent-Length: 5\r\n\r\nhe",
            "llo",
        ] {
            stream.write_all(chunk.as_bytes()).expect(mode);
            thread::sleep(Duration::from_millis(100));
        }

        let response = Response::read(&mut stream).expect(mode);

        assert_eq!((response.status, response.text()), (200, "hello"), "{mode}");
    }
}

/// Sends a request's headers with `Expect: 100-continue`, but not its body.
fn send_expect_continue(watchdog: &Watchdog) -> BufReader<std::net::TcpStream> {
    let mut stream = watchdog.connect();
    let head = "POST / HTTP/1.1\r\nHost: x\r\nConnection: close\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\n";
    stream.write_all(head.as_bytes()).unwrap();
    BufReader::new(stream)
}

#[test]
fn client_receives_100_continue_before_the_response() {
    let watchdog = Watchdog::start(&[("fprocess", "cat")]);
    let mut reader = send_expect_continue(&watchdog);

    assert_eq!(read_head(&mut reader).unwrap().0, 100);
    reader.get_mut().write_all(b"hello").unwrap();
    let response = Response::read(reader.get_mut()).unwrap();

    assert_eq!((response.status, response.text()), (200, "hello"));
}

#[test]
fn early_output_reaches_a_client_that_expects_100_continue() {
    let watchdog = Watchdog::for_script("echo no; exec sleep 1000", &[]);
    let mut reader = send_expect_continue(&watchdog);

    let mut head = read_head(&mut reader).unwrap();
    if head.0 == 100 {
        head = read_head(&mut reader).unwrap();
    }
    let mut first = [0; 6];
    reader.read_exact(&mut first).unwrap();

    assert_eq!((head.0, &first), (200, b"3\r\nno\n"));
}

#[test]
fn exec_timeout_applies_while_waiting_for_the_body() {
    let watchdog = Watchdog::for_script(
        "echo $$ > \"$(dirname \"$0\")/ids\"; exec sleep 1000",
        &[("exec_timeout", SHORT_TIMEOUT)],
    );
    let mut reader = send_expect_continue(&watchdog);
    let mut received = String::new();

    _ = reader.read_to_string(&mut received);

    assert!(received.starts_with("HTTP/1.1 100 "), "{received}");
    assert!(
        !received.ends_with("0\r\n\r\n"),
        "the response looks complete: {received}"
    );
    let function = watchdog.wait_for_pids(1)[0];
    wait::until("the function to be killed", || !is_running(function));
}

#[test]
fn response_is_truncated_at_write_timeout() {
    let watchdog = Watchdog::for_script(
        "while echo more; do sleep 0.1; done",
        &[("exec_timeout", "0"), ("write_timeout", SHORT_TIMEOUT)],
    );

    let response = watchdog.get("/");

    assert!(response.text().starts_with("more\n"));
    wait::until("the function to be killed", || watchdog.children().is_empty());
}

#[test]
fn head_request_runs_the_function_to_completion() {
    let watchdog = Watchdog::for_script("sleep 0.2; echo printed; echo ended > $TMPDIR/ended", &[]);

    let response = watchdog.request("HEAD", "/", &[], b"");

    assert_eq!((response.status, response.body.len()), (200, 0));
    assert!(watchdog.folder.path().join("ended").exists());
}

#[test]
fn slow_client_causes_backpressure_rather_than_buffering() {
    let watchdog = Watchdog::start(&[("fprocess", "head -c 300000000 /dev/zero")]);
    let mut stream = watchdog.connect();
    send(&mut stream, "GET", "/", &[], b"");
    let mut reader = BufReader::new(stream);
    read_head(&mut reader).unwrap();
    thread::sleep(Duration::from_millis(500));

    let status =
        std::fs::read_to_string(format!("/proc/{}/status", watchdog.pid().as_raw_nonzero())).unwrap();
    let anonymous = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"))
        .unwrap();
    let kib: u64 = anonymous.trim().trim_end_matches(" kB").parse().unwrap();

    assert!(kib < 4096, "{kib} KiB");
    assert_eq!(watchdog.children().len(), 1);
}

#[test]
fn streaming_response_counts_towards_max_inflight() {
    let watchdog = Watchdog::for_script("echo begun; sleep 1000", &[("max_inflight", "1")]);
    let mut stream = watchdog.connect();
    send(&mut stream, "GET", "/", &[], b"");
    let mut reader = BufReader::new(stream.try_clone().unwrap());
    read_head(&mut reader).unwrap();

    assert_eq!(watchdog.post(b"x").status, 429);
    assert_eq!(watchdog.get("/_/ready").status, 429);

    stream.shutdown(Shutdown::Both).unwrap();
    wait::until("a free slot", || watchdog.get("/_/ready").status == 200);
}

#[test]
fn several_responses_are_streamed_concurrently() {
    // Each call waits until all ten are running.
    let text =
        "cat; echo >> $TMPDIR/there; until [ $(wc -l < $TMPDIR/there) = 10 ]; do sleep 0.05; done; echo end";
    let watchdog = Watchdog::for_script(text, &[]);

    thread::scope(|scope| {
        for number in 0..10 {
            let watchdog = &watchdog;
            scope.spawn(move || {
                let body = format!("{number} ");
                assert_eq!(watchdog.post(body.as_bytes()).text(), format!("{number} end\n"));
            });
        }
    });
}

#[test]
fn connection_can_be_reused_for_many_requests() {
    let watchdog = Watchdog::start(&[("fprocess", "cat")]);
    let mut stream = watchdog.connect();
    for number in 0..20 {
        let request = format!("POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n{number:02}");
        stream.write_all(request.as_bytes()).unwrap();
        let mut reader = BufReader::new(&mut stream);
        read_head(&mut reader).unwrap();
        let mut response = [0; 12];
        reader.read_exact(&mut response).unwrap();
        assert_eq!(
            String::from_utf8_lossy(&response),
            format!("2\r\n{number:02}\r\n0\r\n\r\n")
        );
    }
}

#[test]
fn lines_longer_than_log_buffer_size_are_split() {
    for (size, expected) in [
        ("10", "stderr: 0123456789\n"),
        ("-1", "stderr: 0123456789abcde\n"),
    ] {
        let watchdog = Watchdog::for_script("echo 0123456789abcde >&2", &[("log_buffer_size", size)]);

        watchdog.get("/");

        wait::until("the log line", || watchdog.log().contains(expected));
    }
}

#[test]
fn http_1_0_response_is_not_chunked() {
    let watchdog = Watchdog::start(&[("fprocess", "echo plain")]);
    let mut stream = watchdog.connect();
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n").unwrap();

    let response = Response::read(&mut stream).unwrap();

    assert_eq!((response.status, response.text()), (200, "plain\n"));
    assert_eq!(response.header("transfer-encoding"), None);
}

const SCHEDULED: (&str, &str) = ("x-bramble-job-limit", "run 2748 600000 true");

#[test]
fn scheduled_run_outlasts_the_timeouts_of_other_calls() {
    for mode in ["streaming", "serializing"] {
        let limits = [("mode", mode), ("exec_timeout", "100ms"), ("write_timeout", "1s")];
        let watchdog = Watchdog::for_script("sleep 1.2; echo \"done$Http_X_Bramble_Job_Limit\"", &limits);

        let response = watchdog.request("POST", "/", &[SCHEDULED], b"");

        assert_eq!((response.status, response.text()), (200, "done\n"), "{mode}");
    }
}

#[test]
fn scheduled_run_reports_its_failure_and_tags_its_log() {
    let watchdog = Watchdog::for_script("echo started; echo dry >&2; exit 3", &[]);

    let response = watchdog.request("POST", "/", &[SCHEDULED], b"");

    assert_eq!(response.status, 500);
    wait::until("the last line", || {
        watchdog.log().contains("stderr: [run 00000abc]\n")
    });
    assert!(watchdog.log().contains("stderr: [run 00000abc] dry\n"));
}
