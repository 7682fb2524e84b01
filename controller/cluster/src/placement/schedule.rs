//! Chooses the node for a new replica.
//!
//! The scheduler picks the best suitable node, and returns the reason for each rejection so that users can see why a
//! replica does not fit. The result is only a proposal, which `apply` refuses if the state has changed.

mod measured;
mod ranking;
mod reason;

use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::{
    FunctionName, FunctionSpec, Memory, NodeId, Platform, ReplicaId,
    functions::{
        images::{ImageFacts, built_in},
        spec::{Constraint, ConstraintKey, DEFAULT_MEMORY_REQUEST},
    },
    leader::sync::Phase,
    memory::{EngineHealth, MemoryReport, Residence, Wait},
    nodes::facts::EngineKind,
};

pub(crate) use ranking::Occasion;
pub use reason::Reason;

use crate::{
    functions::Function,
    memory::{Footprint, Room},
    nodes::{Node, NodePhase, peaks::Peaks, reports::Reports},
    placement::{
        Placement, Replica,
        capacity::{self, Amounts},
        occupancy::Occupancy,
        packages,
    },
    state::State,
};

/// The replica to place.
#[derive(Clone, Copy, Debug)]
pub struct PlacementRequest<'a> {
    /// The spec to run.
    pub spec: &'a FunctionSpec,
    /// The resolved image of the spec, if known.
    pub image: Option<&'a ImageFacts>,
    /// The version whose source code it runs. `None` means the current one, if the function exists.
    pub version: Option<u64>,
}

impl<'a> PlacementRequest<'a> {
    /// Creates a request for the version that the replicas of `function` should run.
    pub fn of(function: &'a Function) -> Self {
        Self::of_version(function, function.target_version()).unwrap_or_else(|| Self::of_current(function))
    }

    /// Creates a request for the current version of `function`, even if its fallback serves.
    pub fn of_current(function: &'a Function) -> Self {
        Self {
            spec: &function.spec,
            image: function.image.as_deref(),
            version: None,
        }
    }

    /// Creates a request for `version` of `function`, or returns `None` if that version is no longer stored.
    pub fn of_version(function: &'a Function, version: u64) -> Option<Self> {
        Some(Self {
            spec: function.spec_of(version)?,
            image: function.image_of(version).map(AsRef::as_ref),
            version: Some(version),
        })
    }

    fn is_built_in(self) -> bool {
        built_in(&self.spec.image).is_some()
    }

    /// The image, if it was found.
    fn found(self) -> Option<&'a ImageFacts> {
        self.image.filter(|facts| facts.problem.is_none())
    }
}

/// The state, plus the placements planned so far.
#[derive(Debug)]
pub struct Draft<'a> {
    /// The state that the plan is based on.
    pub state: &'a State,
    stored: BTreeMap<NodeId, Amounts>,
    /// Each node's room is added up on first use, because most plans place nothing.
    rooms: BTreeMap<NodeId, OnceCell<Box<Room<'a>>>>,
    /// Stands in for the room of a node that has been removed.
    no_room: Room<'a>,
    sleeping_requests: OnceCell<BTreeMap<&'a str, u128>>,
    memory: BTreeMap<NodeId, Arc<MemoryReport>>,
    peaks: Arc<Peaks>,
    short_of_memory: BTreeSet<NodeId>,
    failed_cards: BTreeSet<NodeId>,
    occupancy: BTreeMap<NodeId, Occupancy>,
    nodes_booting: bool,
}

impl<'a> Draft<'a> {
    /// Creates a draft without placements.
    pub fn new(state: &'a State) -> Self {
        Self {
            state,
            stored: capacity::requested(state),
            rooms: state.nodes().keys().map(|id| (*id, OnceCell::new())).collect(),
            no_room: Room::default(),
            sleeping_requests: OnceCell::new(),
            memory: BTreeMap::new(),
            peaks: Arc::default(),
            short_of_memory: BTreeSet::new(),
            failed_cards: BTreeSet::new(),
            occupancy: BTreeMap::new(),
            nodes_booting: false,
        }
    }

    /// Creates a draft that avoids the nodes that report a memory shortage, a failed card or a failed engine.
    pub fn from_reports(state: &'a State, reports: &Reports) -> Self {
        Self::new(state)
            .with_short_of_memory(reports.short_of_memory())
            .with_failed_cards(reports.failed_cards())
            .with_memory(reports.for_plan())
            .with_peaks(reports.peaks.clone())
    }

    /// Sets the nodes' reports on their caches and engines.
    pub fn with_memory(self, memory: BTreeMap<NodeId, Arc<MemoryReport>>) -> Self {
        Self { memory, ..self }
    }

