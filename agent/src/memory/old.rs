//! The policy: who loads next, who makes room, and who has to wait.

use std::{collections::BTreeMap, time::Duration};

use api::{
    Memory, ReplicaId,
    functions::sandboxes::SANDBOX_MEMORY,
    memory::{
        EngineHealth, MemoryAccount, Obstacle, Residence,
        tuning::{
            CONCURRENT_LOADS, ENGINE_HUNG, FREEZE_AFTER, IN_USE, MEASURED_AFTER, PARENT_MEMORY, PATIENCE,
            SETTLE, SLOW_STEP,
        },
    },
};

use super::{Class, Entry, Need, Snapshot, queue::queue, snapshot::total, spares::Spares};
use crate::engine::StartPolicy;

/// The changes to make now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Plan {
    /// The waiting replicas that may start.
    pub(super) load: Vec<ReplicaId>,
    /// The replicas without calls that give up their memory or their sandbox.
    pub(super) unload: Vec<ReplicaId>,
    /// The replicas to freeze.
    pub(super) freeze: Vec<ReplicaId>,
    /// The frozen replicas to resume.
    pub(super) thaw: Vec<ReplicaId>,
    /// The new replicas that are reported as ready without loading. Their calls then wait on this node.
    pub(super) defer: Vec<ReplicaId>,
    /// The reason why each called replica is not running yet.
    pub(super) obstacles: BTreeMap<ReplicaId, Obstacle>,
    /// Those of the `obstacles` that justify a move to another node.
    pub(super) blocked: BTreeMap<ReplicaId, Obstacle>,
    /// The decisions about sandboxes.
    pub(super) sandboxes: StartPolicy,
    /// When to plan again if nothing else happens.
    pub(super) due: Option<Duration>,
}

/// Decides the next changes to the memory of `node`.
pub(super) fn plan(node: &Snapshot<'_>) -> Plan {
    let mut planner = Planner::new(node);
    if node.engine != EngineHealth::Down {
        planner.shed_excess();
        planner.load_reserved();
        planner.load_cached();
        planner.keep_last_sandboxes();
        planner.break_deadlock();
        planner.freeze_idle();
    }
    planner.tend_sandboxes();
    planner.attend_to_calls();
    planner.plan
}

struct Planner<'a> {
    node: &'a Snapshot<'a>,
    plan: Plan,
    /// The memory as it will be once the unloads have finished, and the replicas that wait for them have loaded.
    account: MemoryAccount,
    /// The replicas that could be unloaded, least recently used first.
    idle: Vec<&'a Entry<'a>>,
    /// The replicas that are being unloaded, apart from those whose sandbox has been promised.
    unloading: Vec<&'a Entry<'a>>,
    /// The replicas that hold memory for work in progress, or have been promised it.
    working: Vec<&'a Entry<'a>>,
    /// The called replicas for which there is no memory, in the order of their turns.
    starved: Vec<&'a Entry<'a>>,
    spares: Spares<'a>,
    /// The number of replicas that are loading, or about to. Images count only if they are called.
    loads: usize,
}

impl<'a> Planner<'a> {
    fn new(node: &'a Snapshot<'a>) -> Self {
        let mut planner = Self {
            node,
            plan: Plan::default(),
            account: node.account(),
            idle: node.entries.iter().filter(|entry| entry.is_idle()).collect(),
            unloading: Vec::new(),
            working: node.entries.iter().filter(|entry| entry.is_working()).collect(),
            starved: Vec::new(),
            spares: Spares::new(node),
            loads: 0,
        };
        planner
            .idle
            .sort_by_key(|entry| entry.used_at.max(entry.loaded_at));
        for entry in node.entries.iter().filter(|entry| entry.class == Class::Cached) {
            if entry.residence == Residence::Loading && !planner.is_past(entry.since + SLOW_STEP) {
                planner.loads += usize::from(entry.need == Need::Call || entry.kind.is_some());
            } else if entry.residence == Residence::Unloading && !planner.is_past(entry.since + SLOW_STEP) {
                planner.account.busy = planner.account.busy.saturating_sub(entry.request);
                planner.unloading.push(entry);
            }
        }
        planner
    }

    /// Whether `time` has come. If not, the next plan is due by then.
    fn is_past(&mut self, time: Duration) -> bool {
        if self.node.now < time {
            self.plan.due = Some(self.plan.due.map_or(time, |due| due.min(time)));
        }
        self.node.now >= time
    }

    fn unload(&mut self, index: usize) {
        let entry = self.idle.remove(index);
        self.account.idle = self.account.idle.saturating_sub(entry.request);
        self.unloading.push(entry);
        self.plan.unload.push(entry.replica);
    }

