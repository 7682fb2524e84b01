//! `bramble earlier-files`: lists, downloads and restores the files that were replaced or set aside.

use std::{
    fs,
    path::{Path, PathBuf},
};

use api::{
    FunctionName,
    functions::source::check_data_name,
    v1::{EarlierFileSet, EarlierFiles, FilesSaved},
};
use clap::{Args, Subcommand};
use http::Method;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::describe;
use crate::{
    connection::connect::{Api, Named, display_name},
    failure::Failure,
    output::{human, out::Out, table::plain},
    prompt::confirm,
};

/// Subcommands of `earlier-files`.
#[derive(Debug, Subcommand)]
pub(crate) enum EarlierFilesCommand {
    /// List the sets of earlier files, newest first
    #[command(alias = "ls", after_help = "Example:\n  bramble earlier-files list diary")]
    List {
        #[command(flatten)]
        function: Named,

        /// Print the API response as JSON
        #[arg(long)]
        json: bool,
    },
    /// Save a set in a new folder on this computer
    #[command(after_help = "Example:\n  bramble earlier-files download diary 12 old-diary")]
    Download {
        #[command(flatten)]
        set: SetArgs,

        /// The folder to create
        folder: PathBuf,
    },
    /// Put a set back, and keep the files that it replaces as a new set
    #[command(after_help = "Example:\n  bramble earlier-files restore diary 12")]
    Restore {
        #[command(flatten)]
        set: SetArgs,

        /// If the function runs an image, replace that with the function's last source code
        #[arg(long)]
        with_code: bool,
    },
    /// Delete a set permanently
    #[command(aliases = ["rm", "remove"], after_help = "Example:\n  bramble earlier-files delete diary 12 --yes")]
    Delete {
        #[command(flatten)]
        set: SetArgs,

        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

/// Selects a set of earlier files.
#[derive(Args, Debug)]
pub(crate) struct SetArgs {
    #[command(flatten)]
    function: Named,

    /// The set's number, from `bramble earlier-files list`
    set: u64,
}

impl SetArgs {
    async fn find(&self) -> Result<(Api, FunctionName, EarlierFileSet), Failure> {
        let (api, name, earlier) = connect(&self.function).await?;
        let Some(set) = earlier.sets.into_iter().find(|set| set.id == self.set) else {
            let name = display_name(&name);
            return Err(Failure::not_found(format!(
                "{name} has no set {}: run `bramble earlier-files list {name}`",
                self.set
            )));
        };
        Ok((api, name, set))
    }
}

/// Runs the subcommand.
pub(crate) async fn run(command: EarlierFilesCommand, out: &Out) -> Result<(), Failure> {
    match command {
        EarlierFilesCommand::List { function, json } => list(&function, json, out).await,
        EarlierFilesCommand::Download { set, folder } => download(&set, &folder, out).await,
        EarlierFilesCommand::Restore { set, with_code } => restore(&set, with_code, out).await,
        EarlierFilesCommand::Delete { set, yes } => {
            let (api, name, set) = set.find().await?;
            if !yes {
                out.note(format!("This permanently deletes:\n{}", summary(&set)));
                confirm(out)?;
            }
            api.send_json(Method::DELETE, &format!("{}/{}", path(&name), set.id), &())
                .await?;
            out.line(format!("Deleted: set {}.", set.id))
        }
    }
}

fn path(name: &FunctionName) -> String {
    format!("{}/earlier-files", describe::path(name))
}

/// Fetches a function's earlier files.
pub(super) async fn fetch(api: &Api, name: &FunctionName) -> Result<EarlierFiles, Failure> {
    api.get(&path(name)).await
}

async fn connect(function: &Named) -> Result<(Api, FunctionName, EarlierFiles), Failure> {
    let (name, api) = (function.parse()?, function.target.connect(None).await?);
    match fetch(&api, &name).await {
        Ok(earlier) => Ok((api, name, earlier)),
        Err(failure) => Err(api.with_suggestion(failure, &name).await),
    }
}

async fn list(function: &Named, json: bool, out: &Out) -> Result<(), Failure> {
    let (api, name, earlier) = connect(function).await?;
    if json {
        return out.json(&api.get_response(&path(&name)).await?.body);
    }
    for set in &earlier.sets {
        out.line(format!("{}\n", summary(set)))?;
    }
    let name = display_name(&name);
    out.note(if earlier.sets.is_empty() {
        format!("{name} has no earlier files.")
    } else {
        format!("To put a set back, run `bramble earlier-files restore {name} SET`.")
    });
    report_removed(earlier.removed_early, out);
    Ok(())
}

fn summary(set: &EarlierFileSet) -> String {
    let when = human::ago(&set.at, human::now());
    let heading = format!("Set {}, {when}, by {}", set.id, set.by);
    let files = set
        .files
        .iter()
        .map(|(path, file)| format!("- {path} ({})", human::bytes(file.bytes)));
    let absent = set
        .absent
        .iter()
        .map(|path| format!("- {path} (removed if you restore this set)"));
    let lines = [heading, set.sentence.text.to_string()]
        .into_iter()
        .chain(files)
        .chain(absent);
    Vec::from_iter(lines.map(|line| plain(&line))).join("\n  ")
}

async fn download(args: &SetArgs, folder: &Path, out: &Out) -> Result<(), Failure> {
    // Other files could be overwritten, or be the journal of another copy of a database.
    if fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_some()) {
        return Err(Failure::failed(format!(
            "{} is not empty: specify a new folder",
            folder.display()
        )));
    }
    let (api, name, set) = args.find().await?;
    // Fetch everything first, so that a lost connection does not leave a database without its journal.
    let mut files = Vec::new();
    for file in set.files.keys() {
        check_data_name(file).map_err(Failure::failed)?;
        let url = format!(
            "{}/{}/files/{}",
            path(&name),
            set.id,
            utf8_percent_encode(file, NON_ALPHANUMERIC)
        );
        files.push((folder.join(file), api.get_response(&url).await?.body));
    }
    for (target, contents) in files {
        fs::create_dir_all(target.parent().unwrap_or(folder))
            .and_then(|()| fs::write(&target, contents))
            .map_err(|error| Failure::failed(format!("cannot write {}: {error}", target.display())))?;
        out.line(format!("Saved: {}", target.display()))?;
    }
    Ok(())
}

async fn restore(args: &SetArgs, with_code: bool, out: &Out) -> Result<(), Failure> {
    let (api, name, set) = args.find().await?;
    if !with_code && describe::read(&api, &name).await?.source.is_none() {
        return Err(Failure::failed(format!(
            "{} runs an image, which cannot have data files: add --with-code to go back to its source code, or use `bramble earlier-files download`",
            display_name(&name)
        )));
    }
    let url = format!("{}/{}/restore?with_code={with_code}", path(&name), set.id);
    let response = api.send_json(Method::POST, &url, &()).await?;
    let saved: FilesSaved = response.json(&url).map_err(|error| api.failure(error))?;
    for file in set.files.keys() {
        out.line(format!("Restored: {}", plain(file)))?;
    }
    for file in &set.absent {
        out.line(format!("Removed: {}", plain(file)))?;
    }
    if let Some(notice) = saved.notice {
        out.note(plain(&notice.text.sentence()));
    }
    if let Some(id) = saved.earlier {
        out.note(format!(
            "To undo this, run `bramble earlier-files restore {} {id}`.",
            display_name(&name)
        ));
    }
    Ok(())
}

/// Reports the sets that a deployment has added to `before`. Errors are ignored, because the deployment is over.
pub(super) async fn report_new(api: &Api, name: &FunctionName, before: &EarlierFiles, out: &Out) {
    let Ok(after) = fetch(api, name).await else {
        return;
    };
    for set in &after.sets {
        if !before
            .sets
            .iter()
            .any(|old| old.id == set.id && old.files == set.files)
        {
            out.note(format!(
                "Kept as earlier files: {}\n  To put them back, run `bramble earlier-files restore {} {}`.",
                summary(set),
                display_name(name),
                set.id
            ));
        }
    }
    report_removed(after.removed_early.saturating_sub(before.removed_early), out);
}

fn report_removed(count: u32, out: &Out) {
    if count > 0 {
        out.note(format!(
            "Older sets that were deleted early to make room: {count}."
        ));
    }
}
