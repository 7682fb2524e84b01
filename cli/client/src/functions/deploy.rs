//! `bramble deploy`: deploys the functions in a stack file, or a single image.

use std::time::Duration;

use api::{
    FunctionName, Message,
    functions::openfaas::{DeleteFunctionRequest, FunctionDeployment},
    v1,
};
use clap::{ArgAction, Args};
use http::Method;

use super::{
    deployment::{self, SpecFlags},
    describe,
    stack::{Selection, StackFunction, StringMap, source},
    wait::{self, WaitFlags},
};
use crate::{
    connection::connect::{self, Api, Target},
    failure::{Exit, Failure},
    output::{out::Out, table},
};

/// Arguments of `deploy`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble deploy                                    all functions in ./stack.yaml
  bramble deploy -f stack.yaml --filter '*gif*'     only the matching functions
  bramble deploy -f https://example.com/stack.yaml
  TAG=2.0 bramble deploy -f stack.yaml              replaces ${TAG} in the file with 2.0
  bramble deploy --image bramble/figlet:latest --name figlet --wait
  bramble deploy --image ghcr.io/me/hello:1 --name hello -e greeting=hi --memory-limit 64Mi")]
pub(crate) struct DeployArgs {
    #[command(flatten)]
    target: Target,

    #[command(flatten)]
    from: StackFlags,

    /// Image to deploy as a single function
    #[arg(long, requires = "name")]
    image: Option<String>,

    /// Name of the function to deploy with --image
    #[arg(long, requires = "image")]
    name: Option<String>,

    #[command(flatten)]
    spec: SpecFlags,

    #[command(flatten)]
    how: DeployFlags,
}

/// Selects a stack file and functions in it.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct StackFlags {
    /// Path or URL of the stack file [default: stack.yaml or stack.yml in this folder]
    #[arg(
        help_heading = "Stack file",
        short = 'f',
        long = "yaml",
        visible_alias = "file",
        value_name = "FILE|URL",
        conflicts_with = "image"
    )]
    pub(crate) yaml: Option<String>,

    /// Only functions whose names match this pattern, with * as a wildcard
    #[arg(help_heading = "Stack file", long, value_name = "PATTERN")]
    pub(crate) filter: Option<String>,

    /// Only functions whose names match this regular expression
    #[arg(help_heading = "Stack file", long, value_name = "EXPRESSION")]
    pub(crate) regex: Option<String>,

    /// Replace ${VARIABLES} in the stack file with values from the environment
    #[arg(help_heading = "Stack file", long, value_name = "BOOL", default_value_t = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = ArgAction::Set)]
    pub(crate) envsubst: bool,
}

/// How functions are deployed.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Deployment")]
pub(crate) struct DeployFlags {
    /// Update the function if it already exists
    #[arg(long, value_name = "BOOL", default_value_t = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = ArgAction::Set)]
    update: bool,

    /// If the function already exists, replace it; its access rules, network limit and stored data are kept
    #[arg(long, value_name = "BOOL", default_value_t = false, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = ArgAction::Set)]
    replace: bool,

    /// Wait until all replicas are ready, even for a new function
    #[arg(long, conflicts_with = "no_wait")]
    wait: bool,

    #[command(flatten)]
    update_wait: WaitFlags,
}

/// Deploys a stack file or an image.
pub(crate) async fn deploy(args: DeployArgs, out: &Out) -> Result<(), Failure> {
    if args.image.is_none() {
        return deploy_stack(args, out).await;
    }
    let name = args.name.as_deref().unwrap_or_default();
    let function = StackFunction {
        image: args.image.clone(),
        ..StackFunction::default()
    };
    let deployment = deployment::build(name, function, StringMap::new(), &args.spec)?;
    let api = args.target.connect(None).await?;
    send(&api, &deployment, &args.how, out).await
}

