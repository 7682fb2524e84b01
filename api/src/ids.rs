//! Ids and names.
//!
//! A [`NodeId`] derives from the node's key, never from its address or hostname. All ids have a stable sort order and
//! text form, because they are used to choose between otherwise equal candidates.

use std::{fmt, str::FromStr, sync::Arc};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::{Message, ToMessage, message};

/// An invalid id or name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub enum IdError {
    /// Not a replica id.
    Replica(String),
    /// The text is not a valid [`Generation`].
    Generation(String),
    /// A name that OpenFaaS clients could not use.
    Name(String),
}

impl ToMessage for IdError {
    fn message(&self) -> Message {
        match self {
            Self::Replica(text) => message!(
                "ids.invalid-replica",
                "invalid replica id `{text}`: use a value such as r7",
                text
            ),
            Self::Generation(text) => message!(
                "ids.invalid-generation",
                "invalid generation `{text}`: expected EPOCH.NUMBER",
                text
            ),
            Self::Name(name) => message!(
                "ids.invalid-name",
                "`{name}` is not a valid name: use 1 to 63 lowercase letters, digits or `-`, starting and \
                 ending with a letter or digit",
                name
            ),
        }
    }
}

/// Returns the first 16 bytes of the SHA-256 of `bytes`, which is collision-resistant enough for ids.
pub(crate) fn short_digest(bytes: &[u8]) -> [u8; 16] {
    let mut id = [0; 16];
    id.copy_from_slice(&Sha256::digest(bytes)[..16]);
    id
}

/// Id of a node: the first 16 bytes of the SHA-256 of its public key (SubjectPublicKeyInfo, DER).
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId([u8; 16]);

impl NodeId {
    /// Derives the id from a public key (SubjectPublicKeyInfo, DER).
    pub fn from_public_key(spki_der: &[u8]) -> Self {
        Self(short_digest(spki_der))
    }

    /// Creates an id from `number`, for tests and simulations.
    pub const fn from_number(number: u128) -> Self {
        Self(number.to_be_bytes())
    }

    /// Returns the last four hexadecimal digits, which form the suffix of the node's name.
    pub fn tail(&self) -> String {
        format!("{:02x}{:02x}", self.0[14], self.0[15])
    }
}

written_in_hexadecimal!(NodeId, 16);

/// Id of a portal session: the first 16 bytes of the SHA-256 of the token in the browser's cookie. Knowing the id is
/// not enough to take over the session.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId([u8; 16]);

impl SessionId {
    /// Derives the id from a session token.
    pub fn from_token(token: &str) -> Self {
        Self(short_digest(token.as_bytes()))
    }
}

written_in_hexadecimal!(SessionId, 16);

/// Id of one running copy of a function; never reused in the life of a bramble.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaId(pub u64);

impl fmt::Display for ReplicaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "r{}", self.0)
    }
}

impl FromStr for ReplicaId {
    type Err = IdError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let number = text.strip_prefix('r').and_then(|digits| digits.parse().ok());
        number.map(Self).ok_or_else(|| IdError::Replica(text.to_owned()))
    }
}

travels_as_string!(ReplicaId);

/// The version of the whole replicated state. It increases with every applied command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Revision(pub u64);

/// The version of a node's desired set (the replicas that it should run). Generations are compared by epoch first. The
/// epoch increases when a bramble is recovered, so that no node mistakes the previous state for a newer one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Generation {
    /// Increases whenever the bramble is recovered, possibly by more than one.
    pub epoch: u64,
    /// Increases whenever the node's desired set changes.
    pub number: u64,
}

impl fmt::Display for Generation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.epoch, self.number)
    }
}

impl FromStr for Generation {
    type Err = IdError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = || IdError::Generation(text.to_owned());
        let (epoch, number) = text.split_once('.').ok_or_else(invalid)?;
        Ok(Self {
            epoch: epoch.parse().map_err(|_| invalid())?,
            number: number.parse().map_err(|_| invalid())?,
        })
    }
}

travels_as_string!(Generation);

/// Whether `text` is a valid function or namespace name. Like Kubernetes, OpenFaaS clients require a DNS label.
pub fn is_dns_label(text: &str) -> bool {
    let is_allowed = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
    (1..=63).contains(&text.len())
        && text.bytes().all(is_allowed)
        && !text.starts_with('-')
        && !text.ends_with('-')
}

/// A function's full name: its name within a namespace. Prints as `name.namespace`. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FunctionName(Arc<NameParts>);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct NameParts {
    /// The namespace, a space and the name. A space sorts first, so one comparison orders by namespace and then by name.
    key: Box<str>,
    namespace_length: usize,
}

