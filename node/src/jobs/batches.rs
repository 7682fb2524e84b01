//! Sends several quick items of `bramble.map` to a worker in one call, because a call's overhead can exceed an item's
//! run time.
//!
//! A worker opts in with a parameter in its response's content type, as long as its items are quick. The request
//! has one item per line. The worker may stop early, and responds with a line for each item that it has run: the
//! milliseconds since it began the batch, a space, and the result.

use std::collections::BTreeSet;

use api::jobs::{JobSpan, protocol::Worker};
use bytes::Bytes;
use gateway::{ItemResponse, NoResponse};

use super::{input::Item, ledger::Ledger};

const WANTS_BATCH: &str = "; next=batch";

/// The maximum item count and byte size of a batch. A batch is full when it reaches either limit.
const MAX_ITEMS: u64 = 16;
const MAX_BYTES: usize = 128 << 10;

#[derive(Debug, Default)]
pub(super) struct Batches {
    are_allowed: bool,
    /// The workers whose last response asked for a batch.
    asking: BTreeSet<Worker>,
}

impl Batches {
    pub(super) fn new(are_allowed: bool) -> Self {
        Self {
            are_allowed,
            ..Self::default()
        }
    }

    /// Returns the next items for `worker`. Batches shrink towards the end of the job, so that all `workers` finish
    /// together.
    pub(super) fn take(&self, ledger: &mut Ledger, worker: Worker, workers: usize) -> Vec<Item> {
        let size = if self.are_allowed && self.asking.contains(&worker) {
            (ledger.waiting() / (2 * workers as u64)).clamp(1, MAX_ITEMS)
        } else {
            1
        };
        let (mut items, mut bytes) = (Vec::new(), 0);
        while (items.len() as u64) < size
            && bytes < MAX_BYTES
            && let Some(item) = ledger.take()
        {
            bytes += item.body.len();
            items.push(item);
        }
        items
    }

    /// Records the outcome of a call, and requeues the items that got no result.
    pub(super) fn record(
        &mut self,
        ledger: &mut Ledger,
        worker: Worker,
        items: Vec<Item>,
        call: &JobSpan,
        outcome: Result<ItemResponse, NoResponse>,
    ) {
        match &outcome {
            Ok(response) if response.content_type.ends_with(WANTS_BATCH) => self.asking.insert(worker),
            _ => self.asking.remove(&worker),
        };
        let outcomes = match outcome {
            Ok(response) if items.len() > 1 => split(&response, call).unwrap_or_default(),
            outcome => vec![(call.clone(), outcome)],
        };
        // Stop batching after a batch fails. Only separate calls can show which item timed out or crashed its worker.
        if items.len() > 1 && matches!(outcomes[..], [] | [(_, Err(NoResponse::Lost))]) {
            self.are_allowed = false;
        }
        let mut outcomes = outcomes.into_iter();
        for item in items {
            let (mut span, outcome) = outcomes
                .next()
                .unwrap_or_else(|| (call.clone(), Err(NoResponse::Refused)));
            span.index = item.index;
            ledger.record(item, span, outcome);
        }
    }
}

/// Returns the request body for one or more items.
pub(super) fn body(items: &[Item]) -> Bytes {
    match items {
        [item] => item.body.clone(),
        _ => items
            .iter()
            .map(|item| &item.body[..])
            .collect::<Vec<_>>()
            .join(&b'\n')
            .into(),
    }
}

/// Splits the response to a batch into each item's time span and outcome. Returns `None` if the whole batch failed.
fn split(
    response: &ItemResponse,
    call: &JobSpan,
) -> Option<Vec<(JobSpan, Result<ItemResponse, NoResponse>)>> {
    let text = str::from_utf8(&response.body)
        .ok()
        .filter(|_| response.status == 200)?;
    let mut end = 0;
    let part = |line: &str| {
        let (ms, result) = line.split_once(' ')?;
        let start = end;
        end = ms.parse::<u64>().ok()?.clamp(start, call.ms);
        let span = JobSpan {
            start_ms: call.start_ms + start,
            ms: end - start,
            ..call.clone()
        };
        let response = ItemResponse {
            status: 200,
            content_type: "application/json".to_owned(),
            body: response.body.slice_ref(result.as_bytes()),
        };
        Some((span, Ok(response)))
    };
    text.lines().map(part).collect()
}

