//! Publishes the `.local` names of the bramble and its apps on each network where this node is the highest-ranked
//! member. Gathers the input for the `rank` and `conflicts` modules, and carries out their decisions.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use agent::{
    Members,
    discovery::{
        Interfaces, Network, Reach,
        name::{Publication, lookup},
    },
};
use api::{
    names::{CLAIM_PATH, NameClaim, NetworkClaim},
    nodes::join::{Sighting, Standing},
};
use futures_util::{StreamExt as _, future::join_all, stream::FuturesUnordered};
use http::Request;
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use tracing::{debug, info, warn};
use transport::{Body, Client, Identity, Peer, PeerStatus, read_value};

use super::{
    NameChannels, Neighbours, OwnAnnouncement,
    app_link::AppLink,
    conflicts::{Conflict, NameState, Step, Surroundings},
    rank::{self, Rank},
};

/// How often this node asks a higher-ranked member which names that member claims.
const INTERVAL: Duration = Duration::from_millis(500);

/// A higher-ranked member that does not respond within this time is considered offline. A false alarm is harmless,
/// because every member that publishes the name can serve the portal.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The time after which a request is cancelled. It exceeds the response timeout, so that a slow Pi can finish its TLS
/// handshake.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// Higher-ranked members are queried in waves that double in size. This is the delay between two waves.
const HEAD_START: Duration = Duration::from_millis(200);

/// The time that a newly discovered bramble needs before it publishes its name.
const OTHER_BRAMBLE_DELAY: Duration = Duration::from_secs(4);

const MAX_CLAIM_BYTES: usize = 64 * 1024;

pub(super) struct Publisher {
    pub(super) interfaces: Interfaces,
    pub(super) http_port: u16,
    pub(super) identity: Arc<Identity>,
    pub(super) announced: OwnAnnouncement,
    pub(super) members: Members,
    pub(super) channels: NameChannels,
    pub(super) neighbours: watch::Receiver<Neighbours>,
    pub(super) conflict: watch::Sender<Option<Conflict>>,
    pub(super) app_conflict: watch::Sender<Option<Conflict>>,
}

/// The publishing state of the `.local` names on one network.
struct Link {
    network: Network,
    /// Reaches members only at their addresses on this network.
    client: Client,
    state: NameState,
    publication: Option<Publication>,
    apps: AppLink,
}

impl Publisher {
    pub(super) async fn run(self) {
        let (mut name, mut networks) = (String::new(), Vec::new());
        let mut links: BTreeMap<u32, Link> = BTreeMap::new();
        let mut lookups = JoinSet::new();
        let (mut lookup_started, mut lookup_ended) = (Instant::now(), Instant::now());
        let mut rounds = tick::every(INTERVAL);
        loop {
            if *self.channels.current.borrow() != name {
                name.clone_from(&self.channels.current.borrow());
                links.clear();
                lookups = JoinSet::new();
            }
            let before = std::mem::replace(&mut networks, self.interfaces.networks());
            if self.connect(&mut links, &networks) {
                lookups = JoinSet::new();
            }
            let apps: BTreeSet<String> = self.channels.apps.borrow().current().cloned().collect();
            let has_announced = self.round(&name, &apps, &mut links, before != networks).await;

            let settled = self
                .neighbours
                .borrow()
                .other_bramble_seen
                .map(|seen| seen + OTHER_BRAMBLE_DELAY);
            let has_new_bramble =
                settled.is_some_and(|settled| (lookup_started..Instant::now()).contains(&settled));
            let since_last = lookup_ended.elapsed();
            let is_due = has_new_bramble
                || links
                    .values()
                    .any(|link| link.state.needs_lookup(since_last) || link.apps.needs_lookup(since_last));
            if has_announced || is_due && lookups.is_empty() {
                // Replacing the `JoinSet` cancels any lookup in progress.
                lookups = JoinSet::new();
                let names = apps.into_iter().chain([name.clone()]).collect();
                lookups.spawn(lookup(names, links.keys().copied().collect()));
                lookup_started = Instant::now();
            }
            tokio::select! {
                _ = rounds.tick() => {}
                Some(Ok(Ok(results))) = lookups.join_next() => {
                    lookup_ended = Instant::now();
                    for (queried, by_network) in results {
                        for (index, responders) in by_network {
                            match links.get_mut(&index) {
                                Some(link) if queried == name => link.state.record_lookup(responders),
                                Some(link) => link.apps.record_lookup(&queried, responders),
                                None => {}
                            }
                        }
                    }
                }
            }
        }
    }

    /// Updates `links` to hold one entry per current network. Returns whether the name must be looked up again. That is
    /// needed after a new DHCP lease, because an earlier lookup may have missed a device that uses only IPv4.
    fn connect(&self, links: &mut BTreeMap<u32, Link>, networks: &[Network]) -> bool {
        let has_lease = |network: &Network| network.addresses.keys().any(|ip| Reach::of(*ip) == Reach::V4);
        let mut has_new_lease = false;
        links.retain(|index, _| networks.iter().any(|network| network.index == *index));
        for network in networks {
            let link = links.entry(network.index).or_insert_with(|| Link {
                network: network.clone(),
                client: Client::bulk(Arc::clone(&self.identity)),
                state: NameState::default(),
                publication: None,
                apps: AppLink::default(),
            });
            if has_lease(network) && !has_lease(&link.network) {
                link.state = NameState::default();
                link.apps.check_again();
                has_new_lease = true;
            }
            link.network.clone_from(network);
        }
        has_new_lease
    }

