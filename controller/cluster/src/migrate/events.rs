//! Derives the kind and subjects of events that were stored before 0.11, or that a 0.10 controller has passed on.
//!
//! Events have message ids since 0.7, but lose them if their arguments are long, so the tables hold the wordings of 0.1
//! to 0.10. Never reword them. In a pattern, `*` stands for any text, and `@` for a user or a namespace.

use std::sync::Arc;

use api::{Message, updates::Version};

use crate::{
    State,
    merges::leftovers::has_pupil_settings,
    state::activity::{Event, Kind, kind_of_note, quotes, words},
};

/// The wordings of events about a function. Those that quote an error come first, because an error can hold any text.
const OF_FUNCTIONS: &[(&str, Kind)] = &[
    ("A queued call failed permanently: *", Kind::CallFailed),
    ("One of its queued calls was given up: *", Kind::CallFailed),
    ("The function * reported an error: *", Kind::FunctionFailing),
    ("Calls to * are failing.*", Kind::FunctionFailing),
    ("The update of * does not work, so *", Kind::FunctionReverted),
    ("Replica * failed on *", Kind::ReplicaFailed),
    ("Replica * fails on *", Kind::ReplicaFailed),
    ("* is waiting for its image: *", Kind::FunctionWaiting),
    ("* waits: *", Kind::FunctionWaiting),
    (RECOVERED, Kind::FunctionRecovered),
    ("* was scaled from *", Kind::FunctionScaled),
    ("* was deployed*", Kind::FunctionDeployed),
    ("* was redeployed *", Kind::FunctionDeployed),
    ("The code of * was changed.", Kind::FunctionDeployed),
    ("* was removed.", Kind::FunctionRemoved),
];

const RECOVERED: &str = "Calls to * are succeeding again.";

/// The words after which 0.10 looked for a pupil's name.
const BEFORE_NAME: [&str; 6] = ["namespace", "user", "for", "of", "by", "from"];

/// The words between a pupil's name and the title of their class.
const JOINED: &str = " joined the lesson ";

/// The wordings of the other events that name a user, a namespace or a class.
const OF_PEOPLE: &[(&str, Kind)] = &[
    ("* joined the lesson *", Kind::ClassJoined),
    ("The lesson * ended, *", Kind::ClassRemoved),
    ("The lesson *", Kind::Class),
    ("Token * was created for @.", Kind::User),
    ("@ has a new token: *", Kind::User),
    ("User @ was added *", Kind::User),
    ("The user @ was added*", Kind::User),
    ("User @ was removed.", Kind::UserRemoved),
    ("The user @ was removed.", Kind::UserRemoved),
    ("The password for @ was *", Kind::User),
    ("The password of @ was *", Kind::User),
    ("The permissions of @ were *", Kind::User),
    ("What @ may do was changed*", Kind::User),
    ("Namespace @ was created.", Kind::NamespaceCreated),
    ("The namespace @ was created.", Kind::NamespaceCreated),
    ("Namespace @ was removed*", Kind::NamespaceRemoved),
    ("The namespace @ was removed*", Kind::NamespaceRemoved),
    ("Namespace @ *", Kind::Namespace),
    ("The namespace @ *", Kind::Namespace),
    ("Functions in namespace @ *", Kind::Namespace),
    ("All functions in namespace @ *", Kind::Namespace),
    ("Secret @/* was removed.", Kind::SecretRemoved),
    ("The secret @/* was removed.", Kind::SecretRemoved),
    ("Secret @/*", Kind::Secret),
    ("The secret @/*", Kind::Secret),
];

/// Completes each event that lacks a kind.
pub(super) fn derive(state: &mut State) {
    let mut activity = std::mem::take(&mut state.activity);
    for event in activity.iter_mut().filter(|event| event.kind == Kind::Unknown) {
        let event = Arc::make_mut(event);
        event.kind = kind_by_id(event).unwrap_or_else(|| kind_by_wording(event));
        if event.kind == Kind::ClassJoined {
            event.names.extend(joiners(state, event));
        } else {
            let wordings = OF_PEOPLE.iter().filter(|(_, kind)| *kind == event.kind);
            let mut names = wordings.filter_map(|(pattern, _)| name_in(pattern, &event.text));
            let name = names.find(|name| !name.is_empty()).map(str::to_owned);
            event.names.extend(name);
        }
        let quoted = match event.text.id() {
            Some(_) => quotes(&event.text),
            None => quotes_by_wording(&event.text),
        };
        event.add_quoted_names(state, &quoted);
    }
    state.activity = activity;
}

