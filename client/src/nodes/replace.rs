//! `bramble replace`: takes the steps of a replacement until one needs the user, and prints the commands for that one.

use std::time::Duration;

use api::{
    nodes::power::PowerAction,
    v1::{Adopt, Power, ReplacedApp, Replacement, ReplacementStep as Step, RescueKind, RescueStatus},
};
use clap::Args;
use http::Method;
use tokio::time::{Instant, sleep};

use crate::{
    backup::confirm,
    connection::connect::{Api, Target},
    failure::Failure,
    output::{human, out::Out, table::plain},
};

const REPLACEMENTS: &str = "/api/v1/replacements";

/// How long to wait while nothing changes. A shutdown can take five minutes.
const PATIENCE: Duration = Duration::from_secs(360);

/// How long to tolerate errors, because shutting down the old node may cause an election.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Arguments of `replace`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble replace window                      start or continue the replacement
  bramble replace window --with pi-4b-1c3d    let the Pi with the new card take over
  bramble replace window --status             show the node's contents and the next step

The command moves the node's apps away, shuts it down, and hands its name and settings to the new
card. If a step needs you, it explains what to do and exits with 1. You can interrupt it at any
time, and continue here or in the portal.")]
pub(crate) struct ReplaceArgs {
    /// Name of the node to replace
    node: String,

    /// Name or ID of the node with the new card
    #[arg(long, value_name = "NODE")]
    with: Option<String>,

    /// Do not ask before draining the node, shutting it down or giving up its card
    #[arg(short, long)]
    yes: bool,

    /// Show the current step without changing anything
    #[arg(long, conflicts_with_all = ["with", "yes", "cancel"])]
    status: bool,

    /// Like --status, but print the API response as JSON
    #[arg(long, conflicts_with_all = ["with", "yes", "cancel"])]
    json: bool,

    /// End the replacement without taking the remaining steps
    #[arg(long, conflicts_with = "with")]
    cancel: bool,

    #[command(flatten)]
    target: Target,
}

impl ReplaceArgs {
    fn path(&self) -> String {
        format!("{REPLACEMENTS}/{}", self.node)
    }

    fn ask(&self, question: &str, out: &Out) -> Result<(), Failure> {
        if self.yes {
            return Ok(());
        }
        out.note(question);
        confirm(out).map_err(|_| {
            Failure::failed("this step was not confirmed: run the command again, and type yes or add --yes")
        })
    }
}

/// Starts or continues a replacement.
pub(crate) async fn replace(args: ReplaceArgs, out: &Out) -> Result<(), Failure> {
    let (api, path, node) = (args.target.connect(None).await?, args.path(), &args.node);
    if args.json {
        return out.json(&api.get_response(&path).await?.body);
    }
    if args.cancel {
        api.send_json(Method::DELETE, &path, &()).await?;
        return out.line(format!(
            "{node} is no longer being replaced. Apps that have moved stay where they are."
        ));
    }
    let (mut current, mut is_first) = (api.get::<Replacement>(&path).await?, true);
    loop {
        for line in lines(&current) {
            out.line(line)?;
        }
        match (current.step, &args.with) {
            _ if args.status => return Ok(()),
            // A later `Start` means that the replacement was ended elsewhere, or that the new card has gone offline.
            (Step::Start, _) if is_first => {
                args.ask(&format!("Start replacing {node}?"), out)?;
                api.send_json(Method::POST, &path, &()).await?;
            }
            (Step::Rescue, _) if has(&current, RescueStatus::Movable) => {}
            (Step::SwitchOff, _) => {
                args.ask(&format!("Shut down {node} now?"), out)?;
                let body = Power {
                    action: PowerAction::Shutdown,
                };
                api.send_json(Method::POST, &format!("/api/v1/nodes/{node}/power"), &body)
                    .await?;
            }
            (Step::Adopt, Some(new)) => adopt(&api, &args, &current, new, out).await?,
            (Step::Check, _) => {}
            (Step::Done, _) => return api.send_json(Method::DELETE, &path, &()).await.map(drop),
            (Step::OnlyNode, _) => return Err(Failure::failed("")),
            _ => return Err(unfinished(node)),
        }
        let next = wait(&api, &path, current, out).await;
        out.clear_progress();
        (current, is_first) = (next?, false);
        out.line("")?;
    }
}

fn has(replacement: &Replacement, status: RescueStatus) -> bool {
    replacement.apps.iter().any(|app| app.status == status)
}

fn unfinished(node: &str) -> Failure {
    Failure::failed(format!(
        "the replacement is not finished: run `bramble replace {node}` again to continue"
    ))
}

async fn adopt(
    api: &Api,
    args: &ReplaceArgs,
    current: &Replacement,
    new: &str,
    out: &Out,
) -> Result<(), Failure> {
    let named = current
        .candidates
        .iter()
        .filter(|node| node.name == new || node.id.to_string() == new);
    let id = match Vec::from_iter(named)[..] {
        [node] => node.id,
        [] => {
            return Err(Failure::not_found(format!(
                "no node named {new} can take over; wait until it has started, and try again"
            )));
        }
        _ => {
            return Err(Failure::usage(format!(
                "several nodes are named {new}: specify the ID shown by `bramble replace {} --json`",
                args.node
            )));
        }
    };
    let confirmed = !current.warnings.is_empty();
    if confirmed {
        args.ask("Give up the data on the old card?", out)?;
    }
    let path = format!("{}/adopt", args.path());
    api.send_json(Method::POST, &path, &Adopt { id, confirmed })
        .await
        .map(drop)
}

