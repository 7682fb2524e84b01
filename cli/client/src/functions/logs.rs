//! `bramble logs`: prints the output of a function's replicas.

use std::collections::HashMap;

use api::Timestamp;
use clap::{ArgAction, Args, ValueEnum};
use futures_util::TryStreamExt;
use http::{HeaderMap, Method};
use http_body_util::BodyExt;
use serde::Deserialize;
use tokio::io::AsyncBufReadExt;
use tokio_util::io::StreamReader;

use crate::{
    api_client::full_body,
    connection::connect::{self, Named},
    failure::{Exit, Failure},
    output::{human, out::Out},
};

/// Colours assigned to replicas in rotation.
const COLOURS: [&str; 6] = ["36", "33", "35", "32", "34", "31"];

/// Arguments of `logs`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble logs figlet                          show all lines, then follow until Ctrl-C
  bramble logs figlet --lines 0                only new lines
  bramble logs figlet --tail=false --lines 20  only the last 20 lines
  bramble logs figlet --since 10m -o json | jq -r .text")]
pub(crate) struct LogsArgs {
    #[command(flatten)]
    function: Named,

    /// Follow the logs
    #[arg(short, long, value_name = "BOOL", default_value_t = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = ArgAction::Set)]
    tail: bool,

    /// Number of earlier lines to show per replica; 0 for none, -1 for all
    #[arg(long, value_name = "NUMBER", default_value_t = -1, allow_negative_numbers = true)]
    lines: i64,

    /// Show only lines newer than a duration such as 30s, 5m or 1h
    #[arg(long, value_name = "TIME", conflicts_with = "since_time")]
    since: Option<String>,

    /// Show only lines written after a time such as 2026-11-21T10:20:30Z
    #[arg(long, value_name = "RFC3339")]
    since_time: Option<String>,

    /// Show only lines from this replica
    #[arg(long, value_name = "REPLICA")]
    instance: Option<String>,

    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Plain)]
    output: Format,
}

/// The output format for log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    /// Time, function, replica and text
    Plain,
    /// The same fields as name="value" pairs
    Keyvalue,
    /// JSON, as returned by the API
    Json,
}

/// One log line from a replica.
#[derive(Clone, Debug, Deserialize)]
struct Message {
    #[serde(default)]
    name: String,
    #[serde(default)]
    namespace: String,
    #[serde(default)]
    instance: String,
    #[serde(default)]
    timestamp: String,
    #[serde(default)]
    text: String,
}

/// Prints the logs of a function.
pub(crate) async fn logs(args: LogsArgs, out: &Out) -> Result<(), Failure> {
    let name = args.function.parse()?;
    let path = query(&args, &name, human::now())?;
    let api = args.function.target.connect(None).await?;
    let response = api
        .open(Method::GET, &path, HeaderMap::new(), full_body(""))
        .await?;
    if !response.status().is_success() {
        let failure = api.refusal(response).await;
        return Err(api.with_suggestion(failure, &name).await);
    }
    let interrupted = |error: std::io::Error| {
        Failure::new(
            Exit::Unreachable,
            format!("the log stream was interrupted: {error}. Run the command again to continue."),
        )
    };
    let data = response
        .into_body()
        .into_data_stream()
        .map_err(std::io::Error::other);
    let mut lines = StreamReader::new(data).lines();
    let mut colours = HashMap::new();
    while let Some(line) = lines.next_line().await.map_err(interrupted)? {
        match serde_json::from_str::<Message>(&line) {
            Ok(message) if args.output != Format::Json => {
                out.line(format_line(&message, args.output, out, &mut colours))?
            }
            _ if line.trim().is_empty() => {}
            _ => out.line(&line)?,
        }
    }
    Ok(())
}

