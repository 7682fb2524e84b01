//! Checks that `fprocess` can start, without running it.
//!
//! A watchdog that starts a process for each request would otherwise be healthy while every call fails, and its replica
//! would replace one that works. Only faults that are certain count.

use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::{env, iter};

use rustix::fs::{Access, access};

use crate::config::Fprocess;

/// Where the C library looks for programs if `PATH` is not set.
const DEFAULT_PATH: &str = "/bin:/usr/bin";

const SHELLS: [&str; 4] = ["ash", "bash", "dash", "sh"];

/// Programs whose first argument is a script if it has one of the [`SCRIPT_ENDINGS`].
const INTERPRETERS: [&str; 5] = ["node", "perl", "php", "python", "ruby"];
const SCRIPT_ENDINGS: [&str; 8] = ["cjs", "js", "mjs", "php", "pl", "py", "rb", "sh"];

/// The exit status of a shell for a syntax error.
const SYNTAX_ERROR: i32 = 2;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Fault {
    #[error(
        "the command `{0}` does not exist; correct the function's process, or add the program to its image"
    )]
    Missing(String),
    #[error("the command `{0}` is not executable; allow that with `chmod +x` when you build the image")]
    NotExecutable(String),
    #[error(
        "the command `{0}` needs the interpreter `{1}`, which is missing; correct its first line, or add the interpreter to the image"
    )]
    NoInterpreter(String, String),
    #[error("the command `{0}` has Windows line endings; save it with Unix line endings (LF)")]
    WindowsLines(String),
    #[error("the script `{0}` does not exist; correct the function's process, or add the file to its image")]
    NoScript(String),
    #[error("the process `{0}` is invalid: {1}")]
    Syntax(String, String),
}

/// Must run before [`crate::children::Children::reap`] does, because it may wait for a process.
pub(crate) fn check(fprocess: &Fprocess) -> Result<(), Fault> {
    let path = find(&fprocess.program)?;
    let name = fprocess.program.rsplit('/').next().unwrap_or_default();
    let arguments: Vec<&str> = fprocess.arguments.iter().map(String::as_str).collect();
    let invalid = |output: &Output| {
        let errors = String::from_utf8_lossy(&output.stderr);
        let reason = errors.lines().next().unwrap_or_default();
        Fault::Syntax(
            fprocess.line.clone(),
            reason.trim_start_matches("functions: ").to_owned(),
        )
    };
    if let Some(output) = ask_tools(&path, name, &arguments) {
        if output.status.code() == Some(SYNTAX_ERROR) {
            return Err(invalid(&output));
        }
        let programs = String::from_utf8_lossy(&output.stdout);
        return programs.lines().try_for_each(|program| find(program).map(drop));
    }
    let is_shell = SHELLS.contains(&name);
    let language = name.trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
    match arguments[..] {
        ["-c", line, ..] if is_shell => {
            let checked = run(&path, &[&["-n"], &arguments[..]].concat());
            if let Some(output) = checked.filter(|output| output.status.code() == Some(SYNTAX_ERROR)) {
                return Err(invalid(&output));
            }
            // The line has no spaces, because `fprocess` is split at them. The shell knows its own commands.
            let is_name = line
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"/._-".contains(&byte));
            let is_unknown = |output: Output| !output.status.success();
            if is_name && run(&path, &["-c", "command -v \"$0\"", line]).is_some_and(is_unknown) {
                find(line)?;
            }
        }
        [script, ..] if (is_shell || INTERPRETERS.contains(&language)) && is_script(script) => {
            // A shell also looks for its script in `PATH`.
            if candidates(script)
                .chain([script.into()])
                .all(|file| !file.exists())
            {
                return Err(Fault::NoScript(script.to_owned()));
            }
        }
        _ if name == "env" => {
            if let Some(program) = program_of_env(&arguments) {
                find(program)?;
            }
        }
        _ => {}
    }
    Ok(())
}

