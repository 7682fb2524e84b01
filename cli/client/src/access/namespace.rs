//! `bramble namespace`: groups of functions with their own secrets and quotas.

use std::{collections::BTreeSet, fmt::Display, str::FromStr};

use api::{
    Cpu, Memory,
    access::{
        namespaces::Egress,
        shares::{Amount, Resource},
    },
    functions::openfaas::FunctionNamespace,
    ids::{IdError, is_dns_label},
    queue::topic,
    units::Written,
    v1::{ChangeNamespace, Namespace, Quota},
};
use clap::{Args, Subcommand};
use http::Method;

use super::shares::{self, SharesArgs};
use crate::{
    connection::connect::{Api, Listing, Target},
    failure::{Exit, Failure},
    output::{
        out::Out,
        table::{Column, Table},
    },
    suggest,
};

/// Subcommands of `namespace`.
#[derive(Debug, Subcommand)]
pub(crate) enum NamespaceCommand {
    /// List namespaces with their quotas and usage
    #[command(alias = "ls", after_help = "Example:\n  bramble namespace list")]
    List(ListArgs),
    /// Show each namespace's use of the queue, the key-value store and other shared resources
    #[command(after_help = "Example:\n  bramble namespace shares lab")]
    Shares(SharesArgs),
    /// Create a namespace
    #[command(after_help = "Examples:
  bramble namespace create lab
  bramble namespace create lab --functions 10 --memory 1Gi
  bramble store deploy figlet -n lab")]
    Create(ChangeArgs),
    /// Change a namespace's quota, shares, protection, network access or MQTT topic prefixes
    #[command(after_help = "Examples:
  bramble namespace update lab --replicas 20 --cpu none
  bramble namespace update lab --share queued_calls=5000 --share key_value=4Mi
  bramble namespace update lab --egress internet,192.168.1.20
  bramble namespace update lab --auth required
  bramble namespace update lab --publish garden,class/lab")]
    Update(ChangeArgs),
    /// Remove a namespace, including its functions and secrets
    #[command(aliases = ["rm", "delete"], after_help = "Example:\n  bramble namespace remove lab")]
    Remove(RemoveArgs),
}

/// Arguments of `namespace list`.
#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    listing: Listing,

    /// Print names only
    #[arg(short, long, conflicts_with = "json")]
    quiet: bool,
}

/// Arguments of `namespace create` and `namespace update`.
#[derive(Args, Debug)]
pub(crate) struct ChangeArgs {
    /// Name of the namespace
    #[arg(value_parser = name)]
    name: String,

    #[command(flatten)]
    target: Target,

    #[command(flatten)]
    limits: Limits,
}

/// Arguments of `namespace remove`.
#[derive(Args, Debug)]
pub(crate) struct RemoveArgs {
    /// Name of the namespace
    #[arg(value_parser = name)]
    name: String,

    #[command(flatten)]
    target: Target,
}

/// The limits for all functions in a namespace combined. `none` removes a limit.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
#[command(next_help_heading = "Limits")]
struct Limits {
    /// Maximum number of functions, or `none`
    #[arg(long, value_name = "NUMBER", value_parser = limit::<u32>)]
    functions: Option<Limit<u32>>,

    /// Maximum total number of replicas, or `none`
    #[arg(long, value_name = "NUMBER", value_parser = limit::<u32>)]
    replicas: Option<Limit<u32>>,

    /// Maximum total memory that replicas can request, for example 1Gi, or `none`
    #[arg(long, value_name = "AMOUNT", value_parser = limit::<Written<Memory>>)]
    memory: Option<Limit<Written<Memory>>>,

    /// Maximum total CPU that replicas can request, for example 500m or 2, or `none`
    #[arg(long, value_name = "AMOUNT", value_parser = limit::<Written<Cpu>>)]
    cpu: Option<Limit<Written<Cpu>>>,

    /// The namespace's share of a resource, or `default`; `bramble namespace shares` lists the resources
    #[arg(long = "share", value_name = "RESOURCE=AMOUNT", value_parser = shares::parse)]
    shares: Vec<(Resource, Option<Amount>)>,

    /// Destinations that functions can reach besides the gateway: `none`, or a comma-separated list of
    /// `internet`, `lan`, addresses and networks
    #[arg(long, value_name = "WHERE")]
    egress: Option<Egress>,

    /// Destinations that a function is allowed to request with the bramble.egress annotation
    #[arg(long, value_name = "WHERE")]
    egress_allowed: Option<Egress>,

