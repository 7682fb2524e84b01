//! Generates the firewall rules for the node's networks, and merges them with other programs' rules, without I/O.

use std::{collections::BTreeMap, net::IpAddr};

use api::{
    access::namespaces::{Egress, LOCAL_NETWORKS, Network},
    apps::LINK_PORT,
};

/// The port on which functions reach the gateway.
pub(super) const GATEWAY_PORT: u16 = 8080;

/// The details of the host's network that the firewall rules depend on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct HostNetwork {
    /// The address at which functions reach the gateway.
    pub(super) gateway: Option<IpAddr>,
    /// The node's name servers. Docker before version 26 queries them from inside the container.
    pub(super) name_servers: Vec<IpAddr>,
    /// The networks that the node is on, by interface.
    pub(super) networks: Vec<(String, Network)>,
}

/// Returns the rules that admit `interfaces` to one of the gateway's ports, even if the host drops incoming connections
/// by default. They must precede [`rules`].
pub(super) fn admit(interfaces: &[&String], gateway: IpAddr, port: u16) -> Vec<String> {
    let accept = |interface| format!("-i {interface} -d {gateway} -p tcp --dport {port} -j ACCEPT");
    interfaces.iter().map(accept).collect()
}

/// Returns the rules for packets from containers. `closed` maps each closed network's interface to its allowed
/// destinations. Packets that pass are still subject to other programs' rules.
pub(super) fn rules(closed: &BTreeMap<String, Egress>, host: &HostNetwork) -> Vec<String> {
    if closed.is_empty() {
        return Vec::new();
    }
    // Replies are always allowed. Outgoing connections are checked per packet, even if they predate the rules.
    let mut rules = vec!["-m conntrack --ctdir REPLY -j RETURN".to_owned()];
    let own = host.networks.iter().map(|(_, network)| *network);
    let own = own.filter(|own| !LOCAL_NETWORKS.iter().any(|local| local.contains(*own)));
    let local: Vec<_> = LOCAL_NETWORKS.into_iter().chain(own).filter(is_ipv4).collect();
    for (interface, egress) in closed {
        let mut rule = |packets: &str, passes: bool| {
            // Rejects instead of dropping, so that programs fail immediately.
            let verdict = if passes {
                "RETURN"
            } else {
                "REJECT --reject-with icmp-admin-prohibited"
            };
            rules.push(format!("-i {interface} {packets}-j {verdict}"));
        };
        if *egress != Egress::default() {
            for server in host.name_servers.iter().filter(|server| server.is_ipv4()) {
                rule(&format!("-d {server} -p udp --dport 53 "), true);
                rule(&format!("-d {server} -p tcp --dport 53 "), true);
            }
        }
        for network in egress.networks.iter().filter(|network| is_ipv4(network)) {
            rule(&format!("-d {network} "), true);
        }
        if egress.internet || egress.lan {
            rule("-m addrtype --dst-type LOCAL ", egress.lan);
            for network in &local {
                rule(&format!("-d {network} "), egress.lan);
            }
        }
        if !egress.internet {
            rule("", false);
        }
    }
    rules
}

/// Returns the rules that drop packets with a forged source address from these interfaces. The gateway identifies functions
/// by their addresses. Packets for the node's loopback address are dropped too, because Docker may let bridges carry them.
pub(super) fn anti_spoofing_rules(interfaces: &[String], host: &HostNetwork) -> Vec<String> {
    let networks = host.networks.iter();
    networks
        .filter(|(interface, _)| interfaces.contains(interface))
        .flat_map(|(interface, network)| {
            [
                format!("-i {interface} ! -s {network} -j DROP"),
                format!("-i {interface} -d 127.0.0.0/8 -j DROP"),
            ]
        })
        .collect()
}

/// Returns the rules that keep containers on these interfaces from connecting to the node.
pub(super) fn internal_rules(interfaces: &[String]) -> Vec<String> {
    let reject = |interface| {
        format!(
            "-i {interface} -m addrtype --dst-type LOCAL -m conntrack --ctdir ORIGINAL -j REJECT --reject-with icmp-admin-prohibited"
        )
    };
    interfaces.iter().map(reject).collect()
}

fn is_ipv4(network: &Network) -> bool {
    network.first().is_ipv4()
}

/// Parses the name servers in `/etc/resolv.conf`. Omits local ones, which Docker queries from the node itself.
pub(super) fn name_servers(resolv_conf: &str) -> Vec<IpAddr> {
    let servers = resolv_conf.lines().filter_map(|line| {
        let mut words = line.split_whitespace();
        (words.next() == Some("nameserver")).then(|| words.next()?.parse().ok())?
    });
    servers.filter(|server: &IpAddr| !server.is_loopback()).collect()
}