    /// Sets the nodes that take no new replicas because they are short of memory.
    pub fn with_short_of_memory(self, nodes: BTreeSet<NodeId>) -> Self {
        Self {
            short_of_memory: nodes,
            ..self
        }
    }

    /// Sets the nodes that cannot start replicas because their cards have failed.
    pub fn with_failed_cards(self, nodes: BTreeSet<NodeId>) -> Self {
        Self {
            failed_cards: nodes,
            ..self
        }
    }

    /// Sets the memory that nodes have reported.
    pub fn with_occupancy(self, occupancy: BTreeMap<NodeId, Occupancy>) -> Self {
        Self { occupancy, ..self }
    }

    /// Sets whether nodes that were shut down may be about to start.
    pub fn with_nodes_booting(self, nodes_booting: bool) -> Self {
        Self {
            nodes_booting,
            ..self
        }
    }

    /// Whether `node` is off but may be about to start, in which case its replicas are not moved elsewhere.
    pub fn is_expected(&self, node: &Node) -> bool {
        self.nodes_booting && node.power.is_some() && node.phase == NodePhase::Down
    }

    /// Whether `node` reports enough free memory for `memory` plus a margin of a tenth of the node's total. Replicas
    /// often use less than they request, so this can be true even for a fully reserved node.
    pub fn has_available(&self, node: NodeId, memory: Memory) -> bool {
        let total = self.state.node(node).map(|node| node.facts.memory);
        let spare = Memory::from_bytes(total.unwrap_or_default().bytes() / 10);
        self.occupancy
            .get(&node)
            .is_some_and(|occupancy| occupancy.available >= memory.saturating_add(spare))
    }

    /// Returns the memory that new and planned replicas on `node` may still consume.
    pub fn unmeasured(&self, node: NodeId) -> Memory {
        self.occupancy
            .get(&node)
            .map(|occupancy| occupancy.unmeasured)
            .unwrap_or_default()
    }

    /// Whether `node` is short of memory.
    pub fn is_short_of_memory(&self, node: NodeId) -> bool {
        self.short_of_memory.contains(&node)
    }

    /// Whether the card of `node` has failed.
    pub fn has_failed_card(&self, node: NodeId) -> bool {
        self.failed_cards.contains(&node)
    }

    /// Returns the condition of the engine on `node`. One whose starts hang is of no more use than one that is down.
    pub(crate) fn engine(&self, node: NodeId) -> EngineHealth {
        match self.memory.get(&node) {
            Some(report) if report.starts_hang => EngineHealth::Down,
            Some(report) => report.engine,
            None => EngineHealth::default(),
        }
    }

    pub(crate) fn residence(&self, node: NodeId, replica: ReplicaId) -> Residence {
        let report = self.memory.get(&node);
        report
            .and_then(|report| report.residences.get(&replica).copied())
            .unwrap_or_default()
    }

    /// Whether a call is waiting for `replica`, and `node` cannot load it soon.
    pub(crate) fn is_blocked(&self, node: NodeId, replica: ReplicaId) -> bool {
        self.memory
            .get(&node)
            .is_some_and(|report| report.blocked.contains_key(&replica))
    }

    /// Whether `replica` is an update that has waited in vain for its old version on `node` to be idle.
    pub(crate) fn awaits_predecessor(&self, node: NodeId, replica: ReplicaId) -> bool {
        let wait = self
            .memory
            .get(&node)
            .and_then(|report| report.waits.get(&replica));
        wait == Some(&Wait::Predecessor) && self.is_blocked(node, replica)
    }

    /// Whether any replica of the function `name` is blocked on `node`.
    pub(crate) fn blocks(&self, node: NodeId, name: &FunctionName) -> bool {
        let blocked = self
            .memory
            .get(&node)
            .into_iter()
            .flat_map(|report| report.blocked.keys());
        blocked
            .filter_map(|id| self.state.replica(*id))
            .any(|replica| replica.function == *name)
    }

    /// Returns [`capacity::requested`] for `node`, including the planned replicas.
    pub(crate) fn stored(&self, node: NodeId) -> Amounts {
        self.stored.get(&node).copied().unwrap_or_default()
    }

