//! Test helpers: a watchdog on a free port, a raw HTTP client, and a mock function server for http mode.

use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use rustix::process::{Pid, Signal};
use tempfile::TempDir;

/// A generous I/O timeout, which only failing tests reach.
pub const TIMEOUT: Duration = wait::LIMIT;

/// A timeout that is short enough to wait for, but long enough for the function to start and write its first output.
pub const SHORT_TIMEOUT: &str = "3s";

/// A script that blocks until the test calls [`Watchdog::release`].
pub const BLOCKING_SCRIPT: &str = "until [ -e $TMPDIR/go ]; do sleep 0.05; done";

/// A running `fwatchdog` with its own temporary directory.
pub struct Watchdog {
    pub port: u16,
    pub folder: TempDir,
    child: Child,
    stdin: Option<ChildStdin>,
    log: Arc<Mutex<String>>,
    reader: thread::JoinHandle<()>,
}

impl Watchdog {
    /// Starts a watchdog, and waits until it is listening and has written its lock file.
    pub fn start(variables: &[(&str, &str)]) -> Self {
        let watchdog = Self::start_unready(variables);
        wait::until("the lock file to be written", || watchdog.lock_file().exists());
        watchdog
    }

    /// Starts a watchdog, and waits only until it is listening.
    pub fn start_unready(variables: &[(&str, &str)]) -> Self {
        Self::start_in(TempDir::new().unwrap(), variables)
    }

    pub fn start_in(folder: TempDir, variables: &[(&str, &str)]) -> Self {
        Self::spawn(Command::new(env!("CARGO_BIN_EXE_fwatchdog")), folder, variables)
    }