    /// Whether a replica has been unloaded since about the last measurement of memory.
    fn has_just_unloaded(&mut self) -> bool {
        let last = self.node.unloaded_at;
        !self.plan.unload.is_empty() || last.is_some_and(|at| !self.is_past(at + MEASURED_AFTER))
    }

    /// Whether `entry` would give its sandbox to a sibling.
    fn is_rarely_used(&self, entry: &Entry<'_>) -> bool {
        !entry.is_popular || entry.used_at.is_none_or(|at| self.node.now >= at + IN_USE)
    }

    /// Finds an idle replica whose sandbox `entry` could take over.
    fn find_lender(&self, entry: &Entry<'_>) -> Option<usize> {
        self.idle.iter().position(|other| {
            let is_sibling = other.is_sibling(entry) && other.replica != entry.replica;
            is_sibling && self.node.can_lend(other) && self.is_rarely_used(other)
        })
    }

    /// Unloads idle replicas until `request` exceeds the capacity by no more than `allowance`, or none is left.
    ///
    /// Among sandboxes, those go first whose replica could come back in a sibling's, without a new container.
    fn make_room(&mut self, request: Memory, allowance: Memory) {
        while self.account.shortfall(request) > allowance && !self.idle.is_empty() {
            let is_cheap =
                |entry: &&Entry<'_>| self.is_rarely_used(entry) && self.find_lender(entry).is_some();
            let mut oldest = self.idle.iter().take_while(|entry| self.node.can_lend(entry));
            let index = oldest.position(is_cheap);
            self.unload(index.unwrap_or(0));
        }
    }

    /// Returns memory to new reservations, to the kernel during a shortage, and after nested calls.
    fn shed_excess(&mut self) {
        let has_callers = self.working.iter().any(|entry| entry.is_calling);
        let allowance = has_callers.then(|| self.account.nested_allowance());
        self.make_room(Memory::ZERO, allowance.unwrap_or_default());

        // One replica may be enough to end a shortage, which the next measurement will show.
        let is_frozen = |entry: &&Entry<'_>| entry.residence == Residence::Frozen;
        if self.node.is_short
            && let Some(index) = self.idle.iter().position(is_frozen)
            && !self.has_just_unloaded()
        {
            self.unload(index);
        }
    }

    /// Starts the replicas with reservations. They wait for replicas that are stopping, but not for running work.
    fn load_reserved(&mut self) {
        let entries = &self.node.entries;
        let present = || entries.iter().filter(|entry| entry.residence.holds_memory());
        let is_freeing = !self.unloading.is_empty() || present().any(|entry| entry.class == Class::Leaving);
        let mut started = MemoryAccount {
            reserved: total(&Vec::from_iter(present()), |entry| entry.class == Class::Reserved),
            ..self.node.account()
        };
        for entry in entries {
            // The leader may overcommit a node during an update. It has not yet made room for a replica that was
            // unloaded when its function stopped being allowed to sleep.
            if (entry.class, entry.residence) == (Class::Reserved, Residence::Waiting)
                && (entry.request <= started.free()
                    || !is_freeing && (entry.is_new || entry.request <= started.cache()))
            {
                started.reserved = started.reserved.saturating_add(entry.request);
                self.spares.take(entry);
                self.plan.load.push(entry.replica);
            }
        }
    }

    fn load_cached(&mut self) {
        for entry in queue(self.node, self.account.available()) {
            // Replicas that nobody waits for leave half of the turns to calls.
            let turns = CONCURRENT_LOADS / if entry.need == Need::Nothing { 2 } else { 1 };
            if !self.find_room(entry) || self.must_yield(entry) {
                if entry.is_new && entry.need != Need::Trial {
                    self.plan.defer.push(entry.replica);
                }
                if entry.need == Need::Call {
                    self.plan.obstacles.insert(entry.replica, Obstacle::Memory);
                    self.starved.push(entry);
                }
            } else if self.loads < turns && !self.awaits_container(entry) {
                self.admit(entry);
            } else if entry.is_new && entry.need == Need::Call {
                // The call's depth, and so its place in the queue, is known only once it has reached this node.
                self.plan.defer.push(entry.replica);
            }
        }
    }

