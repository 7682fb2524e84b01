//! Imitates Docker with its sandboxes. Its containers are the truth about a Pi's memory.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use agent::{
    engine::{ExitInfo, SandboxStock, StartPolicy, Step, VacantSandbox, fake::FakeEngine},
    memory::turns::{Ticket, Turns},
};
use api::{
    Memory, ReplicaId,
    functions::{
        imports::Imports,
        sandboxes::{Pool, SandboxKind},
    },
    leader::sync::DesiredReplica,
};

use crate::script::{Condition, Function, Ms, index_of};

/// The time to create a container.
pub(crate) const CREATE: Ms = 600;

/// The time to stop a container.
const STOP: Ms = 200;

/// The time to assign, clean, freeze or thaw a container.
const CHANGE: Ms = 30;

fn time(ms: Ms) -> Duration {
    Duration::from_millis(ms)
}

fn parent_memory(imports: Imports) -> Memory {
    Memory::from_mib(if imports.is_empty() { 0 } else { 25 })
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Life {
    Starting,
    Serving,
    Frozen,
    Stopping,
}

/// A container that holds a replica's memory.
#[derive(Debug)]
pub(crate) struct Container {
    pub(crate) function: usize,
    pub(crate) version: u64,
    pub(crate) life: Life,
    pub(crate) has_worked: bool,
    /// Set until Docker has started the container.
    creation: Option<Creation>,
    /// The kind of sandbox and its namespace, as long as it can be recycled.
    sandbox: Option<(SandboxKind, String)>,
    imports: Imports,
}

impl Container {
    /// Returns the MiB that it really holds, without its parent interpreter.
    pub(crate) fn used_mib(&self, functions: &[Function]) -> u32 {
        let function = &functions[self.function];
        match (&self.creation, self.has_worked) {
            (Some(_), _) => 0,
            (None, false) => function.used_mib.min(function.mib),
            (None, true) => function.used_mib,
        }
    }

    pub(crate) fn parent(&self) -> Memory {
        parent_memory(self.imports)
    }

    /// Whether Docker is downloading its image.
    pub(crate) fn is_pulling(&self) -> bool {
        matches!(self.creation, Some(Creation::Pulling { .. }))
    }

    /// Returns when Docker began to create it, if that has not finished.
    pub(crate) fn creating_since(&self) -> Option<Ms> {
        match self.creation? {
            Creation::Running { since, .. } => Some(since),
            Creation::Pulling { .. } | Creation::Queued(_) => None,
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum Creation {
    Pulling { until: Ms },
    Queued(Ticket),
    Running { ticket: Ticket, since: Ms },
}

struct Vacant {
    key: String,
    kind: SandboxKind,
    namespace: Option<String>,
    imports: Imports,
    since: Ms,
}

#[derive(Default)]
pub(crate) struct Engine {
    pub(crate) condition: Condition,
    pub(crate) containers: BTreeMap<ReplicaId, Container>,
    /// When each replica last gave up its container.
    pub(crate) stopped_at: BTreeMap<ReplicaId, Ms>,
    pub(crate) listing: FakeEngine,
    pub(crate) policy: StartPolicy,
    pub(crate) turns: Turns,
    /// When the trial container was requested.
    trial: Option<Ms>,
    pulled: BTreeSet<usize>,
    vacant: Vec<Vacant>,
    creating: Option<Pool>,
}

impl Engine {
    pub(crate) fn works(&self) -> bool {
        self.responds() && self.condition != Condition::Stuck
    }

    pub(crate) fn responds(&self) -> bool {
        !matches!(self.condition, Condition::Hung | Condition::Dead)
    }

    /// Returns how long a step takes that normally takes `ms`.
    pub(crate) fn stretch(&self, ms: Ms) -> Ms {
        match self.condition {
            Condition::Slow => 4 * ms,
            Condition::Crawling => 20 * ms,
            _ => ms,
        }
    }

    /// Advances the creation of the container of `replica`. Returns how long to wait, or `None` once it has started.
    pub(crate) fn create(&mut self, replica: ReplicaId, functions: &[Function], now: Ms) -> Option<Ms> {
        let (works, ms) = (self.works(), self.stretch(CREATE));
        let container = self.containers.get_mut(&replica)?;
        container.creation = match container.creation? {
            Creation::Pulling { until } if now < until => return Some(until - now),
            Creation::Pulling { .. } => {
                self.pulled.insert(container.function);
                Some(Creation::Queued(self.turns.join(Some(replica), time(now))))
            }
            Creation::Queued(ticket) if self.turns.has_turn(ticket) => {
                Some(Creation::Running { ticket, since: now })
            }
            Creation::Running { since, .. } if now < since + ms => return Some(CREATE.min(since + ms - now)),
            Creation::Running { ticket, since } if works && !functions[container.function].hangs => {
                self.turns.record_started(time(since), time(now));
                self.turns.leave(ticket, time(now));
                None
            }
            Creation::Queued(_) => return Some(CHANGE),
            Creation::Running { .. } => return Some(CREATE),
        };
        self.create(replica, functions, now)
    }

    /// Runs a trial container whenever one is due, as the real engine does.
    pub(crate) fn try_start(&mut self, now: Ms) {
        match self.trial {
            None if self.responds() && self.turns.trial_due().is_some_and(|due| time(now) >= due) => {
                self.turns.begin_trial(time(now));
                self.trial = Some(now);
            }
            Some(since) if self.works() && now >= since + self.stretch(CREATE) => {
                self.turns.record_started(time(since), time(now));
                self.trial = None;
            }
            _ => {}
        }
    }

    /// Gives up the turn of a start that has been cancelled.
    fn cancel(&mut self, replica: ReplicaId, now: Ms) {
        let creation = self
            .containers
            .get(&replica)
            .and_then(|container| container.creation);
        if let Some(Creation::Queued(ticket) | Creation::Running { ticket, .. }) = creation {
            self.turns.leave(ticket, time(now));
        }
    }

    pub(crate) fn life(&self, replica: ReplicaId) -> Option<Life> {
        self.containers.get(&replica).map(|container| container.life)
    }

    pub(crate) fn set_life(&mut self, replica: ReplicaId, life: Life) {
        self.containers
            .entry(replica)
            .and_modify(|container| container.life = life);
    }

    pub(crate) fn stock(&self, now: Ms) -> SandboxStock {
        let occupied = self
            .containers
            .iter()
            .filter(|(_, container)| container.sandbox.is_some());
        SandboxStock {
            vacant: self
                .vacant
                .iter()
                .map(|vacant| VacantSandbox {
                    key: vacant.key.clone(),
                    kind: vacant.kind.clone(),
                    namespace: vacant.namespace.clone(),
                    imports: vacant.imports,
                    parent: parent_memory(vacant.imports),
                    vacant_for: Duration::from_millis(now - vacant.since),
                })
                .collect(),
            parents: occupied
                .clone()
                .map(|(replica, container)| (*replica, parent_memory(container.imports)))
                .collect(),
            occupied: occupied.map(|(replica, _)| (*replica, true)).collect(),
            ..SandboxStock::default()
        }
    }

    /// Whether a stop would kill the replica's processes at once, to recycle its sandbox.
    pub(crate) fn recycles(&self, replica: ReplicaId) -> bool {
        self.policy.retired.contains(&replica)
            && self
                .containers
                .get(&replica)
                .is_some_and(|container| container.sandbox.is_some())
    }

    /// Begins `step`, and returns a name for it and its duration.
    pub(crate) fn begin(&mut self, step: &Step, functions: &[Function], now: Ms) -> (&'static str, Ms) {
        let replica = step.replica();
        self.cancel(replica, now);
        let (name, ms) = match step {
            _ if self.condition == Condition::Dead => ("failed step", 1),
            Step::Start { desired, .. } => self.start(replica, desired, functions, now),
            Step::Freeze { .. } | Step::Thaw { .. } => (step.name(), CHANGE),
            Step::Stop { .. } if self.recycles(replica) => {
                self.set_life(replica, Life::Stopping);
                ("cleaning", CHANGE)
            }
            Step::Stop { .. } | Step::Unload { .. } => {
                self.set_life(replica, Life::Stopping);
                self.containers
                    .entry(replica)
                    .and_modify(|container| container.sandbox = None);
                (step.name(), STOP)
            }
        };
        (name, self.stretch(ms))
    }

    fn start(
        &mut self,
        replica: ReplicaId,
        desired: &DesiredReplica,
        functions: &[Function],
        now: Ms,
    ) -> (&'static str, Ms) {
        let namespace = desired.spec.name.namespace();
        let kind = SandboxKind::of(&desired.spec, desired.egress.clone());
        let is_urgent = self.policy.urgent.contains(&replica);
        let found = kind
            .as_ref()
            .and_then(|kind| self.find(kind, Some(namespace), 0).or(self.find(kind, None, 0)));
        let forked = found.filter(|_| self.policy.forking.contains(&replica));
        let function = index_of(&desired.spec.name);
        let pull_ms = if self.pulled.contains(&function) {
            0
        } else {
            functions[function].pull_ms
        };
        let container = Container {
            imports: forked.map_or(Imports::NONE, |index| self.vacant[index].imports),
            function,
            version: desired.version,
            has_worked: false,
            creation: found
                .is_none()
                .then_some(Creation::Pulling { until: now + pull_ms }),
            life: Life::Starting,
            sandbox: kind.map(|kind| (kind, namespace.to_owned())),
        };
        self.containers.insert(replica, container);
        match found.map(|index| self.vacant.remove(index).namespace) {
            Some(Some(_)) => ("recycled sandbox", CHANGE),
            Some(None) => ("unused sandbox", CHANGE),
            None if is_urgent => ("container for a call", 0),
            None => ("container", 0),
        }
    }

    pub(crate) fn finish(&mut self, step: &Step, now: Ms) {
        let replica = step.replica();
        self.listing.run(step);
        match step {
            Step::Start { .. } => {}
            Step::Freeze { .. } => self.set_life(replica, Life::Frozen),
            Step::Thaw { .. } => self.set_life(replica, Life::Serving),
            Step::Stop { .. } | Step::Unload { .. } => {
                self.stopped_at.insert(replica, now);
                if let Some(gone) = self.containers.remove(&replica)
                    && let Some((kind, namespace)) = gone.sandbox
                {
                    self.vacant.push(Vacant {
                        key: format!("{replica} {now}"),
                        kind,
                        namespace: Some(namespace),
                        imports: gone.imports,
                        since: now,
                    });
                }
            }
        }
    }

    pub(crate) fn kill_all(&mut self) {
        self.vacant.clear();
        (self.creating, self.trial, self.turns) = (None, None, Turns::default());
        for replica in std::mem::take(&mut self.containers).into_keys() {
            self.listing.kill(replica, ExitInfo::default());
        }
    }

    /// Returns the index of a matching vacant sandbox, if there are more than `skip`.
    fn find(&self, kind: &SandboxKind, namespace: Option<&str>, skip: usize) -> Option<usize> {
        let matches = |vacant: &Vacant| vacant.namespace.as_deref() == namespace && vacant.kind == *kind;
        (0..self.vacant.len())
            .filter(|index| matches(&self.vacant[*index]))
            .nth(skip)
    }

    pub(crate) fn set_policy(&mut self, policy: StartPolicy, now: Ms) {
        self.turns.set_urgent(&policy.urgent, time(now));
        self.vacant.retain(|vacant| !policy.discard.contains(&vacant.key));
        self.policy = policy;
    }

    /// Returns whether it has begun to create a missing sandbox.
    pub(crate) fn tend_pools(&mut self) -> bool {
        if self.creating.is_some() {
            return false;
        }
        let pool = self.policy.refill.as_ref();
        // Changing a parent interpreter is modelled as replacing its sandbox.
        self.vacant.retain(|vacant| {
            vacant.namespace.is_some()
                || pool.is_none_or(|pool| pool.kind != vacant.kind || pool.imports == vacant.imports)
        });
        let missing = pool.filter(|pool| self.find(&pool.kind, None, usize::from(pool.size) - 1).is_none());
        self.creating = missing.cloned();
        self.creating.is_some()
    }

    pub(crate) fn add_sandbox(&mut self, now: Ms) {
        self.vacant.extend(self.creating.take().map(|pool| Vacant {
            key: now.to_string(),
            kind: pool.kind,
            imports: pool.imports,
            namespace: None,
            since: now,
        }));
    }
}