async fn deploy_stack(args: DeployArgs, out: &Out) -> Result<(), Failure> {
    let selection = Selection::new(args.from.filter.clone(), args.from.regex.as_deref())?;
    let stack = source::read(args.from.yaml.as_deref(), args.from.envsubst, out).await?;
    let stack = stack.ok_or_else(|| {
        Failure::usage(
            "nothing to deploy: this folder has no stack.yaml. Specify a stack file with -f, or use --image \
             and --name",
        )
    })?;
    let gateway = stack.gateway().map(str::to_owned);
    // Read and validate every function before deploying any of them.
    let mut deployments = Vec::new();
    for (name, function) in selection.select(stack)? {
        deployments.push(from_stack(&name, function, &args.spec, out)?);
    }
    let api = args.target.connect(gateway.as_deref()).await?;
    let names = Vec::from_iter(deployments.iter().map(|deployment| deployment.service.as_str()));
    let deploy_one = async |index: usize| send(&api, &deployments[index], &args.how, out).await;
    in_order(&names, deploy_one, out).await
}

/// Calls `deploy` with the index of each of the functions `names`, and says which were deployed. If one is refused or
/// cannot start, it continues with the others.
pub(crate) async fn in_order(
    names: &[&str],
    deploy: impl AsyncFn(usize) -> Result<(), Failure>,
    out: &Out,
) -> Result<(), Failure> {
    if names.len() == 1 {
        return deploy(0).await;
    }
    let (mut deployed, mut failed, mut exit) = (Vec::new(), Vec::new(), Exit::Failed);
    for (index, &name) in names.iter().enumerate() {
        match deploy(index).await {
            Ok(()) => deployed.push(name),
            Err(failure) if failure.exit == Exit::BrokenPipe => return Err(failure),
            Err(failure) => {
                let rest = failure.message.strip_prefix(name);
                let is_named = rest.is_some_and(|rest| rest.starts_with([':', ' ', '.']));
                let prefix = if is_named {
                    String::new()
                } else {
                    format!("{name}: ")
                };
                out.note(prefix + &failure.message);
                failed.push(name);
                exit = failure.exit;
            }
        }
        if exit != Exit::Failed {
            break;
        }
    }
    if failed.is_empty() {
        return out.line(format!("Deployed: {}.", deployed.join(", ")));
    }
    let lists = [
        ("failed to deploy", &failed[..]),
        ("deployed", &deployed[..]),
        ("not attempted", &names[deployed.len() + failed.len()..]),
    ];
    let lists = lists.iter().filter(|(_, list)| !list.is_empty());
    let lists = Vec::from_iter(lists.map(|(label, list)| format!("{label}: {}", list.join(", "))));
    Err(Failure::new(exit, lists.join("; ")))
}

/// Builds the deployment for a function in a stack file, reading the files that it refers to.
pub(crate) fn from_stack(
    name: &str,
    mut function: StackFunction,
    flags: &SpecFlags,
    out: &Out,
) -> Result<FunctionDeployment, Failure> {
    let files = source::environment(&function.environment_file.take().unwrap_or_default(), out)?;
    if function.fprocess.is_none() {
        function.fprocess = function.lang.as_deref().and_then(source::template_process);
    }
    deployment::build(name, function, files, flags)
}

