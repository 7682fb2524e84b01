//! Combines the leader's light signal with this node's local state, without I/O.

use std::time::Duration;

use api::{
    leader::sync::SILENCE,
    nodes::light::{Light, LightSignal},
};

/// How long a node without a leader is shown as starting, because the other nodes may be starting too. After that, it
/// is shown as searching.
const STARTUP_GRACE: Duration = Duration::from_secs(5);

/// The local state that determines the light's signal.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LocalStatus {
    /// The node's lifecycle stage.
    pub stage: Stage,
    /// The leader's last signal, and when it arrived.
    pub from_leader: Option<(Light, Duration)>,
    /// The time until which the light blinks, so that a user can find a Pi that is waiting to be admitted.
    pub identify_until: Option<Duration>,
    /// The time until which the light blinks for the self-test.
    pub test_until: Option<Duration>,
    /// Whether a USB stick is being written to, and must not be unplugged.
    pub keep_plugged: bool,
}

/// The stage of a node's lifecycle, which is known only locally.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stage {
    /// The node has just started.
    #[default]
    Starting,
    /// The node is searching for its bramble.
    Looking,
    /// The node was discovered, and is waiting for a user to admit it.
    Waiting,
    /// The node is part of the bramble.
    Member,
    /// The node is stopping.
    Leaving,
}

/// Returns the signal to show at `now`, the time since this node started. A disconnected node shows the last brightness
/// and replicas that it received.
pub fn merge(status: &LocalStatus, now: Duration) -> Light {
    let from_leader = status.from_leader.as_ref();
    let signal = match (status.stage, from_leader) {
        (Stage::Leaving, _) => LightSignal::ShuttingDown,
        _ if status.keep_plugged => LightSignal::ShuttingDown,
        _ if status.test_until.is_some_and(|until| now < until) => LightSignal::Identify,
        (Stage::Waiting, _) if status.identify_until.is_some_and(|until| now < until) => {
            LightSignal::Identify
        }
        (Stage::Waiting, _) => LightSignal::Waiting,
        (Stage::Looking, _) => LightSignal::Looking,
        (Stage::Starting, None) if now < STARTUP_GRACE => LightSignal::Booting,
        (Stage::Starting | Stage::Member, None) => LightSignal::Looking,
        (Stage::Starting | Stage::Member, Some((_, received_at)))
            if now.saturating_sub(*received_at) > SILENCE =>
        {
            LightSignal::CutOff
        }
        (Stage::Starting | Stage::Member, Some((light, _))) => light.says,
    };
    Light {
        says: signal,
        ..from_leader.map_or_else(Light::default, |(light, _)| light.clone())
    }
}

#[cfg(test)]
mod tests {
    use api::{
        FunctionName,
        nodes::light::{Glow, ReplicaLight},
    };

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn local_status(stage: Stage, from_leader: Option<(LightSignal, u64)>) -> LocalStatus {
        LocalStatus {
            stage,
            from_leader: from_leader
                .map(|(signal, at)| (Light::of(signal), SECOND * u32::try_from(at).unwrap())),
            identify_until: None,
            test_until: None,
            keep_plugged: false,
        }
    }

    #[test]
    fn a_node_without_a_leader_shows_starting_and_then_searching() {
        assert_eq!(
            merge(&local_status(Stage::Starting, None), SECOND).says,
            LightSignal::Booting
        );
        assert_eq!(
            merge(&local_status(Stage::Starting, None), 9 * SECOND).says,
            LightSignal::Looking
        );
        assert_eq!(
            merge(&local_status(Stage::Looking, None), SECOND).says,
            LightSignal::Looking
        );
        assert_eq!(
            merge(&local_status(Stage::Waiting, None), SECOND).says,
            LightSignal::Waiting
        );
    }

    #[test]
    fn self_test_blinks_the_light_for_the_requested_time() {
        let tested = LocalStatus {
            test_until: Some(2 * SECOND),
            ..local_status(Stage::Member, Some((LightSignal::Leader, 1)))
        };
        assert_eq!(merge(&tested, SECOND).says, LightSignal::Identify);
        assert_eq!(merge(&tested, 2 * SECOND).says, LightSignal::Leader);
    }

    #[test]
    fn waiting_node_shows_the_identify_signal_for_the_requested_time() {
        let waiting = LocalStatus {
            identify_until: Some(9 * SECOND),
            ..local_status(Stage::Waiting, None)
        };
        assert_eq!(merge(&waiting, 8 * SECOND).says, LightSignal::Identify);
        assert_eq!(merge(&waiting, 9 * SECOND).says, LightSignal::Waiting);
        let searching = LocalStatus {
            stage: Stage::Looking,
            ..waiting
        };
        assert_eq!(
            merge(&searching, 8 * SECOND).says,
            LightSignal::Looking,
            "a node that is not waiting should not identify itself, because no user could stop it"
        );
    }

    #[test]
    fn a_member_shows_the_signal_from_the_leader() {
        for signal in LightSignal::ALL.iter().copied() {
            let local = local_status(Stage::Member, Some((signal, 8)));
            assert_eq!(merge(&local, 9 * SECOND).says, signal);
        }
    }

    #[test]
    fn node_shows_the_cut_off_signal_after_losing_the_leader() {
        let local = local_status(Stage::Member, Some((LightSignal::Identify, 1)));
        assert_eq!(merge(&local, 5 * SECOND).says, LightSignal::Identify);
        assert_eq!(merge(&local, 6 * SECOND).says, LightSignal::CutOff);
    }

    #[test]
    fn stopping_node_shows_the_shutdown_signal() {
        let local = local_status(Stage::Leaving, Some((LightSignal::Identify, 1)));
        assert_eq!(merge(&local, SECOND).says, LightSignal::ShuttingDown);
    }

    #[test]
    fn light_warns_against_unplugging_while_a_usb_stick_is_written() {
        let mut local = local_status(Stage::Member, Some((LightSignal::Leader, 1)));
        local.keep_plugged = true;
        assert_eq!(merge(&local, SECOND).says, LightSignal::ShuttingDown);
    }

    #[test]
    fn brightness_and_replicas_are_retained_while_disconnected() {
        let mut local = local_status(Stage::Member, Some((LightSignal::Joined, 1)));
        let (light, _) = local.from_leader.as_mut().unwrap();
        light.brightness = 7;
        light.replicas.push(ReplicaLight {
            function: FunctionName::new("env", "").unwrap(),
            glow: Glow::Asleep,
        });
        let received = light.clone();
        let status = merge(&local, 60 * SECOND);
        assert_eq!(status.says, LightSignal::CutOff);
        assert_eq!((status.brightness, status.replicas), (7, received.replicas));
    }
}
