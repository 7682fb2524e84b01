//! The `bramble` program: runs a node, runs a demo, and operates a running bramble.
//!
//! [`mod@node`] runs one node (the `node` crate) in the version that [`launch`] starts. [`demo`] runs several
//! virtual Pis on this computer. The operator's commands are in the `client` crate, and [`doctor`] lets them test
//! this machine. [`builtin`] locates the files of the built-in functions, and [`help`] groups the commands.
//!
//! Nodes need Linux. On other systems, `desktop` runs only the operator's commands.

#[cfg(target_os = "linux")]
mod builtin;
#[cfg(target_os = "linux")]
mod demo;
#[cfg(not(target_os = "linux"))]
mod desktop;
#[cfg(target_os = "linux")]
mod doctor;
mod help;
#[cfg(target_os = "linux")]
mod launch;
#[cfg(target_os = "linux")]
mod node;

#[cfg(target_os = "linux")]
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

#[cfg(not(target_os = "linux"))]
use self::desktop::{Ignored as DemoArgs, Ignored as NodeArgs, main};
#[cfg(target_os = "linux")]
use self::{demo::DemoArgs, node::NodeArgs};

/// Turns a handful of Raspberry Pis into one serverless computer.
#[derive(Debug, Parser)]
#[command(name = "bramble", version, about, max_term_width = 100, after_help = client::EXIT_CODES)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a node, as the SD card does at boot
    Node(NodeArgs),
    /// Run a bramble of virtual Pis on this computer
    Demo(DemoArgs),
    #[command(flatten)]
    Operate(client::Command),
}

/// An internal first argument that makes this program enter a sandbox and then run the rest of the command line. The
/// process engine starts replicas this way. The argument is handled before normal argument parsing.
#[cfg(target_os = "linux")]
const SANDBOX: &str = "sandbox";

fn parser() -> clap::Command {
    help::grouped(Cli::command())
}

fn parse() -> Command {
    let cli = Cli::from_arg_matches(&parser().get_matches()).unwrap_or_else(|error| error.exit());
    cli.command
}

#[cfg(target_os = "linux")]
fn main() -> ExitCode {
    let mut arguments = std::env::args_os().skip(1);
    let first = arguments.next().unwrap_or_default();
    if first == agent::apps::file_tool::ARGUMENT {
        return agent::apps::file_tool::main();
    }
    if first == SANDBOX {
        print_error(&agent::engine::process::sandbox::exec(arguments).into());
        return ExitCode::FAILURE;
    }
    let outcome = match parse() {
        Command::Node(args) => node::run(args),
        Command::Demo(args) => block_on(demo::run(args)).map(|()| ExitCode::SUCCESS),
        Command::Operate(command) => return client::run(command, parser(), Some(doctor::open)),
    };
    outcome.unwrap_or_else(|error| {
        print_error(&error);
        ExitCode::FAILURE
    })
}

#[cfg(target_os = "linux")]
#[expect(clippy::print_stderr, reason = "errors belong on standard error")]
fn print_error(error: &anyhow::Error) {
    eprintln!("bramble: {error:#}");
}

#[cfg(target_os = "linux")]
fn block_on<T>(future: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?
        .block_on(future)
}
