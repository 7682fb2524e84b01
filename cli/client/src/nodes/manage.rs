//! `bramble nodes rename`, `controller`, `cordon`, `uncordon` and `controllers`: settings of member nodes.
//!
//! Admission and removal are in [`crate::nodes`].

use api::v1::{Controllers, NewControllerPreference, NewName, Node};
use clap::{Args, ValueEnum};
use http::Method;

use crate::{connection::connect::Target, failure::Failure, output::out::Out};

/// Arguments of `nodes rename`.
#[derive(Args, Debug)]
#[command(after_help = "Example:
  bramble nodes rename pi-4b-7f2a window")]
pub(crate) struct RenameArgs {
    /// Name of the node
    node: String,

    /// New name: up to 63 lowercase letters, digits and hyphens
    name: String,

    #[command(flatten)]
    target: Target,
}

/// Arguments of `nodes controller`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble nodes controller pi-4b-7f2a always       for a node with a reliable card and power supply
  bramble nodes controller pi-zero-w-03c1 never    for a node that is often moved
  bramble nodes controller pi-4b-7f2a as-fits")]
pub(crate) struct ControllerArgs {
    /// Name of the node
    node: String,

    /// Whether the node should be a controller
    #[arg(value_name = "WHEN")]
    when: When,

    #[command(flatten)]
    target: Target,
}

/// When a node should be a controller.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum When {
    /// Prefer this node over others
    Always,
    /// Never make this node a controller
    Never,
    /// Let the bramble decide
    AsFits,
}

/// Arguments of `nodes cordon` and `nodes uncordon`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble nodes cordon pi-4b-7f2a      existing replicas keep running; no new ones are placed
  bramble nodes uncordon pi-4b-7f2a")]
pub(crate) struct CordonArgs {
    /// Name of the node
    node: String,

    #[command(flatten)]
    target: Target,
}

/// Arguments of `nodes controllers`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble nodes controllers            show the setting and the current controllers
  bramble nodes controllers 3          tolerate the loss of any one controller
  bramble nodes controllers auto       1 for up to two nodes, 3 for up to eight, otherwise 5")]
pub(crate) struct ControllersArgs {
    /// Number of controllers: 1, 3, 5, or `auto` to choose by the number of nodes
    #[arg(value_name = "COUNT", value_parser = parse_count)]
    count: Option<Count>,

    #[command(flatten)]
    target: Target,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Count(Option<u8>);

fn parse_count(text: &str) -> Result<Count, String> {
    match text {
        "auto" => Ok(Count(None)),
        "1" => Ok(Count(Some(1))),
        "3" => Ok(Count(Some(3))),
        "5" => Ok(Count(Some(5))),
        _ => Err(
            "use 1, 3, 5 or auto: an even number tolerates no more failures than the odd number below it"
                .to_owned(),
        ),
    }
}

/// Renames a node.
pub(crate) async fn rename(args: RenameArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let path = format!("/api/v1/nodes/{}/name", args.node);
    let body = NewName {
        name: args.name.clone(),
    };
    api.send_json(Method::PUT, &path, &body).await?;
    out.line(format!("{} is now called {}.", args.node, args.name))
}

/// Sets a node's controller preference.
pub(crate) async fn controller(args: ControllerArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let path = format!("/api/v1/nodes/{}/controller", args.node);
    let node = &args.node;
    let (preference, message) = match args.when {
        When::Always => (
            "pinned",
            format!("{node} will become a controller as soon as possible."),
        ),
        When::Never => (
            "excluded",
            format!("{node} will not be a controller. If it is one now, another node will take over."),
        ),
        When::AsFits => (
            "none",
            format!("The bramble will decide whether {node} is a controller."),
        ),
    };
    let preference = preference.to_owned();
    api.send_json(Method::PUT, &path, &NewControllerPreference { preference })
        .await?;
    out.line(message)
}

/// Cordons or uncordons a node.
pub(crate) async fn cordon(args: CordonArgs, cordoned: bool, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let action = if cordoned { "cordon" } else { "uncordon" };
    let path = format!("/api/v1/nodes/{}/{action}", args.node);
    api.send_json(Method::POST, &path, &serde_json::json!({})).await?;
    out.line(if cordoned {
        format!(
            "{} is cordoned and accepts no new replicas. Existing replicas keep running.",
            args.node
        )
    } else {
        format!("{} accepts new replicas again.", args.node)
    })
}

/// Shows or sets the number of controllers.
pub(crate) async fn controllers(args: ControllersArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    if let Some(Count(count)) = args.count {
        api.send_json(Method::PUT, "/api/v1/controllers", &Controllers { count })
            .await?;
        return out.line(describe_count(count));
    }
    let Controllers { count } = api.get("/api/v1/controllers").await?;
    let nodes: Vec<Node> = api.get("/api/v1/nodes").await?;
    let names: Vec<_> = nodes
        .into_iter()
        .filter(|node| node.controller && node.votes != Some(false))
        .map(|node| node.name)
        .collect();
    out.line(describe_count(count))?;
    out.line(format!("Current controllers: {}.", names.join(", ")))
}

fn describe_count(count: Option<u8>) -> String {
    match count {
        Some(1) => "The bramble is set to use 1 controller.".to_owned(),
        Some(count) => format!("The bramble is set to use {count} controllers."),
        None => "The number of controllers depends on the number of nodes.".to_owned(),
    }
}
