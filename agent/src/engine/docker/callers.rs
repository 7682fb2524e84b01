//! Identifies containers by the source address of their requests.
//!
//! Docker reuses the address of a stopped container, and briefly lists both containers with it. A container's control
//! group disappears before its address is released, so an address is valid only while the control group exists.

use std::{
    collections::{BTreeMap, HashMap},
    net::IpAddr,
    time::Instant,
};

use api::{FunctionName, ReplicaId};
use parking_lot::Mutex;

use super::{cgroups::Cgroups, usage};
use crate::engine::{ObservedReplica, State};

/// Maps IP addresses to containers, based on Docker's latest container list.
#[derive(Debug)]
pub(super) struct Callers {
    cgroups: Cgroups,
    table: Mutex<CallerTable>,
}

#[derive(Debug, Default)]
struct CallerTable {
    /// The function and the id of each container.
    containers: HashMap<IpAddr, (FunctionName, String)>,
    /// The recycled sandboxes. These entries take precedence, because Docker's container list may still show the
    /// function that used a sandbox before.
    recycled: HashMap<IpAddr, Recycled>,
    /// Whether any control groups were found. A node in a container may not see them.
    found_cgroups: bool,
}

#[derive(Debug)]
struct Recycled {
    container: String,
    occupant: Option<FunctionName>,
    since: Instant,
}

impl Callers {
    /// Creates an empty table.
    pub(super) fn new(cgroups: Cgroups) -> Self {
        Self {
            cgroups,
            table: Mutex::default(),
        }
    }

    /// Rebuilds the table from a new list of containers.
    pub(super) fn update(&self, list: &BTreeMap<ReplicaId, ObservedReplica>) {
        let containers = list.values().filter_map(|seen| match &seen.state {
            State::Running { address } | State::Frozen { address } => {
                Some((address.ip(), (seen.function.clone(), seen.run.clone())))
            }
            _ => None,
        });
        let containers: HashMap<_, _> = containers.collect();
        let has_group = |(_, id): &(_, String)| usage::has_group(&self.cgroups, id);
        let mut table = self.table.lock();
        table.found_cgroups |= containers.values().any(has_group);
        table.recycled.retain(|address, recycled| {
            containers.contains_key(address) || usage::has_group(&self.cgroups, &recycled.container)
        });
        // Keep running containers that are not in `list`, because a sandbox may have been assigned to a replica after
        // the list was requested.
        let assigned = table
            .containers
            .drain()
            .filter(|(address, container)| !containers.contains_key(address) && has_group(container));
        let assigned: Vec<_> = assigned.collect();
        table.containers = containers.into_iter().chain(assigned).collect();
    }

    /// Adds a container that has not appeared in Docker's container list yet.
    pub(super) fn add(&self, address: IpAddr, function: FunctionName, id: String) {
        let mut table = self.table.lock();
        table.containers.insert(address, (function, id));
    }

    /// Records which function runs in a recycled sandbox. `None` means that the sandbox is vacant.
    pub(super) fn set_occupant(&self, address: IpAddr, occupant: Option<FunctionName>, container: String) {
        let mut table = self.table.lock();
        let since = Instant::now();
        table.recycled.insert(
            address,
            Recycled {
                container,
                occupant,
                since,
            },
        );
    }

    /// Returns when the recycled sandbox at this address was last assigned or vacated.
    pub(super) fn reused_at(&self, address: IpAddr) -> Option<Instant> {
        let table = self.table.lock();
        Some(table.recycled.get(&address)?.since)
    }

    /// Returns the function whose container has this address.
    pub(super) fn function_at(&self, address: IpAddr) -> Option<FunctionName> {
        let table = self.table.lock();
        if let Some(recycled) = table.recycled.get(&address)
            && usage::has_group(&self.cgroups, &recycled.container)
        {
            return recycled.occupant.clone();
        }
        let (function, id) = table.containers.get(&address)?;
        let exists = !table.found_cgroups || usage::has_group(&self.cgroups, id);
        exists.then(|| function.clone())
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, time::Duration};

    use api::{Generation, access::namespaces::Egress};

    use super::*;

    const ADDRESS: [u8; 4] = [172, 20, 0, 2];

    fn running(replica: u64, function: &str) -> (ReplicaId, ObservedReplica) {
        let seen = ObservedReplica {
            function: function.parse().unwrap(),
            version: 1,
            generation: Generation::default(),
            grace: Duration::ZERO,
            implied_limit: None,
            memory: api::Memory::ZERO,
            egress: Egress::ALL,
            run: format!("id-{replica}"),
            state: State::Running {
                address: (ADDRESS, 8080).into(),
            },
        };
        (ReplicaId(replica), seen)
    }

    #[test]
    fn address_identifies_only_a_running_container() {
        let cgroups = tempfile::tempdir().unwrap();
        let group = cgroups.path().join("system.slice/docker-id-1.scope");
        fs::create_dir_all(&group).unwrap();
        let callers = Callers::new(Cgroups::new(cgroups.path()));
        callers.update(&[running(1, "a")].into());
        assert_eq!(callers.function_at(ADDRESS.into()), "a".parse().ok());
        assert_eq!(callers.function_at([172, 20, 0, 3].into()), None);
        fs::remove_dir(&group).unwrap();
        assert_eq!(
            callers.function_at(ADDRESS.into()),
            None,
            "the address may already have been reused"
        );
        callers.update(&[running(1, "a")].into());
        assert_eq!(
            callers.function_at(ADDRESS.into()),
            None,
            "Docker still lists the container briefly"
        );
    }

    #[test]
    fn stale_container_list_does_not_override_a_recycled_sandbox() {
        let cgroups = tempfile::tempdir().unwrap();
        fs::create_dir_all(cgroups.path().join("docker/id-1")).unwrap();
        let callers = Callers::new(Cgroups::new(cgroups.path()));
        for occupant in [None, "b".parse().ok()] {
            callers.set_occupant(ADDRESS.into(), occupant.clone(), "id-1".into());
            callers.update(&[running(1, "a")].into());
            assert_eq!(callers.function_at(ADDRESS.into()), occupant);
        }
    }

    #[test]
    fn container_list_is_trusted_if_no_control_groups_are_found() {
        let cgroups = tempfile::tempdir().unwrap();
        let callers = Callers::new(Cgroups::new(cgroups.path()));
        callers.update(&[running(1, "a")].into());
        assert_eq!(callers.function_at(ADDRESS.into()), "a".parse().ok());
    }
}
