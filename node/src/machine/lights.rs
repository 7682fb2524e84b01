//! Runs the node's status lights for as long as the node runs.

use std::path::Path;

use agent::{NodeLight, Stage};
use hardware::light::LightConfig;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// The lights of this node, all showing the same signal.
#[derive(Debug)]
pub(crate) struct Lights {
    light: NodeLight,
    stop: CancellationToken,
    drivers: JoinSet<()>,
}

impl Lights {
    /// Starts the configured lights on the machine whose file system is at `root`.
    pub(crate) fn start(configs: Vec<LightConfig>, root: &Path) -> Self {
        let (light, stop, mut drivers) = (NodeLight::default(), CancellationToken::new(), JoinSet::new());
        for config in configs {
            drivers.spawn(light.clone().drive(config, root.to_owned(), stop.clone()));
        }
        Self { light, stop, drivers }
    }

    /// Returns the handle that controls all the lights.
    pub(crate) fn light(&self) -> NodeLight {
        self.light.clone()
    }

    /// Turns the lights off, and returns control of the LEDs to the kernel. This is the node's last action, although
    /// the system may still be running.
    pub(crate) async fn turn_off(mut self) {
        self.light.set_stage(Stage::Leaving);
        self.stop.cancel();
        while self.drivers.join_next().await.is_some() {}
    }
}

/// Selects the status lights. The command line takes precedence over the SD card's settings, and the default is the
/// onboard LEDs.
pub(crate) fn select(command_line: &[LightConfig], card: &[LightConfig]) -> Vec<LightConfig> {
    let chosen = [command_line, card].into_iter().find(|lights| !lights.is_empty());
    chosen.unwrap_or(&[LightConfig::Onboard]).to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_line_lights_override_card_settings_and_the_default() {
        let card = [LightConfig::Blinkt];
        assert_eq!(select(&[], &[]), [LightConfig::Onboard]);
        assert_eq!(select(&[], &card), card);
        assert_eq!(select(&[LightConfig::None], &card), [LightConfig::None]);
    }
}
