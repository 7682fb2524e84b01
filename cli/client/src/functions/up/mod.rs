//! `bramble up`: deploys the functions in a folder, without needing Docker on this computer.
//!
//! ```text
//!   project    reads the stack file
//!   plan       chooses between source code and an image
//!   folder     collects a function's files
//!   shared     collects the files that the stack file adds to every function
//!   gitignore  finds those that Git ignores
//!   source     packages the others as source code, which needs no build
//!   left_out   names those that are not sent, and stops if the function would lose them
//!   build      sends them to the bramble to build an image
//!   send       has the bramble check all functions, and then deploys each
//!   report     prints what has changed
//!   watch      repeats this after each change
//! ```
//!
//! `conventions` selects how a runtime calls the handler.

pub(crate) mod build;
mod conventions;
pub(crate) mod folder;
mod gitignore;
mod left_out;
mod plan;
mod project;
mod report;
mod send;
mod shared;
mod source;
mod watch;

use std::{
    env,
    path::{Path, PathBuf},
};

use clap::Args;

use super::{deploy, deployment::SpecFlags};
use crate::{
    connection::{connect::Target, logins::LoginFile},
    failure::Failure,
    output::out::Out,
};
use project::Project;
use send::Session;

/// Arguments of `up`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble up                          all functions in ./stack.yaml, or the one in this folder
  bramble up hello                    the function in the folder hello
  bramble up stack.yaml --filter '*gif*'
  bramble up hello --build            build an image instead of deploying source code
  bramble up --dry-run                show what would change
  bramble up --watch                  deploy again after each change

Without a stack file, a folder that contains a Dockerfile, handler.py, handler.js or handler.sh is
treated as one function.

Python, JavaScript and shell functions are deployed as source code, with up to 8 MiB of data files and
the Python packages in requirements.txt. Files that Git ignores are left out, unless the folder has a
.dockerignore file, which then decides. For anything else, the bramble builds an image.")]
pub(crate) struct UpArgs {
    /// Folder or stack file to deploy
    #[arg(value_name = "FOLDER|FILE", default_value = ".")]
    path: PathBuf,

    #[command(flatten)]
    target: Target,

    /// Only functions whose names match this pattern, with * as a wildcard
    #[arg(long, value_name = "PATTERN")]
    filter: Option<String>,

    /// Build images even for functions that could be deployed as source code
    #[arg(long)]
    build: bool,

    /// Also replace the files that console runs have changed, and keep their contents as earlier files
    #[arg(long)]
    replace_files: bool,

    /// Check the functions and show what would change, without building or deploying anything
    #[arg(long, conflicts_with = "watch")]
    dry_run: bool,

    /// Keep running, and deploy each function again when it changes
    #[arg(long)]
    watch: bool,

    /// Maximum time to wait for each function, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 300)]
    timeout: u32,

    #[command(flatten)]
    spec: SpecFlags,
}

/// Builds the images that are needed, deploys the functions and waits until they are ready.
pub(crate) async fn up(args: UpArgs, out: &Out) -> Result<(), Failure> {
    // Read the logins before changing directory, because their path may be relative, as it is in CI.
    let logins = LoginFile::for_current_user().read()?;
    let file = enter_project(&args.path)?;
    if args.watch {
        return watch::watch(file.as_deref(), &args, &logins, out).await;
    }
    let project = Project::read(file.as_deref(), &args, out).await?;
    // Read, check and build every function before deploying any of them.
    let mut plans = Vec::new();
    for (name, function) in &project.functions {
        plans.push(plan::plan(name, function.clone(), &project, &args, out)?);
    }
    let api = args
        .target
        .connect_with(&logins, project.gateway.as_deref())
        .await?;
    let session = Session {
        api: &api,
        project: &project,
        args: &args,
        out,
    };
    let reports = session.check(&plans).await?;
    let checked = Vec::from_iter(plans.iter().zip(&reports));
    if args.dry_run {
        for (plan, report) in checked {
            session.preview(plan, report).await?;
        }
        session.report_unlisted().await;
        return out.line("This was a dry run, so nothing was deployed, and no code was tried.");
    }
    for plan in &plans {
        session.build(plan).await?;
    }
    let names = Vec::from_iter(checked.iter().map(|(plan, _)| plan.deployment.service.as_str()));
    let deploy_one = async |index: usize| session.deploy(checked[index].0, checked[index].1).await;
    let result = deploy::in_order(&names, deploy_one, out).await;
    session.report_unlisted().await;
    result
}

/// Changes to the project folder, since paths in a stack file are relative to it. Returns the name of the
/// stack file, if one was given.
fn enter_project(path: &Path) -> Result<Option<String>, Failure> {
    let shown = path.display();
    let (folder, file) = if path.is_file() {
        (path.parent().unwrap_or(path), path.file_name())
    } else {
        (path, None)
    };
    let file = file.map(|name| name.to_string_lossy().into_owned());
    let extension = path.extension().unwrap_or_default().to_ascii_lowercase();
    if file.is_some() && extension != "yaml" && extension != "yml" {
        return Err(Failure::usage(format!(
            "{shown} is not a stack file: specify the folder that contains it"
        )));
    }
    if !folder.as_os_str().is_empty() {
        env::set_current_dir(folder).map_err(|error| Failure::not_found(format!("{shown}: {error}")))?;
    }
    Ok(file)
}
