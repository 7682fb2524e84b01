//! `fwatchdog` serves HTTP requests by running a process, or by proxying to a server that it starts.
//!
//! It behaves like OpenFaaS's of-watchdog (same variables, paths, statuses and log lines) in a fraction of the memory.
//! One thread does all the work. Other threads are used only where blocking is unavoidable, to write to a slow log
//! reader and to wait for standard input to close.
//!
//! ```text
//!   connection ──► server ──► service ──► mode ──► function
//!   (closed on     (accept,   (health,    (streaming, serializing: a process per request
//!    timeout)       drain)     limit,      http: one server, over pooled connections
//!                              metrics)    source: long-running interpreters for editable code
//!                                          static: files, no function)
//! ```
//!
//! `http1` parses simple requests and hyper parses the rest. Both feed the same service.
//!
//! `config` parses the environment, and `children` spawns, reaps and kills processes.
//!
//! Bramble adds some variables. `bramble_exit_with_stdin=true` stops the watchdog and its processes when standard input
//! is closed (the process engine holds the other end). `bramble_listen_address` restricts the listening address, and
//! `bramble_metrics_port` moves or disables `/metrics`.

#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "what `-version` and a refused start say"
)]

mod cgi;
mod children;
mod config;
mod console;
mod deadline;
mod duration;
mod limit;
mod lock;
mod log;
mod log_budget;
mod log_sink;
mod metrics;
mod mode;
mod request;
mod response;
mod sandbox;
mod scratch;
mod server;
mod service;
mod upload;
mod upstream;
mod variables;

use std::env;
use std::io;
use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;

use tokio::runtime::{Builder, LocalOptions};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;
use tokio::task::spawn_local;

use crate::children::{Children, Ended};
use crate::config::Config;
use crate::console::Console;
use crate::duration::GoDuration;
use crate::log::log;
use crate::log_sink::Stream;
use crate::mode::{Forked, Runner};
use crate::sandbox::Occupied;
use crate::server::Server;
use crate::service::{ListenerKind, Service};

/// How long a sandbox holds the node's first probe while the code loads, which saves dozens of further probes.
const PROBE_DELAY: Duration = Duration::from_millis(400);

fn main() -> ExitCode {
    let mut arguments = env::args().skip(1);
    let mut is_sandbox = false;
    match arguments
        .next()
        .as_deref()
        .map(|flag| flag.trim_start_matches('-'))
    {
        None => {}
        Some("run-healthcheck") => {
            let healthy = lock::is_there(&env::temp_dir().join(".lock"));
            return if healthy {
                ExitCode::SUCCESS
            } else {
                ExitCode::FAILURE
            };
        }
        Some("occupied") => is_sandbox = true,
        Some(flag @ ("sandbox" | "vacant")) => {
            let Err(why) = sandbox::wait(arguments.next().unwrap_or_default().as_ref(), flag == "sandbox")
            else {
                return ExitCode::SUCCESS;
            };
            eprintln!("fwatchdog: this sandbox did not receive its function: {why}");
            return ExitCode::FAILURE;
        }
        Some("console") => {
            return console::supervise(arguments).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
        }
        Some("console-program") => {
            let Err(why) = console::become_program(arguments);
            eprintln!("fwatchdog: cannot start the program: {why}");
            return ExitCode::from(126);
        }
        Some("version" | "v") => {
            println!("fwatchdog {}", env!("CARGO_PKG_VERSION"));
            return ExitCode::SUCCESS;
        }
        Some(_) => {
            eprintln!(
                "usage: fwatchdog [-run-healthcheck | -version]; all other settings are environment \
                 variables"
            );
            return ExitCode::FAILURE;
        }
    }
    let runtime = match Builder::new_current_thread()
        .enable_all()
        .build_local(LocalOptions::default())
    {
        Ok(runtime) => runtime,
        Err(why) => {
            eprintln!("fwatchdog: cannot start: {why}");
            return ExitCode::FAILURE;
        }
    };
    let children = Rc::new(Children::default());
    // This must come after creating the runtime, because its signal sockets are never closed and belong in the
    // baseline.
    let sandbox = is_sandbox.then(Occupied::enter).flatten();
    let mut is_recalled = false;
    let ended = runtime.block_on(async {
        let config = Config::from_env(env::vars_os(), env::temp_dir()).map_err(io::Error::other)?;
        tokio::select! {
            ended = run(&config, &children, is_sandbox) => ended,
            Some(()) = async { sandbox.as_ref()?.recalled().await } => {
                is_recalled = true;
                Ok(ExitCode::SUCCESS)
            }
        }
    });
    // Any remaining processes belong to requests that will no longer get a response.
    children.kill_all();
    let code = ended.unwrap_or_else(|why| {
        log_sink::write(Stream::Stderr, format!("fwatchdog: {why}\n").as_bytes());
        ExitCode::FAILURE
    });
    // Dropping the runtime logs the unfinished calls, so do it before flushing the log.
    drop(runtime);
    log::release_held();
    log_sink::finish();
    if let Some(sandbox) = sandbox.filter(|_| is_recalled) {
        let Err(why) = sandbox.vacate();
        log!("This sandbox cannot be recycled: {why}");
    }
    code
}

/// The reason for shutting down.
enum Stop {
    /// SIGTERM was received. Callers get time to switch replicas, and in-flight calls finish.
    Asked,
    /// SIGINT was received, or standard input was closed.
    AtOnce,
    /// The function's server exited in http mode.
    FunctionEnded(Ended),
}

