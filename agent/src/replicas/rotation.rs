//! Shares this node's memory and sandboxes among the source code functions that may sleep
//! (docs/internals/decisions/0041-sandboxes.md).
//!
//! If a replica is called but has no memory or sandbox, it *displaces* an idle replica. It prefers a *sibling*, which
//! has the same namespace and kind of sandbox, because it can recycle that sandbox. A displaced replica has no
//! container, and appears as unloaded.

use std::{collections::BTreeMap, time::Duration};

use api::{Generation, Memory, ReplicaId, leader::sync::DesiredReplica};

use super::{
    Replicas, TrackedReplica,
    plan::{Busy, Now, Step},
};
use crate::engine::{ObservedReplica, State, Supply, egress, sandbox_kind};

/// The maximum number of replicas that start concurrently to serve waiting calls. It matches a Pi's four cores.
const MAX_CONCURRENT_STARTS: usize = 4;

/// A replica that has been starting for this long no longer delays the start of other replicas.
const SLOW_START: Duration = Duration::from_secs(3);

/// How long a new replica is protected from displacement while it waits for its first call. That call arrives only
/// after a Raft commit.
const FIRST_CALL_GRACE: Duration = Duration::from_secs(1);

/// How long to wait for a newly started replica to finish its call, so that its sandbox can be reused within its
/// namespace. After that, another container is created.
const SHORT_CALL: Duration = Duration::from_millis(500);

/// The call count and time limit that make a replica *warm*: it has had that many calls since it became ready, and its
/// latest call was within the time limit.
const WARM: (u64, Duration) = (3, Duration::from_secs(2));

/// How long a replica must be idle before it gives up its memory to another namespace that needs more.
const STALE_AFTER: Duration = Duration::from_secs(30);

/// The rotation's interface to the gateway and the engine.
pub(super) trait Host {
    /// Returns the number of calls to `replica` that have started, and whether any are in progress.
    fn calls(&self, replica: ReplicaId) -> (u64, bool);
    /// Holds back new calls to `replica`. Returns `false` if a call has just arrived.
    fn hold(&mut self, replica: ReplicaId) -> bool;
    /// See [`crate::engine::Engine::supply`].
    fn supply(&self, desired: &DesiredReplica) -> Supply;
    /// See [`crate::engine::Engine::can_recycle`].
    fn can_recycle(&self, run: &str) -> bool;
}

/// A replica's rotation state.
#[derive(Clone, Debug, Default)]
pub(super) struct Turn {
    pub(super) is_displaced: bool,
    /// When the replica began waiting for permission to start.
    pub(super) queued_at: Option<Now>,
    /// The replicas that were displaced to make room for this one.
    victims: Vec<ReplicaId>,
    /// When the replica last got permission to start in order to serve a call, and which kind of container it was
    /// expected to use.
    granted: Option<(Now, Container)>,
    calls: u64,
    /// The call count when the replica was last observed as not ready.
    earlier_calls: u64,
    has_call: bool,
    used_at: Now,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Container {
    Recycled,
    Unused,
    /// One of the last sandboxes in the pool. These are reserved for namespaces that have no sandbox of their own to
    /// reuse.
    Reserved,
    New,
}

#[derive(Debug)]
enum Decision {
    Start(Container),
    Displace(Vec<ReplicaId>),
    /// Report the new replica as asleep without starting it, and start it when a call arrives.
    Defer,
    Wait,
}

/// Returns whether a replica takes turns with others in using memory and sandboxes. `cluster::placement::guests`
/// applies the same rule.
pub(super) fn rotates(desired: &DesiredReplica) -> bool {
    sandbox_kind(desired).is_some() && desired.spec.idle_limit(None).is_some()
}

impl TrackedReplica {
    fn has_memory(&self) -> bool {
        let state = self.actual.seen.as_ref().map(|seen| &seen.state);
        self.actual.busy.is_some() || matches!(state, Some(State::Running { .. } | State::Frozen { .. }))
    }

    fn ready_for(&self, now: Now) -> Option<Duration> {
        Some(now.saturating_sub(self.history.ready_since()?))
    }

