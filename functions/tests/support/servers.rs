//! Mock servers for testing the functions that make network requests.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::sync::Arc;
use std::thread;

use parking_lot::Mutex;
use percent_encoding::percent_decode_str;

use rustls::crypto::ring;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use rustls_pki_types::PrivateKeyDer;
use simple_dns::rdata::{A, AAAA, MX, RData, TXT};
use simple_dns::{CLASS, Name, Packet, PacketFlag, RCODE, ResourceRecord, TYPE};

/// Starts a keep-alive HTTP server and returns its port. It also acts as a gateway with one function, `echo`.
///
/// `/healthz` returns `OK`, `/big` returns a body that exceeds the functions' size limit, and `/echo` returns the
/// request's head and body. `/away` and `/folder/up` redirect to `/healthz`, `/folder/beside` to `/folder/page?x=1`,
/// and `/to/PORT` to `/echo` on that port. Other paths return 404.
pub fn http() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for stream in listener.incoming() {
            thread::spawn(move || serve_connection(stream.unwrap()));
        }
    });
    port
}

fn serve_connection(stream: impl Read + Write) {
    let mut stream = BufReader::new(stream);
    while let Some((head, body)) = read_request(&mut stream) {
        let path = head.split(' ').nth(1).unwrap_or_default().to_owned();
        let redirect = path
            .strip_prefix("/to/")
            .map(|port| format!("Location: http://127.0.0.1:{port}/echo\r\n"));
        let (status, headers, response) = match path.as_str() {
            _ if redirect.is_some() => ("302 Found", redirect.as_deref().unwrap(), Vec::new()),
            "/healthz" => ("200 OK", "", b"OK".to_vec()),
            "/folder/up" => ("302 Found", "Location: ../healthz\r\n", Vec::new()),
            "/folder/beside" => ("307 Temporary Redirect", "Location: page?x=1\r\n", Vec::new()),
            "/folder/page?x=1" => ("200 OK", "", b"the page beside".to_vec()),
            "/big" => ("200 OK", "", vec![b'x'; 2 * 1024 * 1024]),
            "/away" => ("302 Found", "Location: /healthz\r\n", Vec::new()),
            "/function/echo" => ("200 OK", "", b"echoed".to_vec()),
            _ if path.split('?').next() == Some("/echo") => ("200 OK", "", [head.as_bytes(), &body].concat()),
            _ => ("404 Not Found", "", b"nothing here".to_vec()),
        };
        let length = response.len();
        let response = if head.starts_with("HEAD") {
            Vec::new()
        } else {
            response
        };
        let head = format!(
            "HTTP/1.1 {status}\r\nContent-Type: text/plain\r\nX-Bramble-Node: pi-1\r\n{headers}Content-Length: \
             {length}\r\n\r\n"
        );
        let bytes = [head.as_bytes(), &response].concat();
        if stream
            .get_mut()
            .write_all(&bytes)
            .and_then(|()| stream.get_mut().flush())
            .is_err()
        {
            return;
        }
    }
}

fn read_request(stream: &mut impl BufRead) -> Option<(String, Vec<u8>)> {
    let (mut head, mut length) = (String::new(), 0);
    loop {
        let start = head.len();
        if stream.read_line(&mut head).ok()? == 0 {
            return None;
        }
        let line = head[start..].to_lowercase();
        if let Some(value) = line.strip_prefix("content-length:") {
            length = value.trim().parse().ok()?;
        }
        if line.trim().is_empty() {
            break;
        }
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).ok()?;
    Some((head, body))
}

/// Starts an HTTPS server with the same routes as [`http`] and a self-signed certificate for `localhost` and
/// `127.0.0.1`. Returns its port.
pub fn https() -> u16 {
    let names = ["localhost".to_owned(), "127.0.0.1".to_owned()];
    let certified = rcgen::generate_simple_self_signed(names).unwrap();
    let key = PrivateKeyDer::try_from(certified.signing_key.serialize_der()).unwrap();
    #[expect(
        deprecated,
        reason = "ring has no post-quantum algorithms, but deny.toml rules out the alternative"
    )]
    let config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certified.cert.der().clone()], key)
        .unwrap();
    let config = Arc::new(config);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for stream in listener.incoming() {
            let connection = ServerConnection::new(config.clone()).unwrap();
            let stream = StreamOwned::new(connection, stream.unwrap());
            thread::spawn(move || serve_connection(stream));
        }
    });
    port
}

