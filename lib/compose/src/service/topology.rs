//! Decides which networks an app needs, so that only services that share one in the file reach each other.
//!
//! Each network takes one of Docker's few subnets, so those that would make no difference are left out.

use std::collections::{BTreeMap, BTreeSet};

use api::{
    apps::{MAX_NETWORKS, Model, rights::NetworkRight},
    message,
};

use crate::{reader::Reader, yaml::Node};

/// A network in the file.
#[derive(Default)]
pub(crate) struct Network {
    pub(super) is_internal: bool,
    pub(super) services: BTreeSet<String>,
}

/// Sets the services' `networks`, unless they can all reach each other.
pub(crate) fn assign(
    reader: &mut Reader,
    at: &Node,
    networks: &BTreeMap<String, Network>,
    model: &mut Model,
) {
    let attached = model.services.iter();
    let attached =
        Vec::from_iter(attached.filter(|(_, service)| service.network_of.is_none() && !service.no_network));
    // The name, the members, and whether it may lead outside.
    let mut needed: Vec<(&String, BTreeSet<String>, bool)> = Vec::new();
    for (name, network) in networks {
        // A service on the home network stands in for the host, which reaches every network's published ports.
        let members = attached.iter().filter(|(name, service)| {
            network.services.contains(*name)
                || (service.network_right == Some(NetworkRight::HomeNetwork) && !network.is_internal)
        });
        let is_routed = members.clone().all(|(_, service)| !service.is_internal);
        let members = BTreeSet::from_iter(members.map(|(name, _)| (*name).clone()));
        let is_covered = needed.iter().any(|(_, others, is_other_routed)| {
            members.is_subset(others) && (*is_other_routed || !is_routed)
        });
        if !is_covered && !members.is_empty() {
            needed.retain(|(_, others, is_other_routed)| {
                !others.is_subset(&members) || (*is_other_routed && !is_routed)
            });
            needed.push((name, members, is_routed));
        }
    }
    let are_connected = |one: &String, other: &String| {
        one == other
            || needed
                .iter()
                .any(|(_, members, _)| members.contains(one) && members.contains(other))
    };
    let names = || attached.iter().map(|(name, _)| *name);
    if names().all(|one| names().all(|other| are_connected(one, other))) {
        return;
    }
    if needed.len() > MAX_NETWORKS {
        reader.refuse(at, message!(
            "compose.too-many-networks",
            "an app can use at most {limit} separate networks; let more services share one, or split the app",
            limit = MAX_NETWORKS
        ));
    }
    for (network, members, _) in needed {
        for name in members {
            model
                .services
                .entry(name)
                .and_modify(|service| _ = service.networks.insert(network.clone()));
        }
    }
}
