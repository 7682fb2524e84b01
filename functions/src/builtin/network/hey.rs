//! `hey`: sends many requests at once, and reports the results.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::{HeaderMap, Method, Uri};
use lexopt::prelude::{Long, Short, Value};
use rustls::ClientConfig;
use tokio::sync::Semaphore;
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout_at};

use super::connect::Target;
use super::exchange::{Exchange, connection_error};
use super::{tls, words};
use crate::args;
use crate::builtin::call::{Call, CallError, CallResponse, Reply};
use crate::failure::Failure;

const MAX_REQUESTS: usize = 20_000;
const MAX_WORKERS: usize = 50;
const MAX_SECONDS: u64 = 30;

/// The default target. Every container in a bramble can reach the gateway by this name.
const GATEWAY: &str = "http://gateway:8080/healthz";

/// Pause after a failed request, so that a server that is down does not get a million requests.
const FAILURE_DELAY: Duration = Duration::from_millis(20);

/// The number of histogram bars, and the width of the longest.
const BARS: usize = 10;
const MAX_BAR_WIDTH: usize = 40;

/// Allows one run at a time, because concurrent runs would skew each other's results.
static RUN_SLOT: Semaphore = Semaphore::const_new(1);

pub(crate) async fn handle(call: Call) -> Reply {
    let line = if call.body.is_empty() {
        call.option("text").unwrap_or_default()
    } else {
        call.line("")?
    };
    let plan = Plan::read(line)?;
    let Ok(_permit) = RUN_SLOT.try_acquire() else {
        return Err(CallError::with_status(
            429,
            "This replica is already generating load; try again when it has finished.",
        ));
    };
    let started = Instant::now();
    let time = plan.time;
    let outcomes = generate(plan).await?;
    let total = started.elapsed();
    let mut text = report(&outcomes, total);
    if outcomes.len() >= MAX_REQUESTS && total < time {
        text += &format!("\nStopped after {MAX_REQUESTS} requests, the maximum for one run.\n");
    }
    Ok(CallResponse::text(text))
}

/// The options of a call.
#[derive(Debug)]
struct Plan {
    target: Target,
    uri: Uri,
    requests: usize,
    workers: usize,
    time: Duration,
    method: Method,
    body: Bytes,
}

impl Plan {
    fn read(line: &str) -> Result<Self, CallError> {
        let mut words = words::split(line)?;
        if words.first().is_some_and(|word| word == "hey") {
            words.remove(0);
        }
        let gateway = std::env::var("gateway_url").unwrap_or_default();
        let default_url = if gateway.is_empty() { GATEWAY } else { &gateway };
        Self::parse(words, default_url)
    }

    fn parse(words: Vec<std::ffi::OsString>, default_url: &str) -> Result<Self, CallError> {
        let usage_error = |error: Failure| {
            CallError::new(format!(
                "{error}. Send any of these options: -n requests (up to {MAX_REQUESTS}), -c concurrent \
                 requests (up to {MAX_WORKERS}), -z seconds (up to {MAX_SECONDS}), -m method, -d body, \
                 and a URL."
            ))
        };
        let (mut requests, mut workers, mut seconds) = (None, 10, None);
        let (mut method, mut body, mut address) = (None, None, None);
        let mut parser = args::parser(words);
        let mut read = || -> Result<(), Failure> {
            while let Some(argument) = parser.next()? {
                match argument {
                    Short('n') => {
                        requests = Some(check_range(args::value(&mut parser)?, MAX_REQUESTS, "-n")?)
                    }
                    Short('c') => workers = check_range(args::value(&mut parser)?, MAX_WORKERS, "-c")?,
                    Short('z') => {
                        let text = args::text(&mut parser)?;
                        seconds = Some(check_range(
                            args::parse(text.trim_end_matches('s'))?,
                            MAX_SECONDS,
                            "-z",
                        )?);
                    }
                    Short('m') | Long("method") => method = Some(args::text(&mut parser)?),
                    Short('d') => body = Some(args::text(&mut parser)?),
                    Value(text) if address.is_none() => address = Some(args::utf8(text)?),
                    other => return Err(other.unexpected().into()),
                }
            }
            Ok(())
        };
        read().map_err(usage_error)?;
        let method = match (&method, &body) {
            (Some(text), _) => text
                .parse()
                .map_err(|_| CallError::new(format!("`{text}` is not a valid method.")))?,
            (None, Some(_)) => Method::POST,
            (None, None) => Method::GET,
        };
        let (target, uri) = Target::parse(address.as_deref().unwrap_or(default_url))?;
        Ok(Self {
            target,
            uri,
            // With -z and no -n, send as many requests as the time allows.
            requests: requests.unwrap_or(if seconds.is_some() { MAX_REQUESTS } else { 200 }),
            workers,
            time: Duration::from_secs(seconds.unwrap_or(MAX_SECONDS)),
            method,
            body: Bytes::from(body.unwrap_or_default()),
        })
    }
}