    /// Whether `entry` fits once the replicas that must give way to it are unloaded.
    fn find_room(&mut self, entry: &Entry<'_>) -> bool {
        let allowance = self.allowance(entry).max(self.overlap(entry));
        let missing = self.account.shortfall(entry.request).saturating_sub(allowance);
        match entry.need {
            Need::Nothing => {
                let is_spare = entry.request <= self.account.free() && !self.spares.is_held_back(entry);
                is_spare && self.starved.is_empty() && !self.has_just_unloaded()
            }
            // Replicas that never get ready must not keep unloading each other.
            Need::Trial if entry.loaded_at.is_some() => {
                missing <= total(&self.idle, |other| other.need != Need::Trial)
            }
            Need::Trial => missing <= self.account.idle,
            Need::Call => missing <= self.account.idle || self.give_up_slow_loads(missing),
        }
    }

    /// Treats the slow loads that no call waits for as idle, if the idle memory then covers what is `missing`.
    fn give_up_slow_loads(&mut self, missing: Memory) -> bool {
        let (slow, working): (Vec<_>, Vec<_>) = self.working.clone().into_iter().partition(|other| {
            other.class == Class::Cached
                && other.residence == Residence::Loading
                && other.need != Need::Call
                && self.is_past(other.since + SLOW_STEP)
        });
        let held = total(&slow, |_| true);
        let helps = missing <= self.account.idle.saturating_add(held);
        if helps {
            self.account.busy = self.account.busy.saturating_sub(held);
            self.account.idle = self.account.idle.saturating_add(held);
            self.working = working;
            self.idle.extend(slow);
        }
        helps
    }

    /// Returns the amount by which a nested call may exceed the capacity, because its callers cannot free their memory
    /// before it has run. They lend it what they have requested but do not use.
    ///
    /// A part is kept for other namespaces, and a part for the deepest call, so that some chain can always continue.
    fn allowance(&self, entry: &Entry<'_>) -> Memory {
        if entry.depth == 0 || entry.request > self.account.cache() {
            return Memory::ZERO;
        }
        let unused = self.working.iter().filter_map(|other| {
            let used = other.measured?.saturating_add(SANDBOX_MEMORY);
            (other.is_calling && !self.node.is_short).then(|| other.request.saturating_sub(used))
        });
        let whole = self.account.nested_allowance().saturating_add(unused.sum());
        let rivals = self.working.iter().filter(|other| other.depth >= entry.depth);
        let quarters = rivals
            .map(|other| if other.namespace == entry.namespace { 2 } else { 3 })
            .min();
        Memory::from_bytes(whole.bytes() / 4 * quarters.unwrap_or(4))
    }

    /// Returns the amount by which `entry` and a working replica of another version exceed the cache. They may run
    /// together, or steady calls would prevent an update, and a version that never gets ready would block the old one.
    fn overlap(&self, entry: &Entry<'_>) -> Memory {
        let cache = self.account.cache();
        let twin = self.working.iter().find(|other| {
            other.version != entry.version
                && other.function == entry.function
                && other.namespace == entry.namespace
        });
        match twin {
            Some(twin) if twin.class == Class::Cached && entry.request <= cache => {
                twin.request.saturating_add(entry.request).saturating_sub(cache)
            }
            _ => Memory::ZERO,
        }
    }

    /// Whether `entry` must let its namespace's work drain, to make room for a larger replica. That is done for the
    /// namespace's own nested calls, and for a namespace that has much less memory.
    fn must_yield(&self, entry: &Entry<'_>) -> bool {
        let held = |namespace| total(&self.working, |other| other.namespace == namespace);
        entry.depth == 0
            && self.starved.iter().any(|other| {
                other.request > entry.request
                    && other.request <= self.account.cache()
                    && (other.depth > 0 && other.namespace == entry.namespace
                        || held(entry.namespace) > held(other.namespace).saturating_add(other.request))
            })
    }

    /// Whether `entry` can only get a sandbox from Docker, which already has enough to do. It then waits without taking
    /// memory, which would push out the sandboxes that other calls could recycle.
    ///
    /// Namespaces that already have a sandbox get more one at a time, so that a slow node does not slow itself down.
    fn awaits_container(&mut self, entry: &Entry<'_>) -> bool {
        let node = self.node;
        let mut creating = self.spares.creating.clone();
        creating.retain(|other| {
            other.residence != Residence::Loading || !self.is_past(other.since + ENGINE_HUNG)
        });
        let lends = |other: &Entry<'_>, to: &Entry<'_>| other.is_sibling(to) && node.can_lend(other);
        let is_extra = |new: &Entry<'_>| node.entries.iter().any(|other| lends(other, new));
        (creating.len() >= CONCURRENT_LOADS || creating.into_iter().any(is_extra) && is_extra(entry))
            && entry.kind.is_some()
            && (entry.need, entry.depth) == (Need::Call, 0)
            && [Some(entry.namespace), None]
                .into_iter()
                .all(|user| self.spares.find(entry, user).is_none())
            && !self.unloading.iter().any(|other| lends(other, entry))
            && self.find_lender(entry).is_none()
    }

