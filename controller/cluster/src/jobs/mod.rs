//! Admits jobs on the leader, and assigns workers to them (docs/internals/decisions/0042-jobs.md).
//!
//! None of this is replicated. A job's input items never reach the leader, because `node::jobs` distributes them to the
//! workers.

mod access;
mod cores;
mod crews;
mod growth;
mod rights;
#[cfg(test)]
mod tests;
mod versions;

use std::{collections::BTreeSet, time::Duration};

use api::{
    FunctionName, NodeId,
    ids::DEFAULT_NAMESPACE,
    jobs::{
        Job, JobFailure, JobProgress, JobSpan, JobState,
        protocol::{Grant, Report, Starter, Ticket, Worker},
    },
    message,
};

pub use cores::Cores;
pub use crews::Crews;
pub use versions::{awaits_trial, source_for_items};

use crate::{
    nodes::{NodePhase, reports::Reports},
    placement::schedule::Draft,
    state::State,
    time::Moment,
};

/// The maximum number of spans in a job's timeline.
pub const MAX_SPANS: usize = 2048;

const MAX_RUNNING: usize = 48;
const MAX_RUNNING_PER_ACCOUNT: usize = 4;

/// The limit on running jobs started by functions in the default namespace. It is higher than for other namespaces,
/// because a whole class may be calling the same function.
const MAX_RUNNING_BY_DEFAULT_NAMESPACE: usize = 32;

/// The number of finished jobs that are remembered.
const MAX_FINISHED: usize = 32;

/// Results are kept for this many of the most recent jobs that were started with `watch`.
const MAX_WITH_RESULTS: usize = 4;

/// If the node that coordinates a job sends no report for this long, it is presumed lost.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(8);

/// The longest time that a new job waits for each of its nodes to have a worker. Without this wait, a short job would
/// run entirely on the first worker to start.
const WORKER_WAIT_MS: u64 = 2000;

/// How long a job that is limited to a number of nodes waits for workers on the chosen nodes. After that, it accepts a
/// worker on any node.
const CHOSEN_NODES_MS: u64 = 20_000;

#[derive(Clone, Debug)]
struct Entry {
    ticket: Ticket,
    coordinator: NodeId,
    last_report: Moment,
    progress: JobProgress,
    cancelled_by: Option<String>,
    is_in_rush: bool,
    cores: Cores,
    workers: Vec<Worker>,
    spans: Vec<JobSpan>,
}

impl Entry {
    fn is_running(&self) -> bool {
        self.progress.state == JobState::Running
    }

    fn view(&self, state: &State) -> Job {
        let ticket = &self.ticket;
        Job {
            id: ticket.id.clone(),
            function: ticket.function.name().to_owned(),
            namespace: ticket.function.namespace().to_owned(),
            started_by: match &ticket.starter {
                Starter::User(user) => user.clone(),
                Starter::Function(name) => name.to_string(),
            },
            coordinator: state.node_name(self.coordinator),
            watch: ticket.watch.clone(),
            workers: if self.is_running() { self.workers.len() } else { 0 },
            progress: self.progress,
            spans: None,
        }
    }
}

/// The running and recent jobs.
#[derive(Clone, Debug, Default)]
pub struct Jobs {
    /// The jobs, oldest first.
    entries: Vec<Entry>,
    /// The replicas that were started for these jobs.
    pub crews: Crews,
}

impl Jobs {
    /// Creates an empty job list for a leader that was elected at `now`.
    pub fn new(state: &State, now: Moment) -> Self {
        Self {
            entries: Vec::new(),
            crews: Crews::inherited(state, now),
        }
    }

    /// Forgets the finished jobs whose namespace or user was removed, because the namespace or user name may identify a
    /// pupil.
    pub(crate) fn forget_removed(&mut self, state: &State) {
        let exists = |function: &FunctionName| state.namespace(function.namespace()).is_some();
        self.entries.retain(|job| {
            let has_starter = match &job.ticket.starter {
                Starter::User(user) => state.users().contains_key(user),
                Starter::Function(name) => exists(name),
            };
            job.is_running() || (has_starter && exists(&job.ticket.function))
        });
    }