/// Returns the rules in `chain` and those that jump to it, as `iptables-save` lists them.
pub(super) fn chain_rules<'a>(chain: &'a str, listed: &'a str) -> impl Iterator<Item = &'a str> {
    let rules = listed.lines().filter(|line| line.starts_with("-A "));
    rules.filter(move |rule| rule.split(' ').any(|word| word == chain))
}

/// Returns the table header, such as `*nat`, from the output of `iptables-save`. An empty table may have no header. It
/// must then be `filter`, because Docker always has rules in `nat`.
fn table(listed: &str) -> &str {
    listed
        .lines()
        .find(|line| line.starts_with('*'))
        .unwrap_or("*filter")
}

/// Returns the `nat` rules that redirect connections for apps from `interfaces` to [`LINK_PORT`].
pub(super) fn app_links(interfaces: &[&String], gateway: IpAddr) -> Vec<String> {
    let redirect = |interface| {
        format!("-i {interface} -d 198.18.0.0/16 -p tcp -j DNAT --to-destination {gateway}:{LINK_PORT}")
    };
    interfaces.iter().map(redirect).collect()
}

/// Returns the chains that must jump to this node's chain. In the `filter` table, `INPUT` handles packets for the node
/// itself, and `FORWARD` handles all other packets. Docker inserts its accept rules ahead of ours in `FORWARD`, so
/// `DOCKER-USER`, which runs before those rules, is included if it exists.
pub(super) fn hooks(listed: &str) -> Vec<&'static str> {
    if table(listed) == "*nat" {
        return vec!["PREROUTING"];
    }
    let has_user_chain = listed.lines().any(|line| line.starts_with(":DOCKER-USER "));
    let user_chain = has_user_chain.then_some("DOCKER-USER");
    ["INPUT", "FORWARD"].into_iter().chain(user_chain).collect()
}