    /// Gives `entry` its memory. It loads now, unless it is taking the place of replicas that are still unloading.
    fn admit(&mut self, entry: &'a Entry<'a>) {
        let node = self.node;
        let is_lender = |other: &Entry<'_>| other.is_sibling(entry) && node.can_lend(other);
        let lacks_sandbox =
            entry.need == Need::Call && self.spares.find(entry, Some(entry.namespace)).is_none();
        if lacks_sandbox && !self.unloading.iter().any(|other| is_lender(other)) && self.should_borrow(entry)
        {
            if let Some(index) = self.find_lender(entry) {
                self.unload(index);
            } else if node.entries.iter().any(is_lender) && self.will_lend_soon(entry) {
                return;
            }
        }
        self.make_room(entry.request, Memory::ZERO);

        let loading = total(&self.working, |other| self.plan.load.contains(&other.replica));
        let shortfall_now = node.account().shortfall(loading.saturating_add(entry.request));
        if lacks_sandbox && let Some(index) = self.unloading.iter().position(|other| is_lender(other)) {
            self.unloading.remove(index);
        } else {
            self.spares.take(entry);
            let is_vacated = shortfall_now <= self.account.shortfall(entry.request);
            self.plan.load.extend(is_vacated.then_some(entry.replica));
        }
        self.account.busy = self.account.busy.saturating_add(entry.request);
        self.working.push(entry);
        self.loads += usize::from(entry.need == Need::Call || entry.kind.is_some());
    }

    /// Whether most of the work of possible lenders has only just begun, so that its calls are probably short. The length
    /// of the queue must not matter here, because creating containers would slow an overloaded node down further.
    fn will_lend_soon(&mut self, entry: &Entry<'_>) -> bool {
        let mut work = self.working.clone();
        work.retain(|other| other.need == Need::Call && other.is_sibling(entry) && !other.is_popular);
        let slow = work.iter().filter(|other| match other.residence {
            Residence::Waiting => false,
            Residence::Busy => self.is_past(other.since + PATIENCE),
            _ => self.is_past(other.since + SLOW_STEP),
        });
        2 * slow.count() < work.len()
    }

    /// Whether `entry` should take over the sandbox of another replica in its namespace, which is ten times as fast as
    /// creating a container. A popular replica gets its own once Docker is free, or the two would keep displacing each other.
    fn should_borrow(&self, entry: &Entry<'_>) -> bool {
        let has_unused = self.spares.find(entry, None).is_some() && !self.spares.is_held_back(entry);
        let gets_its_own = entry.is_popular && (has_unused || self.spares.creating.is_empty());
        self.node.is_short || !(gets_its_own || has_unused && entry.request <= self.account.free())
    }

