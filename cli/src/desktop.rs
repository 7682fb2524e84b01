//! The program on macOS and Windows, which has no node.

use std::{panic::resume_unwind, process::ExitCode, thread};

use crate::command_line::{Command, parse, parser};

/// The size of the main thread's stack on Linux. Windows provides only 1 MiB.
const STACK_BYTES: usize = 8 << 20;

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
