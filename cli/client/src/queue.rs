//! `bramble calls`: queued calls and dead letters.

use std::time::Duration;

use api::v1::{CallOrigin, CallSelection, CallState, DeletedCalls, QueuedCall, QueuedRequest, RetriedCalls};
use clap::{ArgGroup, Args, Subcommand};
use http::Method;

use super::{
    connection::connect::{Listing, Target},
    failure::Failure,
    output::{
        human,
        out::Out,
        table::{Cell, Column, Table, Tone},
    },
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
    /// Retry dead letters (queued calls that failed permanently), and run waiting calls now
    #[command(after_help = "Examples:
  bramble calls retry 12 13
  bramble calls retry --function figlet --failed
  bramble calls retry --all")]
    Retry(SelectArgs),
    /// Delete queued calls
    #[command(aliases = ["rm", "remove"], after_help = "Examples:
  bramble calls delete 12 13
  bramble calls delete --function figlet
  bramble calls delete --namespace lab --failed
  bramble calls delete --all")]
    Delete(SelectArgs),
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

/// Arguments of `calls retry` and `calls delete`.
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("calls").required(true).multiple(true)))]
pub(crate) struct SelectArgs {
    /// Numbers of the calls
    #[arg(group = "calls", conflicts_with_all = ["function", "namespace", "failed", "all"])]
    numbers: Vec<u64>,

    /// Select all calls to this function
    #[arg(long, group = "calls")]
    function: Option<String>,

    /// Select all calls in this namespace
    #[arg(short, long, group = "calls")]
    namespace: Option<String>,

    /// Select only dead letters (calls that failed permanently)
    #[arg(long, group = "calls")]
    failed: bool,

    /// Select all calls to functions that you are allowed to change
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
        CallsCommand::Retry(args) => retry(args, out).await,
        CallsCommand::Delete(args) => delete(args, out).await,
    }
}

impl SelectArgs {
    fn selection(&self) -> CallSelection {
        CallSelection {
            numbers: (!self.numbers.is_empty()).then(|| self.numbers.iter().copied().collect()),
            function: self.function.clone(),
            namespace: self.namespace.clone(),
            state: self.failed.then_some(CallState::Failed),
            all: self.all,
        }
    }
}

/// Returns the API path that selects the queued calls matching these filters.
fn filtered_path(function: Option<&str>, failed: bool) -> String {
    let filters = [("function", function), ("state", failed.then_some("failed"))];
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

fn calls(count: usize) -> String {
    format!("{count} {}", if count == 1 { "call" } else { "calls" })
}

/// Fails if the user gave call numbers and some of those calls were not changed.
fn check_all_found(selection: &CallSelection, changed: usize, cause: &str) -> Result<(), Failure> {
    match selection
        .numbers
        .as_ref()
        .map(|numbers| numbers.len().saturating_sub(changed))
    {
        None | Some(0) => Ok(()),
        Some(skipped) => Err(Failure::failed(format!(
            "skipped {} that had already {cause}; run `bramble calls list` to see the queue",
            calls(skipped)
        ))),
    }
}

async fn retry(args: SelectArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let selection = args.selection();
    let path = format!("{PATH}/retry");
    let response = api.send_json(Method::POST, &path, &selection).await?;
    let RetriedCalls { retried } = response.json(&path).map_err(|error| api.failure(error))?;
    match args.numbers[..] {
        [number] if retried == 1 => out.line(format!("Call {number} will be retried."))?,
        _ => out.line(format!("{} will be retried.", calls(retried)))?,
    }
    check_all_found(&selection, retried, "started or left the queue")
}

async fn delete(args: SelectArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    if let [number] = args.numbers[..] {
        api.send_json(Method::DELETE, &format!("{PATH}/{number}"), &())
            .await?;
        return out.line(format!("Deleted: call {number}."));
    }
    let selection = args.selection();
    let path = format!("{PATH}/delete");
    let response = api.send_json(Method::POST, &path, &selection).await?;
    let DeletedCalls { deleted } = response.json(&path).map_err(|error| api.failure(error))?;
    out.line(format!("Deleted: {}.", calls(deleted)))?;
    check_all_found(&selection, deleted, "left the queue")
}

async fn list(args: ListArgs, out: &Out) -> Result<(), Failure> {
    let path = filtered_path(args.function.as_deref(), args.failed);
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
        Column::new("QUEUED").drop_priority(1),
        Column::new("ORIGIN").drop_priority(2),
        Column::new("ATTEMPTS").right().drop_priority(3),
        Column::new("NEXT").drop_priority(2),
        Column::new("REASON").flexible(),
    ]);
    for call in &calls {
        let (state, tone) = match call.state {
            CallState::Waiting => ("waiting", Tone::Plain),
            CallState::Running => ("running", Tone::Good),
            CallState::Failed => ("dead letter", Tone::Bad),
        };
        let origin = match call.origin {
            Some(CallOrigin::Request) => "request",
            Some(CallOrigin::Callback) => "callback",
            Some(CallOrigin::Mqtt) => "MQTT",
            Some(CallOrigin::Event) => "event",
            None => "-",
        };
        let next = call.next_attempt_seconds.map(Duration::from_secs);
        let next = next.map(|delay| format!("in {}", human::duration(delay)));
        let reason = Some(call.reason.as_str()).filter(|reason| !reason.is_empty());
        let (error, response) = (call.error.as_deref(), call.error_response.as_deref());
        // If the function responded, `error` holds only the response status. A dead letter's `reason` already includes
        // that status, so show only one of the two.
        let reasons = match response {
            Some(_) => [reason.or(error), response],
            None => [reason, error],
        };
        let reasons: Vec<&str> = reasons.into_iter().flatten().collect();
        table.row([
            call.number.to_string().into(),
            call.function.as_str().into(),
            Cell::toned(state, tone),
            human::ago(&call.queued_at, human::now()).into(),
            origin.into(),
            call.attempts.to_string().into(),
            next.unwrap_or_default().into(),
            reasons.join(": ").into(),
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
