//! Reads a function's scaling policy from its labels (docs/reference/openfaas.md, "Autoscaling").

use std::time::Duration;

use api::{FunctionSpec, Message, message, text::duration};

use super::Load;
use crate::functions::Mobility;

/// The default maximum number of replicas.
const DEFAULT_MAX_REPLICAS: u32 = 20;

/// The default scale-down window: how long the load must stay low before replicas are removed.
const DEFAULT_WINDOW: Duration = Duration::from_secs(30);

/// The minimum and maximum scale-down window. The leader must have load samples for the whole window.
const MIN_WINDOW: Duration = Duration::from_secs(6);
const MAX_WINDOW: Duration = Duration::from_secs(300);

/// A way to measure load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measure {
    /// Requests in flight. This also suits slow functions.
    InFlight,
    /// Requests finished per second.
    PerSecond,
    /// CPU use, in millicores. This suits compute-heavy functions.
    Cpu,
    /// Unfinished queued calls.
    Queued,
}

/// The load that one replica should have.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Target {
    /// How the load is measured.
    pub measure: Measure,
    /// The target value per replica.
    pub per_replica: f64,
}

/// The default load targets. Requests in flight detect many concurrent clients. Requests per second detect a busy
/// client that sends one request at a time.
const DEFAULT_TARGETS: [Target; 2] = [
    Target {
        measure: Measure::InFlight,
        per_replica: 3.0,
    },
    Target {
        measure: Measure::PerSecond,
        per_replica: 5.0,
    },
];

/// How a function is scaled.
#[derive(Clone, Debug, PartialEq)]
pub struct Policy {
    /// The load targets. The target that needs the most replicas applies.
    pub targets: Vec<Target>,
    /// The minimum number of replicas.
    pub min: u32,
    /// The maximum number of replicas.
    pub max: u32,
    /// How long the load must stay low before replicas are removed.
    pub window: Duration,
}

/// Returns the maximum replica count for automatic scaling, or `None` if only users may add replicas.
pub(super) fn autoscale_max(spec: &FunctionSpec) -> Option<u32> {
    match Mobility::of(spec) {
        Mobility::Free => spec.scale_max().or(Some(DEFAULT_MAX_REPLICAS)),
        // A second replica may find the device busy, so scaling needs an explicit maximum.
        Mobility::DeviceBound => spec.scale_max(),
    }
}

impl Policy {
    /// Returns the function's policy, or `None` if its number of replicas does not depend on the load.
    pub fn of(spec: &FunctionSpec) -> Option<Self> {
        let label = |key: &str| spec.labels.get(&format!("com.openfaas.scale.{key}"));
        let number = |key: &str| label(key).and_then(|text| text.trim().parse::<f64>().ok());
        let positive =
            |key: &str, default: f64| number(key).filter(|number| *number > 0.0).unwrap_or(default);
        let min = spec.scale_min().unwrap_or(1).max(1);
        let max = autoscale_max(spec)?;
        if max <= min || number("factor") == Some(0.0) {
            return None;
        }
        let measure = match label("type").map(|text| text.trim()) {
            Some("capacity") => Some(Measure::InFlight),
            Some("rps") => Some(Measure::PerSecond),
            Some("cpu") => Some(Measure::Cpu),
            Some("queue") => Some(Measure::Queued),
            _ => None,
        };
        let target = |measure| Target {
            measure,
            per_replica: positive("target", 50.0) * positive("target-proportion", 0.9),
        };
        let window = label("down.window").and_then(|text| duration::parse(text));
        let mut targets = measure.map_or_else(|| DEFAULT_TARGETS.to_vec(), |measure| vec![target(measure)]);
        // Cap the target at the replica's concurrency limit, because further requests would only wait.
        if let Some(limit) = spec.max_inflight() {
            let in_flight = targets
                .iter_mut()
                .filter(|target| target.measure == Measure::InFlight);
            in_flight.for_each(|target| target.per_replica = target.per_replica.min(f64::from(limit)));
        }
        Some(Self {
            targets,
            min,
            max,
            window: window.unwrap_or(DEFAULT_WINDOW).clamp(MIN_WINDOW, MAX_WINDOW),
        })
    }

    /// Returns the number of replicas for `load`, and the reason.
    pub fn recommend(&self, load: Load) -> (u32, Message) {
        let needs = self.targets.iter().map(|target| target.replicas_for(load));
        let (needed, reason) = needs
            .max_by_key(|(needed, _)| *needed)
            .unwrap_or((self.min, Message::default()));
        (needed.clamp(self.min, self.max), reason)
    }
}

impl Target {
    fn replicas_for(&self, load: Load) -> (u32, Message) {
        let amount = match self.measure {
            Measure::InFlight => f64::from(load.in_flight),
            Measure::PerSecond => load.per_second,
            Measure::Cpu => load.cpu.millis().into(),
            Measure::Queued => load.queued.into(),
        };
        #[expect(
            clippy::cast_possible_truncation,
            reason = "the cast saturates, and the result is clamped to the maximum"
        )]
        let needed = (amount / self.per_replica).ceil() as u32;
        let each = (self.per_replica * 10.0).round() / 10.0;
        let count = format!("{amount:.0}");
        let reason = match self.measure {
            Measure::InFlight => message!(
                "scaling.in-flight",
                [
                    "1 request in flight, with a target of {each} per replica",
                    "{count} requests in flight, with a target of {each} per replica"
                ],
                count,
                each
            ),
            Measure::PerSecond => message!(
                "scaling.per-second",
                [
                    "1 request per second, with a target of {each} per replica",
                    "{count} requests per second, with a target of {each} per replica"
                ],
                count,
                each
            ),
            Measure::Cpu => message!(
                "scaling.cpu",
                "{count} millicores in use, with a target of {each} per replica",
                count,
                each
            ),
            Measure::Queued => message!(
                "scaling.queued",
                [
                    "1 queued call, with a target of {each} per replica",
                    "{count} queued calls, with a target of {each} per replica"
                ],
                count,
                each
            ),
        };
        (needed, reason)
    }
}
