//! `functions`: one executable with the built-in functions and the small tools that an `fprocess` may use, for
//! otherwise empty images.
//!
//! ```text
//!   functions run NAME        runs a built-in function (builtin/) once on standard input and output
//!   functions serve NAME      serves a built-in function over HTTP
//!   functions runtime …       starts a language runtime for users' functions (runtime/)
//!   functions list [--json]   prints the catalogue (catalogue/), the source of the images and the store
//!   functions tool NAME …     runs a tool with its arguments taken literally
//!   functions needs NAME …    prints the other programs that the following form would start
//!   functions NAME … , NAME … runs a tool (tools/), directly or through a link called NAME
//! ```
//!
//! In the last form, a `|` argument starts the next stage of a pipeline (`tools::pipeline`). The watchdog splits
//! `fprocess` at spaces and runs it without a shell, so `cat | rev | tr a-z A-Z` arrives as arguments to `cat`.
//!
//! The tools are implemented here to save space, and support only common options. Taking sixteen of them from uutils'
//! coreutils, with its translations and collation, cost 6.8 MB and 219 packages. This whole program is 2.3 MB.

mod args;
mod builtin;
mod catalogue;
mod failure;
mod runtime;
mod tools;
mod zone;

use std::env;
use std::ffi::OsString;
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

use crate::failure::Failure;
use crate::tools::{Streams, Tool, pipeline};

fn main() -> ExitCode {
    let mut arguments = env::args_os();
    let called = arguments.next().unwrap_or_default();
    let own_name = Path::new(&called)
        .file_name()
        .and_then(|name| name.to_str())
        .unwrap_or_default();
    let arguments: Vec<OsString> = arguments.collect();
    match tools::find(own_name) {
        Some(_) => run_pipeline(own_name.into(), arguments),
        None => run_subcommand(arguments),
    }
}

/// Runs the subcommand named by the first argument.
fn run_subcommand(arguments: Vec<OsString>) -> ExitCode {
    let mut rest = arguments.into_iter();
    let Some(first) = rest.next() else {
        return exit_code("functions", Err(usage()));
    };
    let rest: Vec<OsString> = rest.collect();
    match first.to_str() {
        Some("run") => exit_code("functions", builtin::run(rest)),
        Some("serve") => exit_code("functions", builtin::serve(rest)),
        Some("apart") => exit_code("functions", builtin::run_isolated(rest)),
        Some("runtime") => exit_code("functions", runtime::run(rest)),
        Some("list") => exit_code("functions", catalogue::list(rest)),
        Some("needs") => exit_code("functions", pipeline::print_needs(rest)),
        Some("tool") => run_tool(rest),
        Some("--help" | "-h" | "help") => exit_code("functions", catalogue::help()),
        Some("--version" | "-V") => exit_code("functions", version()),
        _ => run_pipeline(first, rest),
    }
}

/// Runs a tool whose arguments may contain a pipeline.
fn run_pipeline(name: OsString, arguments: Vec<OsString>) -> ExitCode {
    // The arguments of `sh` are a script, and the shell handles `|` itself.
    if name != "sh" && arguments.iter().any(|argument| argument == "|") {
        let words = std::iter::once(name).chain(arguments).collect();
        return exit_code("functions", pipeline::from_arguments(words));
    }
    run_tool(std::iter::once(name).chain(arguments).collect())
}

/// Runs a single tool.
fn run_tool(words: Vec<OsString>) -> ExitCode {
    let mut words = words.into_iter();
    let name = words.next().unwrap_or_default();
    match name.to_str().and_then(tools::find) {
        Some(Tool { name, run, .. }) => exit_code(
            name,
            Streams::standard().and_then(|streams| run(words.collect(), streams)),
        ),
        None => exit_code(
            "functions",
            Err(Failure::NotFound(name.to_string_lossy().into_owned())),
        ),
    }
}

/// Turns the result into an exit status, and prints an error to standard error.
fn exit_code(name: &str, outcome: Result<u8, Failure>) -> ExitCode {
    match outcome {
        Ok(status) => ExitCode::from(status),
        Err(failure) => {
            // A broken pipe is a normal way for a pipeline to stop, so do not report it.
            if !failure.is_broken_pipe() {
                _ = writeln!(io::stderr(), "{name}: {failure}");
            }
            ExitCode::from(failure.status())
        }
    }
}

fn version() -> Result<u8, Failure> {
    Ok(writeln!(io::stdout(), "functions {}", env!("CARGO_PKG_VERSION")).map(|()| 0)?)
}

fn usage() -> Failure {
    Failure::Usage(
        "expected `list`, `run FUNCTION`, `serve FUNCTION`, or a tool and its arguments; see --help"
            .to_owned(),
    )
}
