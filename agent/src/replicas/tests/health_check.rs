//! Tests when an image's `HEALTHCHECK` restarts a replica, on a paused clock.

use std::{
    cell::{Cell, RefCell},
    future::ready,
};

use tokio::time::{Instant, sleep, timeout};

use super::*;
use crate::{engine::HealthCheck, replicas::health_check::repeat};

/// Runs a health check on a ready replica every 10 seconds, and returns the seconds until the replica is restarted.
/// Each check takes `check_secs`, and `passes` returns the check's result for a given elapsed time. The check loop
/// starts over every `awake_secs`, as it does when a replica wakes.
async fn restart_time(check_secs: u64, awake_secs: u64, passes: fn(u64) -> Option<bool>) -> Option<u64> {
    let mut world = World::new();
    world.order(&[(R1, function(""))]);
    world.reconcile();
    let (_, run) = world.replicas.running().remove(&R1).unwrap();
    world
        .replicas
        .record_probe(R1, &run, ProbeKind::Both, Ok(()), world.now);
    let check = HealthCheck {
        command: Vec::new(),
        interval: secs(10),
        timeout: secs(5),
        start_period: secs(25),
        retries: 3,
    };
    let (world, restarted, start) = (RefCell::new(world), Cell::new(None), Instant::now());
    let run_once = || async move {
        sleep(secs(check_secs)).await;
        Some(
            passes(start.elapsed().as_secs())?
                .then_some(())
                .ok_or("no lock".into()),
        )
    };
    let report = |question, result| {
        let (mut world, now) = (world.borrow_mut(), start.elapsed());
        world.now = now;
        world.replicas.record_probe(R1, &run, question, result, now);
        if matches!(world.reconcile()[..], [Step::Stop { .. }]) {
            restarted.set(Some(now.as_secs()));
        }
        ready(())
    };
    while start.elapsed() < secs(300) {
        _ = timeout(secs(awake_secs), repeat(&check, run_once, report)).await;
    }
    restarted.get()
}

#[tokio::test(start_paused = true)]
async fn only_consecutive_failed_health_checks_cause_a_restart() {
    assert_eq!(restart_time(0, 300, |second| Some(second < 95)).await, Some(120));
    assert_eq!(restart_time(0, 300, |second| Some(second % 30 == 0)).await, None);
}

#[tokio::test(start_paused = true)]
async fn startup_grace_period_ends_when_a_health_check_passes() {
    assert_eq!(restart_time(0, 300, |_| Some(false)).await, Some(50));
    assert_eq!(restart_time(0, 300, |second| Some(second == 0)).await, Some(30));
}

#[tokio::test(start_paused = true)]
async fn failure_count_is_kept_while_the_replica_sleeps() {
    assert_eq!(restart_time(0, 4, |second| Some(second == 0)).await, Some(12));
}

#[tokio::test(start_paused = true)]
async fn slow_and_stuck_checks_fail() {
    assert_eq!(restart_time(6, 300, |_| Some(true)).await, Some(69));
    assert_eq!(restart_time(1000, 300, |_| Some(true)).await, Some(65));
}

#[tokio::test(start_paused = true)]
async fn engine_errors_do_not_count_as_failed_checks() {
    assert_eq!(restart_time(0, 300, |_| None).await, None);
}
