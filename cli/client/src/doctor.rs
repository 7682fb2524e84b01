//! `bramble doctor`: runs the self-test through a bramble, or directly on this machine.

use std::{
    fs,
    io::{self, IsTerminal as _},
    path::{Path, PathBuf},
    time::Duration,
};

use api::{
    doctor::{LightAnswer, Report, Verdict},
    v1::{Leader, Node},
};
use clap::Args;
use futures_util::future::LocalBoxFuture;
use http::{HeaderMap, Method};
use serde::Serialize;
use tokio::{task::spawn_blocking, time::timeout};

use super::{
    connection::connect::{Api, Target},
    failure::{Exit, Failure},
    output::out::Out,
};
use crate::api_client::full_body;

/// The default folder for a node's data.
const STATE: &str = "/var/lib/bramble";

/// The time limit for finding out whether the bramble has a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(20);

/// The time limit for one node's self-test. It is longer than the controller's own time limit for that test.
const TEST_TIMEOUT: Duration = Duration::from_secs(450);

/// The node on this machine, whether it is running or not. The program that contains the node implements this.
pub trait LocalNode {
    /// Returns the node's name.
    fn name(&self) -> String;

    /// Runs the self-test. `ask` asks the user whether the status light is blinking, and is awaited only if the test
    /// cannot tell.
    fn test<'a>(
        &'a self,
        ask: LocalBoxFuture<'a, Option<bool>>,
    ) -> LocalBoxFuture<'a, Result<Report, String>>;
}

/// The locations of the local node's files.
#[derive(Debug)]
pub struct LocalPaths {
    /// The node's data folder.
    pub state: PathBuf,
    /// The settings file, if the user named one.
    pub settings: Option<PathBuf>,
    /// The root folder of the kernel's board and sensor files.
    pub root: PathBuf,
}

/// Returns the local node with these files.
pub type OpenLocalNode = fn(LocalPaths) -> Box<dyn LocalNode>;

/// Arguments of `doctor`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble doctor                                    test all nodes, one after another
  bramble doctor pi-4b-7f2a --output report.txt     save a report to attach to a bug report
  sudo bramble doctor --local                       test this machine, without a node or a leader

If the bramble does not respond or has no leader, a Linux machine tests itself instead. Reports
contain no passwords, keys, network addresses or serial numbers.

The exit code is 1 if a check failed, otherwise 3 if a node could not be tested or the bramble did
not respond, and otherwise 0. Warnings do not affect it.")]
pub(crate) struct DoctorArgs {
    /// Names of the nodes [default: all nodes]
    #[arg(value_name = "NODE")]
    nodes: Vec<String>,

    /// Test all nodes, and never this machine instead
    #[arg(long, conflicts_with = "nodes")]
    all: bool,

    /// Test this machine directly
    #[arg(long, conflicts_with_all = ["nodes", "all", "gateway"])]
    local: bool,

    /// Also save the report to this file
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,

    /// Print and save the report as JSON
    #[arg(long)]
    json: bool,

    /// Do not ask whether the status light is blinking
    #[arg(long)]
    no_prompt: bool,

    /// Folder for the node's data [default: /var/lib/bramble]
    #[arg(
        help_heading = "This machine",
        long,
        value_name = "DIR",
        conflicts_with = "all"
    )]
    state: Option<PathBuf>,

    /// Settings file [default: the bramble.toml that the node uses]
    #[arg(
        help_heading = "This machine",
        long,
        value_name = "FILE",
        conflicts_with = "all"
    )]
    settings: Option<PathBuf>,

    /// Root folder of the kernel's board and sensor files
    #[arg(long, value_name = "DIR", default_value = "/", hide = true)]
    root: PathBuf,

    #[command(flatten)]
    target: Target,
}

/// The results for all selected nodes.
#[derive(Debug, Default, Serialize)]
struct Results {
    reports: Vec<Report>,
    untested: Vec<Untested>,
}

/// A node, or the whole bramble, that could not be tested.
#[derive(Debug, Serialize)]
struct Untested {
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<String>,
    reason: String,
}

impl Results {
    fn text(&self) -> String {
        let untested = self.untested.iter().map(|Untested { node, reason }| {
            format!(
                "{} was not tested: {reason}\n",
                node.as_deref().unwrap_or("The bramble")
            )
        });
        let sections: Vec<_> = self
            .reports
            .iter()
            .map(Report::to_string)
            .chain(untested)
            .collect();
        sections.join(&format!("\n{}\n\n", "-".repeat(72)))
    }

    fn exit(&self) -> Option<Exit> {
        if self
            .reports
            .iter()
            .any(|report| report.count(Verdict::Failed) > 0)
        {
            Some(Exit::Failed)
        } else {
            (!self.untested.is_empty()).then_some(Exit::Unreachable)
        }
    }
}

