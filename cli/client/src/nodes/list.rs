//! `bramble nodes`: the table of nodes.

use std::collections::BTreeMap;

use api::{
    nodes::{power::PowerAction, sensors::Sensors},
    v1::{Node, NodePhase},
};
use clap::Args;

use crate::{
    connection::connect::Target,
    failure::Failure,
    output::{
        human,
        out::Out,
        table::{Cell, Column, Table, Tone, plain},
    },
};

/// Arguments of `nodes`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble nodes
  bramble nodes --json | jq -r '.[] | select(.phase == \"down\").name'
  bramble nodes -q
  bramble nodes show pi-4b-7f2a                 show one node in detail
  bramble nodes waiting                         list nodes waiting for admission
  bramble nodes admit pi-4b-7f2a
  bramble nodes rename pi-4b-7f2a window
  bramble nodes cordon window                   place no new replicas on this node")]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct NodesArgs {
    #[command(subcommand)]
    command: Option<super::NodesCommand>,

    #[command(flatten)]
    target: Target,

    /// Print the API response as JSON
    #[arg(long)]
    json: bool,

    /// Print names only
    #[arg(short, long, conflicts_with = "json")]
    quiet: bool,
}

/// Lists the nodes and their state.
pub(crate) async fn nodes(args: NodesArgs, out: &Out) -> Result<(), Failure> {
    if let Some(command) = args.command {
        return super::run(command, out).await;
    }
    let api = args.target.connect(None).await?;
    if args.json {
        return out.json(&api.get_response("/api/v1/nodes").await?.body);
    }
    let nodes: Vec<Node> = api.get("/api/v1/nodes").await?;
    if args.quiet {
        return nodes.iter().try_for_each(|node| out.line(&node.name));
    }
    out.table(&node_table(&nodes))?;
    for line in warnings(&nodes) {
        out.line(out.paint(&plain(&line), Tone::Fair))?;
    }
    if let Some(line) = quorum_note(&nodes) {
        out.line(plain(&line))?;
    }
    if let Some(line) = unmeasured_power_note(&nodes) {
        out.line(out.paint(&plain(&line), Tone::Dim))?;
    }
    for (node, old) in nodes
        .iter()
        .filter_map(|node| Some((&node.name, node.replaces.as_ref()?)))
    {
        out.line(format!(
            "{node} appears to be {old} with a new card. Run `bramble nodes replace {node}` to make it take \
             over as {old}."
        ))?;
    }
    Ok(())
}

/// Returns one line per distinct warning, with the nodes that it affects.
fn warnings(nodes: &[Node]) -> Vec<String> {
    let mut nodes_by_warning: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for node in nodes {
        for warning in &node.warnings {
            nodes_by_warning.entry(warning).or_default().push(&node.name);
        }
    }
    let line = |(warning, names): (&str, Vec<&str>)| {
        if names.len() == nodes.len() && names.len() > 1 {
            format!("Every node: {warning}")
        } else {
            format!("{}: {warning}", names.join(", "))
        }
    };
    nodes_by_warning.into_iter().map(line).collect()
}

/// Returns a note that lists the nodes that must stay on to keep the quorum.
fn quorum_note(nodes: &[Node]) -> Option<String> {
    let needed = nodes.iter().filter(|node| node.keep_on);
    let names: Vec<&str> = needed.map(|node| node.name.as_str()).collect();
    let pronoun = if names.len() > 1 { "any of them" } else { "it" };
    (!names.is_empty()).then(|| {
        format!(
            "Keep {} switched on. Without {pronoun}, functions keep running, but no changes can be made.",
            names.join(", ")
        )
    })
}

/// Returns a note that lists the nodes without a voltage sensor.
fn unmeasured_power_note(nodes: &[Node]) -> Option<String> {
    let is_unmeasured = |node: &&Node| node.sensors.as_ref().is_some_and(Sensors::lacks_voltage_sensor);
    let names: Vec<&str> = nodes
        .iter()
        .filter(is_unmeasured)
        .map(|node| node.name.as_str())
        .collect();
    (!names.is_empty()).then(|| format!("Power supply not measured: {}.", names.join(", ")))
}

/// Returns a node's role, and whether it is pinned or excluded as a controller. A non-voting controller is not shown as
/// a controller.
fn role(node: &Node) -> String {
    let current = match (node.leader, node.controller && node.votes != Some(false)) {
        (true, _) => "leader",
        (false, true) => "controller",
        (false, false) => "",
    };
    let preference = match node.controller_preference.as_str() {
        "pinned" => "always",
        "excluded" => "never",
        _ => "",
    };
    let words: Vec<_> = [current, preference]
        .into_iter()
        .filter(|word| !word.is_empty())
        .collect();
    words.join(", ")
}

fn node_table(nodes: &[Node]) -> Table {
    let mut table = Table::new([
        Column::new("NAME"),
        Column::new("STATE"),
        Column::new("ROLE").drop_priority(2),
        Column::new("REPLICAS").right(),
        Column::new("MEMORY RESERVED").right(),
        Column::new("FREE").right().drop_priority(3),
        Column::new("LOAD").right().drop_priority(4),
        Column::new("TEMP").right().drop_priority(5),
        Column::new("UPTIME").right().drop_priority(6),
        Column::new("PLATFORM").drop_priority(7),
        Column::new("BOARD").flexible().drop_priority(1),
    ]);
    for node in nodes {
        let state = match (node.power, node.phase) {
            (Some(PowerAction::Reboot), _) => Cell::toned("rebooting", Tone::Fair),
            (Some(PowerAction::Shutdown), NodePhase::Down) => Cell::toned("off", Tone::Dim),
            (Some(PowerAction::Shutdown), _) => Cell::toned("shutting down", Tone::Fair),
            (None, NodePhase::Up) => Cell::toned("up", Tone::Good),
            (None, NodePhase::Down) => Cell::toned("down", Tone::Bad),
            (None, NodePhase::Joining) => Cell::toned("joining", Tone::Fair),
            (None, NodePhase::Cordoned) => Cell::toned("cordoned", Tone::Fair),
        };
        let unknown = || "-".to_owned();
        let reserved = format!(
            "{} of {}",
            human::bytes(node.memory_requested_bytes),
            human::bytes(node.memory_for_replicas_bytes)
        );
        table.row([
            node.name.as_str().into(),
            state,
            role(node).into(),
            node.replicas.to_string().into(),
            reserved.into(),
            node.memory_available_bytes
                .map_or_else(unknown, human::bytes)
                .into(),
            node.load.map_or_else(unknown, |load| format!("{load:.1}")).into(),
            node.temperature_c
                .map_or_else(unknown, |c| format!("{c:.0} °C"))
                .into(),
            node.uptime_seconds
                .map_or_else(unknown, |s| human::duration(std::time::Duration::from_secs(s)))
                .into(),
            node.platform.as_str().into(),
            node.board.as_str().into(),
        ]);
    }
    table
}
