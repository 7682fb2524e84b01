//! `bramble map`: starts a job, and prints its results while the items are still being sent.

use std::{
    io::IsTerminal,
    path::PathBuf,
    time::{Duration, Instant},
};

use api::jobs::JSON_LINES;
use clap::Args;
use futures_util::StreamExt;
use http::{HeaderMap, HeaderValue, Method, Response, header};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use serde::Deserialize;
use tokio::time::timeout;

use super::{
    input::{self, Format, InputResult},
    progress::Progress,
};
use crate::{
    connection::connect::{self, Named},
    failure::{Exit, Failure},
    os::END_OF_INPUT,
    output::out::Out,
};

/// The longest time between two updates of the progress bar.
const REDRAW_INTERVAL: Duration = Duration::from_millis(250);

/// Arguments of `map`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble map square --file numbers.json
  echo '[\"one\", \"two\"]' | bramble map figlet --nodes 2
  bramble map shasum --input text --unordered --file words.txt >results.jsonl

Each result is printed as a line of JSON. The exit code is 1 if an item fails or the job ends early,
and 3 if the connection breaks. Ctrl-C cancels the job.")]
pub(crate) struct MapArgs {
    #[command(flatten)]
    function: Named,

    /// Read the items from this file [default: standard input]
    #[arg(long)]
    file: Option<PathBuf>,

    /// Format of the input
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t = Format::Json)]
    input: Format,

    /// Use at most this many nodes [default: all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    nodes: Option<u16>,

    /// Print each result as soon as it is ready, instead of in input order
    #[arg(long)]
    unordered: bool,
}

/// One line of a job's response: an item's result, or the error that ends the job.
#[derive(Deserialize)]
struct Line {
    status: u16,
    error: Option<String>,
}

/// Runs a job.
pub(crate) async fn map(args: MapArgs, out: &Out) -> Result<(), Failure> {
    let end = InputResult::default();
    let is_interactive = args.file.is_none() && std::io::stdin().is_terminal();
    if is_interactive {
        out.note(format!(
            "Reading items from standard input, one per line. Press {END_OF_INPUT} to finish, or use --file."
        ));
    }
    let started = Instant::now();
    let mut body = start(&args, end.clone()).await?.into_body();
    let mut progress = Progress::default();
    let mut pending = Vec::new();
    let is_complete = loop {
        // Hide the progress bar during interactive input, because it would overwrite what the user is typing.
        let shows_bar = !is_interactive || end.get().is_some();
        if shows_bar {
            let total = end.get().and_then(|end| end.as_ref().ok().copied());
            out.progress(&progress.line(total, started.elapsed().as_secs()));
        }
        let frame = timeout(REDRAW_INTERVAL, body.frame()).await;
        if shows_bar {
            out.clear_progress();
        }
        match frame {
            Ok(Some(Ok(frame))) => pending.extend_from_slice(&frame.into_data().unwrap_or_default()),
            Ok(last) => break last.is_none() && pending.is_empty(),
            Err(_) => continue,
        }
        if let Some(last) = pending.iter().rposition(|byte| *byte == b'\n') {
            print(pending.drain(..=last).as_slice(), &mut progress, out)?;
        }
    };
    let Progress { done, failed } = progress;
    match end.get() {
        Some(Err(error)) => Err(Failure::failed(format!("cannot read the input: {error}"))),
        Some(Ok(_)) if is_complete && failed == 0 => Ok(()),
        Some(Ok(_)) if is_complete => Err(Failure::failed(format!(
            "{failed} of {done} items failed; see the status and result in their lines"
        ))),
        _ => Err(Failure::new(
            Exit::Unreachable,
            "the connection broke before the job finished; send the items without a result again",
        )),
    }
}

async fn start(args: &MapArgs, end: InputResult) -> Result<Response<Incoming>, Failure> {
    let name = args.function.parse()?;
    let items = input::open(args.file.as_deref()).await?;
    let api = args.function.target.connect(None).await?;
    let order = if args.unordered { "completion" } else { "input" };
    let nodes = args.nodes.map(|nodes| format!("&nodes={nodes}"));
    let path = format!(
        "/map/{}?order={order}{}",
        connect::display_name(&name),
        nodes.unwrap_or_default()
    );
    let mut headers = HeaderMap::new();
    if args.input != Format::Json {
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(JSON_LINES));
    }
    let body = StreamBody::new(input::read(items, args.input, end).map(|chunk| Ok(Frame::data(chunk))));
    let response = api
        .open(Method::POST, &path, headers, body.boxed_unsync())
        .await?;
    if !response.status().is_success() {
        return Err(with_hint(
            api.with_suggestion(api.refusal(response).await, &name).await,
        ));
    }
    Ok(response)
}

/// Suggests `--input text` if the gateway could not parse an item.
fn with_hint(mut failure: Failure) -> Failure {
    if failure.message.contains("is not valid JSON") {
        failure
            .message
            .push_str("; to send each line as plain text, add `--input text`");
    }
    failure
}

/// Prints and counts the results in `lines`. Fails if a line reports an error that ends the whole job.
fn print(lines: &[u8], progress: &mut Progress, out: &Out) -> Result<(), Failure> {
    for line in lines.split_inclusive(|byte| *byte == b'\n') {
        let Line { status, error } = serde_json::from_slice(line).map_err(|_| {
            Failure::failed(
                "the gateway sent an unexpected response; check that it is a bramble that supports jobs",
            )
        })?;
        if let Some(error) = error {
            return Err(with_hint(Failure::failed(error)));
        }
        progress.done += 1;
        progress.failed += u64::from(!(200..300).contains(&status));
        out.raw(line)?;
    }
    Ok(())
}
