//! The Python runtime, which runs the package in `python/_bramble` with the `python3` in `PATH` (3.9 or later).

use std::convert::Infallible;
use std::env;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::fs::{MemfdFlags, memfd_create};

use super::channel::{self, ASK, CALL};
use crate::failure::Failure;

/// The script that the interpreter is started with.
const START: &str = include_str!("python/start.py");

/// Startup code that runs only if there is no precompiled byte code.
const FROM_SOURCE: &str = include_str!("python/from_source.py");

/// The path of [`print_byte_code`]'s output in the runtime image. If it is missing, modules are compiled at each start.
const BYTE_CODE: &str = "/usr/lib/bramble-python.bin";

/// Embeds modules from `python/`. Takes a list of module names for each folder, and produces `(path without .py,
/// source)` pairs.
macro_rules! modules {
    ($($folder:literal: $($module:ident)+;)+) => {
        &[$($((
            concat!($folder, stringify!($module)),
            include_str!(concat!("python/", $folder, stringify!($module), ".py")),
        ),)+)+]
    };
}

/// Bramble's own Python modules. They take precedence over the standard library and the preinstalled packages (the
/// kit). Each is loaded when it is first imported.
const MODULES: &[(&str, &str)] = modules! {
    "": bramble smbus;
    "RPi/": __init__ GPIO _board _channel;
    "_bramble/": __init__ buses calls channel explain failure flask_context form handler interactive kit layout
        lines main media outline pictures pins probes processes request response script svg syntax texts
        threads to_json trial workspace writes;
    "_bramble/check/": __init__ assertions clock dialogue example loops pins rewrite store typography;
    "_bramble/cloudpickle/": __init__ cloudpickle;
    "_bramble/console/": __init__ events full_screen passwords pins terminal;
    "_bramble/jobs/": __init__ caller chunks connection errors executor files fingerprint guard modules
        packer settings shared task values worker;
    "_bramble/parent/": __init__ conflicts hidden recorder;
    "turtle/": __init__ _colours _drawing _images _navigator _picture _screen _turtle _window;
};

/// The options that make Python ignore the environment and site packages, and use UTF-8. They also stop it from writing
/// byte code, because the source folder is read-only.
const OPTIONS: [&str; 6] = ["-I", "-S", "-B", "-X", "utf8", "-c"];

/// Replaces this process with the interpreter. If that fails, responds to every call with the reason.
///
/// # Errors
/// If standard input cannot be used.
pub(super) fn run(folder: &str) -> Result<u8, Failure> {
    let is_console = env::var_os("BRAMBLE_CONSOLE").is_some();
    let Err(error) = exec(folder, is_console);
    let message = match error.kind() {
        io::ErrorKind::NotFound => {
            "Python is not installed on this node. On Debian, run: apt install python3.".to_owned()
        }
        _ => format!("Python cannot be started on this node: {error}."),
    };
    writeln!(io::stderr(), "{message}")?;
    if is_console {
        return Ok(127);
    }
    let (mut inbox, outbox) = channel::open()?;
    loop {
        let frame = inbox.receive();
        match frame.kind {
            kind if kind == CALL || frame.is_trial() => {
                let (head, body) = channel::failure(500, None, &message);
                outbox.respond(frame.call, &head, &body);
            }
            ASK => outbox.report_free(),
            _ => outbox.respond(frame.call, "", b""),
        }
    }
}

/// Replaces this process with a sandbox's parent interpreter (`python/_bramble/parent`).
///
/// # Errors
/// If Python cannot be started.
pub(super) fn run_parent() -> Result<u8, Failure> {
    let Err(error) = exec("", false);
    Err(error.into())
}

fn exec(folder: &str, is_console: bool) -> io::Result<Infallible> {
    let (sources, index) = sources()?;
    Err(Command::new("python3")
        .args(is_console.then_some("-u"))
        .args(OPTIONS)
        .args([START, folder, &sources.as_raw_fd().to_string(), &index])
        .arg(env::var_os("BRAMBLE_PYTHON_BYTE_CODE").unwrap_or_else(|| BYTE_CODE.into()))
        .envs(packages().map(|folders| ("BRAMBLE_PYTHON_PACKAGES", folders)))
        .exec())
}

/// Replaces this process with the interpreter, which compiles all [`MODULES`] to standard output.
///
/// # Errors
/// If Python cannot be started.
pub(super) fn print_byte_code() -> Result<u8, Failure> {
    let (sources, index) = sources()?;
    let error = Command::new("python3")
        .args(OPTIONS)
        .args([
            include_str!("python/byte_code.py"),
            &sources.as_raw_fd().to_string(),
            &index,
        ])
        .exec();
    Err(error.into())
}

/// Returns the folders of the Python packages (wheels) that this version of the function uses, separated by colons. The
/// node lists them in a file beside the code.
fn packages() -> Option<String> {
    let home = env::var("packages_path").unwrap_or_else(|_| "/home/app/packages".to_owned());
    let list = fs::read_to_string(".packages").ok()?;
    let folders: Vec<String> = list.lines().map(|name| format!("{home}/{name}")).collect();
    Some(folders.join(":"))
}

/// Returns an in-memory file with [`FROM_SOURCE`] and all [`MODULES`], and an index of `NAME:START:LENGTH` entries. The
/// interpreter inherits the file. Passing the sources as a command-line argument would waste memory, because Python
/// keeps several copies of its arguments at four bytes per character.
fn sources() -> io::Result<(File, String)> {
    let mut file = File::from(memfd_create("modules", MemfdFlags::empty())?);
    let mut index = Vec::new();
    let mut start = 0;
    for (path, source) in [("", FROM_SOURCE)].iter().chain(MODULES) {
        let name = path.trim_end_matches("/__init__").replace('/', ".");
        file.write_all(source.as_bytes())?;
        index.push(format!("{name}:{start}:{}", source.len()));
        start += source.len();
    }
    Ok((file, index.join(" ")))
}
