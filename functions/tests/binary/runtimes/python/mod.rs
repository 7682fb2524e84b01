//! Tests the Python runtime. Most tests use the watchdog protocol directly, so that they can read the runtime's log.

mod byte_code;
mod checks;
mod console;
mod console_kit;
mod course;
mod handlers;
mod map;
mod mistakes;
mod parent;
mod scripts;
mod workspace;

use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command};

use rustix::process::{Pid, Signal, kill_process_group};
use tempfile::TempDir;

use crate::programs::Programs;

const LOAD: u32 = 0;
const CALL: u32 = 1;
const STOP: u32 = 2;
const FILES: u32 = 3;

const TEXT: &str = "text/plain; charset=utf-8";
const HTML: &str = "text/html; charset=utf-8";
const RUN_HEADER: &str = "x-function-run: 0123abcd";
const KIT: (&str, &str) = ("BRAMBLE_PYTHON_KIT", "/usr/lib/python3/dist-packages");

fn functions() -> Command {
    thread_local! {
        static PROGRAMS: Programs = Programs::find();
    }
    PROGRAMS.with(Programs::functions)
}

/// A running Python interpreter. Its temporary folder holds the source code in `code` and the output in `log`.
struct Runtime {
    child: Child,
    socket: UnixStream,
    folder: TempDir,
    last_call: u32,
    /// How many working folders it has handed over.
    handed_over: usize,
}

#[derive(Debug)]
struct Response {
    call: u32,
    head: String,
    body: String,
}

impl Response {
    fn status(&self) -> &str {
        &self.head[..3]
    }

    fn header(&self, name: &str) -> Vec<&str> {
        let pairs = self.head.lines().filter_map(|line| line.split_once(": "));
        pairs
            .filter(|pair| pair.0.eq_ignore_ascii_case(name))
            .map(|pair| pair.1)
            .collect()
    }

    /// Returns the status, the content type and the body.
    fn summary(&self) -> (&str, &str, &str) {
        (self.status(), self.header("content-type")[0], &self.body)
    }
}

impl Runtime {
    fn new(code: &str) -> Self {
        Self::with_files(&[("handler.py", code)], &[])
    }

    fn with_files(files: &[(&str, &str)], env: &[(&str, &str)]) -> Self {
        let mut runtime = Self::unloaded(files, env);
        runtime.send(LOAD, 0, "", "");
        runtime.receive();
        runtime
    }

    /// Starts an interpreter without loading the code, as the watchdog does for a job.
    fn unloaded(files: &[(&str, &str)], env: &[(&str, &str)]) -> Self {
        let folder = TempDir::new().unwrap();
        let code = folder.path().join("code");
        for (name, text) in files {
            let file = code.join(name);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }
        let log = File::options()
            .create(true)
            .append(true)
            .open(folder.path().join("log"))
            .unwrap();
        let (socket, child_socket) = UnixStream::pair().unwrap();
        socket.set_read_timeout(Some(wait::LIMIT)).unwrap();
        let child = functions()
            .args(["runtime", "python"])
            .arg(code)
            .env("TMPDIR", folder.path())
            .envs(env.iter().copied())
            .stdin(OwnedFd::from(child_socket))
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .process_group(0)
            .spawn()
            .unwrap();
        Self {
            child,
            socket,
            folder,
            last_call: 0,
            handed_over: 0,
        }
    }

    fn send(&mut self, kind: u32, call: u32, head: &str, body: &str) {
        let length = |text: &str| u32::try_from(text.len()).unwrap();
        let numbers = [kind, call, length(head), length(body)].map(u32::to_ne_bytes);
        let message = [numbers.as_flattened(), head.as_bytes(), body.as_bytes()].concat();
        self.socket.write_all(&message).unwrap();
    }

    fn receive(&mut self) -> Response {
        let [kind, call, head, body] = [(); 4].map(|()| {
            let mut bytes = [0; 4];
            self.socket.read_exact(&mut bytes).unwrap();
            u32::from_ne_bytes(bytes)
        });
        let [head, body] = [head, body].map(|length| {
            let mut bytes = Vec::new();
            (&self.socket)
                .take(length.into())
                .read_to_end(&mut bytes)
                .unwrap();
            String::from_utf8_lossy(&bytes).into_owned()
        });
        if kind == FILES {
            self.handed_over += 1;
            fs::remove_dir_all(Path::new(&body).parent().unwrap()).unwrap();
            return self.receive();
        }
        Response { call, head, body }
    }

    /// Starts a call and returns its number. Header names must be in lower case.
    fn start_call(&mut self, target: &str, headers: &[&str], body: &str) -> u32 {
        self.last_call += 1;
        let head = [&["POST", target], headers].concat().join("\n");
        self.send(CALL, self.last_call, &head, body);
        self.last_call
    }

    fn request(&mut self, target: &str, headers: &[&str], body: &str) -> Response {
        self.start_call(target, headers, body);
        self.receive()
    }

    fn post(&mut self, body: &str) -> Response {
        self.request("/", &[], body)
    }

    fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("log")).unwrap()
    }
}

impl Drop for Runtime {
    fn drop(&mut self) {
        _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        _ = self.child.wait();
    }
}
