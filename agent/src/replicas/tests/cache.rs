//! Tests that functions take turns when they do not all fit in memory.

use super::*;
use crate::{
    engine::{VacantSandbox, sandbox_kind},
    memory::tests::unused_sandbox,
};

const TICK: Duration = Duration::from_millis(50);

/// Simulates the gateway's call counts and an engine without unused sandboxes.
#[derive(Default)]
struct FakeHost {
    calls: BTreeMap<ReplicaId, u64>,
    called: BTreeSet<ReplicaId>,
    finished: BTreeMap<ReplicaId, Now>,
    stock: SandboxStock,
}

impl FakeHost {
    fn steps(&self, world: &mut World) -> Vec<Step> {
        let activities = self
            .calls
            .iter()
            .map(|(replica, started)| {
                let activity = Activity {
                    started: *started,
                    in_flight: self.called.contains(replica).into(),
                    idle_for: self.finished.get(replica).map(|at| world.now - *at),
                    ..Activity::default()
                };
                (*replica, activity)
            })
            .collect();
        world.replicas.set_activity(&activities, world.now);
        world.replicas.set_sandboxes(self.stock.clone());
        world.replicas.steps_with(world.now, |replica| {
            assert!(!self.called.contains(&replica), "{replica} has a call");
            true
        })
    }
}

struct Node {
    world: World,
    host: FakeHost,
    containers_created: usize,
}

impl Node {
    /// Creates a node with 824 MiB for replicas. Each item of `functions` is one replica's namespace and memory request
    /// in MiB. The replicas are numbered from 0.
    fn new(functions: impl IntoIterator<Item = (char, u32)>) -> Self {
        let order = |((namespace, mib), number)| {
            let mut desired = function(&format!(
                r#","requests":{{"memory":"{mib}Mi"}},"limits":{{"memory":"800Mi"}}"#
            ));
            desired.spec.name = format!("f{number}.{namespace}").parse().unwrap();
            desired.spec.image = api::functions::source::Runtime::Python.image().into();
            desired.spec.allow_sleep();
            desired.source = Some(1);
            (ReplicaId(number), desired)
        };
        let mut world = World::new();
        world.order(&functions.into_iter().zip(0..).map(order).collect::<Vec<_>>());
        let mut node = Self {
            world,
            host: FakeHost::default(),
            containers_created: 0,
        };
        node.run(40);
        node.containers_created = 0;
        node
    }

    fn call(&mut self, number: u64) {
        *self.host.calls.entry(ReplicaId(number)).or_default() += 1;
        self.host.called.insert(ReplicaId(number));
    }

    /// Runs passes of the reconciler. Every step and call takes one tick.
    fn run(&mut self, ticks: u32) {
        let Self { world, host, .. } = self;
        for _ in 0..ticks {
            let steps = host.steps(world);
            for replica in world.replicas.running().into_keys() {
                world.probe_result(replica, Ok(()));
                if host.called.remove(&replica) {
                    host.finished.insert(replica, world.now);
                }
            }
            // Run the start steps first, because a real engine may be slow to stop a replica.
            for step in steps.iter().rev() {
                let desired = world.replicas.desired(step.replica()).unwrap();
                let sandbox = VacantSandbox {
                    namespace: Some(desired.spec.name.namespace().to_owned()),
                    kind: sandbox_kind(desired).unwrap(),
                    ..unused_sandbox(0)
                };
                match step {
                    Step::Stop { replica, .. } => {
                        assert_eq!(world.replicas.addresses()[replica], None);
                        host.stock.occupied.remove(replica);
                        host.stock.vacant.push(sandbox);
                    }
                    Step::Start { replica, .. } => {
                        host.stock.occupied.insert(*replica, true);
                        match host.stock.vacant.iter().position(|vacant| *vacant == sandbox) {
                            Some(index) => _ = host.stock.vacant.remove(index),
                            None => self.containers_created += 1,
                        }
                    }
                    _ => {}
                }
                world.engine.run(step);
                world.replicas.finish_step(step, Ok(()), world.now);
                let used: u64 = world.engine.list().values().map(|seen| seen.memory.bytes()).sum();
                assert!(used <= memory_for_replicas(MEMORY).bytes());
            }
            world.wait(TICK);
            world.observe();
        }
    }

    fn loaded(&self) -> Vec<u64> {
        self.world.engine.list().keys().map(|replica| replica.0).collect()
    }
}