async fn run(config: &Config, children: &Rc<Children>, is_sandbox: bool) -> io::Result<ExitCode> {
    log!(
        "Watchdog mode: {}\tfprocess: {:?}",
        config.mode.name(),
        config.mode.command_line()
    );
    log!(
        "Timeouts: read: {} write: {} hard: {} health: {}",
        GoDuration(config.read_timeout.unwrap_or_default()),
        GoDuration(config.write_timeout),
        GoDuration(config.exec_timeout.unwrap_or_default()),
        GoDuration(config.healthcheck_interval)
    );
    for doubt in &config.doubts {
        log!("{doubt}");
    }
    spawn_local(log_sink::write_batches());
    // Register signal handlers before starting any process, so that no exit is missed.
    let mut signals = Signals::new(config)?;
    let when_child_ends = signal(SignalKind::child())?;
    let collector = children.clone();
    spawn_local(async move { collector.collect(when_child_ends).await });

    let server = Server::bind(config, ListenerKind::Function, config.port)?;
    let metrics = metrics_server(config);
    let (runner, mut forked) = Runner::start(config, children)?;
    let service = Rc::new(Service::new(config, runner, Console::new(config, children)));
    log!("Listening on port: {}", server.port()?);
    if let Some(metrics) = metrics {
        let service = service.clone();
        spawn_local(async move { metrics.serve(&service).await });
    }

    let (ready, when_ready) = oneshot::channel();
    let serve = async {
        if is_sandbox {
            _ = tokio::time::timeout(PROBE_DELAY, when_ready).await;
        }
        server.serve(&service).await
    };
    let stop = tokio::select! {
        never = serve => match never {},
        failed = announce(&service, config, ready) => {
            let why = failed.expect_err("announcing ends only when it fails");
            return Err(io::Error::new(why.kind(), format!("cannot write the lock file: {why}")));
        }
        stop = signals.next() => stop,
        ended = function_ended(&mut forked) => Stop::FunctionEnded(ended),
    };
    service.lock.remove();
    match stop {
        Stop::FunctionEnded(ended) => {
            log!("Forked function has terminated: {ended}");
            return Ok(ExitCode::FAILURE);
        }
        Stop::AtOnce => return Ok(ExitCode::SUCCESS),
        Stop::Asked => {}
    }
    log!(
        "SIGTERM: no new connections in {}",
        GoDuration(config.healthcheck_interval)
    );
    if let Some(forked) = &forked {
        forked.group.signal_leader(rustix::process::Signal::TERM);
    }
    tokio::select! {
        never = server.serve(&service) => match never {},
        () = tokio::time::sleep(config.healthcheck_interval) => {}
        // Stop waiting on a second signal, or once the function has exited.
        _ = signals.next() => return Ok(ExitCode::SUCCESS),
        _ = function_ended(&mut forked) => {}
    }
    log!(
        "No new connections allowed, draining: {} requests",
        service.limiter.under_way()
    );
    tokio::select! {
        () = server.drain(&service) => {}
        _ = signals.next() => {}
    }
    log!("Exiting. Active connections: {}", service.limiter.under_way());
    Ok(ExitCode::SUCCESS)
}

/// Binds the Prometheus listener. If several replicas share a host without containers, only the first gets the port,
/// and the others run without metrics.
fn metrics_server(config: &Config) -> Option<Server> {
    let port = config.metrics_port?;
    let server = Server::bind(config, ListenerKind::Metrics, port);
    server
        .inspect_err(|error| log!("Cannot serve metrics on port {port}: {error}"))
        .ok()
}

/// Writes the lock file once the function is ready. Only returns on error.
async fn announce(service: &Service, config: &Config, ready: oneshot::Sender<()>) -> io::Result<()> {
    match &service.runner {
        Runner::Http(http) => http.started().await,
        Runner::Source(source) => source.started().await,
        Runner::Streaming(_) | Runner::Serializing(_) | Runner::Static(_) => {}
    }
    if config.suppress_lock {
        log!(
            "Warning: \"suppress_lock\" is enabled. No automated health-checks will be in place for your function."
        );
        service.lock.accept_without_file();
    } else {
        service.lock.set()?;
    }
    _ = ready.send(());
    std::future::pending().await
}

/// Waits for the function's server to exit in http mode. Never resolves in other modes.
async fn function_ended(forked: &mut Option<Forked>) -> Ended {
    match forked {
        Some(running) => {
            let ended = (&mut running.when_ended).await.unwrap_or(Ended::Exited(0));
            *forked = None;
            ended
        }
        None => std::future::pending().await,
    }
}

/// The events that can end this process.
struct Signals {
    terminate: Signal,
    interrupt: Signal,
    /// Resolves when standard input is closed. Only set with `bramble_exit_with_stdin`.
    stdin_ends: Option<oneshot::Receiver<()>>,
}

impl Signals {
    fn new(config: &Config) -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            stdin_ends: config.exit_with_stdin.then(watch_stdin).transpose()?,
        })
    }

    async fn next(&mut self) -> Stop {
        let stdin_ends = async {
            match &mut self.stdin_ends {
                Some(ends) => _ = ends.await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            _ = self.terminate.recv() => Stop::Asked,
            _ = self.interrupt.recv() => Stop::AtOnce,
            () = stdin_ends => Stop::AtOnce,
        }
    }
}

/// Returns a receiver that resolves when standard input is closed. Uses a thread, because standard input can be any
/// kind of file, and making it non-blocking would also affect the parent process.
fn watch_stdin() -> io::Result<oneshot::Receiver<()>> {
    let (ended, when_ended) = oneshot::channel();
    std::thread::Builder::new()
        .name("stdin".to_owned())
        .stack_size(64 * 1024)
        .spawn(move || {
            _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
            _ = ended.send(());
        })?;
    Ok(when_ended)
}
