//! `bramble problems`: lists and mutes problems.

pub(super) mod notifications;

use api::{
    nodes::sensors::Severity,
    problems::{ListedProblem, MuteProblem, ProblemList},
};
use clap::{Args, Subcommand};
use http::Method;

use super::{
    connection::connect::Target,
    failure::Failure,
    output::{
        human,
        out::Out,
        table::{Tone, plain},
    },
};

const PATH: &str = "/api/v1/problems";

/// Arguments of `problems`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble problems
  bramble problems mute node-lost:pi-4b-7f2a

The exit code is 1 if there is a problem that is not muted; advice does not count. To be told
about problems, see `bramble notifications --help`.")]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct ProblemsArgs {
    #[command(subcommand)]
    command: Option<ProblemsCommand>,

    /// Print the API response as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Subcommand)]
enum ProblemsCommand {
    /// Ignore a problem until it ends
    #[command(after_help = "Examples:
  bramble problems mute node-lost:pi-4b-7f2a
  bramble problems mute heat:pi-4b-7f2a --always")]
    Mute {
        /// Keep it muted if it ends and begins again
        #[arg(long)]
        always: bool,

        #[command(flatten)]
        problem: Selection,
    },
    /// Report a muted problem again
    #[command(after_help = "Examples:
  bramble problems unmute heat:pi-4b-7f2a")]
    Unmute(Selection),
}

#[derive(Args, Debug)]
struct Selection {
    /// Id of the problem, as shown by `bramble problems`
    #[arg(value_parser = parse_id)]
    id: String,

    #[command(flatten)]
    target: Target,
}

fn parse_id(text: &str) -> Result<String, &'static str> {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-_.:".contains(letter);
    if !text.is_empty() && text.chars().all(is_allowed) {
        Ok(text.to_owned())
    } else {
        Err("use an id from `bramble problems`, such as node-lost:pi-4b-7f2a")
    }
}

/// Lists, mutes or unmutes problems.
pub(crate) async fn run(args: ProblemsArgs, out: &Out) -> Result<(), Failure> {
    let (Selection { id, target }, method, always, result) = match args.command {
        None => return list(&args.target, args.json, out).await,
        Some(ProblemsCommand::Mute { problem, always }) => {
            let result = if always {
                "muted until you unmute it"
            } else {
                "muted until it ends"
            };
            (problem, Method::PUT, always, result)
        }
        Some(ProblemsCommand::Unmute(problem)) => (problem, Method::DELETE, false, "no longer muted"),
    };
    let api = target.connect(None).await?;
    api.send_json(method, &format!("{PATH}/{id}/mute"), &MuteProblem { always })
        .await?;
    out.line(format!("{id} is {result}."))
}

async fn list(target: &Target, as_json: bool, out: &Out) -> Result<(), Failure> {
    let api = target.connect(None).await?;
    let response = api.get_response(PATH).await?;
    let list: ProblemList = response.json(api.base()).map_err(|error| api.failure(error))?;
    if as_json {
        out.json(&response.body)?;
    } else {
        if list.problems.is_empty() {
            out.line("No problems.")?;
        }
        for problem in list.problems.iter().chain(&list.advice) {
            print(problem, out)?;
        }
        for ListedProblem {
            details,
            active,
            always_muted,
            ..
        } in &list.muted
        {
            let label = if *always_muted { "Always muted" } else { "Muted" };
            let title = if *active {
                &details.title
            } else {
                "not occurring now"
            };
            out.line(out.paint(&plain(&format!("{label}: {} ({title})", details.id)), Tone::Dim))?;
        }
    }
    if list.problems.is_empty() {
        Ok(())
    } else {
        Err(Failure::failed(""))
    }
}

fn print(ListedProblem { details, since, .. }: &ListedProblem, out: &Out) -> Result<(), Failure> {
    let (label, tone) = if details.severity == Severity::Serious {
        ("Serious", Tone::Bad)
    } else if details.is_advice() {
        ("Advice", Tone::Fair)
    } else {
        ("Warning", Tone::Fair)
    };
    let since = since
        .as_ref()
        .map(|since| format!(" (began {})", human::ago(since, human::now())));
    let heading = format!("{label}: {}{}", details.title, since.unwrap_or_default());
    out.line(out.paint(&plain(&heading), tone))?;
    out.line(format!(
        "  {}\n  Fix: {}\n  Id:  {}\n",
        plain(&details.text),
        plain(&details.fix),
        plain(&details.id)
    ))
}
