//! Runs the node's status lights for as long as the node runs.

use std::path::Path;

use agent::{NodeLight, Stage};
use api::settings::Written;
use hardware::light::LightConfig;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::card::log_setting_problem;

/// The lights of this node, all showing the same signal.
#[derive(Debug)]
pub(crate) struct Lights {
    light: NodeLight,
    dark: CancellationToken,
    shining: JoinSet<()>,
}

impl Lights {
    /// Starts the configured lights on the machine whose file system is at `root`.
    pub(crate) fn start(configs: Vec<LightConfig>, root: &Path) -> Self {
        let (light, dark, mut shining) = (NodeLight::default(), CancellationToken::new(), JoinSet::new());
        for config in configs {
            shining.spawn(light.clone().drive(config, root.to_owned(), dark.clone()));
        }
        Self { light, dark, shining }
    }

    /// The handle that controls them all.
    pub(crate) fn light(&self) -> NodeLight {
        self.light.clone()
    }

    /// Turns the lights off, and returns control of the LEDs to the kernel. This is the node's last action, although
    /// the system may still be running.
    pub(crate) async fn go_dark(mut self) {
        self.light.stage(Stage::Leaving);
        self.dark.cancel();
        while self.shining.join_next().await.is_some() {}
    }
}

/// Selects the lights from the command line, or else from the SD card, or else the board's own. Invalid entries are
/// logged and ignored.
pub(crate) fn wanted(told: &[LightConfig], card: &[Written]) -> Vec<LightConfig> {
    if !told.is_empty() {
        return told.to_vec();
    }
    if card.is_empty() {
        return vec![LightConfig::default()];
    }
    let mut lights: Vec<LightConfig> = Vec::new();
    for written in card {
        let light: LightConfig = match written.text.parse() {
            Ok(light) => light,
            Err(error) => {
                log_setting_problem(written, format!("light: {error}"));
                continue;
            }
        };
        let taken = lights.iter().flat_map(LightConfig::pins);
        match taken.copied().find(|pin| light.pins().contains(pin)) {
            Some(pin) => log_setting_problem(
                written,
                format!("light: two lights use GPIO {pin}; only the first is used"),
            ),
            None => lights.push(light),
        }
    }
    lights
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_overrides_the_card_which_overrides_the_board_light() {
        let written = |text: &str| Written {
            line: 1,
            text: text.to_owned(),
        };
        let card = ["blinkt", "gpio:99", "led:ACT"].map(written);
        assert_eq!(wanted(&[], &[]), [LightConfig::Onboard]);
        assert_eq!(wanted(&[LightConfig::None], &card), [LightConfig::None]);
        assert_eq!(
            wanted(&[], &card),
            ["blinkt".parse().unwrap(), "led:ACT".parse().unwrap()]
        );
        let twice = ["rgb:17,27,22", "gpio:27", "gpio:5"].map(written);
        assert_eq!(wanted(&[], &twice).len(), 2, "each pin belongs to one light");
    }
}
