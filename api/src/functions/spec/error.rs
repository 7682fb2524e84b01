//! Validation errors for deployments.

use crate::{
    Message, ToMessage,
    access::namespaces::{self, EgressError},
    functions::{secrets::SecretError, source::SourceError, templates::UnknownConventions},
    ids::IdError,
    message,
    nodes::devices::{self, UnknownDevice},
    protection::StrayRule,
    queue::{
        events::{self, UnknownEvent},
        schedule::{self, ScheduleError},
        topic::TopicError,
    },
    units::{Memory, QuantityError},
};

/// A validation error in a deployment.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub enum SpecError {
    /// The function's name is missing.
    NoName,
    /// An invalid secret name.
    Secret(SecretError),
    /// The image is missing.
    NoImage,
    /// Invalid source code.
    Source(#[from] SourceError),
    /// The deployment specifies both an image and source code.
    ImageAndSource,
    /// An invalid function name.
    Name(#[source] IdError),
    /// An invalid image reference.
    Image(String),
    /// An invalid amount of memory or CPU.
    Quantity {
        /// The field, such as `limits.memory`.
        field: &'static str,
        /// The error.
        source: QuantityError,
    },
    /// A memory or CPU request exceeds the corresponding limit.
    RequestAboveLimit(&'static str),
    /// A memory amount that is too small for any replica.
    TooLittleMemory {
        /// The field, such as `limits.memory`.
        field: &'static str,
        /// The amount as written.
        text: String,
        /// The parsed amount.
        memory: Memory,
        /// The minimum.
        min: Memory,
    },
    /// A constraint of an unknown form.
    Constraint(String),
    /// An invalid environment variable name.
    EnvName(String),
    /// An invalid environment variable value.
    EnvValue(String),
    /// A process for this built-in image, which has no watchdog to run it.
    UnusedProcess(String),
    /// An invalid duration for the watchdog.
    Duration(&'static str, String),
    /// An invalid value of `max_inflight`.
    MaxInflight(String),
    /// An invalid value of `handler_template`.
    Conventions(UnknownConventions),
    /// A label with an invalid value.
    Label {
        /// The label's key.
        key: String,
        /// The invalid value.
        text: String,
        /// A description of the valid values.
        expected: Box<Message>,
    },
    /// An annotation with an invalid value.
    Annotation {
        /// The annotation's key.
        key: String,
        /// The invalid value.
        text: String,
        /// A description of the valid values.
        expected: Box<Message>,
    },
    /// A misspelt or misplaced access rule.
    StrayRule(Box<StrayRule>),
    /// An unknown device.
    Device(#[source] UnknownDevice),
    /// An invalid egress annotation.
    Egress(#[source] EgressError),
    /// A topic that no MQTT broker would accept.
    Topic(#[source] TopicError),
    /// An event that does not exist.
    Event(#[source] UnknownEvent),
    /// A schedule that cannot run.
    Schedule(#[source] ScheduleError),
    /// A request for a GPU.
    Gpu(&'static str),
    /// A field that exceeds any sensible size.
    TooLong(&'static str),
}

impl ToMessage for SpecError {
    fn message(&self) -> Message {
        let problem = match self {
            Self::Secret(error) => return error.message(),
            Self::NoName => in_field("service", &message!("spec.required", "is required")),
            Self::NoImage => in_field("image", &message!("spec.required", "is required")),
            Self::Source(error) => in_field("source", error),
            Self::ImageAndSource => message!(
                "spec.image-and-source",
                "a function cannot have both an image and source code; remove one of them"
            ),
            Self::Name(_) => in_field(
                "service",
                &message!("spec.not-dns-name", "must be a valid DNS entry"),
            ),
            Self::Image(image) => in_field(
                "image",
                &message!(
                    "spec.invalid-image",
                    "`{image}` is not a valid image reference: use the form registry/name:tag",
                    image
                ),
            ),
            Self::Quantity { field, source } => in_field(field, source),
            Self::RequestAboveLimit(resource) => message!(
                "spec.request-above-limit",
                "requests.{resource} is larger than limits.{resource}: lower the request or raise the limit",
                resource
            ),
            Self::TooLittleMemory {
                field,
                text,
                memory,
                min: least,
            } => in_field(
                field,
                &message!(
                    "spec.too-little-memory",
                    "`{text}` is {bytes} bytes, but the minimum is {least}: use a value such as 128Mi",
                    text,
                    bytes = memory.bytes(),
                    least
                ),
            ),
            Self::Constraint(text) => message!(
                "spec.invalid-constraint",
                "constraint `{text}` is invalid: use key=value, where the key is kubernetes.io/arch, \
                 kubernetes.io/os, kubernetes.io/hostname, board or node",
                text
            ),
            Self::EnvName(name) => in_field(
                "envVars",
                &message!(
                    "spec.invalid-variable-name",
                    "`{name}` is not a valid environment variable name",
                    name
                ),
            ),
            Self::EnvValue(name) => in_field(
                "envVars",
                &message!(
                    "spec.null-byte",
                    "the value of `{name}` contains a null byte",
                    name
                ),
            ),
            Self::Duration(name, text) => in_field(
                "envVars",
                &message!(
                    "spec.invalid-duration",
                    "{name} is `{text}`, which is not a valid duration: use a value such as 30s or 1m30s",
                    name,
                    text
                ),
            ),
            Self::UnusedProcess(image) => message!(
                "spec.unused-process",
                "the image {image} cannot run a process; remove the process (`fprocess`), or use the image bramble/sh",
                image
            ),
            Self::MaxInflight(text) => in_field(
                "envVars",
                &message!(
                    "spec.invalid-max-inflight",
                    "max_inflight is `{text}`, which is not a number: use a value such as 10",
                    text
                ),
            ),
            Self::Conventions(error) => in_field("envVars", error),
            Self::Label { key, text, expected } => message!(
                "spec.invalid-label",
                "label {key} is `{text}`, but it must be {expected}",
                key,
                text,
                expected
            ),
            Self::Annotation { key, text, expected } => message!(
                "spec.invalid-annotation",
                "annotation {key} is `{text}`, but it must be {expected}",
                key,
                text,
                expected
            ),
            Self::StrayRule(rule) => rule.message(),
            Self::Device(error) => in_annotation(devices::ANNOTATION, error),
            Self::Egress(error) => in_annotation(namespaces::ANNOTATION, error),
            Self::Topic(error) => in_annotation(schedule::TOPIC, error),
            Self::Event(error) => in_annotation(events::ANNOTATION, error),
            Self::Schedule(error) => in_annotation(schedule::ANNOTATION, error),
            Self::Gpu(field) => in_field(
                field,
                &message!("spec.no-gpu", "no Raspberry Pi has this kind of GPU"),
            ),
            Self::TooLong(field) => message!("spec.too-long", "{field} is too long", field),
        };
        // OpenFaaS clients expect this prefix.
        message!("spec.validation-failed", "validation failed: {problem}", problem)
    }
}

fn in_field(field: &str, problem: &impl ToMessage) -> Message {
    message!("spec.in-field", "{field}: {problem}", field, problem)
}

fn in_annotation(key: &str, problem: &impl ToMessage) -> Message {
    message!("spec.in-annotation", "annotation {key}: {problem}", key, problem)
}

impl From<SecretError> for SpecError {
    fn from(error: SecretError) -> Self {
        Self::Secret(error)
    }
}
