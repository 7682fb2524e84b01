//! Exports and imports a task as a ZIP archive. The archive contains the task's folder and a stack file with the task's
//! settings, so `bramble up` can also deploy the task. Does no I/O.

#[cfg(test)]
mod tests;

use std::{
    collections::BTreeMap,
    fmt::Display,
    io::{Cursor, Read as _},
};

use api::{
    Message, ToMessage,
    encoding::yaml,
    functions::spec::TASK,
    functions::{
        openfaas::FunctionDeployment,
        source::{
            MAX_DATA_BYTES, MAX_SOURCE_BYTES, Runtime, Source, check_data_name, check_data_size, is_file_name,
        },
        stack::{MAX_STACK_BYTES, Stack},
        templates::{EXACT_MAP_MODE, HANDLER_TEMPLATE, OWN_CONVENTIONS, conventions_of},
    },
    message,
    packages::REQUIREMENTS_FILE,
    tasks, text,
};
use cluster::tasks::{Task, pictures::media_type};
use icu_normalizer::ComposingNormalizerBorrowed;
use zip::ZipArchive;

use crate::lessons::{
    archive::{Archive, portable},
    export::{entry, stack_file},
};

/// The maximum size of an archive's contents, in bytes.
pub(super) const MAX_UNPACKED_BYTES: usize = MAX_DATA_BYTES + MAX_SOURCE_BYTES + MAX_STACK_BYTES;

/// The maximum number of entries, including folders and the files that are skipped.
const MAX_ENTRIES: usize = 1000;

/// Text files above this size are imported as data files, unless they are code. This saves space, because source files
/// are stored again for every version of every pupil's copy.
const MAX_TEXT_BYTES: usize = 16 << 10;

/// Files and folders that are skipped on import, because operating systems and tools add them. Hidden files and folders
/// are skipped too.
const CLUTTER: [&str; 4] = ["__macosx", "__pycache__", "thumbs.db", "desktop.ini"];

/// The contents of files, by path.
pub(super) type Files = BTreeMap<String, Vec<u8>>;

/// Lists the files of an exported task. The names of the task's secrets are left out, because those secrets do not
/// exist on another bramble.
pub(super) fn pack(task: Task<'_>) -> Archive {
    let (mut archive, mut spec) = (Archive::default(), task.spec.clone());
    spec.secrets.clear();
    let folder = portable(task.name.name());
    let entry = entry(&spec, &folder, Some(&task.source.source));
    archive.add("stack.yaml", stack_file(task.name.name(), &entry));
    archive.add_function(&folder, task.source);
    archive
}

/// A task that was read from an archive.
#[derive(Debug)]
pub(super) struct Unpacked {
    /// The task's settings and source code. The name is not validated, and is empty if the archive has none.
    pub(super) deployment: FunctionDeployment,
    /// The task's data files.
    pub(super) data: Files,
}

/// Reads an exported task, or a task's folder that someone has zipped.
///
/// # Errors
/// A message that names the problem.
pub(super) fn unpack(bytes: &[u8]) -> Result<Unpacked, Message> {
    let mut files = extract(bytes)?;
    let (folder, runtime) = find_handler(&files)?;
    let (parent, name) = split(folder.trim_end_matches('/'));
    let candidates =
        [&folder, parent].map(|dir| ["stack.yaml", "stack.yml"].map(|file| format!("{dir}{file}")));
    let mut deployment = match candidates.iter().flatten().find_map(|path| files.remove(path)) {
        Some(stack) => settings(&stack)?,
        None => FunctionDeployment {
            service: name.to_lowercase().replace([' ', '_'], "-"),
            env_vars: Some(
                [(HANDLER_TEMPLATE, OWN_CONVENTIONS), EXACT_MAP_MODE]
                    .map(|(key, value)| (key.to_owned(), value.to_owned()))
                    .into(),
            ),
            ..FunctionDeployment::default()
        },
    };
    let annotations = deployment.annotations.get_or_insert_default();
    annotations.insert(TASK.to_owned(), "true".to_owned());
    let mut task_files = Files::new();
    for (path, contents) in files {
        let relative = path.strip_prefix(&folder).ok_or_else(|| {
            message!(
                "tasks.import-stray-file",
                "{path} is outside the task's folder; move it into {folder} or remove it",
                path = path.as_str(),
                folder = folder.as_str()
            )
        })?;
        task_files.insert(relative.to_owned(), contents);
    }
    let (source, data) = split_source_and_data(task_files, runtime)?;
    deployment.source = Some(source);
    Ok(Unpacked { deployment, data })
}

/// Splits `path` into the folder, including its trailing slash, and the file name.
fn split(path: &str) -> (&str, &str) {
    path.split_at(path.rfind('/').map_or(0, |slash| slash + 1))
}

/// Returns the error for a file that is not a readable archive.
pub(super) fn unreadable(error: impl Display) -> Message {
    message!(
        "tasks.import-unreadable",
        "the file cannot be read as a ZIP archive ({error}); choose an exported task, or zip a task's folder without a password",
        error = error.to_string()
    )
}

fn too_large() -> Message {
    message!(
        "tasks.import-too-large",
        "the archive is too large for a task, which can have {size} MiB of data files; remove some files",
        size = MAX_DATA_BYTES >> 20
    )
}

