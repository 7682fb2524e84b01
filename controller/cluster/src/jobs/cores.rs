//! Shares the cores among the running jobs.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use api::{FunctionName, NodeId};

/// A number of cores, or of workers, on each node.
pub type Cores = BTreeMap<NodeId, u32>;

/// One job's demand for cores.
#[derive(Clone, Debug)]
pub(super) struct Claim<'a> {
    pub(super) account: String,
    pub(super) function: &'a FunctionName,
    /// The cores that the job has now. It keeps them where possible.
    pub(super) current: &'a Cores,
    /// The number of replicas that the function already has on each node. Using them is preferred to starting new
    /// replicas.
    pub(super) existing: Cores,
    /// The most workers that the function can have on each node.
    pub(super) possible: Cores,
    pub(super) max_nodes: usize,
    pub(super) max_for_job: u32,
    pub(super) max_for_function: u32,
    pub(super) max_for_account: u32,
}

pub(super) fn count_on(cores: &Cores, node: &NodeId) -> u32 {
    cores.get(node).copied().unwrap_or(0)
}

pub(super) fn total(cores: &Cores) -> u32 {
    cores.values().sum()
}

/// Assigns the `free` cores one at a time, always to the user or namespace that has the fewest so far. Returns the
/// cores for each of `claims`.
pub(super) fn share(mut free: Cores, claims: &[Claim<'_>]) -> Vec<Cores> {
    let mut shares = vec![Cores::new(); claims.len()];
    let mut by_account: BTreeMap<&str, u32> = claims.iter().map(|claim| (&*claim.account, 0)).collect();
    let mut by_function: BTreeMap<&FunctionName, Cores> = BTreeMap::new();
    // Where possible, put jobs with a node limit on different nodes from each other.
    let (nodes, mut confined) = (free.len(), BTreeSet::new());
    let mut open: Vec<usize> = (0..claims.len()).collect();
    while let Some(&next) = open
        .iter()
        .min_by_key(|index| (by_account[&*claims[**index].account], total(&shares[**index])))
    {
        let (claim, own) = (&claims[next], &mut shares[next]);
        let account = by_account.entry(&claim.account).or_default();
        let function = by_function.entry(claim.function).or_default();
        let may_grow = total(own) < claim.max_for_job
            && *account < claim.max_for_account
            && total(function) < claim.max_for_function;
        let is_confined = claim.max_nodes < nodes;
        let best = free
            .iter_mut()
            .filter(|(node, free)| {
                may_grow && **free > 0 && count_on(function, node) < count_on(&claim.possible, node)
            })
            .filter(|(node, _)| own.len() < claim.max_nodes || own.contains_key(node))
            .min_by_key(|(node, free)| {
                let is_move = count_on(own, node) >= count_on(claim.current, node);
                let is_start = count_on(function, node) >= count_on(&claim.existing, node);
                let is_crowded = is_confined && confined.contains(*node) && !own.contains_key(node);
                (
                    is_move,
                    is_crowded,
                    is_start,
                    count_on(own, node),
                    Reverse(**free),
                )
            });
        let Some((node, free)) = best else {
            open.retain(|index| *index != next);
            continue;
        };
        confined.extend(is_confined.then_some(*node));
        *free -= 1;
        *account += 1;
        *function.entry(*node).or_default() += 1;
        *own.entry(*node).or_default() += 1;
    }
    shares
}
