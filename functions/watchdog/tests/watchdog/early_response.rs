//! Tests http mode with a function that responds before reading the whole request, as it might with 413 or 401. A
//! server inside the test process acts as the function, so the watchdog just starts `sleep` as a placeholder.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use crate::support::{Response, TIMEOUT, Watchdog, read_head, respond};

/// Much larger than all the buffers between the caller and the function.
const BODY_SIZE: usize = 40 * 1024 * 1024;

/// Starts a server that reads only a request's headers, responds with 413 and `body`, and then calls `close`. Returns
/// its URL.
fn start_rejecting_server(body: Vec<u8>, close: fn(&mut TcpStream)) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for stream in listener.incoming() {
            let (mut stream, body) = (stream.unwrap(), body.clone());
            thread::spawn(move || {
                let mut reader = BufReader::new(stream.try_clone().unwrap());
                let mut line = String::new();
                while line != "\r\n" {
                    line.clear();
                    // The watchdog's startup probe connects without sending a request.
                    if reader.read_line(&mut line).unwrap() == 0 {
                        return;
                    }
                }
                let head = format!(
                    "HTTP/1.1 413 Too Large\r\nConnection: close\r\nContent-Length: {}\r\n\r\n",
                    body.len()
                );
                stream.write_all(&[head.as_bytes(), &body].concat()).unwrap();
                close(&mut stream);
            });
        }
    });
    url
}

/// Leaves the rest of the request unread, so that closing the socket resets the connection.
fn close_abruptly(_: &mut TcpStream) {}

/// Shuts down the write half and drains the rest of the request.
fn close_gracefully(stream: &mut TcpStream) {
    stream.shutdown(Shutdown::Write).unwrap();
    _ = std::io::copy(stream, &mut std::io::sink());
}

fn watchdog(url: &str, variables: &[(&str, &str)]) -> Watchdog {
    let defaults = [
        ("mode", "http"),
        ("fprocess", "sleep 1000"),
        ("upstream_url", url),
    ];
    Watchdog::start(&[&defaults, variables].concat())
}

/// Sends a large request in full before reading the response, as most clients do.
fn send_then_read(watchdog: &Watchdog) -> Response {
    let mut stream = watchdog.connect();
    let head =
        format!("POST / HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {BODY_SIZE}\r\n\r\n");
    stream.write_all(head.as_bytes()).unwrap();
    let chunk = vec![b'x'; 1024 * 1024];
    for _ in 0..BODY_SIZE / chunk.len() {
        stream
            .write_all(&chunk)
            .expect("the watchdog should drain the body");
    }
    Response::read(&mut stream).expect("no response")
}

#[test]
fn client_receives_an_early_response_after_finishing_its_upload() {
    for close in [close_abruptly, close_gracefully] {
        let watchdog = watchdog(
            &start_rejecting_server(b"at most 1 MB, please".to_vec(), close),
            &[],
        );
        for _ in 0..10 {
            let response = send_then_read(&watchdog);

            assert_eq!((response.status, response.text()), (413, "at most 1 MB, please"));
            assert_eq!(
                response.header("x-openfaas-internal"),
                None,
                "the response should come from the function"
            );
        }
    }
}

#[test]
fn large_early_response_arrives_intact() {
    let expected: Vec<u8> = (0..3_000_000_u32).map(|index| index.to_le_bytes()[0]).collect();
    let watchdog = watchdog(&start_rejecting_server(expected.clone(), close_gracefully), &[]);
    for _ in 0..5 {
        let response = send_then_read(&watchdog);

        assert_eq!(response.status, 413);
        assert!(
            response.body == expected,
            "{} bytes of {}",
            response.body.len(),
            expected.len()
        );
    }
}

#[test]
fn function_that_responds_early_still_receives_the_whole_request() {
    for length in [2, BODY_SIZE] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (sender, receiver) = mpsc::channel();
        thread::spawn(move || {
            for stream in listener.incoming() {
                let mut stream = stream.unwrap();
                let mut reader = BufReader::new(stream.try_clone().unwrap());
                if (&mut reader).lines().any(|line| line.unwrap().is_empty()) {
                    thread::spawn(move || respond(&mut stream, "202 Accepted", "", &vec![b'y'; length]));
                    _ = sender.send(std::io::copy(
                        &mut reader.take(BODY_SIZE as u64),
                        &mut std::io::sink(),
                    ));
                }
            }
        });
        let watchdog = watchdog(&url, &[]);

        let response = send_then_read(&watchdog);

        assert_eq!((response.status, response.body.len()), (202, length));
        assert_eq!(receiver.recv_timeout(TIMEOUT).unwrap().unwrap(), BODY_SIZE as u64);
    }
}

#[test]
fn connection_is_reusable_after_an_early_response() {
    let watchdog = watchdog(&start_rejecting_server(b"no".to_vec(), close_abruptly), &[]);
    let mut stream = watchdog.connect();
    for _ in 0..3 {
        let head = format!("POST / HTTP/1.1\r\nHost: x\r\nContent-Length: {BODY_SIZE}\r\n\r\n");
        stream.write_all(head.as_bytes()).unwrap();
        stream.write_all(&vec![b'x'; BODY_SIZE]).unwrap();
        let mut reader = BufReader::new(&mut stream);
        let (status, _) = read_head(&mut reader).unwrap();
        let mut body = [0; 2];
        reader.read_exact(&mut body).unwrap();

        assert_eq!((status, &body), (413, b"no"));
    }
}

#[test]
fn unread_upload_blocks_the_client_only_until_write_timeout() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        let mut open = Vec::new();
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            if stream.read(&mut [0; 100]).unwrap() > 0 {
                respond(&mut stream, "413 Too Large", "", b"no");
                open.push(stream);
            }
        }
    });
    let watchdog = watchdog(&url, &[("write_timeout", "3s")]);

    let response = send_then_read(&watchdog);

    assert_eq!((response.status, response.text()), (413, "no"));
}

#[test]
fn timeout_returns_504_even_if_the_body_is_unread() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let watchdog = watchdog(&url, &[("exec_timeout", "300ms")]);

    assert_eq!(send_then_read(&watchdog).status, 504);
}

#[test]
fn status_is_500_if_the_function_disconnects_during_an_upload() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            _ = stream.read(&mut [0; 100]);
            thread::sleep(Duration::from_millis(50));
        }
    });
    let watchdog = watchdog(&url, &[]);

    let response = send_then_read(&watchdog);

    assert_eq!(response.status, 500);
    assert_eq!(response.header("x-openfaas-internal"), Some("of-watchdog"));
}
