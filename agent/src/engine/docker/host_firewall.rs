//! Detects a firewall that keeps functions from the gateway, although the node's own chain accepts their packets. An
//! earlier rule or another table can still drop them.
//!
//! Only a connection from a container is proof, but starting one writes to the card. The node therefore tries only if
//! another program has rules that drop packets, and again whenever those rules change.

use std::{fs, net::Ipv4Addr};

use api::apps::LINK_PORT;
use tracing::debug;

use super::{DockerEngine, firewall::list_all_backends, netlink::RuleCounter, self_test};

/// How often to try a test that does not run, before waiting for the rules to change.
const MAX_ATTEMPTS: u8 = 4;

/// The result of the last check, and the rules that it applies to.
#[derive(Debug, Default)]
pub(super) struct HostFirewall {
    counter: RuleCounter,
    /// The kernel's count of changes just before `rules` were listed.
    count: Option<u32>,
    rules: Vec<String>,
    is_blocking: bool,
    failed_attempts: u8,
}

impl DockerEngine {
    /// Returns whether the host's firewall blocks the gateway. If that cannot be tested, the last result stands.
    pub(super) async fn check_host_firewall(&self) -> bool {
        let mut known = self.host_firewall.lock().await;
        let count = known.counter.read();
        // The kernel does not count changes to the legacy tables.
        let has_legacy = !read_network_file("ip_tables_names").is_empty();
        if count == known.count && !has_legacy {
            return known.is_blocking;
        }
        let rules = foreign_rules(&list_all_backends().await, &self.config.node.tail());
        if !may_block(&rules) {
            known.is_blocking = false;
        } else if rules != known.rules {
            // Reloading a firewall also removes the node's own rules.
            self.networks.lock().await.check().await;
            let config = &self.config;
            let test =
                self_test::reaches_gateway(config.address.as_deref(), &config.builtin_dir, config.node, true);
            if let Some(is_reached) = Box::pin(test).await {
                known.is_blocking = !is_reached;
            } else {
                debug!("failed to test the gateway from a container");
                known.failed_attempts += 1;
                if known.failed_attempts < MAX_ATTEMPTS {
                    return known.is_blocking;
                }
            }
        }
        (known.count, known.rules, known.failed_attempts) = (count, rules, 0);
        known.is_blocking
    }
}

/// Returns the lines of `iptables-save` or `nft list ruleset` that may affect packets to or from the host itself. Omits
/// everything that changes with traffic, or when containers start. `node` is the suffix of this node's chain.
fn foreign_rules(listed: &str, node: &str) -> Vec<String> {
    let (own_chain, link_port) = (format!("bramble-{node}"), format!("--dport {LINK_PORT}"));
    let mut has_apps = false;
    let is_irrelevant = |name: &str| {
        ["docker", "bramble", "f2b-", "forward", "postrouting"]
            .iter()
            .any(|prefix| name.starts_with(prefix))
    };
    let listed = listed.to_lowercase();
    let (mut table, mut chain, mut rules) = ("", "", Vec::new());
    for line in listed.lines().map(str::trim) {
        let words: Vec<_> = line.split(' ').collect();
        match words[..] {
            ["#" | "}" | "commit" | "", ..] => continue,
            ["table", _, name, ..] => (table, chain) = (name, ""),
            ["chain" | "-a", name, ..] => chain = name,
            [name] if name.starts_with('*') => (table, chain) = (name, ""),
            [name, ..] if name.starts_with(':') => chain = &name[1..],
            _ => {}
        }
        // Docker 28 adds such a rule for every container.
        let guards_container = ["! -i br-", "! -i docker", "!= \"br-", "!= \"docker"]
            .iter()
            .any(|part| chain == "prerouting" && line.contains(part));
        let is_for_other_node = line.contains("bramble-") && !line.contains(&own_chain);
        let is_for_lan = words.windows(3).any(|part| {
            matches!(*part, [before, "-i" | "-o", name] if before != "!" && name.starts_with(['e', 'w']))
        });
        has_apps |= chain == own_chain && line.contains(&link_port);
        if !(is_irrelevant(table)
            || is_irrelevant(chain)
            || guards_container
            || is_for_other_node
            || is_for_lan)
        {
            let without_counters = line.split_once(" [").filter(|_| line.starts_with(':'));
            rules.push(without_counters.map_or(line, |(policy, _)| policy).to_owned());
        }
    }
    // The first app adds a port to test.
    rules.extend(has_apps.then_some(link_port));
    rules
}

