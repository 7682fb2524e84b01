//! `bramble scale` and `bramble remove`.

use std::time::Duration;

use api::functions::openfaas::ScaleServiceRequest;
use clap::Args;
use http::Method;

use super::{
    deploy::{self, StackFlags},
    stack::{Selection, source},
    wait,
};
use crate::{
    connection::connect::{self, Target},
    failure::Failure,
    output::out::Out,
};

/// Arguments of `scale`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble scale figlet 4
  bramble scale figlet 0           the next call starts a replica
  bramble scale figlet 4 --wait")]
pub(crate) struct ScaleArgs {
    /// Function to scale: NAME or NAME.NAMESPACE
    name: String,

    /// Number of replicas
    replicas: u32,

    #[command(flatten)]
    target: Target,

    /// Namespace of the function
    #[arg(short, long)]
    namespace: Option<String>,

    /// Wait until the replicas are ready, and show the reason if they fail to start
    #[arg(long)]
    wait: bool,

    /// Maximum time to wait, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 300)]
    timeout: u32,
}

/// Arguments of `remove`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble remove figlet env
  bramble remove -f stack.yaml")]
pub(crate) struct RemoveArgs {
    /// Functions to remove: NAME or NAME.NAMESPACE
    #[arg(value_name = "NAME", required_unless_present = "yaml")]
    names: Vec<String>,

    #[command(flatten)]
    target: Target,

    /// Remove the functions in this stack file
    #[arg(
        short = 'f',
        long = "yaml",
        visible_alias = "file",
        value_name = "FILE|URL",
        conflicts_with = "names"
    )]
    yaml: Option<String>,

    /// Only functions whose names match this pattern, with * as a wildcard
    #[arg(long, value_name = "PATTERN", requires = "yaml")]
    filter: Option<String>,

    /// Only functions whose names match this regular expression
    #[arg(long, value_name = "EXPRESSION", requires = "yaml")]
    regex: Option<String>,

    /// Namespace of the functions
    #[arg(short, long)]
    namespace: Option<String>,
}

/// Sets the number of replicas.
pub(crate) async fn scale(args: ScaleArgs, out: &Out) -> Result<(), Failure> {
    let name = connect::function(&args.name, args.namespace.as_deref())?;
    let api = args.target.connect(None).await?;
    let request = ScaleServiceRequest {
        service_name: name.name().to_owned(),
        replicas: u64::from(args.replicas),
        namespace: name.namespace().to_owned(),
    };
    let path = format!(
        "/system/scale-function/{}?namespace={}",
        name.name(),
        name.namespace()
    );
    let notice = match api.send_json(Method::POST, &path, &request).await {
        Ok(response) => response.error_text(),
        Err(failure) => return Err(api.with_suggestion(failure, &name).await),
    };
    out.line(match args.replicas {
        // The gateway sends a notice if a scaling label prevents the requested number of replicas.
        _ if !notice.is_empty() => notice,
        0 => format!(
            "{} is scaled to zero. The next call will start a replica.",
            connect::display_name(&name)
        ),
        1 => format!("{} is scaled to 1 replica.", connect::display_name(&name)),
        n => format!("{} is scaled to {n} replicas.", connect::display_name(&name)),
    })?;
    if args.wait {
        let timeout = Duration::from_secs(u64::from(args.timeout));
        wait::until_scaled(&api, &name, timeout, out).await?;
    }
    Ok(())
}

/// Removes functions. If one cannot be removed, reports that and continues with the others.
pub(crate) async fn remove(args: RemoveArgs, out: &Out) -> Result<(), Failure> {
    let mut names = Vec::new();
    let mut gateway = None;
    if args.yaml.is_some() {
        let selection = Selection::new(args.filter, args.regex.as_deref())?;
        let flags = StackFlags {
            yaml: args.yaml,
            envsubst: true,
            ..StackFlags::default()
        };
        let stack = source::read(flags.yaml.as_deref(), flags.envsubst, out)
            .await?
            .unwrap_or_default();
        gateway = stack.gateway().map(str::to_owned);
        for (name, function) in selection.select(stack)? {
            let namespace = args.namespace.clone().or(function.namespace);
            names.push(connect::function(&name, namespace.as_deref())?);
        }
    }
    for name in &args.names {
        names.push(connect::function(name, args.namespace.as_deref())?);
    }
    let api = args.target.connect(gateway.as_deref()).await?;
    let mut last_failure = None;
    for name in &names {
        match deploy::remove(&api, name).await {
            Ok(()) => out.line(format!("Removed: {}.", connect::display_name(name)))?,
            Err(failure) => {
                let failure = api.with_suggestion(failure, name).await;
                if let Some(earlier) = last_failure.replace(failure) {
                    out.note(format!("bramble: {}", earlier.message));
                }
            }
        }
    }
    last_failure.map_or(Ok(()), Err)
}
