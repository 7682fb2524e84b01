//! Sends changed rules to the nodes at once, without waiting for new replicas.

use std::collections::BTreeSet;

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
