//! Brings one function to its desired state: scales it, rolls out a new version, and replaces lost replicas.
//!
//! A rollout runs one extra replica, and drains an old replica only when its replacement is ready. If the new version
//! fails, the old version keeps serving unless its outbound network access is no longer allowed. If no node has
//! unreserved capacity for the extra replica, it starts next to an old replica on a node where enough memory is
//! actually free. Failing that, the old replica stops first.
//!
//! While a function's fallback serves ([`crate::functions::fallback`]), the rollout treats that as the new version.

mod relief;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use api::{
    Egress, FunctionName, Memory, NodeId, ReplicaId,
    leader::sync::Phase,
    memory::{EngineHealth, Residence},
};

use crate::{
    PlacementAction,
    functions::{Function, Mobility, fallback::Stage},
    memory::Footprint,
    nodes::NodePhase,
    placement::{
        FunctionPrecondition, NodePrecondition, Placement, Preconditions, Replica, capacity, packages,
        schedule::{self, Draft, Occasion, PlacementRequest, Reason},
        workers::{Workers, max_workers},
    },
    state::action::Action,
};

pub(super) type Replicas<'a> = Vec<(ReplicaId, &'a Replica)>;

/// The rollout of one function.
pub(super) struct Rollout<'a, 'd> {
    name: &'a FunctionName,
    function: &'a Function,
    draft: &'d mut Draft<'a>,
    /// Replicas of the target version that can stay on their nodes.
    fresh: Replicas<'a>,
    /// Replicas that run an older version or must move. Replicas on nodes that are down are in `lost` instead.
    old: Replicas<'a>,
    /// The replica with which an update keeps trying while the fallback serves.
    trial: Option<ReplicaId>,
    /// Replicas on nodes that are down.
    lost: Replicas<'a>,
    /// The number of draining replicas on nodes that can stop them. Their capacity will be free soon.
    draining: usize,
    place: Vec<Placement>,
    drain: BTreeSet<ReplicaId>,
    refusals: BTreeMap<NodeId, Reason>,
}

/// The result of a rollout step.
pub(super) struct RolloutStep {
    /// The step to propose, if any.
    pub(super) assign: Option<Action>,
    /// Each node's reason for rejecting a replica. Empty if all replicas were placed.
    pub(super) refusals: BTreeMap<NodeId, Reason>,
}

