use api::{Memory, Quota, ReplicaId, leader::sync::Phase};
use proptest::prelude::*;

use super::*;
use crate::{
    access::namespaces::Namespace,
    testing::{World, bramble, moment, name, spec},
};

/// A function under a load that the test chooses, sampled once a second.
struct Fixture {
    world: World,
    autoscaler: Autoscaler,
    seconds: u64,
}

impl Fixture {
    fn deployed(function: &str) -> Self {
        let mut fixture = Self {
            world: bramble().nodes(4).deployed(function),
            autoscaler: Autoscaler::default(),
            seconds: 0,
        };
        fixture.run(Phase::Ready);
        fixture
    }

    fn apply_load(&mut self, in_flight: u32, per_second: f64, seconds: u64) -> &mut Self {
        for _ in 0..seconds {
            self.tick(Load {
                in_flight,
                per_second,
                ..Load::default()
            });
        }
        self
    }

    fn tick(&mut self, load: Load) {
        self.seconds += 1;
        let loads = [(name("env"), load)].into();
        let now = moment(self.seconds * 1000);
        for action in self.autoscaler.decide(Draft::new(&self.world.state), &loads, now) {
            self.world.apply(action);
        }
        self.run(Phase::Ready);
    }

    /// Spreads `millis` millicores of work over the replicas. Each replica's CPU use is measured as on a real node:
    /// every three seconds, at staggered times, and averaged over nine seconds.
    fn apply_cpu_load(
        &mut self,
        millis: u32,
        seconds: u64,
        measured: &mut BTreeMap<ReplicaId, (Vec<u32>, u32)>,
    ) {
        for _ in 0..seconds {
            let env = name("env");
            let serving: Vec<_> = self.world.state.replicas_of(&env).map(|(id, _)| id).collect();
            measured.retain(|id, _| serving.contains(id));
            for id in &serving {
                let (used, average) = measured.entry(*id).or_default();
                used.push(millis / u32::try_from(serving.len()).unwrap());
                if (self.seconds + id.0).is_multiple_of(3) {
                    *average = used.iter().rev().take(9).sum::<u32>() / 9;
                }
            }
            self.tick(Load {
                cpu: Cpu::from_millis(measured.values().map(|(_, average)| average).sum()),
                ..Load::default()
            });
        }
    }

    /// Places the desired replicas, and reports them in `phase`.
    fn run(&mut self, phase: Phase) {
        let world = std::mem::replace(&mut self.world, bramble());
        self.world = world.planned().reported(phase);
    }

    fn replicas(&self) -> u32 {
        self.world.state.function(&name("env")).unwrap().wanted
    }

    fn last_event(&self) -> String {
        self.world.state.activity().next_back().unwrap().text.to_string()
    }
}

#[test]
fn scaling_is_classified_as_up_down_sleep_or_wake() {
    let mut world = bramble().nodes(1).deployed("env");
    for (replicas, kind) in [(3, "up"), (2, "down"), (0, "sleep"), (1, "wake")] {
        let action = Action::Placement(PlacementAction::scale(name("env"), replicas, ""));
        assert_eq!(decision(&world.state, &action), Some((name("env"), kind)));
        world = world.does(action);
    }
}

