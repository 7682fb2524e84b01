//! The validated form of a deployment, parsed from the JSON in [`crate::functions::openfaas`].
//!
//! Where clients expect a string back exactly as they wrote it, the text is stored alongside the parsed value.

mod constraint;
mod error;
mod patch;
mod probe;
mod process;
mod protection;
mod rules;
mod settings;
mod timeouts;
mod triggers;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde::{Deserialize, Serialize};
use text::duration;

use crate::{
    Message,
    access::namespaces::{self, Egress},
    functions::{
        openfaas::FunctionDeployment,
        secrets::check_name,
        source::Runtime,
        templates::{HANDLER_TEMPLATE, check_conventions},
    },
    gateway::PUBLIC,
    ids::FunctionName,
    nodes::devices::{self, Devices},
    queue::events::EventKind,
    units::{Cpu, Memory, Written},
};

pub use constraint::{Constraint, ConstraintKey};
pub use error::SpecError;
pub use patch::FunctionPatch;
pub use probe::Probe;
pub use timeouts::{Timeouts, Variables};

/// The annotation that marks a function as a task for pupils, if set to `true`.
pub const TASK: &str = "bramble.task";

/// The label that allows a function to sleep.
const ZERO: &str = "com.openfaas.scale.zero";

/// The label that sets how long a function must be idle before it sleeps.
const ZERO_DURATION: &str = "com.openfaas.scale.zero-duration";

/// How long a function must be idle, by default, before it is scaled to zero. Applies only if sleep is enabled.
pub const IDLE_LIMIT: Duration = Duration::from_secs(15 * 60);

/// The annotation that sets the numeric user id that the program runs as.
const USER: &str = "com.openfaas.uid";

/// The label that limits concurrent calls per replica.
const MAX_INFLIGHT: &str = "bramble.max-inflight";

/// The memory request of a replica whose function sets neither `requests` nor `limits`.
///
/// A small compiled function uses 15 to 25 MiB, including the overhead of the watchdog and the container engine. An
/// interpreted function uses 40 to 60 MiB. At 64 MiB, eleven replicas fit on a 1 GB Pi without any tuning.
pub const DEFAULT_MEMORY_REQUEST: Memory = Memory::from_mib(64);

/// The smallest memory limit that Docker accepts.
pub const MIN_MEMORY_LIMIT: Memory = Memory::from_mib(6);

/// The default CPU request of a replica. A twentieth of a core is enough, because functions are mostly idle.
pub const DEFAULT_CPU_REQUEST: Cpu = Cpu::from_millis(50);

/// The default memory limit for source code functions, so that a bug cannot exhaust a Pi's memory.
pub(crate) const SOURCE_MEMORY_LIMIT: &str = "128Mi";

/// The maximum replica count. No bramble can run this many, so a larger number must be a typo.
pub const MAX_REPLICAS: u32 = 10_000;

/// The watchdog's environment variables whose values are durations.
const WATCHDOG_DURATIONS: [&str; 4] = [
    "exec_timeout",
    "healthcheck_interval",
    "read_timeout",
    "write_timeout",
];

/// Amounts of memory and CPU. A field is `None` if the user did not set it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resources {
    /// Memory, as written (`128Mi`) and as parsed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<Written<Memory>>,
    /// CPU, as written (`100m`) and as parsed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu: Option<Written<Cpu>>,
}

/// The validated specification of a function.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FunctionSpec {
    /// Name and namespace.
    pub name: FunctionName,
    /// The container image, as the user wrote it.
    pub image: String,
    /// The command that the watchdog runs; replaces the image's own `fprocess`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
    /// The replicas' environment variables.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, String>,
    /// Labels, including those that configure scaling.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Annotations, including those that configure probes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
    /// Placement constraints.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub constraints: Vec<Constraint>,
    /// Resource limits for each replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<Resources>,
    /// Resource requests for each replica, used for placement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests: Option<Resources>,
    /// The names of the secrets that the function can read.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub secrets: BTreeSet<String>,
    /// Whether the replica may write only to `/tmp`.
    #[serde(default)]
    pub read_only_root: bool,
    /// Whether the function's schedule runs even without the topic `cron-function`. Every deployment sets it. A stored
    /// schedule that has never run stays off until then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub standalone_schedule: bool,
    /// Whether the image must come from its registry, because a user who is limited to namespaces chose it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub registry_only: bool,
    /// The keys of the rules that were set in the function's settings rather than by a deployment. Such grants survive
    /// a deployment, and all such rules survive a new hand-out.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub pinned: BTreeSet<String>,
    /// The keys of the rules that a deployment lifts with an explicit value. Always empty in a deployed function.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub lifted: BTreeSet<String>,
    /// The events that trigger the function. Only a deployment sets them, so a stored annotation alone triggers
    /// nothing.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub events: BTreeSet<EventKind>,
}

