//! Tracks a job's items from input to output, so that each item gets exactly one result. Memory use is bounded.

use std::collections::BTreeMap;

use api::{
    jobs::{JobFailure, JobProgress, JobSpan},
    message,
};
use cluster::jobs::MAX_SPANS;
use gateway::{ItemResponse, NoResponse};

use super::{
    Options,
    input::{Input, Item},
    result::Encoded,
};

/// No new items are started while this many results, or this many bytes of results, are waiting to be sent.
const MAX_UNSENT: usize = 4096;
const MAX_UNSENT_BYTES: usize = 2 << 20;

/// Result lines are combined into one response chunk until the chunk reaches this size.
const BATCH_BYTES: usize = 32 << 10;

/// An item fails after this many workers are lost while running it, because the item is probably crashing them.
const MAX_LOSSES: u32 = 5;

/// The size limits, in bytes, for results that are stored in the job's timeline: per result, and in total.
const MAX_WATCHED: usize = 16 << 10;
const MAX_ALL_WATCHED: usize = 1 << 20;

#[derive(Debug, Default)]
pub(super) struct Ledger {
    pub(super) input: Input,
    pub(super) progress: JobProgress,
    pub(super) spans: Vec<JobSpan>,
    is_unordered: bool,
    /// How many more bytes of results may be stored in the job's timeline.
    watch_budget: usize,
    /// The number of items taken from the input.
    taken: u64,
    retries: BTreeMap<u64, Item>,
    /// Result lines, by their position in the output.
    unsent: BTreeMap<u64, String>,
    unsent_bytes: usize,
    sent: u64,
}

impl Ledger {
    pub(super) fn new(input: Input, options: &Options) -> Self {
        Self {
            input,
            progress: JobProgress {
                total: options.total,
                ..JobProgress::default()
            },
            is_unordered: options.is_unordered,
            watch_budget: if options.watch.is_some() {
                MAX_ALL_WATCHED
            } else {
                0
            },
            ..Self::default()
        }
    }

    /// Whether an item is waiting for a worker.
    pub(super) fn has_work(&self) -> bool {
        let has_room = self.unsent.len() < MAX_UNSENT && self.unsent_bytes < MAX_UNSENT_BYTES;
        // Retries ignore the limit on unsent results, because those results may be queued behind the item that needs a
        // retry.
        !self.retries.is_empty() || (has_room && self.input.has_item())
    }

    /// Returns the number of items that are known to need a worker.
    pub(super) fn waiting(&self) -> u64 {
        self.progress.total.unwrap_or(0).saturating_sub(self.taken) + self.retries.len() as u64
    }

    /// Returns the next item to run. The caller must later pass the item to [`Self::record`].
    pub(super) fn take(&mut self) -> Option<Item> {
        if !self.has_work() {
            return None;
        }
        let repeat = self.retries.pop_first().map(|(_, item)| item);
        repeat.or_else(|| self.input.take().inspect(|_| self.taken += 1))
    }

    /// Records the outcome of one attempt to run an item.
    pub(super) fn record(
        &mut self,
        mut item: Item,
        mut span: JobSpan,
        outcome: Result<ItemResponse, NoResponse>,
    ) {
        let response = match outcome {
            Ok(response) => response,
            Err(NoResponse::Lost) if item.losses + 1 == MAX_LOSSES => ItemResponse::bad_gateway(&message!(
                "jobs.workers-lost",
                "{max} workers stopped while they were running this item; check the function's logs and memory limit",
                max = MAX_LOSSES
            )),
            Err(reason) => {
                if reason == NoResponse::Lost {
                    item.losses += 1;
                    self.add_span(span);
                }
                self.retries.insert(item.index, item);
                return;
            }
        };
        span.status = response.status;
        let result = Encoded::of(&response);
        let line = result.line(&span);
        self.unsent_bytes += line.len();
        let position = if self.is_unordered {
            self.progress.done
        } else {
            item.index
        };
        self.unsent.insert(position, line);
        self.progress.done += 1;
        self.progress.failed += u64::from(response.status >= 400);
        if result.json.len() <= self.watch_budget.min(MAX_WATCHED) {
            self.watch_budget -= result.json.len();
            span.result = Some(result.json);
        }
        self.add_span(span);
    }