fn check_range<T: PartialOrd + std::fmt::Display + From<u8>>(
    number: T,
    max: T,
    option: &str,
) -> Result<T, Failure> {
    if number >= T::from(1) && number <= max {
        Ok(number)
    } else {
        Err(Failure::Usage(format!(
            "{option} is {number}, but it must be from 1 to {max}"
        )))
    }
}

/// The result of one request.
#[derive(Debug)]
struct Outcome {
    latency: Duration,
    /// The HTTP status, or an error message.
    status: Result<u16, String>,
    /// The node that handled the request, if the response names it.
    node: Option<String>,
}

async fn generate(plan: Plan) -> Result<Vec<Outcome>, CallError> {
    let config = tls::insecure_config();
    // The first connection checks whether the server can be reached at all.
    drop(Exchange::open(&plan.target, &config).await?);
    let plan = Arc::new(plan);
    let remaining = Arc::new(Semaphore::new(plan.requests));
    let deadline = tokio::time::Instant::now() + plan.time;
    let workers: Vec<_> = (0..plan.workers.min(plan.requests))
        .map(|_| {
            let (plan, remaining, config) = (plan.clone(), remaining.clone(), config.clone());
            spawn_local(async move {
                let mut outcomes = Vec::new();
                // Requests still in flight at the deadline are not counted.
                _ = timeout_at(deadline, run_worker(&plan, &remaining, &config, &mut outcomes)).await;
                outcomes
            })
        })
        .collect();
    let mut outcomes = Vec::new();
    for worker in workers {
        outcomes.extend(worker.await.unwrap_or_default());
    }
    Ok(outcomes)
}

async fn run_worker(
    plan: &Plan,
    remaining: &Semaphore,
    config: &Arc<ClientConfig>,
    outcomes: &mut Vec<Outcome>,
) {
    let mut exchange = None;
    while let Ok(permit) = remaining.try_acquire() {
        permit.forget();
        let started = Instant::now();
        let result = send_one(plan, config, &mut exchange).await;
        let latency = started.elapsed();
        let failed = result.is_err();
        let (status, node) = match result {
            Ok((status, node)) => (Ok(status), node),
            Err(error) => (Err(error.sentence), None),
        };
        outcomes.push(Outcome {
            latency,
            status,
            node,
        });
        if failed {
            exchange = None;
            sleep(FAILURE_DELAY).await;
        }
    }
}

async fn send_one(
    plan: &Plan,
    config: &Arc<ClientConfig>,
    cached: &mut Option<Exchange>,
) -> Result<(u16, Option<String>), CallError> {
    let mut exchange = match cached.take().filter(|exchange| !exchange.is_closed()) {
        Some(exchange) => exchange,
        None => Exchange::open(&plan.target, config).await?,
    };
    let response = exchange
        .send(
            plan.method.clone(),
            &plan.uri,
            &HeaderMap::new(),
            plan.body.clone(),
        )
        .await?;
    let node = response.headers().get("x-bramble-node");
    let node = node.and_then(|node| node.to_str().ok()).map(str::to_owned);
    let status = response.status().as_u16();
    let mut body = response.into_body();
    while let Some(frame) = body.frame().await {
        frame.map_err(|error| connection_error(&plan.target.host, &error))?;
    }
    *cached = Some(exchange);
    Ok((status, node))
}

