//! State transitions for secrets. This crate never sees their plain values.

use std::sync::Arc;

use api::{NodeId, message};

use crate::{
    functions::secrets::{Keyring, Secret, SecretName},
    sealed::Sealed,
    state::{
        activity::{About, Kind},
        apply::Change,
        command::Expect,
        outcome::Refusal,
    },
};

impl Change<'_> {
    pub(crate) fn put_secret(
        &mut self,
        name: SecretName,
        value: Sealed,
        expect: Expect,
    ) -> Result<(), Refusal> {
        self.check_namespace(name.namespace())?;
        let exists = self.state.secrets.contains_key(&name);
        match (exists, expect) {
            (true, Expect::Absent) => return Err(Refusal::SecretExists(name)),
            (false, Expect::Present) => return Err(Refusal::NoSuchSecret(name)),
            _ => {}
        }
        let secret = Secret {
            version: self.revision,
            value,
        };
        self.state.secrets.insert(name.clone(), Arc::new(secret));
        self.secret_changed(&name);
        let text = if exists {
            message!("secrets.changed", "Secret {name} was changed.", name)
        } else {
            message!("secrets.created", "Secret {name} was created.", name)
        };
        self.record(Kind::Secret, About::name(name.namespace()), text);
        Ok(())
    }

    /// Removes a secret even if functions use it. Running replicas keep the value that they were given.
    pub(crate) fn remove_secret(&mut self, name: &SecretName) -> Result<(), Refusal> {
        if self.state.secrets.remove(name).is_none() {
            return Err(Refusal::NoSuchSecret(name.clone()));
        }
        let text = message!("secrets.removed", "Secret {name} was removed.", name);
        self.record(Kind::SecretRemoved, About::name(name.namespace()), text);
        Ok(())
    }

    /// Stores a copy of the bramble's key that only the controller `node` can decrypt. Refuses a key that differs from
    /// the one already stored, because existing secrets are encrypted with the stored key.
    pub(crate) fn put_key(&mut self, node: NodeId, id: String, key: Sealed) -> Result<(), Refusal> {
        let keyring = &mut self.state.keyring;
        if !keyring.keys.is_empty() && keyring.id != id {
            return Err(Refusal::AnotherKey);
        }
        let keys = [(node, key)].into_iter().chain(keyring.keys.clone()).collect();
        *keyring = Keyring { id, keys };
        Ok(())
    }

    /// Notifies each node that runs a function using this secret.
    pub(crate) fn secret_changed(&mut self, name: &SecretName) {
        let users = self.state.replicas.values().filter(|replica| {
            let function = self.state.function(&replica.function);
            let spec = function.and_then(|function| function.spec_of(replica.version));
            spec.is_some_and(|spec| {
                spec.name.namespace() == name.namespace() && spec.secrets.contains(name.name())
            })
        });
        let nodes: Vec<NodeId> = users.map(|replica| replica.node).collect();
        for node in nodes {
            self.desired_changed(node);
        }
    }
}
