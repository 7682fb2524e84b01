//! `bramble identify` and `bramble lights`.

use std::time::Duration;

use api::{
    nodes::light::{LightSettings, QuietHours},
    v1::{Identify, WaitingNode},
};
use clap::Args;
#[cfg(target_os = "linux")]
use hardware::light::LightConfig;
use http::Method;

#[cfg(target_os = "linux")]
use super::light_preview::play;
use super::pick;
use crate::{
    connection::connect::{Api, Target},
    failure::{Exit, Failure},
    output::out::Out,
};

#[cfg(not(target_os = "linux"))]
type LightConfig = String;

/// Arguments of `identify`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble identify pi-3b-plus-7f2a              blink its status light for a minute
  bramble identify pi-3b-plus-7f2a --for 600
  bramble identify pi-3b-plus-7f2a --stop

You can also identify nodes that are waiting for admission. `bramble nodes waiting` lists them.")]
pub(crate) struct IdentifyArgs {
    /// Name of the node, or ID of a waiting node
    node: String,

    #[command(flatten)]
    target: Target,

    /// Duration in seconds
    #[arg(long = "for", value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u32).range(1..=3600))]
    seconds: u32,

    /// Stop blinking
    #[arg(long, conflicts_with = "seconds")]
    stop: bool,
}

/// Arguments of `lights`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble lights                                show the current settings
  bramble lights --brightness 20
  bramble lights --quiet 22:00-07:00
  bramble lights --quiet none
  bramble lights --demo                         preview all signals in this terminal
  bramble lights --demo --light blinkt          preview them on this node's light")]
pub(crate) struct LightsArgs {
    #[command(flatten)]
    target: Target,

    /// Brightness of all status lights in percent; 0 turns them off
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(0..=100))]
    brightness: Option<u8>,

    /// Daily quiet hours during which all status lights are off, such as 22:00-07:00, or `none`
    #[arg(long, value_name = "HOURS", value_parser = parse_quiet_hours)]
    quiet: Option<Quiet>,

    /// Preview all light signals on this computer
    #[arg(long, conflicts_with_all = ["brightness", "quiet"])]
    demo: bool,

    /// Light to preview the signals on
    #[arg(long, value_name = "LIGHT", default_value = "terminal", requires = "demo")]
    light: LightConfig,

    /// Duration of each signal in seconds
    #[arg(long, value_name = "SECONDS", default_value = "4", value_parser = parse_signal_duration, requires = "demo")]
    each: Duration,
}

#[derive(Clone, Copy, Debug)]
struct Quiet(Option<QuietHours>);

fn parse_quiet_hours(text: &str) -> Result<Quiet, String> {
    match text {
        "none" => Ok(Quiet(None)),
        hours => hours
            .parse()
            .map(|hours| Quiet(Some(hours)))
            .map_err(|error: api::nodes::light::ParseQuietHoursError| error.to_string()),
    }
}

/// Parses how long the preview shows each light signal.
fn parse_signal_duration(text: &str) -> Result<Duration, String> {
    let seconds: Option<f64> = text.parse().ok();
    seconds
        .filter(|seconds| (0.1..=3600.0).contains(seconds))
        .map(Duration::from_secs_f64)
        .ok_or_else(|| "use a number of seconds between 0.1 and 3600".to_owned())
}

/// Blinks a node's status light so that the user can find the board.
pub(crate) async fn identify(args: IdentifyArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let seconds = if args.stop { 0 } else { args.seconds };
    let path = format!("/api/v1/nodes/{}/identify", args.node);
    let body = Identify {
        seconds: Some(seconds),
    };
    match api.send_json(Method::POST, &path, &body).await {
        Err(failure) if failure.exit == Exit::NotFound => {
            // The node may be waiting for admission. If not, return the original error.
            let waiting: Vec<WaitingNode> = api.get("/api/v1/waiting").await?;
            let is_match = |node: &WaitingNode| node.name == args.node || node.id.to_string() == args.node;
            if !waiting.iter().any(is_match) {
                return Err(failure);
            }
            let path = format!("/api/v1/waiting/{}/identify", pick(waiting, &args.node)?.id);
            api.send_json(Method::POST, &path, &body).await?;
        }
        result => _ = result?,
    }
    out.line(match seconds {
        0 => format!("The light on {} is showing its status again.", args.node),
        _ => format!("The light on {} will blink for {seconds} s.", args.node),
    })
}

/// Shows or changes the light settings, or previews the signals.
pub(crate) async fn lights(args: LightsArgs, out: &Out) -> Result<(), Failure> {
    if args.demo {
        return play(args.light, args.each, out).await;
    }
    let api = args.target.connect(None).await?;
    let settings: LightSettings = api.get("/api/v1/lights").await?;
    let wanted = LightSettings {
        brightness: args.brightness.unwrap_or(settings.brightness),
        quiet: args.quiet.map_or(settings.quiet, |Quiet(hours)| hours),
    };
    if wanted != settings {
        save_settings(&api, &wanted).await?;
    }
    out.line(match wanted.quiet {
        Some(hours) => format!(
            "Light brightness is {} %. Quiet hours: {hours}.",
            wanted.brightness
        ),
        None => format!("Light brightness is {} %.", wanted.brightness),
    })
}

async fn save_settings(api: &Api, settings: &LightSettings) -> Result<(), Failure> {
    api.send_json(Method::PUT, "/api/v1/lights", settings).await?;
    Ok(())
}

#[cfg(not(target_os = "linux"))]
async fn play(_light: LightConfig, _signal_duration: Duration, _out: &Out) -> Result<(), Failure> {
    Err(Failure::usage(
        "--demo needs Linux; to see the signals, open Status lights in the portal's help",
    ))
}
