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
mod changes;
mod children;
mod command;
mod config;
mod console;
mod deadline;
mod duration;
mod limit;
mod link;
mod lock;
mod log;
mod log_budget;
mod log_sink;
mod metrics;
mod mode;
mod parent;
mod request;
mod response;
mod sandbox;
mod scheduled;
mod scratch;
mod server;
mod service;
mod upload;
mod upstream;
mod usage;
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

use crate::children::{Children, ExitStatus};
use crate::config::Config;
use crate::console::Console;
use crate::duration::GoDuration;
use crate::log::log;
use crate::log_sink::Stream;
use crate::mode::{Forked, Runner};
use crate::sandbox::Occupied;
use crate::server::Server;
use crate::service::{ListenerKind, Service};

/// How long a sandbox may delay responding to the node's first probe while the function's code loads. Without the
/// delay, the node would send dozens of further probes.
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
            let healthy = lock::exists(&env::temp_dir().join(".lock"));
            return if healthy {
                ExitCode::SUCCESS
            } else {
                ExitCode::FAILURE
            };
        }
        Some("occupied") => is_sandbox = true,
        Some("sandbox") => {
            let Err(error) = sandbox::wait(arguments.next().unwrap_or_default().as_ref()) else {
                return ExitCode::SUCCESS;
            };
            eprintln!("fwatchdog: this sandbox did not receive its function: {error}");
            return ExitCode::FAILURE;
        }
        Some("console") => {
            return console::supervise(arguments).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
        }
        Some("console-program") => {
            let Err(error) = console::exec_program(arguments);
            eprintln!("fwatchdog: cannot start the program: {error}");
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
        Err(error) => {
            eprintln!("fwatchdog: cannot start: {error}");
            return ExitCode::FAILURE;
        }
    };
    let children = Rc::new(Children::default());
    // Enter the sandbox only after creating the Tokio runtime. The runtime's signal sockets are never closed, so they
    // must be part of the baseline state that the sandbox records.
    let sandbox = is_sandbox.then(|| Occupied::enter(&children)).flatten();
    let mut is_recalled = false;
    let result = runtime.block_on(async {
        let config = Config::from_env(env::vars_os(), env::temp_dir()).map_err(io::Error::other)?;
        tokio::select! {
            result = run(&config, &children, is_sandbox) => result,
            Some(()) = async { sandbox.as_ref()?.recalled().await } => {
                is_recalled = true;
                Ok(ExitCode::SUCCESS)
            }
        }
    });
    // Any remaining processes belong to requests that will no longer get a response.
    children.kill_all();
    let code = result.unwrap_or_else(|error| {
        log_sink::write(Stream::Stderr, format!("fwatchdog: {error}\n").as_bytes());
        ExitCode::FAILURE
    });
    // Dropping the runtime logs the unfinished calls, so do it before flushing the log.
    drop(runtime);
    log::release_held();
    log_sink::flush();
    if let Some(sandbox) = sandbox.filter(|_| is_recalled) {
        let Err(error) = sandbox.vacate(children.parent.take());
        log!("This sandbox cannot be recycled: {error}");
    }
    code
}

/// The reason for shutting down.
enum StopReason {
    /// SIGTERM was received. Callers get time to switch replicas, and in-flight calls finish.
    Graceful,
    /// SIGINT was received, or standard input was closed.
    Immediate,
    /// The function's server exited in http mode.
    FunctionExited(ExitStatus),
}

