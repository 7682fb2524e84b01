//! The runtimes of functions that users write as source code (docs/functions/writing.md).
//!
//! ```text
//!   functions runtime python FOLDER       becomes the interpreter `python3` (python/start.py)
//!   functions runtime javascript FOLDER   a small engine within this program (javascript)
//!   functions runtime shell FOLDER        a process for each call (shell)
//!   functions runtime python-byte-code    prints the Python runtime's compiled modules, for its image
//! ```
//!
//! The watchdog starts them in its mode `source`, one process for a version of the code, and sends them calls over their standard
//! input ([`channel`]). It also decides which version counts, and ends runtimes that hang. For a run in the [`console`], it starts a
//! separate process that has no channel.

mod channel;
mod console;
mod javascript;
mod python;
mod shell;
mod working_folder;

use std::env;
use std::ffi::OsString;

use self::console::Console;
use crate::args;
use crate::tools::Failure;

/// The content type of text, also of errors.
const TEXT: &str = "text/plain; charset=utf-8";

/// `functions runtime LANGUAGE FOLDER`.
///
/// # Errors
/// When there is no such runtime, or no such folder.
pub(crate) fn run(arguments: Vec<OsString>) -> Result<u8, Failure> {
    let words = args::all_utf8(arguments)?;
    if words == ["python-byte-code"] {
        return python::print_byte_code();
    }
    let [language, folder] = words.as_slice() else {
        return Err(Failure::Usage(
            "expected `runtime python`, `javascript` or `shell`, followed by the source code folder"
                .to_owned(),
        ));
    };
    // The function's own files have short names then.
    env::set_current_dir(folder).map_err(|source| Failure::File {
        name: folder.clone(),
        source,
    })?;
    match (language.as_str(), Console::from_environment()) {
        ("python", _) => python::run(folder),
        ("javascript", None) => javascript::run(),
        ("javascript", Some(_)) => javascript::run_in_console(),
        ("shell", None) => shell::run(),
        ("shell", Some(console)) => shell::interactive::run(&console),
        _ => Err(Failure::Usage(format!("unknown runtime `{language}`"))),
    }
}