    /// Unloads replicas that are out of use, rather than remove a namespace's last sandbox. They leave theirs behind,
    /// so they can come back quickly.
    fn keep_last_sandboxes(&mut self) {
        let (node, essential) = (self.node, self.spares.essential());
        let is_stale = |entry: &&Entry<'_>| {
            !entry.is_popular
                && node.can_lend(entry)
                && entry
                    .used_at
                    .max(entry.loaded_at)
                    .is_none_or(|at| node.now >= at + IN_USE)
        };
        while essential > self.account.free()
            && let Some(index) = self.idle.iter().position(is_stale)
        {
            self.unload(index);
        }
    }

    /// Gives up one nested call if every working replica is waiting for one, and no work has begun or ended for a
    /// while. Its callers then free their memory.
    fn break_deadlock(&mut self) {
        let nested = self.starved.iter().rfind(|entry| entry.depth > 0).copied();
        let is_answering =
            |other: &Entry<'_>| other.residence == Residence::Busy && other.depth > 0 && !other.is_calling;
        let entries = &self.node.entries;
        let progress = entries.iter().filter_map(|other| match other.residence {
            Residence::Busy => Some(other.since),
            _ => other.used_at,
        });
        if let Some(entry) = nested
            && self.working.iter().all(|other| other.is_calling)
            && !entries.iter().any(is_answering)
            && self.is_past(progress.fold(entry.since, Duration::max) + MEASURED_AFTER)
        {
            self.plan.obstacles.insert(entry.replica, Obstacle::Callers);
        }
    }

    fn freeze_idle(&mut self) {
        if !self.working.is_empty() {
            // The end of a call does not cause a plan.
            self.is_past(self.node.now + FREEZE_AFTER);
        }
        for entry in std::mem::take(&mut self.idle) {
            let idle_since = entry.since.max(entry.used_at.unwrap_or_default());
            if entry.residence == Residence::Idle && self.is_past(idle_since + FREEZE_AFTER) {
                self.plan.freeze.push(entry.replica);
            }
        }
    }

    /// Spends spare memory on parent interpreters and vacant sandboxes, when that does not slow down calls.
    fn tend_sandboxes(&mut self) {
        let node = self.node;
        // Parents must not crowd out running work. A popular replica stays loaded, so it gains nothing from one,
        // unless it starts interpreters for a job.
        let parents = self
            .working
            .iter()
            .filter_map(|entry| node.sandboxes.parents.get(&entry.replica));
        let margin: Memory = parents.copied().chain([PARENT_MEMORY; 2]).sum();
        let is_roomy = self.account.available() >= margin && !node.is_short;
        let gains = |entry: &Entry<'_>| {
            entry.class == Class::Cached && entry.need == Need::Call && !entry.is_popular
                || node
                    .jobs
                    .iter()
                    .any(|job| (job.namespace(), job.name()) == (entry.namespace, entry.function))
        };
        let mut starting: Vec<_> = node.entries.iter().collect();
        starting
            .retain(|entry| entry.residence == Residence::Loading || self.plan.load.contains(&entry.replica));
        let forking = starting.iter().filter(|entry| is_roomy && gains(entry));
        self.plan.sandboxes.forking = forking.map(|entry| entry.replica).collect();

        let room = if node.is_short {
            Memory::ZERO
        } else {
            self.account.free()
        };
        self.plan.sandboxes.discard = self.spares.trim(room);
        for recycled in node
            .sandboxes
            .vacant
            .iter()
            .filter(|spare| spare.namespace.is_some())
        {
            self.is_past(node.now + IN_USE.saturating_sub(recycled.vacant_for));
        }

        let is_awaited = |entry: &Entry<'_>| entry.need == Need::Call && entry.residence != Residence::Busy;
        // A long download for a reserved replica must not stop all other work.
        starting.retain(|entry| {
            entry.residence == Residence::Waiting
                || is_awaited(entry) && !self.is_past(entry.since + ENGINE_HUNG)
        });
        let mut work = starting.into_iter().chain(self.working.iter().copied());
        self.plan.sandboxes.is_calm = self.loads == 0 && !work.any(is_awaited);
        let last_load = node.entries.iter().filter_map(|entry| entry.loaded_at).max();
        let last_work = last_load.max(node.committed_at);
        let has_settled = self.plan.load.is_empty() && last_work.is_none_or(|at| self.is_past(at + SETTLE));
        if self.plan.sandboxes.is_calm && !self.has_just_unloaded() {
            // The pools may have caused a shortage, so each one halves their room.
            let room = Memory::from_bytes(room.bytes().unbounded_shr(node.shortages));
            // An empty pool cannot wait for a lull.
            let is_due = |size| node.jobs.is_empty() && !node.is_checking && (size == 1 || has_settled);
            self.plan.sandboxes.refill = self.spares.refill(room).filter(|pool| is_due(pool.size));
        }
    }

    /// Resumes the frozen replicas that are needed, and says why the other called replicas are not running.
    fn attend_to_calls(&mut self) {
        let creating = self
            .spares
            .creating
            .iter()
            .filter(|entry| entry.residence == Residence::Loading);
        let oldest = creating.map(|entry| entry.since).min();
        let is_stalled = oldest.is_some_and(|since| self.is_past(since + ENGINE_HUNG));
        for entry in &self.node.entries {
            if entry.residence == Residence::Frozen && !entry.is_idle() {
                self.plan.thaw.push(entry.replica);
            }
            if entry.need == Need::Call && entry.residence != Residence::Busy {
                let obstacle = self.plan.obstacles.entry(entry.replica).or_default();
                if self.node.engine != EngineHealth::Working {
                    *obstacle = Obstacle::Engine;
                }
                let obstacle = *obstacle;
                let is_blocked = if obstacle == Obstacle::Starts {
                    // An engine can answer pings while its steps hang. A first load may be a download, so it never moves.
                    let may_hang = match entry.residence {
                        Residence::Loading | Residence::Unloading => entry.used_at.is_some(),
                        Residence::Waiting => is_stalled && !self.plan.load.contains(&entry.replica),
                        _ => false,
                    };
                    may_hang && self.is_past(entry.since + ENGINE_HUNG)
                } else {
                    self.is_past(entry.since + PATIENCE)
                };
                if is_blocked {
                    self.plan.blocked.insert(entry.replica, obstacle);
                }
            }
        }
    }
}