/// Deploys one function. Like other OpenFaaS clients, tries an update first, and creates the function if it does not
/// exist yet. An update is waited for, because its failure would otherwise go unnoticed.
pub(crate) async fn send(
    api: &Api,
    deployment: &FunctionDeployment,
    flags: &DeployFlags,
    out: &Out,
) -> Result<(), Failure> {
    let name = connect::function(&deployment.service, Some(&deployment.namespace))?;
    out.line(format!("Deploying: {}.", connect::display_name(&name)))?;
    let may_exist = if flags.replace {
        !remove_for_replacement(api, &name, out).await?
    } else {
        flags.update
    };
    let path = "/system/functions";
    let requirements = deployment
        .source
        .as_ref()
        .and_then(api::functions::source::Source::requirements);
    // Allow extra time, because the bramble responds only after it has downloaded the function's Python packages.
    let extra = Duration::from_secs(if requirements.is_some() { 600 } else { 0 });
    let updated = if may_exist {
        found(
            api.send_json_with_extra_time(Method::PUT, path, deployment, extra)
                .await,
        )?
    } else {
        None
    };
    let is_tried = updated.is_some() || flags.replace || deployment.source.is_some();
    let response = match updated {
        Some(response) => response,
        None => {
            api.send_json_with_extra_time(Method::POST, path, deployment, extra)
                .await?
        }
    };
    out.line(format!("\nDeployed. {}.", response.status))?;
    print_address(api, &name, out)?;
    let v1::Deployed { notes } = serde_json::from_slice(&response.body).unwrap_or_default();
    print_notes(&name, &notes, out);
    if flags.wait {
        wait::until_ready(api, &name, flags.update_wait.timeout(), out).await?;
    } else if is_tried {
        flags.update_wait.until_started(api, &name, out).await?;
    }
    print_warnings(api, &name, &notes, out).await;
    Ok(())
}

/// Prints the address at which a function is called.
pub(crate) fn print_address(api: &Api, name: &FunctionName, out: &Out) -> Result<(), Failure> {
    out.line(format!(
        "URL: {}/function/{}\n",
        api.base(),
        connect::display_name(name)
    ))
}

/// Prints the bramble's notes on a deployment.
pub(crate) fn print_notes(name: &FunctionName, notes: &[Message], out: &Out) {
    for note in notes {
        out.note(format!("{}: {}", connect::display_name(name), table::plain(note)));
    }
}

/// Prints the warnings in a function's status that are not among its deployment's `notes`. Some need the image, which may
/// have arrived by now. Errors are ignored, because the deployment succeeded.
pub(crate) async fn print_warnings(api: &Api, name: &FunctionName, notes: &[Message], out: &Out) {
    let function = api.get::<v1::Function>(&describe::path(name)).await;
    let mut why = function.map(|function| function.why).unwrap_or_default();
    let prefixes = ["spec.", "status.health-check-", "status.waiting-for-image"];
    why.retain(|sentence| {
        let id = sentence.id();
        !notes.contains(sentence)
            && id.is_some_and(|id| prefixes.iter().any(|prefix| id.id.starts_with(prefix)))
    });
    print_notes(name, &why, out);
}

/// Removes a function for `--replace`, unless it has something that the deployment would not bring back. Returns
/// whether the function is gone.
async fn remove_for_replacement(api: &Api, name: &FunctionName, out: &Out) -> Result<bool, Failure> {
    let path = describe::path(name);
    let Some(function) = found(api.get::<v1::Function>(&path).await)? else {
        found(remove(api, name).await)?;
        return Ok(true);
    };
    let keys = found(api.get::<Vec<v1::KeptKey>>(&format!("{path}/kv")).await)?;
    if function.source.is_some() || function.has_earlier_source || keys.is_some_and(|keys| !keys.is_empty()) {
        let name = connect::display_name(name);
        out.note(format!(
            "{name} is replaced in place, because removing it would delete its stored code or data. To delete them, run `bramble remove {name}` and deploy again."
        ));
        return Ok(false);
    }
    // The leader may still run the previous release, which would discard some of the rules.
    if api::protection::RULES
        .iter()
        .any(|key| function.status.annotations.contains_key(*key))
    {
        return Ok(false);
    }
    found(remove(api, name).await)?;
    Ok(true)
}

/// Turns a "not found" failure into `None`.
fn found<T>(result: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match result {
        Err(failure) if failure.exit == Exit::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Removes one function.
pub(crate) async fn remove(api: &Api, name: &FunctionName) -> Result<(), Failure> {
    let request = DeleteFunctionRequest {
        function_name: name.name().to_owned(),
        namespace: name.namespace().to_owned(),
    };
    api.send_json(Method::DELETE, "/system/functions", &request)
        .await
        .map(|_| ())
}
