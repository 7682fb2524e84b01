//! Tests how routes and local addresses become a table.

use api::Generation;

use super::*;
use crate::count::counters::Call;

const LOCAL_NODE: NodeId = NodeId::from_number(1);
const REMOTE_NODE: NodeId = NodeId::from_number(2);

fn routes(number: u64, ready: &[(u64, NodeId)]) -> Routes {
    let ready = ready.iter().map(|(id, node)| (ReplicaId(*id), *node)).collect();
    Routes {
        revision: Generation { epoch: 1, number },
        nodes: BTreeMap::from([(REMOTE_NODE, "10.0.0.2:7443".parse().unwrap())]),
        functions: BTreeMap::from([(
            "env".parse().unwrap(),
            FunctionRoute {
                ready,
                ..FunctionRoute::default()
            },
        )]),
        ..Routes::default()
    }
}

fn replicas(table: &Table) -> Vec<u64> {
    table
        .find("env")
        .unwrap()
        .targets
        .iter()
        .map(|target| target.replica.0)
        .collect()
}

#[test]
fn older_routes_are_refused() {
    let mut builder = TableBuilder::default();
    assert!(builder.set_routes(routes(5, &[(1, REMOTE_NODE)])));
    assert!(!builder.set_routes(routes(4, &[])));
    assert_eq!(replicas(&builder.table(LOCAL_NODE)), [1]);
}

#[test]
fn function_is_found_with_or_without_the_default_namespace() {
    let mut builder = TableBuilder::default();
    builder.set_routes(routes(1, &[]));
    let table = builder.table(LOCAL_NODE);
    for name in ["env", "env.openfaas-fn", "env."] {
        assert!(table.find(name).is_some(), "{name}");
    }
    for name in ["en", "env.other", "ENV", ".env", ".openfaas-fn"] {
        assert!(table.find(name).is_none(), "{name}");
    }
}

#[test]
fn local_replica_is_routable_once_its_address_is_known() {
    let mut builder = TableBuilder::default();
    builder.set_routes(routes(1, &[(1, LOCAL_NODE), (2, REMOTE_NODE)]));
    assert_eq!(replicas(&builder.table(LOCAL_NODE)), [2]);
    builder.set_local(&BTreeMap::from([(
        ReplicaId(1),
        Some("10.1.0.1:8080".parse().unwrap()),
    )]));
    assert_eq!(replicas(&builder.table(LOCAL_NODE)), [1, 2]);
}

#[test]
fn function_timeout_can_only_extend_the_global_timeout() {
    let limit_with = |replicas: &[_], setting: Option<u32>, own: Option<u32>| {
        let mut routes = routes(1, replicas);
        routes.gateway.upstream_timeout_s = setting;
        for route in routes.functions.values_mut() {
            route.limit_s = own;
        }
        let minute = Duration::from_secs(60);
        let mut builder = TableBuilder::new(
            Arc::default(),
            Timeouts {
                wait: minute,
                invoke: minute,
            },
        );
        builder.set_routes(routes);
        let table = builder.table(LOCAL_NODE);
        let entry = table.find("env").unwrap();
        (entry.wait_limit().as_secs(), entry.invoke_limit().as_secs())
    };
    assert_eq!(
        limit_with(&[], None, Some(600)),
        (605, 605),
        "its replica is busy"
    );
    let limit = |setting, own| limit_with(&[(1, REMOTE_NODE)], setting, own);
    assert_eq!(limit(None, None), (60, 60));
    assert_eq!(limit(None, Some(10)), (60, 60));
    assert_eq!(limit(None, Some(600)), (60, 605));
    assert_eq!(limit(Some(20), None), (20, 20));
    assert_eq!(limit(Some(300), Some(60)), (300, 300));
}

#[test]
fn route_table_omits_replicas_on_unknown_nodes() {
    let mut builder = TableBuilder::default();
    builder.set_routes(routes(1, &[(1, NodeId::from_number(3))]));
    assert_eq!(replicas(&builder.table(LOCAL_NODE)), [0u64; 0]);
}

#[test]
fn call_counts_last_until_the_function_is_removed() {
    let created_at = |number, ms| {
        let mut routes = routes(number, &[(2, REMOTE_NODE)]);
        for route in routes.functions.values_mut() {
            route.created = Some(Timestamp::from_millis(ms));
        }
        routes
    };
    let mut builder = TableBuilder::default();
    builder.set_routes(created_at(1, 10));
    let call = |table: &Table| Call::start(table.find("env").unwrap().counts.clone());
    drop(call(&builder.table(LOCAL_NODE)));
    builder.set_routes(created_at(2, 10));
    let late = call(&builder.table(LOCAL_NODE));
    let started = |builder: &TableBuilder| -> Vec<u64> {
        let counts = builder.counts();
        counts
            .map(|(function, created, counts)| counts.report(function, created).started)
            .collect()
    };
    assert_eq!(started(&builder), [2]);
    // Removing and redeploying the function resets its counts, whether or not a table is built in between.
    builder.set_routes(created_at(3, 20));
    drop(call(&builder.table(LOCAL_NODE)));
    drop(late);
    assert_eq!(started(&builder), [1]);
    builder.set_routes(Routes {
        functions: BTreeMap::new(),
        ..routes(4, &[])
    });
    builder.table(LOCAL_NODE);
    assert_eq!(started(&builder), [0u64; 0]);
}

#[test]
fn incrementally_updated_route_table_matches_a_full_rebuild() {
    let names = ["env", "env.other", "cows.openfaas-fn"];
    let describe = |table: Arc<Table>| {
        names.map(|name| {
            let location = |target: &Target| match &target.location {
                ReplicaLocation::Local(local) => Some(local.as_ref().map(|local| local.address)),
                ReplicaLocation::Remote(_) => None,
            };
            let targets = table.find(name)?.targets.iter();
            Some(
                targets
                    .map(|target| (target.replica, location(target)))
                    .collect::<Vec<_>>(),
            )
        })
    };
    let mut random = fastrand::Rng::with_seed(1);
    let (mut builder, mut full_routes, mut local) =
        (TableBuilder::default(), routes(0, &[]), BTreeMap::new());
    builder.set_routes(full_routes.clone());
    for number in 1..2000 {
        let replica = ReplicaId(random.u64(..4));
        if random.bool() {
            let address = random.bool().then(|| ([127, 0, 0, 1], random.u16(1..3)).into());
            if random.bool() {
                local.insert(replica, address);
            } else {
                local.remove(&replica);
            };
            builder.set_local(&local);
        } else {
            let route = FunctionRoute {
                ready: [(replica, [LOCAL_NODE, REMOTE_NODE][random.usize(..2)])].into(),
                ..FunctionRoute::default()
            };
            let name = names[random.usize(..3)].parse().unwrap();
            let changes = RouteChanges {
                since: full_routes.revision,
                revision: Generation { epoch: 1, number },
                functions: [(name, random.bool().then_some(route))].into(),
            };
            full_routes.apply(changes.clone());
            assert!(if random.bool() {
                builder.change_routes(changes.clone())
            } else {
                builder.set_routes(full_routes.clone())
            });
            assert!(!builder.change_routes(changes), "the changes are stale");
        }
        let mut fresh = TableBuilder::default();
        fresh.set_routes(full_routes.clone());
        fresh.set_local(&local);
        assert_eq!(
            describe(builder.table(LOCAL_NODE)),
            describe(fresh.table(LOCAL_NODE)),
            "step {number}"
        );
    }
}
