//! `bramble demo`: a bramble of virtual Pis that run on this computer as child processes, on loopback addresses.
//!
//! This module runs the command. [`boards`] lists the simulated boards, [`layout`] describes the demo's folder,
//! [`provision`] creates keys and settings, [`supervisor`] runs the node processes, [`plugs`] implements `plug` and
//! `unplug`, [`power`] simulates a power cut, [`registry`] lists running demos, [`proxy`] stands in for
//! `bramble.local`, and [`tour`] is the guided tour. [`cpu_shares`] divides the CPU among the Pis, and [`cpu_caps`]
//! enforces the shares. [`engine`] chooses between Docker and child processes.

#![expect(clippy::print_stdout, reason = "the demo's purpose is to print")]

mod boards;
mod cpu_caps;
mod cpu_shares;
mod engine;
mod layout;
mod plugs;
mod power;
mod provision;
mod proxy;
mod registry;
mod supervisor;
mod tour;

use std::{io::IsTerminal, net::SocketAddr, path::PathBuf, time::Duration};

use anyhow::{Context, Result, bail};
use api::nodes::facts::EngineKind;
use clap::{Args, Subcommand};
use client::ApiClient;
use tokio::{net::TcpListener, signal::unix::SignalKind, task::JoinSet, time::Instant};
use tokio_util::sync::CancellationToken;

use cpu_caps::CpuCaps;
use cpu_shares::CpuShares;
use engine::EngineChoice;
use layout::Layout;
pub(crate) use plugs::plugs_in;
use power::PowerStrip;
use supervisor::{SupervisorConfig, VirtualPi};

/// The name of the user that the demo creates.
const USER: &str = "admin";

/// How long to wait for all nodes before reporting a problem.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// How long to wait for the expected number of controllers once all nodes are up. That number may never be reached,
/// because a user can bar nodes from being controllers.
const VOTERS_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:\n  bramble demo --tour\n  bramble demo --nodes 6 --data ~/bramble-demo\n  bramble demo unplug pi-3b-7f2a"
)]
pub(crate) struct DemoArgs {
    #[command(subcommand)]
    command: Option<DemoCommand>,

    /// Number of virtual Pis
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=96))]
    nodes: u16,

    /// Number of controllers: 1, 3 or 5 [default: depends on the number of Pis]
    #[arg(long, value_parser = controllers)]
    controllers: Option<u8>,

    /// Address of the portal, used in place of bramble.local
    #[arg(long, default_value = "127.0.0.1:8080", value_name = "ADDRESS:PORT")]
    listen: SocketAddr,

    /// HTTPS address of the portal [default: none; the Settings page links to one virtual Pi's port]
    #[arg(long, value_name = "ADDRESS:PORT")]
    https: Option<SocketAddr>,

    /// Folder in which to store the state between runs [default: a temporary folder]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,

    /// Engine that runs the replicas
    #[arg(long, value_enum, default_value_t = EngineChoice::Auto)]
    engine: EngineChoice,

    /// Cores for each Pi's replicas: auto (equal shares if possible), off, a number such as 0.5, or one number
    /// per Pi, such as 1,0.5,0.5,0.25. Capping needs root
    #[arg(
        long,
        value_name = "SHARES",
        default_value = "auto",
        env = "BRAMBLE_CPU_SHARES"
    )]
    cpu: CpuShares,

    /// Take a guided tour: deploy, invoke, scale, unplug a Pi, invoke again
    #[arg(long)]
    tour: bool,
}

#[derive(Debug, Subcommand)]
enum DemoCommand {
    /// Unplug a virtual Pi in the running demo
    Unplug(plugs::PlugArgs),
    /// Plug a virtual Pi back in
    Plug(plugs::PlugArgs),
    /// Print the engine that the demo would choose
    #[command(hide = true)]
    Probe,
}

/// Parses the number of controllers. Even numbers are rejected, because they tolerate no more failures than the next
/// lower odd number.
fn controllers(text: &str) -> Result<u8, String> {
    let count = text.parse().ok().filter(|count| [1, 3, 5].contains(count));
    count.ok_or_else(|| "it must be 1, 3 or 5".to_owned())
}

pub(crate) async fn run(args: DemoArgs) -> Result<()> {
    match args.command {
        Some(DemoCommand::Unplug(plug)) => plugs::switch_power(plug, true).await,
        Some(DemoCommand::Plug(plug)) => plugs::switch_power(plug, false).await,
        Some(DemoCommand::Probe) => {
            let chosen = engine::choose(EngineChoice::Auto, engine::docker_socket().as_deref()).await?;
            println!("{}", chosen.description);
            Ok(())
        }
        None => start(args).await,
    }
}

