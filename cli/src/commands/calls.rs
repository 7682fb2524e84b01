//! `bramble calls`: queued calls and dead letters.

use api::v1::{CallState, DeletedCalls, QueuedCall, QueuedRequest};
use clap::{ArgGroup, Args, Subcommand};
use http::Method;

use super::{
    connect::{Listing, Target},
    failure::Failure,
    human,
    out::Out,
    table::{Cell, Column, Table, Tone},
};

/// Subcommands of `calls`.
#[derive(Debug, Subcommand)]
pub(crate) enum CallsCommand {
    /// List queued calls
    #[command(
        alias = "ls",
        after_help = "Examples:\n  bramble calls list\n  bramble calls list figlet --failed"
    )]
    List(ListArgs),
    /// Show the request of a queued call
    #[command(after_help = "Example:\n  bramble calls show 12")]
    Show(CallArgs),
    /// Retry a dead letter (a queued call that failed permanently)
    #[command(after_help = "Example:\n  bramble calls retry 12")]
    Retry(CallArgs),
    /// Delete queued calls
    #[command(aliases = ["rm", "remove"], after_help = "Examples:
  bramble calls delete 12 13
  bramble calls delete --function figlet
  bramble calls delete --namespace lab --failed
  bramble calls delete --all")]
    Delete(DeleteArgs),
}

/// Arguments of `calls list`.
#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    /// Show only calls to this function
    function: Option<String>,

    #[command(flatten)]
    listing: Listing,

    /// Show only dead letters (calls that failed permanently)
    #[arg(long)]
    failed: bool,
}

/// Arguments of `calls delete`.
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("calls").required(true).multiple(true)))]
pub(crate) struct DeleteArgs {
    /// Numbers of the calls to delete
    #[arg(group = "calls", conflicts_with_all = ["function", "namespace", "failed", "all"])]
    numbers: Vec<u64>,

    /// Delete all calls to this function
    #[arg(long, group = "calls")]
    function: Option<String>,

    /// Delete all calls in this namespace
    #[arg(short, long, group = "calls")]
    namespace: Option<String>,

    /// Delete only dead letters (calls that failed permanently)
    #[arg(long, group = "calls")]
    failed: bool,

    /// Delete all calls to functions that you are allowed to change
    #[arg(long, group = "calls")]
    all: bool,

    #[command(flatten)]
    target: Target,
}

/// Selects a call.
#[derive(Args, Debug)]
pub(crate) struct CallArgs {
    /// Number of the call
    number: u64,

    #[command(flatten)]
    target: Target,
}

const PATH: &str = "/api/v1/calls";

/// Runs the subcommand.
pub(crate) async fn run(command: CallsCommand, out: &Out) -> Result<(), Failure> {
    match command {
        CallsCommand::List(args) => list(args, out).await,
        CallsCommand::Show(args) => show(args, out).await,
        CallsCommand::Retry(args) => {
            let api = args.target.connect(None).await?;
            let path = format!("{PATH}/{}/retry", args.number);
            api.send_json(Method::POST, &path, &()).await?;
            out.line(format!("Call {} will be retried.", args.number))
        }
        CallsCommand::Delete(args) => delete(args, out).await,
    }
}

/// Returns the path of the calls that match these filters.
fn filtered(function: Option<&str>, namespace: Option<&str>, failed: bool, all: bool) -> String {
    let filters = [
        ("function", function),
        ("namespace", namespace),
        ("state", failed.then_some("failed")),
        ("all", all.then_some("true")),
    ];
    let set = filters
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)));
    format!(
        "{PATH}?{}",
        form_urlencoded::Serializer::new(String::new())
            .extend_pairs(set)
            .finish()
    )
}

async fn delete(args: DeleteArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    for number in &args.numbers {
        api.send_json(Method::DELETE, &format!("{PATH}/{number}"), &())
            .await?;
        out.line(format!("Deleted: call {number}."))?;
    }
    if !args.numbers.is_empty() {
        return Ok(());
    }
    let path = filtered(
        args.function.as_deref(),
        args.namespace.as_deref(),
        args.failed,
        args.all,
    );
    let answer = api.send_json(Method::DELETE, &path, &()).await?;
    let DeletedCalls { deleted } = answer.json(&path).map_err(|error| api.failure(error))?;
    out.line(format!(
        "Deleted: {deleted} {}.",
        if deleted == 1 { "call" } else { "calls" }
    ))
}

async fn list(args: ListArgs, out: &Out) -> Result<(), Failure> {
    let path = filtered(args.function.as_deref(), None, args.failed, false);
    let Some(calls) = args.listing.get::<Vec<QueuedCall>>(&path, out).await? else {
        return Ok(());
    };
    if calls.is_empty() {
        out.note("There are no queued calls. Use `bramble invoke --async` to queue one.");
        return Ok(());
    }
    let mut table = Table::new([
        Column::new("CALL").right(),
        Column::new("FUNCTION"),
        Column::new("STATE"),
        Column::new("QUEUED"),
        Column::new("REASON").flexible(),
    ]);
    for call in &calls {
        let (state, tone) = match call.state {
            CallState::Waiting => ("waiting", Tone::Plain),
            CallState::Running => ("running", Tone::Good),
            CallState::Failed => ("dead letter", Tone::Bad),
        };
        table.row([
            call.number.to_string().into(),
            call.function.as_str().into(),
            Cell::toned(state, tone),
            human::ago(&call.queued_at, human::now()).into(),
            call.reason.as_str().into(),
        ]);
    }
    out.table(&table)
}

async fn show(args: CallArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let request: QueuedRequest = api.get(&format!("{PATH}/{}", args.number)).await?;
    out.line(format!("POST {}", request.path))?;
    for (name, value) in &request.headers {
        out.line(format!("{name}: {value}"))?;
    }
    if request.redacted {
        out.note("Only users who can change the function can see the rest of the request.");
    }
    match (&request.body, &request.body_base64) {
        (Some(text), _) if text.is_empty() => Ok(()),
        (Some(text), _) => out.line(format!("\n{text}")),
        (None, Some(base64)) => out.line(format!("\n(base64) {base64}")),
        (None, None) => Ok(()),
    }
}
