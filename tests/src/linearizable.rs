//! Clients for the key-value store, and a check that their requests are linearizable. This means that each request
//! appears to take effect at one instant between its start and its response. The Porcupine checker searches for an
//! order of requests that satisfies this.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use bytes::Bytes;
use fastrand::Rng;
use parking_lot::Mutex;
use porcupine_rs::{CheckResult, Model, Operation, check_operations_timeout};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::http_client::{Client, TestResponse};

const KEYS: usize = 4;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);

/// Limits the search for a valid order, which can take very long if none exists.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(120);

/// Each `Put` writes a different multiple of this number, so that a value can be traced back to its `Put` even after
/// increments.
const VALUE_SPACING: i64 = 1000;

/// A request and its result.
#[derive(Clone, Copy, Debug)]
enum Request {
    Get(i64),
    Put(i64),
    /// An increment by one, with the new value if there was a response.
    Add(Option<i64>),
}

/// The model of one key. A missing value counts as zero.
#[derive(Clone, Debug)]
struct Register;

impl Model for Register {
    type State = i64;
    type Op = Request;
    type Metadata = ();

    fn init() -> i64 {
        0
    }

    fn step(value: &i64, request: &Request) -> (bool, i64) {
        match *request {
            Request::Get(seen) => (seen == *value, *value),
            Request::Put(new) => (true, new),
            Request::Add(sum) => (sum.is_none_or(|sum| sum == value + 1), value + 1),
        }
    }
}

/// The return time of a write that got no response. Such a write may take effect at any later time, or never.
const NEVER: i64 = i64::MAX;

/// The clients' requests and their results. Clones share the data.
#[derive(Clone, Debug, Default)]
pub struct Requests(Arc<Mutex<Recorded>>);

#[derive(Debug, Default)]
struct Recorded {
    /// A logical clock that orders requests and responses.
    clock: i64,
    keys: [Vec<Operation<Register>>; KEYS],
}

impl Requests {
    /// Reads and writes keys under the client's base URL until `stop` is cancelled, waiting up to `pause` between
    /// requests.
    pub async fn run_client(self, client: Client, seed: u64, pause: Duration, stop: CancellationToken) {
        let mut random = Rng::with_seed(seed);
        // After a failure, send only reads until one succeeds, because each unacknowledged write multiplies the number
        // of orderings that the checker must search.
        let mut is_served = false;
        while !stop.is_cancelled() {
            let key = random.usize(..KEYS);
            is_served = match random.u8(..4) {
                0 if is_served => {
                    self.write(&client, key, Request::Put(self.now() * VALUE_SPACING))
                        .await
                }
                1 if is_served => self.write(&client, key, Request::Add(None)).await,
                _ => self.read(&client, key).await,
            };
            sleep(pause.mul_f64(random.f64())).await;
        }
    }

    /// Reads every key and writes one. Returns whether all requests succeeded.
    pub async fn is_served(&self, client: &Client) -> bool {
        for key in 0..KEYS {
            if !self.read(client, key).await {
                return false;
            }
        }
        self.write(client, 0, Request::Put(self.now() * VALUE_SPACING))
            .await
    }

    async fn read(&self, client: &Client, key: usize) -> bool {
        let started = self.now();
        let seen = match send(client, "GET", &format!("/{key}"), String::new()).await {
            Some(response) if response.status == 200 => number(&response),
            Some(response) if response.status == 404 && response.text().contains("has no value") => 0,
            _ => return false,
        };
        self.record(key, started, self.now(), Request::Get(seen));
        true
    }

    async fn write(&self, client: &Client, key: usize, request: Request) -> bool {
        let started = self.now();
        let response = match request {
            Request::Put(value) => send(client, "PUT", &format!("/{key}"), value.to_string()).await,
            _ => send(client, "POST", &format!("/{key}?add=1"), String::new()).await,
        };
        let (ended, request) = match response {
            Some(response) if response.status == 200 => (self.now(), Request::Add(Some(number(&response)))),
            Some(response) if response.status == 204 => (self.now(), request),
            // These responses guarantee that nothing was written.
            Some(response) if matches!(response.status.as_u16(), 403 | 507) => return false,
            Some(response) if response.text().contains("nothing was read or written") => return false,
            _ => (NEVER, request),
        };
        self.record(key, started, ended, request);
        ended != NEVER
    }