    /// Returns the room on `node`, including the planned replicas. A reservation counts until its replica is gone.
    pub(crate) fn room(&self, node: NodeId) -> &Room<'a> {
        let Some(cell) = self.rooms.get(&node) else {
            return &self.no_room;
        };
        let room = cell.get_or_init(|| {
            let mut room = self.empty_room(node);
            room.busy = self
                .memory
                .get(&node)
                .map(|report| report.account.busy)
                .unwrap_or_default();
            for (id, replica) in self.state.replicas_on(node) {
                let footprint = self.footprint(replica);
                room.add(&footprint);
                let is_on_its_way = match self.residence(node, id) {
                    Residence::Unloaded => replica.phase == Phase::Starting,
                    Residence::Waiting => {
                        !self.is_blocked(node, id) && footprint.charge() <= room.available()
                    }
                    _ => false,
                };
                let is_loading = is_on_its_way || self.residence(node, id) == Residence::Loading;
                room.backlog += usize::from(is_loading && footprint.may_sleep);
                if is_on_its_way && footprint.may_sleep {
                    room.busy = room.busy.saturating_add(footprint.charge());
                }
            }
            Box::new(room)
        });
        room.as_ref()
    }

    /// Adds one replica of `function` to `node`, and returns its placement.
    pub fn add(&mut self, node: NodeId, function: &'a Function) -> Placement {
        self.add_version(node, function, function.target_version())
    }

    /// Like [`Self::add`], for any stored `version`.
    pub(crate) fn add_version(&mut self, node: NodeId, function: &'a Function, version: u64) -> Placement {
        let footprint = self.new_footprint(function.spec_of(version).unwrap_or(&function.spec));
        let unclaimed = self.room(node).capacity.minus(self.stored(node));
        let mut stored = footprint.request;
        if let Some(room) = self.rooms.get_mut(&node).and_then(OnceCell::get_mut) {
            room.add(&footprint);
            if footprint.may_sleep {
                room.busy = room.busy.saturating_add(footprint.charge());
                room.backlog += 1;
                // Keep the stored amounts within the node's capacity, so that quick plans can skip the node.
                if !stored.fits(unclaimed) {
                    stored = Amounts::default();
                }
            }
        }
        self.stored.insert(node, self.stored(node).plus(stored));
        if let Some(occupancy) = self.occupancy.get_mut(&node) {
            occupancy.unmeasured = occupancy.unmeasured.saturating_add(stored.memory);
        }
        Placement {
            function: function.spec.name.clone(),
            version,
            node,
            memory: stored.memory,
            cpu: stored.cpu,
        }
    }

    /// Returns the reason for each node that cannot take one more replica.
    pub fn refusals(&self, request: PlacementRequest<'_>) -> BTreeMap<NodeId, Reason> {
        let footprint = Footprint::of(self.state, request.spec);
        let nodes = self.state.nodes().keys();
        nodes
            .filter_map(|id| Some((*id, self.refusal(*id, request, &footprint)?)))
            .collect()
    }

    /// Returns a reason if the node cannot take one more worker for a job. Workers must be able to load at once, and
    /// must leave room for one replica that is not a worker.
    pub(crate) fn worker_refusal(&self, id: NodeId, request: PlacementRequest<'_>) -> Option<Reason> {
        let footprint = self.new_footprint(request.spec);
        let mut with_spare = footprint.request;
        with_spare.memory = footprint.charge().saturating_add(DEFAULT_MEMORY_REQUEST);
        let room = self.room(id);
        let mut free = room.limit_for(&footprint);
        free.memory = free.memory.min(room.available());
        self.refusal(id, request, &footprint)
            .or_else(|| no_room(room.capacity, free, with_spare))
            .or_else(|| self.overfills(id, &footprint))
    }

    fn refusal(
        &self,
        id: NodeId,
        request: PlacementRequest<'_>,
        footprint: &Footprint<'_>,
    ) -> Option<Reason> {
        let Some(node) = self.state.node(id) else {
            return Some(Reason::Unreachable);
        };
        closed(node)
            .or_else(|| self.has_failed_card(id).then_some(Reason::CardFailed))
            .or_else(|| unfit(node, request))
            .or_else(|| packages::lacking(self.state, node, request))
            .or_else(|| not_found(request))
            .or_else(|| (self.engine(id) == EngineHealth::Down).then_some(Reason::EngineDown))
            .or_else(|| {
                let room = self.room(id);
                no_room(room.capacity, room.limit_for(footprint), footprint.request)
                    .or_else(|| (!room.has_slot_for(footprint)).then_some(Reason::NoSlot))
            })
            .or_else(|| {
                let is_refused = self.is_short_of_memory(id)
                    && !self.replaces(id, request.spec)
                    && !self.has_recovered_for(id, request.spec);
                is_refused.then_some(Reason::ShortOfMemory)
            })
    }

    /// Whether `node` has freed enough memory for a pupil's function. A memory shortage takes a minute to clear.
    /// Pupils' functions sleep by default, and a call that wakes one cannot wait that long.
    fn has_recovered_for(&self, node: NodeId, spec: &FunctionSpec) -> bool {
        self.state.is_in_lesson(spec.name.namespace())
            && self.has_available(node, spec.memory_request().saturating_add(self.unmeasured(node)))
    }

    /// Whether a new replica of `spec` would replace an older version on `node`. Such a replica needs no more memory
    /// than is already in use.
    fn replaces(&self, node: NodeId, spec: &FunctionSpec) -> bool {
        let version = self.state.function(&spec.name).map(Function::target_version);
        let is_older = |(_, replica): (ReplicaId, &Replica)| {
            replica.function == spec.name && Some(replica.version) != version && !replica.is_draining()
        };
        self.state.replicas_on(node).any(is_older)
    }
}