async fn start(args: DemoArgs) -> Result<()> {
    // Every node would exit if the built-in functions were missing, so check for them before starting any node.
    let program = std::env::current_exe().context("failed to find this program")?;
    crate::builtin::dir(&program)?;
    let listener = TcpListener::bind(args.listen).await.with_context(|| {
        format!(
            "failed to listen on {}: if another program is using it, choose another address, such as \
             --listen 127.0.0.1:0",
            args.listen
        )
    })?;
    let portal = proxy::url(listener.local_addr().context("failed to read an address")?);
    if args.listen.ip().is_unspecified() && args.listen.port() == 8080 {
        println!(
            "Warning: Jobs and key-value data will fail, because functions reach their virtual Pi on port 8080. \
             Choose another port, such as --listen 0.0.0.0:8000"
        );
    }

    let https_listener = match args.https {
        Some(address) => {
            let listener = TcpListener::bind(address).await;
            Some(listener.with_context(|| {
                format!("failed to listen on {address}: choose another address for --https")
            })?)
        }
        None => None,
    };

    let docker_socket = engine::docker_socket();
    let chosen = engine::choose(args.engine, docker_socket.as_deref()).await?;
    let engine = chosen.kind;
    let power = match engine {
        EngineKind::Docker => PowerStrip::with_docker(docker_socket.as_deref()).await?,
        _ => PowerStrip::without_docker(),
    };

    // The temporary folder is deleted when this guard is dropped at the end of the demo.
    let temporary = match &args.data {
        None => Some(
            tempfile::Builder::new()
                .prefix("bramble-demo-")
                .tempdir()
                .context("failed to create a folder")?,
        ),
        Some(_) => None,
    };
    let root = temporary
        .as_ref()
        .map(|t| t.path().to_owned())
        .or(args.data)
        .expect("there is either a temporary folder or --data");
    let layout = Layout::create(&root)?;
    let password = provision::password(&layout)?;
    let (nodes, _reserved) =
        provision::nodes(&layout, usize::from(args.nodes), engine, docker_socket.as_deref())?;

    let caps = match CpuCaps::apply(&args.cpu, &nodes, engine, docker_socket.as_deref()).await {
        Err(error) if matches!(args.cpu, CpuShares::Given(_)) => {
            return Err(error.context("cannot cap the CPU"));
        }
        caps => caps,
    };

    println!("Portal: {portal}");
    println!("User: {USER}");
    println!("Password: {password}");
    println!("Engine: {}", chosen.description);
    if let Some(warning) = &chosen.warning {
        println!("Warning: {warning}");
    }
    match &caps {
        Ok(caps) => println!("CPU: {}", cpu_shares::describe(&caps.shares)),
        Err(reason) => {
            println!("CPU: not capped, so jobs will not speed up as they do on real Pis ({reason:#})")
        }
    }
    // Failing to register the demo is harmless, because the user can still select it with `--data`.
    let registration = registry::Registration::create(layout.path());

    let stop = CancellationToken::new();
    let config = SupervisorConfig {
        demo: layout.path().to_owned(),
        power: power.clone(),
        password: password.clone(),
        is_capped: caps.is_ok(),
    };
    let mut supervisors = JoinSet::new();
    for node in nodes.clone() {
        let (config, stop) = (config.clone(), stop.clone());
        supervisors.spawn(supervisor::supervise(node, config, stop, |message| {
            println!("{message}")
        }));
    }
    let proxy_task = tokio::spawn(proxy::serve(
        listener,
        nodes.iter().map(|n| n.http).collect(),
        stop.clone(),
    ));

    if let Some(listener) = https_listener {
        let ports = nodes.iter().filter_map(|node| node.https).collect();
        tokio::spawn(proxy::serve(listener, ports, stop.clone()));
    }

    let client = ApiClient::new(&portal, USER, &password)?;
    let show = async {
        wait_until_ready(&client, &nodes, args.controllers).await?;
        if args.tour {
            tour::run(&client, &layout, &nodes, &portal).await?;
            if !std::io::stdout().is_terminal() {
                return Ok(());
            }
            println!("Deploy your own functions at {portal}");
        }
        println!("Press Ctrl-C to stop the demo.");
        std::future::pending().await
    };
    let outcome: Result<()> = tokio::select! {
        outcome = show => outcome,
        failed = first_failure(&mut supervisors) => failed,
        () = shutdown_signal() => Ok(()),
    };

    println!("Stopping the demo …");
    stop.cancel();
    while let Some(result) = supervisors.join_next().await {
        result.context("a node supervisor crashed")??;
    }
    _ = proxy_task.await;
    for node in &nodes {
        power.clear(node.id).await?;
    }
    drop(registration);
    outcome
}

