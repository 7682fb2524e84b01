//! Decides which member publishes a `.local` name on a network: the highest-ranked member that is running on that
//! network.
//!
//! Announcements can be stale or forged, so they only suggest which members to ask. A node leaves the name to another
//! member only if that member claims the name in a current, authenticated response. Ranks are totally ordered, so at
//! least one running node always publishes.

use std::{cmp::Reverse, net::IpAddr};

use agent::discovery::{Network, Reach};
use api::{
    NodeId,
    names::NameClaim,
    nodes::join::{Role, Sighting, Standing},
};
use transport::Peer;

/// A member's priority for publishing a name. The member with the most reachable kind of address wins. Ties go to the
/// leader, because it serves the portal without forwarding requests, and then to the lowest node id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    reach: Option<Reach>,
    term: Option<u64>,
    id: Reverse<NodeId>,
}

impl Rank {
    pub(super) fn new(id: NodeId, term: Option<u64>, addresses: impl IntoIterator<Item = IpAddr>) -> Self {
        Self {
            reach: addresses.into_iter().map(Reach::of).max(),
            term,
            id: Reverse(id),
        }
    }
}

/// Returns the Raft term in which a node claims to be the leader, or `None` if it makes no such claim.
pub(super) fn term(standing: &Standing) -> Option<u64> {
    match standing {
        Standing::Member {
            role: Role::Leader(term),
            ..
        } => Some(*term),
        _ => None,
    }
}

/// Returns the higher-ranked members to query, starting with the one ranked just above this node. That member normally
/// claims the name, so each node is usually queried by only one other node. The addresses are those on `network`.
pub(super) fn superiors<'a>(
    own: Rank,
    network: &Network,
    members: impl Iterator<Item = &'a Sighting>,
) -> Vec<Peer> {
    let ranked = members.filter_map(|sighting| {
        let (id, term) = (sighting.announcement.node, term(&sighting.announcement.standing));
        let address = *sighting
            .addresses
            .iter()
            .find(|address| network.contains(**address))?;
        let rank = Rank::new(id, term, sighting.addresses.iter().map(std::net::SocketAddr::ip));
        (rank > own).then_some((rank, Peer { id, address }))
    });
    let mut ranked: Vec<_> = ranked.collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, superior)| superior).collect()
}

