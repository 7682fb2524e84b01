//! `bramble store`: lists and deploys functions from the built-in store, or any store in the same format.

use std::collections::{BTreeMap, BTreeSet};

use api::{
    functions::store::{Store, StoreEntry, StoreOption},
    v1,
};
use clap::{Args, Subcommand};

use super::{
    deploy::{self, DeployFlags},
    deployment::{self, SpecFlags},
    stack::{StackFunction, StackResources, StringMap},
};
use crate::{
    connection::connect::{Api, Target, download},
    failure::Failure,
    output::{
        out::Out,
        table::{self, Column, Table, Tone},
    },
    suggest,
};

/// Subcommands of `store`.
#[derive(Debug, Subcommand)]
pub(crate) enum StoreCommand {
    /// List the functions in the store
    #[command(
        alias = "ls",
        after_help = "Examples:
  bramble store list
  bramble store list --url https://raw.githubusercontent.com/openfaas/store/master/functions.json -p arm64"
    )]
    List(ListArgs),
    /// Show the details of a function, with an example request
    #[command(alias = "describe", after_help = "Example:\n  bramble store inspect figlet")]
    Inspect(InspectArgs),
    /// Deploy a function from the store
    #[command(after_help = "Examples:
  bramble store deploy figlet --wait
  bramble store deploy figlet --name banner -l class=7b")]
    Deploy(Box<DeployArgs>),
}

/// Selects a store.
#[derive(Args, Clone, Debug)]
struct StoreFlags {
    #[command(flatten)]
    target: Target,

    /// URL of another store [default: OPENFAAS_STORE, or the bramble's built-in store]
    #[arg(help_heading = "Store", short, long, value_name = "URL")]
    url: Option<String>,

    /// Platform to filter by: x86_64, arm64 or armhf; `deploy` defaults to the platform of most nodes
    #[arg(help_heading = "Store", short, long)]
    platform: Option<String>,
}

/// Arguments of `store list`.
#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    store: StoreFlags,

    /// Print the store as JSON
    #[arg(long)]
    json: bool,

    /// Print names only
    #[arg(short, long, conflicts_with = "json")]
    quiet: bool,
}

/// Arguments of `store inspect`.
#[derive(Args, Debug)]
pub(crate) struct InspectArgs {
    /// Name of the function in the store
    name: String,

    #[command(flatten)]
    store: StoreFlags,

    /// Print the store entry as JSON
    #[arg(long)]
    json: bool,
}

/// Arguments of `store deploy`.
#[derive(Args, Debug)]
pub(crate) struct DeployArgs {
    /// Name of the function in the store
    function: String,

    #[command(flatten)]
    store: StoreFlags,

    /// Deploy the function under this name
    #[arg(long)]
    name: Option<String>,

    #[command(flatten)]
    spec: SpecFlags,

    #[command(flatten)]
    how: DeployFlags,
}

/// Runs the subcommand.
pub(crate) async fn run(command: StoreCommand, out: &Out) -> Result<(), Failure> {
    match command {
        StoreCommand::List(args) => list(args, out).await,
        StoreCommand::Inspect(args) => inspect(args, out).await,
        StoreCommand::Deploy(args) => deploy(*args, out).await,
    }
}

impl StoreFlags {
    /// Fetches the store's raw JSON.
    async fn fetch(&self) -> Result<Vec<u8>, Failure> {
        let environment = std::env::var("OPENFAAS_STORE").ok().filter(|url| !url.is_empty());
        match self.url.clone().or(environment) {
            Some(url) => Ok(download(&url).await?.to_vec()),
            None => Ok(self
                .target
                .connect(None)
                .await?
                .get_response("/store.json")
                .await?
                .body
                .to_vec()),
        }
    }

    async fn read(&self) -> Result<Vec<StoreEntry>, Failure> {
        parse(&self.fetch().await?)
    }
}

