//! A scenario in which new hosts start while their switch blocks all traffic. Both the short test and the full-length
//! test use it.

use std::{
    collections::BTreeSet,
    thread::sleep,
    time::{Duration, Instant},
};

use serde_json::json;

use super::{Host, Lan};

const CARD: &str = "engine = \"process\"\njoin_key = \"otter paper violet engine\"\n";

/// The time limit for each step, allowing for a busy machine. If a host does not learn that its bramble has been
/// dissolved, it waits three minutes.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Hosts that are switched on together while the switch blocks all their ports.
#[derive(Clone, Copy, Debug)]
pub struct BlockedStart {
    /// The number of hosts.
    pub hosts: usize,
    /// The minimum time for which the ports are blocked. They always stay blocked until every host has founded its own
    /// bramble.
    pub block: Duration,
    /// Whether the first host's port is unblocked early, so that a user stores a secret on that host before the other
    /// hosts are reachable.
    pub early_user: bool,
    /// Whether the hosts have only link-local addresses until their brambles have merged, as with a slow DHCP server.
    pub late_leases: bool,
    /// Whether all hosts lose power as soon as the first bramble has dissolved.
    pub power_cut: bool,
}

impl BlockedStart {
    /// Checks that the hosts end up in one bramble with one name, and that the user's change survives.
    pub fn check(self) {
        let Some(mut lan) = Lan::create() else { return };
        lan.add(self.hosts, CARD);
        for (number, host) in lan.hosts.iter().enumerate() {
            lan.block_port(number, true);
            if self.late_leases && !(self.early_user && number == 0) {
                host.run("ip -4 addr flush dev eth0");
            }
        }
        let started = Instant::now();
        lan.power_on();
        let founded = lan.wait("every host to found a bramble", TIMEOUT, authorities);
        assert_eq!(founded.len(), self.hosts, "the switch keeps the hosts apart");
        sleep(self.block.saturating_sub(started.elapsed()));

        let first = lan.hosts[0].authority();
        if self.early_user {
            lan.block_port(0, false);
            let secret = json!({"name": "early", "value": "x"}).to_string();
            lan.wait("the first host to store a secret", TIMEOUT, |lan| {
                let response = lan.hosts[0]
                    .client()
                    .try_send("POST", "/system/secrets", secret.clone())?;
                // Accept 409, because an earlier attempt that timed out may have succeeded.
                matches!(response.status.as_u16(), 200..=202 | 409).then_some(())
            });
        }
        (0..self.hosts).for_each(|host| lan.block_port(host, false));
        if self.power_cut {
            lan.wait("a bramble to dissolve", TIMEOUT, |lan| {
                let dissolved = |host: &Host| host.log().contains("the bramble was dissolved");
                lan.hosts.iter().any(dissolved).then_some(())
            });
            lan.hosts.iter_mut().for_each(Host::unplug);
            lan.power_on();
        }
        lan.wait("the brambles to merge", TIMEOUT, |lan| {
            authorities(lan).filter(|authorities| authorities.len() == 1)
        });
        if self.late_leases {
            for host in &mut lan.hosts[usize::from(self.early_user)..] {
                host.set_address(host.address());
            }
        }

        lan.wait("only the leader to publish the name", TIMEOUT, |lan| {
            let leader = lan.leader_among(&lan.wait_for_one_bramble(TIMEOUT))?;
            let records = lan.resolve("bramble.local");
            let addresses: BTreeSet<_> = records.iter().map(|record| record.address).collect();
            (addresses == BTreeSet::from([lan.hosts[leader].address()])).then_some(())
        });
        if self.early_user {
            assert_eq!(lan.hosts[0].authority(), first, "the bramble in use stays");
            lan.wait("the last host to list the secret", TIMEOUT, |lan| {
                let response = lan
                    .hosts
                    .last()?
                    .client()
                    .try_send("GET", "/system/secrets", "")?;
                response.text().contains("\"early\"").then_some(())
            });
        }
    }
}

/// Returns the distinct certificate authorities, if every host belongs to a bramble.
fn authorities(lan: &Lan) -> Option<BTreeSet<Vec<u8>>> {
    lan.hosts.iter().map(Host::authority).collect()
}
