//! Resolution of the bramble's `.local` name while the Pis run different versions.

use std::time::Duration;

use tests::hosts::{Host, Lan};

use super::released;

const TIMEOUT: Duration = Duration::from_secs(180);

/// Returns the hosts that respond to a query for `bramble.local`.
fn responders(lan: &Lan) -> Vec<usize> {
    let answers = lan.resolve("bramble.local");
    let responds = |host: &usize| {
        answers
            .iter()
            .any(|answer| answer.address == lan.hosts[*host].address())
    };
    (0..lan.hosts.len()).filter(responds).collect()
}

#[test]
fn updated_pi_takes_over_the_mdns_name_while_the_leader_is_down() {
    let Some(mut lan) = Lan::create() else { return };
    lan.add(
        2,
        "engine = \"process\"\njoin_key = \"otter paper violet engine\"\n",
    );
    lan.hosts[0].program = released();
    lan.hosts[0].power_on_alone();
    lan.wait("the leader to respond", TIMEOUT, |lan| responders(lan) == [0]);
    lan.hosts[1..].iter_mut().for_each(Host::power_on);
    lan.wait_for_one_bramble(TIMEOUT);
    lan.wait("only the leader to respond", TIMEOUT, |lan| {
        responders(lan) == [0]
    });
    for _ in 0..5 {
        assert!(!responders(&lan).contains(&1));
    }

    lan.hosts[0].pause(true);
    lan.wait("the updated Pi to respond", TIMEOUT, |lan| responders(lan) == [1]);
    lan.hosts[0].pause(false);
    lan.wait("the name to return", TIMEOUT, |lan| responders(lan) == [0]);

    lan.hosts[0].unplug();
    lan.wait("the updated Pi to respond", TIMEOUT, |lan| responders(lan) == [1]);
    lan.hosts[0].power_on();
    lan.wait("the leader to respond again", TIMEOUT, |lan| {
        responders(lan).contains(&0)
    });
}