/// Parses a function store's JSON. Also accepts a plain list of functions.
fn parse(bytes: &[u8]) -> Result<Vec<StoreEntry>, Failure> {
    let (text, _) = api::text::decode_verbatim(bytes);
    let list = || serde_json::from_str::<Vec<StoreEntry>>(&text).ok();
    match serde_json::from_str::<Store>(&text) {
        Ok(store) => Ok(store.functions),
        Err(error) => {
            list().ok_or_else(|| Failure::failed(format!("this is not a valid function store: {error}")))
        }
    }
}

async fn list(args: ListArgs, out: &Out) -> Result<(), Failure> {
    if args.json {
        return out.json(&args.store.fetch().await?);
    }
    let mut entries = args.store.read().await?;
    if let Some(platform) = &args.store.platform {
        entries.retain(|entry| entry.images.contains_key(platform.as_str()));
    }
    if entries.is_empty() {
        return Err(Failure::not_found(
            "The store has no functions for that platform.",
        ));
    }
    if args.quiet {
        return entries.iter().try_for_each(|entry| out.line(&entry.name));
    }
    let mut table = Table::new([
        Column::new("NAME"),
        Column::new("TITLE").drop_priority(2),
        Column::new("PLATFORMS").drop_priority(1),
        Column::new("DESCRIPTION").flexible(),
    ]);
    for entry in &entries {
        table.row([
            entry.name.as_str().into(),
            entry.title.as_str().into(),
            platforms(&entry.images).into(),
            entry.description.as_str().into(),
        ]);
    }
    out.table(&table)
}

fn platforms(images: &BTreeMap<String, String>) -> String {
    // `amd64` is an alias of `x86_64`.
    let has_x86_64 = images.contains_key("x86_64");
    let shown = images.keys().filter(|name| !(has_x86_64 && *name == "amd64"));
    shown.map(String::as_str).collect::<Vec<_>>().join(" ")
}

fn find<'a>(entries: &'a [StoreEntry], name: &str) -> Result<&'a StoreEntry, Failure> {
    let is_match =
        |entry: &&StoreEntry| entry.name.eq_ignore_ascii_case(name) || entry.title.eq_ignore_ascii_case(name);
    entries.iter().find(is_match).ok_or_else(|| {
        let names: Vec<String> = entries.iter().map(|entry| entry.name.clone()).collect();
        Failure::not_found(match suggest::nearest(name, &names) {
            Some(near) => format!("Function {name} is not in the store. Did you mean {near}?"),
            None => format!(
                "Function {name} is not in the store. Run `bramble store list` to list all functions."
            ),
        })
    })
}

async fn inspect(args: InspectArgs, out: &Out) -> Result<(), Failure> {
    let entries = args.store.read().await?;
    let entry = find(&entries, &args.name)?;
    if args.json {
        let json = serde_json::to_vec(entry).map_err(|error| Failure::failed(error.to_string()))?;
        return out.json(&json);
    }
    let field = |label: &str, value: &str| {
        if value.is_empty() {
            return Ok(());
        }
        let label = out.paint(&format!("{label:<13}"), Tone::Bold);
        out.line(format!("{label} {}", table::plain(value)))
    };
    field("Name", &entry.name)?;
    field("Title", &entry.title)?;
    field("Description", &entry.description)?;
    for option in &entry.options {
        field("Option", &describe_option(option))?;
    }
    field("Author", &entry.author)?;
    field("Category", &entry.category)?;
    let images: BTreeSet<&String> = entry.images.values().collect();
    for image in images {
        let uses_image = |(_, its): &(&String, &String)| *its == image;
        let its: Vec<&str> = entry
            .images
            .iter()
            .filter(uses_image)
            .map(|(name, _)| name.as_str())
            .collect();
        field("Image", &format!("{image} ({})", its.join(", ")))?;
    }
    field("Command", &entry.fprocess)?;
    field("Memory", entry.memory.as_deref().unwrap_or_default())?;
    for (label, map) in [
        ("Environment", &entry.environment),
        ("Labels", &entry.labels),
        ("Annotations", &entry.annotations),
    ] {
        let pairs: Vec<String> = map.iter().map(|(key, value)| format!("{key}={value}")).collect();
        field(label, &pairs.join(" "))?;
    }
    field("Website", &entry.repo_url)?;
    if let Some(example) = example(entry) {
        out.line("")?;
        out.line(format!(
            "Try it:\n  bramble store deploy {} --wait\n  {example}",
            entry.name
        ))?;
    }
    Ok(())
}

