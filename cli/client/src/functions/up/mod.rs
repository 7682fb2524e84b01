//! `bramble up`: deploys the functions in a folder, without needing Docker on this computer.
//!
//! ```text
//!   folder   collects a function's files
//!   shared   collects the files that the stack file adds to every function
//!   source   packages them as source code, which needs no build
//!   written  leaves out those that only console runs have changed
//!   data     uploads those that are not source code, such as pictures
//!   build    sends them to the bramble to build an image
//! ```
//!
//! `conventions` selects how a runtime calls the handler.

pub(crate) mod build;
mod conventions;
mod data;
pub(crate) mod folder;
mod shared;
mod source;
mod written;

use std::{
    collections::BTreeMap,
    env,
    path::{Path, PathBuf},
    time::Duration,
};

use api::{
    FunctionName,
    functions::{openfaas::FunctionDeployment, source::Source, stack::Configuration, templates},
};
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
use build::Context;
use data::Data;
use folder::Files;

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
the Python packages in requirements.txt. For anything else, the bramble builds an image.")]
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

/// The settings shared by all functions in a stack file.
#[derive(Debug, Default)]
struct Project {
    /// The stack file, if the user named one.
    file: Option<String>,
    configuration: Configuration,
    /// Whether there is no stack file, so that `lang` was guessed from the handler's name.
    is_bare_folder: bool,
}

/// Everything that is needed to build and deploy one function.
#[derive(Debug)]
struct Plan {
    deployment: FunctionDeployment,
    /// The build context, if the function needs an image.
    context: Option<Context>,
    data: Data,
    /// Whether this command, rather than the user, decided on the function's `handler_template`.
    selects_conventions: bool,
}

