//! Collects a Compose file, its variables and the files that it refers to. Also implements `bramble app check`.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    env, fs, io,
    path::{Path, PathBuf},
};

use api::{
    apps::{File, MAX_PROJECT_BYTES, Override, Project},
    text,
    v1::{AppCheck, Finding, Verdict},
};
use clap::Args;
use compose::{FILE_VARIABLE, NAME_VARIABLE};

use super::compose_files;
use crate::{
    failure::Failure,
    output::{out::Out, table},
    project_file::ProjectFile,
};

/// Where a project comes from.
#[derive(Args, Debug)]
pub(super) struct Source {
    /// The app's folder, or the Compose files to merge [default: this folder]
    file: Vec<PathBuf>,

    /// Use a ready-made app, as listed by `bramble app store`
    #[arg(long, value_name = "NAME", conflicts_with = "file")]
    store: Option<String>,

    /// The app's name [default: $COMPOSE_PROJECT_NAME, the name in the file, or the folder's name]
    #[arg(long, value_parser = super::app_name)]
    pub(super) name: Option<String>,

    /// Set a variable
    #[arg(long, short, value_name = "NAME=VALUE")]
    env: Vec<String>,

    /// Read variables from a file, which take precedence over those in .env
    #[arg(long, value_name = "FILE")]
    env_file: Vec<PathBuf>,
}

/// Arguments of `app check`.
#[derive(Args, Debug)]
pub(crate) struct CheckArgs {
    #[command(flatten)]
    source: Source,

    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

/// A project that is ready to be sent.
pub(super) struct Loaded {
    pub(super) name: String,
    pub(super) project: Project,
    pub(super) check: AppCheck,
    /// The path of the Compose file or, for a ready-made app, its name in the store.
    pub(super) file: PathBuf,
    /// The paths of the files in [`Project::overrides`].
    overrides: Vec<PathBuf>,
}

pub(super) fn check(args: &CheckArgs, out: &Out) -> Result<(), Failure> {
    let loaded = args.source.load(out)?;
    if args.json {
        out.json(&serde_json::to_vec(&loaded.check).map_err(io::Error::other)?)?;
        return loaded.accepted();
    }
    loaded.findings().try_for_each(|line| out.line(line))?;
    loaded.accepted()?;
    out.line("Differences from Docker Compose:")?;
    for difference in &loaded.check.differences {
        out.line(format!("- {}", difference.text))?;
    }
    let services: Vec<_> = loaded.check.images.keys().map(String::as_str).collect();
    out.line(format!(
        "Bramble accepts this file. Services: {}.",
        services.join(", ")
    ))
}

impl Loaded {
    pub(super) fn folder(&self) -> &Path {
        folder_of(&self.file)
    }

    /// Names the merged files, and formats the errors and warnings as `FILE:LINE: …`, which editors understand.
    pub(super) fn findings(&self) -> impl Iterator<Item = String> {
        let merged = self
            .overrides
            .iter()
            .map(|file| table::plain(&format!("Merging {}.", file.display())));
        merged.chain(self.check.findings.iter().map(
            |Finding {
                 file,
                 line,
                 key,
                 verdict,
                 reason,
             }| {
                let line = line.map(|line| format!(":{line}")).unwrap_or_default();
                let key = if key.is_empty() {
                    String::new()
                } else {
                    format!("{key}: ")
                };
                let verdict = match verdict {
                    Verdict::Refused => "refused",
                    Verdict::Missing => "missing",
                    Verdict::Ignored => "ignored",
                    Verdict::Changed => "changed",
                };
                let path = self
                    .overrides
                    .iter()
                    .find(|path| file.as_ref() == Some(&file_name(path)));
                table::plain(&format!(
                    "{}{line}: {verdict}: {key}{}",
                    path.unwrap_or(&self.file).display(),
                    reason.text
                ))
            },
        ))
    }

