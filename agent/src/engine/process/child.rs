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

/// The time that a child gets to stop its own processes after its grace period.
const LAST_MOMENTS: Duration = Duration::from_secs(1);

/// Spawns children from one thread that lives as long as the engine, because a child's parent-death signal fires when
/// the spawning *thread* exits.
#[derive(Debug)]
pub(super) struct Spawner(mpsc::Sender<Order>);

#[derive(Debug)]
struct Order {
    command: Command,
    /// The runtime that waits for the child to exit.
    runtime: Handle,
    answer: oneshot::Sender<io::Result<Child>>,
}

impl Spawner {
    pub(super) fn new() -> Self {
        let (sender, receiver) = mpsc::channel::<Order>();
        thread::spawn(move || {
            for order in receiver {
                let _context = order.runtime.enter();
                let child = tokio::process::Command::from(order.command).spawn();
                // If the start was cancelled, the child's input is dropped, which makes it exit.
                _ = order.answer.send(child);
            }
        });
        Self(sender)
    }

    async fn spawn(&self, command: Command) -> io::Result<Child> {
        let gone = || io::Error::other("the thread that starts replicas has exited");
        let (answer, started) = oneshot::channel();
        let order = Order {
            command,
            runtime: Handle::current(),
            answer,
        };
        self.0.send(order).map_err(|_| gone())?;
        started.await.map_err(|_| gone())?
    }
}

/// A child process and its group.
#[derive(Debug)]
pub(super) struct Running {
    group: Pid,
    ended: watch::Receiver<Option<ExitStatus>>,
    output: Output,
    /// The watchdog exits when this is closed, which happens when the node exits.
    _input: Option<ChildStdin>,
}

impl Running {
    /// Starts `command` in a new process group. Notifies `changed` when it exits.
    pub(super) async fn start(
        spawner: &Spawner,
        mut command: Command,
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
        let output = Output::default();
        let reader = Receiver::from_owned_fd(reader.into())?;
        let listener = tokio::spawn(listen(reader, output.clone()));
        let input = child.stdin.take();
        let (sender, ended) = watch::channel(None);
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
            ended,
            output,
            _input: input,
        })
    }

    pub(super) fn pid(&self) -> i32 {
        self.group.as_raw_nonzero().get()
    }

    /// Returns the exit code in the shell's convention, if the child has exited.
    pub(super) fn code(&self) -> Option<i32> {
        let status = (*self.ended.borrow())?;
        status
            .code()
            .or_else(|| status.signal().map(|signal| 128 + signal))
    }

    pub(super) fn output(&self) -> &Output {
        &self.output
    }

    pub(super) fn signal(&self, signal: Signal) {
        if self.ended.borrow().is_none() {
            // The child may already have exited.
            _ = kill_process_group(self.group, signal);
        }
    }

    /// Returns an independent handle for stopping the child.
    pub(super) fn end(&self) -> End {
        End {
            group: self.group,
            ended: self.ended.clone(),
        }
    }
}

/// Waits for a child to exit, or stops it.
#[derive(Debug)]
pub(super) struct End {
    group: Pid,
    ended: watch::Receiver<Option<ExitStatus>>,
}

impl End {
    /// Sends SIGTERM, waits for `grace`, then kills the child.
    pub(super) async fn bring_about(mut self, grace: Duration) {
        let signal = |signal| _ = kill_process_group(self.group, signal);
        if self.ended.borrow().is_some() {
            return;
        }
        signal(Signal::TERM);
        // A stopped process receives no other signal.
        signal(Signal::CONT);
        // On a second signal, a watchdog exits immediately and kills its processes, which are in separate groups.
        for (patience, next) in [(grace, Signal::INT), (LAST_MOMENTS, Signal::KILL)] {
            let ended = timeout(patience, self.ended.wait_for(Option::is_some)).await;
            if ended.is_ok() {
                return;
            }
            signal(next);
        }
        _ = self.ended.wait_for(Option::is_some).await;
    }
}

async fn listen(mut reader: Receiver, output: Output) {
    let mut piece = [0; 1024];
    while let Ok(n @ 1..) = reader.read(&mut piece).await {
        output.write(&piece[..n]);
    }
    output.end();
}
