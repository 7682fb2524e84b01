//! Pis that are powered on form exactly one bramble.

use std::{
    collections::BTreeSet,
    thread::sleep,
    time::{Duration, Instant},
};

use serde_json::Value;
use tests::hosts::{BlockedStart, HOSTNAME, Lan};

use super::{CARD, FOUNDING_TIMEOUT, TIMEOUT};

/// Powers on `count` hosts at once. Returns the network, the nodes and the time that they took to form a bramble.
fn power_on_together(count: usize) -> Option<(Lan, Vec<Value>, Duration)> {
    let mut lan = Lan::create()?;
    lan.add(count, CARD);
    let started = Instant::now();
    lan.power_on();
    let nodes = lan.wait_for_one_bramble(FOUNDING_TIMEOUT);
    Some((lan, nodes, started.elapsed()))
}

mod smoke {
    use super::*;

    #[test]
    fn four_pis_powered_on_together_form_one_bramble() {
        let Some((lan, nodes, elapsed)) = power_on_together(4) else {
            return;
        };
        println!("4 cards formed one bramble {elapsed:?} after they were powered on");
        for host in &lan.hosts {
            assert_eq!(host.run("hostname"), HOSTNAME, "all hosts have the same hostname");
        }
        let names: BTreeSet<_> = nodes.iter().map(|node| node["name"].to_string()).collect();
        assert_eq!(names.len(), 4, "node names are unique: {names:?}");
        let founded = lan
            .hosts
            .iter()
            .filter(|host| host.log().contains("founding a new one"));
        assert_eq!(founded.count(), 1, "one founds, the others join");
        print!("{}", lan.memory());
    }

    #[test]
    fn initially_isolated_pis_merge_into_the_bramble_that_has_user_data() {
        BlockedStart {
            hosts: 3,
            block: Duration::ZERO,
            early_user: true,
            late_leases: false,
            power_cut: false,
        }
        .check();
    }
}

mod long {
    use super::*;

    #[test]
    fn twelve_pis_powered_on_together_form_one_bramble() {
        let Some((lan, _, elapsed)) = power_on_together(12) else {
            return;
        };
        println!("12 cards formed one bramble {elapsed:?} after they were powered on");
        print!("{}", lan.memory());
    }

    #[test]
    fn pis_that_boot_or_connect_at_different_times_form_one_bramble() {
        let Some(mut lan) = Lan::create() else { return };
        lan.add(4, CARD);
        let (late, early) = (3, 0..3);
        // Without a cable, the host gets no DHCP lease.
        lan.cable(late, false);
        lan.hosts[late].run("ip addr flush dev eth0");
        lan.hosts[late].power_on();
        let mut offsets: Vec<u64> = early.clone().map(|_| fastrand::u64(0..25_000)).collect();
        offsets.sort_unstable();
        println!("three cards are powered on {offsets:?} ms after the one without a cable");
        let started = Instant::now();
        for (host, offset) in early.zip(offsets) {
            sleep(Duration::from_millis(offset).saturating_sub(started.elapsed()));
            lan.hosts[host].power_on();
        }
        sleep(Duration::from_secs(35).saturating_sub(started.elapsed()));
        assert_eq!(
            lan.hosts[late].authority(),
            None,
            "a node without a network does not found a bramble"
        );
        lan.cable(late, true);
        let address = lan.hosts[late].address();
        lan.hosts[late].set_address(address);
        let plugged = Instant::now();
        lan.wait_for_one_bramble(FOUNDING_TIMEOUT);
        println!(
            "one bramble {:?} after the last cable was plugged in",
            plugged.elapsed()
        );
    }

    #[test]
    fn pis_form_one_bramble_despite_20_percent_packet_loss() {
        let Some(mut lan) = Lan::create() else { return };
        lan.add(3, CARD);
        for host in &lan.hosts {
            for tables in ["iptables", "ip6tables"] {
                host.run(&format!(
                    "{tables} -A INPUT -i eth0 -m statistic --mode random --probability 0.2 -j DROP"
                ));
            }
        }
        let started = Instant::now();
        lan.power_on();
        lan.wait_for_one_bramble(FOUNDING_TIMEOUT);
        println!(
            "one bramble {:?} after power on, though every fifth packet is lost",
            started.elapsed()
        );
        for host in &lan.hosts {
            host.run("iptables -F && ip6tables -F");
        }
        lan.wait_for_one_bramble(TIMEOUT);
    }

    #[test]
    fn pis_form_one_bramble_on_a_slow_network() {
        let Some(mut lan) = Lan::create() else { return };
        lan.add(4, CARD);
        for host in &lan.hosts {
            host.run("tc qdisc add dev eth0 root tbf rate 256kbit burst 4kb latency 400ms");
        }
        let started = Instant::now();
        lan.power_on();
        lan.wait_for_one_bramble(FOUNDING_TIMEOUT);
        println!(
            "one bramble {:?} after power on, at 256 kbit/s a node",
            started.elapsed()
        );
    }
}
