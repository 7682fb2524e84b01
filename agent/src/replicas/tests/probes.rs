//! Tests the effect of the probe annotations, with the real prober on a paused clock.

use std::{future::ready, sync::Arc};

use tokio::{
    io::{AsyncBufReadExt, BufReader},
    net::TcpListener,
    sync::mpsc,
    time::{Instant, timeout_at},
};

use super::*;
use crate::{
    engine::{Upstream, fake::SharedFakeEngine},
    replicas::{
        probe::{ProbeOutcome, send_probe},
        prober::{Prober, UpstreamChecks},
        reconciler::TaskEvent,
    },
};

/// When the replica starts to fail its probes. No probe is sent at exactly this time.
const FAILS_AFTER: Duration = Duration::from_millis(10_500);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Change {
    Ready,
    Unready,
    Restarted,
}

use Change::{Ready, Restarted, Unready};

/// Returns a function with these annotations. The prefix `com.openfaas.` is added to each key.
fn annotated(annotations: &[(&str, &str)]) -> DesiredReplica {
    let annotation = |(key, value): &(&str, &str)| format!(r#""com.openfaas.{key}":"{value}""#);
    let annotations: Vec<_> = annotations.iter().map(annotation).collect();
    function(&format!(r#","annotations":{{{}}}"#, annotations.join(",")))
}

/// Probes a replica for a minute, and returns each change with its time in seconds. After [`FAILS_AFTER`], the replica
/// fails the probes of `broken_path`, or all probes if that is `None`.
async fn changes(annotations: &[(&str, &str)], broken_path: Option<&'static str>) -> Vec<(Change, u64)> {
    changes_with(annotated(annotations), broken_path, |_| None).await
}

/// Like [`changes`]. `upstream` describes the server behind the watchdog in each second.
async fn changes_with(
    desired: DesiredReplica,
    broken_path: Option<&'static str>,
    upstream: fn(u64) -> Option<Upstream>,
) -> Vec<(Change, u64)> {
    let mut world = World::new();
    let checks = UpstreamChecks::of(&desired);
    world.order(&[(R1, desired)]);
    world.reconcile();
    let (_, run) = world.replicas.running().remove(&R1).unwrap();
    let (readiness, liveness) = world.replicas.probes(R1);
    let start = Instant::now();
    let respond = move |probe: Probe| {
        let is_broken = broken_path.is_none() || broken_path == probe.path.as_deref();
        let fails = is_broken && start.elapsed() > FAILS_AFTER;
        ready(ProbeOutcome::Status(if fails { 500 } else { 200 }))
    };
    let (sender, mut events) = mpsc::channel(1);
    let engine = Arc::new(SharedFakeEngine::default());
    let server = engine.clone();
    tokio::spawn(async move {
        loop {
            server.lock().upstream = upstream(start.elapsed().as_secs());
            tokio::time::sleep(secs(1)).await;
        }
    });
    let prober = Prober {
        engine,
        events: sender,
        replica: R1,
        run,
        upstream: checks,
    };
    let prober = tokio::spawn(prober.run(respond, readiness, liveness));

    let (mut changes, mut was_ready) = (Vec::new(), false);
    while let Ok(Some(TaskEvent::ProbeFinished {
        run,
        kind: question,
        result: response,
        ..
    })) = timeout_at(start + secs(60), events.recv()).await
    {
        world.now = start.elapsed();
        world
            .replicas
            .record_probe(R1, &run, question, response, world.now);
        if matches!(world.reconcile()[..], [Step::Stop { .. }]) {
            changes.push((Restarted, world.now.as_secs()));
            break;
        }
        let is_ready = world.phase(R1) == Phase::Ready;
        if is_ready != was_ready {
            changes.push((if is_ready { Ready } else { Unready }, world.now.as_secs()));
        }
        was_ready = is_ready;
    }
    prober.abort();
    changes
}

#[tokio::test(start_paused = true)]
async fn probe_annotations_set_when_a_replica_is_ready_and_restarted() {
    assert_eq!(changes(&[], None).await, [(Ready, 0), (Restarted, 16)]);
    for (key, value, expected) in [
        (
            "ready.http.initialDelaySeconds",
            "5",
            &[(Ready, 5), (Unready, 15), (Restarted, 16)][..],
        ),
        (
            "ready.http.initialDelay",
            "5s",
            &[(Ready, 5), (Unready, 15), (Restarted, 16)],
        ),
        (
            "ready.http.periodSeconds",
            "1",
            &[(Ready, 0), (Unready, 13), (Restarted, 16)],
        ),
        (
            "ready.http.failureThreshold",
            "1",
            &[(Ready, 0), (Unready, 12), (Restarted, 16)],
        ),
        // The first failure after the delay is not counted, because the prober is still warming up.
        (
            "health.http.initialDelaySeconds",
            "21",
            &[(Ready, 0), (Unready, 16), (Restarted, 27)],
        ),
        (
            "health.http.initialDelay",
            "21s",
            &[(Ready, 0), (Unready, 16), (Restarted, 27)],
        ),
        ("health.http.periodSeconds", "1", &[(Ready, 0), (Restarted, 13)]),
        (
            "health.http.periodSeconds",
            "10",
            &[(Ready, 0), (Unready, 16), (Restarted, 40)],
        ),
        (
            "health.http.failureThreshold",
            "5",
            &[(Ready, 0), (Unready, 16), (Restarted, 20)],
        ),
    ] {
        assert_eq!(changes(&[(key, value)], None).await, expected, "{key}={value}");
    }
}

/// Returns a server that listens with this `backlog`, or does not listen.
fn server(backlog: Option<u64>) -> Option<Upstream> {
    let variables = [("mode", "http"), ("upstream_url", "http://127.0.0.1:5000")];
    let mut upstream = Upstream::of(&variables.map(|(name, value)| (name.into(), value.into())).into())?;
    let line = backlog.map(|backlog| format!("0: 00000000:1388 00000000:0000 0A 00000000:{backlog:08X}"));
    upstream.add_sockets(&line.unwrap_or_default());
    Some(upstream)
}

#[tokio::test(start_paused = true)]
async fn default_probes_follow_the_server_behind_a_healthy_watchdog() {
    let changes = async |annotations: &[(&str, &str)], upstream| {
        let mut desired = annotated(annotations);
        "team/flask:1".clone_into(&mut desired.spec.image);
        changes_with(desired, Some("/never"), upstream).await
    };
    let never = |_| server(None);
    assert_eq!(changes(&[], never).await, []);
    assert_eq!(changes(&[("ready.http.path", "/_/ready")], never).await, []);
    assert_eq!(
        changes(&[("ready.http.path", "/own")], never).await[0],
        (Ready, 0)
    );
    let slow = changes(&[], |second| server((second >= 20).then_some(0))).await;
    assert!(matches!(slow[..], [(Ready, 20..=21)]), "{slow:?}");

    let hangs = |second: u64| server(Some(second.saturating_sub(10)));
    assert_eq!(changes(&[], hangs).await, [(Ready, 0), (Restarted, 19)]);
    assert_eq!(
        changes(&[("health.http.path", "/_/health")], hangs).await,
        [(Ready, 0)]
    );
    let leaves = |second| server((second < 9).then_some(0));
    assert_eq!(changes(&[], leaves).await, [(Ready, 0), (Restarted, 14)]);
}

#[tokio::test(start_paused = true)]
async fn successful_readiness_probes_are_sent_at_the_configured_interval() {
    let annotations = [
        ("ready.http.successThreshold", "3"),
        ("ready.http.periodSeconds", "4"),
    ];
    assert_eq!(changes(&annotations, None).await[0], (Ready, 8));
}

#[tokio::test(start_paused = true)]
async fn only_failed_liveness_probes_cause_a_restart() {
    for (key, expected) in [("ready.http.path", Unready), ("health.http.path", Restarted)] {
        let changes = changes(&[(key, "/check")], Some("/check")).await;
        assert_eq!(changes, [(Ready, 0), (expected, 16)], "{key}");
    }
}

#[tokio::test]
async fn probes_use_the_annotated_path_and_timeout() {
    let spec = annotated(&[
        ("ready.http.path", "/ready"),
        ("ready.http.timeoutSeconds", "20ms"),
        ("health.http.path", "/alive"),
        ("health.http.timeoutSeconds", "30ms"),
    ])
    .spec;
    for (probe, path, limit) in [(spec.readiness(), "/ready", 20), (spec.liveness(), "/alive", 30)] {
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let expected = format!("no response to GET {path} within {limit} ms");
        let response = send_probe(silent.local_addr().unwrap(), &probe).await;
        assert_eq!(response, ProbeOutcome::NoResponse(expected.as_str().into()));

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let long_probe = Probe {
            timeout_ms: 120_000,
            ..probe
        };
        let request_line = async {
            let (stream, _) = listener.accept().await.unwrap();
            BufReader::new(stream).lines().next_line().await.unwrap().unwrap()
        };
        let (_, line) = tokio::join!(
            send_probe(listener.local_addr().unwrap(), &long_probe),
            request_line
        );
        assert_eq!(line, format!("GET {path} HTTP/1.1"));
    }
}
