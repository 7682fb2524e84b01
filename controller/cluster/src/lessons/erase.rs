//! Deletes classes and pupils, and leaves no mention of their names in the state.
//!
//! Events are recognised by their English text, because events stored by an earlier release have no message id. See
//! [`super::LessonAction::erases`] for how names are removed from the log.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::{FunctionName, message};

use crate::{
    roles::Role,
    state::{activity::Event, apply::Change, command::Actor, outcome::Refusal},
};

/// The words between a pupil's name and the class's title in the event for joining.
const JOINED: &str = " joined the lesson ";

/// The words that precede the name of a namespace or a user in events. If names matched anywhere in the text, removing
/// a pupil who is called "was" would empty the activity list.
const BEFORE_NAME: [&str; 6] = ["namespace", "user", "for", "of", "by", "from"];

/// Whether `event` concerns `namespace`, its user, or one of its functions or secrets.
fn mentions(event: &Event, namespace: &str) -> bool {
    let is_part = |letter: char| letter.is_alphanumeric() || "-_./".contains(letter);
    let words = event
        .text
        .split(|letter| !is_part(letter))
        .filter(|word| !word.is_empty());
    let words = words.map(|word| word.trim_end_matches('.'));
    let is_mention = |(before, word): (&str, &str)| {
        let is_function = |part: &str| part.split_once('.').is_some_and(|(_, owner)| owner == namespace);
        let is_secret = word.split_once('/').is_some_and(|(owner, _)| owner == namespace);
        let is_named = word == namespace
            && BEFORE_NAME
                .iter()
                .any(|prefix| prefix.eq_ignore_ascii_case(before));
        is_named || is_secret || word.split('/').any(is_function)
    };
    event
        .function
        .as_ref()
        .is_some_and(|name| name.namespace() == namespace)
        || matches!(&event.actor, Actor::User(user) if user == namespace)
        || [""].into_iter().chain(words.clone()).zip(words).any(is_mention)
}

impl Change<'_> {
    pub(crate) fn delete_class(&mut self, code: &str) -> Result<(), Refusal> {
        let class = self.state.lessons.get(code).ok_or(Refusal::NoSuchLesson)?;
        let title = class.title.clone();
        let pupils: Vec<_> = self.state.pupils(code).map(|(name, _)| name.to_owned()).collect();
        for namespace in pupils {
            self.erase(&namespace);
        }
        self.state.lessons.remove(code);
        let text = message!(
            "lessons.deleted",
            "{title} was deleted, with its pupils' names and work.",
            title
        );
        self.record(None, None, text);
        Ok(())
    }

    pub(crate) fn remove_pupil(&mut self, code: &str, namespace: &str) -> Result<(), Refusal> {
        let title = self.state.check_pupil(code, namespace)?;
        self.erase(namespace);
        let text = message!(
            "lessons.pupil-removed",
            "A pupil was removed from {title}, with their work.",
            title
        );
        self.record(None, None, text);
        Ok(())
    }

    /// Removes a pupil's namespace, its contents, and everything that mentions it. The pupil's user account remains
    /// only if it has a password and an admin has given it rights elsewhere.
    pub(crate) fn erase(&mut self, namespace: &str) {
        let in_namespace = |function: &FunctionName| function.namespace() == namespace;
        self.remove_join_events(namespace);
        // Delete the replicas at once, because draining replicas would keep the pupil's name in the state. Nodes stop
        // any replica that is missing from the leader's orders.
        let replicas = self
            .state
            .replicas
            .iter()
            .filter(|(_, replica)| in_namespace(&replica.function));
        for id in replicas.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.forget_replica(id);
        }
        let calls = self
            .state
            .queue
            .calls()
            .filter(|(_, call, _)| in_namespace(&call.function));
        let calls: BTreeSet<u64> = calls.map(|(number, ..)| number).collect();
        self.settle_calls(&calls, BTreeMap::new());
        self.delete_namespace(namespace);
        let user = self
            .state
            .users
            .get(namespace)
            .filter(|user| user.role == Role::Deployer);
        if user.is_some_and(|user| user.namespaces.as_ref().is_some_and(BTreeSet::is_empty)) {
            self.delete_user(namespace);
        }
        self.release_packages(namespace);
        if let Some(record) = &mut self.state.mqtt {
            Arc::make_mut(record).forget_namespace(namespace);
        }
        self.exempt_from_pause(self.state.exempt_from_pause.clone());
        self.erase_pending_events(namespace);
        self.state.activity.retain(|event| !mentions(event, namespace));
    }

    /// Removes the join events of the pupil in `namespace`, but not those of a pupil with the same name in another
    /// class.
    pub(crate) fn remove_join_events(&mut self, namespace: &str) {
        let Some(stored) = self.state.namespaces.get(namespace).map(Arc::clone) else {
            return;
        };
        let name = stored.pupil.as_ref().map(|pupil| pupil.name.as_str());
        let title = self
            .state
            .lesson_of(namespace)
            .map(|class| format!("{}.", class.title));
        self.state.activity.retain(|event| {
            let Some((pupil_name, class)) = event.text.split_once(JOINED) else {
                return true;
            };
            // The time identifies the first join event, even if the class has been renamed.
            let is_first = event.time == stored.created && name.is_none_or(|name| name == pupil_name);
            !is_first && (name, title.as_deref()) != (Some(pupil_name), Some(class))
        });
    }
}