fn may_block(rules: &[String]) -> bool {
    rules
        .iter()
        .any(|rule| rule.contains("drop") || rule.contains("reject"))
}

pub(super) fn read_network_file(name: &str) -> String {
    fs::read_to_string(format!("/proc/thread-self/net/{name}")).unwrap_or_default()
}

/// Returns whether a program listens on this TCP port. Connecting would not tell, because a firewall may interfere.
pub(super) fn is_listening(address: Ipv4Addr, port: u16) -> bool {
    const LISTEN: &str = "0A";
    let exact = format!("{:08X}:{port:04X}", u32::from_ne_bytes(address.octets()));
    let any = format!(":{port:04X}");
    ["tcp", "tcp6"].map(read_network_file).concat().lines().any(|line| {
        let fields: Vec<_> = line.split_whitespace().collect();
        matches!(fields[..], [_, local, _, LISTEN, ..] if local == exact || local.trim_start_matches('0') == any)
    })
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    const ONLY_DOCKER: &str = "# Generated by iptables-nft-save on Monday
        *raw
        :PREROUTING ACCEPT [5:9]
        -A PREROUTING -d 172.18.0.2/32 ! -i br-1 -j DROP
        COMMIT
        *filter
        :INPUT ACCEPT [5:9]
        :FORWARD DROP [0:0]
        -A INPUT -i br-+ -j BRAMBLE-7f2a
        -A BRAMBLE-7f2a -i br-2 -j REJECT --reject-with icmp-admin-prohibited
        -A DOCKER-ISOLATION-STAGE-2 -o br-1 -j DROP
        COMMIT
        table ip docker-bridges {
            chain raw-PREROUTING {
                ip daddr 172.18.0.2 counter drop
            }
        }
    ";

    #[test]
    fn only_other_programs_rules_call_for_a_test_container() {
        assert!(!may_block(&foreign_rules(ONLY_DOCKER, "7f2a")));
        for firewall in [
            "*filter\n:INPUT DROP [0:0]",
            "*mangle\n-A INPUT -p tcp --dport 8080 -j DROP",
            "table inet filter {\nchain input {\ntype filter hook input priority filter; policy drop;",
            "table inet firewalld {\nchain filter_INPUT {\nreject with icmpx admin-prohibited",
        ] {
            let listed = format!("{ONLY_DOCKER}{firewall}");
            assert!(may_block(&foreign_rules(&listed, "7f2a")), "{firewall}");
        }
    }

    #[test]
    fn traffic_and_new_containers_are_not_firewall_changes() {
        let later = ONLY_DOCKER
            .replace("[5:9]", "[6:12]")
            .replace("Monday", "Tuesday")
            .replace("172.18.0.2", "172.18.0.3");
        let rules_with = |rule: &str| foreign_rules(&later.replace(":FORWARD DROP [0:0]", rule), "7f2a");
        let before = foreign_rules(ONLY_DOCKER, "7f2a");
        for rule in [
            "-A INPUT -i br-+ -j BRAMBLE-0b1c",
            "-A INPUT -i eth0 ! -s 192.0.2.1/32 -j DROP",
            "-A f2b-sshd -s 192.0.2.1/32 -j REJECT",
        ] {
            assert_eq!(rules_with(rule), before, "{rule}");
        }
        for rule in [
            "-A INPUT ! -i eth0 -j DROP",
            "-A BRAMBLE-7f2a -p tcp --dport 8079 -j ACCEPT",
        ] {
            assert_ne!(rules_with(rule), before, "{rule}");
        }
    }

    #[test]
    fn listener_is_found_only_at_its_address() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        assert!(is_listening(Ipv4Addr::LOCALHOST, port));
        assert!(!is_listening(Ipv4Addr::new(203, 0, 113, 9), port));
    }
}