    pub(super) fn accepted(&self) -> Result<(), Failure> {
        if self.check.accepted {
            return Ok(());
        }
        let is_refused = self
            .check
            .findings
            .iter()
            .any(|finding| finding.verdict == Verdict::Refused);
        Err(Failure::failed(if is_refused {
            "the app cannot be deployed; change the lines that are marked as refused"
        } else {
            "the app is incomplete; set the missing variables with --env or in .env, and add any missing files"
        }))
    }
}

impl Source {
    pub(super) fn load(&self, out: &Out) -> Result<Loaded, Failure> {
        let (given, from_files) = (self.given()?, self.variable_files()?);
        let value_of = |name: &str| {
            given
                .get(name)
                .cloned()
                .or_else(|| inherited(name))
                .or_else(|| from_files.get(name).cloned())
        };
        let (file, overrides, mut project) = match &self.store {
            Some(name) => (PathBuf::from(name), Vec::new(), from_store(name)?),
            None => {
                let listed =
                    value_of(FILE_VARIABLE).or_else(|| listed_in_env(compose_files::folder(&self.file)));
                let (file, overrides) = compose_files::find(&self.file, listed.as_deref(), out)?;
                let mut project = from_files_at(&file, &overrides)?;
                if listed.is_some() {
                    // The files have been chosen, so a list in `.env` must not ask for others.
                    project.variables.insert(FILE_VARIABLE.to_owned(), String::new());
                }
                (file, overrides, project)
            }
        };
        if let Some(name) = value_of(NAME_VARIABLE).filter(|_| self.store.is_none()) {
            project.variables.insert(NAME_VARIABLE.to_owned(), name);
        }
        let folder = folder_of(&file);
        let is_link_out = |path: &str| self.store.is_none() && leads_outside(folder, path);
        let read = |name: Option<&str>, project: &Project| {
            compose::read_from_folder(name, project, &is_link_out).check
        };
        let (mut name, mut too_large) = (self.name.clone(), Vec::new());
        let mut check = read(name.as_deref(), &project);
        // Variables can name files, and files can use variables, so this repeats until it finds nothing new.
        for _ in 0..8 {
            let before = project.clone();
            for variable in &check.variables {
                let name = &variable.name;
                project
                    .variables
                    .extend(value_of(name).map(|value| (name.clone(), value)));
            }
            if self.store.is_none() && project.variables == before.variables {
                // Read `.env` before any other file, because its variables can change the other files' paths.
                let has_env = project.files.contains_key(".env")
                    || !folder.join(".env").is_file()
                    || is_link_out(".env");
                project.files.clear();
                project.empty_folders.clear();
                too_large.clear();
                for path in check.paths.iter().filter(|path| has_env || *path == ".env") {
                    if !add(&mut project, folder, path, out)
                        .map_err(|error| unreadable(&folder.join(path), &error))?
                    {
                        too_large.push(folder.join(path));
                    }
                }
            }
            check = read(name.as_deref(), &project);
            if project == before {
                if name.is_some() {
                    break;
                }
                name = Some(
                    check
                        .name
                        .clone()
                        .or(self.store.clone())
                        .unwrap_or_else(|| name_of(folder)),
                );
                check = read(name.as_deref(), &project);
            }
        }
        if let Some(path) = too_large.first() {
            return Err(Failure::failed(format!(
                "cannot send {}, because an app's files are limited to {} KiB; put large files in an image, or use a named volume to start without them",
                path.display(),
                MAX_PROJECT_BYTES >> 10
            )));
        }
        for unused in given
            .keys()
            .filter(|name| check.accepted && !project.variables.contains_key(*name))
        {
            out.note(format!(
                "Warning: the Compose file does not use the variable {unused}."
            ));
        }
        Ok(Loaded {
            name: name.unwrap_or_else(|| name_of(folder)),
            project,
            check,
            file,
            overrides,
        })
    }

    fn given(&self) -> Result<BTreeMap<String, String>, Failure> {
        let pairs = self.env.iter().map(|pair| {
            pair.split_once('=')
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
        });
        pairs
            .collect::<Option<_>>()
            .ok_or_else(|| Failure::usage("--env needs the form NAME=VALUE"))
    }

