//! Drives this node's status light, which combines the leader's signal with the node's local state.
//!
//! The agent must confirm the signal continuously, so the light turns off within two seconds if the process hangs or is
//! killed.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};

use api::nodes::light::Light;
use hardware::{
    doctor::Foreign,
    light::{LightConfig, Player},
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

mod merge;

pub use merge::{LocalStatus, Stage, merge};

/// The interval between confirmations of the signal. A player drops a signal 1.5 s after its last confirmation.
const CONFIRM: Duration = Duration::from_millis(500);

/// The time limit for turning the light off when the node stops.
const GO_DARK: Duration = Duration::from_secs(1);

/// Controls this node's light. Clones control the same one.
#[derive(Clone, Debug)]
pub struct NodeLight {
    began: Instant,
    own: Arc<watch::Sender<LocalStatus>>,
    /// The setting of each light that is being driven, and its error if it does not work.
    lamps: Arc<watch::Sender<BTreeMap<String, Option<String>>>>,
}

impl Default for NodeLight {
    fn default() -> Self {
        Self {
            began: Instant::now(),
            own: Arc::default(),
            lamps: Arc::default(),
        }
    }
}

impl NodeLight {
    /// Sets this node's stage.
    pub fn stage(&self, stage: Stage) {
        self.own.send_if_modified(|own| {
            let changed = own.stage != stage;
            own.stage = stage;
            changed
        });
    }

    /// Blinks the identification signal for this duration, while the node waits to be admitted.
    pub fn identify(&self, long: Duration) {
        let until = self.began.elapsed().saturating_add(long);
        self.own.send_modify(|own| own.identify_until = Some(until));
    }

    /// Blinks the identification signal for this duration, at any stage. A duration of zero stops it.
    pub(crate) fn blink_for_test(&self, duration: Duration) {
        let until = self.began.elapsed().saturating_add(duration);
        self.own.send_modify(|own| own.test_until = Some(until));
    }

    /// Waits for the lights to try the current signal, then returns the setting and any error of each.
    pub(crate) async fn lamps(&self) -> Vec<(String, Option<Foreign>)> {
        sleep(3 * CONFIRM).await;
        let lamps = self.lamps.borrow().clone().into_iter();
        lamps
            .map(|(name, error)| (name, error.as_deref().map(Foreign::new)))
            .collect()
    }

    /// Sets whether a USB stick is being written to, and must not be removed.
    pub(crate) fn keep_plugged(&self, keep: bool) {
        self.own.send_modify(|own| own.keep_plugged = keep);
    }

    /// Records the signal from the leader's response.
    pub(crate) fn told(&self, light: Light) {
        let now = self.began.elapsed();
        self.own.send_modify(|own| {
            if matches!(own.stage, Stage::Starting | Stage::Looking | Stage::Waiting) {
                own.stage = Stage::Member;
            }
            own.told = Some((light, now));
        });
    }

    /// Drives the light that `config` names until `stop` is cancelled. `root` is the root of the machine's files. A
    /// broken light is logged once, and never makes the node unhealthy.
    pub async fn drive(self, config: LightConfig, root: PathBuf, dark: CancellationToken) {
        let complain = |error| {
            warn!(
                error = &error as &dyn std::error::Error,
                "the status light is not working; the node is unaffected"
            )
        };
        let name = (config != LightConfig::None).then(|| config.to_string());
        match Player::start(config, root, complain) {
            Ok(player) => self.play_as(name, player, dark).await,
            Err(error) => warn!(%error, "failed to start the status light; the node is unaffected"),
        }
    }

    /// Shows the signals on `player` until `stop` is cancelled.
    pub async fn play(self, player: Player, dark: CancellationToken) {
        self.play_as(None, player, dark).await;
    }

    /// Like [`Self::play`], and records the light's state for the self-test if it has a `name`.
    async fn play_as(self, name: Option<String>, player: Player, dark: CancellationToken) {
        let mut changes = self.own.subscribe();
        loop {
            let status = merge(&changes.borrow_and_update(), self.began.elapsed());
            player.set(status);
            if let Some(name) = &name {
                self.lamps
                    .send_modify(|lamps| _ = lamps.insert(name.clone(), player.problem()));
            }
            tokio::select! {
                () = dark.cancelled() => break,
                // The sender lives as long as `self`.
                _ = changes.changed() => {}
                () = tick::next(CONFIRM) => {}
            }
        }
        // The player's thread may be slow or stuck, and must not prevent the node from stopping.
        let (ended, end) = tokio::sync::oneshot::channel();
        std::thread::spawn(move || {
            drop(player);
            _ = ended.send(());
        });
        if timeout(GO_DARK, end).await.is_err() {
            warn!("the status light is not responding; leaving it as it is");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hardware::light::{Frame, lamp::Memory};

    /// Waits until the lamp shows a frame that is `wanted`.
    async fn shows(lamp: &Memory, wanted: impl Fn(&Frame) -> bool) {
        wait::until_async("the lamp to show the frame", async || {
            lamp.taken().iter().any(&wanted)
        })
        .await;
    }

    #[test]
    fn the_light_turns_off_within_two_seconds_of_a_hang() {
        let lamp = Memory::default();
        let player = Player::on(Box::new(lamp.clone()), |_| ()).unwrap();
        let light = NodeLight::default();
        light.told(Light::default());
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        runtime.block_on(async {
            let driving = tokio::spawn(light.play(player, CancellationToken::new()));
            shows(&lamp, |frame| frame.level > 0).await;
            // Simulates a hang by blocking the only thread that could confirm the signal.
            std::thread::sleep(Duration::from_millis(1900));
            // The player's thread may be late. Its own tests check the two seconds with a simulated clock.
            wait::until("the light to turn off", || {
                lamp.taken().last() == Some(&Frame::DARK)
            });
            driving.abort();
        });
    }

    #[tokio::test]
    async fn a_stuck_light_does_not_prevent_shutdown() {
        /// A lamp that blocks forever.
        struct Stuck;
        impl hardware::light::Lamp for Stuck {
            fn show(&mut self, _: &Frame) -> Result<(), hardware::light::LightError> {
                loop {
                    std::thread::park();
                }
            }
        }
        let player = Player::on(Box::new(Stuck), |_| ()).unwrap();
        let dark = CancellationToken::new();
        let driving = tokio::spawn(NodeLight::default().play(player, dark.clone()));
        sleep(Duration::from_millis(100)).await;
        dark.cancel();
        timeout(wait::LIMIT, driving).await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn the_lamp_shows_the_signal_from_the_leader_until_the_node_stops() {
        let lamp = Memory::default();
        let player = Player::on(Box::new(lamp.clone()), |_| ()).unwrap();
        let (light, dark) = (NodeLight::default(), CancellationToken::new());
        let driving = tokio::spawn(light.clone().play(player, dark.clone()));
        light.told(Light::of(api::nodes::light::LightSignal::WarningHeat));
        let wanted = hardware::light::frame(&merge(&light.own.borrow(), Duration::ZERO), Duration::ZERO);
        shows(&lamp, |frame| *frame == wanted).await;
        dark.cancel();
        driving.await.unwrap();
    }
}
