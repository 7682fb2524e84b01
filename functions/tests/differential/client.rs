//! Sends a test case's HTTP request exactly as written, and extracts the parts of the response that the tests compare.

use std::fmt;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::thread;

use crate::TIMEOUT;
use crate::table::{Case, escaped, readable};

/// Headers left out of the comparison, because they describe the server or the connection, or because only Bramble's
/// editor reads them.
const IGNORED: [&str; 12] = [
    "connection",
    "date",
    "etag",
    "keep-alive",
    "server",
    "transfer-encoding",
    "x-bramble-framed",
    "x-duration-seconds",
    "x-function-error",
    "x-function-error-i18n",
    "x-function-error-type",
    "x-function-failed",
];

/// The parts of a response that the tests compare.
pub(crate) struct Outcome {
    pub(crate) status: u16,
    /// Header lines with lower-case names, sorted by name. Repeated headers keep their order.
    pub(crate) headers: Vec<String>,
    pub(crate) body: Vec<u8>,
}

impl Outcome {
    /// Whether the framework generated this response because of an error.
    pub(crate) fn is_error_page(&self) -> bool {
        self.headers.iter().any(|line| line.starts_with("x-error-page:"))
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} [{}] {}",
            self.status,
            self.headers.join(" | "),
            readable(&self.body)
        )
    }
}

pub(crate) fn send(port: u16, case: &Case) -> Outcome {
    let mut lines = vec![format!("{} {} HTTP/1.1", case.method, case.target)];
    lines.extend(["Host: function", "Connection: close"].map(str::to_owned));
    lines.extend(case.headers.clone());
    let mut body = case.body.clone().unwrap_or_default();
    if case.chunked {
        lines.push("Transfer-Encoding: chunked".to_owned());
        body = [
            format!("{:x}\r\n", body.len()).as_bytes(),
            &body,
            b"\r\n0\r\n\r\n",
        ]
        .concat();
    } else if case.body.is_some() {
        lines.push(format!("Content-Length: {}", body.len()));
    }
    let request = [lines.join("\r\n").as_bytes(), b"\r\n\r\n", &body].concat();
    let stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let mut response = Vec::new();
    // A server may respond and reset the connection before it has read the whole request.
    thread::scope(|scope| {
        scope.spawn(|| _ = (&stream).write_all(&request));
        _ = (&stream).read_to_end(&mut response);
    });
    parse(&response, case)
        .unwrap_or_else(|| panic!("{}: invalid response: {}", case.name, readable(&response)))
}

fn parse(response: &[u8], case: &Case) -> Option<Outcome> {
    let (head, mut body) = split(response, b"\r\n\r\n").map(|(head, body)| (head, body.to_vec()))?;
    let mut lines = head
        .split(|byte| *byte == b'\n')
        .map(|line| escaped(line.trim_ascii()));
    let status = lines.next()?.split(' ').nth(1)?.parse().ok()?;
    let is_head = case.method == "HEAD";
    let (mut headers, mut explanation) = (Vec::new(), None);
    for line in lines {
        let (name, value) = line.split_once(':')?;
        let (name, value) = (name.to_lowercase(), value.trim().to_owned());
        if name == "transfer-encoding" && !is_head {
            body = join_chunks(&body)?;
        }
        if name == "x-function-error-i18n" {
            explanation = Some(serde_json::from_str::<serde_json::Value>(&value).ok()?["id"].take());
        }
        if name == "content-length" && !is_head {
            (status == 304 || value == body.len().to_string()).then_some(())?;
        } else if !IGNORED.contains(&name.as_str()) {
            headers.push((name, value));
        }
    }
    // Compare only the id of an error explanation, so that its wording can change without breaking this test.
    if let Some(id) = explanation {
        body = format!("explanation {}", id.as_str()?).into_bytes();
    }
    headers.sort_by(|a, b| a.0.cmp(&b.0));
    let headers = headers
        .iter()
        .map(|(name, value)| format!("{name}: {value}"))
        .collect();
    Some(Outcome {
        status,
        headers,
        body,
    })
}

fn join_chunks(mut rest: &[u8]) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let (size, after) = split(rest, b"\r\n")?;
        let size = usize::from_str_radix(str::from_utf8(size).ok()?, 16).ok()?;
        if size == 0 {
            return Some(body);
        }
        body.extend(after.get(..size)?);
        rest = after.get(size + 2..)?;
    }
}

fn split<'a>(bytes: &'a [u8], separator: &[u8]) -> Option<(&'a [u8], &'a [u8])> {
    let at = bytes
        .windows(separator.len())
        .position(|window| window == separator)?;
    Some((&bytes[..at], &bytes[at + separator.len()..]))
}
