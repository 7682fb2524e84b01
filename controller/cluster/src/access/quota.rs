//! Enforces each namespace's quota.
//!
//! `apply` uses these checks, so all versions must compute the same result
//! (docs/internals/decisions/0023-versions-side-by-side.md).

use std::sync::Arc;

use api::{Cpu, FunctionName, FunctionSpec, Memory, Message, Quota, functions::spec::Resources, message};

use crate::state::State;

/// A namespace's usage: functions, replicas, requested memory and requested CPU.
type Usage = [u64; 4];

/// The minimum memory and CPU that each replica counts towards a quota. Without it, a request of zero would allow
/// unlimited replicas. No runtime requests less than this.
const MIN_CHARGE: (Memory, Cpu) = (Memory::from_mib(16), Cpu::from_millis(10));

/// In a namespace with a memory quota, a replica whose memory limit is above this value must request its whole limit.
/// The value equals the limit for replicas that run source code, so that each pupil can have ten such replicas.
const MAX_UNREQUESTED_MEMORY: Memory = Memory::from_mib(128);

/// A function's name, and the number of replicas that it is about to have.
pub(crate) type Scaled<'a> = (&'a FunctionName, u32);

fn set_memory(amounts: &mut Option<Resources>, memory: Memory) {
    let written = &mut amounts.get_or_insert_default().memory;
    if written.as_ref().is_none_or(|written| written.value != memory) {
        *written = Some(memory.into());
    }
}

fn add_usage(sum: Usage, more: Usage) -> Usage {
    std::array::from_fn(|kind| sum[kind].saturating_add(more[kind]))
}

fn cpu(millis: u64) -> Cpu {
    Cpu::from_millis(u32::try_from(millis).unwrap_or(u32::MAX))
}

fn limits_of(quota: &Quota) -> [Option<u64>; 4] {
    [
        quota.functions.map(u64::from),
        quota.replicas.map(u64::from),
        quota.memory.map(Memory::bytes),
        quota.cpu.map(|cpu| cpu.millis().into()),
    ]
}

/// Describes an amount of the resource at index `kind` of [`Usage`].
fn describe(kind: usize, amount: u64) -> Message {
    match kind {
        0 => message!(
            "quota.functions",
            ["1 function", "{count} functions"],
            count = amount
        ),
        1 => message!(
            "quota.replicas",
            ["1 replica", "{count} replicas"],
            count = amount
        ),
        2 => message!(
            "quota.memory",
            "{size} of memory",
            size = Memory::from_bytes(amount)
        ),
        _ => message!("quota.cpu", "{amount} of CPU", amount = cpu(amount)),
    }
}

impl State {
    fn function_usage(&self, spec: &FunctionSpec, replicas: u32) -> Usage {
        let (memory, cpu) = (
            spec.memory_request().max(MIN_CHARGE.0),
            spec.cpu_request().max(MIN_CHARGE.1),
        );
        let replicas = u64::from(replicas);
        let memory = replicas.saturating_mul(memory.bytes());
        let functions = u64::from(self.is_counted(&spec.name));
        [functions, replicas, memory, replicas * u64::from(cpu.millis())]
    }

