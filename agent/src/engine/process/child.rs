//! Runs one replica as a child process: starts it, reads its output and stops it.

use std::{
    io,
    os::unix::process::{CommandExt, ExitStatusExt},
    process::{Command, ExitStatus, Stdio},
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::{
    io::AsyncReadExt,
    net::unix::pipe::Receiver,
    process::{Child, ChildStdin},
    runtime::Handle,
    sync::{Notify, oneshot, watch},
    time::timeout,
};

use super::output::Output;

/// The extra time, after the grace period, that a child gets to stop its own subprocesses before it is killed.
const KILL_DELAY: Duration = Duration::from_secs(1);

/// Spawns children from one thread that lives as long as the engine, because a child's parent-death signal fires when
/// the spawning *thread* exits.
#[derive(Debug)]
pub(super) struct Spawner(mpsc::Sender<SpawnRequest>);

#[derive(Debug)]
struct SpawnRequest {
    command: Command,
    /// The runtime that waits for the child to exit.
    runtime: Handle,
    reply: oneshot::Sender<io::Result<Child>>,
}

impl Spawner {
    pub(super) fn new() -> Self {
        let (sender, receiver) = mpsc::channel::<SpawnRequest>();
        thread::spawn(move || {
            for request in receiver {
                let _context = request.runtime.enter();
                let child = tokio::process::Command::from(request.command).spawn();
                // If the start was cancelled, the child's input is dropped, which makes it exit.
                _ = request.reply.send(child);
            }
        });
        Self(sender)
    }

    async fn spawn(&self, command: Command) -> io::Result<Child> {
        let thread_exited = || io::Error::other("the thread that starts replicas has exited");
        let (reply, started) = oneshot::channel();
        let request = SpawnRequest {
            command,
            runtime: Handle::current(),
            reply,
        };
        self.0.send(request).map_err(|_| thread_exited())?;
        started.await.map_err(|_| thread_exited())?
    }
}

/// A child process and its group.
#[derive(Debug)]
pub(super) struct ChildProcess {
    group: Pid,
    exit_status: watch::Receiver<Option<ExitStatus>>,
    output: Output,
    /// The child's standard input. It closes when the node exits, which makes the watchdog exit too.
    _input: Option<ChildStdin>,
}

impl ChildProcess {
    /// Starts `command` in a new process group. Notifies `changed` when it exits.
    pub(super) async fn start(
        spawner: &Spawner,
        mut command: Command,
        output: Output,
        changed: Arc<Notify>,
    ) -> io::Result<Self> {
        let (reader, writer) = io::pipe()?;
        command
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(writer.try_clone()?)
            .stderr(writer);
        let mut child = spawner.spawn(command).await?;
        let pid = child
            .id()
            .and_then(|id| i32::try_from(id).ok())
            .and_then(Pid::from_raw);
        let group = pid.ok_or_else(|| io::Error::other("the process has no id"))?;
        let reader = Receiver::from_owned_fd(reader.into())?;
        let listener = tokio::spawn(capture_output(reader, output.clone()));
        let input = child.stdin.take();
        let (sender, exit_status) = watch::channel(None);
        tokio::spawn(async move {
            let status = child.wait().await.ok();
            // Kills any processes that the child left behind.
            _ = kill_process_group(group, Signal::KILL);
            // Waits briefly for the last output. A grandchild may hold the pipe open indefinitely.
            _ = timeout(Duration::from_millis(200), listener).await;
            sender.send_replace(Some(status.unwrap_or_default()));
            changed.notify_one();
        });
        Ok(Self {
            group,
            exit_status,
            output,
            _input: input,
        })
    }

    pub(super) fn pid(&self) -> i32 {
        self.group.as_raw_nonzero().get()
    }

    /// Returns the exit code in the shell's convention, if the child has exited.
    pub(super) fn exit_code(&self) -> Option<i32> {
        let status = (*self.exit_status.borrow())?;
        status
            .code()
            .or_else(|| status.signal().map(|signal| 128 + signal))
    }

    pub(super) fn output(&self) -> &Output {
        &self.output
    }

    pub(super) fn signal(&self, signal: Signal) {
        if self.exit_status.borrow().is_none() {
            // The child may already have exited.
            _ = kill_process_group(self.group, signal);
        }
    }

    /// Returns an independent handle for stopping the child.
    pub(super) fn stop_handle(&self) -> StopHandle {
        StopHandle {
            group: self.group,
            exit_status: self.exit_status.clone(),
        }
    }
}

/// Waits for a child to exit, or stops it.
#[derive(Debug)]
pub(super) struct StopHandle {
    group: Pid,
    exit_status: watch::Receiver<Option<ExitStatus>>,
}

impl StopHandle {
    /// Sends SIGTERM, waits for `grace`, then kills the child.
    pub(super) async fn stop(mut self, grace: Duration) {
        let signal = |signal| _ = kill_process_group(self.group, signal);
        if self.exit_status.borrow().is_some() {
            return;
        }
        signal(Signal::TERM);
        // Resume the process in case it is frozen, because a frozen process cannot handle SIGTERM.
        signal(Signal::CONT);
        // Send SIGINT before SIGKILL. A second signal makes a watchdog exit immediately and kill its subprocesses,
        // which are in other process groups.
        for (limit, next) in [(grace, Signal::INT), (KILL_DELAY, Signal::KILL)] {
            let exited = timeout(limit, self.exit_status.wait_for(Option::is_some)).await;
            if exited.is_ok() {
                return;
            }
            signal(next);
        }
        _ = self.exit_status.wait_for(Option::is_some).await;
    }
}

async fn capture_output(mut reader: Receiver, output: Output) {
    let mut buffer = [0; 1024];
    while let Ok(n @ 1..) = reader.read(&mut buffer).await {
        output.write(&buffer[..n]);
    }
    output.close();
}