#[test]
fn replica_that_does_not_fit_is_reported_ready_but_not_started() {
    let node = Node::new([('a', 400); 3]);
    assert_eq!(node.loaded(), [0, 1]);
    assert_eq!(node.world.phase(R2), Phase::Ready);
    assert_eq!(node.world.replicas.addresses()[&R2], None);
}

#[test]
fn call_takes_the_least_recently_used_sandbox_of_its_namespace() {
    let mut node = Node::new([('b', 250), ('a', 250), ('a', 250), ('a', 250)]);
    for number in [1, 3] {
        node.call(number);
        node.run(5);
    }
    assert_eq!((node.loaded(), node.containers_created), (vec![0, 1, 3], 0));
}

#[test]
fn later_call_does_not_take_a_sandbox_freed_for_an_earlier_call() {
    let mut node = Node::new([('a', 500); 3]);
    for number in [2, 1] {
        node.call(number);
        node.run(1);
    }
    assert_eq!(node.loaded(), [2]);
}

#[test]
fn a_busy_namespace_takes_over_the_memory_of_an_idle_one() {
    let mut node = Node::new([('b', 400), ('a', 400), ('a', 400)]);
    node.world.wait(secs(60));
    for number in [1, 2].repeat(8) {
        node.call(number);
        node.run(5);
    }
    assert!(!node.loaded().contains(&0));
}

#[test]
fn a_replica_with_a_console_run_is_never_unloaded() {
    let mut node = Node::new([('a', 500); 2]);
    node.call(1);
    for (claims, loaded) in [(1, 0), (0, 1)] {
        node.world
            .replicas
            .tracked
            .get_mut(&ReplicaId(0))
            .unwrap()
            .runs
            .claims = claims;
        node.run(100);
        assert_eq!(node.loaded(), [loaded]);
    }
}

#[test]
fn unloaded_replicas_do_not_all_start_when_sleep_is_switched_off() {
    let mut node = Node::new([('a', 400); 5]);
    let mut orders = Vec::from_iter(node.world.replicas.wanted.clone().unwrap().replicas);
    for (_, desired) in &mut orders {
        desired.spec.labels.clear();
    }
    node.world.order(&orders);
    node.run(5);
    assert_eq!(node.loaded(), [0, 1]);
}

#[test]
fn a_new_version_is_ready_only_after_it_has_started() {
    let mut node = Node::new([('a', 400); 2]);
    let mut orders = Vec::from_iter(node.world.replicas.wanted.clone().unwrap().replicas);
    orders.push((
        R2,
        DesiredReplica {
            version: 2,
            ..orders[1].1.clone()
        },
    ));
    node.world.order(&orders);
    node.run(1);
    assert_eq!(node.world.phase(R2), Phase::Starting);
    node.run(5);
    assert_eq!((node.world.phase(R2), node.loaded()), (Phase::Ready, vec![0, 2]));
}

#[test]
fn idle_replicas_are_stopped_to_free_memory_for_an_app() {
    let mut node = Node::new([('a', 400); 2]);
    node.world.replicas.advise(Advice {
        app_memory: Memory::from_mib(300),
        ..Advice::default()
    });
    node.run(5);
    assert_eq!(node.loaded().len(), 1);
}

#[test]
fn call_flood_does_not_starve_other_namespaces_or_busy_functions() {
    let mut node = Node::new([('a', 100); 200].into_iter().chain([('b', 100)]));
    for tick in 0..24 {
        match tick {
            10 => (1..200).for_each(|number| node.call(number)),
            14 => node.call(200),
            _ if tick % 3 == 0 => node.call(0),
            _ => {}
        }
        node.run(1);
        assert!(node.loaded().contains(&0));
    }
    assert!(!node.host.called.contains(&ReplicaId(200)) && node.host.called.len() > 100);
}

#[test]
fn random_calls_are_all_served_and_replicas_stay_ready() {
    for seed in 0..20 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut node =
            Node::new((0..30).map(|_| (random.char('a'..='d'), [24, 100, 100, 500][random.usize(..4)])));
        for tick in 0..300 {
            if tick < 100 {
                node.call(random.u64(..30));
            }
            node.run(1);
            let report = node.world.replicas.report(node.world.now).unwrap();
            assert!(
                report
                    .values()
                    .all(|replica| (replica.phase, replica.restarts) == (Phase::Ready, 0)),
                "seed {seed}"
            );
        }
        assert_eq!(node.host.called, BTreeSet::new(), "seed {seed}");
    }
}
