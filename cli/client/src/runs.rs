//! `bramble run`, which runs a function's script in this terminal, and `bramble run-limit`.

use std::{
    convert::Infallible,
    io::{self, IsTerminal as _},
    pin::pin,
    time::Duration,
};

use api::{
    runs::{NewRun, RunExit, RunLimits, StartedRun},
    streams::Kind,
};
use bytes::Bytes;
use clap::Args;
use futures_util::{StreamExt as _, TryStreamExt as _};
use http::{HeaderMap, Method, Response};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use tokio::time::{sleep, timeout};
use tokio_util::io::StreamReader;
use transport::frames;

use super::{
    connection::connect::{Api, Named, Target, display_name},
    failure::{Exit, Failure},
    jobs,
    os::{RawMode, interrupted},
    output::{human, out::Out},
    terminal::{self, Attachment},
};
use crate::api_client::full_body;

const LIMITS: &str = "/api/v1/run-limits";

/// How long a connection may be idle before it is considered broken. This client also sends a request at least this
/// often.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);

/// How long to keep trying to reach a console run. After this time, the run has certainly ended.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(120);

const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// Ctrl+\, which stops a program that ignores Ctrl+C.
const QUIT_KEY: u8 = 0x1c;

/// Arguments of `run`.
#[derive(Args, Debug)]
#[command(
    after_help = "Examples:\n  bramble run game\n  echo Ada | bramble run greet\n  bramble run convert -- --to csv"
)]
pub(crate) struct RunArgs {
    #[command(flatten)]
    function: Named,

    /// Arguments for the program; put `--` before any that start with a dash
    args: Vec<String>,
}

/// Arguments of `run-limit`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:\n  bramble run-limit\n  bramble run-limit 2h")]
pub(crate) struct LimitArgs {
    /// How long a console run may last, such as 30m
    #[arg(value_name = "DURATION", value_parser = jobs::seconds)]
    time: Option<u32>,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn limit(args: LimitArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    if let Some(time_limit_s) = args.time {
        api.send_json(Method::PUT, LIMITS, &RunLimits { time_limit_s })
            .await?;
    }
    let limits: RunLimits = api.get(LIMITS).await?;
    let time = human::duration(Duration::from_secs(limits.time_limit_s.into()));
    out.line(format!("Time limit for console runs: {time}"))
}

pub(crate) async fn run(args: RunArgs, out: &Out) -> Result<(), Failure> {
    let (name, api) = (args.function.parse()?, args.function.target.connect(None).await?);
    let has_terminal = io::stdin().is_terminal() && io::stdout().is_terminal();
    let request = NewRun {
        terminal: has_terminal.then(terminal::size),
        args: args.args,
        ..NewRun::default()
    };
    let path = format!("/api/v1/functions/{}/{}/runs", name.namespace(), name.name());
    let response = api
        .send_json_with_extra_time(Method::POST, &path, &request, UNREACHABLE_TIMEOUT)
        .await?;
    let started: StartedRun = response.json(&path).map_err(|error| api.failure(error))?;
    let console = Console {
        api,
        path: format!("{path}/{}", started.id),
    };

    let mut received = Received::default();
    let result = console.attach(has_terminal, &mut received).await;
    if result.is_err() {
        console.stop().await;
    }
    let RunExit { exit, .. } = result?;
    if let Some(explanation) = &received.explanation {
        out.note(explanation.trim_end());
    }
    if received.has_graphics {
        out.note("Run this program in the portal to see its pictures or simulated pins.");
    }
    let keeps_files =
        |text: &api::Message| text.includes("files.set-aside") || text.includes("files.replaced");
    if exit.error.as_ref().is_some_and(|error| keeps_files(&error.text)) {
        out.note(format!(
            "To see the earlier files, run `bramble earlier-files list {}`.",
            display_name(&name)
        ));
    }
    let lost = received
        .has_gap
        .then(|| "some output was lost while the connection was down".to_owned());
    let problem = exit.error.map(|error| error.text.into()).or(lost);
    match (u8::try_from(exit.code).unwrap_or(u8::MAX), problem) {
        (0, None) => Ok(()),
        (code, problem) => Err(Failure::new(
            Exit::Process(code.max(1)),
            problem.unwrap_or_default(),
        )),
    }
}

/// A summary of the frames received so far.
#[derive(Default)]
struct Received {
    frames: u64,
    has_gap: bool,
    has_graphics: bool,
    explanation: Option<String>,
}

impl Received {
    fn record_event(&mut self, json: &[u8]) {
        let event: serde_json::Value = serde_json::from_slice(json).unwrap_or_default();
        match event["type"].as_str() {
            Some("failure") => self.explanation = event["body"].as_str().map(str::to_owned),
            Some("picture" | "pins") => self.has_graphics = true,
            _ => {}
        }
    }
}

struct Console {
    api: Api,
    path: String,
}

impl Console {
    async fn attach(&self, terminal: bool, received: &mut Received) -> Result<RunExit, Failure> {
        let _raw = terminal.then(RawMode::enter);
        let (writer, reader) = tokio::io::duplex(terminal::CHUNK_SIZE);
        let mut output = pin!(self.receive(received));
        tokio::select! {
            biased;
            () = interrupted() => {}
            exit = &mut output => return exit,
            failure = terminal::send(writer, Attachment { stdin: true, terminal }) => return Err(failure),
            Err(failure) = self.send(reader, terminal) => return Err(failure),
        }
        // Stop the run gracefully, so that its final output arrives and its files are saved.
        tokio::select! {
            (exit, ()) = async { tokio::join!(output, self.stop()) } => exit,
            () = interrupted() => Err(Failure::new(Exit::Process(130), "")),
        }
    }