    fn variable_files(&self) -> Result<BTreeMap<String, String>, Failure> {
        let mut variables = BTreeMap::new();
        for file in &self.env_file {
            let read = compose::env_file(&read_text(file)?);
            variables
                .extend(read.map_err(|problem| Failure::usage(format!("{}: {problem}", file.display())))?);
        }
        Ok(variables)
    }
}

/// Returns an environment variable of this process, except `PWD`. The Compose parser handles `PWD` itself, so that
/// `$PWD/data` means `./data`.
fn inherited(name: &str) -> Option<String> {
    env::var(name).ok().filter(|_| name != "PWD")
}

fn from_store(name: &str) -> Result<Project, Failure> {
    let entries = compose::store::entries();
    let names = entries
        .iter()
        .map(|entry| entry.name)
        .collect::<Vec<_>>()
        .join(", ");
    let entry = entries.into_iter().find(|entry| entry.name == name);
    entry.map(|entry| entry.project).ok_or_else(|| {
        Failure::not_found(format!(
            "the store has no app named {name}; choose one of {names}"
        ))
    })
}

/// Returns the list of Compose files in the folder's `.env`. Problems in that file are reported with the project's.
fn listed_in_env(folder: &Path) -> Option<String> {
    let bytes = fs::read(folder.join(".env"))
        .ok()
        .filter(|_| !leads_outside(folder, ".env"))?;
    let (text, _) = text::decode_verbatim(&bytes);
    // Other lines may use variables that are not known yet.
    let mut lines = text.lines().rev().filter(|line| line.contains(FILE_VARIABLE));
    lines.find_map(|line| {
        let mut variables = compose::env_file(line).ok()?.into_iter();
        variables
            .find(|(name, _)| name == FILE_VARIABLE)
            .map(|(_, list)| list)
    })
}

fn from_files_at(file: &Path, overrides: &[PathBuf]) -> Result<Project, Failure> {
    let read = |path: &PathBuf| {
        read_text(path).map(|compose| Override {
            name: file_name(path),
            compose,
        })
    };
    Ok(Project {
        compose: read_text(file)?,
        overrides: overrides.iter().map(read).collect::<Result<_, _>>()?,
        ..Project::default()
    })
}

fn file_name(path: &Path) -> String {
    path.file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}

pub(super) fn folder_of(file: &Path) -> &Path {
    file.parent()
        .filter(|folder| !folder.as_os_str().is_empty())
        .unwrap_or(Path::new("."))
}

/// Whether `path` exists and resolves, through a symlink, to a location outside `folder`.
pub(super) fn leads_outside(folder: &Path, path: &str) -> bool {
    let resolved = (fs::canonicalize(folder), fs::canonicalize(folder.join(path)));
    matches!(resolved, (Ok(folder), Ok(target)) if !target.starts_with(&folder))
}

/// Derives an app's name from its folder.
fn name_of(folder: &Path) -> String {
    let folder = fs::canonicalize(folder).unwrap_or_default();
    let name = folder
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .to_ascii_lowercase();
    let words: Vec<_> = name
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty())
        .collect();
    if words.is_empty() {
        "app".to_owned()
    } else {
        words.join("-")
    }
}

fn unreadable(path: &Path, error: &io::Error) -> Failure {
    let message = format!("cannot read {}: {error}", path.display());
    if error.kind() == io::ErrorKind::NotFound {
        Failure::not_found(message)
    } else {
        Failure::failed(message)
    }
}

fn read_text(file: &Path) -> Result<String, Failure> {
    let bytes = fs::read(file).map_err(|error| unreadable(file, &error))?;
    match text::decode_verbatim(&bytes) {
        (text, None) => Ok(text.into_owned()),
        (_, Some(_)) => Err(Failure::failed(format!(
            "{} is not valid UTF-8; save it with that encoding",
            file.display()
        ))),
    }
}

/// Adds the file or folder at `path`, if it exists. Returns `false` if the project would exceed its size limit.
fn add(project: &mut Project, folder: &Path, path: &str, out: &Out) -> io::Result<bool> {
    let (mut pending, mut bytes) = (
        vec![(path.to_owned(), fs::metadata(folder.join(path)))],
        project.bytes(),
    );
    while let Some((path, metadata)) = pending.pop() {
        let metadata = match metadata {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            metadata => metadata?,
        };
        let file = folder.join(&path);
        if metadata.is_dir() {
            let prefix = if path == "." {
                String::new()
            } else {
                format!("{path}/")
            };
            let mut entries = fs::read_dir(file)?.peekable();
            if entries.peek().is_none() && path != "." {
                bytes += path.len();
                project.empty_folders.insert(path);
            }
            for entry in entries {
                let entry = entry?;
                pending.push((
                    format!("{prefix}{}", entry.file_name().to_string_lossy()),
                    entry.metadata(),
                ));
            }
        } else if !metadata.is_file() {
            out.note(format!(
                "Warning: skipped {}, because links and sockets are not sent.",
                file.display()
            ));
        } else if let Entry::Vacant(entry) = project.files.entry(path) {
            bytes = (bytes + entry.key().len())
                .saturating_add(usize::try_from(metadata.len()).unwrap_or(usize::MAX));
            if bytes > MAX_PROJECT_BYTES {
                return Ok(false);
            }
            let file = ProjectFile::read(&file)?;
            entry.insert(File {
                executable: file.is_executable(),
                content: file.content,
                mode: Some(file.mode).filter(|mode| !matches!(mode, 0o644 | 0o755)),
            });
        }
    }
    Ok(true)
}