    /// MQTT topics that functions can publish to, including their subtopics: `none`, or a comma-separated list
    #[arg(long, value_name = "PREFIXES", value_parser = prefixes)]
    publish: Option<BTreeSet<String>>,
    /// Whether every function requires credentials, or only those that are protected individually
    #[arg(long, value_parser = ["required", "optional"])]
    auth: Option<String>,
}

fn prefixes(text: &str) -> Result<BTreeSet<String>, String> {
    match text {
        "none" => Ok(BTreeSet::new()),
        text => topic::prefixes(text.split(',')).map_err(|error| error.to_string()),
    }
}

/// A limit, or `None` for unlimited.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Limit<T>(Option<T>);

fn limit<T: FromStr<Err: Display>>(text: &str) -> Result<Limit<T>, String> {
    match text {
        "none" => Ok(Limit(None)),
        text => {
            let limit = text.parse::<T>().map_err(|error| error.to_string())?;
            Ok(Limit(Some(limit)))
        }
    }
}

fn name(text: &str) -> Result<String, IdError> {
    if is_dns_label(text) {
        Ok(text.to_owned())
    } else {
        Err(IdError::Name(text.to_owned()))
    }
}

impl Limits {
    /// Builds the request that applies these limits to a namespace. Limits that were not given keep their values from
    /// `before`.
    fn change(self, before: Quota) -> ChangeNamespace {
        fn after<T>(limit: Option<Limit<T>>, before: Option<T>) -> Option<T> {
            limit.map_or(before, |Limit(limit)| limit)
        }
        ChangeNamespace {
            quota: Some(Quota {
                functions: after(self.functions, before.functions),
                replicas: after(self.replicas, before.replicas),
                memory: after(self.memory, before.memory),
                cpu: after(self.cpu, before.cpu),
            }),
            shares: self.shares.into_iter().collect(),
            egress: self.egress,
            egress_allowed: self.egress_allowed,
            auth_required: self.auth.map(|auth| auth == "required"),
            publish_prefixes: self.publish.map(Vec::from_iter),
        }
    }
}

/// Runs the subcommand.
pub(crate) async fn run(command: NamespaceCommand, out: &Out) -> Result<(), Failure> {
    match command {
        NamespaceCommand::List(args) => list(args, out).await,
        NamespaceCommand::Shares(args) => shares::list(args, out).await,
        NamespaceCommand::Create(args) => create(args, out).await,
        NamespaceCommand::Update(args) => update(args, out).await,
        NamespaceCommand::Remove(args) => remove(args, out).await,
    }
}

fn path(name: &str) -> String {
    format!("/api/v1/namespaces/{name}")
}

async fn names(api: &Api) -> Result<Vec<String>, Failure> {
    api.get("/system/namespaces").await
}

async fn list(args: ListArgs, out: &Out) -> Result<(), Failure> {
    if args.quiet {
        let api = args.listing.target.connect(None).await?;
        return names(&api).await?.iter().try_for_each(|name| out.line(name));
    }
    let namespaces = args
        .listing
        .get::<Vec<Namespace>>("/api/v1/namespaces", out)
        .await?;
    namespaces.map_or(Ok(()), |namespaces| out.table(&table(&namespaces)))
}

fn table(namespaces: &[Namespace]) -> Table {
    let mut columns = vec![
        Column::new("NAME"),
        Column::new("FUNCTIONS").right(),
        Column::new("REPLICAS").right(),
        Column::new("MEMORY").right(),
        Column::new("CPU").right(),
        Column::new("EGRESS").flexible().drop_priority(1),
    ];
    let shows_auth = namespaces.iter().any(|namespace| namespace.auth_required);
    if shows_auth
        || namespaces
            .iter()
            .any(|namespace| !namespace.publish_prefixes.is_empty())
    {
        columns.push(Column::new("PUBLISH").flexible().drop_priority(2));
    }
    if shows_auth {
        columns.push(Column::new("AUTH"));
    }
    let mut table = Table::new(columns);
    for Namespace {
        name,
        quota,
        used,
        egress,
        publish_prefixes,
        auth_required,
        ..
    } in namespaces
    {
        let number = |number: Option<u32>| number.map(|number| number.to_string());
        let memory = |amounts: &Quota| amounts.memory.as_ref().map(|memory| memory.text().to_owned());
        let cpu = |amounts: &Quota| amounts.cpu.as_ref().map(|cpu| cpu.text().to_owned());
        table.row([
            name.as_str().into(),
            format_usage(number(used.functions), number(quota.functions)).into(),
            format_usage(number(used.replicas), number(quota.replicas)).into(),
            format_usage(memory(used), memory(quota)).into(),
            format_usage(cpu(used), cpu(quota)).into(),
            egress.to_string().into(),
            publish_prefixes.join(",").into(),
            if *auth_required { "required" } else { "optional" }.into(),
        ]);
    }
    table
}