impl FunctionSpec {
    /// Validates a client's deployment. The caller passes `namespace` separately, because a request can specify the
    /// namespace in two places.
    ///
    /// # Errors
    /// [`SpecError`] names the first invalid field.
    pub fn check(deployment: &FunctionDeployment, namespace: &str) -> Result<Self, SpecError> {
        if deployment.service.is_empty() {
            return Err(SpecError::NoName);
        }
        let image = match &deployment.source {
            Some(source) => {
                source.check()?;
                let image = source.runtime.image();
                if !deployment.image.is_empty() && deployment.image != image {
                    return Err(SpecError::ImageAndSource);
                }
                image
            }
            None if deployment.image.is_empty() => return Err(SpecError::NoImage),
            None => &deployment.image,
        };
        let name = FunctionName::new(&deployment.service, namespace).map_err(SpecError::Name)?;
        if !is_image_reference(image) {
            return Err(SpecError::Image(image.to_owned()));
        }
        let mut env = deployment.env_vars.clone().unwrap_or_default();
        for (name, value) in &env {
            if name.is_empty() || name.contains(['=', '\0']) {
                return Err(SpecError::EnvName(name.clone()));
            }
            if value.contains('\0') {
                return Err(SpecError::EnvValue(name.clone()));
            }
        }
        let has_null_byte = |process: &String| process.contains('\0');
        if deployment.env_process.as_ref().is_some_and(has_null_byte) {
            return Err(SpecError::EnvValue("fprocess".to_owned()));
        }
        // Watchdogs silently ignore an invalid duration.
        for name in WATCHDOG_DURATIONS {
            if let Some(text) = env.get_mut(name).filter(|text| !text.is_empty()) {
                *text =
                    duration::to_go_syntax(text).ok_or_else(|| SpecError::Duration(name, text.clone()))?;
            }
        }
        // Watchdogs treat a non-numeric value as no limit.
        let max_inflight = env.get("max_inflight").map(|text| text.trim());
        if let Some(text) = max_inflight.filter(|text| !text.is_empty() && text.parse::<u32>().is_err()) {
            return Err(SpecError::MaxInflight(text.to_owned()));
        }
        let constraints = deployment
            .constraints
            .iter()
            .flatten()
            .map(|text| Constraint::parse(text))
            .collect::<Result<_, _>>()?;
        let mut limits = deployment
            .limits
            .as_ref()
            .map(|r| r.check("limits"))
            .transpose()?
            .flatten();
        let mut requests = deployment
            .requests
            .as_ref()
            .map(|r| r.check("requests"))
            .transpose()?
            .flatten();
        // Identify the runtime by its image, because an update may omit the source code.
        if let Some(runtime) = Runtime::from_image(image) {
            set_memory(runtime, &mut limits, &mut requests);
            if let Some(value) = env.get(HANDLER_TEMPLATE) {
                check_conventions(runtime, value).map_err(SpecError::Conventions)?;
            }
        }
        let mut spec = Self {
            name,
            image: image.to_owned(),
            process: deployment.env_process.clone().filter(|p| !p.trim().is_empty()),
            env,
            labels: deployment.labels.clone().unwrap_or_default(),
            annotations: deployment.annotations.clone().unwrap_or_default(),
            constraints,
            limits,
            requests,
            secrets: secrets(deployment)?,
            read_only_root: deployment.read_only_root_filesystem,
            standalone_schedule: false,
            registry_only: false,
            pinned: BTreeSet::new(),
            lifted: BTreeSet::new(),
            events: BTreeSet::new(),
        };
        spec.lift_rules()?;
        spec.check_amounts()?;
        Probe::check(&spec.annotations)?;
        spec.devices_annotation()
            .map_or(Ok(Devices::default()), str::parse)
            .map_err(SpecError::Device)?;
        spec.egress_annotation()
            .map_or(Ok(Egress::default()), str::parse)
            .map_err(SpecError::Egress)?;
        spec.accept_triggers()?;
        settings::check(&spec.labels, &spec.annotations)?;
        Ok(spec)
    }

