//! Supervises one console run. Each stream has a thread with blocking I/O, so an idle run uses almost no CPU.

use std::env;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, IsTerminal, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process;
use std::sync::{Arc, Weak, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use rustix::process::{Pid, Signal, getpid, kill_process, set_child_subreaper};

use super::folder::{self, WorkingFolder};
use super::keyboard::{self, Mode};
use super::program::{self, Streams};
use crate::changes;
use crate::config::MEMORY_LIMIT;
use crate::link::{CONTROL, EVENT, INPUT, INPUT_END, Link, MAX_PAYLOAD};
use crate::scratch::Scratch;
use crate::usage::{self, Sample, Spent};

/// The output rate limits, in bytes per second. A program that writes faster is slowed down, and no output is lost.
const TERMINAL_RATE: f64 = 128e3;
const EVENT_RATE: f64 = 512e3;
const PIPE_RATE: f64 = 4e6;

/// The shortest pause between two frames of a stream, during which small writes are combined.
const MIN_PAUSE: Duration = Duration::from_millis(4);

/// How long a program has to close its files and switch off its GPIO pins after it is asked to stop.
const STOP_GRACE: Duration = Duration::from_secs(1);

/// How long a program has after its last warning, `SIGURG`, on which the Python runtime flushes all open files. Other
/// programs ignore that signal.
const FLUSH_GRACE: Duration = Duration::from_millis(500);

/// The name of the event socket, and how many of the program's processes may be connected to the socket at once.
const SOCKET: &str = "events";
const MAX_CONNECTIONS: usize = 8;

/// The name of the file that holds the assertions when a pupil's program is checked.
const CHECK_FILE: &str = "check";

struct Supervisor {
    link: Link,
    has_exited: Mutex<bool>,
    exit: Condvar,
    connections: Mutex<Vec<Weak<UnixStream>>>,
}

/// Implements `fwatchdog -console SOURCE PROGRAM ARGUMENT…`. Standard input is the connection to the node.
pub(crate) fn supervise(mut arguments: impl Iterator<Item = String>) -> io::Result<()> {
    let supervisor = Arc::new(Supervisor {
        link: Link::new(io::stdin().as_fd().try_clone_to_owned()?.into()),
        has_exited: Mutex::default(),
        exit: Condvar::new(),
        connections: Mutex::default(),
    });
    let (source, home) = (arguments.next().unwrap_or_default(), folder::home(process::id()));
    let result = supervisor.run(source.as_ref(), &home, arguments);
    changes::remove(&home);
    match result {
        Ok(version) => supervisor.link.control("done", version.to_string())?,
        Err(error) => supervisor.link.control("failed", error.to_string())?,
    }
    // Exiting with unread input would reset the connection, and the node could lose the result.
    io::copy(&mut io::stdin(), &mut io::sink()).map(drop)
}

impl Supervisor {
    /// Runs the program and sends the files it changed to the node. Returns the source code version that the run
    /// started from.
    fn run(
        self: &Arc<Self>,
        source: &Path,
        home: &Path,
        runtime: impl Iterator<Item = String>,
    ) -> io::Result<u64> {
        let folder = WorkingFolder::create(source, home)?;
        let start = String::from_utf8(folder.receive_changes(&self.link)?).unwrap_or_default();
        let mut lines = start.trim_start_matches("start ").splitn(5, '\n');
        let (Some(size), Some(arguments), check) = (lines.next(), lines.next(), lines.next()) else {
            return Err(io::ErrorKind::InvalidData.into());
        };
        // Bind with a relative path, because the full path may be too long for a socket address.
        env::set_current_dir(home)?;
        let listener = UnixListener::bind(SOCKET)?;
        let mut command = super::self_command("-console-program");
        command
            .args(runtime)
            .arg(&folder.path)
            .env("BRAMBLE_CONSOLE", format!("/proc/{}/cwd/{SOCKET}", process::id()))
            .env("BRAMBLE_CONSOLE_ARGS", arguments);
        let assertions = check.filter(|line| !line.is_empty());
        if let Some(assertions) = assertions {
            // Pass the assertions in a file, which the runtime deletes before the program starts. The program would be
            // able to read an environment variable.
            fs::write(home.join(CHECK_FILE), assertions)?;
            command.env("BRAMBLE_CONSOLE_CHECK", home.join(CHECK_FILE));
        }
        if let (Some(name), Some(text)) = (lines.next(), lines.next()) {
            fs::write(folder.path.join(name), text)?;
        }
        let (streams, rate) = match size {
            "" => (Streams::pipes(&mut command)?, PIPE_RATE),
            size => (Streams::terminal(&mut command, size)?, TERMINAL_RATE),
        };
        set_child_subreaper(Some(getpid()))?;
        let kills = usage::out_of_memory_kills();
        let check_start = assertions.is_some().then(Sample::take);
        let pid = Pid::from_child(&command.spawn()?);
        // Dropping the command closes the supervisor's duplicates of the program's stdin, stdout and stderr.
        drop(command);

        let mut readers = Vec::new();
        for (kind, output) in streams.outputs {
            readers.push(self.spawn(move |this| this.send_output(kind, output, rate))?);
        }
        let (sender, input) = mpsc::channel();
        self.spawn(move |this| this.write_input(&input, streams.input))?;
        self.spawn(move |this| {
            this.receive(&sender, streams.terminal.as_ref());
            if let Some(start) = check_start
                && !this.exits_within(Duration::ZERO)
            {
                this.report_delay(&start);
            }
            this.stop(pid);
        })?;
        let listening = UnixStream::from(listener.as_fd().try_clone_to_owned()?);
        readers.push(self.spawn(move |this| this.accept(&listener))?);

        let code = program::wait(pid)?;
        *self.has_exited.lock() = true;
        self.exit.notify_all();
        program::kill_descendants(pid);
        // Stop listening. Connections that are already in the backlog will still be accepted.
        listening.shutdown(std::net::Shutdown::Read)?;
        readers.into_iter().for_each(|reader| _ = reader.join());
        if usage::out_of_memory_kills() != kills {
            self.report_excess(home)?;
        }
        self.link.control("exit", code.to_string())?;
        let version = folder.version;
        if check.is_none() {
            folder.send_changes(&self.link)?;
        }
        Ok(version)
    }

    fn spawn(self: &Arc<Self>, work: impl FnOnce(&Arc<Self>) + Send + 'static) -> io::Result<JoinHandle<()>> {
        let this = self.clone();
        thread::Builder::new()
            .stack_size(128 << 10)
            .spawn(move || work(&this))
    }

    /// Waits up to `time` for the program to exit, and returns whether it has.
    fn exits_within(&self, time: Duration) -> bool {
        let mut has_exited = self.has_exited.lock();
        self.exit
            .wait_while_for(&mut has_exited, |has_exited| !*has_exited, time);
        *has_exited
    }

    fn send_paced(&self, kind: u8, payload: &[u8], rate: f64) {
        // Ignore send errors, because `receive` stops the program if the node has disconnected.
        _ = self.link.send(kind, payload);
        self.exits_within(Duration::from_secs_f64(payload.len() as f64 / rate).max(MIN_PAUSE));
    }

    fn send_output(&self, kind: u8, mut output: File, rate: f64) {
        let mut buffer = vec![0; 32 << 10];
        let is_terminal = output.is_terminal();
        let mut announced = Mode::Lines;
        loop {
            let count = if is_terminal && keyboard::stays_silent(&output) {
                0
            } else if let Ok(count @ 1..) = output.read(&mut buffer) {
                count
            } else {
                return;
            };
            // The mode goes first, so that typing is already hidden when the prompt for a password appears.
            let mode = Mode::of(&output);
            if mode != announced {
                announced = mode;
                _ = self.link.send(EVENT, mode.event().as_bytes());
            }
            if count > 0 {
                self.send_paced(kind, &buffer[..count], rate);
            }
        }
    }

    fn accept(self: &Arc<Self>, listener: &UnixListener) {
        let mut readers: Vec<JoinHandle<()>> = Vec::new();
        while let Ok((connection, _)) = listener.accept() {
            readers.retain(|reader| !reader.is_finished());
            // Set a write timeout, so that events are dropped if the program does not read them.
            if readers.len() < MAX_CONNECTIONS && connection.set_write_timeout(Some(MIN_PAUSE)).is_ok() {
                let (connection, mut connections) = (Arc::new(connection), self.connections.lock());
                connections.retain(|other| other.strong_count() > 0);
                connections.push(Arc::downgrade(&connection));
                readers.extend(self.spawn(move |this| this.send_events(&connection)));
            }
        }
        readers.into_iter().for_each(|reader| _ = reader.join());
    }

    fn send_events(&self, connection: &UnixStream) {
        let mut reader = BufReader::new(connection);
        loop {
            let mut line = Vec::new();
            _ = reader
                .by_ref()
                .take(MAX_PAYLOAD.into())
                .read_until(b'\n', &mut line);
            let Some(event) = line.strip_suffix(b"\n") else {
                return;
            };
            self.send_paced(EVENT, event, EVENT_RATE);
        }
    }

    /// Writes chunks to the program's input, where `None` means end of file. Each chunk is acknowledged, because the
    /// node limits the amount of pending input.
    fn write_input(&self, chunks: &mpsc::Receiver<Option<Vec<u8>>>, input: File) {
        let mut input = Some(input);
        for chunk in chunks {
            match (chunk, &mut input) {
                (Some(chunk), Some(open)) => _ = open.write_all(&chunk),
                (None, Some(open)) if open.is_terminal() => _ = open.write_all(b"\x04"),
                _ => input = None,
            }
            _ = self.link.control("read", "");
        }
    }

    /// Handles frames from the node until the node sends a stop command or disconnects.
    fn receive(&self, input: &mpsc::Sender<Option<Vec<u8>>>, terminal: Option<&File>) {
        while let Ok((kind, mut payload)) = self.link.receive() {
            match kind {
                INPUT => _ = input.send(Some(payload)),
                INPUT_END => _ = input.send(None),
                EVENT => {
                    payload.push(b'\n');
                    for connection in self.connections.lock().iter().filter_map(Weak::upgrade) {
                        _ = connection.as_ref().write_all(&payload);
                    }
                }
                CONTROL => match (String::from_utf8_lossy(&payload).split_once(' '), terminal) {
                    (Some(("resize", size)), Some(terminal)) => program::resize(terminal, size),
                    (Some(("stop", _)), _) => break,
                    _ => {}
                },
                _ => {}
            }
        }
    }

    /// Tells the node if the files on the file system of `home` are to blame for a lack of memory.
    fn report_excess(&self, home: &Path) -> io::Result<()> {
        let scratch = Scratch {
            folders: vec![home.to_owned()],
            memory_limit_bytes: env::var(MEMORY_LIMIT).ok().and_then(|bytes| bytes.parse().ok()),
        };
        if scratch.excess().is_some() {
            self.link.control("full", "")?;
            // Listing the files may need more memory than is left. The watchdog must survive to delete them.
            _ = fs::write("/proc/self/oom_score_adj", "1000");
        }
        Ok(())
    }

    /// Sends an event if a checked program that is about to be stopped was kept waiting.
    fn report_delay(&self, start: &Sample) {
        let cause = match Sample::take().since(start) {
            Spent::Starved => "processor",
            Spent::Waiting if usage::has_connection() => "response",
            _ => return,
        };
        let event = format!(r#"{{"type":"delayed","cause":"{cause}"}}"#);
        _ = self.link.send(EVENT, event.as_bytes());
    }

    fn stop(&self, pid: Pid) {
        if !self.exits_within(Duration::ZERO) {
            program::signal(pid, Signal::INT);
        }
        if !self.exits_within(STOP_GRACE) {
            // Warn only the first process. One that it has forked would write the same buffers again.
            _ = kill_process(pid, Signal::URG);
        }
        if !self.exits_within(FLUSH_GRACE) {
            program::signal(pid, Signal::KILL);
        }
    }
}