    /// Starts a watchdog whose data segment is limited to `limit_kib`.
    pub fn start_with_memory_limit(limit_kib: u32, variables: &[(&str, &str)]) -> Self {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("ulimit -d {limit_kib} && exec \"$0\"")]);
        shell.arg(env!("CARGO_BIN_EXE_fwatchdog"));
        let watchdog = Self::spawn(shell, TempDir::new().unwrap(), variables);
        wait::until("the lock file to be written", || watchdog.lock_file().exists());
        watchdog
    }

    fn spawn(mut command: Command, folder: TempDir, variables: &[(&str, &str)]) -> Self {
        command.env_clear().env("PATH", std::env::var("PATH").unwrap());
        command
            .env("TMPDIR", folder.path())
            .env("port", "0")
            // Metrics are off unless a test sets a port, because all tests share one host.
            .env("bramble_metrics_port", "0")
            // These default timeouts are much longer than `TIMEOUT`, so a call only times out if a test sets a shorter
            // limit.
            .envs(["read_timeout", "write_timeout", "exec_timeout"].map(|name| (name, "10m")))
            .envs(variables.iter().copied());
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let log = Arc::new(Mutex::new(String::new()));
        let shared_log = log.clone();
        let mut stderr = BufReader::new(child.stderr.take().unwrap());
        let reader = thread::spawn(move || {
            let mut line = String::new();
            while stderr.read_line(&mut line).is_ok_and(|read| read > 0) {
                shared_log.lock().push_str(&line);
                line.clear();
            }
        });
        let mut watchdog = Self {
            port: 0,
            folder,
            stdin: child.stdin.take(),
            child,
            log,
            reader,
        };
        wait::until("the watchdog to listen", || {
            assert!(
                watchdog.child.try_wait().unwrap().is_none(),
                "ended early: {}",
                watchdog.log()
            );
            let log = watchdog.log();
            let port = log
                .split("Listening on port: ")
                .nth(1)
                .and_then(|rest| rest.lines().next());
            watchdog.port = port.map_or(0, |port| port.parse().unwrap());
            watchdog.port != 0
        });
        watchdog
    }

    pub fn lock_file(&self) -> PathBuf {
        self.folder.path().join(".lock")
    }

    pub fn log(&self) -> String {
        self.log.lock().clone()
    }

    pub fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    pub fn signal(&self, signal: Signal) {
        rustix::process::kill_process(self.pid(), signal).unwrap();
    }

    pub fn close_stdin(&mut self) {
        self.stdin = None;
    }

    /// Unblocks all calls that are running [`BLOCKING_SCRIPT`].
    pub fn release(&self) {
        fs::write(self.folder.path().join("go"), "").unwrap();
    }

    pub fn has_exited(&mut self) -> bool {
        self.child.try_wait().unwrap().is_some()
    }

    /// Waits until the watchdog has exited and all its output is in the log.
    pub fn wait_for_exit(&mut self) -> ExitStatus {
        let status = wait::until("the watchdog to exit", || self.child.try_wait().unwrap());
        wait::until("the end of the log", || self.reader.is_finished());
        status
    }

    /// Opens a connection to the watchdog.
    pub fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(("127.0.0.1", self.port)).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.set_write_timeout(Some(TIMEOUT)).unwrap();
        stream
    }

    /// Sends a request on a new connection and returns the response.
    pub fn request(&self, method: &str, target: &str, headers: &[(&str, &str)], body: &[u8]) -> Response {
        let mut stream = self.connect();
        send(&mut stream, method, target, headers, body);
        Response::read(&mut stream).expect("no response")
    }

    pub fn get(&self, target: &str) -> Response {
        self.request("GET", target, &[], b"")
    }

    pub fn post(&self, body: &[u8]) -> Response {
        self.request("POST", "/", &[], body)
    }

    /// Writes a shell script and returns the `fprocess` that runs it.
    pub fn script(folder: &TempDir, text: &str) -> String {
        let path = folder.path().join("function.sh");
        fs::write(&path, text).unwrap();
        format!("sh {}", path.display())
    }

    /// Starts a watchdog for a shell script, and waits until it is ready.
    pub fn for_script(text: &str, variables: &[(&str, &str)]) -> Self {
        let folder = TempDir::new().unwrap();
        let fprocess = Self::script(&folder, text);
        let watchdog = Self::start_in(folder, &[&[("fprocess", fprocess.as_str())], variables].concat());
        wait::until("the watchdog to be ready", || watchdog.lock_file().exists());
        watchdog
    }

    /// Waits until a script has written `count` pids to the file `ids`, and returns them.
    pub fn wait_for_pids(&self, count: usize) -> Vec<i32> {
        let file = self.folder.path().join("ids");
        wait::until("the function's process ids", || {
            let text = fs::read_to_string(&file).unwrap_or_default();
            let ids: Vec<_> = text.lines().filter_map(|line| line.parse().ok()).collect();
            (ids.len() == count).then_some(ids)
        })
    }

    /// Returns the pid and state of each of the watchdog's children.
    pub fn children(&self) -> Vec<(i32, char)> {
        let parent = self.pid().as_raw_nonzero().get();
        processes()
            .into_iter()
            .filter(|p| p.parent == parent)
            .map(|p| (p.id, p.state))
            .collect()
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

/// Sends a request with `Connection: close`.
pub fn send(stream: &mut TcpStream, method: &str, target: &str, headers: &[(&str, &str)], body: &[u8]) {
    let mut head = format!("{method} {target} HTTP/1.1\r\nHost: test\r\nConnection: close\r\n");
    for (name, value) in headers {
        head.push_str(&format!("{name}: {value}\r\n"));
    }
    if !body.is_empty() {
        head.push_str(&format!("Content-Length: {}\r\n", body.len()));
    }
    head.push_str("\r\n");
    stream.write_all(head.as_bytes()).unwrap();
    // Send a large body from another thread, because the response may start before the request is complete.
    if body.len() > 64 * 1024 {
        let (mut stream, body) = (stream.try_clone().unwrap(), body.to_vec());
        thread::spawn(move || stream.write_all(&body));
    } else {
        stream.write_all(body).unwrap();
    }
}

/// A parsed HTTP response.
#[derive(Debug)]
pub struct Response {
    pub status: u16,
    headers: Vec<(String, String)>,
    pub body: Vec<u8>,
}

impl Response {
    /// Reads a response until the connection closes. Returns `None` if it closes before the headers are complete.
    pub fn read(stream: &mut TcpStream) -> Option<Self> {
        let mut reader = BufReader::new(stream);
        let (status, headers) = read_head(&mut reader)?;
        let rest = read_rest(reader);
        let mut response = Self {
            status,
            headers,
            body: Vec::new(),
        };
        response.body = if response.header("transfer-encoding").is_some() {
            decode_chunked(&rest)
        } else {
            rest
        };
        Some(response)
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        let found = self
            .headers
            .iter()
            .find(|(key, _)| key.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }

    pub fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }
}

/// Reads until the connection is closed or reset.
pub fn read_rest(mut reader: impl Read) -> Vec<u8> {
    let mut rest = Vec::new();
    _ = reader.read_to_end(&mut rest).inspect_err(assert_closed);
    rest
}

/// Panics on a read timeout, so that it is not mistaken for a closed connection.
fn assert_closed(error: &io::Error) {
    assert_ne!(
        error.kind(),
        io::ErrorKind::WouldBlock,
        "the connection is still open"
    );
}

/// Reads a response's status and headers.
pub fn read_head(reader: &mut impl BufRead) -> Option<(u16, Vec<(String, String)>)> {
    let mut lines = Vec::new();
    loop {
        let mut line = String::new();
        if reader.read_line(&mut line).inspect_err(assert_closed).ok()? == 0 {
            return None;
        }
        if line.trim().is_empty() {
            break;
        }
        lines.push(line);
    }
    let status = lines[0].split(' ').nth(1)?.parse().ok()?;
    let headers = lines[1..].iter().filter_map(|line| line.split_once(':'));
    Some((
        status,
        headers
            .map(|(name, value)| (name.to_owned(), value.trim().to_owned()))
            .collect(),
    ))
}

fn decode_chunked(mut rest: &[u8]) -> Vec<u8> {
    let mut body = Vec::new();
    while let Some(end) = rest.windows(2).position(|pair| pair == b"\r\n") {
        let size = usize::from_str_radix(std::str::from_utf8(&rest[..end]).unwrap(), 16).unwrap();
        let chunk = rest.get(end + 2..end + 2 + size);
        let Some(chunk) = chunk.filter(|chunk| !chunk.is_empty()) else {
            break;
        };
        body.extend_from_slice(chunk);
        rest = &rest[end + 2 + size + 2..];
    }
    body
}

/// Returns 5 MiB of deterministic pseudo-random bytes.
pub fn binary_body() -> Vec<u8> {
    let mut state = 0x2545_f491_u32;
    let mut next = || {
        state ^= state << 13;
        state ^= state >> 17;
        state ^= state << 5;
        state.to_le_bytes()[0]
    };
    (0..5 * 1024 * 1024).map(|_| next()).collect()
}

/// An in-process mock of the function's server in http mode.
pub struct Upstream {
    pub url: String,
    connections: Arc<AtomicUsize>,
}

/// A request received by an [`Upstream`].
pub struct ReceivedRequest {
    pub head: String,
    pub body: Vec<u8>,
}

impl Upstream {
    /// Starts a keep-alive server that calls `handler` to write each response.
    pub fn start(handler: impl Fn(ReceivedRequest, &mut TcpStream) + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (connections, handler) = (Arc::new(AtomicUsize::new(0)), Arc::new(handler));
        let counter = connections.clone();
        thread::spawn(move || {
            for stream in listener.incoming() {
                let mut stream = stream.unwrap();
                let (handler, counter) = (handler.clone(), counter.clone());
                thread::spawn(move || {
                    let mut reader = BufReader::new(stream.try_clone().unwrap());
                    let mut is_first = true;
                    while let Some(received) = ReceivedRequest::read(&mut reader) {
                        // Count a connection only when its first request arrives, so that the watchdog's startup probes
                        // are not counted.
                        counter.fetch_add(usize::from(is_first), Ordering::SeqCst);
                        is_first = false;
                        handler(received, &mut stream);
                    }
                });
            }
        });
        Self { url, connections }
    }

    /// Returns the number of connections that have carried a request.
    pub fn connections(&self) -> usize {
        self.connections.load(Ordering::SeqCst)
    }
}

impl ReceivedRequest {
    fn read(reader: &mut BufReader<TcpStream>) -> Option<Self> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if reader.read_line(&mut head).ok()? == 0 {
                return None;
            }
        }
        let received = Self {
            head,
            body: Vec::new(),
        };
        let mut body = Vec::new();
        if let Some(length) = received.header("content-length") {
            body.resize(length.parse().unwrap(), 0);
            reader.read_exact(&mut body).ok()?;
        } else if received.header("transfer-encoding").is_some() {
            while !body.ends_with(b"0\r\n\r\n") {
                let read = reader.read_until(b'\n', &mut body).ok()?;
                assert_ne!(read, 0, "the body is truncated");
            }
            body = decode_chunked(&body);
        }
        Some(Self { body, ..received })
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        let pairs = self.head.lines().skip(1).filter_map(|line| line.split_once(':'));
        let mut found = pairs.filter(|(key, _)| key.eq_ignore_ascii_case(name));
        found.next().map(|(_, value)| value.trim())
    }

    /// Returns the request line without the HTTP version.
    pub fn target(&self) -> &str {
        self.head.lines().next().unwrap().trim_end_matches(" HTTP/1.1")
    }
}

