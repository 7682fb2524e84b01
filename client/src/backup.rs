//! `bramble backup` and `bramble restore`.

use std::{
    fs,
    io::{self, IsTerminal as _, Write as _},
    path::{Path, PathBuf},
};

use api::{
    backup::EXTENSION,
    v1::{
        BackupSettings, ChangeBackups, EXCLUDED_VOLUMES_HEADER, LastBackup, NewBackup, PASSPHRASE_HEADER,
        Restored, SKIPPED_APPS_HEADER,
    },
};
use clap::{Args, ValueEnum};
use futures_util::TryStreamExt as _;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode, header};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::{Frame, Incoming};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use tempfile::NamedTempFile;

use super::{
    connection::{
        connect::{Api, Target},
        gateway,
    },
    failure::Failure,
    functions::image,
    output::{human, out::Out},
    passwords,
};
use crate::api_client::full_body;

const SETTINGS: &str = "/api/v1/backup/settings";

/// The options of `backup` that change a setting instead of writing a file.
const SETTING_OPTIONS: [&str; 3] = ["usb", "always_exclude", "always_include"];

/// Arguments of `backup`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble backup class-4b.bramble      prompts for a passphrase to encrypt the file
  bramble backup .                     names the file after the bramble and today's date
  bramble backup --usb on              backs up to any USB stick that is plugged into a node
  bramble backup . --passphrase-file ~/.backup-passphrase
  bramble backup . --exclude jellyfin/media
  bramble backup --always-exclude jellyfin/media

A backup contains functions and their source code, apps and their volumes, secrets, users, lessons,
settings, key-value data and queued calls. Each app is paused while its volumes are read. Images are
not included. If you lose the passphrase, the backup cannot be restored.")]
pub(crate) struct BackupArgs {
    /// File to write, or a folder in which to create a new file
    #[arg(required_unless_present_any = SETTING_OPTIONS)]
    file: Option<PathBuf>,

    /// Turn backups to USB sticks on or off
    #[arg(long, value_name = "on|off", conflicts_with = "file")]
    usb: Option<Switch>,

    /// Leave out apps whose volumes cannot be read, instead of failing
    #[arg(long, conflicts_with_all = SETTING_OPTIONS)]
    skip_unavailable_apps: bool,

    /// Exclude a volume from this backup
    #[arg(long, value_name = "APP/VOLUME", value_parser = volume, conflicts_with_all = SETTING_OPTIONS)]
    exclude: Vec<String>,

    /// Include the volumes that are normally excluded
    #[arg(long, conflicts_with_all = SETTING_OPTIONS)]
    all_volumes: bool,

    /// Exclude a volume from all future backups, including those to USB sticks
    #[arg(long, value_name = "APP/VOLUME", value_parser = volume, conflicts_with_all = ["file", "usb"])]
    always_exclude: Vec<String>,

    /// Undo --always-exclude
    #[arg(long, value_name = "APP/VOLUME", value_parser = volume, conflicts_with_all = ["file", "usb"])]
    always_include: Vec<String>,

    /// Do not ask for confirmation before replacing a file
    #[arg(short, long, conflicts_with_all = SETTING_OPTIONS)]
    yes: bool,

    #[command(flatten)]
    passphrase: PassphraseArgs,

    #[command(flatten)]
    target: Target,
}

/// Arguments of `restore`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble restore class-4b-2026-11-21.bramble
  bramble restore class-4b-2026-11-21.bramble --app wiki --as wiki-old

Restoring only adds missing items. Existing items with the same name, including passwords, are left
unchanged.")]
pub(crate) struct RestoreArgs {
    /// Backup file to restore
    file: PathBuf,

    /// Do not ask for confirmation before restoring to a bramble that is in use
    #[arg(short, long)]
    yes: bool,

    /// Restore only this app
    #[arg(long)]
    app: Option<String>,

    /// Give the app another name, so that it can run beside the original
    #[arg(long = "as", value_name = "NAME", requires = "app")]
    new_name: Option<String>,

