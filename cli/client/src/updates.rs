//! `bramble update`: shows node versions and installs updates.

use std::{path::Path, time::Duration};

use api::v1::{StartedUpdate, UpdateAddress, UpdatePhase, Updates};
use bytes::Bytes;
use clap::Args;
use http::{HeaderMap, Method};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

use super::{
    connection::connect::{Api, Target},
    failure::Failure,
    functions::image::{file, upload},
    output::{
        out::Out,
        table::{Column, Table},
    },
};
use crate::api_client::full_body;

/// The API's path for updates.
const PATH: &str = "/api/v1/updates";

/// Polling interval during an update.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long to retry an unresponsive node, which may itself be updating.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(120);

/// How long to retry an unresponsive node during a system update. It allows for a reboot, a failed trial of the new
/// system, and a second reboot.
const SYSTEM_UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// Arguments of `update`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble update                                    show node versions and update progress
  bramble update bramble-VERSION.update             install this version on all nodes
  bramble update bramble-VERSION-arm64-system.update  replace the whole system on SD cards
  bramble update https://example.org/bramble.update
  bramble update --address https://example.org/bramble.update
  bramble update --fetch                            check that address for a newer version
  bramble update --from-stick                       install the newest version from a USB stick
  bramble update --stop

Nodes are updated one at a time, and the update continues if this command is interrupted. If the new
version fails on a node, that node rolls back and the update stops. A system update reboots each node.")]
pub(crate) struct UpdateArgs {
    /// Update file, or a URL for the bramble to download it from
    #[arg(value_name = "FILE|URL")]
    from: Option<String>,

    #[command(flatten)]
    target: Target,

    /// Check the URL set with --address for a newer version
    #[arg(long, conflicts_with = "from")]
    fetch: bool,

    /// Install the newest update file from a USB stick that is plugged into a node
    #[arg(long, conflicts_with_all = ["from", "fetch"])]
    from_stick: bool,

    /// Stop the update; no more nodes are updated
    #[arg(long, conflicts_with_all = ["from", "fetch", "from_stick"])]
    stop: bool,

    /// Set the URL that --fetch checks (it is never checked automatically); `none` removes it
    #[arg(long, value_name = "URL", conflicts_with_all = ["from", "fetch", "from_stick", "stop"])]
    address: Option<String>,

    /// Print the API response as JSON
    #[arg(long, conflicts_with_all = ["from", "fetch", "from_stick", "stop", "address"])]
    json: bool,
}

/// Shows the versions, or updates all nodes.
pub(crate) async fn update(args: UpdateArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    if args.stop {
        request(&api, Method::DELETE, PATH, Vec::new()).await?;
        return out.line("Stopped: no more nodes will be updated.");
    }
    if let Some(address) = args.address {
        let address = Some(address).filter(|address| address != "none");
        let path = format!("{PATH}/address");
        api.send_json(Method::PUT, &path, &UpdateAddress { address })
            .await?;
        return out.line("Saved.");
    }
    let response = match args.from {
        Some(from) if from.starts_with("http://") || from.starts_with("https://") => {
            fetch(&api, Some(from)).await?
        }
        Some(from) => {
            let path = Path::new(&from);
            let length = path.metadata().map(|file| file.len());
            let length =
                length.map_err(|error| Failure::not_found(format!("cannot read {from}: {error}")))?;
            let update = file(path.to_owned());
            upload(&api, PATH, update, length, out).await?
        }
        None if args.fetch => fetch(&api, None).await?,
        None if args.from_stick => request(&api, Method::POST, &format!("{PATH}/stick"), Vec::new()).await?,
        None => return show(&api, args.json, out).await,
    };
    let StartedUpdate { version, system } = parse_response(&response)?;
    let Some(architecture) = system else {
        out.note(format!("Updating all nodes to version {version}."));
        return follow(&api, UNREACHABLE_TIMEOUT, out).await;
    };
    out.note(format!(
        "Installing system {version} ({architecture}). The nodes reboot one at a time."
    ));
    follow(&api, SYSTEM_UNREACHABLE_TIMEOUT, out).await
}

/// Asks the bramble to download an update file.
async fn fetch(api: &Api, address: Option<String>) -> Result<Bytes, Failure> {
    let body = serde_json::to_vec(&UpdateAddress { address });
    let body = body.map_err(|error| Failure::failed(error.to_string()))?;
    request(api, Method::POST, &format!("{PATH}/fetch"), body).await
}

/// Sends a request without a timeout, because it may take minutes.
async fn request(api: &Api, method: Method, path: &str, body: Vec<u8>) -> Result<Bytes, Failure> {
    let response = api.open(method, path, HeaderMap::new(), full_body(body)).await?;
    api.content(response).await
}

fn parse_response<T: DeserializeOwned>(response: &[u8]) -> Result<T, Failure> {
    serde_json::from_slice(response)
        .map_err(|error| Failure::failed(format!("the bramble sent an unexpected response: {error}")))
}

async fn show(api: &Api, json: bool, out: &Out) -> Result<(), Failure> {
    let response = api.get_response(PATH).await?.body;
    if json {
        return out.json(&response);
    }
    let updates: Updates = parse_response(&response)?;
    let mut table = Table::new([
        Column::new("NAME").flexible(),
        Column::new("VERSION"),
        Column::new("SYSTEM"),
    ]);
    for node in &updates.nodes {
        let system = node
            .system_version
            .as_ref()
            .zip(node.system_architecture.as_ref());
        let system = system.map_or_else(
            || "-".to_owned(),
            |(version, architecture)| format!("{version} ({architecture})"),
        );
        table.row([
            node.name.as_str().into(),
            node.version.as_str().into(),
            system.as_str().into(),
        ]);
    }
    out.table(&table)?;
    updates.sentences.iter().for_each(|sentence| out.note(sentence));
    if updates.on_stick.is_some() {
        out.note("Run `bramble update --from-stick` to install it on all nodes.");
    }
    Ok(())
}

/// Shows the progress of the update until it finishes.
async fn follow(api: &Api, timeout: Duration, out: &Out) -> Result<(), Failure> {
    let mut last_response = Instant::now();
    loop {
        match api.get::<Updates>(PATH).await {
            Ok(updates) => {
                last_response = Instant::now();
                let message = updates.sentences.join(" ");
                if updates.phase == UpdatePhase::Running {
                    out.progress(&message);
                } else {
                    out.clear_progress();
                    return match updates.phase {
                        UpdatePhase::Stopped => Err(Failure::failed(message)),
                        _ => out.line(message),
                    };
                }
            }
            Err(failure) if last_response.elapsed() > timeout => {
                out.clear_progress();
                return Err(failure);
            }
            Err(_) => {}
        }
        sleep(POLL_INTERVAL).await;
    }
}