/// The content of a key-value store.
pub type StoredValues = Arc<Mutex<BTreeMap<String, String>>>;

/// Starts a mock of the gateway's key-value store, and returns its URL and contents. Requests for the key `full` fail
/// with 429 and a message.
///
/// `keep_files` gets the frames with which a watchdog saves a call's files, and returns the new version or a refusal. The
/// key `saves` then has a line for each request, with its target.
pub fn store(
    keep_files: impl Fn(&[u8]) -> Result<u64, String> + Send + Sync + 'static,
) -> (String, StoredValues) {
    let keep_files = Arc::new(keep_files);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}/kv", listener.local_addr().unwrap());
    let stored = StoredValues::default();
    let content = stored.clone();
    thread::spawn(move || {
        for stream in listener.incoming() {
            let (content, keep_files) = (content.clone(), keep_files.clone());
            thread::spawn(move || {
                let mut stream = BufReader::new(stream.unwrap());
                let Some((head, body)) = read_request(&mut stream) else {
                    return;
                };
                if let Some(target) = head
                    .split(' ')
                    .nth(1)
                    .filter(|target| target.starts_with("/system/files"))
                {
                    let mut content = content.lock();
                    *content.entry("saves".to_owned()).or_default() += &format!("{target}\n");
                    _ = stream
                        .get_mut()
                        .write_all(files_response(keep_files(&body)).as_bytes());
                    return;
                }
                if let Some(response) = helper_response(&mut content.lock(), &head, &body) {
                    _ = stream.get_mut().write_all(&response);
                    return;
                }
                let (status, response) = store_response(&mut content.lock(), &head, body);
                let length = response.len();
                let response = format!(
                    "HTTP/1.1 {status} Told\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{response}"
                );
                // The client may have disconnected.
                _ = stream.get_mut().write_all(response.as_bytes());
            });
        }
    });
    (address, stored)
}

/// Responds like a node to a watchdog that saves a call's files.
pub fn files_response(result: Result<u64, String>) -> String {
    match result {
        Ok(version) => format!("HTTP/1.0 200 OK\r\nX-Bramble-Files-Version: {version}\r\n\r\n"),
        Err(reason) => {
            format!("HTTP/1.0 409 Conflict\r\nX-Bramble-I18n: {{\"id\":\"files.mock\"}}\r\n\r\n{reason}\n")
        }
    }
}

/// Responds like a node to `bramble.call` and `bramble.publish`. A published message is stored under its topic.
fn helper_response(stored: &mut BTreeMap<String, String>, head: &str, body: &[u8]) -> Option<Vec<u8>> {
    let (method, rest) = head.split_once(" /system/")?;
    let (service, value) = rest.split(' ').next()?.split_once('=')?;
    let value = percent_decode_str(value).decode_utf8_lossy();
    let head = head.to_lowercase();
    let header = |name| {
        head.lines()
            .find_map(|line| line.strip_prefix(name))
            .unwrap_or("none")
    };
    let (content_type, depth) = (header("content-type: "), header("x-bramble-depth: "));
    let summary = format!("{method} {value} {} {depth}", content_type.split(';').next()?);
    let refusal = r#"text/plain
X-Bramble-I18n: {"id":"helpers.no-grant","args":{"namespace":"lab"}}"#;
    let outage = "text/plain\nX-Bramble-I18n: {\"id\":\"helpers.no-leader\"}";
    let (status, content_type, body): (_, _, &[u8]) = match (service, &*value) {
        (_, "outage") => (503, outage, b"there is currently no leader\n"),
        ("call/?name", "echo") => (200, content_type, body),
        ("call/?name", "broken") => (418, "text/plain", b"out of tea\n"),
        ("call/?name", "loop") => (
            500,
            "text/plain",
            b"line 2: functions have called or triggered each other 10 times\n",
        ),
        ("call/?name", _) => (200, "text/plain", summary.as_bytes()),
        (_, "forbidden") => (403, refusal, b"not allowed\n"),
        _ => {
            stored.insert(
                value.to_string(),
                format!("{} {depth}", String::from_utf8_lossy(body)),
            );
            (200, "text/plain", b"")
        }
    };
    let head = format!(
        "HTTP/1.1 {status} Told\nConnection: close\nContent-Type: {content_type}\nContent-Length: {}\n\n",
        body.len()
    );
    Some([head.replace('\n', "\r\n").as_bytes(), body].concat())
}