    /// Put the app on this node [default: chosen by Bramble]
    #[arg(long, requires = "app")]
    node: Option<String>,

    /// Put the app's volumes on this USB disk, as listed by `bramble app disks`
    #[arg(long, requires = "app")]
    disk: Option<String>,

    /// Do not start the app
    #[arg(long, requires = "app")]
    stopped: bool,

    #[command(flatten)]
    passphrase: PassphraseArgs,

    #[command(flatten)]
    target: Target,
}

impl RestoreArgs {
    /// Returns the URL path and query string for the restore request.
    fn path(&self, confirmed: bool) -> String {
        let Some(app) = &self.app else {
            return format!("/api/v1/restore?confirmed={confirmed}");
        };
        let encoded = |text: &str| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
        let mut path = format!("/api/v1/restore/apps/{}?stopped={}", encoded(app), self.stopped);
        for (key, value) in [("as", &self.new_name), ("node", &self.node), ("disk", &self.disk)] {
            path.extend(value.as_deref().map(|value| format!("&{key}={}", encoded(value))));
        }
        path
    }
}

fn volume(text: &str) -> Result<String, String> {
    let is_name = |name: &str| {
        name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c))
    };
    match text.split_once('/') {
        Some((app, volume)) if is_name(app) && is_name(volume) => Ok(text.to_owned()),
        _ => Err(
            "name the app and the volume, as in jellyfin/media; `bramble app volumes` lists them".to_owned(),
        ),
    }
}

/// On or off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Switch {
    On,
    Off,
}

/// The source of a passphrase. It is never an argument, because other users of this computer can see those.
#[derive(Args, Debug)]
struct PassphraseArgs {
    /// Read the passphrase from a file
    #[arg(long, value_name = "FILE")]
    passphrase_file: Option<PathBuf>,

    /// Read the passphrase from standard input
    #[arg(long, conflicts_with = "passphrase_file")]
    passphrase_stdin: bool,
}

impl PassphraseArgs {
    /// Reads the passphrase. When prompting for a new passphrase, asks the user to type it twice.
    fn read(&self, is_new: bool, api: &Api, out: &Out) -> Result<String, Failure> {
        if gateway::is_exposed(api.base()) {
            out.note(format!(
                "Warning: the connection to {} is not encrypted, so others can read the passphrase. Use https:// if possible.",
                api.base()
            ));
        }
        if let Some(file) = &self.passphrase_file {
            let bytes = fs::read(file).map_err(|error| unreadable(file, &error))?;
            let (text, _) = api::text::decode_verbatim(&bytes);
            return Ok(text.trim().to_owned());
        }
        if self.passphrase_stdin {
            return passwords::from_stdin();
        }
        if !io::stdin().is_terminal() {
            return Err(Failure::usage(
                "cannot prompt for the passphrase without a terminal: use --passphrase-file or \
                 --passphrase-stdin",
            ));
        }
        let passphrase = passwords::ask("Backup passphrase")?;
        if !is_new || passwords::ask("Repeat the passphrase")? == passphrase {
            Ok(passphrase)
        } else {
            Err(Failure::usage(
                "the passphrases do not match; nothing was changed",
            ))
        }
    }
}

fn unreadable(file: &Path, error: &io::Error) -> Failure {
    let message = format!("cannot read {}: {error}", file.display());
    match error.kind() {
        io::ErrorKind::NotFound => Failure::not_found(message),
        _ => Failure::failed(message),
    }
}

/// Changes the volumes that every backup excludes.
async fn change_exclusions(args: &BackupArgs, api: &Api, out: &Out) -> Result<(), Failure> {
    for (method, volumes, verb) in [
        (Method::PUT, &args.always_exclude, "exclude"),
        (Method::DELETE, &args.always_include, "include"),
    ] {
        for volume in volumes {
            api.send_json(
                method.clone(),
                &format!("/api/v1/backup/exclusions/{volume}"),
                &(),
            )
            .await?;
            out.line(format!("Backups now {verb} {volume}."))?;
        }
    }
    Ok(())
}

