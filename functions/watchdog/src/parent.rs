//! Controls the parent interpreter: a Python process that has imported libraries, and from which interpreters are forked.
//!
//! Its standard input is a socket, whose other end only the watchdog holds.
//!
//! | Message | Response |
//! | --- | --- |
//! | A line of module names, which may be empty | One byte, once they are imported |
//! | One byte with three standard streams and a private socket | The fork writes its pid to the private socket, and reads its folder and variables from it |

use std::env;
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rustix::fs::{Mode, OFlags, open};
use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags, sendmsg};
use rustix::process::{Pid, Signal, kill_process};
use rustix::stdio::{dup2_stdin, stdin};

use crate::config::{EXIT_WITH_STDIN, METRICS_PORT, PRIVATE_TMP};

/// Enough for the whole kit on a busy Pi with a slow card.
const IMPORT_TIMEOUT: Duration = Duration::from_secs(60);

/// The time limit for other responses. A function can suspend the parent, which blocks the watchdog for this long, once.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct Parent {
    pub(crate) pid: Pid,
    socket: UnixStream,
}

impl Parent {
    /// The command that a fork replaces.
    pub(crate) const REPLACES: &str = "functions runtime python";

    pub(crate) fn start() -> io::Result<Self> {
        let (socket, theirs) = UnixStream::pair()?;
        // Python adapts its streams to the kind of file, and those of a fork are pipes.
        let child = Command::new("functions")
            .args(["runtime", "python-parent"])
            .stdin(OwnedFd::from(theirs))
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .spawn()?;
        let pid = Pid::from_child(&child);
        Ok(Self { pid, socket })
    }

    /// Passes `parent` to the next watchdog, as its third argument and its standard input.
    pub(crate) fn hand_over(parent: Option<Self>, watchdog: &mut Command) {
        match parent {
            Some(Self { pid, socket }) => watchdog
                .arg(pid.as_raw_nonzero().to_string())
                .stdin(OwnedFd::from(socket)),
            None => watchdog.arg("-"),
        };
    }

    /// Takes over the previous watchdog's parent, and ensures that no child inherits the socket.
    pub(crate) fn inherit() -> io::Result<Option<Self>> {
        let argument = env::args_os().nth(3);
        let Some(pid) = argument.and_then(|pid| Pid::from_raw(pid.to_str()?.parse().ok()?)) else {
            return Ok(None);
        };
        let socket = stdin().try_clone_to_owned()?.into();
        dup2_stdin(open("/dev/null", OFlags::RDWR, Mode::empty())?)?;
        Ok(Some(Self { pid, socket }))
    }

    /// Imports `modules`, which are separated by spaces.
    pub(crate) fn import(&self, modules: &str) -> io::Result<()> {
        (&self.socket).write_all(format!("{modules}\n").as_bytes())?;
        receive::<1>(&self.socket, IMPORT_TIMEOUT).map(drop)
    }

    /// Whether the parent responds, which also shows that it has no child and that its pid has not been reused.
    pub(crate) fn responds(&self) -> bool {
        (&self.socket).write_all(b"\n").is_ok() && receive::<1>(&self.socket, RESPONSE_TIMEOUT).is_ok()
    }

    /// Forks an interpreter for the code in `folder`. It becomes a child of the watchdog, and leads a process group.
    /// After an error, no fork uses the `streams`.
    pub(crate) fn fork(
        &self,
        folder: &str,
        time_zone: Option<&str>,
        streams: [BorrowedFd<'_>; 3],
    ) -> io::Result<Pid> {
        let (mut private, theirs) = UnixStream::pair()?;
        self.send_descriptors(&[streams[0], streams[1], streams[2], theirs.as_fd()])?;
        drop(theirs);
        let pid = i32::from_ne_bytes(receive(&private, RESPONSE_TIMEOUT)?);
        let pid = Pid::from_raw(pid.max(0)).filter(|pid| !pid.is_init());
        let pid = pid.ok_or(ErrorKind::InvalidData)?;
        let mut request = folder.as_bytes().to_vec();
        for (name, value) in env::vars_os().chain(time_zone.map(|zone| ("TZ".into(), zone.into()))) {
            if !matches!(name.to_str(), Some(EXIT_WITH_STDIN | METRICS_PORT | PRIVATE_TMP)) {
                request.push(0);
                request.extend([name.as_bytes(), value.as_bytes()].join(&b'='));
            }
        }
        request.extend([0, 0]);
        private.set_nonblocking(true)?;
        private.write_all(&request)?;
        Ok(pid)
    }

    fn send_descriptors(&self, descriptors: &[BorrowedFd<'_>; 4]) -> io::Result<()> {
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(4))];
        let mut attached = SendAncillaryBuffer::new(&mut space);
        attached.push(SendAncillaryMessage::ScmRights(descriptors));
        sendmsg(
            &self.socket,
            &[IoSlice::new(b"\n")],
            &mut attached,
            SendFlags::DONTWAIT,
        )?;
        Ok(())
    }

    /// Kills the parent, unless it has exited, in which case another process may have its pid.
    pub(crate) fn kill(mut self) {
        if self.socket.write_all(b"\n").is_ok() {
            _ = kill_process(self.pid, Signal::KILL);
        }
    }
}

/// Reads a response of `N` bytes. Unlike with `read_exact`, signals do not extend the time limit.
fn receive<const N: usize>(mut socket: &UnixStream, limit: Duration) -> io::Result<[u8; N]> {
    let (started, mut response) = (Instant::now(), [0; N]);
    loop {
        // A timeout of zero is an error.
        socket.set_read_timeout(Some(limit.saturating_sub(started.elapsed())))?;
        match socket.read(&mut response) {
            Ok(length) if length == N => return Ok(response),
            Ok(_) => return Err(ErrorKind::UnexpectedEof.into()),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}