fn is_script(argument: &str) -> bool {
    let has_ending = |(_, ending): (&str, &str)| SCRIPT_ENDINGS.contains(&ending);
    !argument.starts_with('-') && argument.rsplit_once('.').is_some_and(has_ending)
}

/// Returns the program that `env` starts, unless the arguments change how it is found.
fn program_of_env<'a>(arguments: &[&'a str]) -> Option<&'a str> {
    let is_variable =
        |word: &&str| word.contains('=') && !word.starts_with("PATH=") && !word.starts_with('-');
    let word = arguments.iter().copied().find(|word| !is_variable(word))?;
    (!word.is_empty() && !word.starts_with('-') && !word.contains('=')).then_some(word)
}

/// If `path` is one of Bramble's tools, which also run pipelines, asks which other programs the command needs.
fn ask_tools(path: &Path, name: &str, arguments: &[&str]) -> Option<Output> {
    let words: Vec<&str> = match (name, arguments) {
        // These are the program's own commands, which do not start a pipeline.
        (
            "functions",
            []
            | [
                "apart" | "help" | "list" | "run" | "runtime" | "serve" | "tool",
                ..,
            ],
        ) => return None,
        ("functions", [first, ..]) if first.starts_with('-') => return None,
        ("functions", _) => arguments.to_vec(),
        _ if name == "sh" || arguments.contains(&"|") => {
            iter::once(name).chain(arguments.iter().copied()).collect()
        }
        _ => return None,
    };
    let identity = |path: &Path| fs::metadata(path).map(|file| (file.dev(), file.ino())).ok();
    let (tools, cat) = (find("functions").ok()?, find("cat").ok()?);
    // Another program could have that name, but would not also be `cat`.
    (identity(&tools) == identity(path) && identity(&cat) == identity(path)).then_some(())?;
    run(&tools, &[&["needs"], &words[..]].concat())
}

fn run(program: &Path, arguments: &[&str]) -> Option<Output> {
    Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .ok()
}

/// Returns the files that a command's name can mean, in the order in which they are tried.
fn candidates(name: &str) -> impl Iterator<Item = PathBuf> + use<> {
    let folders = if name.contains('/') {
        "".into()
    } else {
        env::var_os("PATH").unwrap_or_else(|| DEFAULT_PATH.into())
    };
    let files: Vec<_> = env::split_paths(&folders)
        .map(|folder| folder.join(name))
        .collect();
    files.into_iter()
}

/// Returns the file that runs for the command `name`.
fn find(name: &str) -> Result<PathBuf, Fault> {
    let mut fault = Fault::Missing(name.to_owned());
    for file in candidates(name).filter(|file| !name.is_empty() && file.exists()) {
        if !is_executable(&file) {
            fault = Fault::NotExecutable(name.to_owned());
        } else if let Some(found) = interpreter_fault(name, &file) {
            fault = found;
        } else {
            return Ok(file);
        }
    }
    Err(fault)
}

fn is_executable(file: &Path) -> bool {
    file.is_file() && access(file, Access::EXEC_OK).is_ok()
}

/// Checks the interpreter that the first line of a script names.
fn interpreter_fault(name: &str, file: &Path) -> Option<Fault> {
    // The kernel reads no more than this.
    let mut start = Vec::new();
    File::open(file).ok()?.take(256).read_to_end(&mut start).ok()?;
    let line = start.strip_prefix(b"#!")?.split(|byte| *byte == b'\n').next()?;
    let words = str::from_utf8(line).ok()?.split([' ', '\t']);
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    let missing = match words[..] {
        [interpreter, ..] if !is_executable(Path::new(interpreter)) => interpreter,
        [first, program] if first.ends_with("/env") => program_of_env(&[program])
            .filter(|program| !candidates(program).any(|file| is_executable(&file)))?,
        _ => return None,
    };
    Some(if missing.ends_with('\r') {
        Fault::WindowsLines(name.to_owned())
    } else {
        Fault::NoInterpreter(name.to_owned(), missing.to_owned())
    })
}
