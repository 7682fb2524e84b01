//! Multicast DNS names, queried from another computer on the network.

use std::{
    collections::BTreeSet,
    net::Ipv4Addr,
    time::{Duration, Instant},
};

use tests::hosts::{Answer, Lan};

use super::{SOON, bramble};

/// Longest time for which an answer may be believed.
const TTL_S: u32 = 120;

/// Whether this address is what all say that say anything, and it is said by who has it.
fn only(answers: &BTreeSet<Answer>, address: Ipv4Addr) -> bool {
    let right =
        |answer: &Answer| answer.from == address && answer.address == address && answer.ttl_s <= TTL_S;
    !answers.is_empty() && answers.iter().all(right)
}

/// Returns the first answers for a name. Like a resolver, it repeats a query that gets no response in time.
fn resolve(lan: &Lan, name: &str) -> BTreeSet<Answer> {
    lan.wait(&format!("an answer for {name}"), SOON, |lan| {
        Some(lan.ask(name)).filter(|answers| !answers.is_empty())
    })
}

/// Waits until the leader, and only the leader, consistently answers for the bramble's name. Returns its host.
fn wait_for_the_name(lan: &Lan) -> usize {
    let began = Instant::now();
    let leader = lan.wait("the leader to answer for the bramble's name", SOON, |lan| {
        let nodes = lan.hosts.iter().find(|host| host.is_on())?.nodes();
        let leader = lan.leader_among(&nodes)?;
        only(&lan.ask("bramble.local"), lan.hosts[leader].address()).then_some(leader)
    });
    println!(
        "the leader, host {leader}, answers for the name {:?} later",
        began.elapsed()
    );
    for _ in 0..3 {
        let answers = resolve(lan, "bramble.local");
        assert!(
            only(&answers, lan.hosts[leader].address()),
            "host {leader} leads: {answers:?}"
        );
    }
    leader
}

#[test]
fn only_the_leader_answers_for_the_brambles_name_and_every_node_for_its_own() {
    let Some(mut lan) = bramble(3) else { return };
    lan.wait_for_controllers(3, SOON);
    let leader = wait_for_the_name(&lan);
    for host in &lan.hosts {
        let name = format!("{}.local", host.name().unwrap());
        let answers = resolve(&lan, &name);
        assert!(
            only(&answers, host.address()),
            "{name} is {}: {answers:?}",
            host.address()
        );
    }

    // A renamed node answers for its new name immediately, and no longer for the old one.
    let renamed = (leader + 1) % 3;
    let old = lan.hosts[renamed].name().unwrap();
    let name = serde_json::json!({"name": "window"}).to_string();
    let answer = lan.hosts[leader]
        .client()
        .send("PUT", &format!("/api/v1/nodes/{old}/name"), name);
    assert_eq!(answer.status, 204, "{}", answer.text());
    lan.wait("the new name to lead to it", SOON, |lan| {
        only(&lan.ask("window.local"), lan.hosts[renamed].address()).then_some(())
    });
    assert_eq!(lan.ask(&format!("{old}.local")), BTreeSet::new());
    let address = lan.hosts[renamed].address();
    lan.hosts[renamed].unplug();
    lan.hosts[renamed].power_on();
    lan.wait("it to answer for the new name after a restart", SOON, |lan| {
        only(&lan.ask("window.local"), address).then_some(())
    });
    assert_eq!(lan.ask(&format!("{old}.local")), BTreeSet::new());
    let leader = wait_for_the_name(&lan);

    // The name moves with leadership, though the old leader cannot say goodbye.
    lan.hosts[leader].unplug();
    lan.wait_for_one_bramble(SOON);
    let next = wait_for_the_name(&lan);
    assert_ne!(next, leader);

    // A returning node learns which node is the leader and does not also answer for the name.
    lan.hosts[leader].power_on();
    lan.wait_for_one_bramble(SOON);
    std::thread::sleep(Duration::from_secs(2));
    let leader = wait_for_the_name(&lan);

    // A leader that has lost its majority cannot know whether there is a new leader, so it releases the name.
    for other in (0..3).filter(|host| *host != leader) {
        lan.hosts[other].unplug();
    }
    lan.wait("the name to be given up", SOON, |lan| {
        lan.ask("bramble.local").is_empty().then_some(())
    });
}
