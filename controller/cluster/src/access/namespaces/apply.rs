//! State transitions for namespaces.

use std::{collections::BTreeMap, sync::Arc};

use api::{
    Egress, FunctionName, FunctionSpec, Message, NodeId, Quota, ReplicaId, ids::DEFAULT_NAMESPACE, message,
};

use crate::{
    access::{
        namespaces::{MAX_NAMESPACES, Namespace},
        users::User,
    },
    lessons::Pupil,
    state::{
        activity::{About, Kind},
        apply::Change,
        command::{Actor, Expect},
        limit::{self, too_many},
        outcome::Refusal,
    },
};

/// The node and the egress of each replica. `None` means unrestricted.
type ReplicaEgress = BTreeMap<ReplicaId, (NodeId, Option<Egress>)>;

impl Change<'_> {
    pub(crate) fn check_namespace(&self, name: &str) -> Result<(), Refusal> {
        let exists = name == DEFAULT_NAMESPACE || self.state.namespaces.contains_key(name);
        exists
            .then_some(())
            .ok_or_else(|| Refusal::NoSuchNamespace(name.to_owned()))
    }

    /// Refuses a function that requests more egress than its namespace allows, or whose namespace does not exist.
    pub(crate) fn check_egress(&self, spec: &FunctionSpec) -> Result<(), Refusal> {
        let name = spec.name.namespace();
        self.check_namespace(name)?;
        let max_egress = self.state.namespaces.get(name).map(|found| found.max_egress());
        match spec.egress().zip(max_egress) {
            Some((asked, allowed)) if !allowed.allows(&asked) => Err(Refusal::Egress { asked, allowed }),
            _ => Ok(()),
        }
    }

    /// Creates or changes a namespace. Replicas whose egress changes restart immediately, because their nodes get new
    /// orders from the leader.
    pub(crate) fn put_namespace(
        &mut self,
        name: String,
        namespace: Namespace,
        expect: Expect,
    ) -> Result<(), Refusal> {
        for (_, (node, _)) in self.save_namespace(name, namespace, expect)? {
            self.desired_changed(node);
        }
        Ok(())
    }

    /// Changes a namespace. Each function whose egress changes gets a new version, while its running replicas keep the
    /// previous egress. The planner then replaces those replicas one at a time.
    pub(crate) fn change_namespace(&mut self, name: String, namespace: Namespace) -> Result<(), Refusal> {
        for (replica, (_, old_egress)) in self.save_namespace(name, namespace, Expect::Present)? {
            let Some(replica) = self.state.replica(replica) else {
                continue;
            };
            let (name, version) = (replica.function.clone(), replica.version);
            self.watch_latest_route(&name);
            let Some(function) = self.state.function(&name) else {
                continue;
            };
            let mut function = if function.version == version {
                self.renewed(function)
            } else {
                function.clone()
            };
            let old_egress = old_egress.unwrap_or(Egress::ALL);
            function.older_egress.insert(version, old_egress);
            self.state.functions.insert(name, Arc::new(function));
        }
        Ok(())
    }

    /// Stores a namespace. Returns the replicas whose egress has changed, each with its previous egress.
    fn save_namespace(
        &mut self,
        name: String,
        namespace: Namespace,
        expect: Expect,
    ) -> Result<ReplicaEgress, Refusal> {
        let before = self.state.namespace(&name);
        let text = match (&before, expect) {
            (Some(_), Expect::Absent) => return Err(Refusal::NamespaceExists(name)),
            (None, Expect::Present) => return Err(Refusal::NoSuchNamespace(name)),
            (Some(_), _) if *self.actor == Actor::Bramble && !self.state.namespaces.contains_key(&name) => {
                message!(
                    "namespaces.egress-enforced",
                    "Functions in namespace {name} now get the network access that they request.",
                    name
                )
            }
            (Some(_), _) => message!("namespaces.changed", "Namespace {name} was changed.", name),
            (None, _) => message!("namespaces.created", "Namespace {name} was created.", name),
        };
        let kind = if before.is_some() {
            Kind::Namespace
        } else {
            Kind::NamespaceCreated
        };
        let grant = grant_event(&name, before.as_deref(), &namespace);
        let (created, pupil) = match before {
            Some(before) => (before.created, before.pupil.clone()),
            None => (self.at, None),
        };
        let namespace = Namespace {
            created,
            pupil,
            ..namespace
        };
        let before = self.replica_egress(&name);
        self.store_namespace(name.clone(), namespace)?;
        let after = self.replica_egress(&name);
        self.record(kind, About::name(&name), text);
        if let Some(grant) = grant {
            self.record(Kind::Namespace, About::name(&name), grant);
        }
        let changed = before.into_iter().filter(|(id, old)| after.get(id) != Some(old));
        Ok(changed.collect())
    }

    pub(crate) fn create_pupil_namespace(
        &mut self,
        name: String,
        quota: Quota,
        pupil: Pupil,
    ) -> Result<(), Refusal> {
        let namespace = Namespace {
            created: self.at,
            quota,
            pupil: Some(pupil),
            ..Namespace::default()
        };
        self.store_namespace(name, namespace)
    }

    pub(crate) fn store_namespace(&mut self, name: String, namespace: Namespace) -> Result<(), Refusal> {
        let required_auth = self.state.requires_auth(&name);
        let namespaces = &mut self.state.namespaces;
        if !namespaces.contains_key(&name) && namespaces.len() >= MAX_NAMESPACES {
            return Err(too_many(limit::NAMESPACES, MAX_NAMESPACES));
        }
        namespaces.insert(name.clone(), Arc::new(namespace));
        self.announce_auth(&name, required_auth);
        Ok(())
    }

    /// Returns the egress of a namespace's replicas. Until the namespace is stored, the replicas of unprotected
    /// functions count as unrestricted. Replaying stored log entries relies on that.
    fn replica_egress(&self, namespace: &str) -> ReplicaEgress {
        let is_stored = self.state.namespaces.contains_key(namespace);
        let replicas = self.state.replicas.iter();
        let active = replicas.filter(|(_, r)| r.function.namespace() == namespace && !r.is_draining());
        let reached = active.filter_map(|(id, replica)| {
            let function = self.state.function(&replica.function)?;
            let egress = self.state.egress_of(function, replica.version);
            Some((
                *id,
                (
                    replica.node,
                    egress.filter(|_| is_stored || function.spec.is_protected()),
                ),
            ))
        });
        reached.collect()
    }

    pub(crate) fn remove_namespace(&mut self, name: &str) -> Result<(), Refusal> {
        if name == DEFAULT_NAMESPACE {
            return Err(Refusal::DefaultNamespace);
        }
        self.check_namespace(name)?;
        self.delete_namespace(name);
        let text = message!(
            "namespaces.removed",
            "Namespace {name} was removed, including its functions and secrets.",
            name
        );
        self.record(Kind::NamespaceRemoved, About::name(name), text);
        Ok(())
    }

    /// Removes a namespace and its contents. Also revokes users' rights to the namespace, so that those rights do not
    /// carry over to a new namespace with the same name.
    pub(crate) fn delete_namespace(&mut self, name: &str) {
        let functions = self.state.functions.keys();
        let names: Vec<FunctionName> = functions
            .filter(|function| function.namespace() == name)
            .cloned()
            .collect();
        for function in &names {
            self.delete_function(function);
        }
        self.state.secrets.retain(|secret, _| secret.namespace() != name);
        self.delete_pupil(name);
        self.revoke_app_access(name);
        self.state.retained.forget_namespace(name);
        for user in self.state.users.values_mut() {
            if let Some(namespaces) = &mut user.namespaces {
                namespaces.remove(name);
            }
        }
        self.state.namespaces.remove(name);
    }

    /// Removes the pupil who owns a namespace, unless an admin has given them a password.
    pub(crate) fn delete_pupil(&mut self, namespace: &str) {
        if self.state.users.get(namespace).is_some_and(User::is_pupil) {
            self.delete_user(namespace);
        }
    }
}

/// Returns the text of an activity event if the namespace's permitted MQTT topics have changed.
fn grant_event(name: &str, before: Option<&Namespace>, after: &Namespace) -> Option<Message> {
    let before = before.into_iter().flat_map(|before| &before.publish_prefixes);
    if before.eq(&after.publish_prefixes) {
        return None;
    }
    let prefixes: Vec<_> = after.publish_prefixes.iter().map(String::as_str).collect();
    Some(if prefixes.is_empty() {
        message!(
            "namespaces.publish-revoked",
            "Namespace {name} can no longer publish MQTT messages.",
            name
        )
    } else {
        message!(
            "namespaces.publish-granted",
            "Namespace {name} can now publish MQTT messages under {prefixes}.",
            name,
            prefixes = prefixes.join(", ")
        )
    })
}
