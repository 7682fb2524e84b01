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
    setups::{HELLO, two_nodes},
};

/// The number of measured requests.
const REQUESTS: u64 = 100;
const WARM_UP: u64 = 200;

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
    [PI_3, PI_2].iter().try_for_each(|pi| rows(pi, programs))
}

fn rows(pi: &Pi, programs: &Path) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let folder = |name: &str| directory.path().join(name);
    let (near_id, far_id) = two_nodes(directory.path())?;
    let (_function, at) = Process::start(&["upstream"])?;
    let upstream = at[0];

    let log = folder("log");
    let counted = |program| pi.command(programs, program, Some(&log));
    // QEMU has no 64-bit CPU without AES, but ChaCha20 is chosen if either side lacks it.
    let other_end = || PI_2.command(programs, "proxy", None);
    let gateway = |mut command: Command, home: &str, replica: String| {
        Process::announced(command.arg("gateway").arg(folder(home)).args([&replica, "0"]))
    };
    let far = |command| gateway(command, "far", format!("{upstream},{near_id}"));
    let hop = |first, second| {
        let (_far, far_at) = far(second)?;
        let (_near, at) = gateway(first, "near", format!("{far_id}@{}", far_at[1]))?;
        let count = count(at[0], HELLO, &log)?;
        ensure!(count.ran("poly1305"), "the hop did not use ChaCha20-Poly1305");
        Ok(count)
    };

    let of_nginx = {
        let mut command = counted("usr/sbin/nginx");
        command.args(["-g", "master_process off;"]);
        let (_nginx, at) = nginx::start_with(command, &folder("nginx"), upstream, Tls::None)?;
        count(at, "/", &log)?.each()
    };
    let row = |way: &str, each: u64| {
        let share = 100 * each / of_nginx;
        println!("{:<7}{way:<28}{each:>13}{share:>8} %", pi.arch);
    };
    row("nginx", of_nginx);
    {
        let (_gateway, at) = far(counted("proxy"))?;
        row("local", count(at[0], HELLO, &log)?.each());
    }
    let first = hop(counted("proxy"), other_end())?;
    row(&format!("hop, first node, {}", first.protocol()), first.each());
    let second = hop(other_end(), counted("proxy"))?;
    row(&format!("hop, second node, {}", second.protocol()), second.each());
    row("hop, both", first.each() + second.each());
    let (_watchdog, at) = watchdog(counted("fwatchdog"), upstream, directory.path())?;
    row("fwatchdog", count(at, "/", &log)?.each());
    Ok(())
}

/// Starts a watchdog in HTTP mode, in front of a function that is already running.
fn watchdog(mut command: Command, upstream: SocketAddr, folder: &Path) -> Result<(Process, SocketAddr)> {
    let address = process::free_address()?;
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
    ensure!(watchdog.listens(address)?, "fwatchdog does not listen");
    Ok((watchdog, address))
}

/// Warms up a connection, and then counts the instructions that are logged during further requests on it.
fn count(address: SocketAddr, path: &str, log: &Path) -> Result<Count> {
    let mut connection = TcpStream::connect(address)?;
    (0..WARM_UP).try_for_each(|_| ask(&mut connection, path))?;
    let from = log.metadata()?.len();
    (0..REQUESTS).try_for_each(|_| ask(&mut connection, path))?;
    Count::read(log, from..log.metadata()?.len())
}

fn ask(connection: &mut TcpStream, path: &str) -> Result<()> {
    connection.write_all(format!("GET {path} HTTP/1.1\r\nhost: bench\r\n\r\n").as_bytes())?;
    let mut answer = String::new();
    while !answer.ends_with("hello\n") {
        let mut piece = [0; 1024];
        let bytes = connection.read(&mut piece)?;
        answer.push_str(str::from_utf8(&piece[..bytes])?);
        ensure!(
            bytes > 0 && answer.starts_with("HTTP/1.1 200"),
            "a request failed: {answer}"
        );
    }
    Ok(())
}

/// Instruction counts by function name.
struct Count(HashMap<String, u64>);

impl Count {
    /// Counts the instructions of the blocks that ran within this byte range of the log.
    fn read(log: &Path, bytes: Range<u64>) -> Result<Self> {
        let mut functions = HashMap::new();
        let mut lengths = HashMap::new();
        let mut translated = None;
        let mut place = 0;
        for line in BufReader::new(File::open(log)?).lines() {
            let line = line?;
            if place >= bytes.end {
                break;
            } else if line == "OP:" {
                translated = None;
            } else if let Some(instruction) = line.strip_prefix(" ---- ") {
                // The line starts with the instruction's address. A block is identified by its first instruction.
                match address(instruction.split(' ').next(), &line) {
                    Ok(address) => {
                        let (block, length) = translated.get_or_insert((address, 0));
                        *length += 1;
                        lengths.insert(*block, *length);
                    }
                    // When the watchdog forks its function, both processes briefly write to the log and their lines
                    // interleave.
                    Err(_) if place < bytes.start => {}
                    Err(error) => return Err(error),
                }
            } else if place >= bytes.start && line.starts_with("Trace ") {
                // Trace 0: 0x7f… [base/address/flags/flags] function
                let length = lengths.get(&address(line.split('/').nth(1), &line)?);
                let function = line.split_once(']').map_or("", |(_, name)| name);
                *functions.entry(function.to_owned()).or_default() +=
                    length.with_context(|| format!("a block of unknown length ran: {line}"))?;
            }
            place += line.len() as u64 + 1;
        }
        ensure!(!functions.is_empty(), "QEMU's log shows no block that ran");
        Ok(Self(functions))
    }

    /// Returns the average number of instructions per request.
    fn each(&self) -> u64 {
        self.0.values().sum::<u64>() / REQUESTS
    }

    /// Returns whether functions whose names contain `pattern` ran as part of the requests, ignoring occasional
    /// background work.
    fn ran(&self, part: &str) -> bool {
        let named = self.0.iter().filter(|(name, _)| name.contains(part));
        named.map(|(_, instructions)| instructions).sum::<u64>() / REQUESTS > 100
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

fn address(hexadecimal: Option<&str>, line: &str) -> Result<u64> {
    let address = hexadecimal.and_then(|text| u64::from_str_radix(text, 16).ok());
    address.with_context(|| format!("QEMU's log has a line of unknown form: {line}"))
}