/// Builds the images that are needed, deploys the functions and waits until they are ready.
pub(crate) async fn up(mut args: UpArgs, out: &Out) -> Result<(), Failure> {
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
    for (name, function) in &functions {
        plans.push(plan(name, function.clone(), &project, &args, out)?);
    }
    let api = args.target.connect_with(&logins, gateway.as_deref()).await?;
    for (mut planned, (name, function)) in plans.into_iter().zip(functions) {
        if !planned.data.is_empty() && !data::is_supported(&api).await {
            out.line(format!(
                "{name} needs an image after all: data files need version 0.8 on every node."
            ))?;
            args.build = true;
            planned = plan(&name, function, &project, &args, out)?;
        }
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
                if earlier
                    .as_ref()
                    .is_err_and(|failure| failure.exit == Exit::NotFound)
                {
                    written::warn_before_0_9(&stored, source, &plan.data, out);
                } else if !replace_files {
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

fn plan(
    name: &str,
    mut function: StackFunction,
    project: &Project,
    args: &UpArgs,
    out: &Out,
) -> Result<Plan, Failure> {
    let lang = function.lang.clone().unwrap_or_default();
    let lang = lang.split('@').next().unwrap_or_default();
    if lang.is_empty() || function.skip_build == Some(true) {
        return Ok(Plan {
            deployment: deploy::from_stack(name, function, &args.spec, out)?,
            context: None,
            data: Data::new(),
            selects_conventions: false,
        });
    }
    let with_name = |failure: Failure| Failure::new(failure.exit, format!("{name}: {}", failure.message));
    let handler = function.handler.as_deref().ok_or_else(|| {
        Failure::usage(format!(
            "{name}: the stack file does not specify the function's folder: add `handler`"
        ))
    })?;
    let mut files = folder::files(Path::new(handler), out).map_err(with_name)?;
    if !lang.eq_ignore_ascii_case("dockerfile") {
        let settings = function.environment_file.iter().flatten().map(String::as_str);
        let settings: Vec<&Path> = settings
            .chain(project.file.as_deref())
            .map(strip_dot_prefix)
            .collect();
        files.retain(|path, local_path| {
            !is_project_file(path) && !settings.contains(&strip_dot_prefix(local_path))
        });
    }
    let copied = project.configuration.copy.as_deref().unwrap_or_default();
    for path in copied {
        files.extend(shared::files(Path::new("."), path, out)?);
    }
    let source = as_source(lang, &function, &files, copied, args);
    let is_source = matches!(source, Some(Ok(_)));
    for note in unused_settings(lang, &function, &project.configuration, is_source) {
        out.note(format!("{name}: {note}"));
    }
    if let Some(notice) = templates::outdated_notice(lang).filter(|_| stack::source::template(lang).is_none())
    {
        out.note(format!("{name}: {notice}"));
    }
    let chosen = Some(lang).filter(|_| !project.is_bare_folder);
    let reason = match source {
        Some(Ok((source, data))) => {
            out.line(format!(
                "Deploying {name} as source code ({}), without a build.",
                source.runtime
            ))?;
            // Clear `lang`, because the template's `fprocess` command applies only to an image built from that
            // template.
            function.lang = None;
            function.image = Some(source.runtime.image().to_owned());
            let mut deployment = deploy::from_stack(name, function, &args.spec, out)?;
            let selects_conventions = conventions::select(&mut deployment, source.runtime, chosen)?;
            deployment.source = Some(source);
            return Ok(Plan {
                deployment,
                context: None,
                data,
                selects_conventions,
            });
        }
        // Fail instead of falling back to an image build, because a build would not fix a typo in the Python
        // requirements.
        Some(Err(reason)) if reason.contains(": invalid requirement `") => {
            return Err(with_name(Failure::usage(reason)));
        }
        Some(Err(reason)) => Some(reason),
        None => None,
    };
    if function
        .build_secrets
        .as_ref()
        .is_some_and(|secrets| !secrets.is_empty())
    {
        return Err(Failure::usage(format!(
            "{name}: builds on the bramble do not support build_secrets"
        )));
    }
    if let Some(reason) = reason {
        out.line(format!("{name} needs an image: {reason}."))?;
    }
    let context = Context::new(lang, &function, files, out).map_err(with_name)?;
    function.image.get_or_insert_with(|| format!("{name}:latest"));
    let mut deployment = deploy::from_stack(name, function, &args.spec, out)?;
    let selects_conventions = match conventions::runtime_of_image(lang) {
        Some(runtime) => conventions::select(&mut deployment, runtime, chosen)?,
        None => false,
    };
    Ok(Plan {
        deployment,
        context: Some(context),
        data: Data::new(),
        selects_conventions,
    })
}

/// Returns a notice for each build setting that `faas-cli` supports but this command ignores.
fn unused_settings(
    lang: &str,
    function: &StackFunction,
    configuration: &Configuration,
    is_source: bool,
) -> Vec<String> {
    let mut notes = Vec::new();
    if function.platforms {
        notes.push("`platforms` has no effect: the bramble builds for the platforms of its nodes".to_owned());
    }
    if is_source && function.build_secrets.is_some() {
        notes.push("`build_secrets` has no effect: source code is deployed without a build".to_owned());
    }
    let mut templates = configuration.templates.iter().flatten();
    if templates.any(|template| template.name.as_deref() == Some(lang) && template.source.is_some()) {
        if stack::source::template(lang).is_none() {
            notes.push(format!(
                "configuration.templates: {lang} is not fetched automatically: to use it, run `faas-cli template pull stack`"
            ));
        }
        if is_source {
            notes.push(format!(
                "configuration.templates: source code does not use a template; to build with {lang}, add \
                 --build"
            ));
        }
    }
    notes
}

/// Whether `path` belongs to the project rather than to the function. With `handler: .`, the project and the function
/// share one folder.
fn is_project_file(path: &str) -> bool {
    let tool_folders = ["build/", "template/", ".secrets/"];
    tool_folders.iter().any(|folder| path.starts_with(folder)) || stack::source::NAMES.contains(&path)
}

/// Strips a leading `./` from a path.
fn strip_dot_prefix(path: &(impl AsRef<Path> + ?Sized)) -> &Path {
    let path = path.as_ref();
    path.strip_prefix(".").unwrap_or(path)
}

/// Returns the function's source code, or the reason why the function needs an image build instead. Returns `None` if
/// `--build` was given or the template cannot be deployed as source code.
fn as_source(
    lang: &str,
    function: &StackFunction,
    files: &Files,
    copied: &[String],
    args: &UpArgs,
) -> Option<Result<(Source, Data), String>> {
    // If the user has downloaded the template, do not substitute a built-in template with a different name.
    let is_fetched = stack::source::template(lang).is_some();
    let template = if is_fetched {
        templates::find(lang)
    } else {
        templates::nearest(lang)
    };
    let runtime = template?.runtime.filter(|_| !args.build)?;
    let image_settings = [
        ("build_args", function.build_args.is_some()),
        ("build_options", function.build_options.is_some()),
        (
            "fprocess",
            function.fprocess.is_some() || args.spec.fprocess.is_some(),
        ),
    ];
    let set = image_settings.iter().find(|(_, is_set)| *is_set);
    let omitted = copied.iter().find(|path| source::omits(path));
    Some(match (set, omitted) {
        (Some((setting, _)), _) => Err(format!("{setting} is set")),
        (None, Some(path)) => Err(format!("source code cannot contain {path}")),
        // Build an image if the function uses a downloaded template and lists packages, because that template can also
        // compile packages and install them from URLs.
        (None, None) => match source::packages(files).filter(|_| is_fetched) {
            Some(list) => Err(format!("{list} lists packages")),
            None => source::collect(runtime, files),
        },
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use clap::Parser as _;

    use super::*;

    #[derive(Debug, clap::Parser)]
    struct TestCli {
        #[command(flatten)]
        args: UpArgs,
    }

    fn plan_for(folder: &Path, lang: &str, flags: &[&str]) -> Plan {
        let args = TestCli::parse_from(["up"].iter().chain(flags)).args;
        let function = StackFunction {
            lang: Some(lang.to_owned()),
            handler: Some(folder.display().to_string()),
            image: Some("ghcr.io/me/dice:1".to_owned()),
            ..StackFunction::default()
        };
        plan("dice", function, &Project::default(), &args, &Out::detect()).unwrap()
    }

    #[test]
    fn source_code_is_deployed_without_a_build_by_default() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("handler.js"), "module.exports = 1").unwrap();
        let Plan {
            deployment, context, ..
        } = plan_for(folder.path(), "node", &["-e", "SIDES=6"]);
        assert!(context.is_none());
        assert_eq!(
            serde_json::to_value(&deployment).unwrap(),
            serde_json::json!({
                "service": "dice", "image": "bramble/javascript", "envVars": {"SIDES": "6", "handler_template": "node"},
                "labels": {}, "annotations": {},
                "source": {"runtime": "javascript", "files": {"handler.js": "module.exports = 1"}},
            })
        );
        let built = plan_for(folder.path(), "node", &["--build"]);
        assert!(built.context.is_some() && built.deployment.source.is_none());
        assert_eq!(built.deployment.image, "ghcr.io/me/dice:1");
        let built = plan_for(folder.path(), "node", &["--fprocess", "node x.js"]);
        assert!(built.context.is_some() && built.deployment.source.is_none());
    }

    #[test]
    fn lang_sets_handler_template_unless_overridden() {
        let folder = tempfile::tempdir().unwrap();
        for file in ["handler.py", "handler.js", "handler.sh"] {
            fs::write(folder.path().join(file), "").unwrap();
        }
        let rows: [(&str, &[&str], Option<&str>, bool); 7] = [
            ("python3", &[], Some("python3"), true),
            ("python3-flask-debian", &[], Some("python3-flask"), true),
            ("node20", &[], Some("node22"), true),
            ("node20", &["--build"], Some("node22"), true),
            ("shell", &[], None, true),
            (
                "node",
                &["-e", "handler_template=bramble"],
                Some("bramble"),
                false,
            ),
            ("node", &["-e", "handler_template="], Some(""), false),
        ];
        for (lang, flags, value, is_automatic) in rows {
            let plan = plan_for(folder.path(), lang, flags);
            assert_eq!(plan.context.is_some(), flags == ["--build"], "{lang}");
            let variables = plan.deployment.env_vars.unwrap();
            let found = variables.get("handler_template").map(String::as_str);
            assert_eq!(
                (found, plan.selects_conventions),
                (value, is_automatic),
                "{lang} {flags:?}"
            );
        }
    }

    #[test]
    fn project_files_in_the_handler_folder_are_not_deployed() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name).display().to_string();
        for name in ["build", "template", ".secrets"] {
            fs::create_dir(at(name)).unwrap();
            fs::write(at(&format!("{name}/file")), "x").unwrap();
        }
        for name in ["handler.py", "data.yaml", "stack.yaml", "test.yaml"] {
            fs::write(at(name), "x").unwrap();
        }
        fs::write(at("passwords.yml"), "environment: {}").unwrap();
        let function = StackFunction {
            lang: Some("python3".to_owned()),
            handler: Some(at("")),
            environment_file: Some(vec![at("passwords.yml")]),
            ..StackFunction::default()
        };
        let args = TestCli::parse_from(["up"]).args;
        let plan = plan(
            "dice",
            function,
            &Project {
                file: Some(at("test.yaml")),
                ..Project::default()
            },
            &args,
            &Out::detect(),
        )
        .unwrap();
        let files = plan.deployment.source.unwrap().files;
        let names: Vec<&str> = files.keys().map(String::as_str).collect();
        assert_eq!(names, ["data.yaml", "handler.py"]);
    }

    #[test]
    fn copying_a_hidden_file_requires_an_image_build() {
        let args = TestCli::parse_from(["up"]).args;
        let copied = ["./common".to_owned(), "./.env".to_owned()];
        let source = as_source(
            "python3",
            &StackFunction::default(),
            &Files::new(),
            &copied,
            &args,
        );
        assert_eq!(source.unwrap().unwrap_err(), "source code cannot contain ./.env");
    }

    #[test]
    fn ignored_build_settings_are_reported() {
        let text = "provider: {name: openfaas}\n\
                    configuration: {templates: [{name: node, source: https://example.org/templates}]}\n\
                    functions: {a: {platforms: linux/arm64, build_secrets: {a: b}}}";
        let stack = Stack::parse(text, None).unwrap();
        let configuration = stack.configuration();
        let notes = unused_settings("node", &stack.functions()["a"], &configuration, true).join("\n");
        for expected in ["`platforms`", "`build_secrets`", "template pull stack", "--build"] {
            assert!(notes.contains(expected), "{notes}");
        }
        assert!(unused_settings("shell", &StackFunction::default(), &configuration, true).is_empty());
    }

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
