//! Encrypted secrets, and the rules for which nodes receive them. They are encrypted with the bramble's key, which in
//! turn is encrypted for each controller.

pub(crate) mod apply;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, fmt, str::FromStr, sync::Arc};

use api::{NodeId, functions::secrets::check_name, ids::DEFAULT_NAMESPACE};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{functions::Function, sealed::Sealed, state::State};

/// The namespace and name of a secret, written as `namespace/name`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SecretName {
    namespace: String,
    name: String,
}

impl SecretName {
    /// Expects an existing namespace and a valid name (`api::functions::secrets::check_name`).
    pub fn new(namespace: &str, name: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        }
    }

    /// The namespace.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// The name.
    pub fn name(&self) -> &str {
        &self.name
    }
}

/// The name of the secret that is used to sign build requests.
pub const PAYLOAD: &str = "payload-secret";

/// The name of the secret that holds the MQTT broker's address.
pub const BROKER: &str = "mqtt-broker";

/// The name of the secret that holds the certificate of the MQTT broker or its certificate authority.
pub const CERTIFICATE: &str = "mqtt-broker-ca";

/// Whether a secret applies to the whole bramble. Reading or changing such a secret affects every namespace.
pub(crate) fn is_global(namespace: &str, name: &str) -> bool {
    namespace == DEFAULT_NAMESPACE && [PAYLOAD, BROKER, CERTIFICATE].contains(&name)
}

impl fmt::Display for SecretName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

impl FromStr for SecretName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (namespace, name) = text.split_once('/').ok_or("the secret name has no namespace")?;
        check_name(name).map_err(|error| error.to_string())?;
        Ok(Self::new(namespace, name))
    }
}

impl Serialize for SecretName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for SecretName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?
            .parse()
            .map_err(serde::de::Error::custom)
    }
}

/// One secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secret {
    /// The revision at which the secret last changed.
    pub version: u64,
    /// The encrypted value.
    pub value: Sealed,
}

/// The bramble's key, encrypted once for each controller.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keyring {
    /// The key's id, which the controllers choose. The id reveals nothing about the key.
    pub id: String,
    /// Each controller's encrypted copy of the key.
    pub keys: BTreeMap<NodeId, Sealed>,
}

impl Keyring {
    /// Whether `node` has the encryption key, which a leader needs. Also true if no key exists yet.
    pub fn serves(&self, node: NodeId) -> bool {
        self.is_empty() || self.keys.contains_key(&node)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }
}

/// Returns the versions of the existing secrets that `function` uses, by name.
pub(crate) fn versions(state: &State, function: &Function, version: u64) -> BTreeMap<String, u64> {
    let Some(spec) = function.spec_of(version) else {
        return BTreeMap::new();
    };
    let versions = spec.secrets.iter().filter_map(|name| {
        let secret = state.secret(&SecretName::new(spec.name.namespace(), name))?;
        Some((name.clone(), secret.version))
    });
    versions.collect()
}

/// Returns the secrets that `node` may read for `function`. A node may read only the secrets of replicas that are
/// assigned to it.
pub fn granted(state: &State, node: NodeId, function: &api::FunctionName) -> Vec<SecretName> {
    let Some(found) = state.function(function) else {
        return Vec::new();
    };
    let replicas = state
        .replicas_of(function)
        .filter(|(_, replica)| replica.node == node && !replica.is_draining());
    let specs = replicas.filter_map(|(_, replica)| found.spec_of(replica.version));
    let mut names: Vec<_> = specs
        .flat_map(|spec| {
            spec.secrets
                .iter()
                .map(|name| SecretName::new(spec.name.namespace(), name))
        })
        .collect();
    names.sort();
    names.dedup();
    names
}

impl State {
    /// All secrets, in encrypted form.
    pub fn secrets(&self) -> &BTreeMap<SecretName, Arc<Secret>> {
        &self.secrets
    }

    /// Returns the encrypted secret called `name`.
    pub fn secret(&self, name: &SecretName) -> Option<&Secret> {
        self.secrets.get(name).map(Arc::as_ref)
    }

    /// The key that encrypts secrets, with one encrypted copy per controller.
    pub fn keyring(&self) -> &Keyring {
        &self.keyring
    }
}
