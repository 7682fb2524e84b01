//! `bramble node`: runs one node. The SD card starts this command at boot.

use std::{env, net::SocketAddr, path::PathBuf, process::ExitCode, time::Duration};

use agent::{EngineConfig, updates::Program};
use anyhow::{Context, Result, bail};
use api::{
    nodes::facts::EngineKind,
    settings::file::{Peer, Settings},
};
use clap::Args;
use hardware::light::LightConfig;
use node::{ExitReason, Network, NodeConfig, VirtualBoard, card};
use tokio::{io::AsyncReadExt, runtime::Runtime, signal::unix::SignalKind};
use tokio_util::sync::CancellationToken;

use crate::{builtin, launch};

/// An internal first argument that makes this program enter a sandbox and then run the rest of the command line. The
/// process engine starts replicas this way. The argument is handled before normal argument parsing.
pub(crate) const SANDBOX: &str = "sandbox";

#[derive(Debug, Args)]
#[command(
    after_help = "A card's settings are in bramble.toml. See docs/reference/bramble.toml for an example \
         with every setting."
)]
pub(crate) struct NodeArgs {
    /// Folder for the node's data: its identity and, on a controller, the bramble's state
    #[arg(long, value_name = "DIR", default_value = "/var/lib/bramble")]
    state: PathBuf,

    /// Settings file [default: bramble.toml in /boot/firmware, /boot or /etc/bramble]
    #[arg(long, value_name = "FILE")]
    settings: Option<PathBuf>,

    /// HTTP address for invocations, the API and the portal; can be repeated [default: port 8080 on all
    /// addresses]
    #[arg(long, value_name = "ADDRESS:PORT")]
    http: Vec<SocketAddr>,

    /// HTTPS port on the HTTP addresses; 0 disables it [default: 443 if --http uses port 80, otherwise none]
    #[arg(long, value_name = "PORT", env = "BRAMBLE_HTTPS_PORT")]
    https_port: Option<u16>,

    /// Address for Prometheus metrics, which need no sign-in there [default: 127.0.0.1:8082, or none if --http is set]
    #[arg(long, value_name = "ADDRESS:PORT")]
    metrics: Option<SocketAddr>,

    /// Address for traffic between nodes [default: port 7443 on all addresses]
    #[arg(long, value_name = "ADDRESS:PORT")]
    node_port: Option<SocketAddr>,

    /// Address of another node, for networks without multicast; can be repeated
    #[arg(long, value_name = "ADDRESS[:PORT]", value_parser = Peer::parse)]
    peer: Vec<Peer>,

    /// Do not use multicast to discover other nodes or announce this one
    #[arg(long)]
    no_multicast: bool,

    /// All nodes start at the same time on one machine, so founding need not wait for others
    #[arg(long, hide = true)]
    brisk: bool,

    /// The board that a virtual Pi imitates, as JSON
    #[arg(long, hide = true, value_parser = board)]
    virtual_board: Option<VirtualBoard>,

    /// Folder of the demo that this virtual Pi is part of
    #[arg(long, hide = true, value_name = "DIR", requires = "virtual_board")]
    demo: Option<PathBuf>,

    /// Status light to use instead of those in bramble.toml; can be repeated: onboard, led:NAME, gpio:17,
    /// rgb:17,27,22, blinkt, terminal or none
    #[arg(long, value_name = "LIGHT")]
    light: Vec<LightConfig>,

    /// File to which the message for this node's screen is written
    #[arg(long, value_name = "FILE")]
    sign: Option<PathBuf>,

    /// Root folder of the kernel's board and sensor files
    #[arg(long, value_name = "DIR", default_value = "/", hide = true)]
    root: PathBuf,

    /// Public key for verifying updates [default: update.pub next to this program]
    #[arg(long, value_name = "FILE", env = "BRAMBLE_UPDATE_KEY")]
    update_key: Option<PathBuf>,

    /// Remove this node's containers, network and secrets instead of running it; use before uninstalling
    #[arg(long)]
    clear: bool,

    /// Stop gracefully at the end of standard input
    #[arg(long, hide = true)]
    until_stdin_ends: bool,
}

/// Reads the description of a virtual board.
fn board(text: &str) -> Result<VirtualBoard, serde_json::Error> {
    serde_json::from_str(text)
}

