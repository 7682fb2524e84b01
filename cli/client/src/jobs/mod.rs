//! `bramble job`, which manages jobs. The command that starts a job is in [`map`].

mod input;
pub(super) mod map;
mod progress;

use std::time::Duration;

use api::{
    jobs::{Job, JobLimits, JobState},
    text::duration,
};
use clap::{Args, Subcommand};
use http::Method;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::{
    connection::connect::{self, Listing, Target},
    failure::Failure,
    output::{
        human,
        out::Out,
        table::{Cell, Column, Table, Tone},
    },
};

const JOBS: &str = "/api/v1/jobs";
const LIMITS: &str = "/api/v1/job-limits";

/// Subcommands of `job`.
#[derive(Debug, Subcommand)]
pub(crate) enum JobCommand {
    /// List running and recent jobs
    #[command(alias = "ls", after_help = "Example:\n  bramble job list")]
    List(Listing),
    /// Cancel a running job
    #[command(after_help = "Example:\n  bramble job cancel ID")]
    Cancel(CancelArgs),
    /// Show or set the limits for jobs
    #[command(
        after_help = "Examples:\n  bramble job limits\n  bramble job limits --time 30m --borrowed-workers 8"
    )]
    Limits(LimitsArgs),
}

/// Arguments of `job cancel`.
#[derive(Args, Debug)]
pub(crate) struct CancelArgs {
    /// The job's id, from `bramble job list`
    id: String,

    #[command(flatten)]
    target: Target,
}

/// Arguments of `job limits`.
#[derive(Args, Debug)]
pub(crate) struct LimitsArgs {
    /// How long a job may run, such as 30m
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    time: Option<u32>,

    /// How many workers a namespace may borrow beyond its quota
    #[arg(long, value_name = "N")]
    borrowed_workers: Option<u32>,

    #[command(flatten)]
    target: Target,
}

pub(super) fn seconds(text: &str) -> Result<u32, &'static str> {
    let seconds = duration::parse(text).and_then(|time| u32::try_from(time.as_secs()).ok());
    seconds.ok_or("use a duration such as 90s, 30m or 2h")
}

/// Runs the subcommand.
pub(crate) async fn run(command: JobCommand, out: &Out) -> Result<(), Failure> {
    match command {
        JobCommand::List(listing) => list(listing, out).await,
        JobCommand::Cancel(args) => cancel(args, out).await,
        JobCommand::Limits(args) => limits(args, out).await,
    }
}

async fn list(listing: Listing, out: &Out) -> Result<(), Failure> {
    let Some(jobs) = listing.get::<Vec<Job>>(JOBS, out).await? else {
        return Ok(());
    };
    if jobs.is_empty() {
        out.note("There are no running or recent jobs. Use `bramble map` to start one.");
        return Ok(());
    }
    let mut table = Table::new([
        Column::new("JOB"),
        Column::new("FUNCTION").flexible(),
        Column::new("STARTED BY").drop_priority(1),
        Column::new("STATE"),
        Column::new("ITEMS").right(),
        Column::new("FAILED").right(),
        Column::new("WORKERS").right().drop_priority(2),
        Column::new("TIME").right(),
    ]);
    for job in jobs {
        let progress = job.progress;
        let total = progress.total.map(|total| format!("/{total}"));
        table.row([
            job.id.into(),
            connect::format_name(&job.function, &job.namespace).into(),
            job.started_by.into(),
            match progress.state {
                JobState::Running => Cell::toned("running", Tone::Good),
                JobState::Finished => "finished".into(),
                JobState::Cancelled => "cancelled".into(),
                JobState::Failed => Cell::toned("failed", Tone::Bad),
            },
            format!("{}{}", progress.done, total.unwrap_or_default()).into(),
            progress.failed.to_string().into(),
            job.workers.to_string().into(),
            human::milliseconds(Duration::from_millis(progress.ms)).into(),
        ]);
    }
    out.table(&table)
}

async fn cancel(CancelArgs { id, target }: CancelArgs, out: &Out) -> Result<(), Failure> {
    let api = target.connect(None).await?;
    let path = format!("{JOBS}/{}", utf8_percent_encode(&id, NON_ALPHANUMERIC));
    if api.get::<Job>(&path).await?.progress.state != JobState::Running {
        return out.line(format!("Job {id} has already ended."));
    }
    api.send_json(Method::DELETE, &path, &()).await?;
    out.line(format!("Cancelled: job {id}."))
}

async fn limits(args: LimitsArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let current: JobLimits = api.get(LIMITS).await?;
    let limits = JobLimits {
        time_limit_s: args.time.unwrap_or(current.time_limit_s),
        borrowed_workers: args.borrowed_workers.unwrap_or(current.borrowed_workers),
    };
    if limits != current {
        api.send_json(Method::PUT, LIMITS, &limits).await?;
    }
    let time = human::duration(Duration::from_secs(limits.time_limit_s.into()));
    out.line(format!("Time limit: {time}"))?;
    out.line(format!("Workers beyond a quota: {}", limits.borrowed_workers))
}
