//! `bramble describe` and `bramble why`: a function's details, and an explanation of its state.

use std::collections::BTreeMap;

use api::{functions::openfaas::FunctionResources, leader::sync::Phase, v1};
use clap::Args;

use super::scheduled;
use crate::{
    connection::connect::{self, Api, Named},
    failure::Failure,
    output::{
        human,
        out::Out,
        table::{self, Cell, Column, Table, Tone},
    },
};

/// Number of events to show.
const MAX_EVENTS: usize = 8;

/// Width of the field labels.
const LABEL_WIDTH: usize = 13;

/// Arguments of `describe`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble describe figlet
  bramble describe figlet.lab
  bramble describe figlet --json | jq .placements")]
pub(crate) struct DescribeArgs {
    #[command(flatten)]
    function: Named,

    /// Print the API response as JSON
    #[arg(long)]
    json: bool,
}

/// Arguments of `why`.
#[derive(Args, Debug)]
#[command(after_help = "Example:
  bramble why figlet")]
pub(crate) struct WhyArgs {
    #[command(flatten)]
    function: Named,

    /// Print the explanation as a JSON list of sentences
    #[arg(long)]
    json: bool,
}

/// Fetches a function, and suggests a similar name if it does not exist.
pub(crate) async fn read(api: &Api, name: &api::FunctionName) -> Result<v1::Function, Failure> {
    match api.get(&path(name)).await {
        Ok(function) => Ok(function),
        Err(failure) => Err(api.with_suggestion(failure, name).await),
    }
}

/// Returns a function's API path.
pub(crate) fn path(name: &api::FunctionName) -> String {
    format!("/api/v1/functions/{}/{}", name.namespace(), name.name())
}

/// Prints the explanation of a function's state.
pub(crate) async fn why(args: WhyArgs, out: &Out) -> Result<(), Failure> {
    let name = args.function.parse()?;
    let api = args.function.target.connect(None).await?;
    let function = read(&api, &name).await?;
    if args.json {
        return out.line(serde_json::json!(function.why).to_string());
    }
    sentences(&function)
        .iter()
        .try_for_each(|sentence| out.line(table::plain(sentence)))
}

/// Returns the explanation of a function's state.
pub(crate) fn sentences(function: &v1::Function) -> &[api::Message] {
    if function.why.is_empty() {
        &function.sentences
    } else {
        &function.why
    }
}

/// Prints all details of a function.
pub(crate) async fn describe(args: DescribeArgs, out: &Out) -> Result<(), Failure> {
    let name = args.function.parse()?;
    let api = args.function.target.connect(None).await?;
    if args.json {
        return match api.get_response(&path(&name)).await {
            Ok(response) => out.json(&response.body),
            Err(failure) => Err(api.with_suggestion(failure, &name).await),
        };
    }
    let function = read(&api, &name).await?;
    let url = format!("{}/function/{}", api.base(), connect::display_name(&name));
    let mut runs: Vec<v1::ScheduledRun> = Vec::new();
    if function.trigger.is_some() {
        // A leader of the previous release keeps no history.
        runs = api.get(&scheduled::path(&name)).await.unwrap_or_default();
    }
    print(
        &function,
        runs.iter().find(|run| run.result != v1::ScheduledResult::Skipped),
        &url,
        out,
    )
}