/// Returns a reason if `node` accepts no new replicas at all.
pub fn closed(node: &Node) -> Option<Reason> {
    match node {
        Node { awaited: true, .. } => Some(Reason::Joining),
        Node { power: Some(_), .. } => Some(Reason::SwitchedOff),
        Node {
            phase: NodePhase::Down,
            ..
        } => Some(Reason::Unreachable),
        Node { cordoned: true, .. } => Some(Reason::Cordoned),
        _ => None,
    }
}

/// Returns a reason if the image has not been found.
pub fn not_found(request: PlacementRequest<'_>) -> Option<Reason> {
    if request.is_built_in() || request.found().is_some() {
        return None;
    }
    let problem = request.image.and_then(|image| image.problem.clone());
    Some(problem.map_or(Reason::ImageUnknown, Reason::NoImage))
}

/// Returns a reason if `node` could not run the replica even when empty.
pub fn unfit(node: &Node, request: PlacementRequest<'_>) -> Option<Reason> {
    let (facts, spec) = (&node.facts, request.spec);
    if facts.engine == EngineKind::Process && !request.is_built_in() {
        return Some(Reason::BuiltInOnly {
            engine: facts.engine,
            image: spec.image.clone(),
        });
    }
    if let Some(image) = request.found() {
        let Some((_, variant)) = image.variant_for(&facts.platforms) else {
            return Some(Reason::Platform {
                node: facts.platforms.first().cloned(),
                image: image.variants.keys().cloned().collect(),
            });
        };
        if let Some(largest) = variant.page_bytes.filter(|largest| *largest < facts.page_bytes) {
            return Some(Reason::PageSize {
                node: facts.page_bytes,
                image: largest,
            });
        }
    }
    let unmet = spec
        .constraints
        .iter()
        .find(|constraint| !meets(node, constraint));
    unmet
        .map(|constraint| Reason::Constraint(constraint.text.clone()))
        .or_else(|| no_devices(node, request))
        .or_else(|| forbidden(node, request))
}

fn no_devices(node: &Node, request: PlacementRequest<'_>) -> Option<Reason> {
    let lacking = request.spec.devices().without(&node.facts.devices);
    (!lacking.is_empty()).then_some(Reason::NoDevices {
        engine: node.facts.engine,
        lacking,
    })
}

/// Returns a reason if the replica requests devices that no admin has allowed on `node`.
pub fn forbidden(node: &Node, request: PlacementRequest<'_>) -> Option<Reason> {
    let requested = request.spec.devices();
    let refused = requested.without(&node.devices_allowed);
    (!refused.is_empty()).then(|| Reason::DevicesNotAllowed {
        node: node.facts.name.clone(),
        refused,
        wanted: requested.union(&node.devices_allowed),
    })
}

pub(super) fn meets(node: &Node, constraint: &Constraint) -> bool {
    let facts = &node.facts;
    let value = constraint.value.as_str();
    match constraint.key {
        ConstraintKey::Arch => facts
            .platforms
            .iter()
            .any(|platform| platform.architecture() == value),
        ConstraintKey::Os => {
            let os = |platform: &Platform| platform.to_string().split('/').next() == Some(value);
            facts.platforms.iter().any(os)
        }
        ConstraintKey::Node => facts.name == value,
        // A node's name consists of its board model and the last digits of its id.
        ConstraintKey::Board => facts
            .name
            .rsplit_once('-')
            .is_some_and(|(board, _)| board == value),
    }
}

/// Returns a reason if a node that has `free` left of its `total` has no room for `wanted`.
pub fn no_room(total: Amounts, free: Amounts, wanted: Amounts) -> Option<Reason> {
    if wanted.memory > free.memory {
        return Some(Reason::Memory {
            wanted: wanted.memory,
            free: free.memory,
            total: total.memory,
        });
    }
    (wanted.cpu > free.cpu).then_some(Reason::Cpu {
        wanted: wanted.cpu,
        free: free.cpu,
        total: total.cpu,
    })
}

#[cfg(test)]
mod tests;
