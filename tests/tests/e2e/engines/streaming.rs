//! Bodies are streamed, so a node's memory use does not depend on their size.

use std::{
    io::{Read, Write},
    net::TcpStream,
    thread,
};

use serde_json::json;
use tests::demo::Demo;

const GIGABYTE: u64 = 1 << 30;
const MEGABYTE: u64 = 1 << 20;

/// Sends `bytes` zero bytes to `path`, and returns the length of the response body.
fn send_and_count(address: &str, path: &str, bytes: u64) -> u64 {
    let stream = TcpStream::connect(address).unwrap();
    let mut sender = stream.try_clone().unwrap();
    let head = format!(
        "POST {path} HTTP/1.1\r\nHost: {address}\r\nContent-Length: {bytes}\r\nConnection: close\r\n\r\n"
    );
    let sending = thread::spawn(move || {
        sender.write_all(head.as_bytes()).unwrap();
        let chunk = vec![0; 256 << 10];
        let mut remaining = bytes;
        while remaining > 0 {
            let length = remaining.min(chunk.len() as u64);
            sender
                .write_all(&chunk[..usize::try_from(length).unwrap()])
                .unwrap();
            remaining -= length;
        }
    });
    let mut reader = std::io::BufReader::with_capacity(256 << 10, stream);
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        let mut byte = [0];
        reader.read_exact(&mut byte).unwrap();
        head.push(byte[0]);
    }
    let head = String::from_utf8(head).unwrap().to_lowercase();
    assert!(head.starts_with("http/1.1 200"), "{head}");
    assert!(
        head.contains(&format!("content-length: {bytes}")),
        "the content length is missing: {head}"
    );
    let count = std::io::copy(&mut reader, &mut std::io::sink()).unwrap();
    sending.join().unwrap();
    count
}

/// Returns a memory value from `/proc/PID/status`, in bytes.
fn memory(pid: i32, key: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix(key)).unwrap();
    line.trim_start_matches(':')
        .trim()
        .trim_end_matches(" kB")
        .parse::<u64>()
        .unwrap()
        * 1024
}

mod long {
    use super::*;

    #[test]
    fn streaming_a_gigabyte_uses_less_than_eight_megabytes() {
        let demo = Demo::builder().nodes(2).start();
        demo.deploy(json!({"service": "echo", "image": "bramble/echo:latest"}));
        let host = demo.function("echo")["placements"][0]["node"]
            .as_str()
            .unwrap()
            .to_owned();
        for name in demo.node_names() {
            let route = if name == host {
                "local replica"
            } else {
                "remote replica"
            };
            let address = std::fs::read_to_string(demo.node_file(&name, "http")).unwrap();
            let address = address.trim().trim_start_matches("http://").to_owned();
            assert_eq!(send_and_count(&address, "/function/echo", MEGABYTE), MEGABYTE);

            let pids: Vec<_> = demo.node_names().iter().map(|node| demo.pid(node)).collect();
            for pid in &pids {
                // Reset the peak memory use (see `clear_refs` in proc(5)), which the initial password check has inflated.
                std::fs::write(format!("/proc/{pid}/clear_refs"), "5").unwrap();
            }
            let before: Vec<_> = pids.iter().map(|pid| memory(*pid, "RssAnon")).collect();
            assert_eq!(send_and_count(&address, "/function/echo", GIGABYTE), GIGABYTE);
            for (pid, before) in pids.iter().zip(before) {
                // Exclude file-backed pages, because the second node may be starting its controller and paging in code.
                let growth = memory(*pid, "VmHWM").saturating_sub(before + memory(*pid, "RssFile"));
                assert!(growth < 8 * MEGABYTE, "{route}: grew by {} KiB", growth >> 10);
            }
        }
    }
}
