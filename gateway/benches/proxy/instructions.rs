//! Counts instructions per request on emulated ARM, where timings are meaningless. `scripts/bench-arm` builds the
//! binaries.
//!
//! QEMU logs each block of instructions when it is translated, and again each time it runs. One process is counted at a
//! time, including its threads and libraries but not the kernel.

use std::{
    collections::HashMap,
    fs::File,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    ops::Range,
    path::Path,
    process::{Command, Stdio},
};

use anyhow::{Context as _, Result, ensure};

use crate::{
    nginx::{self, Tls},
    process::{self, Process},
    setups::{HELLO, create_identities},
};

/// The number of measured requests.
const REQUESTS: u64 = 100;
const WARM_UP_REQUESTS: u64 = 200;

/// An emulated Pi model.
struct Pi {
    arch: &'static str,
    emulator: &'static str,
    cpu: &'static str,
}

const PI_3: Pi = Pi {
    arch: "arm64",
    emulator: "qemu-aarch64-static",
    cpu: "cortex-a53",
};
const PI_2: Pi = Pi {
    arch: "armv7",
    emulator: "qemu-arm-static",
    cpu: "cortex-a7",
};

impl Pi {
    /// Builds the QEMU command that runs this architecture's `program` from the `programs` directory.
    fn command(&self, programs: &Path, program: &str, log: Option<&Path>) -> Command {
        let root = programs.join(self.arch);
        let mut command = Command::new(self.emulator);
        command.args(["-cpu", self.cpu, "-L"]).arg(&root);
        command.args(["-E", &format!("LD_PRELOAD={}/slow-clock.so", root.display())]);
        if let Some(log) = log {
            command.args(["-d", "op,exec,nochain", "-D"]).arg(log);
        }
        command.arg(root.join(program));
        command
    }
}

pub(crate) fn run(programs: &Path) -> Result<()> {
    println!("\nInstructions for a request outside the kernel, on emulated ARM; the hop has ChaCha20");
    println!(
        "{:<7}{:<28}{:>13}{:>10}",
        "arch", "way", "instructions", "of nginx"
    );
    [PI_3, PI_2].iter().try_for_each(|pi| print_rows(pi, programs))
}

fn print_rows(pi: &Pi, programs: &Path) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let folder = |name: &str| directory.path().join(name);
    let (near_id, far_id) = create_identities(directory.path())?;
    let (_function, address) = Process::start(&["upstream"])?;
    let upstream = address[0];

    let log = folder("log");
    let counted = |program| pi.command(programs, program, Some(&log));
    // QEMU has no 64-bit CPU without AES, so the other end runs on a Pi 2. TLS uses ChaCha20 if either end lacks AES.
    let other_end = || PI_2.command(programs, "proxy", None);
    let gateway = |mut command: Command, home: &str, replica: String| {
        Process::spawn(command.arg("gateway").arg(folder(home)).args([&replica, "0"]))
    };
    let far = |command| gateway(command, "far", format!("{upstream},{near_id}"));
    let hop = |first, second| {
        let (_far, far_addresses) = far(second)?;
        let (_near, address) = gateway(first, "near", format!("{far_id}@{}", far_addresses[1]))?;
        let count = count(address[0], HELLO, &log)?;
        ensure!(count.ran("poly1305"), "the hop did not use ChaCha20-Poly1305");
        Ok(count)
    };

    let nginx_baseline = {
        let mut command = counted("usr/sbin/nginx");
        command.args(["-g", "master_process off;"]);
        let (_nginx, address) = nginx::start_with(command, &folder("nginx"), upstream, Tls::None)?;
        count(address, "/", &log)?.per_request()
    };
    let row = |setup: &str, instructions: u64| {
        let percent = 100 * instructions / nginx_baseline;
        println!("{:<7}{setup:<28}{instructions:>13}{percent:>8} %", pi.arch);
    };
    row("nginx", nginx_baseline);
    {
        let (_gateway, address) = far(counted("proxy"))?;
        row("local", count(address[0], HELLO, &log)?.per_request());
    }
    let first = hop(counted("proxy"), other_end())?;
    row(
        &format!("hop, first node, {}", first.protocol()),
        first.per_request(),
    );
    let second = hop(other_end(), counted("proxy"))?;
    row(
        &format!("hop, second node, {}", second.protocol()),
        second.per_request(),
    );
    row("hop, both", first.per_request() + second.per_request());
    let (_watchdog, address) = watchdog(counted("fwatchdog"), upstream, directory.path())?;
    row("fwatchdog", count(address, "/", &log)?.per_request());
    Ok(())
}