/// Describes an option in one line, such as `?width=20..400  Line width (default: "80")`.
fn describe_option(option: &StoreOption) -> String {
    let values = match (option.min.zip(option.max), &option.example) {
        (Some((min, max)), _) => format!("{min}..{max}"),
        (None, Some(example)) => example.clone(),
        (None, None) => option.choices.join("|"),
    };
    let default = option
        .default
        .as_ref()
        .map(|value| format!(" (default: {value:?})"));
    format!(
        "?{}={values}  {}{}",
        option.name,
        option.label,
        default.unwrap_or_default()
    )
}

/// Returns the shell command that sends the entry's example request, if it has one.
fn example(entry: &StoreEntry) -> Option<String> {
    let text = |key: &str| {
        entry
            .example
            .get(key)
            .and_then(serde_json::Value::as_str)
            .unwrap_or_default()
    };
    let (method, path, query, body) = (text("method"), text("path"), text("query"), text("body"));
    if method.is_empty() {
        return None;
    }
    let mut line = format!("bramble invoke {}", entry.name);
    if method != "POST" {
        line += &format!(" -m {method}");
    }
    if !path.is_empty() || !query.is_empty() {
        let separator = if query.is_empty() { "" } else { "?" };
        line += &format!(" --path {}", quoted(&format!("{path}{separator}{query}")));
    }
    match (text("content_type"), body.is_empty()) {
        ("" | "text/plain", _) | (_, true) => {}
        (kind, false) => line += &format!(" --content-type {}", quoted(kind)),
    }
    if let Some(headers) = entry
        .example
        .get("headers")
        .and_then(serde_json::Value::as_object)
    {
        for (name, value) in headers {
            line += &format!(
                " -H {}",
                quoted(&format!("{name}: {}", value.as_str().unwrap_or_default()))
            );
        }
    }
    if !text("body_base64").is_empty() {
        line += " --file FILE";
    } else {
        line += &format!(" --body {}", quoted(body));
    }
    Some(line)
}

/// Quotes `text` as a single shell word.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

async fn deploy(args: DeployArgs, out: &Out) -> Result<(), Failure> {
    let entries = args.store.read().await?;
    let entry = find(&entries, &args.function)?;
    let api = args.store.target.connect(None).await?;
    let image = image(entry, args.store.platform.as_deref(), &api).await?;
    let to_texts = |map: &BTreeMap<String, String>| -> StringMap {
        map.iter()
            .map(|(key, value)| (key.clone(), Some(value.clone())))
            .collect()
    };
    let function = StackFunction {
        image: Some(image),
        fprocess: Some(entry.fprocess.clone()),
        environment: Some(to_texts(&entry.environment)),
        labels: Some(to_texts(&entry.labels)),
        annotations: Some(to_texts(&entry.annotations)),
        requests: Some(StackResources {
            memory: entry.memory.clone(),
            cpu: None,
        }),
        readonly_root_filesystem: Some(entry.read_only_root_filesystem),
        ..StackFunction::default()
    };
    let name = args.name.as_deref().unwrap_or(&entry.name);
    let deployment = deployment::build(name, function, StringMap::new(), &args.spec)?;
    deploy::send(&api, &deployment, &args.how, out).await
}

