//! Measures how soon `bramble.local` is reachable again after each fault, and how many multicast packets an idle
//! bramble sends.
//!
//! Run it as root with `make bench PART=names`. The arguments `recovery` and `idle` select one section. Set
//! `BRAMBLE_RELEASED` to another binary to measure its idle traffic at the same time.

use std::{env, ffi::OsString, thread, time::Duration};

use tests::hosts::{
    Host, Lan,
    recovery::{ALL, CLIENTS},
};

const TIMEOUT: Duration = Duration::from_secs(600);

/// The wait before measuring. It is long enough for mDNS queries to back off, and for the bramble to no longer count as
/// newly formed.
const SETTLE_TIME: Duration = Duration::from_secs(180);

/// How long idle traffic is measured. This is a multiple of the 96-second interval at which nodes refresh each other's
/// mDNS records.
const IDLE: Duration = Duration::from_secs(192);

fn recovery() {
    println!("Seconds until the name opens again, with {CLIENTS:?}");
    for scenario in ALL {
        let runs = CLIENTS.map(|client| thread::spawn(move || scenario.run(client)));
        let seconds = runs.map(|run| {
            run.join()
                .ok()
                .flatten()
                .map_or(f64::NAN, |time| time.as_secs_f64())
        });
        println!("{:<34}{seconds:5.1?}", scenario.title);
    }
}

fn idle_packets(nodes: usize, program: Option<OsString>) -> Option<u64> {
    let mut lan = Lan::create()?;
    lan.add(
        nodes,
        "engine = \"process\"\njoin_key = \"otter paper violet engine\"\n",
    );
    if let Some(program) = program {
        lan.hosts
            .iter_mut()
            .for_each(|host| host.program = program.clone().into());
    }
    lan.hosts[0].power_on_alone();
    lan.wait_for_one_bramble(TIMEOUT);
    lan.hosts[1..].iter_mut().for_each(Host::power_on);
    lan.wait("every node to be up", TIMEOUT, |lan| {
        lan.hosts[0]
            .nodes()
            .iter()
            .filter(|node| node["phase"] == "up")
            .count()
            == nodes
    });
    thread::sleep(SETTLE_TIME);
    Some(lan.multicast_while_idle(IDLE))
}

fn idle() {
    let sizes = env::var("BRAMBLE_NODES").unwrap_or_else(|_| "4 96".to_owned());
    for nodes in sizes.split(' ').filter_map(|size| size.parse().ok()) {
        let released = env::var_os("BRAMBLE_RELEASED")
            .map(|program| thread::spawn(move || idle_packets(nodes, Some(program))));
        let Some(packets) = idle_packets(nodes, None) else {
            return;
        };
        println!("{nodes} idle nodes send {packets} multicast packets in {IDLE:?}");
        if let Some(Ok(Some(before))) = released.map(thread::JoinHandle::join) {
            println!(
                "  {:.2} times the {before} of the release",
                packets as f64 / before as f64
            );
        }
    }
}

fn main() {
    let sections: Vec<String> = env::args()
        .skip(1)
        .filter(|argument| !argument.starts_with('-'))
        .collect();
    for (name, section) in [("recovery", recovery as fn()), ("idle", idle)] {
        if sections.is_empty() || sections.iter().any(|wanted| wanted == name) {
            section();
        }
    }
}
