//! `bramble notifications`: configures and tests notifications and the heartbeat.

use api::problems::{NewHeartbeat, NewReceiver, NotificationFormat, Notifications, SecretUrl};
use clap::Args;
use http::Method;

use crate::{
    connection::connect::Target,
    failure::Failure,
    output::{out::Out, table::plain},
    passwords,
};

const PATH: &str = "/api/v1/notifications";
const RECEIVER: &str = "/api/v1/notifications/receiver";
const HEARTBEAT: &str = "/api/v1/notifications/heartbeat";

/// Arguments of `notifications`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble notifications                                      show the status
  bramble notifications --ntfy https://ntfy.sh/TOPIC --test
  cat address.txt | bramble notifications --webhook -
  bramble notifications --heartbeat https://hc-ping.com/UUID

Notifications go to one receiver, so a new address replaces the previous one. Addresses are stored
encrypted and never shown again. Use - to read one from standard input, which keeps it out of your
shell's history.")]
pub(crate) struct NotificationsArgs {
    /// Send notifications to this ntfy topic
    #[arg(long, value_name = "URL", group = "receiver")]
    ntfy: Option<String>,

    /// Send notifications as JSON to this address
    #[arg(long, value_name = "URL", group = "receiver")]
    webhook: Option<String>,

    /// Stop sending notifications
    #[arg(long, group = "receiver")]
    off: bool,

    /// Request this address every 50 seconds
    #[arg(long, value_name = "URL")]
    heartbeat: Option<String>,

    /// Stop sending the heartbeat
    #[arg(long, conflicts_with = "heartbeat")]
    no_heartbeat: bool,

    /// Send a test to each address
    #[arg(long)]
    test: bool,

    /// Print the API response as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

fn read_url(argument: String) -> Result<SecretUrl, Failure> {
    Ok(SecretUrl(if argument == "-" {
        passwords::from_stdin()?
    } else {
        argument
    }))
}

/// Changes, tests and shows the settings for notifications.
pub(crate) async fn run(args: NotificationsArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let format = if args.ntfy.is_some() {
        NotificationFormat::Ntfy
    } else {
        NotificationFormat::Webhook
    };
    if let Some(url) = args.ntfy.or(args.webhook) {
        api.send_json(
            Method::PUT,
            RECEIVER,
            &NewReceiver {
                format,
                url: read_url(url)?,
            },
        )
        .await?;
    } else if args.off {
        api.send_json(Method::DELETE, RECEIVER, &()).await?;
    }
    if let Some(url) = args.heartbeat {
        api.send_json(Method::PUT, HEARTBEAT, &NewHeartbeat { url: read_url(url)? })
            .await?;
    } else if args.no_heartbeat {
        api.send_json(Method::DELETE, HEARTBEAT, &()).await?;
    }
    let status: Notifications = api.get(PATH).await?;
    // If no address is set, test the receiver anyway, because the bramble's error explains what is missing.
    let tests = [
        (
            "notification",
            RECEIVER,
            status.format.is_some() || !status.heartbeat,
        ),
        ("heartbeat", HEARTBEAT, status.heartbeat),
    ];
    for (kind, path, is_set) in tests {
        if args.test && is_set {
            let result = api.send_json(Method::POST, &format!("{path}/test"), &()).await;
            result.map_err(|error| {
                Failure::new(error.exit, format!("the test {kind} failed: {}", error.message))
            })?;
            out.note(format!("Sent a test {kind}."));
        }
    }
    if args.json {
        return out.json(&api.get_response(PATH).await?.body);
    }
    let receiver = match status.format {
        Some(NotificationFormat::Ntfy) => "ntfy",
        Some(NotificationFormat::Webhook) => "webhook",
        None => "off",
    };
    for (label, value, error) in [
        ("Notifications:", receiver, status.receiver_error),
        (
            "Heartbeat:",
            if status.heartbeat { "on" } else { "off" },
            status.heartbeat_error,
        ),
    ] {
        let error = error.map(|error| format!(", but {}", plain(&error.text)));
        out.line(format!("{label:15}{value}{}", error.unwrap_or_default()))?;
    }
    if status.pending > 0 {
        out.line(format!("{:15}{}", "Unsent:", status.pending))?;
    }
    Ok(())
}
