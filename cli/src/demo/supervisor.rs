//! Keeps the virtual Pis' processes in the desired state: running, or stopped while unplugged.
//!
//! Level-triggered: each pass compares the desired state (the folder's `unplugged` file, and whether the demo
//! is stopping) with the actual one. A node that exits unexpectedly is restarted after [`RESTART_PAUSE`],
//! which imitates a Pi's boot time.

use std::{
    fs,
    net::SocketAddr,
    os::unix::process::ExitStatusExt,
    path::{Path, PathBuf},
    process::{ExitStatus, Stdio},
    time::Duration,
};

use anyhow::{Context, Result};
use api::{NodeId, nodes::power::PowerAction};
use tokio::{
    process::{Child, Command},
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{layout::NodeFolder, power::PowerStrip};
use node::VirtualBoard;

/// The delay before restarting a node that exited.
const RESTART_PAUSE: Duration = Duration::from_secs(3);

/// How often the supervisor checks its node's state.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long a node may take to stop gracefully.
const STOP_GRACE: Duration = Duration::from_secs(10);

/// Environment variables that make the C allocator return large blocks of memory to the system as soon as they are
/// freed. A password check needs 19 MiB for a moment, and the process would otherwise hold that memory permanently. A
/// node has few threads, so it needs few malloc arenas. The 1 MiB upload buffer is retained, because releasing and
/// reallocating it slows uploads by a fifth.
const ALLOCATOR_ENV: [(&str, &str); 3] = [
    ("MALLOC_MMAP_THRESHOLD_", "262144"),
    ("MALLOC_TRIM_THRESHOLD_", "1048576"),
    ("MALLOC_ARENA_MAX", "2"),
];

/// One virtual Pi.
#[derive(Clone, Debug)]
pub(super) struct VirtualPi {
    /// The name that the node was created with.
    pub(super) name: String,
    /// The node's id.
    pub(super) id: NodeId,
    /// The HTTP address.
    pub(super) http: SocketAddr,
    /// The HTTPS address.
    pub(super) https: Option<SocketAddr>,
    /// The node's state folder.
    pub(super) folder: NodeFolder,
    /// The address for traffic between nodes.
    pub(super) node_port: SocketAddr,
    /// The address for Prometheus metrics.
    pub(super) metrics: Option<SocketAddr>,
    /// The path of the settings file.
    pub(super) settings: PathBuf,
    /// The simulated board.
    pub(super) board: VirtualBoard,
}

/// Settings shared by all node processes.
#[derive(Clone, Debug)]
pub(super) struct SupervisorConfig {
    /// The demo's folder, which the projector needs in order to unplug nodes.
    pub(super) demo: PathBuf,
    /// Stops the containers of an unplugged node.
    pub(super) power: PowerStrip,
    /// The admin password. Every node receives it, and the leader sets it.
    pub(super) password: String,
    /// Whether each node has a capped share of the CPU. The portal shows this on the race page.
    pub(super) is_capped: bool,
}

/// Runs `pi` until `stop` is cancelled, then stops it gracefully.
///
/// `report` receives a message for each notable event.
pub(super) async fn supervise(
    pi: VirtualPi,
    config: SupervisorConfig,
    stop: CancellationToken,
    report: impl Fn(String),
) -> Result<()> {
    pi.folder.remove_process_files();
    let mut child: Option<Child> = None;
    let mut not_before = Instant::now();
    let mut was_unplugged = false;
    loop {
        let unplugged = pi.folder.is_unplugged();
        if let Some(running) = &mut child {
            if unplugged || stop.is_cancelled() {
                stop_node(running, unplugged).await;
                if unplugged {
                    config.power.cut(pi.id).await?;
                }
                pi.folder.remove_process_files();
                child = None;
            } else if let Some(status) = running.try_wait().context("failed to check a node")? {
                pi.folder.remove_process_files();
                child = None;
                not_before = Instant::now() + RESTART_PAUSE;
                match status.code().and_then(PowerAction::from_exit_code) {
                    Some(action) => {
                        config.power.cut(pi.id).await?;
                        report(apply_power_action(&pi, action)?);
                        was_unplugged = action == PowerAction::Shutdown;
                        continue;
                    }
                    None => report(crash_message(&pi, status)),
                }
            }
        } else if !unplugged && !stop.is_cancelled() && Instant::now() >= not_before {
            child = Some(start(&pi, &config)?);
        }
        if unplugged != was_unplugged {
            report(format!(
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
            () = sleep(POLL_INTERVAL) => {}
        }
    }
}

/// Reboots or shuts down a virtual Pi when its node process asks for that, and returns the message to print. After a
/// shutdown, the Pi stays off until it is plugged in again.
fn apply_power_action(pi: &VirtualPi, action: PowerAction) -> Result<String> {
    Ok(match action {
        PowerAction::Reboot => format!("{} is rebooting.", pi.name),
        PowerAction::Shutdown => {
            pi.folder
                .set_unplugged(true)
                .with_context(|| format!("failed to keep {} off", pi.name))?;
            let name = &pi.name;
            format!("{name} has shut down. Run `bramble demo plug {name}` to start it again.")
        }
    })
}

/// Returns the message for a node that exited unexpectedly.
fn crash_message(pi: &VirtualPi, status: ExitStatus) -> String {
    let cause = match status.signal() {
        Some(signal) => format!("signal {signal}"),
        None => fatal_error(&pi.folder.file("log")).unwrap_or_else(|| status.to_string()),
    };
    format!(
        "{} exited unexpectedly ({cause}); restarting in {} s.",
        pi.name,
        RESTART_PAUSE.as_secs()
    )
}

/// Returns a node's fatal error: the last line of its log, unless that is an ordinary log event.
fn fatal_error(log: &Path) -> Option<String> {
    let text = fs::read(log).ok()?;
    let text = String::from_utf8_lossy(&text);
    let line = text.lines().next_back()?;
    Some(line.strip_prefix("bramble: ")?.to_owned())
}

fn start(pi: &VirtualPi, config: &SupervisorConfig) -> Result<Child> {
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
        .arg(&config.demo)
        // Virtual Pis must not control the host computer's LEDs.
        .args(["--light", "none"])
        // The demo holds the other end of this pipe, so its nodes exit if it is killed.
        .stdin(Stdio::piped())
        .stdout(log.try_clone().context("failed to open the log twice")?)
        .stderr(log)
        // Give the node its own process group, so that only the demo receives Ctrl-C and can stop the nodes gracefully.
        .process_group(0)
        .kill_on_drop(true);
    if let Some(address) = pi.metrics {
        command.args(["--metrics", &address.to_string()]);
    }
    if let Some(address) = pi.https {
        command.env("BRAMBLE_HTTPS_PORT", address.port().to_string());
    }
    command.envs(ALLOCATOR_ENV);
    if config.is_capped {
        command.env("BRAMBLE_DEMO_CPU", "capped");
    } else {
        command.env_remove("BRAMBLE_DEMO_CPU");
    };
    let machine = pi.folder.file("machine");
    if machine.is_dir() {
        command.arg("--root").arg(machine);
    }
    command.env("BRAMBLE_ADMIN_PASSWORD", &config.password);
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

/// Stops a node: immediately if its plug is pulled, otherwise gracefully.
async fn stop_node(child: &mut Child, unplugged: bool) {
    if !unplugged
        && let Some(pid) = child
            .id()
            .and_then(|id| i32::try_from(id).ok())
            .and_then(rustix::process::Pid::from_raw)
    {
        // The node may already have exited.
        _ = rustix::process::kill_process(pid, rustix::process::Signal::TERM);
        if timeout(STOP_GRACE, child.wait()).await.is_ok() {
            return;
        }
    }
    // This fails only if the node has already exited.
    _ = child.kill().await;
}
