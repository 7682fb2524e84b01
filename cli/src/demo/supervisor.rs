//! Keeps the processes of the virtual Pis in the wanted state: running, or dead while unplugged.
//!
//! Level-triggered: each pass compares the wanted state (the folder's `unplugged` file, whether the demo ends) with the
//! present one. A node that dies by itself is started again after [`RESTART_PAUSE`], as a Pi takes time to boot.

use std::{
    fs,
    net::SocketAddr,
    os::unix::process::ExitStatusExt,
    path::{Path, PathBuf},
    process::{ExitStatus, Stdio},
    time::Duration,
};

use anyhow::{Context, Result};
use api::{NodeId, power::PowerAction};
use tokio::{
    process::{Child, Command},
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{layout::NodeFolder, power::PowerStrip};
use node::VirtualBoard;

/// How long a node that died stays dead.
const RESTART_PAUSE: Duration = Duration::from_secs(3);

/// Time between two passes.
const LOOK: Duration = Duration::from_millis(100);

/// How long a node may take to stop in good order.
const STOP_GRACE: Duration = Duration::from_secs(10);

/// Makes the C library return large blocks of memory as soon as they are free: checking a password takes 19 MiB for a
/// moment, which would otherwise stay with the process for good. Few arenas, since a node has few threads. The megabyte through
/// which an upload passes stays: to give it back and fetch it again all the time costs a fifth of its speed.
const ALLOCATOR: [(&str, &str); 3] = [
    ("MALLOC_MMAP_THRESHOLD_", "262144"),
    ("MALLOC_TRIM_THRESHOLD_", "1048576"),
    ("MALLOC_ARENA_MAX", "2"),
];

/// One virtual Pi.
#[derive(Clone, Debug)]
pub(super) struct VirtualPi {
    /// Its name.
    pub(super) name: String,
    /// Its id.
    pub(super) id: NodeId,
    /// Its address for HTTP.
    pub(super) http: SocketAddr,
    /// Its address for HTTPS.
    pub(super) https: Option<SocketAddr>,
    /// Its folder.
    pub(super) folder: NodeFolder,
    /// Its address for other nodes.
    pub(super) node_port: SocketAddr,
    /// Its address for Prometheus.
    pub(super) metrics: Option<SocketAddr>,
    /// The settings on its card.
    pub(super) settings: PathBuf,
    /// The board that it imitates.
    pub(super) board: VirtualBoard,
}

/// Settings of the processes, apart from their folder.
#[derive(Clone, Debug)]
pub(super) struct Wiring {
    /// The demo's folder, where the projector moves plugs.
    pub(super) demo: PathBuf,
    /// For the containers of a node whose plug is pulled.
    pub(super) power: PowerStrip,
    /// Given to all nodes: the leader makes it the admin's.
    pub(super) password: String,
}

/// Runs `pi` until `stop`; then stops it in good order.
///
/// `say` receives events of interest to a spectator, a sentence each.
pub(super) async fn supervise(
    pi: VirtualPi,
    wiring: Wiring,
    stop: CancellationToken,
    say: impl Fn(String),
) -> Result<()> {
    pi.folder.forget_process();
    let mut child: Option<Child> = None;
    let mut not_before = Instant::now();
    let mut was_unplugged = false;
    loop {
        let unplugged = pi.folder.is_unplugged();
        if let Some(running) = &mut child {
            if unplugged || stop.is_cancelled() {
                end(running, unplugged).await;
                if unplugged {
                    wiring.power.cut(pi.id).await?;
                }
                pi.folder.forget_process();
                child = None;
            } else if let Some(status) = running.try_wait().context("failed to check a node")? {
                pi.folder.forget_process();
                child = None;
                not_before = Instant::now() + RESTART_PAUSE;
                match status.code().and_then(PowerAction::of_exit_code) {
                    Some(action) => {
                        wiring.power.cut(pi.id).await?;
                        say(go_off(&pi, action)?);
                        was_unplugged = action == PowerAction::Shutdown;
                        continue;
                    }
                    None => say(death(&pi, status)),
                }
            }
        } else if !unplugged && !stop.is_cancelled() && Instant::now() >= not_before {
            child = Some(start(&pi, &wiring)?);
        }
        if unplugged != was_unplugged {
            say(format!(
                "{} is {}.",
                pi.name,
                if unplugged {
                    "unplugged"
                } else {
                    "plugged in again"
                }
            ));
            was_unplugged = unplugged;
        }
        if stop.is_cancelled() && child.is_none() {
            return Ok(());
        }
        tokio::select! {
            () = stop.cancelled(), if child.is_some() => {}
            () = sleep(LOOK) => {}
        }
    }
}

/// Does to a virtual Pi what its node asked for, and tells of it. One that has shut down stays off until its plug is put in again.
fn go_off(pi: &VirtualPi, action: PowerAction) -> Result<String> {
    Ok(match action {
        PowerAction::Reboot => format!("{} reboots.", pi.name),
        PowerAction::Shutdown => {
            pi.folder
                .set_unplugged(true)
                .with_context(|| format!("failed to keep {} off", pi.name))?;
            let name = &pi.name;
            format!("{name} has shut down: `bramble demo plug {name}` switches it on again.")
        }
    })
}

/// What is to be said of a node that ended by itself.
fn death(pi: &VirtualPi, status: ExitStatus) -> String {
    let how = match status.signal() {
        Some(signal) => format!("signal {signal}"),
        None => last_words(&pi.folder.file("log")).unwrap_or_else(|| status.to_string()),
    };
    format!(
        "{} died ({how}); it restarts in {} s.",
        pi.name,
        RESTART_PAUSE.as_secs()
    )
}

/// The last message of a node that gave up: the last line of its log, where that is no event.
fn last_words(log: &Path) -> Option<String> {
    let text = fs::read(log).ok()?;
    let text = String::from_utf8_lossy(&text);
    let line = text.lines().next_back()?;
    Some(line.strip_prefix("bramble: ")?.to_owned())
}

fn start(pi: &VirtualPi, wiring: &Wiring) -> Result<Child> {
    let program = std::env::current_exe().context("failed to find this program")?;
    let log_path = pi.folder.file("log");
    let log = fs::File::options()
        .create(true)
        .append(true)
        .open(&log_path)
        .with_context(|| format!("failed to open {}", log_path.display()))?;
    let board = serde_json::to_string(&pi.board).context("failed to describe a board")?;
    let mut command = Command::new(program);
    command
        .args([
            "node",
            "--until-stdin-ends",
            "--no-multicast",
            "--brisk",
            "--state",
        ])
        .arg(pi.folder.path())
        .arg("--settings")
        .arg(&pi.settings)
        .args(["--http", &pi.http.to_string()])
        .args(["--node-port", &pi.node_port.to_string()])
        .args(["--virtual-board", &board])
        .arg("--demo")
        .arg(&wiring.demo)
        // The computer's own lights do not belong to the virtual Pis.
        .args(["--light", "none"])
        // The demo holds the other end: should it be killed, its nodes end as well.
        .stdin(Stdio::piped())
        .stdout(log.try_clone().context("failed to open the log twice")?)
        .stderr(log)
        // Ctrl-C is for the demo, which then stops its nodes in good order.
        .process_group(0)
        .kill_on_drop(true);
    if let Some(address) = pi.metrics {
        command.args(["--metrics", &address.to_string()]);
    }
    if let Some(address) = pi.https {
        // Not a flag, which earlier versions of this program would refuse.
        command.env("BRAMBLE_HTTPS_PORT", address.port().to_string());
    }
    command.envs(ALLOCATOR);
    let machine = pi.folder.file("machine");
    if machine.is_dir() {
        command.arg("--root").arg(machine);
    }
    command.env("BRAMBLE_ADMIN_PASSWORD", &wiring.password);
    let child = command
        .spawn()
        .with_context(|| format!("failed to start {}", pi.name))?;
    if let Some(id) = child.id() {
        fs::write(pi.folder.file("pid"), format!("{id}\n")).context("failed to write a pid file")?;
        fs::write(pi.folder.file("http"), format!("http://{}\n", pi.http))
            .context("failed to write an address file")?;
    }
    Ok(child)
}

/// Ends a node: at once when its plug is pulled, else in good order.
async fn end(child: &mut Child, pulled: bool) {
    if !pulled
        && let Some(pid) = child
            .id()
            .and_then(|id| i32::try_from(id).ok())
            .and_then(rustix::process::Pid::from_raw)
    {
        // It may have ended in between; then there is nothing to stop.
        _ = rustix::process::kill_process(pid, rustix::process::Signal::TERM);
        if timeout(STOP_GRACE, child.wait()).await.is_ok() {
            return;
        }
    }
    // Fails only when it has ended already.
    _ = child.kill().await;
}
