//! Drives this node's status light, which combines the leader's signal with the node's local state.
//!
//! The agent must confirm the signal continuously, so the light turns off within two seconds if the process hangs or is
//! killed.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};

use api::nodes::light::Light;
use hardware::{
    doctor::RedactedText,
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

/// How often the current signal is sent to the light's `Player` again. The player stops showing a signal 1.5 s after it
/// last received it.
const CONFIRM_INTERVAL: Duration = Duration::from_millis(500);

/// The time limit for turning the light off when the node stops.
const TURN_OFF_TIMEOUT: Duration = Duration::from_secs(1);

/// Controls this node's light. Clones control the same one.
#[derive(Clone, Debug)]
pub struct NodeLight {
    started: Instant,
    status: Arc<watch::Sender<LocalStatus>>,
    /// Maps the configuration string of each light in use to its error, or to `None` if the light works.
    lamps: Arc<watch::Sender<BTreeMap<String, Option<String>>>>,
}

impl Default for NodeLight {
    fn default() -> Self {
        Self {
            started: Instant::now(),
            status: Arc::default(),
            lamps: Arc::default(),
        }
    }
}

impl NodeLight {
    /// Sets this node's lifecycle stage.
    pub fn set_stage(&self, stage: Stage) {
        self.status.send_if_modified(|status| {
            let changed = status.stage != stage;
            status.stage = stage;
            changed
        });
    }

    /// Blinks the identification signal for this duration, while the node waits to be admitted.
    pub fn identify(&self, duration: Duration) {
        let until = self.started.elapsed().saturating_add(duration);
        self.status
            .send_modify(|status| status.identify_until = Some(until));
    }

    /// Blinks the identification signal for this duration, at any stage. A duration of zero stops it.
    pub(crate) fn blink_for_test(&self, duration: Duration) {
        let until = self.started.elapsed().saturating_add(duration);
        self.status.send_modify(|status| status.test_until = Some(until));
    }

    /// Gives the lights time to show the current signal, then returns each light's configuration string and error, if
    /// any.
    pub(crate) async fn lamps(&self) -> Vec<(String, Option<RedactedText>)> {
        sleep(3 * CONFIRM_INTERVAL).await;
        let lamps = self.lamps.borrow().clone().into_iter();
        lamps
            .map(|(name, error)| (name, error.as_deref().map(RedactedText::new)))
            .collect()
    }

    /// Sets whether the light warns against unplugging a USB stick that is being written to.
    pub(crate) fn keep_plugged(&self, keep: bool) {
        self.status.send_modify(|status| status.keep_plugged = keep);
    }

    /// Records the signal from the leader's response.
    pub(crate) fn set_leader_signal(&self, light: Light) {
        let now = self.started.elapsed();
        self.status.send_modify(|status| {
            if matches!(status.stage, Stage::Starting | Stage::Looking | Stage::Waiting) {
                status.stage = Stage::Member;
            }
            status.from_leader = Some((light, now));
        });
    }

    /// Drives the light specified by `config` until `stop` is cancelled. `root` is the root of the machine's file
    /// system. A broken light is logged once, and never makes the node unhealthy.
    pub async fn drive(self, config: LightConfig, root: PathBuf, stop: CancellationToken) {
        let log_error = |error| {
            warn!(
                error = &error as &dyn std::error::Error,
                "the status light is not working; the node is unaffected"
            )
        };
        let name = (config != LightConfig::None).then(|| config.to_string());
        match Player::start(config, root, log_error) {
            Ok(player) => self.play_as(name, player, stop).await,
            Err(error) => warn!(%error, "failed to start the status light; the node is unaffected"),
        }
    }

    /// Shows the signals on `player` until `stop` is cancelled.
    pub async fn play(self, player: Player, stop: CancellationToken) {
        self.play_as(None, player, stop).await;
    }

    /// Like [`Self::play`], but if `name` is given, also records the light's state under that name for the self-test.
    async fn play_as(self, name: Option<String>, player: Player, stop: CancellationToken) {
        let mut changes = self.status.subscribe();
        loop {
            let status = merge(&changes.borrow_and_update(), self.started.elapsed());
            player.set(status);
            if let Some(name) = &name {
                self.lamps
                    .send_modify(|lamps| _ = lamps.insert(name.clone(), player.problem()));
            }
            tokio::select! {
                () = stop.cancelled() => break,
                // `changed` cannot fail, because the sender lives as long as `self`.
                _ = changes.changed() => {}
                () = tick::next(CONFIRM_INTERVAL) => {}
            }
        }
        // The player's thread may be slow or stuck, and must not prevent the node from stopping.
        let (sender, receiver) = tokio::sync::oneshot::channel();
        std::thread::spawn(move || {
            drop(player);
            _ = sender.send(());
        });
        if timeout(TURN_OFF_TIMEOUT, receiver).await.is_err() {
            warn!("the status light is not responding; leaving it as it is");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hardware::light::{Frame, lamp::Memory};

    /// Waits until the lamp shows a frame for which `wanted` returns `true`.
    async fn wait_for_frame(lamp: &Memory, wanted: impl Fn(&Frame) -> bool) {
        wait::until_async("the lamp to show the frame", async || {
            lamp.take_frames().iter().any(&wanted)
        })
        .await;
    }

    #[test]
    fn the_light_turns_off_within_two_seconds_of_a_hang() {
        let lamp = Memory::default();
        let player = Player::with_lamp(Box::new(lamp.clone()), |_| ()).unwrap();
        let light = NodeLight::default();
        light.set_leader_signal(Light::default());
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        runtime.block_on(async {
            let driving = tokio::spawn(light.play(player, CancellationToken::new()));
            wait_for_frame(&lamp, |frame| frame.level > 0).await;
            // Simulates a hang by blocking the only thread that could confirm the signal.
            std::thread::sleep(Duration::from_millis(1900));
            // Allow extra time, because the player's thread may be scheduled late. The player's own tests check the
            // two-second limit with a simulated clock.
            wait::until("the light to turn off", || {
                lamp.take_frames().last() == Some(&Frame::DARK)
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
        let player = Player::with_lamp(Box::new(Stuck), |_| ()).unwrap();
        let stop = CancellationToken::new();
        let driving = tokio::spawn(NodeLight::default().play(player, stop.clone()));
        sleep(Duration::from_millis(100)).await;
        stop.cancel();
        timeout(wait::LIMIT, driving).await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn the_lamp_shows_the_signal_from_the_leader_until_the_node_stops() {
        let lamp = Memory::default();
        let player = Player::with_lamp(Box::new(lamp.clone()), |_| ()).unwrap();
        let (light, stop) = (NodeLight::default(), CancellationToken::new());
        let driving = tokio::spawn(light.clone().play(player, stop.clone()));
        light.set_leader_signal(Light::of(api::nodes::light::LightSignal::WarningHeat));
        let wanted = hardware::light::frame(&merge(&light.status.borrow(), Duration::ZERO), Duration::ZERO);
        wait_for_frame(&lamp, |frame| *frame == wanted).await;
        stop.cancel();
        driving.await.unwrap();
    }
}