    fn running(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|job| job.is_running())
    }

    /// Returns a job's index in `entries`, adding the job first if it is new.
    fn find_or_insert(&mut self, ticket: &Ticket, coordinator: NodeId, cores: Cores, now: Moment) -> usize {
        let known = self.entries.iter().position(|job| job.ticket.id == ticket.id);
        known.unwrap_or_else(|| {
            self.entries.push(Entry {
                ticket: ticket.clone(),
                coordinator,
                last_report: now,
                progress: JobProgress::default(),
                cancelled_by: None,
                is_in_rush: false,
                cores,
                workers: Vec::new(),
                spans: Vec::new(),
            });
            self.entries.len() - 1
        })
    }

    /// Admits a job. The next [`Self::update`] assigns CPU cores to it.
    ///
    /// # Errors
    /// The reason why the job cannot start.
    pub fn admit(
        &mut self,
        state: &State,
        ticket: &Ticket,
        coordinator: NodeId,
        now: Moment,
    ) -> Result<(), JobFailure> {
        if let Some(obstacle) = rights::blocking_failure(state, ticket) {
            return Err(obstacle);
        }
        let account = |ticket: &Ticket| rights::account(state, &ticket.starter);
        let max = if account(ticket) == DEFAULT_NAMESPACE {
            MAX_RUNNING_BY_DEFAULT_NAMESPACE
        } else {
            MAX_RUNNING_PER_ACCOUNT
        };
        let others = || self.running().filter(|job| job.ticket.id != ticket.id);
        if others()
            .filter(|job| account(&job.ticket) == account(ticket))
            .count()
            >= max
        {
            let message = message!(
                "jobs.too-many-own",
                "you already have {max} running jobs; wait for one to finish, or cancel it",
                max
            );
            return Err(JobFailure::new(429, message));
        }
        if others().count() >= MAX_RUNNING {
            let message = message!(
                "jobs.too-many",
                "the bramble is already running {max} jobs; try again when one has finished",
                max = MAX_RUNNING
            );
            return Err(JobFailure::new(429, message));
        }
        self.find_or_insert(ticket, coordinator, Cores::new(), now);
        Ok(())
    }

    /// Keeps the job `id` from being presumed lost while its coordinator still waits for the ticket.
    pub fn keep_alive(&mut self, id: &str, now: Moment) {
        if let Some(job) = self.entries.iter_mut().find(|job| job.ticket.id == id) {
            job.last_report = now;
        }
    }

    /// Ends the jobs whose coordinator has stopped reporting, forgets old finished jobs, and divides the CPU cores
    /// among the running jobs.
    pub fn update(&mut self, state: &State, reports: &Reports, now: Moment) {
        if self.crews.is_empty() && self.running().next().is_none() {
            return;
        }
        for job in &mut self.entries {
            if job.is_running() && now.since(job.last_report) > COORDINATOR_TIMEOUT {
                job.progress.state = JobState::Failed;
            }
        }
        let excess = (self.entries.len() - self.running().count()).saturating_sub(MAX_FINISHED);
        let ended = self.entries.extract_if(.., |job| !job.is_running());
        ended.take(excess).for_each(drop);
        let watched = self.entries.iter_mut().filter(|job| job.ticket.watch.is_some());
        for job in watched.rev().skip(MAX_WITH_RESULTS) {
            job.spans.iter_mut().for_each(|span| span.result = None);
        }
        for index in 0..self.entries.len() {
            self.entries[index].is_in_rush = growth::is_in_rush(&self.entries[index], &self.entries, now);
        }
        let running = self.entries.iter_mut().filter(|job| job.is_running());
        self.crews
            .update(&Draft::from_reports(state, reports), running.collect(), now);
    }

    /// Records a coordinator's report, and returns what its job may do next.
    pub fn report(&mut self, state: &State, from: NodeId, report: Report, now: Moment) -> Grant {
        let cores = report.nodes.iter().map(|node| (*node, 1)).collect();
        let index = self.find_or_insert(&report.ticket, from, cores, now);
        let job = &mut self.entries[index];
        (job.last_report, job.progress) = (now, report.progress);
        if let Some(known) = job.spans.len().checked_sub(report.first_span) {
            job.spans.extend(report.spans.into_iter().skip(known));
            job.spans.truncate(MAX_SPANS);
        }
        self.entries[index].workers = self.workers(state, index);
        let job = &self.entries[index];
        let cancelled = job.cancelled_by.as_ref().map(|user| {
            JobFailure::new(
                409,
                message!("jobs.cancelled", "the job was cancelled by {user}", user),
            )
        });
        let down = state
            .nodes()
            .iter()
            .filter(|(_, node)| node.phase == NodePhase::Down);
        Grant {
            workers: job.workers.clone(),
            down: down
                .map(|(id, _)| *id)
                .chain(state.removed().iter().copied())
                .collect(),
            spans: job.spans.len(),
            stop: cancelled.or_else(|| rights::blocking_failure(state, &job.ticket)),
        }
    }

    /// Returns the ready replicas that the job at `index` may use, given its assigned cores. The list alternates
    /// between nodes.
    fn workers(&self, state: &State, index: usize) -> Vec<Worker> {
        let job = &self.entries[index];
        let name = &job.ticket.function;
        let serving = versions::candidates(state, &job.ticket);
        if !versions::can_grow(state, &job.ticket) {
            return serving;
        }
        let earlier = self.entries[..index].iter();
        let earlier = earlier.filter(|other| other.is_running() && other.ticket.function == *name);
        let mut workers = BTreeSet::new();
        for (node, count) in &job.cores {
            let taken: u32 = earlier
                .clone()
                .map(|other| cores::count_on(&other.cores, node))
                .sum();
            let on_node = serving.iter().filter(|worker| worker.node == *node);
            workers.extend((0..*count).zip(on_node.skip(taken as usize)));
        }
        let lacks_a_node = workers.iter().filter(|(lane, _)| *lane == 0).count() < job.cores.len();
        if lacks_a_node && job.workers.is_empty() && job.progress.ms < WORKER_WAIT_MS {
            return Vec::new();
        }
        let awaits_chosen_nodes =
            job.ticket.nodes.is_some() && lacks_a_node && job.progress.ms < CHOSEN_NODES_MS;
        if workers.is_empty() && !awaits_chosen_nodes {
            // Give every job at least one worker, even if it has to share a core. This prevents deadlocks between
            // nested jobs.
            return serving
                .iter()
                .cycle()
                .nth(earlier.count())
                .copied()
                .into_iter()
                .collect();
        }
        workers.into_iter().map(|(_, worker)| *worker).collect()
    }

    /// Returns the number of workers that running jobs have on `node`.
    pub fn workers_on(&self, node: NodeId) -> usize {
        let all = self.running().flat_map(|job| &job.workers);
        all.filter(|worker| worker.node == node).count()
    }

    /// Returns the functions that have a running job but no ready replica. They are started as urgently as functions
    /// with a waiting call.
    pub fn unserved<'a>(&'a self, state: &'a State) -> impl Iterator<Item = FunctionName> {
        let names = self.running().map(|job| &job.ticket.function);
        names
            .filter(|name| {
                !state
                    .replicas_of(name)
                    .any(|(_, replica)| state.is_serving(replica))
            })
            .cloned()
    }

    /// Returns the functions that are waiting for a job that they started.
    pub fn callers(&self) -> BTreeSet<FunctionName> {
        let caller = |job: &Entry| match &job.ticket.starter {
            Starter::Function(name) => Some(name.clone()),
            Starter::User(_) => None,
        };
        self.running().filter_map(caller).collect()
    }

    /// Returns the jobs that `user` may see, newest first.
    pub fn list(&self, state: &State, user: &str) -> Vec<Job> {
        let visible = self
            .entries
            .iter()
            .filter(|job| rights::may_manage(state, user, &job.ticket));
        visible.rev().map(|job| job.view(state)).collect()
    }

    fn find(&self, state: &State, user: &str, id: &str) -> Option<usize> {
        let mut all = self.entries.iter();
        all.position(|job| job.ticket.id == id && rights::may_manage(state, user, &job.ticket))
    }

    /// Returns a job and its timeline, skipping the first `from` spans. Returns `None` if `user` may not see the job.
    pub fn details(&self, state: &State, user: &str, id: &str, from: usize) -> Option<Job> {
        let job = &self.entries[self.find(state, user, id)?];
        Some(Job {
            spans: Some(job.spans.get(from..).unwrap_or_default().to_vec()),
            ..job.view(state)
        })
    }

    /// Cancels a job. Returns `false` if the job does not exist or `user` may not see it.
    pub fn cancel(&mut self, state: &State, user: &str, id: &str) -> bool {
        let found = self.find(state, user, id);
        found
            .inspect(|index| self.entries[*index].cancelled_by = Some(user.to_owned()))
            .is_some()
    }
}