    fn namespace_usage(&self, namespace: &str, scaled: &[Scaled<'_>]) -> Usage {
        self.functions_in(namespace)
            .fold([0; 4], |sum, (name, function)| {
                let change = scaled.iter().find(|(other, _)| *other == name);
                let replicas = change.map_or(function.wanted, |(_, replicas)| *replicas);
                add_usage(sum, self.function_usage(&function.spec, replicas))
            })
    }

    /// Returns the usage of `namespace`, as a quota with every field set.
    pub fn used(&self, namespace: &str) -> Quota {
        let [functions, replicas, memory, millis] = self.namespace_usage(namespace, &[]);
        let count = |number| Some(u32::try_from(number).unwrap_or(u32::MAX));
        Quota {
            functions: count(functions),
            replicas: count(replicas),
            memory: Some(Memory::from_bytes(memory)),
            cpu: Some(cpu(millis)),
        }
    }

    /// Adjusts the memory request and limit in `spec` if its namespace has a memory quota. The quota counts only
    /// requests, so a high limit must be requested in full. This stops a replica from using a whole node's memory.
    pub(crate) fn with_memory_bounds(&self, mut spec: Arc<FunctionSpec>) -> Arc<FunctionSpec> {
        let namespace = self.namespaces.get(spec.name.namespace());
        if namespace.is_none_or(|namespace| namespace.quota.memory.is_none()) {
            return spec;
        }
        let request = spec.memory_request();
        let (limit, request) = match spec.memory_limit() {
            None => (request.max(MAX_UNREQUESTED_MEMORY), request),
            Some(limit) if limit > MAX_UNREQUESTED_MEMORY => (limit, limit),
            Some(_) => return spec,
        };
        let bounded = Arc::make_mut(&mut spec);
        set_memory(&mut bounded.limits, limit);
        set_memory(&mut bounded.requests, request);
        spec
    }

    /// Returns a message if a function with this spec and number of replicas would exceed its namespace's quota. A
    /// function may always keep its current usage, even after the quota was lowered.
    pub(crate) fn quota_violation(&self, spec: &FunctionSpec, replicas: u32) -> Option<Message> {
        self.quota_violation_after(&[], spec, replicas)
    }

    /// Like [`Self::quota_violation`], once other functions have been `scaled`.
    pub(crate) fn quota_violation_after(
        &self,
        scaled: &[Scaled<'_>],
        spec: &FunctionSpec,
        replicas: u32,
    ) -> Option<Message> {
        let name = spec.name.namespace();
        let namespace = self.namespaces.get(name)?;
        if namespace.quota == Quota::default() {
            return None;
        }
        let before = self.function(&spec.name);
        let before = before.map_or([0; 4], |function| {
            self.function_usage(&function.spec, function.wanted)
        });
        let after = self.function_usage(spec, replicas);
        let all = self.namespace_usage(name, scaled);
        let mut limits = limits_of(&namespace.quota).into_iter().enumerate();
        let exceeded = limits.find_map(|(kind, limit)| {
            let sum = all[kind].saturating_sub(before[kind]).saturating_add(after[kind]);
            let limit = limit.filter(|limit| after[kind] > before[kind] && sum > *limit)?;
            Some((kind, limit, sum))
        });
        let (kind, limit, total) = exceeded?;
        if kind == 0 && self.exempts_handouts && namespace.pupil.is_some() {
            return Some(message!(
                "quota.too-many-programs",
                "there is no room for another program (the limit is {limit}): delete one that you no longer need, or ask your teacher",
                limit
            ));
        }
        let (limit, total) = (describe(kind, limit), describe(kind, total));
        Some(match namespace.pupil {
            Some(_) => message!(
                "quota.exceeded-pupil",
                "namespace {name} has a quota of {limit}, but would need {total}: remove or scale down functions in it, or ask your teacher for a larger quota",
                name,
                limit,
                total
            ),
            None => message!(
                "quota.exceeded",
                "namespace {name} has a quota of {limit}, but would need {total}: remove or scale down functions in it, or ask an admin for a larger quota",
                name,
                limit,
                total
            ),
        })
    }

    /// Returns the maximum number of replicas that the namespace's quota allows for this function. In a pupil's
    /// namespace, enough quota is held back to wake the pupil's own sleeping functions, and one handout.
    pub(crate) fn max_replicas(&self, spec: &FunctionSpec, wanted: u32) -> u32 {
        let name = spec.name.namespace();
        let quota = self.namespaces.get(name).map(|namespace| namespace.quota);
        let Some(quota) = quota.filter(|quota| *quota != Quota::default()) else {
            return u32::MAX;
        };
        let (own, per_replica) = (self.function_usage(spec, wanted), self.function_usage(spec, 1));
        let mut handouts = 0..1;
        let asleep = self
            .functions_in(name)
            .filter(|(_, function)| function.wanted == 0 && self.is_in_lesson(name))
            .filter(|(other, _)| !self.is_handout(other) || handouts.next().is_some());
        let all = asleep.fold(self.namespace_usage(name, &[]), |sum, (_, function)| {
            add_usage(
                sum,
                self.function_usage(&function.spec, function.replicas_when_woken()),
            )
        });
        let max = limits_of(&quota).into_iter().enumerate().skip(1);
        let max = max.filter_map(|(kind, limit)| {
            let others = all[kind].saturating_sub(own[kind]);
            limit?.saturating_sub(others).checked_div(per_replica[kind])
        });
        max.min()
            .map_or(u32::MAX, |max| u32::try_from(max).unwrap_or(u32::MAX))
    }
}

#[cfg(test)]
mod tests;