/// Runs the node until it is asked to stop. The exit code indicates whether the machine should then shut down or
/// reboot. This process may replace itself with another program version before the node starts or after it stops.
pub(crate) fn run(args: NodeArgs) -> Result<ExitCode> {
    start_logging();
    if args.clear {
        let (settings, _) = card::read(args.settings);
        runtime()?.block_on(node::clear(&args.state, &settings))?;
        return Ok(ExitCode::SUCCESS);
    }
    let program = launch::newest(&args.state, &args.root, args.update_key.clone())?;
    let runtime = runtime()?;
    let (settings, problems) = card::read(args.settings.clone());
    let outcome = runtime.block_on(async {
        let stop = CancellationToken::new();
        tokio::spawn(cancel_on_shutdown(args.until_stdin_ends, stop.clone()));
        node::run(config(args, program, settings, problems)?, stop).await
    });
    runtime.shutdown_timeout(Duration::from_secs(1));
    match outcome? {
        ExitReason::Requested => Ok(ExitCode::SUCCESS),
        ExitReason::Power(action) => Ok(action.exit_code().into()),
        ExitReason::VersionChange => Err(launch::restart()).context("failed to start another version"),
    }
}

fn runtime() -> Result<Runtime> {
    // This Tokio runtime handles everything except regular function calls, which are served on dedicated threads.
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        // Unoptimised code copies large futures through the stack, and needs over 1 MiB to start a container.
        .thread_stack_size(if cfg!(debug_assertions) { 4 << 20 } else { 1 << 20 })
        .enable_all()
        .build()
        .context("failed to start the runtime")
}

fn config(
    args: NodeArgs,
    program: Program,
    settings: Settings,
    settings_problems: Vec<String>,
) -> Result<NodeConfig> {
    let executable = env::current_exe().context("failed to find this program")?;
    let builtin_dir = builtin::dir(&executable)?;
    let engine = match settings.engine.unwrap_or(EngineKind::Docker) {
        EngineKind::Docker => EngineConfig::Docker {
            address: settings.docker.clone(),
        },
        EngineKind::Process => EngineConfig::Process {
            confine_command: vec![executable.into(), SANDBOX.into()],
        },
        EngineKind::Fake => bail!("the fake engine is for simulations; use docker or process"),
    };
    Ok(NodeConfig {
        state: args.state,
        invocations: Some(gateway::Threads::start().context("failed to start the threads for invocations")?),
        program,
        settings: Settings {
            https_port: args.https_port.or(settings.https_port),
            ..settings
        },
        settings_problems,
        http: args.http,
        metrics: args.metrics,
        node_port: args.node_port,
        peers: args.peer,
        network: Network::default(),
        multicast: !args.no_multicast,
        fast_start: args.brisk,
        virtual_board: args.virtual_board,
        plugs: args.demo.map(crate::demo::plugs_in).transpose()?,
        lights: args.light,
        screen_message: args.sign,
        root: args.root,
        engine,
        catalogue: builtin::catalogue(&builtin_dir)?,
        builtin_dir,
        admin_password: env::var("BRAMBLE_ADMIN_PASSWORD")
            .ok()
            .filter(|password| !password.is_empty()),
    })
}

fn start_logging() {
    let filter = tracing_subscriber::EnvFilter::try_from_env("BRAMBLE_LOG")
        .unwrap_or_else(|_| tracing_subscriber::EnvFilter::new("info,openraft=error,mdns_sd=warn"));
    tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr)
        .with_ansi(false)
        .init();
}

/// Cancels `stop` on a termination signal or, with `until_stdin_ends`, at the end of standard input.
async fn cancel_on_shutdown(until_stdin_ends: bool, stop: CancellationToken) {
    let signal = |kind| tokio::signal::unix::signal(kind).expect("signal handlers can be installed");
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt()), signal(SignalKind::terminate()));
    let stdin_ends = async {
        if !until_stdin_ends {
            std::future::pending::<()>().await;
        }
        let mut stdin = tokio::io::stdin();
        let mut buffer = [0; 64];
        while stdin.read(&mut buffer).await.is_ok_and(|read| read > 0) {}
    };
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
        () = stdin_ends => {}
    }
    stop.cancel();
}