/// Runs the self-test, and prints and saves the report.
pub(crate) async fn doctor(args: DoctorArgs, open: Option<OpenLocalNode>, out: &Out) -> Result<(), Failure> {
    let results = if args.local {
        let open = open.ok_or_else(|| {
            Failure::usage("--local needs Linux; run it on a Pi, or omit it to test the bramble's nodes")
        })?;
        Results {
            reports: vec![test_locally(&args, open, out).await?],
            ..Results::default()
        }
    } else {
        test_bramble(&args, open, out).await?
    };
    let text = if args.json {
        serde_json::to_string_pretty(&results).expect("reports can be serialised") + "\n"
    } else {
        results.text()
    };
    let saved = args
        .output
        .as_ref()
        .map(|file| (file.display(), fs::write(file, &text)));
    out.raw(text.as_bytes())?;
    match saved {
        Some((file, Ok(()))) => out.note(format!("The report was saved to {file}.")),
        Some((file, Err(error))) => return Err(Failure::failed(format!("cannot write {file}: {error}"))),
        None => {}
    }
    results.exit().map_or(Ok(()), |exit| Err(Failure::new(exit, "")))
}

async fn test_bramble(args: &DoctorArgs, open: Option<OpenLocalNode>, out: &Out) -> Result<Results, Failure> {
    let api = args.target.connect(None).await?;
    let listed = async {
        find_leader(&api).await?;
        api.get::<Vec<Node>>("/api/v1/nodes").await
    };
    let nodes = match listed.await {
        Ok(nodes) => nodes,
        Err(failure) => return fall_back(args, open, failure, out).await,
    };
    if args.state.is_some() || args.settings.is_some() {
        out.note(
            "The bramble is responding, so --state and --settings do not apply. Add --local to use them.",
        );
    }
    let all: Vec<String> = nodes.into_iter().map(|node| node.name).collect();
    if let Some(name) = args.nodes.iter().find(|name| !all.contains(name)) {
        return Err(Failure::not_found(format!(
            "node {name} not found in this bramble; run `bramble nodes` to list all nodes"
        )));
    }
    let mut results = Results::default();
    for name in if args.nodes.is_empty() { &all } else { &args.nodes } {
        out.note(format!("Testing {name}. This usually takes less than a minute."));
        match test_node(&api, name, args, out).await? {
            Ok(report) => results.reports.push(report),
            Err(reason) => results.untested.push(Untested {
                node: Some(name.clone()),
                reason,
            }),
        }
    }
    Ok(results)
}

/// Succeeds if the bramble has a leader. Self-tests cannot run through the API without a leader.
async fn find_leader(api: &Api) -> Result<(), Failure> {
    let request = async {
        let response = api
            .open(Method::GET, "/api/v1/leader", HeaderMap::new(), full_body(""))
            .await?;
        let is_unavailable = response.status().is_server_error();
        match api.content(response).await {
            Err(failure) if is_unavailable => Err(Failure::new(Exit::Unreachable, failure.message)),
            other => other,
        }
    };
    let timed_out = || Failure::new(Exit::Unreachable, format!("{} did not respond", api.base()));
    let body = timeout(LEADER_TIMEOUT, request)
        .await
        .map_err(|_| timed_out())??;
    match serde_json::from_slice::<Leader>(&body) {
        Ok(_) => Ok(()),
        Err(_) => Err(Failure::new(
            Exit::Unreachable,
            format!("{} is not a working bramble", api.base()),
        )),
    }
}

/// Tests this machine directly if `failure` means that the bramble is unreachable or the user is not signed in, unless
/// the user selected other nodes.
async fn fall_back(
    args: &DoctorArgs,
    open: Option<OpenLocalNode>,
    failure: Failure,
    out: &Out,
) -> Result<Results, Failure> {
    let state = args.state.as_deref().unwrap_or(Path::new(STATE));
    let selected = open.filter(|&open| match &args.nodes[..] {
        [] => !args.all,
        [name] => state.exists() && local_node(args, open, state).is_ok_and(|node| node.name() == *name),
        _ => false,
    });
    // Fall back after "not signed in" only on a node, where root usually has no saved login. On other computers, the
    // user should sign in instead.
    let is_useful =
        failure.exit == Exit::Unreachable || (failure.exit == Exit::NotSignedIn && state.exists());
    if !is_useful {
        return Err(failure);
    }
    let Some(open) = selected else {
        let hint = "To test a Pi without the bramble, run `bramble doctor --local` on it.";
        return Err(Failure::new(failure.exit, format!("{}\n{hint}", failure.message)));
    };
    out.note(format!("{}\nTesting this machine instead.", failure.message));
    // Use a fixed reason, because the actual error contains the gateway's address, which must stay out of the report.
    let untested = (failure.exit == Exit::Unreachable).then(|| Untested {
        node: None,
        reason: "it did not respond or has no leader, so only this machine was tested".to_owned(),
    });
    Ok(Results {
        reports: vec![test_locally(args, open, out).await?],
        untested: untested.into_iter().collect(),
    })
}