    fn is_starting(&self, now: Now) -> bool {
        self.has_memory()
            && !self.history.is_ready()
            && self.turn.granted.is_some_and(|(at, _)| now < at + SLOW_START)
    }

    fn expects_call(&self, now: Now) -> bool {
        self.turn.calls == 0 && self.ready_for(now).is_some_and(|time| time < FIRST_CALL_GRACE)
    }

    fn is_idle(&self, now: Now) -> bool {
        self.history.is_ready()
            && self.actual.busy.is_none()
            && !self.actual.must_restart
            && !(self.turn.has_call || self.runs.claims > 0 || self.expects_call(now))
    }

    fn is_warm(&self, now: Now) -> bool {
        self.turn.calls >= self.turn.earlier_calls + WARM.0 && now < self.turn.used_at + WARM.1
    }

    fn is_idle_soon(&self, now: Now) -> bool {
        self.is_starting(now)
            || self.expects_call(now)
            || self.turn.is_displaced
            || self.ready_for(now).is_some_and(|time| time < SHORT_CALL)
    }
}

/// A replica in the rotation that either occupies memory or has permission to start.
#[derive(Clone, Copy)]
struct Loaded<'a> {
    replica: ReplicaId,
    desired: &'a DesiredReplica,
    known: &'a TrackedReplica,
}

/// One pass over the replicas that are waiting to start.
struct Round<'a, H> {
    wanted: &'a BTreeMap<ReplicaId, DesiredReplica>,
    known: &'a mut BTreeMap<ReplicaId, TrackedReplica>,
    host: &'a mut H,
    now: Now,
    /// The rotating replicas that hold memory, in eviction order.
    loaded: Vec<ReplicaId>,
    /// The replicas that got permission to start in this round.
    granted: Vec<ReplicaId>,
    /// The replicas that cannot start until the replicas they displaced have stopped.
    successors: Vec<ReplicaId>,
    /// The memory that no replica has requested, in bytes.
    free: i64,
    steps: Vec<Step>,
}

fn bytes(memory: Memory) -> i64 {
    memory.bytes().min(1 << 48).cast_signed()
}

