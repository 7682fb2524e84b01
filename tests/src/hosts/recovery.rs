//! Scenarios that combine a network layout with a fault. After each fault, a laptop must be able to reach
//! `bramble.local` again. Both the tests and the benchmark use these scenarios.

use std::{
    net::IpAddr,
    time::{Duration, Instant},
};

use serde_json::Value;
use wait::Wait;

use super::{Host, Lan, PASSWORD, Resolver, Software};

/// The mDNS resolvers to test each scenario with. They run one at a time, because otherwise they would refresh each
/// other's caches.
pub const CLIENTS: [Software; 4] = [
    Software::Avahi,
    Software::AvahiOverIpv4,
    Software::AvahiOverIpv6,
    Software::Resolved,
];

const CARD: &str = "engine = \"process\"\njoin_key = \"otter paper violet engine\"\n";
const NAME: &str = "bramble.local";
const FOUNDING: Wait = Wait::up_to(Duration::from_secs(180));

/// The time limit for recovery. It is half of the 120 seconds for which mDNS clients usually cache an address.
const RECOVERY: Wait = Wait::up_to(Duration::from_secs(60)).every(Duration::from_millis(50));

/// A network layout, and a fault to inject into it.
#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    /// The row label in the benchmark's output.
    pub title: &'static str,
    pis: usize,
    /// Changes the network before the Pis start. The first Pi founds the bramble.
    layout: fn(&mut Lan),
    /// Injects the fault, given the host and address that the laptop last visited.
    fault: fn(&mut Lan, usize, IpAddr),
}

/// Cuts the host's network before killing it, so that connections hang as they would with an unplugged Pi. Killing
/// alone would make the host refuse them.
fn unplug(lan: &mut Lan, host: usize) {
    lan.block_port(host, true);
    lan.hosts[host].run("ip link set wlan0 down 2>/dev/null || true");
    lan.hosts[host].unplug();
}

/// Three Pis share one switch, and the leader is unplugged.
pub const UNPLUGGED: Scenario = Scenario {
    title: "leader unplugged",
    pis: 3,
    layout: |_| {},
    fault: |lan, host, _| unplug(lan, host),
};

/// The leader stops gracefully.
pub const SHUT_DOWN: Scenario = Scenario {
    title: "leader shut down",
    fault: |lan, host, _| {
        lan.hosts[host].shut_down();
        lan.block_port(host, true);
    },
    ..UNPLUGGED
};

/// Two of three Pis are unplugged, so the remaining Pi has no quorum.
pub const TWO_OF_THREE: Scenario = Scenario {
    title: "two of three unplugged",
    fault: |lan, host, _| {
        [host, (host + 1) % 3]
            .into_iter()
            .for_each(|host| unplug(lan, host))
    },
    ..UNPLUGGED
};

/// In a bramble of two Pis, the leader is unplugged. It was the only Raft voter.
pub const ONE_OF_TWO: Scenario = Scenario {
    title: "leader of two unplugged",
    pis: 2,
    ..UNPLUGGED
};

/// Each Pi also has a link-local address, as it does when configured with a fixed IP address. The laptop has no route
/// to the link-local addresses.
pub const FIXED_ADDRESSES: Scenario = Scenario {
    title: "fixed and link-local addresses",
    layout: |lan| {
        lan.laptop.machine.run("ip route add unreachable 169.254.0.0/16");
        for (host, last) in lan.hosts.iter().zip(1..) {
            host.run(&format!("ip addr add 169.254.7.{last}/16 scope link dev eth0"));
        }
    },
    ..UNPLUGGED
};

/// The last Pi has no DHCP lease, so it reaches the others only over IPv6.
pub const NO_LEASE: Scenario = Scenario {
    title: "one Pi without a lease",
    layout: |lan| {
        lan.laptop.machine.run("ip route add unreachable 169.254.0.0/16");
        lan.hosts[2].run("ip -4 addr flush dev eth0 && ip addr add 169.254.7.7/16 scope link dev eth0");
    },
    ..UNPLUGGED
};

/// Each Pi's IP address is assigned to a bridge interface instead of `eth0`.
pub const BRIDGES: Scenario = Scenario {
    title: "addresses on bridges",
    layout: |lan| lan.hosts.iter_mut().for_each(|host| host.bridge_uplink("br0")),
    ..UNPLUGGED
};

