//! `bramble functions`: the table of functions.

use api::v1::{FunctionPhase, FunctionSummary};
use clap::Args;

use crate::{
    connection::connect::{Target, format_name},
    failure::Failure,
    output::{
        human,
        out::Out,
        table::{Cell, Column, Table, Tone, plain},
    },
};

/// Arguments of `functions`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble functions
  bramble functions -n lab
  bramble remove $(bramble functions -q)")]
pub(crate) struct FunctionsArgs {
    #[command(flatten)]
    target: Target,

    /// Show only functions in this namespace
    #[arg(short, long)]
    namespace: Option<String>,

    /// Print the API response as JSON
    #[arg(long, conflicts_with = "namespace")]
    json: bool,

    /// Print names only
    #[arg(short, long, conflicts_with = "json")]
    quiet: bool,
}

/// Lists the functions and their status.
pub(crate) async fn functions(args: FunctionsArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    if args.json {
        return out.json(&api.get_response("/api/v1/functions").await?.body);
    }
    let mut functions: Vec<FunctionSummary> = api.get("/api/v1/functions").await?;
    if let Some(namespace) = &args.namespace {
        functions.retain(|function| function.function.namespace == *namespace);
    }
    if args.quiet {
        let name = |f: &FunctionSummary| format_name(&f.function.name, &f.function.namespace);
        return functions.iter().try_for_each(|function| out.line(name(function)));
    }
    if functions.is_empty() {
        out.note("There are no functions yet. Run `bramble store list` to find one to deploy.");
        return Ok(());
    }
    out.table(&function_table(&functions))?;
    for summary in functions
        .iter()
        .filter(|summary| summary.status == FunctionPhase::Failing)
    {
        let name = format_name(&summary.function.name, &summary.function.namespace);
        out.note(plain(&format!("{name}: {}", summary.sentence)));
    }
    Ok(())
}

fn function_table(functions: &[FunctionSummary]) -> Table {
    let mut table = Table::new([
        Column::new("NAME"),
        Column::new("STATUS"),
        Column::new("READY").right(),
        Column::new("INVOCATIONS").right(),
        Column::new("CALLS/S").right().drop_priority(2),
        Column::new("IMAGE").flexible().drop_priority(1),
        Column::new("NODES").flexible().drop_priority(3),
    ]);
    for summary in functions {
        let function = &summary.function;
        if summary.private {
            let name = format_name(&function.name, &function.namespace);
            let none = || Cell::from("");
            table.row([
                name.into(),
                Cell::toned("private", Tone::Dim),
                none(),
                none(),
                none(),
                none(),
                none(),
            ]);
            continue;
        }
        let mut nodes = summary.nodes.clone();
        nodes.dedup();
        let (status, tone) = status(summary.status, summary.falls_back);
        table.row([
            format_name(&function.name, &function.namespace).into(),
            Cell::toned(status, tone),
            format!("{}/{}", summary.ready, function.replicas).into(),
            human::count(function.invocation_count).into(),
            human::rate(summary.rate).into(),
            function.image.as_str().into(),
            nodes.join(" ").into(),
        ]);
    }
    table
}

/// Returns the label and colour for a function's status.
fn status(status: FunctionPhase, falls_back: bool) -> (&'static str, Tone) {
    match status {
        FunctionPhase::Waiting => ("waiting", Tone::Fair),
        FunctionPhase::Failing => ("failing", Tone::Bad),
        _ if falls_back => ("previous version", Tone::Fair),
        FunctionPhase::Ready => ("ready", Tone::Good),
        FunctionPhase::PartlyReady => ("partly ready", Tone::Fair),
        FunctionPhase::Starting => ("starting", Tone::Fair),
        FunctionPhase::ScaledToZero => ("scaled to zero", Tone::Dim),
    }
}