/// Returns how many voting controllers to expect when `up` nodes are running. The result is always odd.
fn voters(wanted: Option<u8>, up: usize) -> usize {
    let target = wanted.map_or_else(|| node::fitting_controllers(up), usize::from);
    target.min(up).saturating_sub(1) | 1
}

/// Waits until every plugged-in node is up and, given enough nodes, until the bramble can survive losing one of them.
/// Also returns if no leader can be elected because too many nodes are unplugged.
async fn wait_until_ready(client: &ApiClient, nodes: &[VirtualPi], controllers: Option<u8>) -> Result<()> {
    let started = Instant::now();
    let (mut all_up_since, mut leaderless_since) = (None, None);
    let mut seen = 0;
    let mut is_count_set = controllers.is_none();
    loop {
        let wanted = nodes.iter().filter(|node| !node.folder.is_unplugged()).count();
        let has_leader = client.get::<api::v1::Leader>("/api/v1/leader").await.is_ok();
        if has_leader && let Ok(list) = client.get::<Vec<api::v1::Node>>("/api/v1/nodes").await {
            leaderless_since = None;
            if !is_count_set {
                is_count_set = set_controller_count(client, controllers).await;
            }
            let up = list
                .iter()
                .filter(|node| matches!(node.phase, api::v1::NodePhase::Up | api::v1::NodePhase::Cordoned))
                .count();
            let voting = list.iter().filter(|node| node.votes == Some(true)).count();
            let expected_voters = voters(controllers, up);
            if up > seen {
                println!("{up} of {wanted} nodes are up.");
                seen = up;
            }
            if up >= wanted && is_count_set && all_reach_leader(nodes).await {
                let since = *all_up_since.get_or_insert_with(Instant::now);
                if voting == expected_voters || since.elapsed() > VOTERS_TIMEOUT {
                    println!("Ready after {:.1} s.", started.elapsed().as_secs_f64());
                    if voting < expected_voters {
                        println!(
                            "Only {voting} of {expected_voters} controllers are voting so far: see `bramble \
                             nodes`."
                        );
                    }
                    return Ok(());
                }
            }
        } else if !has_leader && wanted < nodes.len() {
            let since = *leaderless_since.get_or_insert_with(Instant::now);
            if since.elapsed() > VOTERS_TIMEOUT {
                println!(
                    "Too many nodes are unplugged to elect a leader, so no changes can be made. Plug one \
                     back in with `bramble demo plug NAME`."
                );
                return Ok(());
            }
        }
        if started.elapsed() > READY_TIMEOUT {
            bail!(
                "only {seen} of {wanted} nodes came up; their logs are in {}",
                nodes
                    .first()
                    .map_or_else(String::new, |n| n.folder.path().display().to_string())
            );
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Whether every node that is plugged in reaches the leader.
async fn all_reach_leader(nodes: &[VirtualPi]) -> bool {
    for node in nodes.iter().filter(|node| !node.folder.is_unplugged()) {
        let Ok(client) = ApiClient::anonymous(&format!("http://{}", node.http)) else {
            return false;
        };
        let response = client.send(http::Method::GET, "/api/v1/leader", "").await;
        if !response.is_ok_and(|response| response.status.is_success()) {
            return false;
        }
    }
    true
}

/// Sets the number of controllers, and returns whether the bramble accepted the request.
async fn set_controller_count(client: &ApiClient, count: Option<u8>) -> bool {
    let body = serde_json::json!({"count": count}).to_string();
    let response = client.send(http::Method::PUT, "/api/v1/controllers", body).await;
    response.is_ok_and(|response| response.status.is_success())
}

/// Waits until a node's supervisor fails. Supervisors exit normally only when the demo stops.
async fn first_failure(supervisors: &mut JoinSet<Result<()>>) -> Result<()> {
    while let Some(result) = supervisors.join_next().await {
        result.context("a node supervisor crashed")??;
    }
    std::future::pending().await
}

/// Waits for Ctrl-C or a termination signal.
async fn shutdown_signal() {
    let signal = |kind| tokio::signal::unix::signal(kind).expect("signal handlers can be installed");
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt()), signal(SignalKind::terminate()));
    let mut hangup = signal(SignalKind::hangup());
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
        _ = hangup.recv() => {}
    }
}
