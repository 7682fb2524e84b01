//! Decides how one function is deployed: from an existing image, as source code, or with an image that is built first.

use std::path::Path;

use api::{
    FunctionName, Message,
    functions::{
        openfaas::FunctionDeployment, source::Source, stack::Configuration,
        template_packages::add_template_packages, templates,
    },
};

use super::{
    UpArgs,
    build::Context,
    conventions,
    folder::{self, Files},
    left_out::{self, Ignored},
    project::Project,
    shared,
    source::{self, Data},
};
use crate::{
    connection::connect,
    failure::Failure,
    functions::{
        deploy,
        stack::{self, StackFunction},
    },
    output::out::Out,
};

/// Everything that is needed to build and deploy one function.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) name: FunctionName,
    pub(super) deployment: FunctionDeployment,
    /// The build context, if the function needs an image.
    pub(super) context: Option<Context>,
    /// Why the function cannot be deployed as source code, although its template could.
    pub(super) image_reason: Option<Message>,
    pub(super) data: Data,
    pub(super) ignored: Ignored,
    /// Whether this command, rather than the user, decided on the function's `handler_template`.
    pub(super) selects_conventions: bool,
}

impl Plan {
    /// Returns the plan for a deployment that needs neither a build nor data files.
    fn new(deployment: FunctionDeployment) -> Result<Self, Failure> {
        Ok(Self {
            name: connect::function(&deployment.service, Some(&deployment.namespace))?,
            deployment,
            context: None,
            image_reason: None,
            data: Data::new(),
            ignored: Ignored::default(),
            selects_conventions: false,
        })
    }
}

/// Reads and validates a function, without contacting the bramble.
pub(super) fn plan(
    name: &str,
    mut function: StackFunction,
    project: &Project,
    args: &UpArgs,
    out: &Out,
) -> Result<Plan, Failure> {
    let lang = function.lang.clone().unwrap_or_default();
    let lang = lang.split('@').next().unwrap_or_default();
    if lang.is_empty() || function.skip_build == Some(true) {
        return Plan::new(deploy::from_stack(name, function, &args.spec, out)?);
    }
    let with_name = |failure: Failure| Failure::new(failure.exit, format!("{name}: {}", failure.message));
    let handler = function.handler.as_deref().ok_or_else(|| {
        Failure::usage(format!(
            "{name}: the stack file does not specify the function's folder: add `handler`"
        ))
    })?;
    let handler = Path::new(handler);
    let mut listing = folder::list(handler, out).map_err(with_name)?;
    if !lang.eq_ignore_ascii_case("dockerfile") {
        let settings = function.environment_file.iter().flatten().map(String::as_str);
        let settings: Vec<&Path> = settings
            .chain(project.file.as_deref())
            .map(strip_dot_prefix)
            .collect();
        listing.files.retain(|path, local_path| {
            !is_project_file(path) && !settings.contains(&strip_dot_prefix(local_path))
        });
        listing
            .git_ignored
            .retain(|path| listing.files.contains_key(path));
    }
    let copied = project.configuration.copy.as_deref().unwrap_or_default();
    for path in copied {
        listing.add("", shared::list(Path::new("."), path, out)?);
    }
    let mut source_files = listing.files.clone();
    source_files.retain(|path, _| !listing.git_ignored.contains(path));
    folder::check_size(handler, &source_files).map_err(with_name)?;
    let size = folder::check_size(handler, &listing.files);
    let source = as_source(lang, &function, &source_files, copied, args);
    let is_source = matches!(source, Some(Ok(_)));
    for note in unused_settings(lang, &function, &project.configuration, is_source) {
        out.note(format!("{name}: {note}"));
    }
    if let Some(notice) = templates::outdated_notice(lang).filter(|_| stack::source::template(lang).is_none())
    {
        out.note(format!("{name}: {notice}"));
    }
    let chosen = (!project.is_bare_folder).then_some(lang);
    let reason = match source {
        Some(Ok((mut source, data))) => {
            for note in left_out::notes(&listing) {
                out.note(format!("{name}: {note}"));
            }
            let ignored = Ignored {
                need_image: !listing.git_ignored.is_empty()
                    && size.is_ok()
                    && source::collect(source.runtime, &listing.files).is_err(),
                names: listing.git_ignored,
            };
            // Clear `lang`, because the template's `fprocess` command applies only to an image built from that
            // template.
            function.lang = None;
            function.image = Some(source.runtime.image().to_owned());
            let mut deployment = deploy::from_stack(name, function, &args.spec, out)?;
            let selects_conventions = conventions::select(&mut deployment, source.runtime, chosen)?;
            // The controller goes by `handler_template`, which the stack file may set to something else.
            if let Some(template) = chosen.and_then(templates::conventions_of) {
                add_template_packages(&mut source, template);
            }
            deployment.source = Some(source);
            return Ok(Plan {
                data,
                ignored,
                selects_conventions,
                ..Plan::new(deployment)?
            });
        }
        // Fail instead of falling back to an image build, because a build would not fix a typo in the Python
        // requirements.
        Some(Err(reason)) if reason.includes("packages.requirement-invalid") => {
            return Err(with_name(Failure::usage(reason)));
        }
        // An editor may have replaced the file a moment ago.
        Some(Err(reason)) if reason.starts_with(source::UNREADABLE) => {
            return Err(with_name(Failure::failed(reason)));
        }
        // An image would receive all that Git ignores, just because the handler is among it.
        Some(Err(_)) if listing.git_ignored.iter().any(|path| is_handler(path)) => {
            return Err(with_name(Failure::usage(format!(
                "Git ignores the handler in {}: create a .dockerignore file there, and list in it only what must stay on this computer",
                handler.display()
            ))));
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
    if let Some(reason) = &reason {
        out.line(format!("{name} needs an image: {reason}."))?;
    }
    size.map_err(with_name)?;
    let context = Context::new(lang, &function, listing.files, out).map_err(with_name)?;
    function.image.get_or_insert_with(|| format!("{name}:latest"));
    let mut deployment = deploy::from_stack(name, function, &args.spec, out)?;
    let selects_conventions = match conventions::runtime_of_image(lang) {
        Some(runtime) => conventions::select(&mut deployment, runtime, chosen)?,
        None => false,
    };
    Ok(Plan {
        context: Some(context),
        image_reason: reason,
        selects_conventions,
        ..Plan::new(deployment)?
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

fn is_handler(path: &str) -> bool {
    let mut runtimes = templates::TEMPLATES
        .iter()
        .filter_map(|template| template.runtime);
    runtimes.any(|runtime| runtime.handler() == path)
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
) -> Option<Result<(Source, Data), Message>> {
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
        (Some((setting, _)), _) => Err(format!("{setting} is set").into()),
        (None, Some(path)) => Err(format!("source code cannot contain {path}").into()),
        // Build an image if the function uses a downloaded template and lists packages, because that template can also
        // compile packages and install them from URLs.
        (None, None) => match source::packages(files).filter(|_| is_fetched) {
            Some(list) => Err(format!("{list} lists packages").into()),
            None => source::collect(runtime, files),
        },
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use clap::Parser as _;

    use super::*;
    use crate::functions::stack::Stack;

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
}