/// Formats usage as `3 of 5`, or as `3` if there is no limit.
fn format_usage(used: Option<String>, limit: Option<String>) -> String {
    let used = used.unwrap_or_default();
    match limit {
        Some(limit) => format!("{used} of {limit}"),
        None => used,
    }
}

async fn create(args: ChangeArgs, out: &Out) -> Result<(), Failure> {
    let ChangeArgs { name, target, limits } = args;
    let api = target.connect(None).await?;
    let namespace = FunctionNamespace {
        name: name.clone(),
        ..FunctionNamespace::default()
    };
    // The trailing slash matches what other OpenFaaS clients send.
    api.send_json(Method::POST, "/system/namespace/", &namespace.marked())
        .await?;
    if limits != Limits::default() {
        let change = limits.change(Quota::default());
        api.send_json(Method::PUT, &path(&name), &change).await?;
    }
    out.line(format!("Created: {name}."))
}

async fn update(args: ChangeArgs, out: &Out) -> Result<(), Failure> {
    let ChangeArgs { name, target, limits } = args;
    if limits == Limits::default() {
        return Err(Failure::usage(
            "nothing to change: specify a limit, such as --memory 1Gi",
        ));
    }
    let api = target.connect(None).await?;
    let before = match api.get::<Namespace>(&path(&name)).await {
        Ok(before) => before.quota,
        Err(failure) => return Err(with_suggestion(failure, &api, &name).await),
    };
    let change = limits.change(before);
    api.send_json(Method::PUT, &path(&name), &change).await?;
    out.line(format!("Updated: {name}."))
}

async fn remove(RemoveArgs { name, target }: RemoveArgs, out: &Out) -> Result<(), Failure> {
    let api = target.connect(None).await?;
    let namespace = FunctionNamespace {
        name: name.clone(),
        ..FunctionNamespace::default()
    };
    let path = format!("/system/namespace/{name}");
    match api.send_json(Method::DELETE, &path, &namespace.marked()).await {
        Ok(_) => out.line(format!("Removed: {name}, including its functions and secrets.")),
        Err(failure) => Err(with_suggestion(failure, &api, &name).await),
    }
}

async fn with_suggestion(failure: Failure, api: &Api, name: &str) -> Failure {
    if failure.exit != Exit::NotFound {
        return failure;
    }
    let names = names(api).await.unwrap_or_default();
    let base = format!("Namespace {name} was not found at {}.", api.base());
    Failure::not_found(match suggest::nearest(name, &names) {
        Some(near) => format!("{base} Did you mean {near}?"),
        None => format!("{base} Run `bramble namespace list` to list all namespaces."),
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[derive(Debug, clap::Parser)]
    struct CommandLine {
        #[command(flatten)]
        args: ChangeArgs,
    }

    #[test]
    fn update_changes_only_the_specified_limits() {
        let before: Quota = serde_json::from_str(r#"{"functions":5,"memory":"1Gi"}"#).unwrap();
        let line = [
            "update", "lab", "--memory", "none", "--cpu", "500m", "--egress", "lan",
        ];
        let change = CommandLine::parse_from(line).args.limits.change(before);
        assert_eq!(
            serde_json::to_string(&change).unwrap(),
            r#"{"quota":{"functions":5,"cpu":"500m"},"egress":"lan"}"#
        );
        for wrong in [
            ["update", "Lab!", "--cpu", "1"],
            ["update", "lab", "--cpu", "many"],
        ] {
            assert!(CommandLine::try_parse_from(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn publish_flag_accepts_a_list_of_topic_prefixes_or_none() {
        let granted = |text| {
            let line = CommandLine::try_parse_from(["update", "lab", "--publish", text]).ok()?;
            line.args.limits.change(Quota::default()).publish_prefixes
        };
        assert_eq!(granted("garden/, class/lab").unwrap(), ["class/lab", "garden"]);
        assert_eq!(granted("none"), Some(Vec::new()));
        assert_eq!(granted("garden/#"), None);
    }

    #[test]
    fn table_shows_usage_and_limit() {
        let text = r#"[{"name":"lab","quota":{"functions":5},"used":{"functions":3,"replicas":4,"memory":"256Mi","cpu":"200m"},
            "egress":"internet","egress_allowed":"internet"}]"#;
        let namespaces: Vec<Namespace> = serde_json::from_str(text).unwrap();
        assert_eq!(
            table(&namespaces).render(None, false),
            "NAME  FUNCTIONS  REPLICAS  MEMORY   CPU  EGRESS\n\
             lab      3 of 5         4   256Mi  200m  internet\n"
        );
    }
}