/// Returns whether this node should leave `name` on `network` to a higher-ranked member, given that member's claim.
pub(super) fn defers(own: Rank, network: &Network, name: &str, superior: Peer, claim: &NameClaim) -> bool {
    let Peer { id, address } = superior;
    let mut shared = claim
        .networks
        .iter()
        .filter(|claimed| claimed.addresses.contains(&address.ip()));
    shared.any(|claimed| {
        let rank = Rank::new(id, claim.term, claimed.addresses.iter().copied());
        // Do not defer to a Pi whose fixed address is in the wrong subnet. It would take the name from a Pi that
        // clients can reach.
        let mut best = claimed
            .addresses
            .iter()
            .filter(|address| Some(Reach::of(**address)) == rank.reach);
        let is_as_reachable =
            rank.reach > own.reach || best.any(|address| network.address_in_subnet_of(*address).is_some());
        claimed.names.contains(name) && rank > own && is_as_reachable
    })
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv6Addr, SocketAddr, SocketAddrV6};

    use api::{
        Memory,
        names::NetworkClaim,
        nodes::join::{Announcement, BrambleId},
    };

    use super::*;

    /// A simulated member. All members in these tests share one network.
    #[derive(Clone, Copy, Debug)]
    struct Pi {
        number: u8,
        /// The first three octets of the IPv4 address.
        subnet: [u8; 3],
        term: Option<u64>,
        announced_term: Option<u64>,
        is_on: bool,
    }

    fn pi(number: u8) -> Pi {
        Pi {
            number,
            subnet: [192, 168, 1],
            term: None,
            announced_term: None,
            is_on: true,
        }
    }

    fn leader(number: u8) -> Pi {
        Pi {
            term: Some(3),
            announced_term: Some(3),
            ..pi(number)
        }
    }

    impl Pi {
        fn id(self) -> NodeId {
            NodeId::from_number(self.number.into())
        }

        fn addresses(self) -> [SocketAddr; 2] {
            let [a, b, c] = self.subnet;
            let link_local = Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, self.number.into());
            [
                ([a, b, c, self.number], 7443).into(),
                SocketAddrV6::new(link_local, 7443, 0, 1).into(),
            ]
        }

        fn sighting(self) -> Sighting {
            let standing = Standing::Member {
                bramble: BrambleId::from_number(1),
                key: None,
                role: self.announced_term.map_or(Role::Node, Role::Leader),
                modified_by_user: false,
                young: None,
            };
            Sighting {
                announcement: Announcement {
                    node: self.id(),
                    standing,
                    board: String::new(),
                    memory: Memory::from_mib(1),
                    version: String::new(),
                },
                addresses: self.addresses().into(),
            }
        }

        fn claim(self) -> NameClaim {
            let network = NetworkClaim {
                addresses: self.addresses().map(|address| address.ip()).into(),
                names: ["bramble".to_owned()].into(),
            };
            NameClaim {
                term: self.term,
                networks: vec![network],
            }
        }

        fn publishes(self, all: &[Self]) -> bool {
            let [v4, v6] = self.addresses().map(|address| address.ip());
            let network = Network {
                interface: "eth0".to_owned(),
                index: 1,
                addresses: [(v4, 24), (v6, 64)].into(),
            };
            let own = Rank::new(self.id(), self.term, [v4, v6]);
            let others = all.iter().filter(|other| other.number != self.number);
            let sightings: Vec<_> = others.map(|other| other.sighting()).collect();
            !superiors(own, &network, sightings.iter()).iter().any(|superior| {
                let other = all.iter().find(|other| other.id() == superior.id).unwrap();
                other.is_on && defers(own, &network, "bramble", *superior, &other.claim())
            })
        }
    }

    /// Returns the numbers of the Pis that publish the name.
    fn publishers(all: &[Pi]) -> Vec<u8> {
        let running = all.iter().filter(|pi| pi.is_on);
        running
            .filter(|pi| pi.publishes(all))
            .map(|pi| pi.number)
            .collect()
    }

    #[test]
    fn leader_publishes_the_name_unless_offline_or_less_reachable() {
        let with = |leader| publishers(&[pi(1), pi(2), leader]);
        assert_eq!(with(leader(3)), [3]);
        assert_eq!(
            with(Pi {
                is_on: false,
                ..leader(3)
            }),
            [1]
        );
        assert_eq!(
            with(Pi {
                subnet: [169, 254, 7],
                ..leader(3)
            }),
            [1]
        );
        assert_eq!(
            with(Pi {
                subnet: [10, 0, 0],
                ..leader(3)
            }),
            [1, 3]
        );
    }

    #[test]
    fn node_publishes_an_app_name_unless_a_higher_ranked_node_claims_it() {
        let [v4, v6] = pi(1).addresses().map(|address| address.ip());
        let network = Network {
            interface: "eth0".to_owned(),
            index: 1,
            addresses: [(v4, 24), (v6, 64)].into(),
        };
        let own = Rank::new(pi(1).id(), None, [v4, v6]);
        let superior = superiors(own, &network, [leader(2).sighting()].iter())[0];
        let is_deferred = |name: &str| defers(own, &network, name, superior, &leader(2).claim());
        assert!(is_deferred("bramble"));
        assert!(!is_deferred("shop-bramble"));
    }

    #[test]
    fn name_is_published_despite_stale_announcements() {
        for seed in 0..500 {
            let mut random = fastrand::Rng::with_seed(seed);
            let are_current = random.bool();
            let all: Vec<Pi> = (1..=random.u8(1..8))
                .map(|number| {
                    let [term, stale] = [(); 2].map(|()| random.bool().then(|| random.u64(1..4)));
                    Pi {
                        subnet: if random.bool() {
                            [192, 168, 1]
                        } else {
                            [169, 254, 7]
                        },
                        term,
                        announced_term: if are_current { term } else { stale },
                        is_on: number == 1 || random.bool(),
                        ..pi(number)
                    }
                })
                .collect();
            let count = publishers(&all).len();
            assert!(count == 1 || !are_current && count > 1, "seed {seed}: {all:?}");
        }
    }
}
