//! Tests the limits of the tails, and whose lines they show.

use api::{FunctionSpec, functions::logs::FunctionIdentity, leader::sync::FunctionRoute};
use proptest::prelude::*;

use super::*;

fn name(text: &str) -> FunctionName {
    text.parse().unwrap()
}

fn origin(number: u64) -> Origin {
    Origin {
        replica: ReplicaId(number),
        version: number,
    }
}

fn line(replica: u64, text: &str) -> Line {
    Line::new(origin(replica), jiff::Timestamp::UNIX_EPOCH, text)
}

fn request(function: &str, created: Option<u64>) -> LogsRequest {
    LogsRequest {
        function: name(function),
        instance: None,
        tail: None,
        since: None,
        follow: false,
        identity: created.map(|created| FunctionIdentity {
            created: Timestamp::from_millis(created),
            replicas: BTreeSet::new(),
            may_read_tasks: false,
        }),
    }
}

/// Orders `replicas` of `env.ada`, with `extra` fields in their deployment.
fn order(store: &mut Store, created: u64, replicas: &[u64], extra: &str) {
    let json = format!(r#"{{"service":"env","image":"env"{extra}}}"#);
    let spec = FunctionSpec::check(&serde_json::from_str(&json).unwrap(), "ada").unwrap();
    let desired = |version| DesiredReplica {
        version,
        spec: spec.clone(),
        image: None,
        secrets: BTreeMap::new(),
        devices: Default::default(),
        source: None,
        egress: None,
        fallback: None,
        is_update: false,
    };
    let route = FunctionRoute {
        created: Some(Timestamp::from_millis(created)),
        ..FunctionRoute::default()
    };
    let routes = Routes {
        functions: [(name("env.ada"), route)].into(),
        ..Routes::default()
    };
    let replicas = replicas.iter().map(|id| (ReplicaId(*id), desired(*id)));
    store.order(&routes, Some(&replicas.collect()));
}

fn write(store: &mut Store, function: &str, replica: u64, text: &str) -> Arc<Origin> {
    let permit = store.permit(&name(function), origin(replica));
    store.push(&name(function), line(replica, text));
    permit
}

fn shown(store: &Store, created: u64) -> Vec<Line> {
    store.recent(&request("env.ada", Some(created))).0
}

#[test]
fn tail_outlives_its_replicas_but_not_its_function() {
    let mut store = Store::default();
    order(&mut store, 1, &[1], "");
    let _stopping = write(&mut store, "env.ada", 1, "old");
    order(&mut store, 1, &[2], "");
    write(&mut store, "env.ada", 1, "bye");
    write(&mut store, "env.ada", 2, "new");
    order(&mut store, 1, &[], "");
    assert_eq!(shown(&store, 1), [line(1, "old"), line(1, "bye"), line(2, "new")]);
    store.order(&Routes::default(), None);
    store.push(&name("env.ada"), line(1, "late"));
    assert!(store.tails.is_empty() && store.namespaces.is_empty() && store.bytes == 0);
}

#[test]
fn namesake_never_sees_the_log_of_a_removed_function() {
    for has_restarted in [false, true] {
        let mut store = Store::default();
        if !has_restarted {
            order(&mut store, 1, &[1], "");
        }
        let _running = write(&mut store, "env.ada", 1, "secret");
        assert_eq!(shown(&store, 2), [], "the node has missed the removal");
        assert_eq!(store.writers(&request("env.ada", Some(2))), []);
        order(&mut store, 2, &[2], "");
        write(&mut store, "env.ada", 1, "late secret");
        write(&mut store, "env.ada", 2, "new");
        assert_eq!(shown(&store, 2), [line(2, "new")]);
        assert_eq!(shown(&store, 1), []);
    }
}

#[test]
fn adopted_replica_keeps_its_lines() {
    let mut store = Store::default();
    write(&mut store, "env.ada", 1, "early");
    order(&mut store, 1, &[1], "");
    assert_eq!(shown(&store, 1), [line(1, "early")]);
}

#[test]
fn lines_of_a_former_task_stay_private() {
    let mut store = Store::default();
    order(
        &mut store,
        1,
        &[1],
        &format!(r#","annotations":{{"{}":"true"}}"#, api::functions::spec::TASK),
    );
    write(&mut store, "env.ada", 1, "answer");
    order(&mut store, 1, &[2], "");
    write(&mut store, "env.ada", 2, "public");
    assert_eq!(shown(&store, 1), [line(2, "public")]);
    assert_eq!(store.recent(&request("env.ada", None)).0, [line(2, "public")]);
    let mut teacher = request("env.ada", Some(1));
    teacher.identity.as_mut().unwrap().may_read_tasks = true;
    assert_eq!(store.recent(&teacher).0.len(), 2);
}

#[test]
fn floods_stay_within_the_limits_and_spare_quiet_logs() {
    let mut store = Store::default();
    store.account(&name("quiet.n0")).share = Some(16 << 10);
    write(&mut store, "quiet.n0", 1, "error");
    let text = "ä".repeat(20_000);
    for number in 0..2000 {
        write(
            &mut store,
            &format!("f{}.n{}", number % 11, number % 10),
            1,
            &text,
        );
        assert!(store.bytes <= NODE_BYTES && store.namespaces["n0"].bytes <= 256 << 10);
        assert!(store.tails.values().all(|tail| tail.bytes <= FUNCTION_BYTES));
    }
    let lines = store.tails.values().flat_map(|tail| &tail.lines);
    assert_eq!(store.bytes, lines.map(|(_, line)| line.bytes()).sum::<usize>());
    assert_eq!(store.recent(&request("quiet.n0", None)).0, [line(1, "error")]);
}

proptest! {
    #[test]
    fn follower_gets_every_line_once_or_a_gap(bursts in proptest::collection::vec(0..50_u32, 1..8)) {
        let mut store = Store::default();
        let request = request("env.ada", None);
        store.account(&request.function).share = Some(16 << 10);
        let _reader = store.subscribe(&request.function);
        let padding = " ".repeat(8000);
        let mut written = 0_u32;
        let mut cursor = 0;
        let mut expected = 0;
        // The empty burst lets the follower catch up.
        for burst in bursts.into_iter().chain([0]) {
            for _ in 0..burst {
                write(&mut store, "env.ada", 1, &format!("{written}{padding}"));
                written += 1;
            }
            let mut follows_gap = false;
            for line in store.read(&request, &mut cursor) {
                if let Some(text) = &line.text {
                    let number: u32 = text.split(' ').next().unwrap().parse().unwrap();
                    prop_assert!(number >= expected);
                    prop_assert_eq!(number > expected, follows_gap);
                    expected = number + 1;
                }
                follows_gap = line.text.is_none();
            }
        }
        prop_assert_eq!(expected, written);
    }
}
