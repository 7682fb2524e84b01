//! Spawns, reaps and kills child processes.
//!
//! Every child runs in its own process group. A single task reaps *all* children, including the orphans that the
//! watchdog inherits as PID 1 of a container, and forwards each exit status to the task that awaits it. For this
//! reason, no other code may wait for a process directly.

use std::cell::RefCell;
use std::collections::HashMap;
use std::fmt;
use std::io;
use std::os::fd::BorrowedFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};
use std::rc::Rc;

use rustix::process::{Pid, Signal, WaitOptions, WaitStatus};
use tokio::signal::unix;
use tokio::sync::oneshot;

use crate::parent::Parent;

/// The running child processes, by pid.
#[derive(Default)]
pub(crate) struct Children {
    running: RefCell<HashMap<Pid, oneshot::Sender<ExitStatus>>>,
    /// The sandbox's parent interpreter, which outlives the function.
    pub(crate) parent: RefCell<Option<Parent>>,
    /// The value of `TZ` for new children, unless they inherit the watchdog's.
    pub(crate) time_zone: RefCell<Option<String>>,
}

/// A process's exit status. Displayed in Go's wording, as in OpenFaaS: `exit status 3` or `signal: killed`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExitStatus {
    Exited(i32),
    Killed(i32),
}

impl ExitStatus {
    pub(crate) const fn is_success(self) -> bool {
        matches!(self, Self::Exited(0))
    }
}

impl From<WaitStatus> for ExitStatus {
    fn from(status: WaitStatus) -> Self {
        match (status.exit_status(), status.terminating_signal()) {
            (Some(code), _) => Self::Exited(code),
            (None, signal) => Self::Killed(signal.unwrap_or_default()),
        }
    }
}

impl fmt::Display for ExitStatus {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exited(code) => write!(out, "exit status {code}"),
            Self::Killed(9) => write!(out, "signal: killed"),
            Self::Killed(11) => write!(out, "signal: segmentation fault"),
            Self::Killed(15) => write!(out, "signal: terminated"),
            Self::Killed(signal) => write!(out, "signal: {signal}"),
        }
    }
}

impl Children {
    /// Starts `command` in its own process group. Dropping the returned [`Group`] kills the group, unless
    /// [`Group::detach`] is called.
    ///
    /// # Errors
    /// If the program cannot be started.
    pub(crate) fn spawn(
        self: &Rc<Self>,
        command: &mut Command,
    ) -> io::Result<(Child, Group, oneshot::Receiver<ExitStatus>)> {
        command.envs(self.time_zone.borrow().as_deref().map(|zone| ("TZ", zone)));
        let child = command.process_group(0).spawn()?;
        let pid = i32::try_from(child.id()).ok().and_then(Pid::from_raw);
        let leader = pid.ok_or_else(|| io::Error::other("the system returned an invalid process ID"))?;
        let (group, receiver) = self.watch(leader);
        Ok((child, group, receiver))
    }

    /// Like [`Self::spawn`], but forks the parent interpreter for the code in `folder`. A parent that fails is discarded.
    pub(crate) fn fork(
        self: &Rc<Self>,
        folder: &str,
        streams: [BorrowedFd<'_>; 3],
    ) -> Option<(Group, oneshot::Receiver<ExitStatus>)> {
        let parent = self.parent.take()?;
        let Ok(leader) = parent.fork(folder, self.time_zone.borrow().as_deref(), streams) else {
            parent.kill();
            return None;
        };
        self.parent.replace(Some(parent));
        Some(self.watch(leader))
    }

    /// Registers a new child. There must be no await since its start, or it could already have been reaped.
    fn watch(self: &Rc<Self>, leader: Pid) -> (Group, oneshot::Receiver<ExitStatus>) {
        let (sender, receiver) = oneshot::channel();
        self.running.borrow_mut().insert(leader, sender);
        let children = Some(self.clone());
        (Group { leader, children }, receiver)
    }

    /// Reaps exited children for as long as the returned future is polled. `sigchld` must be registered before the
    /// first child is spawned.
    pub(crate) async fn reap(&self, mut sigchld: unix::Signal) {
        loop {
            while let Ok(Some((pid, status))) = rustix::process::wait(WaitOptions::NOHANG) {
                if let Some(sender) = self.running.borrow_mut().remove(&pid) {
                    // The receiver may have been dropped, in which case the status is not needed.
                    _ = sender.send(status.into());
                }
            }
            sigchld.recv().await;
        }
    }

    /// Kills the process group of every running child.
    pub(crate) fn kill_all(&self) {
        for leader in self.running.borrow().keys() {
            _ = rustix::process::kill_process_group(*leader, Signal::KILL);
        }
    }

    fn is_running(&self, leader: Pid) -> bool {
        self.running.borrow().contains_key(&leader)
    }
}

/// A child's process group. Dropping it kills every process that is still in the group.
pub(crate) struct Group {
    pub(crate) leader: Pid,
    children: Option<Rc<Children>>,
}

impl Group {
    /// Drops this handle without killing the processes that remain in the group.
    pub(crate) fn detach(mut self) {
        self.children = None;
    }

    /// Returns a handle that can kill the process group while another task owns the `Group`.
    pub(crate) fn killer(&self) -> Killer {
        Killer {
            leader: self.leader,
            children: self.children.clone(),
        }
    }

    /// Signals only the group leader, so that it can shut down its own children.
    pub(crate) fn signal_leader(&self, signal: Signal) {
        if self
            .children
            .as_ref()
            .is_some_and(|children| children.is_running(self.leader))
        {
            _ = rustix::process::kill_process(self.leader, signal);
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // Kill the group even if the leader has exited, because a leftover process may hold our pipe open. Such a
        // process also keeps the group id from being reused.
        if self.children.is_some() {
            _ = rustix::process::kill_process_group(self.leader, Signal::KILL);
        }
    }
}

/// A handle that kills a process group if its leader is still running.
pub(crate) struct Killer {
    leader: Pid,
    children: Option<Rc<Children>>,
}

impl Killer {
    pub(crate) fn kill(&self) {
        if self
            .children
            .as_ref()
            .is_some_and(|children| children.is_running(self.leader))
        {
            _ = rustix::process::kill_process_group(self.leader, Signal::KILL);
        }
    }
}
