//! Reads and writes container labels, which the agent uses instead of storing its own records
//! (docs/internals/architecture.md#containers-and-images).

use std::{collections::HashMap, str::FromStr, time::Duration};

use api::{
    FunctionName, Generation, Memory, NodeId, ReplicaId, access::namespaces::Egress,
    functions::spec::DEFAULT_MEMORY_REQUEST, leader::sync::DesiredReplica,
};

use crate::engine::egress;

/// The node that a container belongs to. Apps' containers have a separate label.
pub const NODE: &str = "bramble.node";
/// The bramble that the node belonged to when it created the container.
pub const BRAMBLE: &str = "bramble.bramble";
/// The id of the replica that runs in the container.
pub const REPLICA: &str = "bramble.replica";
/// The function, as `name.namespace`.
pub const FUNCTION: &str = "bramble.function";
/// Version of the function.
pub const VERSION: &str = "bramble.version";
/// Replaces [`VERSION`] on a container that has secrets mounted.
const SECRETS_VERSION: &str = "bramble.secrets-version";
/// The generation of the leader's orders that created the container.
pub const GENERATION: &str = "bramble.generation";
/// The grace period for stopping, in seconds.
pub const GRACE: &str = "bramble.grace";
/// The time limit of calls in seconds, if it does not come from the deployment's `exec_timeout`.
pub const TIME_LIMIT: &str = "bramble.time-limit";
/// The replica's memory request, in bytes.
pub const MEMORY: &str = "bramble.memory";
/// The function's own memory limit, in bytes. Docker does not know it in a sandbox.
pub const MEMORY_LIMIT: &str = "bramble.memory-limit";
/// The destinations allowed besides the gateway; absent if there is no restriction. Also set on closed networks.
pub const EGRESS: &str = "bramble.egress";
/// Identifies the runtime image and the mounts of a function with source code.
pub const RUNTIME: &str = "bramble.runtime";

/// The key of a container that was started as a sandbox. The labels of the replica that runs in it are stored in a
/// folder named after this key.
pub const SANDBOX: &str = "bramble.sandbox";
/// The sandbox's kind, as JSON. A sandbox without this label is not reused.
pub const SANDBOX_KIND: &str = "bramble.kind";

/// The random prefix of a replica's log lines in a recycled sandbox.
pub const TAG: &str = "bramble.tag";
/// The CPU time that previous replicas used in the same sandbox, in microseconds.
pub const EARLIER_CPU_TIME: &str = "bramble.earlier-cpu-time";

/// The node that an app's container or network belongs to.
pub const APP_NODE: &str = "bramble.app-node";
/// The name of the app that a container or network belongs to.
pub const APP: &str = "bramble.app";
/// Identifies which copy of the app's volumes the container uses.
pub const APP_COPY: &str = "bramble.app-copy";
/// The app's service.
pub const SERVICE: &str = "bramble.service";
/// Identifies the settings of a service's container.
pub const FINGERPRINT: &str = "bramble.fingerprint";
/// The services that a service depends on, separated by commas.
pub const DEPENDS_ON: &str = "bramble.depends-on";
/// The volumes that a service can write to, separated by commas.
pub const VOLUMES: &str = "bramble.volumes";
/// The name of a container that works on an app's volumes.
pub const TOOL: &str = "bramble.tool";

/// The content of one container's labels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Labels {
    pub(super) replica: ReplicaId,
    pub(super) function: FunctionName,
    pub(super) version: u64,
    pub(super) generation: Generation,
    pub(super) grace: Duration,
    pub(super) implied_limit: Option<Duration>,
    pub(super) memory: Memory,
    pub(super) egress: Egress,
}

impl Labels {
    pub(super) fn new(replica: ReplicaId, desired: &DesiredReplica, generation: Generation) -> Self {
        Self {
            replica,
            function: desired.spec.name.clone(),
            version: desired.version,
            generation,
            grace: desired.spec.timeouts().stop_grace(),
            implied_limit: None,
            memory: desired.spec.memory_request(),
            egress: egress(desired),
        }
    }