fn print(
    function: &v1::Function,
    last_run: Option<&v1::ScheduledRun>,
    url: &str,
    out: &Out,
) -> Result<(), Failure> {
    let now = human::now();
    let status = &function.status;
    let field = |label: &str, value: &str| {
        if value.is_empty() {
            return Ok(());
        }
        let label = format!("{label:<LABEL_WIDTH$}");
        out.line(format!(
            "{} {}",
            out.paint(&label, Tone::Bold),
            table::plain(value)
        ))
    };
    field("Name", &connect::format_name(&status.name, &status.namespace))?;
    for (i, sentence) in sentences(function).iter().enumerate() {
        field(if i == 0 { "Status" } else { "" }, sentence)?;
    }
    // The status of a failing function already includes the error.
    let error = function.error.as_deref().filter(|_| !function.failing);
    field("Last error", error.unwrap_or_default())?;
    field("Response", function.error_response.as_deref().unwrap_or_default())?;
    field("URL", url)?;
    field("Image", &status.image)?;
    field("Command", status.env_process.as_deref().unwrap_or_default())?;
    field(
        "Replicas",
        &format!("{} ready, {} desired", status.available_replicas, status.replicas),
    )?;
    field(
        "Invocations",
        &invocations(status.invocation_count, &function.invocations_by_code),
    )?;
    if let Some(usage) = &status.usage {
        #[expect(
            clippy::cast_possible_truncation,
            reason = "the API sends a whole number of bytes as a float"
        )]
        let memory = human::bytes(usage.total_memory_bytes as u64);
        field(
            "Usage",
            &format!("{:.0} millicores of CPU, {memory} of memory", usage.cpu),
        )?;
    }
    if let Some(trigger) = &function.trigger {
        let last = trigger
            .last
            .as_ref()
            .map(|last| format!(", last {}", human::ago(last, now)));
        let next = trigger.next.as_ref().map(|next| format!(", next at {next}"));
        let remarks = [&trigger.problem, &trigger.notice];
        let remarks = remarks.map(|remark| remark.as_ref().map(|remark| format!("; {remark}")));
        let rest: String = [last, next].into_iter().chain(remarks).flatten().collect();
        field("Triggered by", &format!("{}{rest}", trigger.by))?;
        if let Some(run) = last_run {
            let (summary, name) = (
                scheduled::summary(run),
                connect::format_name(&status.name, &status.namespace),
            );
            field("Last run", &format!("{summary} (see `bramble runs {name}`)"))?;
        }
        if let Some(dropped) = &trigger.dropped {
            let (count, last) = (dropped.count, human::ago(&dropped.last, now));
            field(
                "Dropped runs",
                &format!("{count}, last {last}: {}", dropped.reason),
            )?;
        }
    }
    field("Deployed", &human::ago(&status.created_at, now))?;
    field("Limits", &amounts(status.limits.as_ref()))?;
    field("Requests", &amounts(status.requests.as_ref()))?;
    field(
        "File system",
        if status.read_only_root_filesystem {
            "read-only except for /tmp"
        } else {
            ""
        },
    )?;
    field("Constraints", &status.constraints.join(", "))?;
    for (label, map) in [
        ("Environment", &status.env_vars),
        ("Labels", &status.labels),
        ("Annotations", &status.annotations),
    ] {
        for (i, (key, value)) in map.iter().enumerate() {
            field(if i == 0 { label } else { "" }, &format!("{key}={value}"))?;
        }
    }
    if !function.placements.is_empty() {
        out.line("")?;
        out.table(&placements(&function.placements))?;
    }
    if !function.refusals.is_empty() {
        let mut table = Table::new([Column::new("NODE"), Column::new("PLACEMENT PROBLEM").flexible()]);
        for refusal in &function.refusals {
            table.row([refusal.node.as_str().into(), refusal.reason.as_str().into()]);
        }
        out.line("")?;
        out.table(&table)?;
    }
    if !function.events.is_empty() {
        let mut table = Table::new([
            Column::new("TIME"),
            Column::new("ACTOR"),
            Column::new("EVENT").flexible(),
        ]);
        for event in function.events.iter().take(MAX_EVENTS) {
            table.row([
                human::ago(&event.time, now).into(),
                event.actor.as_str().into(),
                event.text.as_str().into(),
            ]);
        }
        out.line("")?;
        out.table(&table)?;
    }
    Ok(())
}

fn placements(placements: &[v1::Placement]) -> Table {
    let mut table = Table::new([
        Column::new("REPLICA"),
        Column::new("NODE"),
        Column::new("PHASE"),
        Column::new("RESTARTS").right().drop_priority(1),
        Column::new("REASON").flexible(),
    ]);
    for placement in placements {
        let tone = match placement.phase {
            Phase::Ready => Tone::Good,
            Phase::Failing => Tone::Bad,
            Phase::Starting => Tone::Fair,
            Phase::Frozen | Phase::Stopped | Phase::Draining => Tone::Dim,
        };
        table.row([
            placement.replica.to_string().into(),
            placement.node.as_str().into(),
            Cell::toned(placement.phase.to_string(), tone),
            placement.restarts.to_string().into(),
            placement.reason.as_str().into(),
        ]);
    }
    table
}

fn invocations(count: f64, by_code: &BTreeMap<u16, u64>) -> String {
    let codes: Vec<String> = by_code
        .iter()
        .map(|(code, count)| format!("{count} with status {code}"))
        .collect();
    if codes.is_empty() {
        human::count(count)
    } else {
        format!("{} (recent: {})", human::count(count), codes.join(", "))
    }
}

fn amounts(resources: Option<&FunctionResources>) -> String {
    let Some(resources) = resources else {
        return String::new();
    };
    let amount = |label: &str, text: &str| (!text.is_empty()).then(|| format!("{label} {text}"));
    let amounts = [amount("memory", &resources.memory), amount("CPU", &resources.cpu)];
    amounts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}
