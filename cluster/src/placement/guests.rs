//! Places more source code functions on a node than fit in its memory (docs/internals/decisions/0041-sandboxes.md).
//!
//! A *guest* is a replica that has no memory reserved. To run a guest, its node unloads an idle replica from memory.
//! Switching between functions therefore needs neither the leader nor a write to the SD cards.

use std::collections::BTreeMap;

use api::{FunctionSpec, Memory, NodeId, ReplicaId, functions::sandboxes::SandboxKind};

use crate::{
    functions::{Function, secrets::SecretName},
    placement::{
        Replica,
        capacity::{self, Amounts},
        schedule::{Draft, PlacementRequest},
        sleep::free,
    },
    state::{State, versions::Release},
};

/// A node with this many replicas accepts no more guests (replicas without reserved memory).
const MAX_REPLICAS: u64 = 400;

/// The last 50 of a node's `MAX_REPLICAS` places are reserved for namespaces that have fewer than five replicas on that
/// node.
const RESERVED: (u64, u64) = (50, 5);

/// The maximum total size of a guest replica's code, data and secrets. These stay in the node's memory even while the
/// replica is not running.
const MAX_FILE_BYTES: u64 = 64 << 10;

/// Roughly the number of Python functions that fit on a 1 GB Pi.
const FIT_PER_NODE: usize = 40;

impl Replica {
    /// Whether the replica has no memory or CPU reserved.
    pub(crate) fn is_guest(&self) -> bool {
        capacity::request_of(self) == Amounts::default()
    }
}

/// Whether the nodes probably lack the memory to run this number of functions at once.
pub(super) fn is_crowded(state: &State, functions: usize) -> bool {
    functions > FIT_PER_NODE * state.nodes().len()
}

/// Whether nodes may unload replicas of `spec` to make room. `agent::replicas::rotation` applies the same rule.
fn rotates(state: &State, spec: &FunctionSpec) -> bool {
    SandboxKind::of(spec, None).is_some()
        && state.idle_limit(spec).is_some()
        && !state
            .apps()
            .iter()
            .any(|(_, app)| app.namespaces.contains(spec.name.namespace()))
}

fn may_be_guest(state: &State, function: &Function, spec: &FunctionSpec) -> bool {
    let code = function
        .source
        .iter()
        .flat_map(|version| version.source.files.values());
    let secret = |name: &String| state.secret(&SecretName::new(spec.name.namespace(), name));
    let secrets = spec
        .secrets
        .iter()
        .filter_map(secret)
        .map(|secret| &secret.value.0);
    let data = function
        .source
        .iter()
        .flat_map(|version| version.data_files().into_values());
    let sizes = code
        .chain(secrets)
        .map(|text| text.len() as u64)
        .chain(data.map(|file| file.bytes));
    rotates(state, spec)
        && sizes
            .map(|bytes| bytes.max(1).next_multiple_of(4096))
            .sum::<u64>()
            <= MAX_FILE_BYTES
}

/// Returns the memory that apps have reserved on `node`.
pub(crate) fn app_memory(state: &State, node: NodeId) -> Memory {
    let on_node = state.apps().reservations().filter(|(home, _)| *home == node);
    on_node
        .map(|(_, memory)| memory)
        .fold(Memory::ZERO, Memory::saturating_add)
}

/// Returns the capacity on `node` that is shared by rotating replicas, which the node may unload when they are idle.
fn shared(state: &State, node: NodeId) -> Amounts {
    let stays = |replica: &Replica| {
        let spec = || state.function(&replica.function)?.spec_of(replica.version);
        !replica.is_guest() && !spec().is_some_and(|spec| rotates(state, spec))
    };
    let mut shared = free(state, node, stays);
    shared.memory = shared.memory.saturating_sub(app_memory(state, node));
    shared
}

fn takes_guests(state: &State, node: NodeId) -> bool {
    state
        .node(node)
        .is_some_and(|node| Release::of(&node.facts.version) >= Release::V0_8)
}

