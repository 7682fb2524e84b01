//! Starts the program of a console run, and provides ways to kill that program and all its descendants.

use std::convert::Infallible;
use std::fs::{self, File};
use std::io::{self, IsTerminal};
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::fs::{Mode, OFlags};
use rustix::process::{self, Pid, Signal, WaitOptions};
use rustix::pty;
use rustix::termios::{self, InputModes, OptionalActions, Winsize};

use crate::link::{ERRORS, OUTPUT};

/// The nice value of a console program, which gives it less CPU priority than calls to this replica. The node ensures
/// that calls to other replicas also take priority.
const NICENESS: i32 = 15;

/// The supervisor's ends of the program's standard streams.
pub(super) struct Streams {
    pub(super) input: File,
    /// The program's output streams, each paired with the kind of frame that carries it to the node.
    pub(super) outputs: Vec<(u8, File)>,
    pub(super) terminal: Option<File>,
}

impl Streams {
    pub(super) fn pipes(command: &mut Command) -> io::Result<Self> {
        let (input, output, errors) = (io::pipe()?, io::pipe()?, io::pipe()?);
        command.stdin(input.0).stdout(output.1).stderr(errors.1);
        Ok(Self {
            input: OwnedFd::from(input.1).into(),
            outputs: vec![
                (OUTPUT, OwnedFd::from(output.0).into()),
                (ERRORS, OwnedFd::from(errors.0).into()),
            ],
            terminal: None,
        })
    }

    pub(super) fn terminal(command: &mut Command, size: &str) -> io::Result<Self> {
        let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
        let terminal = File::from(rustix::fs::open("/dev/ptmx", flags, Mode::empty())?);
        pty::unlockpt(&terminal)?;
        let child_terminal = rustix::fs::open(pty::ptsname(&terminal, Vec::new())?, flags, Mode::empty())?;
        // Enable UTF-8 mode, so that Backspace erases a whole multi-byte character.
        let mut settings = termios::tcgetattr(&child_terminal)?;
        settings.input_modes |= InputModes::IUTF8;
        termios::tcsetattr(&child_terminal, OptionalActions::Now, &settings)?;
        resize(&terminal, size);
        command
            .stdin(child_terminal.try_clone()?)
            .stdout(child_terminal.try_clone()?)
            .stderr(child_terminal);
        command.env("TERM", "xterm-256color");
        Ok(Self {
            input: terminal.try_clone()?,
            outputs: vec![(OUTPUT, terminal.try_clone()?)],
            terminal: Some(terminal),
        })
    }
}

/// Sets a terminal's size from `ROWS COLUMNS`.
pub(super) fn resize(terminal: &File, size: &str) {
    if let Some((rows, columns)) = size.split_once(' ')
        && let (Ok(ws_row), Ok(ws_col)) = (rows.parse(), columns.parse())
    {
        _ = termios::tcsetwinsize(
            terminal,
            Winsize {
                ws_row,
                ws_col,
                ws_xpixel: 0,
                ws_ypixel: 0,
            },
        );
    }
}

/// Implements `fwatchdog -console-program PROGRAM ARGUMENT…`, which executes the program in a new session.
pub(crate) fn exec_program(mut arguments: impl Iterator<Item = String>) -> io::Result<Infallible> {
    process::set_parent_process_death_signal(Some(Signal::KILL))?;
    process::setsid()?;
    if io::stdin().is_terminal() {
        process::ioctl_tiocsctty(io::stdin())?;
    }
    _ = process::nice(NICENESS);
    // If the replica runs out of memory, the kernel should kill this program rather than the watchdog or the
    // supervisor.
    _ = fs::write("/proc/self/oom_score_adj", "1000");
    Err(Command::new(arguments.next().unwrap_or_default())
        .args(arguments)
        .exec())
}

/// Sends a signal to the process group of `pid`, or to that process alone if it is not a group leader.
pub(super) fn signal(pid: Pid, signal: Signal) {
    _ = process::kill_process_group(pid, signal).or_else(|_| process::kill_process(pid, signal));
}

/// Waits for the program to exit, and returns its exit code as a shell would.
pub(super) fn wait(program: Pid) -> io::Result<i32> {
    loop {
        if let Some((pid, status)) = process::wait(WaitOptions::empty())?
            && pid == program
        {
            let by_signal = 128 + status.terminating_signal().unwrap_or_default();
            return Ok(status.exit_status().unwrap_or(by_signal));
        }
    }
}

/// Kills any processes that the program left running. As each one dies, its children are reparented to the supervisor.
pub(super) fn kill_descendants(program: Pid) {
    _ = process::kill_process_group(program, Signal::KILL);
    while let Ok(exited) = process::wait(WaitOptions::NOHANG) {
        if exited.is_none() {
            children().for_each(|child| signal(child, Signal::KILL));
            _ = process::wait(WaitOptions::empty());
        }
    }
}

fn children() -> impl Iterator<Item = Pid> {
    let parent = format!("\nPPid:\t{}\n", std::process::id());
    fs::read_dir("/proc")
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(move |entry| {
            let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
            let status = fs::read(entry.path().join("status")).ok()?;
            String::from_utf8_lossy(&status).contains(&parent).then_some(pid)
        })
}