/// Saves a backup, or changes a setting.
pub(crate) async fn backup(args: BackupArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    if args.file.is_none() && args.usb.is_none() {
        return change_exclusions(&args, &api, out).await;
    }
    let Some(path) = args.file else {
        let usb = args.usb == Some(Switch::On);
        let passphrase = if usb {
            Some(args.passphrase.read(true, &api, out)?)
        } else {
            None
        };
        let change = ChangeBackups { usb, passphrase };
        api.send_json(Method::PUT, SETTINGS, &change).await?;
        return out.line(if usb {
            "USB backups are on. A backup is saved to any USB stick that is plugged into a node, \
                 once a day if anything has changed. Leave the stick in until the portal's activity list \
                 shows that it is safe to remove."
        } else {
            "USB backups are off."
        });
    };
    if path.is_file() {
        out.note(format!(
            "Warning: this backup replaces {}. To keep every backup, name a folder instead.",
            path.display()
        ));
        if !args.yes && io::stdin().is_terminal() {
            confirm(out)?;
        }
    }
    let passphrase = args.passphrase.read(true, &api, out)?;
    let request = NewBackup {
        passphrase,
        skip_unavailable_apps: args.skip_unavailable_apps,
        exclude_volumes: args.exclude,
        all_volumes: args.all_volumes,
    };
    let body = serde_json::to_vec(&request).expect("a string serialises to JSON");
    let json = HeaderValue::from_static("application/json");
    let headers = HeaderMap::from_iter([(header::CONTENT_TYPE, json)]);
    let response = api
        .open(Method::POST, "/api/v1/backup", headers, full_body(body))
        .await?;
    if response.status() == StatusCode::CONFLICT {
        let Failure { exit, message } = api.refusal(response).await;
        return Err(Failure::new(exit, format!("{message} (--skip-unavailable-apps)")));
    }
    if !response.status().is_success() {
        return Err(api.refusal(response).await);
    }
    let is_folder = path.is_dir();
    let path = if is_folder {
        path.join(suggested_file_name(response.headers()).unwrap_or("bramble-backup.bramble"))
    } else {
        path
    };
    let skipped = response.headers().get(SKIPPED_APPS_HEADER).cloned();
    let excluded = response.headers().get(EXCLUDED_VOLUMES_HEADER).cloned();
    let (path, length) = save(response, &path, !is_folder, out).await?;
    out.line(format!("Saved: {} ({}).", path.display(), human::bytes(length)))?;
    if let Some(apps) = skipped.as_ref().and_then(|apps| apps.to_str().ok()) {
        out.note(format!(
            "Warning: these apps cannot be restored from this backup: {apps}."
        ));
    }
    if let Some(volumes) = excluded.as_ref().and_then(|volumes| volumes.to_str().ok()) {
        out.note(format!("The backup excludes these volumes: {volumes}."));
    }
    let settings: BackupSettings = api.get(SETTINGS).await?;
    backup_notes(&settings).iter().for_each(|line| out.note(line));
    Ok(())
}

/// Returns the file name that the bramble suggests.
fn suggested_file_name(headers: &HeaderMap) -> Option<&str> {
    let disposition = headers.get(header::CONTENT_DISPOSITION)?.to_str().ok()?;
    let (_, name) = disposition.split_once("filename=\"")?;
    let name = name.strip_suffix('"')?;
    (!name.is_empty() && !name.starts_with('.') && !name.contains('/')).then_some(name)
}

/// Moves `file` to `path` or, if that exists, to the first unused name among `NAME-2.bramble`, `NAME-3.bramble` and so
/// on. Returns the final path.
fn persist_with_unique_name(mut file: NamedTempFile, path: &Path) -> io::Result<PathBuf> {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let (mut candidate, mut number) = (path.to_owned(), 1_u64);
    while let Err(failed) = file.persist_noclobber(&candidate) {
        file = failed.file;
        if failed.error.kind() != io::ErrorKind::AlreadyExists && !candidate.exists() {
            // Fall back to a plain rename, because some file systems do not support a rename that refuses to overwrite.
            file.persist(&candidate)?;
            break;
        }
        number += 1;
        candidate.set_file_name(format!("{stem}-{number}{EXTENSION}"));
    }
    Ok(candidate)
}

