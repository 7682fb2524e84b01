//! Locates and starts the binaries under test. By default, they come from the current Cargo build.
//!
//! To test other binaries, set `BRAMBLE_FUNCTIONS_UNDER_TEST` to a folder that contains `functions` and `fwatchdog`.
//! `BRAMBLE_EMULATOR` names the emulator that runs them, such as `qemu-aarch64-static`.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{env, fs, thread};

use tempfile::TempDir;

/// This timeout is generous, because processing the largest pictures takes 15 seconds and other tests compete for the
/// CPU.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(600);

pub struct Programs {
    functions: PathBuf,
    /// The path of `fwatchdog`, or `None` if only the `functions` package was built.
    watchdog: Option<PathBuf>,
    emulator: Option<String>,
    /// Mirrors an image's `/bin`, with an entry for each tool and for `functions`.
    bin: TempDir,
}

impl Programs {
    pub fn find() -> Self {
        let built = Path::new(env!("CARGO_BIN_EXE_functions"));
        let (functions, watchdog) = match env::var_os("BRAMBLE_FUNCTIONS_UNDER_TEST") {
            Some(folder) => {
                let folder = PathBuf::from(folder).canonicalize().unwrap();
                (folder.join("functions"), Some(folder.join("fwatchdog")))
            }
            None => {
                let sibling = built.with_file_name("fwatchdog");
                (built.to_owned(), sibling.exists().then_some(sibling))
            }
        };
        let emulator = env::var("BRAMBLE_EMULATOR").ok().filter(|text| !text.is_empty());
        let bin = TempDir::new().unwrap();
        let programs = Self {
            functions,
            watchdog,
            emulator,
            bin,
        };
        let list = programs.list();
        let tools = list["tools"]
            .as_array()
            .unwrap()
            .iter()
            .map(|tool| tool.as_str().unwrap());
        for tool in tools.chain(["functions"]) {
            programs.install_tool(tool);
        }
        programs
    }

    /// Adds a tool to `bin` as a symlink. Under an emulator it adds a wrapper script, because the kernel cannot run
    /// binaries for another architecture.
    fn install_tool(&self, name: &str) {
        let Some(emulator) = &self.emulator else {
            return std::os::unix::fs::symlink(&self.functions, self.bin.path().join(name)).unwrap();
        };
        let functions = self.functions.display();
        let tool = if name == "functions" {
            String::new()
        } else {
            format!("tool {name}")
        };
        self.put_script(name, &format!("exec {emulator} {functions} {tool} \"$@\""));
    }