    fn check_amounts(&self) -> Result<(), SpecError> {
        if let (Some(limits), Some(requests)) = (&self.limits, &self.requests) {
            let above = |request: Option<u64>, limit: Option<u64>| matches!((request, limit), (Some(r), Some(l)) if r > l);
            let memory = |r: &Resources| r.memory.as_ref().map(|m| m.value.bytes());
            let cpu = |r: &Resources| r.cpu.as_ref().map(|c| u64::from(c.value.millis()));
            if above(memory(requests), memory(limits)) {
                return Err(SpecError::RequestAboveLimit("memory"));
            }
            if above(cpu(requests), cpu(limits)) {
                return Err(SpecError::RequestAboveLimit("cpu"));
            }
        }
        Ok(())
    }

    /// Returns a replica's memory request, falling back to its limit and then to [`DEFAULT_MEMORY_REQUEST`].
    pub fn memory_request(&self) -> Memory {
        let memory_of = |r: &Option<Resources>| r.as_ref().and_then(|r| r.memory.as_ref()).map(|m| m.value);
        memory_of(&self.requests)
            .or_else(|| memory_of(&self.limits))
            .unwrap_or(DEFAULT_MEMORY_REQUEST)
    }

    /// Returns a replica's CPU request, falling back to its limit and then to [`DEFAULT_CPU_REQUEST`].
    pub fn cpu_request(&self) -> Cpu {
        let cpu_of = |r: &Option<Resources>| r.as_ref().and_then(|r| r.cpu.as_ref()).map(|c| c.value);
        cpu_of(&self.requests)
            .or_else(|| cpu_of(&self.limits))
            .unwrap_or(DEFAULT_CPU_REQUEST)
    }

    /// Returns a replica's memory limit, raised to at least [`MIN_MEMORY_LIMIT`], or `None` if it is unset or 0.
    pub fn memory_limit(&self) -> Option<Memory> {
        let limit = self.limits.as_ref()?.memory.as_ref()?.value;
        (limit > Memory::ZERO).then_some(limit.max(MIN_MEMORY_LIMIT))
    }

    /// Returns the user's memory limit if it is too small to enforce.
    pub fn too_small_memory_limit(&self) -> Option<Memory> {
        let limit = self.limits.as_ref()?.memory.as_ref()?.value;
        (self.memory_limit()? > limit).then_some(limit)
    }

    /// Returns a replica's CPU limit, if set.
    pub fn cpu_limit(&self) -> Option<Cpu> {
        self.limits.as_ref()?.cpu.as_ref().map(|c| c.value)
    }

    fn devices_annotation(&self) -> Option<&str> {
        self.annotations.get(devices::ANNOTATION).map(String::as_str)
    }

    /// Returns the devices that the function requests.
    pub fn devices(&self) -> Devices {
        self.devices_annotation()
            .map(Devices::from_list)
            .unwrap_or_default()
    }

    fn egress_annotation(&self) -> Option<&str> {
        self.annotations.get(namespaces::ANNOTATION).map(String::as_str)
    }

    /// Returns the outgoing network access that the function requests, or `None` to use the namespace's default.
    pub fn egress(&self) -> Option<Egress> {
        self.egress_annotation()?.parse().ok()
    }

    fn scale_label(&self, suffix: &str) -> Option<u32> {
        let text = self.labels.get(&format!("com.openfaas.scale.{suffix}"))?;
        let number = text.trim().parse::<u32>().ok();
        number.filter(|number| *number <= MAX_REPLICAS)
    }

    /// Returns the initial replica count, which is also the autoscaling minimum, if a label sets it.
    pub fn scale_min(&self) -> Option<u32> {
        self.scale_label("min")
    }

    /// Returns the maximum replica count, if a label sets it. A label of 0 means no maximum.
    pub fn scale_max(&self) -> Option<u32> {
        self.scale_label("max").filter(|max| *max > 0)
    }

