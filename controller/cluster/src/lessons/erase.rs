//! Deletes classes and pupils, and leaves no mention of their names in the state.
//!
//! See [`super::LessonAction::erases`] for how names are removed from the log.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::{FunctionName, message};

use crate::{
    roles::Role,
    state::{
        activity::{About, Kind},
        apply::Change,
        outcome::Refusal,
    },
};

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
        self.record(Kind::ClassRemoved, About::bramble(), text);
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
        self.record(Kind::Class, About::bramble(), text);
        Ok(())
    }

    /// Removes a pupil's namespace, its contents, and everything that mentions it. The pupil's user account remains
    /// only if it has a password and an admin has given it rights elsewhere.
    pub(crate) fn erase(&mut self, namespace: &str) {
        let in_namespace = |function: &FunctionName| function.namespace() == namespace;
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
        self.state.activity.retain(|event| !event.concerns(namespace));
    }

    /// Removes the events that hold the name under which the pupil in `namespace` joined.
    pub(crate) fn remove_join_events(&mut self, namespace: &str) {
        let activity = &mut self.state.activity;
        activity.retain(|event| event.kind != Kind::ClassJoined || !event.names.contains(namespace));
    }
}

#[cfg(test)]
mod tests;
