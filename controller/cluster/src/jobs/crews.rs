//! Decides which replicas to run for jobs. A *crew* is the set of worker replicas of one function. A crew keeps running
//! for a while after its job ends.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::{FunctionName, FunctionSpec, NodeId, ids::DEFAULT_NAMESPACE, jobs::JobLimits, leader::sync::Phase};

use super::{
    Entry,
    cores::{Claim, Cores, count_on, share, total},
    growth::pays_off,
    rights::{account, max_for_account},
    versions,
};
use crate::{
    functions::Function,
    memory::Footprint,
    nodes::NodePhase,
    placement::{
        Replica, capacity,
        schedule::{Draft, PlacementRequest},
        workers::max_workers,
    },
    state::State,
    time::Moment,
};

/// How long a function's workers keep running after their last job, so that the next job starts quickly.
const LINGER: Duration = Duration::from_secs(30);

/// How long a new leader keeps surplus replicas, while it waits for the coordinators' reports.
const HANDOVER: Duration = Duration::from_secs(8);

/// How long jobs run without extra workers after those workers were stopped to free memory for a call that is not part
/// of a job.
const YIELD_DURATION: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
struct Crew {
    cores: Cores,
    until: Moment,
    /// The function's version and desired replica count. Redeploying or scaling down the function stops these workers.
    version: u64,
    wanted: u32,
}

impl Crew {
    fn new(function: &Function, cores: Cores, until: Moment) -> Self {
        Self {
            cores,
            until,
            version: function.version,
            wanted: function.wanted,
        }
    }
}

/// The job workers of all functions.
#[derive(Clone, Debug, Default)]
pub struct Crews {
    all: BTreeMap<FunctionName, Crew>,
    limits: JobLimits,
    yields_until: Moment,
}

/// Counts the usable replicas of a function.
fn existing(state: &State, name: &FunctionName) -> Cores {
    let mut counts = Cores::new();
    for (_, replica) in state.replicas_of(name) {
        if !replica.is_draining() && replica.phase != Phase::Failing {
            *counts.entry(replica.node).or_default() += 1;
        }
    }
    counts
}

impl Crews {
    /// Assumes that surplus replicas are job workers that the previous leader started. A single surplus replica is
    /// ignored, because a rollout also creates one.
    pub(super) fn inherited(state: &State, now: Moment) -> Self {
        let crews = state.functions().iter().filter_map(|(name, function)| {
            let cores = existing(state, name);
            let surplus = total(&cores).saturating_sub(function.wanted);
            (function.wanted > 0 && surplus > 1)
                .then(|| (name.clone(), Crew::new(function, cores, now.after(HANDOVER))))
        });
        Self {
            all: crews.collect(),
            limits: state.job_limits(),
            ..Self::default()
        }
    }

    /// Returns the workers that each function should have.
    pub fn workers(&self) -> BTreeMap<FunctionName, Cores> {
        let all = self.all.iter();
        all.map(|(name, crew)| (name.clone(), crew.cores.clone()))
            .collect()
    }

    /// Whether `function` has job workers.
    pub fn contains(&self, function: &FunctionName) -> bool {
        self.all.contains_key(function)
    }

    /// Whether no function has job workers.
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Whether stopping the job workers on `node` would leave room for a replica of `spec`. Returns `false` if the node
    /// has no workers.
    pub(crate) fn block_placement(&self, state: &State, node: NodeId, spec: &FunctionSpec) -> bool {
        let is_worker = |replica: &Replica| {
            self.all
                .get(&replica.function)
                .is_some_and(|crew| crew.cores.contains_key(&node))
        };
        state.replicas_on(node).any(|(_, replica)| is_worker(replica))
            && capacity::room(state, node, |replica| {
                !replica.is_draining() && !is_worker(replica) && replica.function != spec.name
            })
            .fits(&Footprint::of(state, spec))
    }

    /// Stops the extra job workers for a while, because a call that is not part of a job needs their memory.
    pub fn release_workers(&mut self, now: Moment) {
        self.yields_until = now.after(YIELD_DURATION);
    }