    async fn stop(&self) {
        _ = timeout(IDLE_TIMEOUT / 3, self.request(Method::DELETE, "", Bytes::new())).await;
    }

    /// Retries a request until it succeeds or is permanently rejected.
    async fn request(
        &self,
        method: Method,
        suffix: &str,
        body: Bytes,
    ) -> Result<Response<Incoming>, Failure> {
        let path = format!("{}{suffix}", self.path);
        loop {
            let sent = self
                .api
                .open(method.clone(), &path, HeaderMap::new(), full_body(body.clone()));
            match timeout(IDLE_TIMEOUT, sent).await {
                Ok(Ok(response)) if response.status().is_success() => return Ok(response),
                Ok(Ok(response)) if !response.status().is_server_error() => {
                    return Err(self.api.refusal(response).await);
                }
                _ => sleep(RETRY_PAUSE).await,
            }
        }
    }

    /// Posts the frames from `input`. If no frame arrives for a while, posts an empty request as a keep-alive.
    async fn send(&self, input: tokio::io::DuplexStream, terminal: bool) -> Result<Infallible, Failure> {
        let (mut frames, mut sequence) = (frames::read(input), 0_u64);
        loop {
            let body = match timeout(IDLE_TIMEOUT, frames.next()).await {
                Ok(Some(Ok((Kind::Input, keys)))) if terminal && keys.contains(&QUIT_KEY) => {
                    self.stop().await;
                    continue;
                }
                Ok(Some(Ok((kind, payload)))) => [&kind.header(payload.len()), &payload[..]].concat(),
                _ => Vec::new(),
            };
            sequence += 1;
            self.request(Method::POST, &format!("/input?sequence={sequence}"), body.into())
                .await?;
        }
    }

    /// Prints the output until the run ends, and reconnects as needed.
    async fn receive(&self, received: &mut Received) -> Result<RunExit, Failure> {
        loop {
            let query = format!("?from={}", received.frames);
            let response = timeout(
                UNREACHABLE_TIMEOUT,
                self.request(Method::GET, &query, Bytes::new()),
            )
            .await;
            let body = response
                .map_err(|_| terminal::connection_lost())??
                .into_body()
                .into_data_stream();
            let mut frames = frames::read(StreamReader::new(body.map_err(io::Error::other)));
            while let Ok(Some(Ok((kind, payload)))) = timeout(IDLE_TIMEOUT, frames.next()).await {
                match kind {
                    Kind::Exit => {
                        return serde_json::from_slice(&payload).map_err(|_| terminal::connection_lost());
                    }
                    Kind::Position => {
                        let position =
                            serde_json::from_slice(&payload).map_err(|_| terminal::connection_lost())?;
                        received.has_gap |= std::mem::replace(&mut received.frames, position) != position;
                    }
                    Kind::Event => received.record_event(&payload),
                    _ => terminal::print(kind, &payload).await?,
                }
                received.frames += u64::from(matches!(kind, Kind::Output | Kind::Errors | Kind::Event));
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}