/// The namespace to use if a client does not specify one. OpenFaaS has the same default.
pub const DEFAULT_NAMESPACE: &str = "openfaas-fn";

impl FunctionName {
    /// Creates a function name. An empty namespace means [`DEFAULT_NAMESPACE`].
    ///
    /// # Errors
    /// [`IdError::Name`] unless both parts consist of 1 to 63 lowercase letters, digits and inner hyphens.
    pub fn new(name: &str, namespace: &str) -> Result<Self, IdError> {
        let namespace = if namespace.is_empty() {
            DEFAULT_NAMESPACE
        } else {
            namespace
        };
        for part in [name, namespace] {
            if !is_dns_label(part) {
                return Err(IdError::Name(part.to_owned()));
            }
        }
        Ok(Self(Arc::new(NameParts {
            key: [namespace, " ", name].concat().into(),
            namespace_length: namespace.len(),
        })))
    }

    /// Returns the function's name, without its namespace.
    pub fn name(&self) -> &str {
        &self.0.key[self.0.namespace_length + 1..]
    }

    /// The namespace.
    pub fn namespace(&self) -> &str {
        &self.0.key[..self.0.namespace_length]
    }

    /// Returns the name as users type it, which omits the default namespace.
    pub fn short(&self) -> String {
        match self.namespace() {
            DEFAULT_NAMESPACE => self.name().to_owned(),
            _ => self.to_string(),
        }
    }

    /// Prepares a text about this function for a node's log, which outlives a class. Any namespace but the default one
    /// may be a pupil's name, so it is removed together with the function's name.
    pub fn for_log(&self, text: impl fmt::Display) -> String {
        let text = text.to_string();
        match self.namespace() {
            DEFAULT_NAMESPACE => text,
            namespace => text.replace(&self.to_string(), "***").replace(namespace, "***"),
        }
    }
}

impl fmt::Display for FunctionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.name(), self.namespace())
    }
}

impl FromStr for FunctionName {
    type Err = IdError;

    /// Parses `name` or `name.namespace`, split at the last dot as OpenFaaS does.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.rsplit_once('.') {
            Some((name, namespace)) if !name.is_empty() => Self::new(name, namespace),
            _ => Self::new(text, ""),
        }
    }
}

travels_as_string!(FunctionName);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_id_round_trips_through_text() {
        let id = NodeId::from_public_key(b"some key");
        assert_eq!(id.to_string().parse::<NodeId>().unwrap(), id);
        assert_eq!(id.to_string().len(), 32);
        assert!(id.to_string().ends_with(&id.tail()));
    }

    #[test]
    fn malformed_ids_are_rejected() {
        assert!("7f2a".parse::<NodeId>().is_err());
        assert!("+0000000000000000000000000000001".parse::<NodeId>().is_err());
        assert!("7".parse::<ReplicaId>().is_err());
        assert!("1".parse::<Generation>().is_err());
    }

    #[test]
    fn unqualified_function_name_gets_the_default_namespace() {
        let name: FunctionName = "env".parse().unwrap();
        assert_eq!(name.to_string(), "env.openfaas-fn");
        assert_eq!(
            "env.class-4b".parse::<FunctionName>().unwrap().namespace(),
            "class-4b"
        );
    }

    #[test]
    fn function_names_sort_by_namespace_first() {
        let names = ["b.a", "b-1.a", "z.a", "a.a-1", "a.a1", "a.b"];
        assert!(
            names
                .map(|name| name.parse::<FunctionName>().unwrap())
                .is_sorted()
        );
    }

    #[test]
    fn function_names_must_be_dns_labels() {
        for bad in ["", "-a", "a-", "A", "a_b", "a b", "ä", &"a".repeat(64)] {
            assert!(FunctionName::new(bad, "").is_err(), "{bad}");
        }
        assert!(FunctionName::new(&"a".repeat(63), "").is_ok());
    }

    #[test]
    fn generations_are_ordered_by_epoch_first() {
        let restored = Generation { epoch: 2, number: 1 };
        assert!(
            restored
                > Generation {
                    epoch: 1,
                    number: 900
                }
        );
    }

    #[test]
    fn ids_work_as_keys_of_a_json_object() {
        let map = std::collections::BTreeMap::from([(ReplicaId(7), NodeId::from_number(1))]);
        let text = serde_json::to_string(&map).unwrap();
        assert_eq!(text, r#"{"r7":"00000000000000000000000000000001"}"#);
        assert_eq!(
            serde_json::from_str::<std::collections::BTreeMap<ReplicaId, NodeId>>(&text).unwrap(),
            map
        );
    }
}
