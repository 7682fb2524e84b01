//! `functions list`: prints the catalogue.

use std::ffi::OsString;
use std::io::{self, Write};

use super::entry::Table;
use super::functions;
use crate::args;
use crate::failure::Failure;
use crate::tools::TOOLS;

/// Implements `functions list [--json]`.
///
/// # Errors
/// If an argument is unknown, or standard output is closed.
pub(crate) fn list(arguments: Vec<OsString>) -> Result<u8, Failure> {
    let mut out = io::stdout().lock();
    match args::all_utf8(arguments)?.first().map(String::as_str) {
        Some("--json") => {
            serde_json::to_writer_pretty(&mut out, &table()).map_err(io::Error::from)?;
            writeln!(out)?;
        }
        None => print_table(&mut out)?,
        Some(other) => {
            return Err(Failure::Usage(format!(
                "unknown argument `{other}`; `list` only accepts `--json`"
            )));
        }
    }
    Ok(0)
}

fn table() -> Table {
    Table {
        v: 1,
        functions: functions(),
        tools: TOOLS.iter().map(|tool| tool.name).collect(),
    }
}

/// Implements `functions --help`.
///
/// # Errors
/// If standard output is closed.
pub(crate) fn help() -> Result<u8, Failure> {
    Ok(io::stdout().lock().write_all(HELP.as_bytes()).map(|()| 0)?)
}

const HELP: &str = "\
Bramble's built-in functions, and small tools for use in an fprocess, in a single program.

  functions list           list the functions and tools; --json adds icons and examples
  functions run NAME       handle one request, from standard input to standard output
  functions serve NAME     serve HTTP on $port (default: 8080)
  functions tool NAME …    run a tool; you can also use a link to this program named after the tool

Functions read options from the query string or headers. For `run`, set the same environment variables as the watchdog:

  echo Hello | functions run cows
  echo Hello | Http_Query='animal=cat' functions run cows
  port=8081 functions serve qrcode
  functions cat '|' rev '|' tr a-z A-Z
";

fn print_table(out: &mut impl Write) -> io::Result<()> {
    let mut category = None;
    for function in functions().into_iter().filter(|function| !function.hidden) {
        if category != Some(function.category) {
            if category.is_some() {
                writeln!(out)?;
            }
            writeln!(out, "{}:", function.category.title())?;
            category = Some(function.category);
        }
        writeln!(out, "  {:12} {}", function.name, function.sentence)?;
    }
    writeln!(out, "\nTools for any fprocess:")?;
    for tool in TOOLS {
        writeln!(out, "  {:12} {}", tool.name, tool.sentence)?;
    }
    Ok(())
}
