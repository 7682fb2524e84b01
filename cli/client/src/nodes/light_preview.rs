//! `bramble lights --demo`, which uses the node's light drivers and so needs Linux.

use std::{path::Path, time::Duration};

use api::nodes::light::{Light, LightSettings, LightSignal};
use hardware::light::{LightConfig, Player, lamp, svg};
use tokio::time::{Instant, sleep, sleep_until};

use crate::{failure::Failure, output::out::Out};

/// How often the preview sets the light signal again, because the signal player stops showing a signal that is not
/// refreshed.
const REFRESH_INTERVAL: Duration = Duration::from_millis(500);

/// Shows every documented light signal in turn, at the default brightness.
pub(super) async fn play(light: LightConfig, signal_duration: Duration, out: &Out) -> Result<(), Failure> {
    let lamp = match lamp::open(&light, Path::new("/")) {
        Ok(Some(lamp)) => lamp,
        Ok(None) => {
            return Err(Failure::usage(
                "the light `none` cannot show signals: choose another with --light",
            ));
        }
        Err(error) => return Err(Failure::failed(api::text::with_causes(&error))),
    };
    let on_error = |error: hardware::light::LightError| report_error(&error);
    let player = Player::with_lamp(lamp, on_error)
        .map_err(|error| Failure::failed(format!("failed to start the light: {error}")))?;
    for signal in LightSignal::ALL.iter().copied() {
        let look = signal.look();
        out.line(format!("{} ({})", look.meaning, look.rhythm))?;
        let deadline = Instant::now() + signal_duration;
        while Instant::now() < deadline {
            player.set(Light {
                brightness: LightSettings::BRIGHTNESS,
                ..svg::example(signal)
            });
            tokio::select! {
                () = sleep(REFRESH_INTERVAL) => {}
                () = sleep_until(deadline) => {}
            }
        }
        out.line("")?;
    }
    Ok(())
}

/// Prints a status light error to standard error.
#[expect(clippy::print_stderr, reason = "errors belong on standard error")]
fn report_error(error: &dyn std::error::Error) {
    eprintln!("bramble: {}", api::text::with_causes(error));
}