/// Writes the file atomically, and returns its path and length.
async fn save(
    response: Response<Incoming>,
    path: &Path,
    may_replace: bool,
    out: &Out,
) -> Result<(PathBuf, u64), Failure> {
    let unwritable = |error: io::Error| Failure::failed(format!("cannot write {}: {error}", path.display()));
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    let mut file = NamedTempFile::new_in(folder.unwrap_or(Path::new("."))).map_err(unwritable)?;
    let (mut body, mut length) = (response.into_body(), 0);
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| {
            out.clear_progress();
            Failure::failed(format!(
                "the backup was interrupted and nothing was saved: {error}"
            ))
        })?;
        let chunk = frame.into_data().unwrap_or_default();
        file.write_all(&chunk).map_err(unwritable)?;
        length += u64::try_from(chunk.len()).unwrap_or(0);
        out.progress(&format!("saving: {}", human::bytes(length)));
    }
    out.clear_progress();
    file.as_file().sync_all().map_err(unwritable)?;
    if !may_replace {
        return Ok((persist_with_unique_name(file, path).map_err(unwritable)?, length));
    }
    file.persist(path).map_err(|error| unwritable(error.error))?;
    Ok((path.to_owned(), length))
}

/// Returns the notes to show after a backup.
fn backup_notes(settings: &BackupSettings) -> Vec<String> {
    let images = if settings.images.is_empty() {
        None
    } else {
        Some(format!(
            "The backup does not include these images, so keep their source files: {}.",
            settings.images.join(", ")
        ))
    };
    let sticks = match (&settings.last, settings.usb) {
        (
            Some(LastBackup {
                at,
                node,
                skipped_apps,
            }),
            true,
        ) => Some(if skipped_apps.is_empty() {
            format!("The last USB backup was saved at {at} on {node}.")
        } else {
            format!(
                "Warning: the last USB backup, saved at {at} on {node}, lacks these apps: {}.",
                skipped_apps.join(", ")
            )
        }),
        _ => None,
    };
    images.into_iter().chain(sticks).collect()
}

/// Restores a backup. Items that already exist on the bramble are left unchanged.
pub(crate) async fn restore(args: RestoreArgs, out: &Out) -> Result<(), Failure> {
    let length = fs::metadata(&args.file)
        .map_err(|error| unreadable(&args.file, &error))?
        .len();
    let api = args.target.connect(None).await?;
    let passphrase = args.passphrase.read(false, &api, out)?;
    let passphrase = utf8_percent_encode(&passphrase, NON_ALPHANUMERIC).to_string();
    let mut passphrase =
        HeaderValue::from_str(&passphrase).expect("percent-encoded text is a valid header value");
    passphrase.set_sensitive(true);
    let mut confirmed = args.yes;
    loop {
        let headers = HeaderMap::from_iter([
            (
                header::CONTENT_TYPE,
                HeaderValue::from_static("application/octet-stream"),
            ),
            (header::CONTENT_LENGTH, length.into()),
            (
                header::HeaderName::from_static(PASSPHRASE_HEADER),
                passphrase.clone(),
            ),
        ]);
        let body = StreamBody::new(image::file(args.file.clone(), None).map_ok(Frame::data));
        let path = args.path(confirmed);
        let response = api
            .open(Method::POST, &path, headers, body.boxed_unsync())
            .await?;
        if response.status() == StatusCode::PRECONDITION_REQUIRED && !confirmed {
            out.note(api.refusal(response).await.message);
            confirm(out)?;
            confirmed = true;
            continue;
        }
        let restored = serde_json::from_slice(&api.content(response).await?)
            .map_err(|error| Failure::failed(format!("the bramble sent an unexpected response: {error}")))?;
        return restore_summary(&restored)
            .into_iter()
            .try_for_each(|line| out.line(line));
    }
}