/// Tests one node. An inner `Err` explains why this node was not tested. An outer `Err` is a failure that affects all
/// nodes.
async fn test_node(
    api: &Api,
    name: &str,
    args: &DoctorArgs,
    out: &Out,
) -> Result<Result<Report, String>, Failure> {
    let path = format!("/api/v1/nodes/{name}/self-test");
    let request = async {
        let response = api
            .open(Method::POST, &path, HeaderMap::new(), full_body(""))
            .await?;
        Ok::<_, Failure>((response.status().as_u16(), api.content(response).await))
    };
    let body = match timeout(TEST_TIMEOUT, request).await {
        Ok(Ok((_, Ok(body)))) => body,
        Ok(Ok((401 | 403, Err(failure)))) => return Err(failure),
        Ok(Ok((_, Err(failure)))) => return Ok(Err(failure.message)),
        Ok(Err(_)) | Err(_) => return Ok(Err("the bramble stopped responding".to_owned())),
    };
    let Ok(report) = serde_json::from_slice::<Report>(&body) else {
        return Ok(Err("its report cannot be read; update this program".to_owned()));
    };
    let Some(blinked) = ask_about_light(report.light_unconfirmed, name, args, out).await else {
        return Ok(Ok(report));
    };
    let response = api
        .send_json(Method::PUT, &format!("{path}/light"), &LightAnswer { blinked })
        .await;
    Ok(Ok(match response {
        Ok(response) => response.json(&path).unwrap_or(report),
        Err(failure) => {
            out.note(format!("Your answer was not recorded: {}", failure.message));
            report
        }
    }))
}

fn local_node(args: &DoctorArgs, open: OpenLocalNode, state: &Path) -> Result<Box<dyn LocalNode>, Failure> {
    if let Some(file) = &args.settings {
        fs::read(file)
            .map_err(|error| Failure::not_found(format!("cannot read {}: {error}", file.display())))?;
    }
    Ok(open(LocalPaths {
        state: state.to_owned(),
        settings: args.settings.clone(),
        root: args.root.clone(),
    }))
}

async fn test_locally(args: &DoctorArgs, open: OpenLocalNode, out: &Out) -> Result<Report, Failure> {
    let state = args.state.as_deref().unwrap_or(Path::new(STATE));
    let substitute =
        match fs::read_dir(state) {
            Ok(_) => None,
            // No node has run on this machine, so test the disk in a temporary folder. Prefer /var/tmp, because /tmp
            // may be in memory.
            Err(error) if error.kind() == io::ErrorKind::NotFound && args.state.is_none() => {
                let folder = tempfile::tempdir_in("/var/tmp").or_else(|_| tempfile::tempdir());
                Some(folder.map_err(|error| {
                    Failure::failed(format!("cannot create a folder for the test: {error}"))
                })?)
            }
            Err(error) => {
                let fix = match error.kind() {
                    io::ErrorKind::PermissionDenied => "run this command with sudo",
                    _ => "specify the node's data folder with --state",
                };
                return Err(Failure::failed(format!(
                    "cannot open {}: {error}; {fix}",
                    state.display()
                )));
            }
        };
    let node = local_node(
        args,
        open,
        substitute.as_ref().map_or(state, |folder| folder.path()),
    )?;
    let name = node.name();
    let report = node.test(Box::pin(ask_about_light(true, &name, args, out))).await;
    report.map_err(|reason| Failure::new(Exit::Unreachable, reason))
}

/// Asks the user whether the status light is blinking, if `is_needed` is set and there is a terminal. Returns `None` if
/// there is no answer.
async fn ask_about_light(is_needed: bool, name: &str, args: &DoctorArgs, out: &Out) -> Option<bool> {
    if !is_needed || args.no_prompt || !io::stdin().is_terminal() {
        return None;
    }
    loop {
        out.note(format!(
            "Is the status light on {name} blinking twice a second? Type y or n, or press Enter to skip:"
        ));
        // Read the answer on another thread. In a local test, this thread makes the status light blink, so it must not
        // block.
        let line = spawn_blocking(|| io::stdin().lines().next()).await.ok()??.ok()?;
        match line.trim().to_lowercase().as_str() {
            "y" | "yes" => return Some(true),
            "n" | "no" => return Some(false),
            "" => return None,
            _ => {}
        }
    }
}