fn query(args: &LogsArgs, name: &api::FunctionName, now: Timestamp) -> Result<String, Failure> {
    let mut query = form_urlencoded::Serializer::new(String::new());
    query.append_pair("name", name.name());
    query.append_pair("namespace", name.namespace());
    query.append_pair("follow", if args.tail { "true" } else { "false" });
    match args.lines {
        0 => _ = query.append_pair("history", "false"),
        1.. => _ = query.append_pair("tail", &args.lines.to_string()),
        _ => {}
    }
    if let Some(instance) = &args.instance {
        query.append_pair("instance", instance);
    }
    let since = match (&args.since, &args.since_time) {
        (Some(text), _) => {
            let age = api::text::duration::parse(text).ok_or_else(|| {
                Failure::usage(format!("--since {text}: use a duration such as 30s, 5m or 1h"))
            })?;
            let age = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
            Some(Timestamp::from_millis(now.millis().saturating_sub(age)).to_rfc3339())
        }
        (None, Some(time)) => match Timestamp::from_rfc3339(time) {
            Some(_) => Some(time.clone()),
            None => {
                return Err(Failure::usage(format!(
                    "--since-time {time}: use a time such as 2026-11-21T10:20:30Z"
                )));
            }
        },
        // Without a line count or a time, the API returns only the last few minutes.
        (None, None) if args.lines < 0 => Some(Timestamp::from_millis(0).to_rfc3339()),
        (None, None) => None,
    };
    if let Some(since) = since {
        query.append_pair("since", &since);
    }
    Ok(format!("/system/logs?{}", query.finish()))
}

fn format_line(message: &Message, format: Format, out: &Out, colours: &mut HashMap<String, usize>) -> String {
    let text = message.text.trim_end_matches(['\r', '\n']);
    let Message {
        name,
        namespace,
        instance,
        timestamp,
        ..
    } = message;
    if format == Format::Keyvalue {
        return format!(
            "timestamp=\"{timestamp}\" name=\"{name}\" namespace=\"{namespace}\" instance=\"{instance}\" text=\"{text}\""
        );
    }
    let mut source = connect::format_name(name, namespace);
    if !instance.is_empty() {
        source = format!("{source} ({instance})");
    }
    let next_colour = colours.len();
    let colour = *colours.entry(instance.clone()).or_insert(next_colour);
    if out.has_colour() {
        format!(
            "{timestamp} \x1b[{}m{source}\x1b[0m {text}",
            COLOURS[colour % COLOURS.len()]
        )
    } else {
        format!("{timestamp} {source} {text}")
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[derive(Debug, clap::Parser)]
    struct TestCli {
        #[command(flatten)]
        args: LogsArgs,
    }

    fn path(argv: &[&str]) -> Result<String, Failure> {
        let args = TestCli::parse_from(["logs"].iter().chain(argv)).args;
        let name = args.function.parse()?;
        query(&args, &name, Timestamp::from_millis(1_800_000_000_000))
    }

    #[test]
    fn flags_map_to_query_parameters() {
        let base = "/system/logs?name=env&namespace=openfaas-fn";
        let rows: [(&[&str], &str); 6] = [
            (&["env"], "&follow=true&since=1970-01-01T00%3A00%3A00Z"),
            (&["env", "--tail=false", "--lines", "20"], "&follow=false&tail=20"),
            (
                &["env", "--lines", "-1"],
                "&follow=true&since=1970-01-01T00%3A00%3A00Z",
            ),
            (&["env", "--lines", "0"], "&follow=true&history=false"),
            (
                &["env", "--since", "5m"],
                "&follow=true&since=2027-01-15T07%3A55%3A00Z",
            ),
            (
                &["env", "--instance", "r12", "--since-time", "2026-11-21T10:20:30Z"],
                "&follow=true&instance=r12&since=2026-11-21T10%3A20%3A30Z",
            ),
        ];
        for (argv, expected) in rows {
            assert_eq!(path(argv).unwrap(), format!("{base}{expected}"), "{argv:?}");
        }
        for argv in [["env", "--since", "soon"], ["env", "--since-time", "now"]] {
            assert!(path(&argv).unwrap_err().message.contains(": use a "), "{argv:?}");
        }
    }
}
