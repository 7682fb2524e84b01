//! Chooses a replica for each call by picking the less busy of two at random.
//!
//! This is nearly as good as comparing all replicas, and avoids sending every gateway to the same one. The load
//! includes this gateway's own calls and all calls to local replicas. Remote load is not used, because it would arrive
//! from the leader a second late and steer all gateways to the same replica. On a tie, a running local replica wins,
//! which saves a hop.

use api::ReplicaId;

use crate::table::{ReplicaLocation, Target};

/// Returns the replica for the next call, or `None` if there is none other than `excluded`. A replica that recently
/// refused a connection or is at its limit is chosen only as a last resort. `now_ms` is the time since the gateway
/// started, and `random` returns a random number below its argument.
pub(crate) fn choose(
    targets: &[Target],
    not: Option<ReplicaId>,
    now_ms: u64,
    chance: impl FnMut(usize) -> usize,
) -> Option<&Target> {
    let wanted = |target: &Target| Some(target.replica) != not;
    let healthy =
        |target: &Target| wanted(target) && !target.load.is_avoided(now_ms) && !target.load.is_full();
    match targets {
        [] => None,
        [only] => wanted(only).then_some(only),
        _ if targets.iter().any(healthy) => less_busy(targets, healthy, chance),
        _ => less_busy(targets, wanted, chance),
    }
}

/// Picks two `usable` replicas at random and returns the less busy one.
fn less_busy(
    targets: &[Target],
    usable: impl Fn(&Target) -> bool,
    mut chance: impl FnMut(usize) -> usize,
) -> Option<&Target> {
    let pick = |nth: usize| targets.iter().filter(|target| usable(target)).nth(nth);
    let count = targets.iter().filter(|target| usable(target)).count();
    if count < 2 {
        return pick(0);
    }
    let first = chance(count);
    let second = (first + 1 + chance(count - 1)) % count;
    let (first, second) = (pick(first)?, pick(second)?);
    let distance = |target: &Target| match target.place {
        ReplicaLocation::Here(Some(_)) => 0,
        ReplicaLocation::There(_) => 1,
        // A stopped replica would have to start first.
        ReplicaLocation::Here(None) => 2,
    };
    let rank = |target: &Target| (target.load.known(), distance(target));
    Some(if rank(second) < rank(first) { second } else { first })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use api::NodeId;
    use transport::Peer;

    use super::*;
    use crate::{
        counters::{Call, ReplicaLoad},
        local::Local,
        remote::Remote,
    };

    fn there(replica: u64) -> Target {
        Target {
            replica: ReplicaId(replica),
            load: Arc::default(),
            place: ReplicaLocation::There(Arc::new(Remote::new(Peer {
                id: NodeId::from_number(2),
                address: "10.0.0.2:7443".parse().unwrap(),
            }))),
        }
    }

    fn here(replica: u64) -> Target {
        Target {
            place: ReplicaLocation::Here(Some(Arc::new(Local::new("10.1.0.2:8080".parse().unwrap())))),
            ..there(replica)
        }
    }

    fn busy(load: &Arc<ReplicaLoad>) -> Call {
        let mut call = Call::begin(Arc::default());
        call.go_to(load);
        call
    }

    fn chosen(targets: &[Target], not: Option<u64>, now_ms: u64) -> Option<u64> {
        let target = choose(targets, not.map(ReplicaId), now_ms, fastrand_below);
        target.map(|target| target.replica.0)
    }

    fn fastrand_below(limit: usize) -> usize {
        fastrand::usize(..limit)
    }

    #[test]
    fn the_less_busy_of_two_replicas_gets_the_call() {
        let targets = [there(1), there(2)];
        let _call = busy(&targets[0].load);
        for _ in 0..50 {
            assert_eq!(chosen(&targets, None, 0), Some(2));
        }
    }

    #[test]
    fn the_local_replica_wins_a_tie() {
        let targets = [there(1), here(2)];
        for _ in 0..50 {
            assert_eq!(chosen(&targets, None, 0), Some(2));
        }
    }

    #[test]
    fn a_stopped_replica_gets_a_call_only_while_the_other_is_busy() {
        let stopped = Target {
            place: ReplicaLocation::Here(None),
            ..there(1)
        };
        let targets = [stopped, there(2)];
        assert_eq!(chosen(&targets, None, 0), Some(2));
        let _call = busy(&targets[1].load);
        assert_eq!(chosen(&targets, None, 0), Some(1));
    }

    #[test]
    fn every_replica_except_the_busiest_gets_calls() {
        let targets: Vec<Target> = (0..5).map(there).collect();
        let _call = busy(&targets[3].load);
        let mut seen = std::collections::BTreeSet::new();
        for _ in 0..500 {
            seen.insert(chosen(&targets, None, 0).unwrap());
        }
        assert_eq!(seen.into_iter().collect::<Vec<_>>(), [0, 1, 2, 4]);
    }

    #[test]
    fn a_full_replica_gets_a_call_only_if_all_others_are_full_too() {
        let targets = [there(1), there(2)];
        targets[0].load.limit_to(1);
        targets[1].load.limit_to(3);
        let _calls = [0, 1, 1].map(|at: usize| busy(&targets[at].load));
        for _ in 0..50 {
            assert_eq!(chosen(&targets, None, 0), Some(2));
        }
        let _call = busy(&targets[1].load);
        assert_eq!(chosen(&targets, None, 0), Some(1));
    }

    #[test]
    fn a_replica_is_not_tried_twice() {
        assert_eq!(chosen(&[there(1)], Some(1), 0), None);
        assert_eq!(chosen(&[there(1), there(2)], Some(1), 0), Some(2));
    }

    #[test]
    fn replica_is_temporarily_avoided_after_refusing_a_connection() {
        let targets = [there(1), there(2)];
        targets[0].load.avoid(1_000);
        for _ in 0..50 {
            assert_eq!(chosen(&targets, None, 1_001), Some(2));
        }
        assert_eq!(chosen(&targets, Some(2), 1_001), Some(1));
        let _call = busy(&targets[1].load);
        assert_eq!(chosen(&targets, None, 60_000), Some(1));
    }
}
