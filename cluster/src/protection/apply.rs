//! Sends changed rules to the nodes at once, without waiting for new replicas.

use std::{collections::BTreeSet, sync::Arc};

use api::{FunctionName, message, protection::Policy};

use crate::state::apply::Change;

impl Change<'_> {
    /// Announces the rules of the function `name`, unless they are the same as `before`.
    pub(crate) fn announce_policy(&mut self, name: &FunctionName, before: Option<Policy>) {
        let after = self.state.policy(name);
        let text = match (&before, &after) {
            _ if before == after => return,
            (None, _) => message!("functions.protected", "{name} is now protected.", name),
            (_, None) => message!(
                "functions.unprotected",
                "{name} is no longer protected, so anyone on the network can call it.",
                name
            ),
            _ => message!(
                "functions.access-changed",
                "The rules for calling {name} were changed.",
                name
            ),
        };
        self.record(Some(name.clone()), None, text);
        self.resend(|function| function == name);
    }

    /// Announces whether the namespace `name` requires credentials, unless that is the same as `before`.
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
        self.record(None, None, text);
        self.resend(|function| function.namespace() == name);
    }

    /// Removes the grants of the callers in `before` that no longer exist, so that nobody inherits them with the name.
    pub(crate) fn revoke_removed(&mut self, before: &BTreeSet<String>) {
        let removed = before - &self.state.grantees();
        if removed.is_empty() {
            return;
        }
        for (name, mut function) in self.state.functions.clone() {
            // Grants to functions in the same namespace stay, because only its owners can recreate them, as `deploy
            // --replace` does.
            let suffix = format!(".{}", name.namespace());
            let is_neighbour = |caller: &str| caller.starts_with("function:") && caller.ends_with(&suffix);
            let revoked: BTreeSet<_> = function
                .spec
                .grants()
                .filter(|caller| removed.contains(caller) && !is_neighbour(caller))
                .collect();
            if !revoked.is_empty() {
                let policy = self.state.policy(&name);
                Arc::make_mut(&mut Arc::make_mut(&mut function).spec).revoke(&revoked);
                self.state.functions.insert(name.clone(), function);
                self.announce_policy(&name, policy);
            }
        }
    }

    /// Resends the complete routes, because they include the tokens, and the orders, because older nodes must stop
    /// their replicas.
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