/// Returns the guest replicas that may no longer run without a reservation, or that no longer fit on their node.
pub(super) fn ineligible(state: &State) -> impl Iterator<Item = (ReplicaId, &Function)> {
    let mut rooms = BTreeMap::new();
    let guests = state
        .replicas()
        .iter()
        .filter(|(_, replica)| replica.is_guest() && !replica.is_draining());
    guests.filter_map(move |(id, replica)| {
        let function = state.function(&replica.function)?;
        let spec = function.spec_of(replica.version)?;
        let (node, request) = (replica.node, capacity::request(spec));
        let room = rooms
            .entry(node)
            .or_insert_with(|| takes_guests(state, node).then(|| shared(state, node)));
        let may_stay = request == Amounts::default()
            || may_be_guest(state, function, spec) && room.is_some_and(|room| request.fits(room));
        (!may_stay).then_some((*id, function))
    })
}

/// Each node's shared capacity and replica counts, including the replicas in the current plan. Computed on first use.
#[derive(Debug, Default)]
pub(super) struct Hosts<'a>(BTreeMap<NodeId, Host<'a>>);

#[derive(Debug)]
struct Host<'a> {
    shared: Amounts,
    replicas: u64,
    /// The number of replicas in each namespace.
    namespaces: BTreeMap<&'a str, u64>,
}

impl<'a> Host<'a> {
    fn of(state: &'a State, node: NodeId) -> Self {
        let mut host = Self {
            shared: shared(state, node),
            replicas: 0,
            namespaces: BTreeMap::new(),
        };
        for (_, replica) in state
            .replicas_on(node)
            .filter(|(_, replica)| !replica.is_draining())
        {
            host.add(replica.function.namespace());
        }
        host
    }

    fn add(&mut self, namespace: &'a str) {
        self.replicas += 1;
        *self.namespaces.entry(namespace).or_default() += 1;
    }

    fn has_slot_for(&self, namespace: &str) -> bool {
        let has_few = self
            .namespaces
            .get(namespace)
            .is_none_or(|count| *count < RESERVED.1);
        self.replicas < MAX_REPLICAS - if has_few { 0 } else { RESERVED.0 }
    }

    fn per_gibibyte(&self, count: u64) -> u64 {
        (count << 30) / self.shared.memory.bytes().max(1)
    }

    fn load(&self) -> u64 {
        self.per_gibibyte(self.replicas + 1)
    }

    fn is_much_fuller(&self, other_load: u64) -> bool {
        self.load() > 2 * other_load + 4
    }
}

/// Whether the function's replica should stay on `from`. Moving it to `to` would only undo the work of
/// [`Hosts::place`], which keeps a namespace's replicas together.
pub(super) fn belongs_on(state: &State, function: &Function, from: NodeId, to: NodeId) -> bool {
    function.wanted == 1
        && is_crowded(state, state.functions().len())
        && may_be_guest(state, function, &function.spec)
        && !Host::of(state, from).is_much_fuller(Host::of(state, to).load() + 1)
}

