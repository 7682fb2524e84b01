//! Runs a function's script as an interactive process for the console.
//!
//! ```text
//!   node ◄─ frames ─► watchdog ◄─► supervisor (`fwatchdog -console`) ◄─ terminal or pipes, and events ─► program
//! ```
//!
//! Each run has its own supervisor process, which adopts any processes that the program leaves behind. As a separate
//! process, the supervisor can block without delaying function calls. The run ends when the node disconnects.

mod folder;
mod keyboard;
mod program;
mod supervisor;

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::Command;
use std::rc::Rc;
use std::time::Duration;

use http1::Response;
use http1::name::{CONNECTION, UPGRADE};
use hyper::StatusCode;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio::task::spawn_local;
use tokio::time::timeout;

pub(crate) use self::program::exec_program;
pub(crate) use self::supervisor::supervise;
use crate::changes;
use crate::children::Children;
use crate::config::{Config, EXIT_WITH_STDIN, Fprocess, METRICS_PORT, Mode, PRIVATE_TMP};
use crate::log::log;
use crate::mode::Content;
use crate::mode::verify_item;
use crate::request::{Head, Request};

const PROTOCOL: &str = "bramble-run";

/// How long a supervisor may take to clean up after the node has disconnected.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(30);

/// Starts interactive console sessions (runs). Only used in source mode.
#[derive(Clone)]
pub(crate) struct Console {
    fprocess: Fprocess,
    source: PathBuf,
    children: Rc<Children>,
}

impl Console {
    pub(crate) fn new(config: &Config, children: &Rc<Children>) -> Option<Self> {
        let Mode::Source { fprocess, folder, .. } = &config.mode else {
            return None;
        };
        Some(Self {
            fprocess: fprocess.clone(),
            source: folder.clone(),
            children: children.clone(),
        })
    }

    /// Starts a console run if the request asks for one and comes from the node itself. `begin` returns a guard that is
    /// held for the whole run. If `begin` returns `None`, no run starts and the node retries.
    pub(crate) fn accept<G: 'static>(
        &self,
        request: &mut Request,
        begin: impl Fn(&Head) -> Option<G>,
    ) -> Option<Response<Content>> {
        let upgrade = request.upgrade.take()?;
        if request.head.text(UPGRADE) != Some(PROTOCOL) || !verify_item(&mut request.head, request.peer) {
            return None;
        }
        let (console, guard) = (self.clone(), begin(&request.head)?);
        spawn_local(async move {
            if let Err(error) = console.run(upgrade).await {
                log!("Cannot start a console run: {error}");
            }
            drop(guard);
        });
        let mut response = Response::new(StatusCode::SWITCHING_PROTOCOLS, Content::empty());
        response.headers.append(CONNECTION, "upgrade");
        response.headers.append(UPGRADE, PROTOCOL);
        Some(response)
    }

    async fn run(&self, upgrade: OnUpgrade) -> io::Result<()> {
        let mut node = TokioIo::new(upgrade.await.map_err(io::Error::other)?);
        let (socket, child_socket) = UnixStream::pair()?;
        socket.set_nonblocking(true)?;
        let mut supervisor = tokio::net::UnixStream::from_std(socket)?;
        let (child, group, exit_receiver) = self.children.spawn(
            self_command("-console")
                .arg(&self.source)
                .arg(&self.fprocess.program)
                .args(&self.fprocess.arguments)
                .env_remove(EXIT_WITH_STDIN)
                .env_remove(METRICS_PORT)
                .env_remove(PRIVATE_TMP)
                .stdin(OwnedFd::from(child_socket)),
        )?;
        _ = tokio::io::copy_bidirectional(&mut node, &mut supervisor).await;
        drop((node, supervisor));
        if timeout(CLEANUP_TIMEOUT, exit_receiver).await.is_ok() {
            group.detach();
        }
        // Remove the run's folder, in case the supervisor was killed before it could clean up.
        changes::remove(&folder::home(child.id()));
        Ok(())
    }
}

fn self_command(flag: &str) -> Command {
    let mut command = Command::new("/proc/self/exe");
    command.arg(flag);
    command
}
