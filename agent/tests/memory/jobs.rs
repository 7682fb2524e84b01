//! Coordinates jobs: reports to the leader, and sends an item to each free worker that it grants.

use api::jobs::{
    JobProgress, JobState,
    protocol::{Report, Starter, Ticket},
};

use crate::{
    calls::{CallId, Target},
    script::{Ms, Style, TIME_LIMIT, Work, index_of},
    world::World,
};

/// The time that one item takes.
const ITEM: Ms = 700;

pub(crate) struct Job {
    ticket: Ticket,
    coordinator: usize,
    started_at: Ms,
    items: u64,
    sent: u64,
}

impl World {
    pub(crate) fn start_job(&mut self, caller: CallId, coordinator: usize, items: u64) {
        let function = &self.leader.names[self.calls[&caller].work.function];
        let ticket = Ticket {
            id: caller.to_string(),
            function: function.clone(),
            starter: Starter::Function(function.clone()),
            replica: None,
            nodes: None,
            watch: None,
            time_limit_s: 600,
            source: None,
            hides_errors: false,
            admitted: None,
            basis: None,
        };
        let now = self.moment();
        let admitted =
            self.leader
                .memory
                .jobs
                .admit(&self.leader.state, &ticket, self.pis[coordinator].id, now);
        if admitted.is_ok() {
            self.jobs.insert(
                caller,
                Job {
                    ticket,
                    coordinator,
                    started_at: self.now,
                    items,
                    sent: 0,
                },
            );
        }
    }

    pub(crate) fn advance_jobs(&mut self) {
        for (caller, mut job) in std::mem::take(&mut self.jobs) {
            if self.advance_job(caller, &mut job) {
                self.jobs.insert(caller, job);
            } else {
                self.end_if_answered(caller);
            }
        }
    }

    /// Returns whether the job continues.
    fn advance_job(&mut self, caller: CallId, job: &mut Job) -> bool {
        let done = job.sent - self.children(caller).count() as u64;
        let ms = self.now - job.started_at;
        let continues = done < job.items && ms < TIME_LIMIT / 2 && self.calls.contains_key(&caller);
        let report = Report {
            ticket: job.ticket.clone(),
            progress: JobProgress {
                state: if continues {
                    JobState::Running
                } else {
                    JobState::Finished
                },
                done,
                failed: 0,
                total: Some(job.items),
                ms,
            },
            nodes: [].into(),
            first_span: 0,
            spans: Vec::new(),
        };
        let now = self.moment();
        let grant =
            self.leader
                .memory
                .jobs
                .report(&self.leader.state, self.pis[job.coordinator].id, report, now);
        for worker in grant.workers {
            let target = Target {
                pi: self.pi_of(worker.node),
                replica: worker.replica,
            };
            let is_free = !self.children(caller).any(|item| item.is_at(worker.replica));
            if continues && job.sent < job.items && is_free && self.accepts(target) {
                job.sent += 1;
                let work = Work::new(index_of(&job.ticket.function), ITEM).styled(Style::Item);
                let item = self.add_call(work, job.coordinator, Some(caller));
                self.send(item, target);
            }
        }
        continues
    }
}
