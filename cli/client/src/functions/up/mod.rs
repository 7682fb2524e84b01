//! `bramble up`: deploys the functions in a folder, without needing Docker on this computer.
//!
//! ```text
//!   plan       chooses between source code and an image
//!   folder     collects a function's files
//!   shared     collects the files that the stack file adds to every function
//!   gitignore  finds those that Git ignores
//!   source     packages the others as source code, which needs no build
//!   left_out   names those that are not sent, and stops if the function would lose them
//!   written    leaves out those that only console runs have changed
//!   data       uploads those that are not source code, such as pictures
//!   build      sends them to the bramble to build an image
//! ```
//!
//! `conventions` selects how a runtime calls the handler.

pub(crate) mod build;
mod conventions;
mod data;
pub(crate) mod folder;
mod gitignore;
mod left_out;
mod plan;
mod shared;
mod source;
mod written;

use std::{
    collections::BTreeMap,
    env,
    path::{Path, PathBuf},
    time::Duration,
};

use api::{FunctionName, functions::templates};
use clap::Args;

use super::{
    deploy::{self, DeployFlags},
    deployment::SpecFlags,
    earlier_files,
    stack::{self, Selection, Stack, StackFunction},
    wait,
};
use crate::{
    connection::{
        connect::{self, Api, Target},
        logins::LoginFile,
    },
    failure::{Exit, Failure},
    output::out::Out,
};
use plan::{Plan, Project, plan};

/// Arguments of `up`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble up                          all functions in ./stack.yaml, or the one in this folder
  bramble up hello                    the function in the folder hello
  bramble up stack.yaml --filter '*gif*'
  bramble up hello --build            build an image instead of deploying source code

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
    let stack = stack::source::read(file.as_deref(), true, out).await?;
    let gateway = stack
        .as_ref()
        .and_then(|stack| stack.gateway().map(str::to_owned));
    let configuration = stack.as_ref().map(Stack::configuration).unwrap_or_default();
    let project = Project {
        file,
        configuration,
        is_bare_folder: stack.is_none(),
    };
    let functions = match stack {
        Some(stack) => Selection::new(args.filter.clone(), None)?.select(stack)?,
        None if args.filter.is_some() => {
            return Err(Failure::usage(
                "--filter requires a stack file, but this folder has none",
            ));
        }
        None => BTreeMap::from([function_from_folder(&env::current_dir().unwrap_or_default())?]),
    };
    // Read and validate every function before deploying any of them.
    let mut plans = Vec::new();
    for (name, function) in functions {
        plans.push(plan(&name, function, &project, &args, out)?);
    }
    let api = args.target.connect_with(&logins, gateway.as_deref()).await?;
    for Plan {
        deployment, ignored, ..
    } in &plans
    {
        let name = connect::function(&deployment.service, Some(&deployment.namespace))?;
        ignored.check_unsent(&api, &name).await?;
    }
    for planned in plans {
        let deployment = &planned.deployment;
        if planned.selects_conventions {
            conventions::report_change(&api, deployment, out).await;
        }
        if let Some(context) = &planned.context {
            context.build(&api, &deployment.image, out).await?;
        }
        let name = connect::function(&deployment.service, Some(&deployment.namespace))?;
        send(&api, &name, planned, args.replace_files, out).await?;
        wait::until_ready(&api, &name, Duration::from_secs(args.timeout.into()), out).await?;
    }
    Ok(())
}

/// Deploys one function with its data files, and reports the files that were skipped or replaced.
async fn send(
    api: &Api,
    name: &FunctionName,
    mut plan: Plan,
    replace_files: bool,
    out: &Out,
) -> Result<(), Failure> {
    let earlier = earlier_files::fetch(api, name).await;
    if let Some(source) = &mut plan.deployment.source {
        match data::stored(api, name).await {
            Ok(stored) => {
                data::report_others(&stored, source, &plan.data, out);
                if !replace_files {
                    written::skip(&stored, source, &mut plan.data, out);
                }
            }
            Err(failure) if failure.exit == Exit::NotFound => {}
            Err(failure) => return Err(failure),
        }
    }
    deploy::send(api, &plan.deployment, &DeployFlags::UPDATE, out).await?;
    let uploaded = data::upload(api, name, plan.data, out).await;
    if let Ok(before) = &earlier {
        earlier_files::report_new(api, name, before, out).await;
    }
    uploaded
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
    if file
        .as_ref()
        .is_some_and(|name| !name.ends_with(".yaml") && !name.ends_with(".yml"))
    {
        return Err(Failure::usage(format!(
            "{shown} is not a stack file: specify the folder that contains it"
        )));
    }
    if !folder.as_os_str().is_empty() {
        env::set_current_dir(folder).map_err(|error| Failure::not_found(format!("{shown}: {error}")))?;
    }
    Ok(file)
}

/// Derives a function's name and template from a folder without a stack file.
fn function_from_folder(folder: &Path) -> Result<(String, StackFunction), Failure> {
    let has = |file: &str| folder.join(file).is_file();
    let by_handler = || {
        let mut templates = templates::TEMPLATES.iter();
        templates.find(|template| template.runtime.is_some_and(|runtime| has(runtime.handler())))
    };
    let template = if has("Dockerfile") {
        templates::find("dockerfile")
    } else {
        by_handler()
    };
    let template = template.ok_or_else(|| {
        Failure::not_found(format!(
            "nothing to deploy in {}: found no stack.yaml, Dockerfile, handler.py, handler.js or \
             handler.sh. Run `bramble new` to create a function",
            folder.display()
        ))
    })?;
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    let name = name.to_lowercase().replace([' ', '_'], "-");
    FunctionName::new(&name, "").map_err(|error| {
        Failure::usage(format!(
            "the function is named after its folder, but {error}. Rename the folder, or create a stack.yaml"
        ))
    })?;
    let function = StackFunction {
        lang: Some(template.name.to_owned()),
        handler: Some(".".to_owned()),
        ..StackFunction::default()
    };
    Ok((name, function))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn name_and_template_are_inferred_from_the_folder() {
        let root = tempfile::tempdir().unwrap();
        for (folder, file, expected) in [
            (
                "Weather Station",
                "handler.py",
                ("weather-station", "python3-http"),
            ),
            ("led", "handler.sh", ("led", "shell")),
            ("site", "Dockerfile", ("site", "dockerfile")),
        ] {
            let folder = root.path().join(folder);
            fs::create_dir(&folder).unwrap();
            fs::write(folder.join(file), "").unwrap();
            let (name, function) = function_from_folder(&folder).unwrap();
            assert_eq!((name.as_str(), function.lang.as_deref().unwrap()), expected);
        }
        let empty = function_from_folder(root.path()).unwrap_err();
        assert!(empty.message.contains("`bramble new`"), "{}", empty.message);
        let invalid = root.path().join("würfel");
        fs::create_dir(&invalid).unwrap();
        fs::write(invalid.join("handler.py"), "").unwrap();
        let invalid = function_from_folder(&invalid).unwrap_err();
        assert!(
            invalid.message.contains("Rename the folder"),
            "{}",
            invalid.message
        );
    }
}
