//! Runs one function after another in a pre-started container (docs/internals/decisions/0041-sandboxes.md).
//!
//! ```text
//! -sandbox ──► -occupied ──► -sandbox ──► -occupied ──► …
//! ```
//!
//! Each arrow is an `exec` of the watchdog with the next flag, so no memory or open file carries over. The node assigns
//! a function by opening the pipe `start`, writing the file `environment`, and closing the pipe. The node stops the
//! function by opening and closing the pipe `stop`.
//!
//! The only exception is the [`Parent`] and its socket. To change the parent of a vacant sandbox, the node writes the
//! file `imports` and sends a byte to the pipe `vacant`. The watchdog takes that byte once it has finished.

mod cleanup;

use std::convert::Infallible;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

use rustix::io::{ioctl_fionread, read};
use rustix::process::{DumpableBehavior, getpid, set_dumpable_behavior};
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

use self::cleanup::Baseline;
use crate::children::Children;
use crate::log_sink;
use crate::parent::Parent;

/// Waits for the node to assign a function, and then re-executes this program as that function's watchdog. Returns
/// early if the container is stopped.
///
/// # Errors
/// If the node closes the pipe without completing the assignment.
pub(crate) fn wait(folder: &Path) -> io::Result<()> {
    let mut parent = Parent::inherit()?;
    let runtime = Builder::new_current_thread().enable_io().build()?;
    if !runtime.block_on(wait_for_assignment(folder, &mut parent))? {
        return Ok(());
    }
    let environment = fs::read(folder.join("environment"))?;
    let original = env::vars_os().map(|(name, value)| [name, value].join(OsStr::new("=")));
    Err(restart("-occupied", folder, parent)?
        .args(original)
        .envs(environment.split(|byte| *byte == 0).filter_map(parse_variable))
        .exec())
}

fn restart(flag: &str, folder: &Path, parent: Option<Parent>) -> io::Result<Command> {
    let mut command = Command::new(env::current_exe()?);
    command.arg0("fwatchdog").arg(flag).arg(folder);
    Parent::hand_over(parent, &mut command);
    Ok(command)
}

fn parse_variable(entry: &[u8]) -> Option<(&OsStr, &OsStr)> {
    let mut parts = entry.splitn(2, |byte| *byte == b'=').map(OsStr::from_bytes);
    parts.next().zip(parts.next())
}

async fn wait_for_assignment(folder: &Path, parent: &mut Option<Parent>) -> io::Result<bool> {
    // Handle SIGTERM explicitly. As the container's first process, the watchdog would otherwise ignore the signal and
    // delay shutdown.
    let mut terminate = signal(SignalKind::terminate())?;
    let start = open(folder, "start")?;
    // Open a separate pipe to show that the sandbox is vacant. The node cannot test the `start` pipe for a reader,
    // because opening and closing `start` would end this wait.
    let vacant = open(folder, "vacant")?;
    tokio::select! {
        closed = until_closed(start) => closed.map(|()| true),
        Err(error) = serve_imports(folder, vacant, parent) => Err(error),
        _ = terminate.recv() => Ok(false),
    }
}

/// Starts, extends or ends the parent whenever the node asks. If an import fails, the sandbox has no parent.
async fn serve_imports(
    folder: &Path,
    mut vacant: pipe::Receiver,
    parent: &mut Option<Parent>,
) -> io::Result<()> {
    loop {
        vacant.readable().await?;
        if ioctl_fionread(&vacant)? > 0 {
            // Only the first process of a container inherits the forks, and may kill all other processes.
            if getpid().is_init() {
                *parent = with_imports(parent.take(), &fs::read_to_string(folder.join("imports"))?);
                if parent.is_none() {
                    cleanup::kill_all();
                }
            }
            read(&vacant, &mut [0_u8; 1])?;
        }
        // A pipe stays readable after its writer has left. The new one opens first, so that there is always a reader.
        vacant = open(folder, "vacant")?;
    }
}

fn with_imports(parent: Option<Parent>, modules: &str) -> Option<Parent> {
    if modules.is_empty() {
        return None;
    }
    let parent = parent.or_else(|| Parent::start().ok())?;
    parent.import(modules).is_ok().then_some(parent)
}

fn open(folder: &Path, pipe: &str) -> io::Result<pipe::Receiver> {
    pipe::OpenOptions::new().open_receiver(folder.join(pipe))
}

async fn until_closed(mut pipe: pipe::Receiver) -> io::Result<()> {
    // Linux reports the pipe as readable only after a writer has opened it.
    pipe.read(&mut [0]).await.map(drop)
}

/// A sandbox to which a function has been assigned.
pub(crate) struct Occupied {
    folder: PathBuf,
    /// The container's own variables, as `NAME=value`.
    environment: Vec<OsString>,
    baseline: Baseline,
}

impl Occupied {
    /// Prepares the sandbox for a function, before any of the function's code runs. Returns `None` if the sandbox
    /// cannot be recycled.
    pub(crate) fn enter(children: &Children) -> Option<Self> {
        // If this fails, the socket is still standard input, which no child inherits.
        let parent = Parent::inherit().ok()?;
        let mut arguments = env::args_os().skip(2);
        let folder = PathBuf::from(arguments.next()?);
        if let Ok(tag) = fs::read(folder.join("tag")) {
            log_sink::set_tag(tag);
        }
        // Only recycle as PID 1 of a container. Elsewhere, the clean-up would kill unrelated processes and delete their
        // files.
        getpid().is_init().then_some(())?;
        // The function runs with the same user id as the watchdog. Make the watchdog non-dumpable, so that the function
        // cannot change its memory.
        set_dumpable_behavior(DumpableBehavior::NotDumpable).ok()?;
        let baseline = Baseline::read(parent.is_some()).ok()?;
        children.parent.replace(parent);
        Some(Self {
            folder,
            environment: arguments.skip(1).collect(),
            baseline,
        })
    }

    /// Waits until the node reclaims the sandbox. Returns `None` if the `stop` pipe is unavailable.
    pub(crate) async fn recalled(&self) -> Option<()> {
        until_closed(open(&self.folder, "stop").ok()?).await.ok()
    }

    /// Removes every trace of the function, and waits for the next one.
    ///
    /// # Errors
    /// Fails if anything remains, in which case the container must exit.
    pub(crate) fn vacate(self, parent: Option<Parent>) -> io::Result<Infallible> {
        let parent = self.baseline.restore(parent)?;
        let variables = self
            .environment
            .iter()
            .filter_map(|entry| parse_variable(entry.as_bytes()));
        Err(restart("-sandbox", &self.folder, parent)?
            .env_clear()
            .envs(variables)
            .exec())
    }
}