impl Replicas {
    /// Decides which rotating replicas [`Self::steps`] may start next, and returns the steps that make room for them.
    pub(super) fn rotate(&mut self, host: &mut impl Host, now: Now) -> Vec<Step> {
        let Some(wanted) = self.wanted.as_ref().filter(|_| self.has_listing) else {
            return Vec::new();
        };
        let mut free = bytes(self.capacity) - bytes(self.advice.app_memory);
        let mut shared = free;
        let (mut loaded, mut queue) = (Vec::new(), Vec::new());
        let mut last_turns: BTreeMap<&str, Now> = BTreeMap::new();
        for replica in &self.rotating {
            self.tracked.entry(*replica).or_default();
        }
        for (replica, known) in &mut self.tracked {
            let queued_at = known.turn.queued_at.take();
            let Some(desired) = wanted.replicas.get(replica) else {
                let seen = known
                    .actual
                    .seen
                    .as_ref()
                    .filter(|_| known.has_memory() && !known.is_unloaded());
                free -= seen.map_or(0, |seen| bytes(seen.memory));
                continue;
            };
            if !self.rotating.contains(replica) {
                continue;
            }
            let namespace = desired.spec.name.namespace();
            if let Some((at, _)) = known.turn.granted {
                let last = last_turns.entry(namespace).or_default();
                *last = at.max(*last);
            }
            if known.has_memory() {
                known
                    .turn
                    .record(host.calls(*replica), known.history.is_ready(), now);
                free -= bytes(desired.spec.memory_request());
                loaded.push(*replica);
            } else if !known.actual.is_asleep && now >= known.actual.retry_at {
                known.turn.queued_at = queued_at.or(Some(now));
                queue.push((*replica, namespace));
            } else {
                known.turn.victims.clear();
            }
        }
        // A displaced replica leaves the rotation when sleep is disabled for its function. It then starts only if there
        // is enough memory.
        let mut staying: Vec<_> = wanted
            .replicas
            .iter()
            .filter(|(replica, _)| !self.rotating.contains(replica))
            .collect();
        staying.sort_by_key(|(replica, _)| {
            self.tracked
                .get(replica)
                .is_some_and(|known| known.turn.is_displaced)
        });
        for (replica, desired) in staying {
            let request = bytes(desired.spec.memory_request());
            match self.tracked.get_mut(replica) {
                Some(known) if known.turn.is_displaced && request > shared => {
                    known.turn.queued_at = Some(now)
                }
                _ => (free, shared) = (free - request, shared - request),
            }
        }
        loaded.sort_by_cached_key(|replica| {
            (
                self.tracked[replica].is_warm(now),
                self.tracked[replica].turn.used_at,
            )
        });

        // Replicas that have already displaced others start first. After them, the namespaces take turns, and each
        // starts its longest-waiting replica.
        queue.sort_by_cached_key(|(replica, _)| self.tracked[replica].turn.queued_at);
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        let ranked = queue.into_iter().map(|(replica, namespace)| {
            let position = *counts
                .entry(namespace)
                .and_modify(|count| *count += 1)
                .or_default();
            let turn = &self.tracked[&replica].turn;
            (
                turn.victims.is_empty(),
                position,
                last_turns.get(namespace),
                turn.queued_at,
                replica,
            )
        });
        let mut ranked: Vec<_> = ranked.collect();
        ranked.sort();

        let mut round = Round {
            wanted: &wanted.replicas,
            known: &mut self.tracked,
            host,
            now,
            loaded,
            granted: Vec::new(),
            successors: Vec::new(),
            free,
            steps: Vec::new(),
        };
        round.shed_excess();
        let mut starting = round
            .loaded()
            .filter(|other| other.known.is_starting(now))
            .count();
        for (.., replica) in ranked {
            let is_waking = round.known[&replica].is_unloaded();
            let is_called = is_waking || self.advice.urgent.contains(&replica);
            if !is_called || starting < MAX_CONCURRENT_STARTS {
                starting +=
                    usize::from(round.advance(replica, is_called, self.is_short_of_memory) && is_called);
            }
        }
        round.steps
    }

    /// Whether a rotating replica is being displaced or woken.
    pub(super) fn is_taking_turns(&self, replica: ReplicaId) -> bool {
        self.rotating.contains(&replica) && self.is_away(replica)
    }

    /// Returns whether any replica is waiting for permission to start. If so, the caller must poll, because no event
    /// signals that another replica has finished its calls.
    pub(super) fn has_queue(&self) -> bool {
        self.tracked.values().any(|known| known.turn.queued_at.is_some())
    }
}

impl Turn {
    fn record(&mut self, (calls, has_call): (u64, bool), is_ready: bool, now: Now) {
        if !is_ready {
            self.earlier_calls = calls;
        }
        if !is_ready || has_call || self.has_call || calls != self.calls {
            self.used_at = now;
        }
        (self.calls, self.has_call) = (calls, has_call);
    }
}