/// Asks for confirmation at the terminal.
pub(super) fn confirm(out: &Out) -> Result<(), Failure> {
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

fn restore_summary(restored: &Restored) -> Vec<String> {
    let Restored {
        bramble,
        made,
        added,
        kept,
        images,
        ..
    } = restored;
    let is_complete = restored.warnings.is_empty() && restored.skipped_apps.is_empty();
    let mut lines = vec![if added.is_empty() && !is_complete {
        format!("Nothing was restored from {bramble} ({made}).")
    } else if added.is_empty() {
        format!("Nothing to restore: everything in the backup of {bramble} ({made}) already exists.")
    } else {
        format!("Restored from {bramble} ({made}): {}.", added.join(", "))
    }];
    if !kept.is_empty() {
        lines.push(format!(
            "Already present and left unchanged: {}.",
            kept.join(", ")
        ));
    }
    if !images.is_empty() {
        lines.push(format!(
            "Functions need these images, which backups do not include: {}. If they are not in a registry, \
             upload them again with `bramble image push`.",
            images.join(", ")
        ));
    }
    if !restored.skipped_apps.is_empty() {
        lines.push(format!(
            "Warning: these apps were not restored, because the backup lacks their volumes: {}.",
            restored.skipped_apps.join(", ")
        ));
    }
    lines.extend(
        restored
            .warnings
            .iter()
            .map(|warning| format!("Warning: {}", warning.text)),
    );
    lines
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[derive(Debug, clap::Parser)]
    struct CommandLine {
        #[command(flatten)]
        args: BackupArgs,
    }

    #[test]
    fn invalid_backup_arguments_are_rejected() {
        let parse =
            |line: &str| CommandLine::try_parse_from(["backup"].into_iter().chain(line.split_whitespace()));
        assert!(parse("x.bramble").is_ok() && parse("--usb off").is_ok());
        assert!(parse("x --exclude a/b --exclude a/c").is_ok() && parse("--always-exclude a/b").is_ok());
        for line in [
            "",
            "x --usb on",
            "--usb maybe",
            "x --passphrase secret",
            "x --exclude media",
            "x --always-exclude a/b",
            "--usb on --exclude a/b",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
    }

    #[test]
    fn suggested_file_name_is_used_unless_unsafe() {
        let name_of = |disposition: &'static str| {
            let value = HeaderValue::from_static(disposition);
            let headers = HeaderMap::from_iter([(header::CONTENT_DISPOSITION, value)]);
            suggested_file_name(&headers).map(str::to_owned)
        };
        let usual = "attachment; filename=\"class-4b-2026-11-21.bramble\"";
        assert_eq!(name_of(usual).as_deref(), Some("class-4b-2026-11-21.bramble"));
        for other in [
            "attachment",
            "filename=\"../x\"",
            "filename=\".x\"",
            "filename=\"\"",
        ] {
            assert_eq!(name_of(other), None, "{other}");
        }
    }

    #[test]
    fn restore_summary_lists_added_unchanged_and_missing_items() {
        let list = |items: &[&str]| -> Vec<String> { items.iter().map(|item| (*item).to_owned()).collect() };
        let mut restored = Restored {
            bramble: "class-4b".to_owned(),
            made: "2026-11-21T10:20:30Z".to_owned(),
            added: vec!["2 functions".into(), "1 user".into()],
            kept: vec!["user admin".into()],
            images: list(&["team/till:1"]),
            skipped_apps: list(&["shop"]),
            ..Restored::default()
        };
        let lines = restore_summary(&restored);
        assert_eq!(
            lines[0],
            "Restored from class-4b (2026-11-21T10:20:30Z): 2 functions, 1 user."
        );
        assert!(lines[1].ends_with("user admin.") && lines[2].contains("team/till:1"));
        assert!(lines[3].starts_with("Warning") && lines[3].ends_with("shop."));
        restored.added.clear();
        assert!(restore_summary(&restored)[0].starts_with("Nothing was restored"));
        restored.skipped_apps.clear();
        restored.warnings.clear();
        assert!(restore_summary(&restored)[0].contains("already exists"));
    }
}