async fn run(config: &Config, children: &Rc<Children>, is_sandbox: bool) -> io::Result<ExitCode> {
    log!(
        "Watchdog mode: {}\tfprocess: {:?}",
        config.mode.name(),
        config
            .mode
            .fprocess()
            .map_or("", |fprocess| fprocess.line.as_str())
    );
    log!(
        "Timeouts: read: {} write: {} hard: {} health: {}",
        GoDuration(config.read_timeout.unwrap_or_default()),
        GoDuration(config.write_timeout),
        GoDuration(config.exec_timeout.unwrap_or_default()),
        GoDuration(config.healthcheck_interval)
    );
    for warning in &config.warnings {
        log!("{warning}");
    }
    if let Some(fprocess) = config.mode.fprocess() {
        command::check(fprocess).map_err(io::Error::other)?;
    }
    spawn_local(log_sink::write_batches());
    // Register signal handlers before starting any process, so that no exit is missed.
    let mut signals = Signals::new(config)?;
    let sigchld = signal(SignalKind::child())?;
    let reaper = children.clone();
    spawn_local(async move { reaper.reap(sigchld).await });

    let server = Server::bind(config, ListenerKind::Function, config.port)?;
    let metrics = metrics_server(config);
    let (runner, mut forked) = Runner::start(config, children)?;
    let service = Rc::new(Service::new(config, runner, Console::new(config, children)));
    log!("Listening on port: {}", server.port()?);
    if let Some(metrics) = metrics {
        let service = service.clone();
        spawn_local(async move { metrics.serve(&service).await });
    }

    let (ready_sender, ready_receiver) = oneshot::channel();
    let serve = async {
        if is_sandbox {
            _ = tokio::time::timeout(PROBE_DELAY, ready_receiver).await;
        }
        server.serve(&service).await
    };
    let stop = tokio::select! {
        never = serve => match never {},
        failed = announce_ready(&service, config, ready_sender) => {
            let error = failed.expect_err("announcing ends only when it fails");
            return Err(io::Error::new(error.kind(), format!("cannot write the lock file: {error}")));
        }
        stop = signals.next() => stop,
        status = function_exited(&mut forked) => StopReason::FunctionExited(status),
    };
    service.lock.remove();
    match stop {
        StopReason::FunctionExited(status) => {
            log!("Forked function has terminated: {status}");
            return Ok(ExitCode::FAILURE);
        }
        StopReason::Immediate => return Ok(ExitCode::SUCCESS),
        StopReason::Graceful => {}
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
        _ = function_exited(&mut forked) => {}
    }
    log!(
        "No new connections allowed, draining: {} requests",
        service.limiter.in_flight()
    );
    tokio::select! {
        () = server.drain(&service) => {}
        _ = signals.next() => {}
    }
    log!("Exiting. Active connections: {}", service.limiter.in_flight());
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
async fn announce_ready(service: &Service, config: &Config, ready: oneshot::Sender<()>) -> io::Result<()> {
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
async fn function_exited(forked: &mut Option<Forked>) -> ExitStatus {
    match forked {
        Some(running) => {
            let status = (&mut running.exit_receiver)
                .await
                .unwrap_or(ExitStatus::Exited(0));
            *forked = None;
            status
        }
        None => std::future::pending().await,
    }
}

/// The events that can stop the watchdog.
struct Signals {
    terminate: Signal,
    interrupt: Signal,
    /// Resolves when standard input is closed. Only set with `bramble_exit_with_stdin`.
    stdin_closed: Option<oneshot::Receiver<()>>,
}

impl Signals {
    fn new(config: &Config) -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            stdin_closed: config.exit_with_stdin.then(watch_stdin).transpose()?,
        })
    }

    async fn next(&mut self) -> StopReason {
        let stdin_closed = async {
            match &mut self.stdin_closed {
                Some(receiver) => _ = receiver.await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            _ = self.terminate.recv() => StopReason::Graceful,
            _ = self.interrupt.recv() => StopReason::Immediate,
            () = stdin_closed => StopReason::Immediate,
        }
    }
}

/// Returns a receiver that resolves when standard input is closed. Uses a thread, because standard input can be any
/// kind of file, and making it non-blocking would also affect the parent process.
fn watch_stdin() -> io::Result<oneshot::Receiver<()>> {
    let (sender, receiver) = oneshot::channel();
    std::thread::Builder::new()
        .name("stdin".to_owned())
        .stack_size(64 * 1024)
        .spawn(move || {
            _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
            _ = sender.send(());
        })?;
    Ok(receiver)
}
