//! Tests that need network namespaces. Each host runs the real binary, and finds the others by multicast on a network
//! that can lose packets, split and change addresses.

mod closed_networks;
pub(crate) mod docker;
mod environment;
mod founding;
mod long;
mod names;
mod prometheus;
mod whole_nodes;

use std::time::Duration;

use tests::hosts::{Host, Lan};

/// The `bramble.toml` settings of every host.
const CARD: &str = "engine = \"process\"\njoin_key = \"otter paper violet engine\"\n";

/// How long the hosts may take to form one bramble. Discovery takes several seconds, and test machines can be busy with
/// other work.
const FOUNDING_TIMEOUT: Duration = Duration::from_secs(180);

/// The time limit for all other waits.
const TIMEOUT: Duration = Duration::from_secs(90);

/// Starts a bramble with this many hosts. The first host founds it, and the others join.
fn start_bramble(hosts: usize) -> Option<Lan> {
    let mut lan = Lan::create()?;
    lan.add(hosts, CARD);
    lan.hosts[0].power_on_alone();
    lan.wait_for_one_bramble(FOUNDING_TIMEOUT);
    lan.hosts[1..].iter_mut().for_each(Host::power_on);
    lan.wait_for_one_bramble(FOUNDING_TIMEOUT);
    Some(lan)
}
