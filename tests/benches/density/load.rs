//! Sends calls at a fixed rate, regardless of latency, and verifies the responses.

use std::{
    collections::BTreeMap,
    thread,
    time::{Duration, Instant},
};

use tests::{
    demo::{Client, TestResponse},
    http_client::runtime,
    timing,
};

use crate::{function::Function, table};

/// The gateway's time limit for a call.
const TIME_LIMIT: Duration = Duration::from_secs(60);

/// A finished call.
pub(crate) struct Call {
    /// The latency, measured from the call's scheduled start so that any delay in sending is included.
    pub(crate) milliseconds: f64,
    response: Option<TestResponse>,
    pub(crate) is_correct: bool,
    /// Whether the function had already been called since it was loaded.
    pub(crate) was_loaded: bool,
}

impl Call {
    pub(crate) fn send(
        gateway: &Client,
        function: &Function,
        due: Instant,
    ) -> impl Future<Output = Self> + use<> {
        let number = fastrand::u64(1..1_000_000);
        let expected = function.response_to(number);
        let exchange = gateway.exchange("POST", &function.path(), number.to_string().into());
        async move {
            let timeout = TIME_LIMIT + Duration::from_secs(5);
            let response = tokio::time::timeout(timeout, exchange).await.ok().flatten();
            let milliseconds = due.elapsed().as_secs_f64() * 1000.0;
            let success = response.as_ref().filter(|response| response.status == 200);
            let text = success.map(TestResponse::text).unwrap_or_default();
            let last_word = text.trim_end().strip_prefix(&expected);
            Self {
                milliseconds,
                is_correct: matches!(last_word, Some(" 0" | " 1")),
                was_loaded: last_word == Some(" 1"),
                response,
            }
        }
    }
}

/// Calls `functions` at a fixed rate, using the gateways in turn. Returns the results in the order in which the calls
/// were scheduled.
pub(crate) fn run<'a>(
    gateways: &[Client],
    functions: impl Iterator<Item = &'a Function>,
    per_second: u32,
    seconds: u32,
) -> Vec<Call> {
    let started = Instant::now();
    let mut calls = Vec::new();
    for (number, (function, gateway)) in (0..per_second * seconds).zip(functions.zip(gateways.iter().cycle()))
    {
        let due = started + Duration::from_secs(number.into()) / per_second;
        thread::sleep(due.saturating_duration_since(Instant::now()));
        calls.push(runtime().spawn(Call::send(gateway, function, due)));
    }
    calls
        .into_iter()
        .map(|call| runtime().block_on(call).expect("calls do not panic"))
        .collect()
}

/// Returns a latency percentile in milliseconds. A failed call counts as taking the whole time limit, so that rejecting
/// calls cannot improve the result.
pub(crate) fn percentile(calls: &[Call], percent: usize) -> f64 {
    let time = |call: &Call| {
        if call.is_correct {
            call.milliseconds
        } else {
            TIME_LIMIT.as_secs_f64() * 1000.0
        }
    };
    timing::percentile(calls.iter().map(time).collect(), percent)
}

pub(crate) fn latency(calls: &[Call]) -> String {
    format!(
        "median {:.1} ms, 99th percentile {:.0} ms",
        percentile(calls, 50),
        percentile(calls, 99)
    )
}

/// Records the number of calls that failed, were refused or had a wrong response.
pub(crate) fn record_failures(work: &str, calls: &[Call]) {
    let failed = calls.iter().filter(|call| !call.is_correct).count();
    table::unwanted(&format!("{work}: failed calls of {}", calls.len()), failed);
    print_failures(calls);
}

/// Prints the number of failed calls with each status, and an example.
pub(crate) fn print_failures(calls: &[Call]) {
    let mut by_status = BTreeMap::<_, Vec<_>>::new();
    for call in calls.iter().filter(|call| !call.is_correct) {
        let (status, text) = match &call.response {
            Some(response) => (response.status.to_string(), response.text()),
            None => ("No response".to_owned(), String::new()),
        };
        by_status.entry(status).or_default().push(text);
    }
    for (status, texts) in by_status {
        table::detail(
            &format!("  {status}"),
            format!("{}, such as {:?}", texts.len(), texts[0].trim()),
        );
    }
}