    /// Returns how long the function must be idle before it sleeps, or `None` if it never sleeps. `unlabelled` is the
    /// default for functions whose labels neither allow nor forbid sleep.
    pub fn idle_limit(&self, unlabelled: Option<Duration>) -> Option<Duration> {
        let label = |key: &str| self.labels.get(key).map(|text| text.trim());
        let fallback = match label(ZERO) {
            Some(text) => text.eq_ignore_ascii_case("true").then_some(IDLE_LIMIT),
            None => unlabelled,
        };
        let limit = label(ZERO_DURATION).and_then(duration::parse);
        fallback.map(|fallback| limit.filter(|limit| !limit.is_zero()).unwrap_or(fallback))
    }

    /// Allows the function to sleep, unless its labels forbid it.
    pub fn allow_sleep(&mut self) {
        self.labels
            .entry(ZERO.to_owned())
            .or_insert_with(|| "true".to_owned());
    }

    /// Returns the readiness probe, as configured by the annotations listed in docs/reference/openfaas.md.
    pub fn readiness(&self) -> Probe {
        Probe::read(&self.annotations, "ready")
    }

    /// Returns the liveness probe for a running replica.
    pub fn liveness(&self) -> Probe {
        Probe {
            runs_health_check: self.runs_health_check(),
            ..Probe::read(&self.annotations, "health")
        }
    }

    /// Whether the user has set any option of the liveness probe.
    pub fn configures_liveness(&self) -> bool {
        Probe::is_configured(&self.annotations, "health")
    }

    /// Returns the limit on concurrent calls per replica. The `bramble.max-inflight` label takes precedence over the
    /// watchdog's `max_inflight` variable.
    pub fn max_inflight(&self) -> Option<u32> {
        let limit = self.labels.get(MAX_INFLIGHT);
        let limit = limit.or_else(|| self.env.get("max_inflight"));
        let max = limit?.trim().parse().ok()?;
        (max > 0).then_some(max)
    }

    /// Returns the user id that overrides the image's user, if set.
    pub fn user(&self) -> Option<u32> {
        self.annotations.get(USER)?.trim().parse().ok()
    }

    /// Returns warnings about labels and annotations that look like settings but have no effect.
    pub fn ignored_settings(&self) -> Vec<Message> {
        settings::ignored(&self.labels, &self.annotations, &self.stray_rules())
    }

    /// Whether the function may be served on the gateway's optional public port.
    pub fn is_public(&self) -> bool {
        let label = self.labels.get(PUBLIC);
        label.is_some_and(|text| text.trim().eq_ignore_ascii_case("true"))
    }
}

/// Fills in the default memory limit and request for a source code function. The defaults are adjusted so that they do
/// not conflict with values that the user set.
fn set_memory(runtime: Runtime, limits: &mut Option<Resources>, requests: &mut Option<Resources>) {
    let memory_of = |amounts: &Option<Resources>| amounts.as_ref().and_then(|amounts| amounts.memory.clone());
    let (limit, request) = (memory_of(limits), memory_of(requests));
    let candidates = |fallback: &str, other: &Option<Written<Memory>>| {
        let fallback = fallback.parse::<Written<Memory>>().ok();
        fallback.into_iter().chain(other.clone())
    };
    let default_limit = candidates(SOURCE_MEMORY_LIMIT, &request).max_by_key(|memory| memory.value);
    let default_request = candidates(runtime.memory_request(), &limit).min_by_key(|memory| memory.value);
    limits.get_or_insert_default().memory = limit.or(default_limit);
    requests.get_or_insert_default().memory = request.or(default_request);
}

/// Validates and deduplicates a deployment's secret names.
fn secrets(deployment: &FunctionDeployment) -> Result<BTreeSet<String>, SpecError> {
    let names = deployment.secrets.iter().flatten();
    names
        .map(|name| {
            check_name(name)?;
            Ok(name.clone())
        })
        .collect()
}

/// Whether `text` looks like a container image name.
fn is_image_reference(text: &str) -> bool {
    let allowed = |b: u8| b.is_ascii_alphanumeric() || b"._-/:@+".contains(&b);
    text.len() <= 512
        && text.bytes().all(allowed)
        && text.as_bytes().first().is_some_and(u8::is_ascii_alphanumeric)
        && !text.ends_with(['/', ':', '@'])
        && !text.contains("//")
}

#[cfg(test)]
mod tests;
