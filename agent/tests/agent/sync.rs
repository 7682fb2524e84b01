//! Tests an agent against a scripted leader, over real mutual TLS, with a simulated engine and a paused clock.

mod leader;
mod world;

use std::{collections::BTreeMap, sync::atomic::Ordering, time::Duration};

use agent::engine::ExitInfo;
use api::{
    Generation, NodeId, ReplicaId,
    access::namespaces::Egress,
    leader::{
        sync::{MAX_WAIT, Phase, SILENCE, SyncRequest, SyncResponse},
        totals::{FunctionTotals, Totals},
    },
};
use tokio::time::{Instant, sleep, timeout};
use transport::PeerStatus;

use self::{leader::Leader, world::World};

const R1: ReplicaId = ReplicaId(1);

#[tokio::test(start_paused = true)]
async fn a_node_warns_if_it_cannot_enforce_network_restrictions() {
    let mut world = World::without_agent().await;
    world.engine.lock().is_open = true;
    world.leader.order(1, &[R1]);
    world.start_agent(vec![(world.leader.id, world.leader.address)]);
    let ready = world.leader.wait_for_phase(R1, Phase::Ready).await;
    assert!(
        ready.vitals.limitations.is_empty(),
        "unrestricted egress should not cause a warning"
    );
    world.leader.response.send_modify(|response| {
        let SyncResponse::Orders(orders) = response else {
            return;
        };
        orders.generation.number += 1;
        let ordered = orders.desired.iter_mut().flat_map(BTreeMap::values_mut);
        ordered.for_each(|desired| desired.egress = Some(Egress::INTERNET));
    });
    let has_warning = |request: &SyncRequest| {
        let mut warnings = request.vitals.limitations.iter();
        warnings.any(|warning| warning.contains("restrictions need Docker"))
    };
    let request = world
        .leader
        .wait_for_request("a warning is reported", has_warning)
        .await;
    let id = request.vitals.limitations.first().unwrap().id().unwrap();
    assert_eq!(id.id, "engine.network-unrestricted");
}

#[tokio::test(start_paused = true)]
async fn node_applies_leader_orders_and_reports_the_result_immediately() {
    let world = World::new().await;
    let hello = world
        .leader
        .wait_for_request("the orders are accepted", |r| r.generation.is_some())
        .await;
    assert_eq!(
        (hello.facts.name.as_str(), hello.facts.version.as_str()),
        ("pi-3b-7f2a", "0.1.0")
    );
    assert_eq!(hello.replicas, Some(BTreeMap::new()));
    assert!(hello.vitals.memory_available.bytes() > 0 && hello.vitals.disk_total_bytes > 0);

    let started = Instant::now();
    world.leader.order(2, &[R1]);
    let request = world.leader.wait_for_phase(R1, Phase::Ready).await;
    assert!(
        started.elapsed() < MAX_WAIT,
        "a phase change should not wait for the open request: {:?}",
        started.elapsed()
    );
    let generation = Generation { epoch: 1, number: 2 };
    assert_eq!(
        (request.generation, request.routes),
        (Some(generation), Some(generation))
    );
    assert_eq!(world.gateway.routes().revision, generation);
}

