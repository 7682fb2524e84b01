//! The program on macOS and Windows, which has no node.

use std::{ffi::OsString, panic::resume_unwind, process::ExitCode, thread};

use clap::Args;

use crate::{Command, parse, parser};

/// The size of the main thread's stack on Linux. Windows provides only 1 MiB.
const STACK_BYTES: usize = 8 << 20;

// Accepts any arguments, so that the user learns why the command is unavailable.
#[derive(Args, Debug)]
#[command(after_help = "This command needs Linux.")]
pub(crate) struct Ignored {
    #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
    _arguments: Vec<OsString>,
}

pub(crate) fn main() -> ExitCode {
    let thread = thread::Builder::new().stack_size(STACK_BYTES).spawn(run);
    let outcome = thread.expect("a thread can be started").join();
    outcome.unwrap_or_else(|panic| resume_unwind(panic))
}

fn run() -> ExitCode {
    let message = match parse() {
        Command::Operate(command) => return client::run(command, parser(), None),
        Command::Node(_) => "a node needs Linux; write Bramble's image to an SD card, and start a Pi from it",
        Command::Demo(_) => "the demo needs Linux; run it in a Docker container, as the README describes",
    };
    eprintln!("bramble: {message}");
    ExitCode::from(2)
}
