//! Reads passwords from a terminal, without echo, or from standard input.

use std::io::{self, IsTerminal, Read as _};

use super::failure::Failure;

/// Maximum length of a password read from a pipe.
const MAX_PASSWORD_BYTES: u64 = 4096;

fn unreadable(error: &io::Error) -> Failure {
    Failure::failed(format!("cannot read the password: {error}"))
}

/// Reads a password from standard input, ignoring a byte order mark and a trailing newline.
pub(crate) fn from_stdin() -> Result<String, Failure> {
    let mut bytes = Vec::new();
    let read = io::stdin().take(MAX_PASSWORD_BYTES).read_to_end(&mut bytes);
    read.map_err(|error| unreadable(&error))?;
    let (text, _) = api::text::decode_verbatim(&bytes);
    Ok(text.trim_end_matches(['\r', '\n']).to_owned())
}

/// Prompts for a password without echoing it.
pub(crate) fn ask(question: &str) -> Result<String, Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::usage(
            "cannot prompt for the password without a terminal: use --password-stdin",
        ));
    }
    rpassword::prompt_password(format!("{question}: ")).map_err(|error| unreadable(&error))
}

/// Reads a new password. It must be typed twice, unless it comes from standard input.
pub(crate) fn read_new(user: &str, stdin: bool) -> Result<String, Failure> {
    if stdin {
        return from_stdin();
    }
    let password = ask(&format!("New password for {user}"))?;
    if ask("Repeat the password")? == password {
        Ok(password)
    } else {
        Err(Failure::usage("the passwords do not match; nothing was changed"))
    }
}
