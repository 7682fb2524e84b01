//! A leader whose network works in one direction only.

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
    time::{Duration, Instant},
};

use tests::hosts::{Host, Lan};

use crate::hosts::{TIMEOUT, start_bramble};

/// Creates a secret through `host`, and returns whether the change was acknowledged.
fn create_secret(host: &Host, name: &str) -> bool {
    let secret = serde_json::json!({"name": name, "value": "x"}).to_string();
    let response = host.client().try_send("POST", "/system/secrets", secret);
    match response.map(|response| response.status.as_u16()) {
        Some(200 | 202) => true,
        // An earlier attempt may have succeeded even though it got no response.
        Some(409) => list_secrets(host).contains(&format!("\"{name}\"")),
        _ => false,
    }
}

/// Returns the host's list of secrets, or an empty string if it does not respond.
fn list_secrets(host: &Host) -> String {
    let response = host.client().try_send("GET", "/system/secrets", "");
    response.map_or_else(String::new, |response| response.text())
}

/// The direction in which the leader's network is broken.
#[derive(Clone, Copy, Debug)]
enum Direction {
    /// The leader cannot receive.
    Inbound,
    /// The leader cannot send.
    Outbound,
}

/// Blocks traffic between the leader and the other hosts in one direction. The test can still reach every host.
fn break_network(lan: &Lan, leader: usize, direction: Direction) {
    let (chain, side, device) = match direction {
        Direction::Inbound => ("INPUT", "-s", "-i"),
        Direction::Outbound => ("OUTPUT", "-d", "-o"),
    };
    let host = &lan.hosts[leader];
    for other in (0..lan.hosts.len()).filter(|other| *other != leader) {
        let address = lan.hosts[other].address();
        host.run(&format!("iptables -A {chain} {side} {address} -j DROP"));
    }
    if matches!(direction, Direction::Outbound) {
        host.run("iptables -A OUTPUT -d 224.0.0.0/4 -j DROP");
    }
    host.run(&format!("ip6tables -A {chain} {device} eth0 -j DROP"));
}

/// Whether the network works again.
#[derive(Default)]
struct Healed(AtomicBool);

/// Sets the flag when dropped, so that the background threads also stop if the test panics.
struct HealOnDrop<'a>(&'a Healed);

impl Drop for HealOnDrop<'_> {
    fn drop(&mut self) {
        self.0.0.store(true, Relaxed);
    }
}

fn check_one_way_partition(direction: Direction) {
    let Some(lan) = start_bramble(3) else { return };
    let leader = lan.wait_for_controllers(3, TIMEOUT);
    lan.wait("a change before the partition", TIMEOUT, |lan| {
        create_secret(&lan.hosts[leader], "before").then_some(())
    });

    break_network(&lan, leader, direction);
    let started = Instant::now();
    let healed = Healed::default();
    let followers: Vec<usize> = (0..3).filter(|host| *host != leader).collect();
    thread::scope(|scope| {
        let old_leader_writes = scope.spawn(|| {
            let mut acknowledged = Vec::new();
            for number in 0.. {
                let name = format!("old-{number}");
                let created = create_secret(&lan.hosts[leader], &name);
                // Anything acknowledged after this point was handled by the new leader.
                if healed.0.load(Relaxed) {
                    break;
                }
                acknowledged.extend(created.then_some(name));
                thread::sleep(Duration::from_millis(200));
            }
            acknowledged
        });
        let heal_guard = HealOnDrop(&healed);
        let new = lan.wait("a change on the other side", TIMEOUT, |lan| {
            let host = &lan.hosts[followers[0]];
            let current_leader = lan.leader_among(&host.nodes()).filter(|host| *host != leader);
            current_leader.filter(|_| create_secret(host, "new"))
        });
        println!(
            "{direction:?} broken: host {new} leads and accepted a change {:?} later",
            started.elapsed()
        );
        // Keep writing to both sides of the partition for a few more seconds.
        for number in 0..5 {
            lan.wait("another change", TIMEOUT, |lan| {
                create_secret(&lan.hosts[followers[1]], &format!("new-{number}")).then_some(())
            });
            thread::sleep(Duration::from_secs(1));
        }
        drop(heal_guard);
        lan.hosts[leader].run("iptables -F && ip6tables -F");
        let acknowledged = old_leader_writes.join().expect("the writer does not panic");
        assert_eq!(
            acknowledged,
            [] as [&str; 0],
            "the isolated leader acknowledged changes"
        );
    });

    let healed = Instant::now();
    lan.wait_for_one_bramble(TIMEOUT);
    println!("one bramble {:?} after the network healed", healed.elapsed());
    for host in &lan.hosts {
        let secrets = list_secrets(host);
        for name in ["\"before\"", "\"new\"", "\"new-4\""] {
            assert!(secrets.contains(name), "{name} in {secrets}");
        }
    }
}