impl<H: Host> Round<'_, H> {
    fn loaded(&self) -> impl Iterator<Item = Loaded<'_>> + Clone {
        self.loaded.iter().chain(&self.granted).map(|replica| Loaded {
            replica: *replica,
            desired: &self.wanted[replica],
            known: &self.known[replica],
        })
    }

    fn idle(&self) -> impl Iterator<Item = Loaded<'_>> + Clone {
        self.loaded()
            .take(self.loaded.len())
            .filter(|other| other.known.is_idle(self.now))
    }

    fn request(&self, replica: ReplicaId) -> i64 {
        bytes(self.wanted[&replica].spec.memory_request())
    }

    fn entry(&mut self, replica: ReplicaId) -> &mut TrackedReplica {
        self.known.entry(replica).or_default()
    }

    /// Returns the memory requests of the displaced replicas that are still stopping.
    fn stopping(&self) -> impl Iterator<Item = (ReplicaId, i64)> {
        let stopping = self
            .loaded
            .iter()
            .filter(|replica| self.known[replica].turn.is_displaced);
        stopping.map(|replica| (*replica, self.request(*replica)))
    }

    /// Displaces idle replicas to free the memory that the leader has assigned to apps, or to replicas outside the
    /// rotation.
    fn shed_excess(&mut self) {
        let shortfall = -self.free - self.stopping().map(|(_, bytes)| bytes).sum::<i64>();
        for victim in self.victims(shortfall).0 {
            self.displace(victim);
        }
    }

    /// Returns the idle replicas to displace to free `shortfall` bytes, and whether that frees enough.
    fn victims(&self, mut shortfall: i64) -> (Vec<ReplicaId>, bool) {
        let mut victims = Vec::new();
        for other in self.idle() {
            if shortfall > 0 {
                shortfall -= self.request(other.replica);
                victims.push(other.replica);
            }
        }
        (victims, shortfall <= 0)
    }

    /// Takes the next step towards starting `replica`, and returns whether its start is under way.
    fn advance(&mut self, replica: ReplicaId, is_called: bool, is_short_of_memory: bool) -> bool {
        let (now, request) = (self.now, self.request(replica));
        if self.bytes_being_freed(replica).is_none() {
            match self.decide(replica, is_called, is_short_of_memory) {
                Decision::Start(container) => {
                    let turn = &mut self.entry(replica).turn;
                    (turn.queued_at, turn.granted) = (None, is_called.then_some((now, container)));
                    turn.victims.clear();
                    self.granted.push(replica);
                    self.free -= request;
                    return true;
                }
                Decision::Displace(mut victims) => {
                    victims.retain(|victim| self.displace(*victim));
                    self.entry(replica).turn.victims = victims;
                }
                Decision::Defer => self.defer(replica),
                Decision::Wait => {}
            }
        }
        let awaited = self.bytes_being_freed(replica);
        self.free -= awaited.map_or(0, |bytes| (request - bytes).max(0));
        self.successors.extend(awaited.map(|_| replica));
        awaited.is_some()
    }

    /// Returns the bytes that are being freed for `replica`, or `None` if no replica that it displaced is still
    /// stopping.
    fn bytes_being_freed(&self, replica: ReplicaId) -> Option<i64> {
        let victims = &self.known[&replica].turn.victims;
        let stopping = self.stopping().filter(|(other, _)| victims.contains(other));
        stopping.map(|(_, bytes)| bytes).reduce(i64::saturating_add)
    }

    fn decide(&self, replica: ReplicaId, is_called: bool, is_short_of_memory: bool) -> Decision {
        let (desired, known, now) = (&self.wanted[&replica], &self.known[&replica], self.now);
        let (name, kind) = (&desired.spec.name, sandbox_kind(desired));
        // The leader may overcommit a node's memory during an update. If no other function is loaded, waiting would not
        // free any memory.
        let has_other_functions = self.loaded().any(|other| other.desired.spec.name != *name);
        let shortfall = if has_other_functions {
            self.request(replica) - self.free
        } else {
            0
        };
        let is_sibling = |other: &Loaded<'_>| {
            let other_name = &other.desired.spec.name;
            other_name != name
                && other_name.namespace() == name.namespace()
                && sandbox_kind(other.desired) == kind
        };
        let container = self.container(desired, known);
        let is_available =
            container == Container::Recycled || container == Container::Unused && !is_short_of_memory;
        if shortfall <= 0 && (is_available || !is_called) {
            return Decision::Start(container);
        }
        let sibling = self.idle().filter(is_sibling).find(|other| {
            !other.known.is_warm(now)
                && self.request(other.replica) >= shortfall
                && other
                    .known
                    .actual
                    .seen
                    .as_ref()
                    .is_some_and(|seen| self.host.can_recycle(&seen.run))
        });
        let expects_idle_sibling = self
            .loaded()
            .filter(is_sibling)
            .any(|other| other.known.is_idle_soon(now) || self.granted.contains(&other.replica));
        if shortfall <= 0 && sibling.is_none() && !expects_idle_sibling {
            return Decision::Start(container);
        }
        // Never defer the start of a function's new version. It would be reported as ready without having run, and the
        // leader would drain the working version.
        let is_update = || {
            self.wanted
                .values()
                .any(|other| other.spec.name == *name && other.version != desired.version)
        };
        if known.actual.seen.is_none()
            && !known.history.has_failed()
            && !known.history.is_waking()
            && !is_update()
        {
            return Decision::Defer;
        }
        if let Some(sibling) = sibling {
            let is_stale = |other: &Loaded<'_>| now >= other.known.turn.used_at + STALE_AFTER;
            let is_cramped = shortfall > 0 && now < sibling.known.turn.used_at + WARM.1;
            let stale = self.idle().next().filter(|other| is_cramped && is_stale(other));
            return Decision::Displace(
                stale
                    .iter()
                    .chain([&sibling])
                    .map(|other| other.replica)
                    .collect(),
            );
        }
        let has_alternative = known.turn.queued_at.is_some_and(|at| now < at + SLOW_START)
            && self.loaded().any(|other| other.known.is_idle_soon(now));
        let is_spared = |victim: &ReplicaId| has_alternative && self.known[victim].is_warm(now);
        match self.victims(shortfall) {
            (victims, true) if !expects_idle_sibling && !victims.iter().any(is_spared) => {
                Decision::Displace(victims)
            }
            _ => Decision::Wait,
        }
    }

    /// Returns the kind of container that `desired` would get after the replicas that are already starting have each
    /// taken one.
    fn container(&self, desired: &DesiredReplica, known: &TrackedReplica) -> Container {
        let mut supply = self.host.supply(desired);
        // Do not count sandboxes that are being freed for other replicas. A sandbox becomes vacant before its previous
        // replica is reported as stopped. If it were taken during that gap, the replica that it was freed for could
        // wait forever.
        if known.turn.victims.is_empty() {
            let successors = self
                .successors
                .iter()
                .map(|heir| self.wanted[heir].spec.name.namespace());
            let promised = successors.filter(|namespace| *namespace == desired.spec.name.namespace());
            supply.recycled = supply.recycled.saturating_sub(promised.count());
        }
        for other in self.loaded() {
            let is_pending = matches!(other.known.actual.busy, Some(Busy::Starting(_)))
                || self.granted.contains(&other.replica);
            if !is_pending || sandbox_kind(other.desired) != sandbox_kind(desired) {
                continue;
            }
            match other.known.turn.granted {
                Some((_, Container::Unused | Container::Reserved)) => {
                    supply.unused = supply.unused.saturating_sub(1)
                }
                Some((_, Container::Recycled))
                    if other.desired.spec.name.namespace() == desired.spec.name.namespace() =>
                {
                    supply.recycled = supply.recycled.saturating_sub(1);
                }
                _ => {}
            }
        }
        match supply {
            Supply { recycled: 1.., .. } => Container::Recycled,
            Supply { unused: 0, .. } => Container::New,
            _ if supply.unused > supply.reserved => Container::Unused,
            _ => Container::Reserved,
        }
    }

    /// Stops an idle replica, unless a call has just arrived.
    fn displace(&mut self, replica: ReplicaId) -> bool {
        let is_held = self.host.hold(replica);
        let known = self.entry(replica);
        known.turn.has_call = !is_held;
        if let Some(seen) = known.actual.seen.as_mut().filter(|_| is_held) {
            seen.state = State::Unloaded;
            known.turn.is_displaced = true;
            known.actual.busy = Some(Busy::Changing);
            self.steps.push(Step::Stop {
                replica,
                grace: Duration::ZERO,
            });
        }
        is_held
    }

    fn defer(&mut self, replica: ReplicaId) {
        let (desired, now) = (&self.wanted[&replica], self.now);
        let seen = ObservedReplica {
            function: desired.spec.name.clone(),
            version: desired.version,
            generation: Generation::default(),
            grace: Duration::ZERO,
            memory: desired.spec.memory_request(),
            egress: egress(desired),
            run: String::new(),
            state: State::Unloaded,
        };
        let known = self.entry(replica);
        known.history.observe(&mut known.actual, Some(&seen), false, now);
        (known.actual.seen, known.actual.is_asleep) = (Some(seen), true);
        (known.turn.is_displaced, known.turn.queued_at) = (true, None);
    }
}
