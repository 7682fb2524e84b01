//! Notices apps that keep crashing, although they are running most of the time.

use std::{collections::BTreeMap, time::Duration};

use api::{Message, ToMessage, message};

use super::AppReports;
use crate::{state::State, time::Moment};

/// An app keeps crashing if it has crashed this many times within [`WINDOW`].
const REPEATS: usize = 3;
const WINDOW: Duration = Duration::from_mins(30);

/// Crashes within this time count as one, because many services exit a few times until their database is ready.
const BURST: Duration = Duration::from_secs(45);

/// How long an isolated crash counts as recent.
const RECENT: Duration = Duration::from_mins(5);

/// The crashes of one version of an app, as the leader has observed them.
#[derive(Clone, Debug, Default)]
pub(crate) struct CrashHistory {
    version: u64,
    /// The number of crashes that each service last reported.
    counts: BTreeMap<String, u32>,
    /// The times of the last [`REPEATS`] crashes, oldest first.
    times: Vec<Moment>,
    /// The time since the last of them.
    quiet_for: Duration,
    /// A sentence that names the service and the cause of the latest crash.
    pub(crate) sentence: Message,
}

impl CrashHistory {
    /// Whether the app keeps crashing. This ends once it has run for twice its usual time between crashes.
    pub(crate) fn is_recurring(&self) -> bool {
        let last = self.times.get(REPEATS - 1);
        last.is_some_and(|last| (self.quiet_for..=WINDOW).contains(&last.since(self.times[0])))
    }

    /// Whether the app has crashed in the last few minutes.
    pub(crate) fn is_recent(&self) -> bool {
        self.has_crashed_within(RECENT)
    }

    /// Whether the latest crash was less than `period` ago.
    pub(crate) fn has_crashed_within(&self, period: Duration) -> bool {
        !self.times.is_empty() && self.quiet_for < period
    }

    fn add(&mut self, now: Moment) {
        if self.times.last().is_none_or(|last| now.since(*last) >= BURST) {
            self.times.push(now);
        }
        if self.times.len() > REPEATS {
            self.times.remove(0);
        }
    }
}

impl AppReports {
    /// Records the crashes that nodes have reported since the last call. Deploying or stopping an app clears its
    /// history, and any crashes before this leader's election count as one.
    pub fn note_crashes(&mut self, state: &State, now: Moment) {
        let mut previous = std::mem::take(&mut self.crashes);
        for (name, app) in state.apps.iter().filter(|(_, app)| !app.stopped) {
            let history = previous
                .remove(name)
                .filter(|history| history.version == app.version);
            let mut history = history.unwrap_or_default();
            history.version = app.version;
            let report = self
                .copy(&app.home)
                .filter(|report| report.version == app.version);
            for (service, reported) in report.into_iter().flat_map(|report| &report.services) {
                let Some(crashes) = &reported.crashes else {
                    history.counts.remove(service);
                    continue;
                };
                if history.counts.insert(service.clone(), crashes.count) != Some(crashes.count) {
                    history.add(now);
                    history.sentence = message!(
                        "apps.keeps-crashing",
                        "Service {service} has crashed repeatedly. The last time, {reason}.",
                        service,
                        reason = crashes.reason.message()
                    );
                }
            }
            history.quiet_for = now.since(history.times.last().copied().unwrap_or(now));
            self.crashes.insert(name.to_owned(), history);
        }
    }

    /// Returns the crashes of the app `name`.
    pub(crate) fn crashes(&self, name: &str) -> Option<&CrashHistory> {
        self.crashes.get(name)
    }
}
