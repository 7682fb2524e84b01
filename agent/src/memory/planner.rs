//! Asks the rules in order, and collects their answers in a plan.

use std::{collections::BTreeMap, time::Duration};

use api::{
    Memory, ReplicaId,
    memory::{EngineHealth, Obstacle, Residence, Wait},
};

use super::{
    Claim, Entry, Eviction, Need, Snapshot, StartPolicy,
    admit::{self, Admission, Room},
    evict,
    ledger::Ledger,
    overdraw,
    queue::queue,
    rest,
    sandbox::{self, Source},
    update, waits, wake,
};

/// The changes to make now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The waiting replicas that may start.
    pub load: Vec<ReplicaId>,
    /// The replicas to unload.
    pub unload: Vec<Eviction>,
    /// The replicas to freeze.
    pub freeze: Vec<ReplicaId>,
    /// The frozen replicas to resume.
    pub thaw: Vec<ReplicaId>,
    /// The reason why each waiting or called replica is not running yet. The next three fields follow from it.
    pub waits: BTreeMap<ReplicaId, Wait>,
    /// The new replicas that are reported as ready without loading. Their calls then wait on this node.
    pub defer: Vec<ReplicaId>,
    /// The obstacle of each called replica.
    pub obstacles: BTreeMap<ReplicaId, Obstacle>,
    /// The obstacles that the leader should do something about, usually by moving the replica.
    pub blocked: BTreeMap<ReplicaId, Obstacle>,
    /// The decisions about sandboxes.
    pub sandboxes: StartPolicy,
    /// When to plan again if nothing else happens.
    pub due: Option<Duration>,
}

impl Plan {
    /// Returns the eviction of `replica`, if the plan unloads it.
    pub fn eviction(&self, replica: ReplicaId) -> Option<Eviction> {
        self.unload
            .iter()
            .copied()
            .find(|eviction| eviction.replica == replica)
    }
}

/// Decides the next changes to the memory of `node`.
pub fn plan(node: &Snapshot<'_>) -> Plan {
    let mut ledger = Ledger::new(node);
    let mut answers = BTreeMap::new();
    if node.engine != EngineHealth::Down {
        shed(&mut ledger);
        answers = load(&mut ledger);
        let essential = ledger.spares.essential();
        evict_while(&mut ledger, |ledger| evict::for_last_sandboxes(ledger, essential));
    }
    if let Some(deadlock) = overdraw::deadlock(&ledger).filter(|deadlock| node.now >= deadlock.deadline) {
        answers.insert(deadlock.victim, Wait::Callers);
    }
    let mut plan = Plan {
        freeze: rest::freezes(&ledger),
        thaw: rest::thaws(node),
        sandboxes: rest::sandboxes(&ledger),
        due: wake::due(&ledger),
        ..Plan::default()
    };
    for entry in &node.entries {
        explain(&mut plan, &ledger, entry, answers.get(&entry.replica).copied());
    }
    Plan {
        load: ledger.load,
        unload: ledger.evictions,
        ..plan
    }
}

fn evict_while(ledger: &mut Ledger<'_>, rule: impl Fn(&Ledger<'_>) -> Option<Eviction>) {
    while let Some(eviction) = rule(ledger) {
        ledger.evict(eviction);
    }
}

/// Unloads outdated replicas, and returns memory to new reservations, after nested calls, and to the kernel.
fn shed(ledger: &mut Ledger<'_>) {
    evict::outdated(ledger.node).for_each(|eviction| ledger.evict(eviction));
    let tolerated = overdraw::tolerated(ledger);
    evict_while(ledger, |ledger| update::evict_old(ledger, tolerated));
    let tolerated = tolerated.saturating_add(update::overlap(ledger));
    evict_while(ledger, |ledger| evict::for_room(ledger, Memory::ZERO, tolerated));
    evict_while(ledger, evict::for_shortage);
}

/// Gives each waiting replica its turn, reservations first. Returns the reasons of those that do not start now.
fn load(ledger: &mut Ledger<'_>) -> BTreeMap<ReplicaId, Wait> {
    let node = ledger.node;
    let is_reserved =
        |entry: &&Entry<'_>| (entry.claim, entry.residence) == (Claim::Reserved, Residence::Waiting);
    let cached = queue(node, ledger.account.available());
    let mut waits = BTreeMap::new();
    for entry in node.entries.iter().filter(is_reserved).chain(cached) {
        let admission = match entry.claim {
            Claim::Reserved => load_reserved(ledger, entry),
            Claim::Cached | Claim::Leaving => load_cached(ledger, entry),
        };
        match admission {
            Admission::Load => {}
            Admission::AfterUnloads => _ = waits.insert(entry.replica, Wait::Unloads),
            Admission::Wait(wait) => _ = waits.insert(entry.replica, wait),
        }
    }
    waits
}

fn load_reserved<'a>(ledger: &mut Ledger<'a>, entry: &'a Entry<'a>) -> Admission {
    let admission = admit::reserved(ledger, entry);
    if admission == Admission::Load {
        ledger.admit(entry, None, admission);
    }
    admission
}

fn load_cached<'a>(ledger: &mut Ledger<'a>, entry: &'a Entry<'a>) -> Admission {
    let room = admit::room(ledger, entry);
    if let Room::Without(slow) = &room {
        slow.iter().for_each(|other| ledger.give_up(other));
    }
    let source = match admit::turn(ledger, entry, &room).and_then(|()| sandbox::find(ledger, entry).or_wait())
    {
        Ok(source) => source,
        Err(wait) => {
            if entry.need == Need::Call && matches!(wait, Wait::Memory | Wait::Share) {
                ledger.starved.push(entry);
            }
            return Admission::Wait(wait);
        }
    };
    match (room, source) {
        (Room::InsteadOf(eviction), _) | (_, Source::Borrow(eviction)) => ledger.evict(eviction),
        _ => {}
    }
    evict_while(ledger, |ledger| {
        evict::for_room(ledger, entry.charge, Memory::ZERO)
    });
    let lender = sandbox::leaving_lender(ledger, entry);
    let admission = admit::cached(ledger, entry, lender.is_some());
    ledger.admit(entry, lender, admission);
    admission
}

/// Enters in `plan` why `entry` is not running, and all that follows from it.
fn explain(plan: &mut Plan, ledger: &Ledger<'_>, entry: &Entry<'_>, answer: Option<Wait>) {
    if answer.is_some_and(|wait| waits::is_deferred(entry, wait)) {
        plan.defer.push(entry.replica);
    }
    let Some(wait) = waits::reason(ledger.node, entry, answer) else {
        return;
    };
    plan.waits.insert(entry.replica, wait);
    if entry.is_awaited() {
        plan.obstacles.insert(entry.replica, wait.obstacle());
    }
    if waits::is_blocked(ledger, entry, wait) {
        plan.blocked.insert(entry.replica, wait.obstacle());
    }
}
