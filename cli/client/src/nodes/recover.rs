//! `bramble recover`: restores the bramble from one node's copy of the state after a permanent loss of quorum.

use std::{
    io::{self, BufRead as _, IsTerminal as _},
    time::Duration,
};

use api::v1::{Leader, Recover};
use clap::Args;
use http::Method;
use tokio::time::{Instant, sleep};

use crate::{connection::connect::Target, failure::Failure, output::out::Out};

/// How long to wait for a new leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Arguments of `recover`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble recover --gateway http://192.168.1.20:8080                 prompts for the bramble's name
  bramble recover --gateway http://192.168.1.20:8080 --yes garden    for scripts

Use this only if the bramble has no leader because its controllers are broken or permanently lost.
If they are just switched off, plug them in instead. Changes that did not reach any remaining node
will be lost.")]
pub(crate) struct RecoverArgs {
    /// Do not ask for confirmation; NAME is the name of the bramble
    #[arg(long, value_name = "NAME")]
    yes: Option<String>,

    #[command(flatten)]
    target: Target,
}

/// Recovers the bramble and waits until it accepts changes again.
pub(crate) async fn recover(args: RecoverArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let bramble = match args.yes {
        Some(name) => name,
        None => prompt_for_name(out, api.base())?,
    };
    let body = Recover { bramble };
    api.send_json(Method::POST, "/api/v1/recover", &body).await?;
    let deadline = Instant::now() + LEADER_TIMEOUT;
    loop {
        sleep(POLL_INTERVAL).await;
        match api.get::<Leader>("/api/v1/leader").await {
            Ok(leader) => {
                return out.line(format!(
                    "Recovered: {} accepts changes again, using the state on {}. The other nodes will \
                     follow within seconds, as will any that return later. To bring back the apps of a lost \
                     node, run `bramble replace NODE`.",
                    body.bramble, leader.name
                ));
            }
            Err(failure) if Instant::now() >= deadline => {
                return Err(Failure::failed(format!(
                    "the bramble still has no leader after {} s: {}. Check the node's log for the cause",
                    LEADER_TIMEOUT.as_secs(),
                    failure.message
                )));
            }
            Err(_) => {}
        }
    }
}

/// Asks the user to confirm by typing the bramble's name.
fn prompt_for_name(out: &Out, base: &str) -> Result<String, Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::usage(
            "cannot ask for confirmation without a terminal: use --yes with the name of the bramble",
        ));
    }
    out.note(format!(
        "This restarts the bramble from the state on {base}. Changes stored only on the lost nodes will be \
         lost permanently.\nType the name of the bramble to continue:"
    ));
    let mut name = String::new();
    let read = io::stdin().lock().read_line(&mut name);
    read.map_err(|error| Failure::failed(format!("cannot read the name: {error}")))?;
    match name.trim() {
        "" => Err(Failure::failed("nothing was changed")),
        name => Ok(name.to_owned()),
    }
}
