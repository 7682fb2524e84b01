//! Sends changed access rules to the nodes at once, without waiting for new replicas to start.

use std::{collections::BTreeSet, sync::Arc};

use api::{
    FunctionName, FunctionSpec, Message, message,
    protection::{ALLOW, ALLOW_FROM, AUTH, EGRESS, Policy},
};

use crate::state::{
    activity::{About, Kind},
    apply::Change,
};

/// The length at which a notice cuts a list of addresses short.
const MAX_QUOTED_BYTES: usize = 100;

impl Change<'_> {
    /// Records an event and notifies the nodes if the access rules of the function `name` differ from `before`.
    pub(crate) fn announce_policy(&mut self, name: &FunctionName, before: Option<Policy>) {
        let after = self.state.policy(name);
        let text = match (&before, &after) {
            _ if before == after => return,
            (None, _) => message!("functions.protected", "{name} is now protected.", name),
            (_, None) => opened(name),
            _ => message!(
                "functions.access-changed",
                "The rules for calling {name} were changed.",
                name
            ),
        };
        self.record(Kind::Function, About::function(name.clone()), text);
        self.resend(|function| function == name);
    }

    /// Records that a deployment of `name` left out the rules in `kept`.
    pub(super) fn note_kept_rules(&mut self, name: &FunctionName, kept: &BTreeSet<String>) {
        let function = self.state.function(name);
        let notes = function.map_or_default(|function| kept_notes(&function.spec, kept));
        for note in notes {
            self.record(Kind::Function, About::function(name.clone()), note);
        }
    }

    /// Announces the rules of a function that did not exist. `last` holds the rules of its removed predecessor.
    pub(crate) fn announce_first_policy(&mut self, name: &FunctionName, last: Option<Policy>) {
        self.state.retained.forget_function(name);
        // Unchanged rules are announced as new, because the nodes have dropped them.
        let is_changed = last != self.state.policy(name);
        self.announce_policy(name, last.filter(|_| is_changed));
    }

    /// Records an event and notifies the nodes if the namespace `name` has started or stopped requiring credentials.
    /// `before` is the previous setting.
    pub(crate) fn announce_auth(&mut self, name: &str, before: bool) {
        if self.state.requires_auth(name) == before {
            return;
        }
        let text = if before {
            message!(
                "namespaces.unprotected",
                "Namespace {name} no longer protects all of its functions.",
                name
            )
        } else {
            message!(
                "namespaces.protected",
                "All functions in namespace {name} are now protected.",
                name
            )
        };
        self.record(Kind::Namespace, About::name(name), text);
        self.resend(|function| function.namespace() == name);
    }

    /// Revokes the access of the callers in `before` that no longer exist, so that a new caller with the same name does
    /// not inherit it.
    pub(crate) fn revoke_removed(&mut self, before: &BTreeSet<String>) {
        let removed = before - &self.state.grantees();
        if !removed.is_empty() {
            self.revoke_grants(&removed);
        }
    }

    /// Removes the grants to the `removed` callers from all rules.
    pub(super) fn revoke_grants(&mut self, removed: &BTreeSet<String>) {
        for rules in self.state.retained.functions.values_mut() {
            let revoked = revoked_grants(&rules.spec, removed);
            if !revoked.is_empty() {
                Arc::make_mut(&mut rules.spec).revoke(&revoked);
            }
        }
        for (name, mut function) in self.state.functions.clone() {
            let revoked = revoked_grants(&function.spec, removed);
            if !revoked.is_empty() {
                let policy = self.state.policy(&name);
                Arc::make_mut(&mut Arc::make_mut(&mut function).spec).revoke(&revoked);
                self.state.functions.insert(name.clone(), function);
                self.announce_policy(&name, policy);
            }
        }
    }

    /// Resends the complete routes, because they include the tokens. Also resends the desired replicas to the affected
    /// nodes, because protection changes a replica's egress.
    fn resend(&mut self, is_affected: impl Fn(&FunctionName) -> bool) {
        let replicas = self
            .state
            .replicas()
            .values()
            .filter(|replica| is_affected(&replica.function));
        let nodes: BTreeSet<_> = replicas.map(|replica| replica.node).collect();
        for node in nodes {
            self.desired_changed(node);
        }
        self.routes_changed();
    }
}

/// Returns the notice that the function `name` has lost its protection.
pub(crate) fn opened(name: &FunctionName) -> Message {
    message!(
        "functions.unprotected",
        "{name} is no longer protected, so anyone on the network can call it.",
        name
    )
}

/// Returns a notice for each rule in `kept`, which the deployment of `spec` left out. It explains how to lift the rule.
pub(crate) fn kept_notes(spec: &FunctionSpec, kept: &BTreeSet<String>) -> Vec<Message> {
    let name = &spec.name;
    let mut notes = Vec::new();
    if kept.contains(AUTH) {
        notes.push(message!(
            "functions.kept-auth",
            "{name} stays protected, although the deployment left that out. To open it, run `bramble unprotect {name}` or deploy it with the annotation `bramble.auth: optional`.",
            name
        ));
    }
    if kept.contains(ALLOW) {
        notes.push(message!(
            "functions.kept-grants",
            "{name} keeps the grants from its settings. To withdraw them, deploy it with the annotation `bramble.allow: none`.",
            name
        ));
    }
    if kept.contains(ALLOW_FROM) {
        notes.push(message!(
            "functions.kept-networks",
            "{name} keeps its limit on callers' addresses, although the deployment left that out. To lift it, deploy it with the annotation `bramble.allow-from: any`.",
            name
        ));
    }
    if let Some(egress) = spec.egress().filter(|_| kept.contains(EGRESS)) {
        let mut egress = egress.to_string();
        if egress.len() > MAX_QUOTED_BYTES {
            egress.replace_range(MAX_QUOTED_BYTES.., "…");
        }
        notes.push(message!(
            "functions.kept-egress",
            "{name} keeps its limit on network access (`{egress}`), although the deployment left that out. To lift it, deploy it with the annotation `bramble.egress: default`.",
            name,
            egress
        ));
    }
    notes
}

/// Returns the grants that `spec` loses with the `removed` callers.
fn revoked_grants(spec: &FunctionSpec, removed: &BTreeSet<String>) -> BTreeSet<String> {
    // Keep the grants to functions in the same namespace. Only the namespace's owners can recreate such a function, and
    // `deploy --replace` does exactly that.
    let suffix = format!(".{}", spec.name.namespace());
    let is_neighbour = |caller: &str| caller.starts_with("function:") && caller.ends_with(&suffix);
    spec.grants()
        .filter(|caller| removed.contains(caller) && !is_neighbour(caller))
        .collect()
}
