//! MQTT topics, filters and prefixes: which ones are valid, and which topics they match (docs/functions/triggers.md).

use std::collections::BTreeSet;

use crate::{Message, ToMessage, message};

/// The prefix of a shared subscription, which has the form `$share/GROUP/FILTER`.
const SHARE: &str = "$share/";

/// The longest string that fits into an MQTT packet.
const MAX_BYTES: usize = 65_535;

/// The maximum number of levels in a topic filter. Mosquitto disconnects clients that exceed it.
const MAX_LEVELS: usize = 200;

/// The longest topic that a function can publish to, in bytes.
const MAX_NAME_BYTES: usize = 1024;

/// The maximum number of topic prefixes that a namespace may be allowed to publish to.
const MAX_PREFIXES: usize = 16;

/// Why a topic cannot be sent to a broker.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub enum TopicError {
    /// A control character or a Unicode non-character.
    Character(String),
    /// Too many bytes or levels.
    TooLong,
    /// `$share` without a group or a filter.
    Share(String),
    /// A wildcard in a position that MQTT does not allow. The topic may still be valid for other connectors.
    Wildcard(String),
}

impl ToMessage for TopicError {
    fn message(&self) -> Message {
        match self {
            Self::Character(topic) => message!(
                "topic.invalid-character",
                "the topic {topic} contains a character that MQTT does not allow: remove it",
                topic
            ),
            Self::TooLong => message!(
                "topic.too-long",
                "a topic is too long: the limits are 65535 bytes and 200 levels"
            ),
            Self::Share(topic) => message!(
                "topic.invalid-share",
                "the topic {topic} is not a valid shared subscription: use `$share/GROUP/TOPIC`",
                topic
            ),
            Self::Wildcard(topic) => message!(
                "topic.invalid-wildcard",
                "{topic} matches nothing: `+` must replace a whole level, and `#` must be the last level",
                topic
            ),
        }
    }
}

/// Checks that a broker can accept `filter`.
///
/// # Errors
/// [`TopicError`] names what is wrong.
pub fn check(filter: &str) -> Result<(), TopicError> {
    if filter.len() > MAX_BYTES || filter.split('/').count() > MAX_LEVELS {
        return Err(TopicError::TooLong);
    }
    let is_forbidden =
        |c: char| c.is_control() || matches!(c, '\u{FDD0}'..='\u{FDEF}') || u32::from(c) & 0xFFFE == 0xFFFE;
    if filter.contains(is_forbidden) {
        return Err(TopicError::Character(filter.escape_debug().to_string()));
    }
    if filter == "$share" || is_shared(filter) {
        let parts = filter.strip_prefix(SHARE).and_then(|rest| rest.split_once('/'));
        let is_valid = |(group, rest): (&str, &str)| {
            !group.is_empty() && !group.contains(['+', '#']) && !rest.is_empty()
        };
        if !parts.is_some_and(is_valid) {
            return Err(TopicError::Share(filter.to_owned()));
        }
    }
    let (levels, last) = filter.rsplit_once('/').unwrap_or(("", filter));
    let is_level = |level: &str| level == "+" || !level.contains(['+', '#']);
    if levels.split('/').all(is_level) && (last == "#" || is_level(last)) {
        Ok(())
    } else {
        Err(TopicError::Wildcard(filter.to_owned()))
    }
}

/// Checks that a function can publish to `topic`.
///
/// # Errors
/// A message that names what is wrong.
pub fn check_name(topic: &str) -> Result<(), Message> {
    if topic.is_empty() || topic.len() > MAX_NAME_BYTES {
        return Err(message!(
            "topic.name-length",
            "a topic must be 1 to {max} bytes long, such as garden/pump",
            max = MAX_NAME_BYTES
        ));
    }
    if topic.starts_with('$') || topic.contains(['+', '#']) {
        return Err(message!(
            "topic.name-reserved",
            "invalid topic `{topic}`: a topic for publishing cannot contain `+` or `#`, or start with `$`",
            topic = topic.escape_debug()
        ));
    }
    check(topic).map_err(|error| error.message())
}

/// Parses the topic prefixes that an admin allows a namespace to publish to. A trailing `/` is dropped.
///
/// # Errors
/// A message about the first invalid prefix.
pub fn prefixes<'a>(texts: impl IntoIterator<Item = &'a str>) -> Result<BTreeSet<String>, Message> {
    let mut prefixes = BTreeSet::new();
    for text in texts.into_iter().map(str::trim) {
        let prefix = text.trim_end_matches('/');
        check_name(prefix)?;
        prefixes.insert(prefix.to_owned());
    }
    if prefixes.len() > MAX_PREFIXES || prefixes.iter().any(|prefix| prefix.contains(',')) {
        return Err(message!(
            "topic.invalid-prefixes",
            "a namespace can have up to {max} topic prefixes, and a prefix cannot contain a comma",
            max = MAX_PREFIXES
        ));
    }
    Ok(prefixes)
}

