//! The runtime for Python: `python3`, whichever version of 3.9 or later `PATH` has, running the package in `python/_bramble`.

use std::env;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::fs::{MemfdFlags, memfd_create};

use super::channel::{self, ASK, CALL};
use crate::tools::Failure;

/// The script that the interpreter is started with.
const START: &str = include_str!("python/start.py");

/// The part of starting that only runs without byte code.
const FROM_SOURCE: &str = include_str!("python/from_source.py");

/// Where the runtime image has the output of [`print_byte_code`]. Without it, each start compiles the modules that it needs.
const BYTE_CODE: &str = "/usr/lib/bramble-python.bin";

/// Bramble's own modules, by the name that imports them. They take precedence over the standard library and the kit, and each is loaded
/// when it is first imported. A module is a package if another name starts with its name and a dot.
const MODULES: &[(&str, &str)] = &[
    ("bramble", include_str!("python/bramble.py")),
    // The kit.
    ("turtle", include_str!("python/turtle/__init__.py")),
    ("turtle._colours", include_str!("python/turtle/_colours.py")),
    ("turtle._drawing", include_str!("python/turtle/_drawing.py")),
    ("turtle._navigator", include_str!("python/turtle/_navigator.py")),
    ("turtle._picture", include_str!("python/turtle/_picture.py")),
    ("turtle._screen", include_str!("python/turtle/_screen.py")),
    ("turtle._turtle", include_str!("python/turtle/_turtle.py")),
    ("_bramble.kit", include_str!("python/_bramble/kit.py")),
    ("_bramble.lines", include_str!("python/_bramble/lines.py")),
    ("_bramble.pins", include_str!("python/_bramble/pins.py")),
    // Jobs.
    ("_bramble.jobs", include_str!("python/_bramble/jobs/__init__.py")),
    (
        "_bramble.jobs.caller",
        include_str!("python/_bramble/jobs/caller.py"),
    ),
    (
        "_bramble.jobs.connection",
        include_str!("python/_bramble/jobs/connection.py"),
    ),
    (
        "_bramble.jobs.executor",
        include_str!("python/_bramble/jobs/executor.py"),
    ),
    ("_bramble.jobs.task", include_str!("python/_bramble/jobs/task.py")),
    (
        "_bramble.jobs.values",
        include_str!("python/_bramble/jobs/values.py"),
    ),
    (
        "_bramble.jobs.worker",
        include_str!("python/_bramble/jobs/worker.py"),
    ),
    // The runtime.
    ("_bramble", include_str!("python/_bramble/__init__.py")),
    ("_bramble.calls", include_str!("python/_bramble/calls.py")),
    ("_bramble.channel", include_str!("python/_bramble/channel.py")),
    ("_bramble.explain", include_str!("python/_bramble/explain.py")),
    ("_bramble.failure", include_str!("python/_bramble/failure.py")),
    (
        "_bramble.flask_context",
        include_str!("python/_bramble/flask_context.py"),
    ),
    ("_bramble.form", include_str!("python/_bramble/form.py")),
    ("_bramble.handler", include_str!("python/_bramble/handler.py")),
    ("_bramble.layout", include_str!("python/_bramble/layout.py")),
    ("_bramble.main", include_str!("python/_bramble/main.py")),
    ("_bramble.media", include_str!("python/_bramble/media.py")),
    ("_bramble.outline", include_str!("python/_bramble/outline.py")),
    ("_bramble.pictures", include_str!("python/_bramble/pictures.py")),
    ("_bramble.probes", include_str!("python/_bramble/probes.py")),
    ("_bramble.processes", include_str!("python/_bramble/processes.py")),
    ("_bramble.request", include_str!("python/_bramble/request.py")),
    ("_bramble.response", include_str!("python/_bramble/response.py")),
    ("_bramble.script", include_str!("python/_bramble/script.py")),
    ("_bramble.svg", include_str!("python/_bramble/svg.py")),
    ("_bramble.syntax", include_str!("python/_bramble/syntax.py")),
    ("_bramble.texts", include_str!("python/_bramble/texts.py")),
    ("_bramble.threads", include_str!("python/_bramble/threads.py")),
    ("_bramble.to_json", include_str!("python/_bramble/to_json.py")),
];

/// Its own standard library alone, whatever the environment says; no compiled files, since the folder is read-only; texts in UTF-8.
const OPTIONS: [&str; 6] = ["-I", "-S", "-B", "-X", "utf8", "-c"];

/// Becomes the interpreter. Without one, explains that to callers.
///
/// # Errors
/// When standard input cannot be used.
pub(super) fn run(folder: &str) -> Result<u8, Failure> {
    let (sources, index) = sources()?;
    let why = Command::new("python3")
        .args(OPTIONS)
        .args([START, folder, &sources.as_raw_fd().to_string(), &index])
        .arg(env::var_os("BRAMBLE_PYTHON_BYTE_CODE").unwrap_or_else(|| BYTE_CODE.into()))
        .envs(packages().map(|folders| ("BRAMBLE_PYTHON_PACKAGES", folders)))
        .exec();
    let sentence = match why.kind() {
        io::ErrorKind::NotFound => {
            "Python is not installed on this node. On Debian, run: apt install python3.".to_owned()
        }
        _ => format!("Python cannot be started on this node: {why}."),
    };
    writeln!(io::stderr(), "{sentence}")?;
    let (mut inbox, outbox) = channel::open()?;
    loop {
        let frame = inbox.receive();
        match frame.kind {
            CALL => {
                let (head, body) = channel::failure(500, None, &sentence);
                outbox.answer(frame.call, &head, &body);
            }
            ASK => outbox.say_free(),
            _ => outbox.answer(frame.call, "", b""),
        }
    }
}

/// Becomes the interpreter, which compiles all [`MODULES`] and writes them to standard output.
///
/// # Errors
/// When Python cannot be started.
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

/// Returns the folders of this version's wheels, separated by colons. The node lists them in a file beside the code.
fn packages() -> Option<String> {
    let home = env::var("packages_path").unwrap_or_else(|_| "/home/app/packages".to_owned());
    let list = fs::read_to_string(".packages").ok()?;
    let folders: Vec<String> = list.lines().map(|name| format!("{home}/{name}")).collect();
    Some(folders.join(":"))
}

/// Returns a file in memory with [`FROM_SOURCE`] and all [`MODULES`], and `NAME:START:LENGTH` for each. The interpreter inherits the
/// file; it would keep several copies of an argument, at four bytes per character.
fn sources() -> io::Result<(File, String)> {
    let mut file = File::from(memfd_create("modules", MemfdFlags::empty())?);
    let mut index = Vec::new();
    let mut start = 0;
    for (name, source) in [("", FROM_SOURCE)].iter().chain(MODULES) {
        file.write_all(source.as_bytes())?;
        index.push(format!("{name}:{start}:{}", source.len()));
        start += source.len();
    }
    Ok((file, index.join(" ")))
}