/// Starts a watchdog in HTTP mode, in front of a function that is already running.
fn watchdog(mut command: Command, upstream: SocketAddr, folder: &Path) -> Result<(Process, SocketAddr)> {
    let address = process::free_address();
    command
        .env("TMPDIR", folder)
        .env("mode", "http")
        .env("fprocess", "sleep infinity")
        .env("upstream_url", format!("http://{upstream}"))
        .env("port", address.port().to_string())
        .env("bramble_metrics_port", "0")
        .env("bramble_listen_address", "127.0.0.1")
        .env("bramble_exit_with_stdin", "true")
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let mut watchdog = Process(command.spawn()?);
    ensure!(
        watchdog.wait_until_listening(address)?,
        "fwatchdog is not listening"
    );
    Ok((watchdog, address))
}

/// Warms up a connection, sends more requests on it, and counts the instructions that QEMU logs for those requests.
fn count(address: SocketAddr, path: &str, log: &Path) -> Result<InstructionCounts> {
    let mut connection = TcpStream::connect(address)?;
    (0..WARM_UP_REQUESTS).try_for_each(|_| send_request(&mut connection, path))?;
    let from = log.metadata()?.len();
    (0..REQUESTS).try_for_each(|_| send_request(&mut connection, path))?;
    InstructionCounts::read(log, from..log.metadata()?.len())
}

fn send_request(connection: &mut TcpStream, path: &str) -> Result<()> {
    connection.write_all(format!("GET {path} HTTP/1.1\r\nhost: bench\r\n\r\n").as_bytes())?;
    let mut response = String::new();
    while !response.ends_with("hello\n") {
        let mut chunk = [0; 1024];
        let bytes = connection.read(&mut chunk)?;
        response.push_str(str::from_utf8(&chunk[..bytes])?);
        ensure!(
            bytes > 0 && response.starts_with("HTTP/1.1 200"),
            "a request failed: {response}"
        );
    }
    Ok(())
}

/// Instruction counts by function name.
struct InstructionCounts(HashMap<String, u64>);

impl InstructionCounts {
    /// Counts the instructions of the blocks that ran within this byte range of the log.
    fn read(log: &Path, bytes: Range<u64>) -> Result<Self> {
        let mut functions = HashMap::new();
        let mut lengths = HashMap::new();
        let mut translated = None;
        let mut offset = 0;
        for line in BufReader::new(File::open(log)?).lines() {
            let line = line?;
            if offset >= bytes.end {
                break;
            } else if line == "OP:" {
                translated = None;
            } else if let Some(instruction) = line.strip_prefix(" ---- ") {
                // The line starts with the instruction's address. A block is identified by its first instruction.
                match parse_address(instruction.split(' ').next(), &line) {
                    Ok(address) => {
                        let (block, length) = translated.get_or_insert((address, 0));
                        *length += 1;
                        lengths.insert(*block, *length);
                    }
                    // When the watchdog forks its function, both processes briefly write to the log and their lines
                    // interleave.
                    Err(_) if offset < bytes.start => {}
                    Err(error) => return Err(error),
                }
            } else if offset >= bytes.start && line.starts_with("Trace ") {
                // The line's format is `Trace 0: 0x7f… [base/address/flags/flags] function`.
                let length = lengths.get(&parse_address(line.split('/').nth(1), &line)?);
                let function = line.split_once(']').map_or("", |(_, name)| name);
                *functions.entry(function.to_owned()).or_default() +=
                    length.with_context(|| format!("a block of unknown length ran: {line}"))?;
            }
            offset += line.len() as u64 + 1;
        }
        ensure!(!functions.is_empty(), "QEMU's log shows no block that ran");
        Ok(Self(functions))
    }

    /// Returns the average number of instructions per request.
    fn per_request(&self) -> u64 {
        self.0.values().sum::<u64>() / REQUESTS
    }

    /// Returns whether functions whose names contain `pattern` ran as part of the requests, ignoring occasional
    /// background work.
    fn ran(&self, pattern: &str) -> bool {
        let matching = self.0.iter().filter(|(name, _)| name.contains(pattern));
        matching.map(|(_, instructions)| instructions).sum::<u64>() / REQUESTS > 100
    }

    /// Returns the protocol that was used between the nodes.
    fn protocol(&self) -> &'static str {
        // This is the mangled name of `h2::proto`.
        if self.ran("2h25proto") {
            "HTTP/2"
        } else {
            "HTTP/1.1"
        }
    }
}

fn parse_address(hexadecimal: Option<&str>, line: &str) -> Result<u64> {
    let address = hexadecimal.and_then(|text| u64::from_str_radix(text, 16).ok());
    address.with_context(|| format!("unrecognised line in QEMU's log: {line}"))
}
