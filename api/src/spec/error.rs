//! Validation errors for deployments.

use crate::{
    devices::{self, UnknownDevice},
    ids::IdError,
    namespaces::{self, EgressError},
    schedule::{self, ScheduleError},
    secrets::SecretError,
    source::SourceError,
    topic::TopicError,
    units::{Memory, QuantityError},
};

/// An invalid deployment, reported so that its sender can correct it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SpecError {
    /// No name.
    #[error("validation failed: service: is required")]
    NoName,
    /// An invalid name of a secret.
    #[error(transparent)]
    Secret(#[from] SecretError),
    /// No image.
    #[error("validation failed: image: is required")]
    NoImage,
    /// Invalid source code.
    #[error("validation failed: source: {0}")]
    Source(#[from] SourceError),
    /// Both an image and source code.
    #[error("validation failed: a function has either an image or source code; leave one of them out")]
    ImageAndSource,
    /// An invalid name of a function.
    #[error("validation failed: service: must be a valid DNS entry")]
    Name(#[source] IdError),
    /// An invalid image reference.
    #[error("validation failed: image: `{0}` is not an image reference such as registry/name:tag")]
    Image(String),
    /// An invalid amount.
    #[error("validation failed: {field}: {source}")]
    Quantity {
        /// The field, such as `limits.memory`.
        field: &'static str,
        /// The error.
        source: QuantityError,
    },
    /// A request above the limit.
    #[error(
        "validation failed: requests.{0} is larger than limits.{0}: lower the request or raise the limit"
    )]
    RequestAboveLimit(&'static str),
    /// Less memory than any replica takes.
    #[error(
        "validation failed: {field}: `{text}` is {memory}, and the minimum is {least}; write for example 128Mi"
    )]
    TooLittleMemory {
        /// The field, such as `limits.memory`.
        field: &'static str,
        /// The amount as written.
        text: String,
        /// Its meaning.
        memory: Memory,
        /// The minimum.
        least: Memory,
    },
    /// A constraint of an unknown form.
    #[error(
        "validation failed: constraint `{0}`: write key=value, with one of the keys kubernetes.io/arch, kubernetes.io/os, kubernetes.io/hostname, board, node"
    )]
    Constraint(String),
    /// An invalid name of an environment variable.
    #[error("validation failed: envVars: `{0}` cannot be the name of an environment variable")]
    EnvName(String),
    /// An invalid value of an environment variable.
    #[error("validation failed: envVars: the value of `{0}` contains a zero byte")]
    EnvValue(String),
    /// An invalid duration for the watchdog.
    #[error(
        "validation failed: envVars: {0} is `{1}`, which is not a duration; write for example 30s or 1m30s"
    )]
    Duration(&'static str, String),
    /// An invalid number or duration of a probe.
    #[error("validation failed: annotation {0} is `{1}`, which is not a {2}")]
    Probe(String, String, &'static str),
    /// An invalid number of requests for the watchdog.
    #[error("validation failed: envVars: max_inflight is `{0}`, which is not a number; write for example 10")]
    MaxInflight(String),
    /// A label or annotation that controls the function, and cannot be read.
    #[error("validation failed: {kind} {key} is `{text}`; it must be {needed}")]
    Setting {
        /// `label` or `annotation`.
        kind: &'static str,
        /// Its name.
        key: &'static str,
        /// Its value.
        text: String,
        /// A description of the valid values.
        needed: &'static str,
    },
    /// An unknown device.
    #[error("validation failed: annotation {name}: {0}", name = devices::ANNOTATION)]
    Device(#[source] UnknownDevice),
    /// An invalid egress annotation.
    #[error("validation failed: annotation {name}: {0}", name = namespaces::ANNOTATION)]
    Egress(#[source] EgressError),
    /// A topic that no broker accepts.
    #[error("validation failed: annotation {name}: {0}", name = schedule::TOPIC)]
    Topic(#[source] TopicError),
    /// A schedule that cannot run.
    #[error("validation failed: annotation {name}: {0}", name = schedule::ANNOTATION)]
    Schedule(#[source] ScheduleError),
    /// A request for a GPU.
    #[error("validation failed: {0}: no Raspberry Pi has this kind of GPU")]
    Gpu(&'static str),
    /// A field that exceeds any sensible size.
    #[error("validation failed: {0} is too long")]
    TooLong(&'static str),
}