/// Whether `topic` is `prefix` or one of its subtopics.
pub fn is_under(topic: &str, prefix: &str) -> bool {
    let rest = topic.strip_prefix(prefix);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Whether `filter` is a shared subscription.
pub fn is_shared(filter: &str) -> bool {
    filter.starts_with(SHARE)
}

/// Strips any shared subscription prefix from `filter`.
pub fn unshared(filter: &str) -> &str {
    let parts = filter.strip_prefix(SHARE).and_then(|rest| rest.split_once('/'));
    parts.map_or(filter, |(_, filter)| filter)
}

/// Whether `filter` matches `topic`. If `topic` contains wildcards, `filter` must match everything that `topic`
/// matches.
pub fn matches(filter: &str, topic: &str) -> bool {
    let filter = unshared(filter);
    // A leading wildcard does not match the broker's own topics, which start with `$`.
    if topic.starts_with('$') != filter.starts_with('$') {
        return false;
    }
    let (mut levels, mut patterns) = (topic.split('/'), filter.split('/'));
    loop {
        match (levels.next(), patterns.next()) {
            (_, Some("#")) | (None, None) => return true,
            (Some("#"), _) => return false,
            (Some(_), Some("+")) => {}
            (Some(level), Some(pattern)) if level == pattern => {}
            _ => return false,
        }
    }
}

/// Returns the narrowest filter that covers both filters, without any `$share` prefix. Returns `None` if the two
/// filters do not overlap.
pub fn merge(one: &str, other: &str) -> Option<String> {
    let (one, other) = (unshared(one), unshared(other));
    if one.starts_with('$') != other.starts_with('$') {
        return None;
    }
    let (mut one, mut other) = (one.split('/'), other.split('/'));
    let mut merged = Vec::new();
    loop {
        match (one.next(), other.next()) {
            (None, None) => break,
            (Some("#"), _) | (_, Some("#")) => {
                merged.push("#");
                break;
            }
            (Some("+"), Some(_)) | (Some(_), Some("+")) => merged.push("+"),
            (Some(level), Some(same)) if level == same => merged.push(level),
            _ => return None,
        }
    }
    Some(merged.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_match_one_topic_level_or_all_remaining_levels() {
        for (topic, filter) in [
            ("garden", "garden"),
            ("garden/3/moist", "garden/+/moist"),
            ("garden/3/moist", "garden/#"),
            ("garden", "garden/#"),
            ("übung/1", "#"),
            ("/a", "+/a"),
            ("$SYS/uptime", "$SYS/#"),
            ("garden/+", "garden/#"),
            ("jobs/a", "$share/g/jobs/+"),
        ] {
            assert!(matches(filter, topic), "{topic} {filter}");
        }
        for (topic, filter) in [
            ("garden/3", "garden"),
            ("garden", "garden/+"),
            ("garden/3/dry", "garden/+/moist"),
            ("$SYS/uptime", "#"),
            ("$SYS/uptime", "$share/g/#"),
            ("garden/#", "garden/+"),
            ("garden/+", "garden/3"),
        ] {
            assert!(!matches(filter, topic), "{topic} {filter}");
        }
    }

    #[test]
    fn mqtt_topic_prefixes_are_validated() {
        let parsed = prefixes([" garden/ ", "class/ada", "garden"]).unwrap();
        assert_eq!(Vec::from_iter(parsed), ["class/ada", "garden"]);
        for invalid in ["", "/", "#", "a/#", "a/+", "a/#/b", "$SYS", "a\nb", "a,b"] {
            assert!(prefixes([invalid]).is_err(), "{invalid}");
        }
        let many: Vec<_> = (0..=MAX_PREFIXES).map(|number| number.to_string()).collect();
        assert!(prefixes(many.iter().map(String::as_str)).is_err());
    }

    #[test]
    fn only_overlapping_topic_filters_are_merged() {
        for (one, other, merged) in [
            ("home/+/power", "home/plug/+", Some("home/+/+")),
            ("garden/+/moisture", "garden/bed1/#", Some("garden/+/#")),
            ("garden", "garden/#", Some("garden/#")),
            ("$share/g/jobs/a", "$share/h/jobs/a", Some("jobs/a")),
            ("home/+/power", "home/+/light", None),
            ("home/+", "home", None),
            ("#", "$SYS/#", None),
        ] {
            assert_eq!(merge(one, other).as_deref(), merged, "{one} {other}");
            assert_eq!(merge(other, one).as_deref(), merged, "{other} {one}");
        }
    }
}
