//! Clients read and write through all nodes while the nodes are killed, stopped, cut off and given new addresses.
//!
//! `BRAMBLE_FAULTS=100` runs for longer, as `make test-all` does.

use std::{thread::sleep, time::Duration};

use serde_json::json;
use tests::{
    hosts::{Host, Lan},
    http_client::{Client, runtime},
    linearizable::Requests,
};
use tokio_util::sync::CancellationToken;

use crate::hosts::{TIMEOUT, start_bramble};

const HOSTS: usize = 4;

/// Forwards each request to the function's key-value store.
const HANDLER: &str = r#"module.exports = async (event, context) => {
  const address = process.env.kv_url + event.path + (event.query.add ? "?add=1" : "");
  const answer = await fetch(address, { method: event.method, body: event.method === "PUT" ? event.body : undefined });
  return context.status(answer.status).succeed(await answer.text());
};"#;

#[derive(Clone, Copy, Debug)]
enum Fault {
    Killed,
    Stopped,
    CutOff,
    Readdressed,
}

const FAULTS: [Fault; 4] = [Fault::Killed, Fault::Stopped, Fault::CutOff, Fault::Readdressed];

impl Fault {
    fn begin(self, lan: &mut Lan, host: usize) {
        match self {
            Self::Killed => lan.hosts[host].unplug(),
            Self::Stopped => lan.hosts[host].pause(true),
            Self::CutOff => lan.cut_off(host, true),
            Self::Readdressed => {
                let address = lan.fresh_address();
                lan.hosts[host].set_address(address);
            }
        }
    }

    fn end(self, lan: &mut Lan, host: usize) {
        match self {
            Self::Killed => lan.hosts[host].power_on(),
            Self::Stopped => lan.hosts[host].pause(false),
            Self::CutOff => lan.cut_off(host, false),
            Self::Readdressed => {}
        }
    }
}

fn store(host: &Host) -> Client {
    host.client().with_path_prefix("/function/store")
}

fn wait_until_each_serves(lan: &Lan, requests: &Requests) {
    for host in &lan.hosts {
        lan.wait("the store to respond through each host", TIMEOUT, |_| {
            runtime().block_on(requests.is_served(&store(host))).then_some(())
        });
    }
}

#[test]
fn reads_and_writes_are_linearizable_under_faults() {
    let Some(mut lan) = start_bramble(HOSTS) else {
        return;
    };
    let leader = lan.wait_for_controllers(3, TIMEOUT);
    let deployment = json!({
        "service": "store",
        "source": {"runtime": "javascript", "files": {"handler.js": HANDLER}},
        "labels": {"com.openfaas.scale.min": "4", "com.openfaas.scale.max": "4"},
    });
    let response = lan.hosts[leader]
        .client()
        .post_json("/system/functions", &deployment);
    assert_eq!(response.status, 202, "{}", response.text());
    let (requests, stop) = (Requests::default(), CancellationToken::new());
    let _stop_guard = stop.clone().drop_guard();
    wait_until_each_serves(&lan, &requests);
    let clients = lan.hosts.iter().cycle().take(2 * HOSTS).map(|host| {
        let pause = Duration::from_millis(400);
        runtime().spawn(
            requests
                .clone()
                .run_client(store(host), fastrand::u64(..), pause, stop.clone()),
        )
    });
    let clients: Vec<_> = clients.collect();

    let faults = std::env::var("BRAMBLE_FAULTS").map_or(FAULTS.len(), |count| count.parse().unwrap());
    for (round, fault) in FAULTS.into_iter().cycle().take(faults).enumerate() {
        let leader = lan.wait_for_controllers(3, TIMEOUT);
        // Apply each kind of fault to the leader first, and then choose hosts at random.
        let host = if round < FAULTS.len() || fastrand::bool() {
            leader
        } else {
            fastrand::usize(..HOSTS)
        };
        println!("host {host} is {fault:?}, while {leader} leads");
        fault.begin(&mut lan, host);
        let before = requests.written();
        lan.wait("the others to continue", TIMEOUT, |_| {
            (requests.written() > before + 15).then_some(())
        });
        sleep(Duration::from_millis(fastrand::u64(..1000)));
        fault.end(&mut lan, host);
    }
    stop.cancel();
    for client in clients {
        runtime().block_on(client).unwrap();
    }
    wait_until_each_serves(&lan, &requests);

    println!(
        "{} writes were acknowledged during {faults} faults",
        requests.written()
    );
    requests.check().unwrap_or_else(|reason| panic!("{reason}"));
}