fn extract(bytes: &[u8]) -> Result<Files, Message> {
    let mut archive = ZipArchive::new(Cursor::new(bytes)).map_err(unreadable)?;
    if archive.len() > MAX_ENTRIES {
        return Err(too_large());
    }
    let (mut files, mut remaining) = (Files::new(), MAX_UNPACKED_BYTES);
    for index in 0..archive.len() {
        let entry = archive.by_index(index).map_err(unreadable)?;
        // macOS writes UTF-8 names without setting the UTF-8 flag, and Windows PowerShell writes backslashes.
        let path = match str::from_utf8(entry.name_raw()) {
            Ok(path) => path.replace('\\', "/"),
            Err(_) => entry.name().map_err(unreadable)?.replace('\\', "/"),
        };
        // macOS stores an accent apart from its letter, whereas keyboards type them as one character.
        let path = ComposingNormalizerBorrowed::new_nfc().normalize(&path);
        let path = path.trim_start_matches("./");
        let is_clutter = |part: &str| {
            (part.starts_with('.') && part != "..") || CLUTTER.contains(&part.to_lowercase().as_str())
        };
        if entry.is_dir() || path.is_empty() || path.ends_with('/') || path.split('/').any(is_clutter) {
            continue;
        }
        check_data_name(path)?;
        if entry.is_symlink() {
            return Err(message!(
                "tasks.import-link",
                "{path} is a link; replace it with the file itself",
                path
            ));
        }
        // Limit the bytes actually read, because the size that the archive declares may be wrong.
        let mut contents = Vec::new();
        entry
            .take(remaining as u64 + 1)
            .read_to_end(&mut contents)
            .map_err(unreadable)?;
        remaining = remaining.checked_sub(contents.len()).ok_or_else(too_large)?;
        if files.get(path).is_some_and(|other| *other != contents) {
            return Err(message!(
                "tasks.import-duplicate",
                "the archive has two different files named {path}; remove or rename one",
                path
            ));
        }
        files.insert(path.to_owned(), contents);
    }
    Ok(files)
}

/// Returns the outermost folder that contains a handler file, and that handler's runtime.
fn find_handler(files: &Files) -> Result<(String, Runtime), Message> {
    let handlers = files.keys().filter_map(|path| {
        let (folder, name) = split(path);
        let runtime = Runtime::ALL
            .into_iter()
            .find(|runtime| runtime.handler() == name)?;
        Some((folder.matches('/').count(), folder, runtime))
    });
    let mut handlers: Vec<_> = handlers.collect();
    handlers.sort();
    match handlers[..] {
        [] => Err(message!(
            "tasks.import-no-handler",
            "the archive has no starter code; add handler.py, handler.js or handler.sh"
        )),
        [(depth, ..), (next, ..), ..] if depth == next => Err(multiple_tasks_error()),
        [(_, folder, runtime), ..] => Ok((folder.to_owned(), runtime)),
    }
}

fn multiple_tasks_error() -> Message {
    message!(
        "tasks.import-several",
        "the archive must contain exactly one task; zip and import each task separately"
    )
}

/// Reads a function's settings from a stack file that defines exactly one function.
fn settings(bytes: &[u8]) -> Result<FunctionDeployment, Message> {
    let stack = Stack::parse(&yaml::decode_leniently(bytes).0, Some(&|_| String::new()));
    let stack = stack.map_err(|error| message!("tasks.import-stack", "stack.yaml: {error}", error))?;
    let mut functions = stack.functions().into_iter();
    let (Some((name, function)), None) = (functions.next(), functions.next()) else {
        return Err(multiple_tasks_error());
    };
    if let Some(rule) = &function.stray_rule {
        return Err(rule.message());
    }
    let conventions = function.lang.as_deref().and_then(conventions_of);
    let mut deployment = function.deployment(&name);
    if deployment.secrets.is_some() {
        return Err(message!(
            "tasks.import-secrets",
            "a task cannot use secrets; remove them from stack.yaml"
        ));
    }
    deployment.image.clear();
    let variables = deployment.env_vars.get_or_insert_default();
    let conventions = variables
        .remove(HANDLER_TEMPLATE)
        .or(conventions.map(str::to_owned));
    variables.extend(
        conventions
            .filter(|name| !name.is_empty())
            .map(|name| (HANDLER_TEMPLATE.to_owned(), name)),
    );
    Ok(deployment)
}

/// Divides a task's files into source code and data files. Pictures are always data files, even an SVG.
fn split_source_and_data(files: Files, runtime: Runtime) -> Result<(Source, Files), Message> {
    let extension = |path: &str| path.rsplit('.').next().map(str::to_lowercase);
    let is_code = |path: &str| {
        is_file_name(path)
            && (path == REQUIREMENTS_FILE
                || [runtime.handler(), tasks::INSTRUCTIONS_FILE, tasks::CHECKS_FILE]
                    .map(extension)
                    .contains(&extension(path)))
    };
    let (code, others): (Files, Files) = files.into_iter().partition(|(path, _)| is_code(path));
    let code = code
        .into_iter()
        .map(|(path, bytes)| (path, text::decode_verbatim(&bytes).0.replace("\r\n", "\n")));
    let mut source = Source {
        runtime,
        files: code.collect(),
    };
    source.check().map_err(|error| error.message())?;
    let mut data = Files::new();
    for (path, bytes) in others {
        if let Some(text) = str::from_utf8(&bytes)
            .ok()
            .filter(|text| text.len() <= MAX_TEXT_BYTES && media_type(&path).is_none())
        {
            source.files.insert(path.clone(), text.to_owned());
            if source.check().is_ok() {
                continue;
            }
            source.files.remove(&path);
        }
        data.insert(path, bytes);
    }
    check_data_size(data.len(), data.values().map(|bytes| bytes.len() as u64).sum())?;
    Ok((source, data))
}
