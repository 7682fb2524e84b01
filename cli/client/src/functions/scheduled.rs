//! `bramble runs`: a function's last scheduled runs.

use std::time::Duration;

use api::{
    FunctionName,
    v1::{ScheduledResult, ScheduledRun},
};
use clap::Args;

use super::describe;
use crate::{
    connection::connect::{Named, display_name},
    failure::Failure,
    output::{
        human,
        out::Out,
        table::{Cell, Column, Table, Tone, plain},
    },
};

/// Arguments of `runs`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:\n  bramble runs garden\n  bramble runs garden --logs")]
pub(crate) struct RunsArgs {
    #[command(flatten)]
    function: Named,

    /// Show the end of each run's log and response, instead of only the last line
    #[arg(long, conflicts_with = "json")]
    logs: bool,

    /// Print the API response as JSON
    #[arg(long)]
    json: bool,
}

/// Returns the API path of a function's scheduled runs.
pub(super) fn path(name: &FunctionName) -> String {
    format!("{}/scheduled-runs", describe::path(name))
}

/// Lists a function's last scheduled runs, newest first.
pub(crate) async fn list(args: RunsArgs, out: &Out) -> Result<(), Failure> {
    let (name, api) = (args.function.parse()?, args.function.target.connect(None).await?);
    let path = path(&name);
    let response = match api.get_response(&path).await {
        Ok(response) => response,
        Err(failure) => return Err(api.with_suggestion(failure, &name).await),
    };
    if args.json {
        return out.json(&response.body);
    }
    let runs: Vec<ScheduledRun> = response.json(&path).map_err(|error| api.failure(error))?;
    if runs.is_empty() {
        let name = display_name(&name);
        out.note(format!(
            "{name} has had no scheduled runs. `bramble describe {name}` shows its schedule."
        ));
    } else if args.logs {
        for run in &runs {
            out.line(out.paint(&plain(&summary(run)), Tone::Bold))?;
            output(run).try_for_each(|line| out.line(format!("  {}", plain(line))))?;
        }
    } else {
        out.table(&table(&runs))?;
    }
    if runs.iter().any(|run| run.redacted) {
        out.note("Only users who can change the function can see its runs' errors and output.");
    }
    Ok(())
}

fn table(runs: &[ScheduledRun]) -> Table {
    let mut table = Table::new([
        Column::new("DUE"),
        Column::new("TOOK").right(),
        Column::new("RESULT"),
        Column::new("DETAILS").flexible(),
    ]);
    for run in runs {
        let (result, tone) = result(run);
        let last_line = output(run).filter(|line| !line.trim().is_empty()).last();
        // A traceback's last line only repeats the error.
        let last_line = last_line.filter(|_| run.error.is_none());
        let details: Vec<&str> = cause(run).into_iter().chain(last_line).collect();
        table.row([
            due(run).into(),
            took(run).unwrap_or_else(|| "-".to_owned()).into(),
            Cell::toned(result, tone),
            details.join(": ").into(),
        ]);
    }
    table
}

/// Describes a run in one line, without its output.
pub(super) fn summary(run: &ScheduledRun) -> String {
    let took = took(run).map(|took| format!(" after {took}"));
    let cause = cause(run).map(|cause| format!(": {cause}"));
    let rest: String = took.into_iter().chain(cause).collect();
    format!("{} {}{rest}", due(run), result(run).0)
}

/// Returns the time in the bramble's time zone, in which the API sends it.
fn due(run: &ScheduledRun) -> String {
    let time = run.due.get(.."2026-12-18T02:00:00".len());
    time.unwrap_or(&run.due).replace('T', " ")
}

fn took(run: &ScheduledRun) -> Option<String> {
    run.duration_ms
        .map(Duration::from_millis)
        .map(human::milliseconds)
}

fn result(run: &ScheduledRun) -> (String, Tone) {
    let (word, tone) = match run.result {
        ScheduledResult::Running => ("running", Tone::Plain),
        ScheduledResult::Succeeded => ("succeeded", Tone::Good),
        ScheduledResult::Failed => ("failed", Tone::Bad),
        ScheduledResult::TimedOut => ("timed out", Tone::Bad),
        ScheduledResult::Unknown => ("unknown", Tone::Fair),
        ScheduledResult::NotStarted => ("not started", Tone::Bad),
        ScheduledResult::Skipped => ("skipped", Tone::Dim),
        ScheduledResult::Missed => ("missed", Tone::Fair),
    };
    let remarks = [
        (run.count > 1).then(|| format!(" ({} runs)", run.count)),
        (run.attempts > 1).then(|| format!(" (attempt {})", run.attempts)),
        run.will_retry.then(|| ", will be retried".to_owned()),
    ];
    (
        word.to_owned() + &remarks.into_iter().flatten().collect::<String>(),
        tone,
    )
}

fn cause(run: &ScheduledRun) -> Option<&str> {
    run.error.as_deref().or(run.reason.as_deref())
}

fn output(run: &ScheduledRun) -> impl Iterator<Item = &str> {
    run.log.lines().chain(run.response.lines())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn table_shows_the_time_the_result_and_the_last_line() {
        let runs = json!([
            {"due": "2026-12-18T02:00:04+01:00", "count": 3, "attempts": 0, "result": "skipped", "reason": "busy"},
            {"due": "2026-12-18T02:00:02+01:00", "count": 1, "attempts": 1, "result": "succeeded", "duration_ms": 8000, "log": "one\ntwo"},
        ]);
        let runs: Vec<ScheduledRun> = serde_json::from_value(runs).unwrap();
        let text = table(&runs).render(None, false);
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let expected = "2026-12-18 02:00:04 - skipped (3 runs) busy 2026-12-18 02:00:02 8.00 s succeeded two";
        assert!(text.ends_with(expected), "{text}");
        assert_eq!(summary(&runs[1]), "2026-12-18 02:00:02 succeeded after 8.00 s");
    }
}