/// Writes a response with a `Content-Length` header.
pub fn respond(stream: &mut TcpStream, status: &str, headers: &str, body: &[u8]) {
    let head = format!(
        "HTTP/1.1 {status}\r\n{headers}Content-Length: {}\r\n\r\n",
        body.len()
    );
    // Ignore errors, because some tests expect the watchdog to disconnect.
    _ = stream
        .write_all(head.as_bytes())
        .and_then(|()| stream.write_all(body));
}

pub struct Process {
    pub id: i32,
    pub parent: i32,
    pub state: char,
}

/// Lists all processes on this machine.
pub fn processes() -> Vec<Process> {
    let folders = fs::read_dir("/proc").unwrap().filter_map(Result::ok);
    let ids = folders.filter_map(|folder| folder.file_name().to_str()?.parse().ok());
    ids.filter_map(|id: i32| {
        let stat = fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
        // The format is "42 (name) S 1 …". The name can contain anything, so split at the last parenthesis.
        let mut fields = stat.rsplit_once(") ")?.1.split(' ');
        Some(Process {
            id,
            state: fields.next()?.parse().ok()?,
            parent: fields.next()?.parse().ok()?,
        })
    })
    .collect()
}

/// Whether the process exists and is not a zombie.
pub fn is_running(id: i32) -> bool {
    processes()
        .iter()
        .any(|process| process.id == id && process.state != 'Z')
}
