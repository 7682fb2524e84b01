//! The annotations that trigger a function automatically: `schedule`, `topic` and `bramble.events`
//! (docs/functions/triggers.md).

use super::{FunctionSpec, SpecError};
use crate::queue::{
    events, runs,
    schedule::{self, Schedule, ScheduleError},
    topic::{self, TopicError},
};

/// A topic that users often write by mistake instead of [`schedule::CRON`]. It is never treated as an MQTT topic.
const CRON_ALIAS: &str = "com.openfaas.cron";

impl FunctionSpec {
    fn listed_topics(&self) -> impl Iterator<Item = &str> {
        let topics = self.annotations.get(schedule::TOPIC).into_iter();
        let topics = topics.flat_map(|topics| topics.split(',')).map(str::trim);
        topics.filter(|topic| !topic.is_empty())
    }

    fn has_cron_topic(&self) -> bool {
        self.listed_topics().any(|topic| topic == schedule::CRON)
    }

    /// Returns the MQTT or connector topics that trigger the function.
    pub fn topics(&self) -> impl Iterator<Item = &str> {
        self.listed_topics()
            .filter(|topic| ![schedule::CRON, CRON_ALIAS].contains(topic))
    }

    /// Returns the `schedule` annotation, unless it is blank.
    pub fn schedule_annotation(&self) -> Option<&str> {
        let text = self.annotations.get(schedule::ANNOTATION)?.trim();
        (!text.is_empty()).then_some(text)
    }

    /// Whether the function has a stored schedule that was never turned on. Such a schedule stays off until the next
    /// deployment.
    pub fn has_dormant_schedule(&self) -> bool {
        self.schedule_annotation().is_some() && !self.standalone_schedule && !self.has_cron_topic()
    }

    /// Returns the function's active schedule, if any.
    pub fn schedule(&self) -> Option<Schedule> {
        let text = self
            .schedule_annotation()
            .filter(|_| !self.has_dormant_schedule())?;
        Schedule::parse(text).ok()
    }

    /// Whether a scheduled run may start while earlier ones are still going.
    pub fn allows_overlapping_runs(&self) -> bool {
        let value = self.annotations.get(runs::OVERLAP);
        value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    }

    /// Checks that the function's schedule, if it has one, can run.
    ///
    /// # Errors
    /// Returns the reason why the schedule would never run.
    pub fn check_schedule(&self) -> Result<(), ScheduleError> {
        match self.schedule_annotation() {
            Some(text) => Schedule::check(text),
            None if self.listed_topics().count() > self.topics().count() => Err(ScheduleError::Missing),
            None => Ok(()),
        }
    }

    fn events_annotation(&self) -> &str {
        self.annotations
            .get(events::ANNOTATION)
            .map_or("", String::as_str)
    }

    /// Whether the function lists events, but was deployed by a version that ignored them.
    pub fn has_dormant_events(&self) -> bool {
        self.events.is_empty() && !events::parse(self.events_annotation()).is_ok_and(|kinds| kinds.is_empty())
    }

    /// Checks the triggers of a new deployment, and turns its schedule on.
    pub(super) fn accept_triggers(&mut self) -> Result<(), SpecError> {
        self.check_schedule().map_err(SpecError::Schedule)?;
        for topic in self.topics() {
            match topic::check(topic) {
                // A wildcard such as `orders.#` is invalid in MQTT, but valid for other connectors. If an MQTT broker
                // is configured, the function's status reports the invalid topic.
                Ok(()) | Err(TopicError::Wildcard(_)) => {}
                Err(error) => return Err(SpecError::Topic(error)),
            }
        }
        self.events = events::parse(self.events_annotation()).map_err(SpecError::Event)?;
        self.standalone_schedule = self.has_dormant_schedule();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn deploy(annotations: &Value) -> Result<FunctionSpec, SpecError> {
        let deployment = json!({"service": "bell", "image": "bell", "annotations": annotations});
        FunctionSpec::check(&serde_json::from_value(deployment).unwrap(), "")
    }

    #[test]
    fn schedule_runs_with_or_without_topics() {
        for (topic, topics) in [
            (None, &[][..]),
            (Some("cron-function"), &[]),
            (Some("com.openfaas.cron"), &[]),
            (Some("cron-function,garden/x"), &["garden/x"]),
            (Some("garden/x"), &["garden/x"]),
        ] {
            let mut annotations = json!({"schedule": "* * * * *"});
            if let Some(topic) = topic {
                annotations["topic"] = json!(topic);
            }
            let spec = deploy(&annotations).unwrap();
            assert!(spec.schedule().is_some(), "{annotations}");
            assert_eq!(spec.topics().collect::<Vec<_>>(), topics);
            assert_eq!(json!(spec.annotations), annotations, "echoed as sent");
        }
    }

    #[test]
    fn triggers_that_can_never_fire_are_rejected() {
        for (key, text, cause) in [
            ("topic", "cron-function", "requires a `schedule` annotation"),
            (
                "topic",
                "door, com.openfaas.cron",
                "requires a `schedule` annotation",
            ),
            ("schedule", "at noon", "is not a valid schedule"),
            ("schedule", "0 0 31 2 *", "never runs"),
            ("schedule", "@daily; 0 0 30 2 *", "`0 0 30 2 *` never runs"),
            ("schedule", &"@daily;".repeat(101), "100 rules"),
            ("bramble.missed-runs", "all", "once or skip"),
            ("bramble.overlapping-runs", "allow", "true or false"),
            ("topic", "a\tb", r"a\tb contains a character"),
            ("topic", "ok,a\0", "contains a character"),
            ("topic", "a\u{86}b", "contains a character"),
            ("topic", "a\u{FDD0}", "contains a character"),
            ("topic", "a\u{1FFFF}", "contains a character"),
            ("topic", "a#\tb", "contains a character"),
            ("topic", &"a".repeat(65_536), "too long"),
            ("topic", &"a/".repeat(200), "too long"),
            ("topic", "$share", "$share/GROUP/TOPIC"),
            ("topic", "$share/door", "$share/GROUP/TOPIC"),
            ("topic", "$share//door", "$share/GROUP/TOPIC"),
            ("topic", "$share/+/door", "$share/GROUP/TOPIC"),
        ] {
            let error = deploy(&json!({key: text})).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }

    #[test]
    fn topics_for_non_mqtt_connectors_are_accepted() {
        let topics = "orders.#, nats.*.>, users:insert, arn:aws:sns:eu-west-1:1:c++, $share/g/door";
        assert_eq!(deploy(&json!({"topic": topics})).unwrap().topics().count(), 5);
    }
}
