//! Asks the user before a change that cannot be undone.

use std::io::{self, IsTerminal as _};

use crate::{failure::Failure, output::out::Out};

/// Whether a user can see a question and answer it.
pub(crate) fn can_ask() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Asks for confirmation at the terminal, and fails if there is none. Redirected input is never consent.
pub(crate) fn confirm(out: &Out) -> Result<(), Failure> {
    if !can_ask() {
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