#[test]
fn function_whose_calls_write_files_scales_only_if_a_label_asks_for_it() {
    for (function, expected) in [
        ("env", 1),
        (r#"env,"labels":{"com.openfaas.scale.max":"9"}"#, 4),
        (
            r#"env,"labels":{"com.openfaas.scale.type":"capacity","com.openfaas.scale.target":"3"}"#,
            4,
        ),
    ] {
        let mut env = Fixture::deployed(function);
        assert_eq!(env.apply_load(10, 2.0, 2).replicas(), 4);
        let writer = env.world.state.function(&name("env")).unwrap();
        env.autoscaler.note_writer(writer, moment(2000));
        assert_eq!(env.apply_load(10, 2.0, 5).replicas(), expected);
        env.seconds += WRITER_MEMORY.as_secs();
        assert_eq!(env.apply_load(10, 2.0, 2).replicas(), 4);
    }
}

#[test]
fn replicas_scale_up_immediately_and_down_after_a_quiet_period() {
    let mut env = Fixture::deployed("env");
    assert_eq!(env.apply_load(1, 2.0, 60).replicas(), 1);
    assert_eq!(env.apply_load(10, 2.0, 2).replicas(), 4);
    assert!(
        env.last_event()
            .ends_with("was scaled from 1 to 4: 10 requests in flight, with a target of 3 per replica."),
        "{}",
        env.last_event()
    );
    assert_eq!(env.apply_load(1, 22.0, 1).replicas(), 5, "by requests per second");
    assert_eq!(env.apply_load(0, 0.0, 29).replicas(), 5);
    assert_eq!(env.apply_load(0, 0.0, 2).replicas(), 1);
    assert!(!env.world.state.function(&name("env")).unwrap().scaled_by_load);
}

#[test]
fn a_single_spike_does_not_trigger_scaling() {
    let mut env = Fixture::deployed("env");
    assert_eq!(env.apply_load(100, 0.0, 1).apply_load(0, 0.0, 1).replicas(), 1);
}

#[test]
fn manual_replica_count_stays_until_the_load_needs_more() {
    let mut env = Fixture::deployed("env");
    env.world = std::mem::replace(&mut env.world, bramble()).scaled("env", 3);
    assert_eq!(env.apply_load(0, 0.0, 300).replicas(), 3);
    assert_eq!(env.apply_load(12, 0.0, 2).replicas(), 4);
    assert_eq!(env.apply_load(0, 0.0, 60).replicas(), 1);
}

#[test]
fn autoscaling_is_limited_by_node_capacity() {
    let mut env = Fixture::deployed(r#"env,"limits":{"memory":"300Mi"},"requests":{"memory":"300Mi"}"#);
    assert_eq!(
        env.apply_load(1000, 0.0, 10).replicas(),
        7,
        "room for one replica is left"
    );
    let event = env.last_event();
    assert!(event.contains("; the Pis only have room for 7."), "{event}");
}

#[test]
fn autoscaling_is_limited_by_the_namespace_quota() {
    let mut env = Fixture::deployed("env");
    let world = std::mem::replace(&mut env.world, bramble());
    let before = world.state.namespace("openfaas-fn").unwrap();
    let namespace = Namespace {
        quota: Quota {
            memory: Some(Memory::from_mib(200)),
            ..Quota::default()
        },
        ..(*before).clone()
    };
    env.world = world.namespace("openfaas-fn", namespace);
    assert_eq!(env.apply_load(100, 0.0, 10).replicas(), 3, "each requests 64 MiB");
    let event = env.last_event();
    assert!(
        event.ends_with("; the namespace's quota only allows 3."),
        "{event}"
    );
}

#[test]
fn busy_function_keeps_its_replica_count_until_an_update_is_ready() {
    let mut env = Fixture::deployed("env");
    assert_eq!(env.apply_load(24, 0.0, 2).replicas(), 8);
    let world = std::mem::replace(&mut env.world, bramble());
    env.world = world.deployed(r#"env,"labels":{"com.openfaas.scale.min":"1"}"#);
    assert_eq!(env.replicas(), 1, "the label sets the number");
    let loads = [(
        name("env"),
        Load {
            in_flight: 60,
            ..Load::default()
        },
    )]
    .into();
    let now = moment(env.seconds * 1000 + 10);
    assert!(env.autoscaler.is_due(&env.world.state, now), "due immediately");
    for action in env.autoscaler.decide(Draft::new(&env.world.state), &loads, now) {
        env.world.apply(action);
    }
    assert_eq!(
        env.replicas(),
        8,
        "limited to the serving replicas until the new version is ready"
    );
}

#[test]
fn labels_configure_the_scaling_policy() {
    let labelled = |labels: &str| Policy::of(&spec(&format!(r#"env,"labels":{{{labels}}}"#)));
    let rps = labelled(
        r#""com.openfaas.scale.type":"rps","com.openfaas.scale.min":"2","com.openfaas.scale.max":"9",
           "com.openfaas.scale.down.window":"2m""#,
    )
    .unwrap();
    // The example from the OpenFaaS documentation: 3 replicas with 60 requests per second each.
    let load = Load {
        in_flight: 9999,
        per_second: 180.0,
        ..Load::default()
    };
    assert_eq!(rps.recommend(load).0, 4);
    assert_eq!((rps.min, rps.max, rps.window), (2, 9, Duration::from_secs(120)));
    let cpu = labelled(r#""com.openfaas.scale.type":"cpu","com.openfaas.scale.target":"500""#).unwrap();
    let load = Load {
        cpu: Cpu::from_millis(700),
        ..load
    };
    let reason = "700 millicores in use, with a target of 450 per replica".into();
    assert_eq!(cpu.recommend(load), (2, reason));
    let queue = labelled(r#""com.openfaas.scale.type":"queue""#).unwrap();
    let load = Load { queued: 91, ..load };
    assert_eq!(queue.recommend(load).0, 3);
    let one_at_a_time = Policy::of(&spec(r#"env,"envVars":{"max_inflight":"1"}"#)).unwrap();
    let load = Load {
        in_flight: 4,
        ..Load::default()
    };
    assert_eq!(one_at_a_time.recommend(load).0, 4);
    let same = r#""com.openfaas.scale.min":"3","com.openfaas.scale.max":"3""#;
    assert_eq!(labelled(same), None);
    assert_eq!(labelled(r#""com.openfaas.scale.factor":"0""#), None);
}

#[test]
fn replica_for_a_spike_stays_only_if_the_load_is_close_to_needing_it() {
    for (load, during, after) in [(2, 2, 1), (8, 4, 4)] {
        let mut env = Fixture::deployed("env");
        env.apply_load(load, 0.0, 31);
        assert_eq!(env.apply_load(load + 2, 0.0, 2).replicas(), during);
        assert_eq!(env.apply_load(load, 0.0, 60).replicas(), after);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(50))]

    #[test]
    fn recommended_replica_count_rises_with_load_within_its_limits(
        (min, max) in (1_u32..10, 0_u32..30),
        (in_flight, more) in (0_u32..10_000, 0_u32..10_000),
        (rate, faster) in (0.0..10_000.0, 0.0..10_000.0),
        (cpu, busier) in (0_u32..10_000, 0_u32..10_000),
        kind in proptest::sample::select(vec!["none", "capacity", "rps", "cpu", "queue"]),
    ) {
        let labels = format!(
            r#"env,"labels":{{"com.openfaas.scale.min":"{min}","com.openfaas.scale.max":"{}","com.openfaas.scale.type":"{kind}"}}"#,
            min + 1 + max
        );
        let policy = Policy::of(&spec(&labels)).unwrap();
        let load = |in_flight, per_second, cpu| Load {
            in_flight,
            per_second,
            cpu: Cpu::from_millis(cpu),
            queued: in_flight,
        };
        let low = policy.recommend(load(in_flight, rate, cpu)).0;
        let high = policy.recommend(load(in_flight + more, rate + faster, cpu + busier)).0;
        prop_assert!((policy.min..=policy.max).contains(&low));
        prop_assert!(low <= high);
    }

    #[test]
    fn scaling_stabilises_under_a_constant_load_with_noise(
        load in 0_u32..40,
        noise in proptest::collection::vec(0_u32..3, 100),
    ) {
        let mut env = Fixture::deployed("env");
        for noise in &noise[..40] {
            env.apply_load(load + noise, 0.0, 1);
        }
        let replicas = env.replicas();
        for second in 40..noise.len() {
            env.apply_load(load + noise[second], 0.0, 1);
            // Noise of more than a quarter of the load may need a replica, which goes after 30 s without that need.
            let sustained = noise[second - 30..=second].windows(2).map(|pair| load + pair[0].min(pair[1]));
            let needed = sustained.max().unwrap().div_ceil(3);
            let fewest = if load < 8 { replicas.min(needed) } else { replicas };
            // The noise may not have peaked yet, which can add one replica.
            prop_assert!((fewest..=replicas + 1).contains(&env.replicas()));
        }
    }

    #[test]
    fn scaling_stabilises_under_a_constant_cpu_load(work in 0_u32..8_000) {
        let labels = r#"env,"labels":{"com.openfaas.scale.type":"cpu","com.openfaas.scale.target":"500"}"#;
        let (mut env, mut measured) = (Fixture::deployed(labels), BTreeMap::new());
        env.apply_cpu_load(work, 60, &mut measured);
        let (replicas, needed) = (env.replicas(), work.div_ceil(450).max(1));
        // The autoscaler keeps up to 25% more replicas than the load needs.
        let max = (work + work / 4).div_ceil(450).max(needed + 1);
        prop_assert!((needed - 1..=max).contains(&replicas), "{replicas} for {work}");
        for _ in 0..40 {
            env.apply_cpu_load(work, 1, &mut measured);
            prop_assert_eq!(env.replicas(), replicas);
        }
    }
}

/// Deploys `env` with these `com.openfaas.scale.*` labels.
fn with_scale_labels(labels: &[(&str, &str)]) -> Fixture {
    let label = |(key, value): &(&str, &str)| format!(r#""com.openfaas.scale.{key}":"{value}""#);
    let labels: Vec<_> = labels.iter().map(label).collect();
    Fixture::deployed(&format!(r#"env,"labels":{{{}}}"#, labels.join(",")))
}

#[test]
fn scaling_labels_change_the_number_of_replicas() {
    // Each case expects two replica counts: under load, and after 40 s without load.
    for (labels, expected) in [
        (&[][..], (6, 1)),
        (&[("min", "2")], (6, 2)),
        (&[("max", "3")], (3, 1)),
        (&[("max", "0")], (6, 1)),
        (&[("type", "capacity")], (1, 1)),
        (&[("type", "capacity"), ("target", "5")], (3, 1)),
        (&[("type", "rps"), ("target", "5")], (7, 1)),
        (
            &[("type", "rps"), ("target", "20"), ("target-proportion", "0.5")],
            (3, 1),
        ),
        (&[("down.window", "1m")], (6, 6)),
        (&[("factor", "0")], (1, 1)),
    ] {
        let mut env = with_scale_labels(labels);
        let busy = env.apply_load(12, 30.0, 3).replicas();
        let idle = env.apply_load(0, 0.0, 40).replicas();
        assert_eq!((busy, idle), expected, "{labels:?}");
    }
}

#[test]
fn function_that_uses_devices_autoscales_only_with_a_max_label() {
    for (labels, scales) in [
        ("", false),
        (r#""com.openfaas.scale.max":"0""#, false),
        (r#""com.openfaas.scale.max":"3""#, true),
    ] {
        let world = bramble().deployed(&format!(
            r#"env,"labels":{{{labels}}},"annotations":{{"bramble.devices":"gpio"}}"#
        ));
        let function = world.state.function(&name("env")).unwrap();
        assert_eq!(Policy::of(&function.spec).is_some(), scales, "{labels}");
        assert_eq!(after_alert(function, true) > 1, scales, "{labels}");
    }
}