/// Selects the image for `platform`, or by default for the most common platform among the nodes.
async fn image(entry: &StoreEntry, platform: Option<&str>, api: &Api) -> Result<String, Failure> {
    let availability = || format!("{} is available for {}", entry.name, platforms(&entry.images));
    if let Some(platform) = platform {
        let image = entry.images.get(platform).cloned();
        return image.ok_or_else(|| Failure::not_found(format!("{}, not for {platform}.", availability())));
    }
    let images: BTreeSet<&String> = entry.images.values().collect();
    if let (Some(only), 1) = (images.first(), images.len()) {
        return Ok((*only).clone());
    }
    let nodes: Vec<v1::Node> = api.get("/api/v1/nodes").await?;
    let mut node_counts: BTreeMap<&str, usize> = BTreeMap::new();
    for node in &nodes {
        *node_counts.entry(store_platform(&node.platform)).or_default() += 1;
    }
    let most_common = node_counts
        .iter()
        .filter(|(platform, _)| entry.images.contains_key(**platform))
        .max_by_key(|(_, count)| **count);
    match most_common {
        Some((platform, _)) => Ok(entry.images[*platform].clone()),
        None => Err(Failure::failed(format!(
            "{}, but this bramble has no node with a matching platform.",
            availability()
        ))),
    }
}

/// Converts a node's platform, such as `linux/amd64`, to its name in function stores, such as `x86_64`.
fn store_platform(platform: &str) -> &str {
    match platform {
        "linux/amd64" => "x86_64",
        "linux/arm64" => "arm64",
        platform if platform.starts_with("linux/arm/") || platform == "linux/arm" => "armhf",
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORE: &str = r#"{"version":"0.2.1","functions":[
        {"title":"NodeInfo","name":"nodeinfo","images":{"arm64":"x/nodeinfo:latest","amd64":"y","x86_64":"y"},
         "example":{"method":"POST","path":"/a","query":"b=c d","body":"it's","content_type":"application/json","headers":{"X-A":"1"}}},
        {"title":"Figlet","name":"figlet","images":{"armhf":"z"},"example":{"method":"GET","body_base64":"AA=="}}]}"#;

    #[test]
    fn store_may_be_an_object_or_a_plain_list() {
        let entries = parse(STORE.as_bytes()).unwrap();
        assert_eq!(entries.len(), 2);
        assert_eq!(platforms(&entries[0].images), "arm64 x86_64");
        let list = serde_json::to_vec(&entries).unwrap();
        assert_eq!(parse(&list).unwrap(), entries);
        assert!(
            parse(b"<html>")
                .unwrap_err()
                .message
                .contains("not a valid function store")
        );
    }

    #[test]
    fn store_lookup_suggests_a_similar_name_for_a_typo() {
        let entries = parse(STORE.as_bytes()).unwrap();
        assert_eq!(find(&entries, "NodeInfo").unwrap().name, "nodeinfo");
        assert!(
            find(&entries, "figlte")
                .unwrap_err()
                .message
                .contains("Did you mean figlet?")
        );
    }

    #[test]
    fn example_is_rendered_as_a_quoted_shell_command() {
        let entries = parse(STORE.as_bytes()).unwrap();
        assert_eq!(
            example(&entries[0]).unwrap(),
            r#"bramble invoke nodeinfo --path '/a?b=c d' --content-type 'application/json' -H 'X-A: 1' --body 'it'\''s'"#
        );
        assert_eq!(
            example(&entries[1]).unwrap(),
            "bramble invoke figlet -m GET --file FILE"
        );
    }

    #[test]
    fn node_platforms_map_to_store_platforms() {
        let rows = [
            ("linux/arm64", "arm64"),
            ("linux/arm/v7", "armhf"),
            ("linux/amd64", "x86_64"),
        ];
        for (node, store) in rows {
            assert_eq!(store_platform(node), store);
        }
    }
}