    fn add_span(&mut self, span: JobSpan) {
        if self.spans.len() < MAX_SPANS {
            self.spans.push(span);
        }
    }

    pub(super) fn has_output(&self) -> bool {
        self.unsent.contains_key(&self.sent)
    }

    /// Removes and returns the next lines to send.
    pub(super) fn output(&mut self) -> String {
        let mut batch = String::new();
        while batch.len() < BATCH_BYTES
            && let Some(line) = self.unsent.remove(&self.sent)
        {
            batch += &line;
            self.sent += 1;
        }
        self.unsent_bytes -= batch.len();
        batch
    }

    /// Returns how the job ended, once every result has been sent.
    pub(super) fn end(&self) -> Option<Result<u64, JobFailure>> {
        self.input.end().filter(|_| self.sent == self.taken).cloned()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn ledger(items: u64, is_unordered: bool) -> Ledger {
        let mut input = Input::new("");
        (0..items).for_each(|number| input.push(Some(format!("{number}\n").as_bytes())));
        input.push(None);
        Ledger::new(
            input,
            &Options {
                is_unordered,
                ..Options::default()
            },
        )
    }

    /// Records `failure` as the item's outcome or, if it is `None`, a successful response that echoes the item.
    fn finish(ledger: &mut Ledger, item: Item, failure: Option<NoResponse>) {
        let span = JobSpan {
            index: item.index,
            node: String::new(),
            lane: 0,
            start_ms: 0,
            ms: 0,
            status: 0,
            result: None,
        };
        let echo = ItemResponse {
            status: 200,
            content_type: item.content_type.to_owned(),
            body: item.body.clone(),
        };
        ledger.record(item, span, failure.map_or(Ok(echo), Err));
    }

    #[test]
    fn every_item_gets_exactly_one_result_despite_worker_failures() {
        for seed in 0..200 {
            let mut random = fastrand::Rng::with_seed(seed);
            let (count, is_unordered) = (random.u64(..60), random.bool());
            let (mut ledger, mut running, mut output) =
                (ledger(count, is_unordered), Vec::new(), String::new());
            while ledger.end().is_none() {
                match random.u8(..3) {
                    0 => running.extend(ledger.take()),
                    1 if !running.is_empty() => {
                        let item = running.swap_remove(random.usize(..running.len()));
                        let failure =
                            [None, Some(NoResponse::Lost), Some(NoResponse::Refused)][random.usize(..3)];
                        finish(&mut ledger, item, failure);
                    }
                    _ => output += &ledger.output(),
                }
            }
            let mut lines: Vec<Value> = output
                .lines()
                .map(|line| serde_json::from_str(line).unwrap())
                .collect();
            if is_unordered {
                lines.sort_by_key(|line| line["index"].as_u64());
            }
            assert!(
                lines
                    .iter()
                    .map(|line| line["index"].as_u64().unwrap())
                    .eq(0..count),
                "seed {seed}"
            );
            assert!(
                lines
                    .iter()
                    .all(|line| line["result"] == line["index"] || line["status"] == 502)
            );
        }
    }

    #[test]
    fn full_result_buffer_blocks_new_items_but_not_retries() {
        let mut ledger = ledger(10_000, false);
        let mut slow = ledger.take().unwrap();
        while let Some(item) = ledger.take() {
            finish(&mut ledger, item, None);
        }
        assert_eq!((ledger.unsent.len(), ledger.spans.len()), (MAX_UNSENT, MAX_SPANS));
        for _ in 1..MAX_LOSSES {
            finish(&mut ledger, slow, Some(NoResponse::Lost));
            slow = ledger.take().unwrap();
        }
        finish(&mut ledger, slow, Some(NoResponse::Lost));
        assert!(ledger.output().starts_with(r#"{"index":0,"status":502"#));
        assert!(ledger.has_work());
    }
}