/// Waits for the next step, or until no more apps can move.
async fn wait(api: &Api, path: &str, before: Replacement, out: &Out) -> Result<Replacement, Failure> {
    let stage = |replacement: &Replacement| (replacement.step, has(replacement, RescueStatus::Movable));
    let (mut shown, mut changed, mut responded) = (String::new(), Instant::now(), Instant::now());
    while changed.elapsed() < PATIENCE {
        match api.get::<Replacement>(path).await {
            Ok(current) if stage(&current) != stage(&before) => return Ok(current),
            Ok(current) => {
                responded = Instant::now();
                let text = progress(&current);
                if text != shown {
                    out.progress(&text);
                    (shown, changed) = (text, responded);
                }
            }
            Err(failure) if responded.elapsed() > ELECTION_TIMEOUT => return Err(failure),
            Err(_) => {}
        }
        sleep(POLL_INTERVAL).await;
    }
    Err(unfinished(&before.node))
}

fn progress(replacement: &Replacement) -> String {
    let moves = replacement.apps.iter().filter_map(|app| {
        let transfer = app.transfer.as_ref()?;
        let (done, total) = (
            human::bytes(transfer.done_bytes),
            human::bytes(transfer.total_bytes),
        );
        Some(format!("; {}: {done} of {total}", app.name))
    });
    format!("waiting{}", String::from_iter(moves))
}

/// Describes the node's contents and the current step, with the commands that the step needs.
fn lines(replacement: &Replacement) -> Vec<String> {
    let node = &replacement.node;
    let mut lines: Vec<_> = replacement
        .apps
        .iter()
        .flat_map(|app| app_lines(replacement, app))
        .collect();
    for function in &replacement.functions {
        let name = &function.name;
        lines.push(if function.ready {
            format!("Function {name}: Ready.")
        } else {
            format!("Function {name}: Not ready; see `bramble why {name}`.")
        });
    }
    if !replacement.devices.is_empty() {
        lines.push(format!("Allowed devices: {}", replacement.devices));
    }
    let warnings = replacement.warnings.iter();
    lines.extend(warnings.map(|warning| format!("Warning: {}", plain(&warning.text))));
    lines.push(plain(&replacement.sentence.text));
    let backup = "  bramble backup . --skip-unavailable-apps".to_owned();
    match replacement.step {
        Step::OnlyNode => lines.push(backup),
        Step::Rescue if !has(replacement, RescueStatus::Movable) => {
            lines.extend([backup, format!("  bramble shutdown {node}")]);
        }
        Step::Adopt => {
            for new in replacement.candidates.iter().filter(|new| new.is_new) {
                let board = if new.same_board {
                    "the same board"
                } else {
                    new.board.as_str()
                };
                let check = new
                    .fingerprint
                    .as_ref()
                    .map(|code| format!("; check that it shows the fingerprint {code}"));
                let (name, board, check) = (plain(&new.name), plain(board), check.unwrap_or_default());
                lines.push(format!(
                    "  bramble replace {node} --with {name}    # {board}{check}"
                ));
            }
            lines.push("You can also choose any other online node with --with.".to_owned());
            if replacement.is_member && has(replacement, RescueStatus::Lost) {
                lines.push(format!(
                    "To restore a backup before you have a new card, first run `bramble nodes remove {node}`."
                ));
            }
        }
        _ => {}
    }
    lines
}

fn app_lines(replacement: &Replacement, app: &ReplacedApp) -> Vec<String> {
    let (name, is_lost) = (&app.name, app.status == RescueStatus::Lost);
    let mut lines = vec![format!("App {name}: {}", plain(&app.sentence.text))];
    for source in &app.sources {
        let age = human::duration(Duration::from_secs(source.age_seconds));
        let advice = match &source.cannot_use {
            _ if !is_lost || source.kind != RescueKind::Standby => String::new(),
            Some(reason) => format!(": {}", plain(&reason.text)),
            None => format!(": bramble app recover {name}"),
        };
        lines.push(format!("  {}, {age} old{advice}", plain(&source.title.text)));
    }
    if is_lost && !replacement.is_member {
        lines.push(format!("  To use a backup: bramble restore FILE --app {name}"));
    }
    if let Some(standby) = &app.renew_standby {
        let place = standby.place.node.as_ref().map(|node| format!(" --node {node}"));
        lines.push(format!(
            "  To keep a standby copy again: bramble app standby {name} --every {}m{}",
            standby.every_minutes,
            place.unwrap_or_default()
        ));
    }
    lines
}

/// Names the apps that replaced cards have left without their data. Brambles before 0.9 cannot list them.
pub(super) async fn warn_about_lost_apps(api: &Api, out: &Out) {
    for replacement in api
        .get::<Vec<Replacement>>(REPLACEMENTS)
        .await
        .unwrap_or_default()
    {
        for app in replacement
            .apps
            .iter()
            .filter(|app| app.status == RescueStatus::Lost)
        {
            out.note(format!(
                "Warning: the data of app {} was on the old card. Run `bramble replace {}` to restore it.",
                app.name, replacement.node
            ));
        }
    }
}
