//! The `bramble` program: runs a node, runs a demo, and operates a running bramble.
//!
//! [`mod@node`] runs one node (the `node` crate) in the version that [`launch`] starts. [`demo`] runs several
//! virtual Pis on this computer. The operator's commands are in the `client` crate, and [`doctor`] lets them test
//! this machine. [`builtin`] locates the files of the built-in functions, and [`help`] groups the commands.

mod builtin;
mod demo;
mod doctor;
mod help;
mod launch;
mod node;

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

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
    Node(node::NodeArgs),
    /// Run a bramble of virtual Pis on this computer
    Demo(demo::DemoArgs),
    #[command(flatten)]
    Operate(client::Command),
}

/// An internal first argument that makes this program enter a sandbox and then run the rest of the command line. The
/// process engine starts replicas this way. The argument is handled before normal argument parsing.
const SANDBOX: &str = "sandbox";

fn parser() -> clap::Command {
    help::grouped(Cli::command())
}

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
    let cli = Cli::from_arg_matches(&parser().get_matches()).unwrap_or_else(|error| error.exit());
    let outcome = match cli.command {
        Command::Node(args) => node::run(args),
        Command::Demo(args) => block_on(demo::run(args)).map(|()| ExitCode::SUCCESS),
        Command::Operate(command) => return client::run(command, parser(), doctor::open),
    };
    outcome.unwrap_or_else(|error| {
        print_error(&error);
        ExitCode::FAILURE
    })
}

#[expect(clippy::print_stderr, reason = "errors belong on standard error")]
fn print_error(error: &anyhow::Error) {
    eprintln!("bramble: {error:#}");
}

fn block_on<T>(future: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?
        .block_on(future)
}