#[cfg(test)]
mod tests {
    use api::{NodeId, ReplicaId};

    use super::*;
    use crate::jobs::{Options, input::Input};

    const BATCH_CONTENT_TYPE: &str = "application/json; next=batch";

    struct Job(Batches, Ledger);

    fn response(status: u16, content_type: &str, body: &'static str) -> Result<ItemResponse, NoResponse> {
        Ok(ItemResponse {
            status,
            content_type: content_type.to_owned(),
            body: body.into(),
        })
    }

    impl Job {
        /// Returns a job whose only worker has responded to item 0 with this content type.
        fn new(are_allowed: bool, total: Option<u64>, content_type: &str) -> Self {
            let mut input = Input::new("");
            (0..100).for_each(|number| input.push(Some(format!("{number}\n").as_bytes())));
            let options = Options {
                total,
                ..Options::default()
            };
            let mut job = Self(Batches::new(are_allowed), Ledger::new(input, &options));
            assert_eq!(job.call(response(200, content_type, "0")), "0");
            job
        }

        /// Simulates a call that starts at 100 ms and ends at 110 ms, and returns its request body.
        fn call(&mut self, outcome: Result<ItemResponse, NoResponse>) -> Bytes {
            let worker = Worker {
                node: NodeId::from_number(1),
                replica: ReplicaId(1),
            };
            let span = JobSpan {
                index: 0,
                node: String::new(),
                lane: 0,
                start_ms: 100,
                ms: 10,
                status: 0,
                result: None,
            };
            let items = self.0.take(&mut self.1, worker, 1);
            let body = body(&items);
            self.0.record(&mut self.1, worker, items, &span, outcome);
            body
        }
    }

    #[test]
    fn batching_requires_worker_opt_in_and_enough_items() {
        for (are_allowed, total, content_type, expected) in [
            (true, Some(100), BATCH_CONTENT_TYPE, 16),
            (true, Some(7), BATCH_CONTENT_TYPE, 3),
            (true, None, BATCH_CONTENT_TYPE, 1),
            (true, Some(100), "application/json", 1),
            (false, Some(100), BATCH_CONTENT_TYPE, 1),
        ] {
            let body = Job::new(are_allowed, total, content_type).call(Err(NoResponse::Refused));
            assert_eq!(body.split(|byte| *byte == b'\n').count(), expected);
        }
    }

    #[test]
    fn unfinished_items_of_a_batch_are_requeued() {
        let mut job = Job::new(true, Some(9), BATCH_CONTENT_TYPE);
        assert_eq!(
            job.call(response(200, BATCH_CONTENT_TYPE, "4 [1]\n99 [2]\n")),
            "1\n2\n3\n4"
        );
        let spans = job.1.spans[1..]
            .iter()
            .map(|span| (span.index, span.start_ms, span.ms));
        assert!(spans.eq([(1, 100, 4), (2, 104, 6)]));
        assert!(job.1.output().ends_with("\"result\":[2]}\n"));
        assert_eq!(job.call(Err(NoResponse::Refused)), "3\n4\n5");
    }

    #[test]
    fn items_run_one_at_a_time_after_a_batch_fails() {
        for failure in [
            response(504, "text/plain", "10 seconds have passed"),
            response(200, BATCH_CONTENT_TYPE, "no time"),
            response(200, BATCH_CONTENT_TYPE, ""),
            Err(NoResponse::Lost),
        ] {
            let mut job = Job::new(true, Some(100), BATCH_CONTENT_TYPE);
            job.call(failure);
            assert_eq!(
                [(); 2].map(|()| job.call(response(200, BATCH_CONTENT_TYPE, "0"))),
                ["1", "2"]
            );
            assert_eq!(job.1.progress.failed, 0);
        }
    }
}
