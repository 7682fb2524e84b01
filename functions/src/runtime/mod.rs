//! The runtimes for functions that users write as source code (docs/functions/writing.md).
//!
//! ```text
//!   functions runtime python FOLDER       executes `python3` (python/start.py)
//!   functions runtime javascript FOLDER   runs a small embedded engine (javascript)
//!   functions runtime shell FOLDER        starts a process for each call (shell)
//!   functions runtime python-parent       executes the `python3` from which a sandbox forks interpreters
//!   functions runtime python-byte-code    prints the Python runtime's compiled modules, for its image
//! ```
//!
//! In `source` mode, the watchdog starts one runtime per version of the code, and sends it calls over standard input
//! ([`channel`]). The watchdog also selects the current version and kills runtimes that hang. For a run in the
//! [`console`], it starts a separate process that has no channel.

mod channel;
mod console;
mod javascript;
mod python;
mod shell;
mod working_folder;

use std::ffi::OsString;
use std::{env, fs};

use self::console::Console;
use crate::args;
use crate::failure::Failure;

/// The content type of text responses, including errors.
const TEXT: &str = "text/plain; charset=utf-8";

/// Makes the kernel kill a runtime before its watchdog, which has 500. When files fill the memory, the watchdog may be
/// the largest process, but only it can delete them. Console runs already have a higher score.
const OOM_SCORE: &str = "750";

/// Implements `functions runtime LANGUAGE FOLDER`.
///
/// # Errors
/// If the runtime is unknown or the folder does not exist.
pub(crate) fn run(arguments: Vec<OsString>) -> Result<u8, Failure> {
    let words = args::all_utf8(arguments)?;
    if words == ["python-byte-code"] {
        return python::print_byte_code();
    }
    if words == ["python-parent"] {
        return python::run_parent();
    }
    let [language, folder] = words.as_slice() else {
        return Err(Failure::Usage(
            "expected `runtime python`, `javascript` or `shell`, followed by the source code folder"
                .to_owned(),
        ));
    };
    // This lets the function open its own files by relative path.
    env::set_current_dir(folder).map_err(|source| Failure::File {
        name: folder.clone(),
        source,
    })?;
    let console = Console::from_environment();
    if console.is_none() && env::var_os("bramble_memory_limit").is_some() {
        _ = fs::write("/proc/self/oom_score_adj", OOM_SCORE);
    }
    match (language.as_str(), console) {
        ("python", _) => python::run(folder),
        ("javascript", None) => javascript::run(),
        ("javascript", Some(_)) => javascript::run_in_console(),
        ("shell", None) => shell::run(),
        ("shell", Some(console)) => shell::interactive::run(&console),
        _ => Err(Failure::Usage(format!("unknown runtime `{language}`"))),
    }
}