#[test]
fn leader_acknowledges_no_writes_while_inbound_traffic_is_blocked() {
    check_one_way_partition(Direction::Inbound);
}

#[test]
fn leader_acknowledges_no_writes_while_outbound_traffic_is_blocked() {
    check_one_way_partition(Direction::Outbound);
}

#[test]
fn calls_succeed_while_the_leader_is_unreachable() {
    let Some(lan) = start_bramble(3) else { return };
    let leader = lan.wait_for_controllers(3, TIMEOUT);
    let followers: Vec<usize> = (0..3).filter(|host| *host != leader).collect();
    // Cordon the leader, so that the replicas run on the other two nodes.
    let client = lan.hosts[leader].client();
    let name = lan.hosts[leader].name().expect("the leader is running");
    assert_eq!(
        client.post(&format!("/api/v1/nodes/{name}/cordon"), "").status,
        204
    );
    let deployment = serde_json::json!({
        "service": "env", "image": "bramble/env:latest", "labels": {"com.openfaas.scale.min": "2"}
    });
    assert_eq!(client.post_json("/system/functions", &deployment).status, 202);
    lan.wait("a replica on each of the others", TIMEOUT, |lan| {
        let function = lan.hosts[leader].client().get("/system/function/env").json();
        let called = followers.iter().all(|host| {
            let response = lan.hosts[*host].client().try_send("GET", "/function/env", "");
            response.is_some_and(|response| response.status == 200)
        });
        (function["availableReplicas"] == 2 && called).then_some(())
    });

    for direction in [Direction::Inbound, Direction::Outbound] {
        break_network(&lan, leader, direction);
    }
    let (cut, healed) = (Instant::now(), Healed::default());
    thread::scope(|scope| {
        let lan = &lan;
        let callers: Vec<_> = followers
            .iter()
            .map(|host| {
                let healed = &healed;
                scope.spawn(move || {
                    let client = lan.hosts[*host].client();
                    let (mut calls, mut failed) = (0, Vec::new());
                    while !healed.0.load(Relaxed) {
                        let response = client.try_send("GET", "/function/env", "");
                        calls += 1;
                        match response.map(|response| response.status.as_u16()) {
                            Some(200) => {}
                            other => failed.push((cut.elapsed(), other)),
                        }
                        thread::sleep(Duration::from_millis(5));
                    }
                    (calls, failed)
                })
            })
            .collect();
        let heal_guard = HealOnDrop(&healed);
        lan.wait("another leader", TIMEOUT, |lan| {
            let current_leader = lan.leader_among(&lan.hosts[followers[0]].nodes());
            current_leader.filter(|host| *host != leader)
        });
        println!("a new leader was elected {:?} later", cut.elapsed());
        // Keep calling until some time after the old leader is marked as down.
        thread::sleep(Duration::from_secs(8));
        drop(heal_guard);
        for caller in callers {
            let (calls, failed) = caller.join().expect("the caller does not panic");
            println!("{calls} calls meanwhile");
            assert_eq!(failed, [], "of {calls} calls");
        }
    });
    lan.hosts[leader].run("iptables -F && ip6tables -F");
}