    /// Divides the cores among the `running` jobs, and adjusts each function's workers to match.
    pub(super) fn update(&mut self, draft: &Draft<'_>, mut running: Vec<&mut Entry>, now: Moment) {
        let state = draft.state;
        let can_run = |name: &FunctionName| {
            state
                .function(name)
                .filter(|function| state.start_blocker(function).is_none())
        };
        running
            .retain(|job| can_run(&job.ticket.function).is_some() && versions::can_grow(state, &job.ticket));
        let yields = now < self.yields_until;
        let nodes = state.nodes().iter();
        let cores: Cores = nodes
            .filter(|(_, node)| node.phase == NodePhase::Up && !yields)
            .map(|(id, node)| (*id, node.facts.cpu.millis().div_ceil(1000)))
            .collect();
        let claims: Vec<_> = running
            .iter()
            .filter_map(|job| claim(draft, &cores, job))
            .collect();

        let lacks_room = |claim: &Claim<'_>| {
            claim
                .possible
                .iter()
                .any(|(node, max)| *max < count_on(&cores, node))
        };
        let has_new_limits = std::mem::replace(&mut self.limits, state.job_limits()) != self.limits;
        let must_shrink = yields || has_new_limits || claims.iter().any(lacks_room);
        let active: BTreeSet<_> = claims.iter().map(|claim| claim.function).collect();
        self.all.retain(|name, crew| {
            // Stop idle workers when another function in their namespace runs a job. Otherwise both sets of workers
            // would add to the namespace's usage above its quota.
            let is_replaced = name.namespace() != DEFAULT_NAMESPACE
                && !active.contains(name)
                && active.iter().any(|other| other.namespace() == name.namespace());
            if must_shrink || is_replaced {
                crew.cores.clear();
            }
            can_run(name).is_some_and(|function| {
                let before = std::mem::replace(&mut crew.wanted, function.wanted);
                now < crew.until && function.version == crew.version && function.wanted >= before
            })
        });

        let shares = share(cores, &claims);
        let mut needed: BTreeMap<FunctionName, Cores> = BTreeMap::new();
        for (job, share) in running.into_iter().zip(shares) {
            let sum = needed.entry(job.ticket.function.clone()).or_default();
            let cores = cores_to_use(state, job, share, sum);
            for (node, count) in &cores {
                *sum.entry(*node).or_default() += count;
            }
            job.cores = cores;
        }
        for (name, mut cores) in needed {
            let previous = self.all.remove(&name).map(|crew| crew.cores);
            for (node, count) in previous.unwrap_or_default() {
                cores.insert(node, count.max(count_on(&cores, &node)));
            }
            if let Some(function) = state.function(&name) {
                self.all
                    .insert(name, Crew::new(function, cores, now.after(LINGER)));
            }
        }
    }
}

/// Returns the cores that a job should use. This is its whole `share` if the job should start new workers, and
/// otherwise only the cores that already have a replica. `taken` counts the replicas used by earlier jobs of the same
/// function.
fn cores_to_use(state: &State, job: &Entry, share: Cores, taken: &Cores) -> Cores {
    let existing = existing(state, &job.ticket.function);
    let mut staffed = share.clone();
    staffed.retain(|node, count| {
        *count = count_on(&existing, node)
            .saturating_sub(count_on(taken, node))
            .min(*count);
        *count > 0
    });
    let grows = !job.is_in_rush && pays_off(job.progress, total(&staffed), total(&share));
    // A watched job, such as a race, always gets its whole share, because it must run on the requested Pis however
    // short it is.
    if grows || existing.is_empty() || job.ticket.watch.is_some() {
        share
    } else {
        staffed
    }
}

fn claim<'a>(draft: &Draft<'_>, cores: &Cores, job: &'a Entry) -> Option<Claim<'a>> {
    let (state, ticket) = (draft.state, &job.ticket);
    let function = state.function(&ticket.function)?;
    let existing = existing(state, &ticket.function);
    let can_grow = total(&existing) < max_workers(function);
    let possible = cores.iter().filter_map(|(node, cores)| {
        let count = count_on(&existing, node);
        match draft.worker_refusal(*node, PlacementRequest::of(function)) {
            None if can_grow => Some((*node, *cores)),
            Some(reason) if reason.is_temporary() => Some((*node, count)),
            _ => (count > 0).then_some((*node, count)),
        }
    });
    Some(Claim {
        account: account(state, &ticket.starter),
        function: &ticket.function,
        current: &job.cores,
        possible: possible.collect(),
        existing,
        max_nodes: ticket.nodes.map_or(usize::MAX, |nodes| nodes as usize),
        max_for_job: job
            .progress
            .total
            .and_then(|items| items.max(1).try_into().ok())
            .unwrap_or(u32::MAX),
        max_for_function: max_workers(function),
        max_for_account: max_for_account(state, &ticket.starter, function),
    })
}
