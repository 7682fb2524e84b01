//! Asks the user before a change that cannot be undone.

use std::io::{self, IsTerminal as _};

use crate::{failure::Failure, output::out::Out};

/// Asks for confirmation at the terminal.
pub(crate) fn confirm(out: &Out) -> Result<(), Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::failed(
            "nothing was changed: run the command again with --yes to continue",
        ));
    }
    out.note("Type yes to continue:");
    let mut line = String::new();
    let read = io::stdin().read_line(&mut line);
    read.map_err(|error| Failure::failed(format!("cannot read your answer: {error}")))?;
    if line.trim().eq_ignore_ascii_case("yes") {
        Ok(())
    } else {
        Err(Failure::failed("nothing was changed"))
    }
}