impl<'a, 'd> Rollout<'a, 'd> {
    /// Classifies the function's `replicas`. A replica is drained immediately, and replaced as if it were missing, if:
    ///
    /// - it is in `excess`,
    /// - it is failing on a node that can never run it or whose card has failed,
    /// - it may no longer use its node's devices, or
    /// - its node or network cannot protect it.
    pub(super) fn new(
        name: &'a FunctionName,
        function: &'a Function,
        replicas: &[(ReplicaId, &'a Replica)],
        excess: &BTreeSet<ReplicaId>,
        draft: &'d mut Draft<'a>,
    ) -> Self {
        let state = draft.state;
        let mut rollout = Self {
            name,
            function,
            draft,
            fresh: Vec::new(),
            old: Vec::new(),
            trial: None,
            lost: Vec::new(),
            draining: 0,
            place: Vec::new(),
            drain: BTreeSet::new(),
            refusals: BTreeMap::new(),
        };
        for &(id, replica) in replicas {
            let Some(node) = state.node(replica.node) else {
                continue;
            };
            let misplaced = || {
                let request = PlacementRequest::of_version(function, replica.version);
                let unfit = rollout.draft.has_failed_card(replica.node)
                    || request.is_none_or(|request| {
                        schedule::unfit(node, request).is_some()
                            || packages::lacking(state, node, request).is_some()
                    });
                let is_on_open_network = || state.egress_of(function, replica.version).is_none();
                let forbidden = request.is_some_and(|request| match Mobility::of(request.spec) {
                    Mobility::Free => false,
                    Mobility::DeviceBound => schedule::forbidden(node, request).is_some(),
                });
                forbidden
                    || (state.is_protected(&function.spec) && is_on_open_network())
                    || (replica.phase == Phase::Failing && unfit)
            };
            // If a node's card has failed, even a ready replica may fail every call, because the card may be unreadable
            // as well as unwritable.
            let must_move = node.is_evacuating() || rollout.draft.has_failed_card(replica.node);
            if rollout.draft.is_expected(node) && replica.version == function.target_version() {
                rollout.fresh.push((id, replica));
            } else if node.phase == NodePhase::Down {
                rollout.lost.push((id, replica));
            } else if replica.is_draining() {
                rollout.draining += usize::from(rollout.draft.engine(replica.node) != EngineHealth::Down);
            } else if excess.contains(&id) || misplaced() {
                rollout.draining += 1;
                rollout.drain.insert(id);
            } else if replica.version == function.target_version() && !must_move {
                rollout.fresh.push((id, replica));
            } else if replica.version == function.version && !must_move && rollout.lacks_trial() {
                rollout.trial = Some(id);
            } else {
                rollout.old.push((id, replica));
            }
        }
        rollout
    }

    /// Takes the next step. `is_moving` is whether a replica is being moved to another node ([`super::rebalance`]).
    pub(super) fn next_step(
        mut self,
        crowded: &BTreeSet<ReplicaId>,
        is_called: bool,
        is_moving: bool,
        workers: Option<&Workers>,
    ) -> RolloutStep {
        self.relieve(crowded);
        self.hand_over();
        let stranded_on = self.replace_stuck(is_called);
        if let Some(workers) = workers {
            self.place_workers(workers);
        }
        self.place_missing(if is_called {
            Occasion::Called
        } else {
            Occasion::Missing
        });
        if !self.refusals.is_empty() && self.place.is_empty() {
            self.replace_in_place();
        }
        self.drain_forbidden();
        self.drain_surplus(is_moving, workers);
        self.drop_lost();
        self.place_trial();
        if let Some(node) = stranded_on
            && is_called
            && workers.is_none()
            && self.refusals.is_empty()
        {
            // Idle functions or job workers on other nodes may be able to make way.
            self.refusals = self.draft.refusals(PlacementRequest::of(self.function));
            self.refusals.remove(&node);
        }
        let refusals = std::mem::take(&mut self.refusals);
        RolloutStep {
            assign: self.into_assign(),
            refusals,
        }
    }

    fn wanted(&self) -> usize {
        usize::try_from(self.draft.state.wanted(self.function)).unwrap_or(usize::MAX)
    }

    /// Returns how many more replicas of the target version it takes to reach the function's minimum.
    fn essential(&self) -> usize {
        (self.function.replicas_when_woken() as usize).saturating_sub(self.fresh.len() + self.place.len())
    }

    fn lacks_trial(&self) -> bool {
        self.function.stage() == Some(Stage::NotReady) && self.trial.is_none() && self.wanted() > 0
    }

    /// Lets an update that is not ready keep trying, if there is room beside the fallback.
    fn place_trial(&mut self) {
        let is_settled = self.refusals.is_empty() && self.old.is_empty() && self.draining == 0;
        if !self.lacks_trial() || !is_settled {
            return;
        }
        let request = PlacementRequest::of_current(self.function);
        if let Some(node) = self.draft.best_node(request, &BTreeMap::new(), Occasion::Missing) {
            self.place
                .push(self.draft.add_version(node, self.function, self.function.version));
        }
    }

    /// Returns the number of the function's replicas on each node, including the planned ones.
    fn counts(&self) -> BTreeMap<NodeId, u32> {
        let existing = self
            .fresh
            .iter()
            .chain(&self.old)
            .map(|(_, replica)| replica.node);
        let mut counts = BTreeMap::new();
        for node in existing.chain(self.place.iter().map(|placement| placement.node)) {
            *counts.entry(node).or_default() += 1;
        }
        counts
    }

    /// Places as many job workers as fit. A job can run with fewer workers, so those that do not fit are not reported
    /// as refusals.
    fn place_workers(&mut self, workers: &Workers) {
        let request = PlacementRequest::of(self.function);
        let limit = max_workers(self.function) as usize;
        for (node, count) in &workers.counts {
            let existing = self
                .fresh
                .iter()
                .filter(|(_, replica)| replica.node == *node)
                .count();
            let planned = self
                .place
                .iter()
                .filter(|placement| placement.node == *node)
                .count();
            for _ in existing + planned..*count as usize {
                if self.fresh.len() + self.old.len() + self.place.len() < limit
                    && self.draft.worker_refusal(*node, request).is_none()
                {
                    self.place.push(self.draft.add(*node, self.function));
                }
            }
        }
    }

    fn place_missing(&mut self, occasion: Occasion) {
        let surge = match Mobility::of(self.function.target_spec()) {
            // A new replica may run alongside the one that it replaces.
            Mobility::Free | Mobility::DeviceBound => usize::from(!self.old.is_empty()),
        };
        let missing = self.wanted().saturating_sub(self.fresh.len());
        let allowed = (self.wanted() + surge).saturating_sub(self.fresh.len() + self.old.len());
        let number = missing.min(allowed).saturating_sub(self.place.len());
        if number == 0 {
            return;
        }
        let counts = self.counts();
        let placed = self
            .draft
            .place(self.function, &counts, number, self.essential(), occasion);
        if placed.len() < number {
            self.refusals = self.draft.refusals_of_extra(PlacementRequest::of(self.function));
        }
        self.place.extend(placed);
    }

    /// Replaces old replicas with a new replica on the same node. Does nothing while any replica is draining or a new
    /// replica is not ready.
    ///
    /// Most replicas use less memory than they request, so old and new replicas briefly run together if enough memory
    /// is free. Otherwise the old replicas are drained first. If the function already has fewer replicas than wanted,
    /// that happens only once the new version has proved to work.
    fn replace_in_place(&mut self) {
        let proven = self
            .fresh
            .iter()
            .all(|(_, replica)| replica.phase == Phase::Ready);
        let complete = self.fresh.len() + self.old.len() >= self.wanted();
        if self.old.is_empty() || self.draining > 0 || !proven {
            return;
        }
        let nodes: BTreeSet<NodeId> = self.old.iter().map(|(_, replica)| replica.node).collect();
        let options = nodes
            .into_iter()
            .filter_map(|node| Some((node, self.room_on(node)?)));
        let options: Vec<_> = options.collect();
        let new = self.draft.new_footprint(self.function.target_spec());
        // A node never loads a cached replica into reserved memory.
        let can_overlap = |node: NodeId, memory: Memory| {
            !new.may_sleep && self.draft.has_available(node, memory) && self.could_stay(node, &new)
        };
        let is_free = |(node, _): &&(NodeId, _)| {
            can_overlap(*node, new.charge().saturating_add(self.draft.unmeasured(*node)))
        };
        if let Some((node, _)) = options.iter().find(is_free) {
            self.place.push(self.draft.add(*node, self.function));
            self.refusals.clear();
            return;
        }
        if options.iter().any(|(node, _)| can_overlap(*node, new.charge())) {
            // Wait a few seconds, until the memory use of the newest replicas is known.
            self.refusals.clear();
            return;
        }
        let leaving = options.into_iter().map(|(_, leaving)| leaving);
        if (complete || !self.fresh.is_empty())
            && let Some(leaving) = leaving.min_by_key(Vec::len)
        {
            self.old.retain(|(id, _)| !leaving.contains(id));
            self.drain.extend(leaving);
            self.refusals.clear();
        }
    }

    /// Whether a `new` replica could stay on `node` once the old ones have gone. Otherwise it would be found crowded, drained
    /// and placed again.
    fn could_stay(&self, node: NodeId, new: &Footprint<'_>) -> bool {
        let mut room = self.draft.room(node).clone();
        for (_, replica) in self.old.iter().filter(|(_, replica)| replica.node == node) {
            room.remove(&self.draft.footprint(replica));
        }
        self.essential() > 0 || room.overfill(new) == Memory::ZERO
    }

    /// Returns the fewest old replicas on the node that must be drained to make room for a new one.
    fn room_on(&self, node_id: NodeId) -> Option<Vec<ReplicaId>> {
        let state = self.draft.state;
        let node = state.node(node_id)?;
        let spec = self.function.target_spec();
        let request = PlacementRequest::of(self.function);
        if schedule::closed(node)
            .or_else(|| schedule::unfit(node, request))
            .or_else(|| packages::lacking(state, node, request))
            .or_else(|| schedule::not_found(request))
            .is_some()
            // In these cases, the node would refuse the new replica after the old one had stopped.
            || self.draft.is_short_of_memory(node_id)
            || self.draft.has_failed_card(node_id)
            || self.draft.engine(node_id) == EngineHealth::Down
        {
            return None;
        }
        let mut room = self.draft.room(node_id).clone();
        let new = Footprint::of(state, spec);
        let mut old_replicas: Replicas<'a> = self
            .old
            .iter()
            .filter(|(_, r)| r.node == node_id)
            .copied()
            .collect();
        old_replicas.sort_by_key(|(id, replica)| (replica.phase == Phase::Ready, Reverse(*id)));
        let mut leaving = Vec::new();
        for (id, replica) in old_replicas {
            room.remove(&self.draft.footprint(replica));
            leaving.push(id);
            if room.fits(&new) {
                return Some(leaving);
            }
        }
        None
    }

    /// Drains replicas whose egress is no longer allowed, if the version that would replace them is failing or no node
    /// will accept it.
    fn drain_forbidden(&mut self) {
        let older_egress = &self.function.older_egress;
        if older_egress.is_empty() {
            return;
        }
        let fails = |(_, replica): &(ReplicaId, &Replica)| replica.phase == Phase::Failing;
        let may_change = |reason: &Reason| reason.is_temporary() || *reason == Reason::ShortOfMemory;
        let is_stuck =
            self.place.is_empty() && !self.refusals.is_empty() && !self.refusals.values().any(may_change);
        if !is_stuck && !self.fresh.iter().any(fails) {
            return;
        }
        let allowed = self.draft.state.egress(&self.function.spec);
        let allowed = allowed.unwrap_or(Egress::ALL);
        let (permitted, forbidden): (Replicas<'a>, Replicas<'a>) =
            self.old.iter().partition(|(_, replica)| {
                let egress = older_egress.get(&replica.version);
                egress.is_none_or(|egress| allowed.allows(egress))
            });
        self.old = permitted;
        self.drain.extend(forbidden.into_iter().map(|(id, _)| id));
    }

    /// Drains surplus replicas. An old replica that is not ready is drained as soon as new ones are placed. A ready
    /// replica is drained only when enough others are ready. During a move, one extra replica is allowed until the new
    /// replica is ready.
    fn drain_surplus(&mut self, is_moving: bool, workers: Option<&Workers>) {
        let wanted = self.wanted();
        let is_starting = |(_, replica): &(ReplicaId, &Replica)| replica.phase == Phase::Starting;
        let lacks_engine =
            |(_, replica): &(ReplicaId, &Replica)| self.draft.engine(replica.node) == EngineHealth::Down;
        let arriving = usize::from(
            self.fresh.iter().any(is_starting) && (is_moving || self.fresh.iter().any(lacks_engine)),
        );
        let ready =
            |replicas: &Replicas<'_>| replicas.iter().filter(|(_, r)| r.phase == Phase::Ready).count();
        let too_many = self.fresh.len().saturating_sub(wanted + arriving);
        let mut victims = match workers {
            Some(workers) => workers.surplus(&self.fresh, wanted),
            None => choose_to_drain(&self.fresh, too_many, is_moving, self.draft),
        };

        let (old_ready, old_rest): (Replicas<'a>, Replicas<'a>) = self
            .old
            .iter()
            .partition(|(_, replica)| replica.phase == Phase::Ready);
        let all = self.fresh.len() + self.place.len() + self.old.len();
        victims.extend(choose_to_drain(
            &old_rest,
            all.saturating_sub(wanted),
            false,
            self.draft,
        ));
        let serving = ready(&self.fresh) + old_ready.len();
        victims.extend(choose_to_drain(
            &old_ready,
            serving.saturating_sub(wanted),
            false,
            self.draft,
        ));
        self.fresh.retain(|(id, _)| !victims.contains(id));
        self.old.retain(|(id, _)| !victims.contains(id));
        self.drain.extend(victims);
    }

    /// Drains a lost node's replicas once they have been replaced elsewhere. Replicas without a replacement stay
    /// assigned, and resume when the node returns.
    fn drop_lost(&mut self) {
        let running = self.fresh.len() + self.old.len() + self.place.len();
        let keep = self.wanted().saturating_sub(running);
        let version = self.function.target_version();
        self.lost
            .sort_by_key(|(id, replica)| (replica.version != version, *id));
        self.drain.extend(self.lost.iter().skip(keep).map(|(id, _)| *id));
    }

    fn into_assign(self) -> Option<Action> {
        if self.place.is_empty() && self.drain.is_empty() {
            return None;
        }
        Some(assign(
            self.draft,
            self.name,
            self.function,
            self.place,
            self.drain,
        ))
    }
}

/// Returns an action that places and drains one function's replicas, with preconditions taken from the state in
/// `draft`.
pub(super) fn assign(
    draft: &Draft<'_>,
    name: &FunctionName,
    function: &Function,
    place: Vec<Placement>,
    drain: BTreeSet<ReplicaId>,
) -> Action {
    let nodes = place.iter().filter_map(|placement| {
        let node = draft.state.node(placement.node)?;
        let room = capacity::for_replicas(&node.facts);
        // The stored amounts can exceed the capacity during an update, or when a reservation shrinks the cache.
        let requested = draft.stored(placement.node);
        let precondition = NodePrecondition {
            epoch: node.epoch,
            memory: room.memory.max(requested.memory),
            cpu: room.cpu.max(requested.cpu),
        };
        Some((placement.node, precondition))
    });
    Action::Placement(PlacementAction::Assign {
        relies_on: Preconditions {
            functions: BTreeMap::from([(name.clone(), FunctionPrecondition::of(function))]),
            nodes: nodes.collect(),
        },
        place,
        drain,
    })
}

/// Chooses `number` replicas to drain. It prefers replicas that are not serving, then the node with the most replicas,
/// then the fullest node, then the newest replica. Busy and loaded replicas in a cache are spared, unless that would
/// undo the rebalancer's move.
pub(super) fn choose_to_drain(
    replicas: &Replicas<'_>,
    number: usize,
    is_moving: bool,
    draft: &Draft<'_>,
) -> Vec<ReplicaId> {
    if number == 0 {
        return Vec::new();
    }
    if number >= replicas.len() {
        return replicas.iter().map(|(id, _)| *id).collect();
    }
    let spares_work = !is_moving && replicas.iter().any(|(_, replica)| draft.state.is_cached(replica));
    let mut left = replicas.clone();
    let mut nodes: BTreeMap<NodeId, (u32, Memory)> = BTreeMap::new();
    for (_, replica) in &left {
        let node = nodes.entry(replica.node);
        node.or_insert_with(|| (0, draft.room(replica.node).account().free()))
            .0 += 1;
    }
    let mut chosen = Vec::new();
    for _ in 0..number {
        let best = left.iter().enumerate().min_by_key(|(_, (id, replica))| {
            let (count, free) = nodes.get(&replica.node).copied().unwrap_or_default();
            let node = replica.node;
            let can_run = draft.engine(node) != EngineHealth::Down && !draft.is_blocked(node, *id);
            let residence = if spares_work {
                draft.residence(node, *id)
            } else {
                Residence::Idle
            };
            (
                serving_rank(replica.phase),
                residence == Residence::Busy,
                can_run,
                Reverse(count),
                residence.holds_memory(),
                free,
                Reverse(draft.room(node).load(Memory::ZERO)),
                Reverse(*id),
            )
        });
        let Some((index, _)) = best else { break };
        let (id, replica) = left.swap_remove(index);
        if let Some((count, free)) = nodes.get_mut(&replica.node) {
            *count -= 1;
            *free = free.saturating_add(replica.memory);
        }
        chosen.push(id);
    }
    chosen
}

fn serving_rank(phase: Phase) -> u8 {
    match phase {
        Phase::Failing | Phase::Draining => 0,
        Phase::Stopped => 1,
        Phase::Starting => 2,
        Phase::Frozen => 3,
        Phase::Ready => 4,
    }
}