    /// Installs a shell script in the functions' `PATH`, where it shadows any system program called `name`.
    pub fn put_script(&self, name: &str, script: &str) {
        let path = self.bin.path().join(name);
        fs::write(&path, format!("#!/bin/sh\n{script}\n")).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    pub fn is_emulated(&self) -> bool {
        self.emulator.is_some()
    }

    pub fn has_watchdog(&self) -> bool {
        self.watchdog.is_some()
    }

    fn command(&self, program: &Path) -> Command {
        let mut command = match &self.emulator {
            Some(emulator) => {
                let mut command = Command::new(emulator);
                command.arg(program);
                command
            }
            None => Command::new(program),
        };
        let path = env::var("PATH").unwrap_or_default();
        command
            .env_clear()
            .env("PATH", format!("{}:{path}", self.bin.path().display()));
        command
    }

    /// Returns a command that runs `functions` with only `PATH` in its environment.
    pub fn functions(&self) -> Command {
        self.command(&self.functions)
    }

    /// Returns a command that runs `fwatchdog` in the same way, if it has been built.
    pub fn watchdog(&self) -> Option<Command> {
        Some(self.command(self.watchdog.as_ref()?))
    }

    /// Returns the output of `functions list --json`.
    pub fn list(&self) -> serde_json::Value {
        let output = self.functions().args(["list", "--json"]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        serde_json::from_slice(&output.stdout).unwrap()
    }

    /// Starts a function with the same command and environment as its container image.
    pub fn start(&self, function: &serde_json::Value) -> Running {
        let port = wait::free_port();
        let text = |name: &str| function[name].as_str().unwrap_or_default().to_owned();
        let env: BTreeMap<String, String> = serde_json::from_value(function["env"].clone()).unwrap();
        let mut command = match text("mode").as_str() {
            "direct" => {
                let entrypoint: Vec<String> = serde_json::from_value(function["entrypoint"].clone()).unwrap();
                let mut command = match entrypoint[0].as_str() {
                    "functions" => self.functions(),
                    "fwatchdog" => self.command(
                        self.watchdog
                            .as_ref()
                            .expect("fwatchdog is missing: run `cargo build --workspace`"),
                    ),
                    other => panic!("{other}"),
                };
                command.args(&entrypoint[1..]);
                command
            }
            mode => {
                let mut command = self.command(self.watchdog.as_ref().unwrap());
                command
                    .env("mode", mode)
                    .env("fprocess", text("fprocess"))
                    .env("suppress_lock", "true")
                    .env("bramble_metrics_port", "0");
                command
            }
        };
        command
            .envs(env)
            .env(text("port_env"), port.to_string())
            .env("bramble_listen_address", "127.0.0.1")
            .stdin(Stdio::null());
        Running::start(command, port)
    }

    /// Returns the catalogue entry of the named function.
    pub fn catalogue_entry(&self, name: &str) -> serde_json::Value {
        let list = self.list();
        let mut functions = list["functions"].as_array().unwrap().iter();
        functions
            .find(|function| function["name"] == name)
            .unwrap()
            .clone()
    }

    /// Starts the named function.
    pub fn start_named(&self, name: &str) -> Running {
        self.start(&self.catalogue_entry(name))
    }
}

/// A running server, which is killed on drop.
pub struct Running {
    child: Child,
    pub port: u16,
}

/// A parsed HTTP response.
#[derive(Debug)]
pub struct HttpResponse {
    pub status: u16,
    /// Headers by lower-case name. The values of a repeated header are joined with newlines.
    pub headers: BTreeMap<String, String>,
    pub body: Vec<u8>,
}

impl HttpResponse {
    pub fn text(&self) -> String {
        String::from_utf8(self.body.clone()).unwrap()
    }
}

impl Running {
    fn start(mut command: Command, port: u16) -> Self {
        let running = Self {
            child: command.stderr(Stdio::null()).spawn().unwrap(),
            port,
        };
        wait::until(&format!("{command:?} to listen"), || {
            TcpStream::connect(("127.0.0.1", port))
        });
        running
    }

    pub fn post(&self, path: &str, body: &[u8]) -> HttpResponse {
        self.request("POST", path, &[], body)
    }

    pub fn get(&self, path: &str) -> HttpResponse {
        self.request("GET", path, &[], b"")
    }

    pub fn request(&self, method: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) -> HttpResponse {
        use std::io::Write;
        let mut stream = TcpStream::connect(("127.0.0.1", self.port)).unwrap();
        stream.set_read_timeout(Some(RESPONSE_TIMEOUT)).unwrap();
        let path = if path.starts_with('/') {
            path.to_owned()
        } else {
            format!("/{path}")
        };
        let mut head = format!("{method} {path} HTTP/1.0\r\nHost: function\r\n");
        for (name, value) in headers {
            head += &format!("{name}: {value}\r\n");
        }
        head += &format!("Content-Length: {}\r\n\r\n", body.len());
        let mut sender = stream.try_clone().unwrap();
        let request = [head.as_bytes(), body].concat();
        // The server may respond before it has read the whole request.
        let sending = thread::spawn(move || _ = sender.write_all(&request));
        let response = read_response(&mut BufReader::new(&mut stream));
        drop(stream);
        sending.join().unwrap();
        response
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the number of the server's child processes.
    pub fn children(&self) -> usize {
        let parent = format!("\nPPid:\t{}\n", self.child.id());
        let processes = fs::read_dir("/proc").unwrap().flatten();
        let statuses = processes.flat_map(|process| fs::read_to_string(process.path().join("status")));
        statuses.filter(|status| status.contains(&parent)).count()
    }

    /// Returns the server's resident memory in KiB.
    pub fn memory_kib(&self) -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.child.id())).unwrap();
        let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
        line.split_whitespace().nth(1).unwrap().parse().unwrap()
    }
}

fn read_response(stream: &mut impl BufRead) -> HttpResponse {
    let mut line = String::new();
    stream.read_line(&mut line).unwrap();
    let status = line
        .split(' ')
        .nth(1)
        .unwrap_or_else(|| panic!("{line:?}"))
        .parse()
        .unwrap();
    let mut headers = BTreeMap::new();
    loop {
        line.clear();
        stream.read_line(&mut line).unwrap();
        let Some((name, value)) = line.trim_end().split_once(':') else {
            break;
        };
        headers
            .entry(name.to_lowercase())
            .and_modify(|existing| *existing = format!("{existing}\n{}", value.trim()))
            .or_insert_with(|| value.trim().to_owned());
    }
    let mut body = Vec::new();
    // A server that rejects the body may reset the connection after responding.
    if let Err(error) = stream.read_to_end(&mut body) {
        assert!(!body.is_empty(), "{error}");
    }
    HttpResponse {
        status,
        headers,
        body,
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}
