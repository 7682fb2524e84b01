//! Parses the command line.

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

#[cfg(not(target_os = "linux"))]
use self::{Ignored as DemoArgs, Ignored as NodeArgs};
use crate::help;
#[cfg(target_os = "linux")]
use crate::{demo::DemoArgs, node::NodeArgs};

/// Turns a handful of Raspberry Pis into one serverless computer.
#[derive(Debug, Parser)]
#[command(name = "bramble", version, about, max_term_width = 100, after_help = client::EXIT_CODES)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a node, as the SD card does at boot
    Node(NodeArgs),
    /// Run a bramble of virtual Pis on this computer
    Demo(DemoArgs),
    #[command(flatten)]
    Operate(client::Command),
}

// Accepts any arguments, so that the user learns why the command is unavailable.
#[cfg(not(target_os = "linux"))]
#[derive(clap::Args, Debug)]
#[command(after_help = "This command needs Linux.")]
pub(crate) struct Ignored {
    #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
    _arguments: Vec<std::ffi::OsString>,
}

pub(crate) fn parser() -> clap::Command {
    help::grouped(Cli::command())
}

pub(crate) fn parse() -> Command {
    let cli = Cli::from_arg_matches(&parser().get_matches()).unwrap_or_else(|error| error.exit());
    cli.command
}