/// The Pis have Ethernet and Wi-Fi in one subnet, and the interface that the laptop was using goes down. That
/// interface's address is removed too, as systemd-networkd would do.
pub const CABLE_PULLED: Scenario = Scenario {
    title: "one of two connections lost",
    layout: |lan| (0..3).for_each(|host| lan.add_wifi(host)),
    fault: |lan, host, address| {
        if address == lan.hosts[host].address() {
            lan.cable(host, false);
            lan.hosts[host].run("ip addr flush dev eth0");
        } else {
            lan.hosts[host].run("ip link set wlan0 down && ip addr flush dev wlan0");
        }
    },
    ..UNPLUGGED
};

/// The leader gets a new IP address.
pub const NEW_ADDRESS: Scenario = Scenario {
    title: "address changed",
    fault: |lan, host, _| {
        let address = lan.fresh_address();
        lan.hosts[host].set_address(address);
    },
    ..UNPLUGGED
};

/// The Pis share a private switch, and only the two followers are also on the laptop's network.
pub const PRIVATE_SWITCH: Scenario = Scenario {
    title: "private switch and home network",
    layout: |lan| {
        lan.use_private_switch();
        (1..3).for_each(|host| lan.add_wifi(host));
    },
    ..UNPLUGGED
};

/// All scenarios.
pub const ALL: [Scenario; 10] = [
    UNPLUGGED,
    SHUT_DOWN,
    TWO_OF_THREE,
    ONE_OF_TWO,
    FIXED_ADDRESSES,
    NO_LEASE,
    BRIDGES,
    CABLE_PULLED,
    NEW_ADDRESS,
    PRIVATE_SWITCH,
];

impl Scenario {
    /// Runs the scenario, and returns the time from the fault until `bramble.local` is reachable again. Returns `None`
    /// if network namespaces are not available.
    pub fn run(&self, client: Software) -> Option<Duration> {
        let mut lan = Lan::create()?;
        lan.add(self.pis, CARD);
        (self.layout)(&mut lan);
        let resolver = lan.resolver(client, "laptop");
        lan.hosts[0].power_on_alone();
        FOUNDING.until("the first Pi to found a bramble", || lan.hosts[0].authority());
        lan.hosts[1..].iter_mut().for_each(Host::power_on);
        FOUNDING.until("every Pi to be up in the portal", || {
            let nodes = nodes(&resolver);
            let count = |key: &str, value: Value| nodes.iter().filter(|node| node[key] == value).count();
            let voters = if self.pis < 3 { 1 } else { 3 };
            let is_complete =
                count("phase", "up".into()) == self.pis && count("votes", true.into()) == voters;
            if is_complete { Ok(()) } else { Err(nodes) }
        });
        let (_, address) = wait_until_reachable(&resolver);
        let has_address = |host: &Host| host.run("ip -brief addr").contains(&format!(" {address}/"));
        let visited = lan
            .hosts
            .iter()
            .position(has_address)
            .expect("a Pi has responded");

        (self.fault)(&mut lan, visited, address);
        let faulted_at = Instant::now();
        let (recovered, _) = wait_until_reachable(&resolver);
        Some(recovered - faulted_at)
    }
}

fn nodes(resolver: &Resolver) -> Vec<Value> {
    let (user, url) = (
        format!("admin:{PASSWORD}"),
        format!("http://{NAME}:8080/api/v1/nodes"),
    );
    let list = resolver.run(
        "curl",
        &[
            "--silent",
            "--noproxy",
            "*",
            "--max-time",
            "10",
            "--user",
            &user,
            &url,
        ],
    );
    serde_json::from_str(&list.unwrap_or_default()).unwrap_or_default()
}

/// Waits until twelve requests in a row reach the bramble by name. Returns the time of the first of these requests, and
/// the address that responded to the last.
fn wait_until_reachable(resolver: &Resolver) -> (Instant, IpAddr) {
    RECOVERY.until("the name to open twelve times in a row", || {
        let mut address = resolver.visit(NAME)?;
        let first = Instant::now();
        for _ in 1..12 {
            address = resolver.visit(NAME)?;
        }
        Some((first, address))
    })
}