/// Like [`quotes`], for an event without an id. Errors and lists follow a colon.
fn quotes_by_wording(text: &str) -> String {
    let pairs = words(text).zip(words(text).skip(1));
    let named = pairs.filter(|(before, _)| BEFORE_NAME.iter().any(|word| word.eq_ignore_ascii_case(before)));
    let after_colon = text.split_once(": ").map(|(_, rest)| rest);
    Vec::from_iter(named.map(|(_, name)| name).chain(after_colon)).join(" ")
}

/// Whether a note in the log reports that a function has recovered, although the note has lost its id.
pub(crate) fn is_recovery_without_id(note: &Message) -> bool {
    note.id().is_none() && name_in(RECOVERED, note).is_some()
}

/// Whether an event with a future timestamp counts as recent, as it did while a controller ran a release before 0.8.
/// The log entries of that time rely on it.
pub(crate) fn is_future_recent(state: &State) -> bool {
    let mut controllers = state.nodes.values().filter(|node| node.controller);
    controllers.any(|node| Version::parse_or_zero(&node.facts.version) < Version::parse_or_zero("0.8.0"))
}

fn kind_by_id(event: &Event) -> Option<Kind> {
    let id = &*event.text.id()?.id;
    Some(match id.split_once('.').unwrap_or((id, "")) {
        ("functions", "deployed" | "redeployed") | ("source", "changed") => Kind::FunctionDeployed,
        ("functions", "scaled" | "scaled-because") => Kind::FunctionScaled,
        ("functions", "fell-back") => Kind::FunctionReverted,
        ("functions", "removed") => Kind::FunctionRemoved,
        ("images", "function-waiting") => Kind::FunctionWaiting,
        ("placement", "replica-failed" | "replica-failed-because") => Kind::ReplicaFailed,
        ("queue", "dead-letter") => Kind::CallFailed,
        ("status", "recovered") => Kind::FunctionRecovered,
        ("status", _) if event.function.is_some() => Kind::FunctionFailing,
        ("problems", _) => Kind::Problem,
        _ if event.function.is_some() => Kind::Function,
        ("access", "user-removed") => Kind::UserRemoved,
        ("access", _) => Kind::User,
        ("apps", "removed" | "removed-with-volumes") => Kind::AppRemoved,
        ("lessons", "pupil-joined") => Kind::ClassJoined,
        ("lessons", "deleted" | "ended-work-kept" | "ended-work-removed") => Kind::ClassRemoved,
        ("lessons", _) => Kind::Class,
        ("namespaces", "created") => Kind::NamespaceCreated,
        ("namespaces", "removed") => Kind::NamespaceRemoved,
        ("namespaces", _) => Kind::Namespace,
        ("packages", "removed") => Kind::PackageRemoved,
        ("packages", _) => Kind::Package,
        ("replace", _) => Kind::Replacement,
        ("secrets", "removed") => Kind::SecretRemoved,
        ("secrets", _) => Kind::Secret,
        ("jobs" | "names" | "runs", _) => Kind::Setting,
        _ => kind_of_note(&event.text),
    })
}

fn kind_by_wording(event: &Event) -> Kind {
    let (wordings, otherwise) = match event.function {
        Some(_) => (OF_FUNCTIONS, Kind::Function),
        None => (OF_PEOPLE, Kind::Other),
    };
    let mut wordings = wordings.iter();
    let found = wordings.find(|(pattern, _)| name_in(pattern, &event.text).is_some());
    found.map_or(otherwise, |(_, kind)| *kind)
}

/// Returns what `@` stands for if `text` matches `pattern`. The result is empty if the pattern has no `@`.
fn name_in<'a>(pattern: &str, text: &'a str) -> Option<&'a str> {
    let Some(at) = pattern.find(['*', '@']) else {
        return (pattern == text).then_some("");
    };
    let (is_name, rest) = (pattern[at..].starts_with('@'), &pattern[at + 1..]);
    let text = text.strip_prefix(&pattern[..at])?;
    (0..=text.len()).find_map(|length| {
        let (skipped, after) = text.split_at_checked(length)?;
        name_in(rest, after).map(|later| if is_name { skipped } else { later })
    })
}