    /// Returns the number of acknowledged writes.
    pub fn written(&self) -> usize {
        let recorded = self.0.lock();
        let all = recorded.keys.iter().flatten();
        all.filter(|request| request.return_time != NEVER && !matches!(request.op, Request::Get(_)))
            .count()
    }

    /// Checks that the history of every key is linearizable.
    ///
    /// # Errors
    /// Lists the requests of the first key for which no valid order was found.
    pub fn check(&self) -> Result<(), String> {
        for (key, requests) in self.0.lock().keys.iter().enumerate() {
            let requests = without_unseen(requests);
            let verdict = match check_operations_timeout(&requests, SEARCH_TIMEOUT) {
                CheckResult::Ok => continue,
                CheckResult::Illegal => "are not linearizable",
                CheckResult::Unknown => "could not be checked in time",
            };
            let lines: String = requests.iter().map(line).collect();
            return Err(format!("the requests for key {key} {verdict}:{lines}"));
        }
        Ok(())
    }

    fn record(&self, key: usize, call_time: i64, return_time: i64, op: Request) {
        self.0.lock().keys[key].push(Operation {
            client_id: None,
            call_time,
            return_time,
            op,
            metadata: None,
        });
    }

    fn now(&self) -> i64 {
        let mut recorded = self.0.lock();
        recorded.clock += 1;
        recorded.clock
    }
}

async fn send(client: &Client, method: &str, path: &str, body: String) -> Option<TestResponse> {
    timeout(REQUEST_TIMEOUT, client.exchange(method, path, Bytes::from(body)))
        .await
        .ok()?
}

fn number(response: &TestResponse) -> i64 {
    response.text().parse().expect("only numbers are written")
}

/// Removes each `Put` that got no response and whose value was never read. Such writes cannot affect the verdict,
/// because they can always be ordered last.
fn without_unseen(requests: &[Operation<Register>]) -> Vec<Operation<Register>> {
    let seen = requests.iter().filter_map(|request| match request.op {
        Request::Get(value) | Request::Add(Some(value)) => Some(value / VALUE_SPACING),
        _ => None,
    });
    let seen: BTreeSet<i64> = seen.collect();
    let is_relevant = |request: &&Operation<Register>| match request.op {
        Request::Put(value) if request.return_time == NEVER => seen.contains(&(value / VALUE_SPACING)),
        _ => true,
    };
    requests.iter().filter(is_relevant).cloned().collect()
}

fn line(request: &Operation<Register>) -> String {
    match request.return_time {
        NEVER => format!("\n  from {} on: {:?}", request.call_time, request.op),
        end => format!("\n  from {} to {end}: {:?}", request.call_time, request.op),
    }
}

#[cfg(test)]
mod tests {
    use super::{Request::*, *};

    fn is_linearizable(history: &[(i64, i64, Request)]) -> bool {
        let requests = Requests::default();
        for (started, ended, request) in history {
            requests.record(0, *started, *ended, *request);
        }
        requests.check().is_ok()
    }

    #[test]
    fn stale_read_after_acknowledged_write_is_rejected() {
        assert!(is_linearizable(&[(1, 4, Put(1000)), (2, 3, Get(0))]));
        assert!(!is_linearizable(&[(1, 2, Put(1000)), (3, 4, Get(0))]));
    }

    #[test]
    fn unacknowledged_write_takes_effect_at_most_once() {
        assert!(is_linearizable(&[(1, NEVER, Put(1000)), (2, 3, Get(0))]));
        assert!(is_linearizable(&[
            (1, NEVER, Put(1000)),
            (2, 3, Get(0)),
            (4, 5, Add(Some(1001)))
        ]));
        assert!(!is_linearizable(&[(1, NEVER, Add(None)), (2, 3, Get(2))]));
    }
}