impl<'a> Hosts<'a> {
    /// Chooses the node and the reserved resources for a function with a single replica. Returns `None` to leave the
    /// choice to the scheduler.
    ///
    /// Sandboxes are reused only within a namespace, so a namespace's replicas go to the same nodes until those nodes
    /// are much fuller than the others.
    pub(super) fn place(&mut self, draft: &Draft<'a>, function: &'a Function) -> Option<(NodeId, Amounts)> {
        let (state, spec) = (draft.state, &*function.spec);
        if !may_be_guest(state, function, spec) {
            return None;
        }
        let refusals = draft.refusals(PlacementRequest::of(function));
        if refusals.len() < state.nodes().len() && !is_crowded(state, state.functions().len()) {
            return None;
        }
        if self.0.is_empty() {
            self.0
                .extend(state.nodes().keys().map(|node| (*node, Host::of(state, *node))));
        }
        let (request, namespace) = (capacity::request(spec), spec.name.namespace());
        let suitable = self.0.iter_mut().filter(|(node, host)| {
            refusals.get(node).is_none_or(|reason| {
                reason.is_temporary()
                    && !draft.is_short_of_memory(**node)
                    && takes_guests(state, **node)
                    && request.fits(host.shared)
                    && host.has_slot_for(namespace)
            })
        });
        let suitable: Vec<_> = suitable.collect();
        let lightest = suitable.iter().map(|(_, host)| host.load()).min()?;
        let (node, host) = suitable.into_iter().min_by_key(|(node, host)| {
            // Prefer the node that runs the old version, because only that node tests the new version before reporting
            // it as ready.
            let is_replacement = state
                .replicas_of(&spec.name)
                .any(|(_, old)| old.node == **node && !old.is_draining());
            let is_new = !host.namespaces.contains_key(namespace);
            let namespaces = is_new.then(|| host.per_gibibyte(host.namespaces.len() as u64 + 1));
            (
                !is_replacement,
                host.is_much_fuller(lightest),
                namespaces,
                host.load(),
            )
        })?;
        host.add(namespace);
        let is_full = refusals.contains_key(node);
        Some((*node, if is_full { Amounts::default() } else { request }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        placement::plan::drain_ineligible_guests,
        testing::{World, bramble, name, pi},
    };

    fn python(name: &str, mib: u32, sleeps: bool) -> String {
        format!(
            r#"{name},"image":"bramble/python","requests":{{"memory":"{mib}Mi"}},"labels":{{"com.openfaas.scale.zero":"{sleeps}"}}"#
        )
    }

    fn deploy(world: World, name: &str, mib: u32, sleeps: bool) -> World {
        world.deployed(&python(name, mib, sleeps)).settled()
    }

    fn guests(world: &World) -> Vec<&str> {
        let guests = world
            .state
            .replicas()
            .values()
            .filter(|replica| replica.is_guest());
        guests.map(|replica| replica.function.name()).collect()
    }

    #[test]
    fn overcommitting_needs_an_updated_node_and_functions_that_can_sleep() {
        for (world, first_sleeps, second_sleeps, is_guest) in [
            (bramble().current_node(1), true, true, true),
            (bramble().current_node(1), true, false, false),
            (bramble().current_node(1), false, true, false),
            (
                bramble().node_with(1, 924, |facts| facts.version = "0.7.0".into()),
                true,
                true,
                false,
            ),
        ] {
            let world = deploy(deploy(world, "a", 500, first_sleeps), "b", 500, second_sleeps);
            assert_eq!(guests(&world) == ["b"], is_guest);
            assert_eq!(world.plan().refusals.contains_key(&name("b")), !is_guest);
            assert_eq!(drain_ineligible_guests(&world.state), []);
        }
    }

    #[test]
    fn always_on_function_displaces_an_overcommitted_replica() {
        let world = deploy(deploy(bramble().current_node(1), "a", 500, true), "b", 500, true);
        let world = deploy(world.scaled("a", 0).settled(), "awake", 500, false);
        assert_eq!(guests(&world), ["b"]);
        let world = drain_ineligible_guests(&world.state)
            .into_iter()
            .fold(world, World::does)
            .settled();
        assert_eq!(world.spread("b"), []);
    }

    #[test]
    fn one_namespace_cannot_use_up_a_nodes_replica_limit() {
        let world = bramble().current_node(1);
        let mut host = Host::of(&world.state, pi(1));
        for namespace in ["first", "second"] {
            while host.has_slot_for(namespace) {
                host.add(namespace);
            }
        }
        assert_eq!(host.namespaces, [("first", 350), ("second", 5)].into());
    }

    #[test]
    fn replica_without_reserved_memory_can_be_updated_on_a_full_node() {
        let world = deploy(deploy(bramble().current_node(1), "a", 500, true), "b", 500, true);
        let world = deploy(world, "b", 400, true);
        let version = world.state.function(&name("b")).unwrap().version;
        assert_eq!(world.serving_versions("b"), [version]);
    }

    #[test]
    fn only_large_namespaces_are_spread_across_nodes() {
        for (namespaces, per_node) in [(20, 5), (1, 1)] {
            let mut world = (1..=4).fold(bramble(), World::current_node);
            for number in 0..namespaces {
                world = world.namespace(&format!("n{number:02}"), Default::default());
            }
            let names = || (0..200).map(|number| format!("f{number:03}.n{:02}", number % namespaces));
            for name in names() {
                world = world.deployed(&python(&name, 24, true)).scaled(&name, 0);
            }
            for name in names() {
                world = world.scaled(&name, 1).planned();
            }
            for node in 1..=4 {
                let host = Host::of(&world.state, pi(node));
                assert_eq!((host.replicas, host.namespaces.len()), (50, per_node));
            }
        }
    }
}