/// Returns the namespace of the pupil who joined. The event holds only their name and the title of their class, and
/// the class may have been renamed or ended since.
fn joiners(state: &State, event: &Event) -> Vec<String> {
    let Some((name, title)) = event.text.split_once(JOINED) else {
        return Vec::new();
    };
    let title = title.strip_suffix('.').unwrap_or(title);
    let select = |wanted: &dyn Fn(&str) -> bool| -> Vec<String> {
        let all = state.namespaces.keys();
        all.filter(|namespace| wanted(namespace)).cloned().collect()
    };
    let has_name = |namespace: &str| state.pupil(namespace).is_some_and(|pupil| pupil.name == name);
    let has_title = |namespace: &str| {
        state
            .lesson_of(namespace)
            .is_some_and(|class| class.title == title)
    };
    let is_as_old = |namespace: &str| state.namespaces[namespace].created == event.time;
    let candidates = [
        select(&|namespace| has_name(namespace) && (is_as_old(namespace) || has_title(namespace))),
        select(&|namespace| is_as_old(namespace) && has_pupil_settings(&state.namespaces[namespace])),
        select(&has_name),
    ];
    let mut candidates = candidates.into_iter();
    candidates.find(|found| !found.is_empty()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use api::Timestamp;
    use serde_json::json;

    use super::*;
    use crate::testing::bramble;

    /// Returns the kind and the names of an event without an id, in a bramble with the pupils `zoe` and `was`.
    fn derived(function: Option<&str>, text: &str) -> (Kind, String) {
        let mut state = bramble().lesson(&["zoe", "was"]).build();
        let stored =
            json!({"time": Timestamp::default(), "actor": "bramble", "function": function, "text": text});
        state.activity = [Arc::new(serde_json::from_value(stored).unwrap())].into();
        derive(&mut state);
        let once = state.clone();
        derive(&mut state);
        assert_eq!(state, once);
        let event = state.activity().next().unwrap();
        (event.kind, Vec::from_iter(event.names.clone()).join(" "))
    }

    #[test]
    fn wordings_of_0_6_about_people_get_their_kind_and_name() {
        for (text, kind, name) in [
            ("zoe joined the lesson class.", Kind::ClassJoined, "zoe"),
            ("zoe joined the lesson Renamed.", Kind::ClassJoined, "zoe"),
            ("Ben joined the lesson class.", Kind::ClassJoined, ""),
            ("The lesson 4b ended, and its work stays.", Kind::ClassRemoved, ""),
            ("zoe has a new token: CI.", Kind::User, "zoe"),
            ("The user zoe was added: deployer.", Kind::User, "zoe"),
            ("What zoe may do was changed: viewer.", Kind::User, "zoe"),
            ("The password of zoe was changed.", Kind::User, "zoe"),
            ("The user ben was removed.", Kind::UserRemoved, "ben"),
            ("The namespace lab was created.", Kind::NamespaceCreated, "lab"),
            ("The namespace zoe was changed.", Kind::Namespace, "zoe"),
            ("The secret lab/key was removed.", Kind::SecretRemoved, "lab"),
            ("A backup was restored: zoe, lab.", Kind::Other, "zoe"),
            ("The files of zoe are damaged.", Kind::Other, "zoe"),
            ("The link for the projector no longer works.", Kind::Other, ""),
        ] {
            assert_eq!(derived(None, text), (kind, name.to_owned()), "{text}");
        }
    }

    #[test]
    fn wordings_about_functions_get_their_kind_whatever_error_they_quote() {
        for (text, kind, name) in [
            ("env.lab was deployed again: env.", Kind::FunctionDeployed, ""),
            ("env.lab was scaled from 1 to 2.", Kind::FunctionScaled, ""),
            ("env.lab was removed.", Kind::FunctionRemoved, ""),
            ("env.lab waits: nobody holds it.", Kind::FunctionWaiting, ""),
            ("Replica r1 is ready on pi.", Kind::Function, ""),
            (
                "Replica r1 fails on pi: it was removed.",
                Kind::ReplicaFailed,
                "was",
            ),
            (
                "Calls to env.lab are succeeding again.",
                Kind::FunctionRecovered,
                "",
            ),
            (
                "Calls to env.lab are failing. Last error: no dice.zoe",
                Kind::FunctionFailing,
                "zoe",
            ),
        ] {
            assert_eq!(derived(Some("env.lab"), text), (kind, name.to_owned()), "{text}");
        }
    }
}