/// Returns the input for `iptables-restore --noflush` that gives `chain` exactly these rules, and sends packets from
/// Docker's networks through it before any other rule. If `rules` is empty, the chain is removed. Returns `None` if
/// there are no rules and no chain to remove.
pub(super) fn transaction(chain: &str, rules: &[String], listed: &str) -> Option<String> {
    let exists = listed.contains(&format!("\n:{chain} "));
    if rules.is_empty() && !exists {
        return None;
    }
    // This line creates or empties the chain.
    let mut lines = vec![table(listed).to_owned(), format!(":{chain} - [0:0]")];
    let append_prefix = format!("-A {chain} ");
    let jumps = chain_rules(chain, listed).filter(|rule| !rule.starts_with(&append_prefix));
    lines.extend(jumps.map(|rule| rule.replacen("-A", "-D", 1)));
    if rules.is_empty() {
        lines.push(format!("-X {chain}"));
    } else {
        let hooks = hooks(listed).into_iter();
        lines.extend(hooks.map(|hook| format!("-I {hook} -i br-+ -j {chain}")));
        lines.extend(rules.iter().map(|rule| format!("{append_prefix}{rule}")));
    }
    lines.push("COMMIT\n".to_owned());
    Some(lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHAIN: &str = "BRAMBLE-7f2a";

    fn host_network() -> HostNetwork {
        HostNetwork {
            gateway: Some([172, 20, 0, 1].into()),
            name_servers: name_servers("search home\nnameserver 192.168.1.1\nnameserver 127.0.0.53\n"),
            networks: vec![
                ("eth0".to_owned(), "192.168.1.7/24".parse().unwrap()),
                ("eth1".to_owned(), "141.20.5.7/24".parse().unwrap()),
            ],
        }
    }

    /// Returns the rules specific to containers with this `egress`.
    fn rules_for(egress: &str) -> Vec<String> {
        let closed = [("br-1".to_owned(), egress.parse().unwrap())].into();
        let mut rules = rules(&closed, &host_network());
        assert_eq!(rules.remove(0), "-m conntrack --ctdir REPLY -j RETURN");
        rules
    }

    /// Returns whether the rules allow a packet to this address, on a port that has no rule of its own.
    fn passes(rules: &[String], address: &str) -> bool {
        let address: Network = address.parse().unwrap();
        let matches = |rule: &&String| {
            let words: Vec<_> = rule.split(' ').collect();
            let to = words
                .iter()
                .position(|word| *word == "-d")
                .map(|at| words[at + 1]);
            let is_special = rule.contains("--dport") || rule.contains("--dst-type");
            !is_special && to.is_none_or(|to| to.parse::<Network>().unwrap().contains(address))
        };
        let first = rules.iter().find(matches);
        first.is_none_or(|rule| rule.ends_with("RETURN"))
    }

    #[test]
    fn internet_egress_blocks_the_lan_and_the_node() {
        let rules = rules_for("internet");
        assert_eq!(
            rules[..3],
            [
                "-i br-1 -d 192.168.1.1 -p udp --dport 53 -j RETURN",
                "-i br-1 -d 192.168.1.1 -p tcp --dport 53 -j RETURN",
                "-i br-1 -m addrtype --dst-type LOCAL -j REJECT --reject-with icmp-admin-prohibited",
            ]
        );
        for outside in ["1.1.1.1", "141.20.6.1", "172.32.0.1"] {
            assert!(passes(&rules, outside), "{outside}");
        }
        let another_container = "172.21.0.3";
        for inside in [
            "192.168.1.1",
            "10.1.2.3",
            "169.254.169.254",
            "224.0.0.251",
            "255.255.255.255",
            "141.20.5.9",
            another_container,
        ] {
            assert!(!passes(&rules, inside), "{inside}");
        }
        assert!(
            !rules.iter().any(|rule| rule.contains("::")),
            "all rules should be for IPv4"
        );
    }

    #[test]
    fn single_address_can_be_allowed_with_or_without_internet_access() {
        for (egress, internet) in [("192.168.1.20", false), ("internet,192.168.1.20", true)] {
            let rules = rules_for(egress);
            assert!(passes(&rules, "192.168.1.20"), "{egress}");
            assert!(!passes(&rules, "192.168.1.21"), "{egress}");
            assert_eq!(passes(&rules, "1.1.1.1"), internet, "{egress}");
        }
    }

    #[test]
    fn lan_egress_blocks_the_internet() {
        let rules = rules_for("lan");
        assert!(rules.contains(&"-i br-1 -m addrtype --dst-type LOCAL -j RETURN".to_owned()));
        assert!(passes(&rules, "192.168.1.21") && passes(&rules, "141.20.5.9"));
        assert!(!passes(&rules, "1.1.1.1"));
    }

    #[test]
    fn dns_is_blocked_for_containers_without_egress() {
        let all = "-i br-1 -j REJECT --reject-with icmp-admin-prohibited";
        assert_eq!(rules_for("none"), [all]);
    }

    #[test]
    fn unrestricted_networks_need_no_firewall_rules() {
        assert_eq!(rules(&BTreeMap::new(), &host_network()), [] as [&str; 0]);
    }

    #[test]
    fn firewall_update_replaces_the_old_rules() {
        let rules = ["-j RETURN".to_owned()];
        let without_docker = "*filter\n:INPUT ACCEPT [5:9]\n:FORWARD ACCEPT [0:0]\nCOMMIT\n";
        assert_eq!(
            transaction(CHAIN, &rules, without_docker).unwrap(),
            "*filter\n\
             :BRAMBLE-7f2a - [0:0]\n\
             -I INPUT -i br-+ -j BRAMBLE-7f2a\n\
             -I FORWARD -i br-+ -j BRAMBLE-7f2a\n\
             -A BRAMBLE-7f2a -j RETURN\n\
             COMMIT\n"
        );
        assert_eq!(
            transaction(CHAIN, &rules, LISTED).unwrap(),
            "*filter\n\
             :BRAMBLE-7f2a - [0:0]\n\
             -D INPUT -i br-+ -j BRAMBLE-7f2a\n\
             -D DOCKER-USER -i br-+ -j BRAMBLE-7f2a\n\
             -I INPUT -i br-+ -j BRAMBLE-7f2a\n\
             -I FORWARD -i br-+ -j BRAMBLE-7f2a\n\
             -I DOCKER-USER -i br-+ -j BRAMBLE-7f2a\n\
             -A BRAMBLE-7f2a -j RETURN\n\
             COMMIT\n"
        );
    }

    #[test]
    fn empty_firewall_chain_is_removed_without_affecting_other_nodes() {
        assert_eq!(
            transaction(CHAIN, &[], LISTED).unwrap(),
            "*filter\n\
             :BRAMBLE-7f2a - [0:0]\n\
             -D INPUT -i br-+ -j BRAMBLE-7f2a\n\
             -D DOCKER-USER -i br-+ -j BRAMBLE-7f2a\n\
             -X BRAMBLE-7f2a\n\
             COMMIT\n"
        );
        assert_eq!(transaction("BRAMBLE-31c0", &[], LISTED), None);
    }

    /// The output of `iptables-save` after our rule in `FORWARD` was removed.
    const LISTED: &str = "# Generated by iptables-save v1.8.9 (nf_tables)\n\
        *filter\n\
        :INPUT ACCEPT [0:0]\n\
        :FORWARD DROP [0:0]\n\
        :BRAMBLE-7f2a - [0:0]\n\
        :BRAMBLE-7f2a0 - [0:0]\n\
        :DOCKER-USER - [0:0]\n\
        -A INPUT -i br-+ -j BRAMBLE-7f2a0\n\
        -A INPUT -i br-+ -j BRAMBLE-7f2a\n\
        -A FORWARD -j DOCKER-USER\n\
        -A BRAMBLE-7f2a -i br-1 -j REJECT --reject-with icmp-admin-prohibited\n\
        -A DOCKER-USER -i br-+ -j BRAMBLE-7f2a\n\
        -A DOCKER-USER -j RETURN\n\
        COMMIT\n";
}