    /// Returns the Docker labels for a container of this node.
    pub(super) fn write(&self, node: NodeId, bramble: &str) -> HashMap<String, String> {
        let texts = [
            (NODE, node.to_string()),
            (BRAMBLE, bramble.to_owned()),
            (REPLICA, self.replica.to_string()),
            (FUNCTION, self.function.to_string()),
            (VERSION, self.version.to_string()),
            (GENERATION, self.generation.to_string()),
            (GRACE, self.grace.as_secs().to_string()),
            (MEMORY, self.memory.bytes().to_string()),
        ];
        let egress = (!self.egress.is_all()).then(|| (EGRESS, self.egress.to_string()));
        texts
            .into_iter()
            .chain(egress)
            .chain(
                self.implied_limit
                    .map(|limit| (TIME_LIMIT, limit.as_secs().to_string())),
            )
            .map(|(key, text)| (key.to_owned(), text))
            .collect()
    }

    /// Parses a container's labels. Returns `None` unless the container is a replica of the given `bramble`.
    pub(super) fn read(labels: &HashMap<String, String>, bramble: &str) -> Option<Self> {
        fn get<T: FromStr>(labels: &HashMap<String, String>, key: &str) -> Option<T> {
            labels.get(key)?.parse().ok()
        }
        if labels.get(BRAMBLE)? != bramble {
            return None;
        }
        Some(Self {
            replica: get(labels, REPLICA)?,
            function: get(labels, FUNCTION)?,
            version: get(labels, VERSION).or_else(|| get(labels, SECRETS_VERSION))?,
            generation: get(labels, GENERATION)?,
            grace: Duration::from_secs(get(labels, GRACE)?),
            implied_limit: get(labels, TIME_LIMIT).map(Duration::from_secs),
            memory: get(labels, MEMORY).unwrap_or(DEFAULT_MEMORY_REQUEST),
            egress: if labels.contains_key(EGRESS) {
                get(labels, EGRESS)?
            } else {
                Egress::ALL
            },
        })
    }
}

/// Makes a container's labels unreadable for the previous release, which then replaces the container after a rollback.
/// It would never update the container's secrets, because it keeps them in another folder.
pub(super) fn mark_secrets(labels: &mut HashMap<String, String>) {
    if let Some(version) = labels.remove(VERSION) {
        labels.insert(SECRETS_VERSION.to_owned(), version);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_round_trip_only_if_the_bramble_id_matches() {
        let mut labels = Labels {
            replica: ReplicaId(7),
            function: "env.class-4b".parse().unwrap(),
            version: 3,
            generation: Generation { epoch: 1, number: 9 },
            grace: Duration::from_secs(60),
            implied_limit: Some(Duration::from_secs(300)),
            memory: Memory::from_mib(160),
            egress: Egress::ALL,
        };
        let written = labels.write(NodeId::from_number(1), "hedge");
        assert!(!written.contains_key(EGRESS));
        assert_eq!(Labels::read(&written, "hedge").as_ref(), Some(&labels));
        let mut with_secrets = written;
        mark_secrets(&mut with_secrets);
        assert!(
            !with_secrets.contains_key(VERSION),
            "the previous release needs it"
        );
        assert_eq!(Labels::read(&with_secrets, "hedge").as_ref(), Some(&labels));
        labels.egress = Egress::INTERNET;
        let written = labels.write(NodeId::from_number(1), "hedge");
        assert_eq!(Labels::read(&written, "hedge"), Some(labels));
        assert_eq!(Labels::read(&written, "thicket"), None);
        let mut partial = written.clone();
        partial.remove(MEMORY);
        assert_eq!(
            Labels::read(&partial, "hedge").unwrap().memory,
            DEFAULT_MEMORY_REQUEST
        );
        let mut damaged = written;
        damaged.insert(REPLICA.to_owned(), "seven".to_owned());
        assert_eq!(Labels::read(&damaged, "hedge"), None);
    }
}