#[tokio::test(start_paused = true)]
async fn the_heartbeat_fires_with_or_without_a_leader() {
    let mut world = World::with_r1().await;
    assert!(world.beats.load(Ordering::Relaxed) > 0);
    for controllers in [vec![], vec![(world.leader.id, "127.0.0.1:9".parse().unwrap())]] {
        world.start_agent(controllers);
        let before = world.beats.load(Ordering::Relaxed);
        sleep(Duration::from_secs(3)).await;
        assert!(world.beats.load(Ordering::Relaxed) >= before + 2);
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_node_syncs_about_once_a_second() {
    let world = World::with_r1().await;
    let before = world.leader.requests.lock().len();
    sleep(Duration::from_millis(2500)).await;
    let request_count = world.leader.requests.lock().len() - before;
    assert!(
        (2..=4).contains(&request_count),
        "{request_count} requests in 2.5 s"
    );
}

#[tokio::test(start_paused = true)]
async fn an_unwanted_replica_is_drained_and_removed() {
    let world = World::with_r1().await;
    world.leader.order(3, &[]);
    world.leader.wait_for_phase(R1, Phase::Draining).await;
    assert_eq!(world.engine.lock().list().len(), 1);
    world
        .leader
        .wait_for_request("the replica is gone", |r| r.replicas == Some(BTreeMap::new()))
        .await;
    assert!(world.engine.lock().list().is_empty());
}

#[tokio::test(start_paused = true)]
async fn node_that_leaves_drains_its_replicas_and_starts_no_more() {
    let mut world = World::without_agent().await;
    world.leader.order(1, &[R1]);
    world.start_agent(vec![(world.leader.id, world.leader.address)]);
    let (leave, empty) = world.leave.take().unwrap();
    world.leader.wait_for_phase(R1, Phase::Ready).await;
    leave.leave();
    world.leader.wait_for_phase(R1, Phase::Draining).await;
    world.leader.order(2, &[R1]);
    timeout(Duration::from_secs(10), empty)
        .await
        .expect("all replicas should stop");
    assert!(world.engine.lock().list().is_empty());
    sleep(Duration::from_millis(300)).await;
    assert!(
        world.engine.lock().list().is_empty(),
        "no replica should start again"
    );
}

#[tokio::test(start_paused = true)]
async fn a_crashed_replica_is_reported_and_restarted() {
    let world = World::with_r1().await;
    world.engine.lock().kill(
        R1,
        ExitInfo {
            code: 3,
            ..ExitInfo::default()
        },
    );
    world.engine.notify();
    let request = world.leader.wait_for_phase(R1, Phase::Failing).await;
    let report = &request.replicas.unwrap()[&R1];
    assert!(report.reason.contains("exited with code 3"), "{report:?}");
    let id = serde_json::to_string(&report.reason.id()).unwrap();
    assert!(id.contains("replicas.exited"), "{id}");
    let request = world.leader.wait_for_phase(R1, Phase::Ready).await;
    assert_eq!(request.replicas.unwrap()[&R1].restarts, 1);
}

#[tokio::test(start_paused = true)]
async fn node_rejects_stale_orders_without_flooding_the_leader() {
    let world = World::with_r1().await;
    world.leader.order(1, &[]);
    let before = world.leader.requests.lock().len();
    sleep(Duration::from_millis(1500)).await;
    assert_eq!(world.engine.lock().list().len(), 1);
    let request = world.leader.last().unwrap();
    assert_eq!(request.generation, Some(Generation { epoch: 1, number: 2 }));
    let request_count = world.leader.requests.lock().len() - before;
    assert!(request_count < 10, "{request_count} requests");
}

#[tokio::test(start_paused = true)]
async fn node_follows_a_redirect_to_the_leader() {
    let mut world = World::without_agent().await;
    let follower = Leader::start(&world.authority).await;
    let leader = Some((world.leader.id, world.leader.address));
    follower.response.send_replace(SyncResponse::NotLeader { leader });
    world.leader.order(1, &[R1]);
    world.start_agent(vec![(follower.id, follower.address)]);
    world.leader.wait_for_phase(R1, Phase::Ready).await;
    assert_eq!(follower.requests.lock().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn replicas_keep_running_while_the_node_looks_for_a_new_leader() {
    let (world, other) = World::with_r1_and_another_controller().await;
    // For a while there is no leader.
    world.leader.step_down();
    other.step_down();
    other
        .wait_for_request("the other controller is contacted", |_| true)
        .await;
    sleep(Duration::from_millis(500)).await;
    assert_eq!(world.engine.lock().list().len(), 1);

    other.order(2, &[R1, ReplicaId(2)]);
    other.wait_for_phase(ReplicaId(2), Phase::Ready).await;
}

#[tokio::test(start_paused = true)]
async fn failed_leader_is_retried_if_no_other_leader_is_known() {
    let (world, other) = World::with_r1_and_another_controller().await;
    other.step_down();
    world.leader.set_peer_status(PeerStatus::Unknown);
    other
        .wait_for_request("the other controller is contacted", |_| true)
        .await;

    world.leader.set_peer_status(PeerStatus::Member);
    world.leader.order(2, &[R1, ReplicaId(2)]);
    // After a failed request, the node avoids that leader for this long.
    sleep(SILENCE).await;
    world.leader.wait_for_phase(ReplicaId(2), Phase::Ready).await;
}

#[tokio::test(start_paused = true)]
async fn invocation_totals_survive_a_leader_change_and_a_planned_stop() {
    let (mut world, other) = World::with_r1_and_another_controller().await;
    let mut function_totals = FunctionTotals::default();
    function_totals.observe(NodeId::from_number(9), 1, 100);
    let totals = Totals([("env".parse().unwrap(), function_totals)].into());
    let set_totals = |leader: &Leader| {
        leader.order(2, &[R1]);
        leader.response.send_modify(|response| {
            if let SyncResponse::Orders(orders) = response {
                orders.totals = totals.clone();
            }
        });
    };
    let reports_totals = |request: &SyncRequest| request.totals == totals;
    set_totals(&world.leader);
    let has_new_orders = |r: &SyncRequest| r.generation.is_some_and(|seen| seen.number == 2);
    let request = world
        .leader
        .wait_for_request("the orders are accepted", has_new_orders)
        .await;
    assert!(
        request.totals.is_empty(),
        "totals should not be sent back to their source"
    );

    world.leader.step_down();
    other
        .wait_for_request("the totals are reported", reports_totals)
        .await;
    set_totals(&other);
    other
        .wait_for_request("the totals are no longer reported", |request| {
            request.totals.is_empty()
        })
        .await;

    world.stop.cancel();
    world.counts.take().unwrap().save();
    let skip = other.requests.lock().len();
    world.start_agent(vec![(other.id, other.address)]);
    other
        .wait_for_request_after(skip, "the saved totals are reported", reports_totals)
        .await;
    assert!(
        !world.state.path().join("totals").exists(),
        "the file should be removed after reading"
    );
}

#[tokio::test(start_paused = true)]
async fn engine_outage_is_reported_to_the_leader() {
    let world = World::with_r1().await;
    world.engine.set_reachable(false);
    let request = world
        .leader
        .wait_for_request("replicas are not known", |r| r.replicas.is_none())
        .await;
    let warnings: Vec<_> = request
        .vitals
        .limitations
        .iter()
        .map(api::Message::as_str)
        .collect();
    assert_eq!(warnings, ["the fake engine is not responding: simulated outage"]);
    assert_eq!(request.memory.unwrap().engine, api::memory::EngineHealth::Down);
    world.engine.set_reachable(true);
    let request = world.leader.wait_for_phase(R1, Phase::Ready).await;
    assert!(request.vitals.limitations.is_empty());
    assert_eq!(request.replicas.unwrap()[&R1].restarts, 0);
}

#[tokio::test(start_paused = true)]
async fn a_restarted_agent_adopts_running_replicas() {
    let mut world = World::with_r1().await;
    let first = world.leader.last().unwrap().incarnation;
    let before = world.engine.lock().list();
    world.leader.response.send_replace(SyncResponse::NotAdmitted);
    world.start_agent(vec![(world.leader.id, world.leader.address)]);
    let request = world
        .leader
        .wait_for_request("the restarted agent reports", |r| {
            r.incarnation != first && r.replicas.is_some()
        })
        .await;
    assert_eq!(request.generation, None);
    assert!(request.replicas.unwrap().contains_key(&R1));
    world.leader.order(2, &[R1]);
    world
        .leader
        .wait_for_request("the orders are accepted", |r| {
            r.incarnation != first && r.generation.is_some()
        })
        .await;
    world.leader.wait_for_phase(R1, Phase::Ready).await;
    assert_eq!(world.engine.lock().list(), before);
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_stops_its_replicas_and_stops_syncing() {
    let world = World::with_r1().await;
    world.leader.set_peer_status(PeerStatus::Removed { epoch: 1 });
    wait::until_async("the replicas to stop", async || {
        world.engine.lock().list().is_empty()
    })
    .await;
    world.leader.set_peer_status(PeerStatus::Member);
    let before = world.leader.requests.lock().len();
    sleep(Duration::from_millis(1_500)).await;
    assert_eq!(
        world.leader.requests.lock().len(),
        before,
        "a removed node should not sync"
    );
}

#[tokio::test(start_paused = true)]
async fn removed_controller_cannot_make_a_node_leave_the_bramble() {
    let (world, non_member) = World::with_r1_and_another_controller().await;
    // This controller was itself removed, but still has its certificate.
    non_member.set_peer_status(PeerStatus::Removed { epoch: 1 });
    // Makes the node try other controllers.
    world.leader.step_down();
    sleep(Duration::from_secs(3)).await;
    assert_eq!(world.engine.lock().list().len(), 1);
    world.leader.order(3, &[R1]);
    world
        .leader
        .wait_for_request("the new orders are accepted", |request| {
            request.generation == Some(Generation { epoch: 1, number: 3 })
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn node_requests_all_routes_only_after_missing_a_route_change() {
    let world = World::with_r1().await;
    let revision = |number| Generation { epoch: 1, number };
    for (since, number, expected) in [(2, 3, Some(revision(3))), (7, 8, None)] {
        let skip = world.leader.requests.lock().len();
        world.leader.response.send_modify(|response| {
            if let SyncResponse::Orders(orders) = response {
                (orders.generation, orders.routes) = (revision(number), None);
                orders.route_changes = Some(api::leader::sync::RouteChanges {
                    since: revision(since),
                    revision: revision(number),
                    functions: BTreeMap::new(),
                });
            }
        });
        world
            .leader
            .wait_for_request_after(skip, "the changes are handled", |request| {
                request.routes == expected
            })
            .await;
        assert_eq!(world.gateway.routes().revision, revision(3));
    }
}