fn report(outcomes: &[Outcome], total: Duration) -> String {
    let mut times: Vec<f64> = outcomes
        .iter()
        .filter(|outcome| outcome.status.is_ok())
        .map(|outcome| outcome.latency.as_secs_f64())
        .collect();
    times.sort_by(f64::total_cmp);
    let mut text = "Summary:\n".to_owned();
    let total = total.as_secs_f64();
    text += &format!("  Total:        {total:.4} s\n");
    if let (Some(fastest), Some(slowest)) = (times.first(), times.last()) {
        let count = times.iter().map(|_| 1.0).sum::<f64>();
        text += &format!("  Slowest:      {slowest:.4} s\n  Fastest:      {fastest:.4} s\n");
        text += &format!("  Average:      {:.4} s\n", times.iter().sum::<f64>() / count);
        text += &format!("  Requests/sec: {:.1}\n", count / total);
        text += &histogram(&times, *fastest, *slowest);
        text += "\nLatency distribution:\n";
        for percent in [10, 50, 90, 95, 99] {
            let index = (times.len() * percent / 100).min(times.len() - 1);
            text += &format!("  {percent}% in {:.4} s\n", times[index]);
        }
    }
    let (mut statuses, mut nodes, mut errors) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    for outcome in outcomes {
        match &outcome.status {
            Ok(status) => *statuses.entry(*status).or_insert(0) += 1,
            Err(error) => *errors.entry(error.as_str()).or_insert(0) += 1,
        }
        if let Some(node) = &outcome.node {
            *nodes.entry(node.as_str()).or_insert(0) += 1;
        }
    }
    text += "\nStatus code distribution:\n";
    for (status, count) in statuses {
        text += &format!("  [{status}] {count} responses\n");
    }
    if !nodes.is_empty() {
        text += "\nAnswered by:\n";
    }
    for (node, count) in nodes {
        text += &format!("  {node} {count} responses\n");
    }
    if !errors.is_empty() {
        text += "\nError distribution:\n";
    }
    for (error, count) in errors {
        text += &format!("  [{count}] {error}\n");
    }
    text
}

fn histogram(times: &[f64], fastest: f64, slowest: f64) -> String {
    let mut text = "\nResponse time histogram:\n".to_owned();
    let step = ((slowest - fastest) / 10.0).max(1e-9);
    let mut bars = [0_usize; BARS];
    for time in times {
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "from 0 to BARS"
        )]
        let bar = ((time - fastest) / step) as usize;
        bars[bar.min(BARS - 1)] += 1;
    }
    let longest = bars.iter().copied().max().unwrap_or(1).max(1);
    let mut upper = fastest;
    for count in bars {
        upper += step;
        text += &format!(
            "  {upper:.4} [{count}]\t|{}\n",
            "■".repeat(count * MAX_BAR_WIDTH / longest)
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(line: &str) -> Result<Plan, String> {
        Plan::read(line).map_err(|error| error.sentence)
    }

    #[test]
    fn omitted_options_use_their_defaults() {
        let plan = plan("").unwrap();
        assert_eq!((plan.requests, plan.workers, plan.method), (200, 10, Method::GET));
        assert_eq!(plan.target.host, "gateway");
    }

    #[test]
    fn out_of_range_options_are_rejected() {
        assert!(
            plan("-n 1000000")
                .unwrap_err()
                .contains("-n is 1000000, but it must be from 1 to 20000")
        );
        assert!(plan("-c 0").unwrap_err().contains("-c is 0"));
        assert!(plan("-z 1h").unwrap_err().contains("not a valid number"));
        assert_eq!(
            plan("hey -z 5s -d x http://a/").unwrap().time,
            Duration::from_secs(5)
        );
    }

    #[test]
    fn report_counts_responses_by_status_and_node() {
        let outcome = |millis, status: Result<u16, String>| Outcome {
            latency: Duration::from_millis(millis),
            status,
            node: Some("pi-1".to_owned()),
        };
        let outcomes = [
            outcome(10, Ok(200)),
            outcome(30, Ok(200)),
            outcome(20, Ok(500)),
            outcome(1, Err("gone".to_owned())),
        ];
        let text = report(&outcomes, Duration::from_secs(1));
        for part in [
            "Requests/sec: 3.0",
            "Average:      0.0200 s",
            "[200] 2 responses",
            "[500] 1 responses",
            "[1] gone",
            "pi-1 4 responses",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
}
