//! `bramble shutdown` and `bramble reboot`.

use api::{nodes::power::PowerAction, v1::Power};
use clap::{ArgGroup, Args};
use http::Method;

use crate::{connection::connect::Target, failure::Failure, output::out::Out};

/// Arguments of `shutdown` and `reboot`.
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("which").args(["nodes", "all"]).required(true)))]
pub(crate) struct PowerArgs {
    /// Names of the nodes
    #[arg(value_name = "NODE")]
    nodes: Vec<String>,

    /// All nodes; the leader goes last
    #[arg(long)]
    all: bool,

    #[command(flatten)]
    target: Target,
}

/// Shuts down or reboots nodes.
pub(crate) async fn power(args: PowerArgs, action: PowerAction, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let body = Power { action };
    if args.all {
        api.send_json(Method::POST, "/api/v1/power", &body).await?;
        out.line(match action {
            PowerAction::Shutdown => "All nodes are shutting down. The leader goes last.",
            PowerAction::Reboot => "All nodes are rebooting. The leader goes last.",
        })?;
    }
    for node in &args.nodes {
        let path = format!("/api/v1/nodes/{node}/power");
        api.send_json(Method::POST, &path, &body).await?;
        out.line(match action {
            PowerAction::Shutdown => {
                format!("{node} will shut down after other nodes have taken over its work.")
            }
            PowerAction::Reboot => format!("{node} will reboot after other nodes have taken over its work."),
        })?;
    }
    match action {
        PowerAction::Shutdown => {
            out.line("It is safe to unplug a Pi when its onboard light has stopped blinking.")
        }
        PowerAction::Reboot => Ok(()),
    }
}