fn store_response(stored: &mut BTreeMap<String, String>, head: &str, body: Vec<u8>) -> (u16, String) {
    let mut parts = head.split(' ');
    let (method, target) = (parts.next().unwrap(), parts.next().unwrap());
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let decode = |text: &str| percent_decode_str(text).decode_utf8().unwrap().into_owned();
    let key = decode(path.strip_prefix("/kv/").unwrap());
    let value = decode(query.split_once('=').map_or("", |(_, value)| value));
    match method {
        _ if key == "full" => (429, "Too much is written; wait a moment.\n".to_owned()),
        "GET" if key.is_empty() => {
            let keys: Vec<_> = stored.keys().filter(|key| key.starts_with(&value)).collect();
            (200, serde_json::to_string(&keys).unwrap())
        }
        "GET" => stored
            .get(&key)
            .map_or((404, "nothing\n".to_owned()), |found| (200, found.clone())),
        "PUT" => {
            stored.insert(key, String::from_utf8(body).unwrap());
            (204, String::new())
        }
        "DELETE" => {
            stored.remove(&key);
            (204, String::new())
        }
        "POST" => {
            let current: i64 = stored.get(&key).map_or(0, |current| current.parse().unwrap());
            let sum = (current + value.parse::<i64>().unwrap()).to_string();
            stored.insert(key, sum.clone());
            (200, sum)
        }
        other => panic!("{other}"),
    }
}

/// Starts a DNS server and returns its port. It resolves `school.test`, and resolves `long.test` only over TCP.
pub fn dns() -> u16 {
    // Retry until a port is free for both TCP and UDP.
    let (udp, tcp) = (0..100)
        .find_map(|_| {
            let tcp = TcpListener::bind("127.0.0.1:0").ok()?;
            let udp = UdpSocket::bind(tcp.local_addr().ok()?).ok()?;
            Some((udp, tcp))
        })
        .unwrap();
    let port = udp.local_addr().unwrap().port();
    thread::spawn(move || {
        let mut buffer = [0; 512];
        while let Ok((length, from)) = udp.recv_from(&mut buffer) {
            udp.send_to(&dns_response(&buffer[..length], true), from).unwrap();
        }
    });
    thread::spawn(move || {
        for stream in tcp.incoming() {
            serve_dns_over_tcp(stream.unwrap());
        }
    });
    port
}

fn serve_dns_over_tcp(mut stream: TcpStream) {
    let mut length = [0; 2];
    stream.read_exact(&mut length).unwrap();
    let mut query = vec![0; usize::from(u16::from_be_bytes(length))];
    stream.read_exact(&mut query).unwrap();
    let response = dns_response(&query, false);
    let length = u16::try_from(response.len()).unwrap().to_be_bytes();
    stream
        .write_all(&[&length, response.as_slice()].concat())
        .unwrap();
}

fn dns_response(query: &[u8], over_udp: bool) -> Vec<u8> {
    let query = Packet::parse(query).unwrap();
    let question = query.questions[0].clone();
    let name = question.qname.to_string();
    let mut reply = Packet::new_reply(query.id());
    reply.questions.push(question.clone());
    let is_type = |kind: TYPE| question.qtype == kind.into();
    let data = match name.as_str() {
        "school.test" if is_type(TYPE::A) => vec![RData::A(A { address: 0x0a00_0007 })],
        "school.test" if is_type(TYPE::AAAA) => vec![RData::AAAA(AAAA { address: 1 })],
        "school.test" if is_type(TYPE::MX) => vec![RData::MX(MX {
            preference: 10,
            exchange: Name::new_unchecked("mail.school.test"),
        })],
        "school.test" if is_type(TYPE::TXT) => {
            vec![RData::TXT(TXT::new().with_string("v=spf1 -all").unwrap())]
        }
        "long.test" if over_udp => {
            reply.set_flags(PacketFlag::TRUNCATION);
            Vec::new()
        }
        "long.test" => vec![RData::TXT(TXT::new().with_string("the whole truth").unwrap())],
        _ => {
            *reply.rcode_mut() = RCODE::NameError;
            Vec::new()
        }
    };
    for data in data {
        let record = ResourceRecord::new(question.qname.clone(), CLASS::IN, 60, data);
        reply.answers.push(record);
    }
    reply.build_bytes_vec().unwrap()
}