    fn standing(&self) -> Standing {
        self.announced.read().standing
    }

    /// Queries the higher-ranked members, and starts or stops publishing. Returns whether a name was announced.
    async fn round(
        &self,
        name: &str,
        apps: &BTreeSet<String>,
        links: &mut BTreeMap<u32, Link>,
        has_moved: bool,
    ) -> bool {
        let deferred = join_all(
            links
                .values()
                .map(|link| self.deferred(name, apps, &link.network, &link.client)),
        )
        .await;
        let own_addresses: Vec<IpAddr> = links
            .values()
            .flat_map(|link| link.network.addresses.keys().copied())
            .collect();
        let (routes, own) = (self.members.gateway().routes().nodes.clone(), self.standing());
        let neighbours = self.neighbours.borrow();
        let surroundings = Surroundings {
            own,
            sightings: neighbours.sightings.values().collect(),
        };
        let is_friend = |address: IpAddr| {
            own_addresses.contains(&address)
                || routes.values().any(|member| member.ip() == address)
                || surroundings.is_friend(address)
        };
        let mut claim = NameClaim {
            term: rank::term(&own),
            networks: Vec::new(),
        };
        let (mut has_announced, mut conflict, mut app_conflict) = (false, None, None);
        for (link, mut served) in links.values_mut().zip(deferred) {
            let step = link.state.decide(served.contains(name), is_friend);
            // When this node's networks change, announce the name again on every interface, because clients may have
            // cached an address that has disappeared.
            if let Some(publication) = link.publication.take_if(|_| step != Step::Publish || has_moved) {
                publication.hand_over();
            }
            if step == Step::Publish && link.publication.is_none() {
                link.publication = self.publish(name, &link.network);
                has_announced |= link.publication.is_some();
            }
            let wanted = link.apps.decide(apps, &served, is_friend);
            has_announced |= link
                .apps
                .publish(wanted, &link.network, self.http_port, has_moved);
            served.extend(link.apps.published().iter().cloned());
            served.extend(link.publication.is_some().then(|| name.to_owned()));
            claim.networks.push(NetworkClaim {
                addresses: link.network.addresses.keys().copied().collect(),
                names: served,
            });
            conflict = conflict.or_else(|| link.state.conflict(name, |rival| surroundings.is_junior(rival)));
            app_conflict = app_conflict.or_else(|| link.apps.conflict());
        }
        self.app_conflict.send_replace(app_conflict);
        self.channels.claim.send_replace(claim);
        if let (None, Some(conflict)) = (self.conflict.send_replace(conflict.clone()), conflict) {
            warn!(name = %format!("{name}.local"), by = %conflict.rival, "the bramble's name is in use");
        }
        has_announced
    }

    fn publish(&self, name: &str, network: &Network) -> Option<Publication> {
        Publication::start([name], network, self.http_port)
            .inspect(|_| info!(name = %format!("{name}.local"), interface = network.interface, "publishing the bramble's name"))
            .inspect_err(|error| debug!(%error, "failed to publish the bramble's name"))
            .ok()
    }

    /// Returns the names, out of `name` and `apps`, that a higher-ranked member claims on this network.
    async fn deferred(
        &self,
        name: &str,
        apps: &BTreeSet<String>,
        network: &Network,
        client: &Client,
    ) -> BTreeSet<String> {
        let standing = self.standing();
        let own = Rank::new(
            self.identity.id(),
            rank::term(&standing),
            network.addresses.keys().copied(),
        );
        let is_member = |sighting: &&Sighting| match (sighting.announcement.standing, standing) {
            (Standing::Member { bramble, .. }, Standing::Member { bramble: ours, .. }) => {
                bramble == ours
                    && matches!(
                        self.members.status(sighting.announcement.node),
                        PeerStatus::Member
                    )
            }
            _ => false,
        };
        let superiors = rank::superiors(
            own,
            network,
            self.neighbours.borrow().sightings.values().filter(is_member),
        );
        let mut verdicts = FuturesUnordered::new();
        for (position, superior) in (1_u32..).zip(superiors) {
            verdicts.push(async move {
                sleep(HEAD_START * position.ilog2()).await;
                let request = tokio::spawn(timeout(REQUEST_TIMEOUT, fetch_claim(client.clone(), superior)));
                let Ok(Ok(Ok(Some(claim)))) = timeout(RESPONSE_TIMEOUT, request).await else {
                    return Vec::new();
                };
                let claimed = apps
                    .iter()
                    .filter(|app| rank::defers(own, network, app, superior, &claim));
                let mut claimed: Vec<String> = claimed.cloned().collect();
                if rank::defers(own, network, name, superior, &claim) {
                    claimed.push(name.to_owned());
                }
                claimed
            });
        }
        let mut deferred = BTreeSet::new();
        while let Some(claimed) = verdicts.next().await {
            deferred.extend(claimed);
            if deferred.contains(name) && apps.is_subset(&deferred) {
                break;
            }
        }
        deferred
    }
}

/// Asks another member which names it claims.
async fn fetch_claim(client: Client, peer: Peer) -> Option<NameClaim> {
    let request = Request::get(CLAIM_PATH).body(Body::empty()).ok()?;
    let response = client.request(peer, request).await.ok()?;
    read_value(response.into_body(), MAX_CLAIM_BYTES).await
}
