//! Real node processes start, report to systemd, and survive being killed. `in_process` covers more failure scenarios.

use std::{collections::BTreeSet, os::unix::net::UnixDatagram, time::Instant};

use serde_json::json;
use tests::{
    demo::wait_for,
    table::{KEY, Pi, Table},
};

#[test]
fn node_sends_ready_and_watchdog_notifications_to_systemd() {
    let mut table = Table::new(1, KEY);
    let pi = &mut table.pis[0];
    let socket_path = pi.folder.join("notify");
    let systemd = UnixDatagram::bind(&socket_path).unwrap();
    systemd.set_read_timeout(Some(wait::LIMIT)).unwrap();
    pi.environment = vec![
        ("NOTIFY_SOCKET".to_owned(), socket_path.display().to_string()),
        ("WATCHDOG_USEC".to_owned(), "4000000".to_owned()),
    ];
    pi.power_on();
    let receive = || {
        let mut buffer = [0; 64];
        let length = systemd.recv(&mut buffer).unwrap();
        String::from_utf8(buffer[..length].to_vec()).unwrap()
    };
    assert_eq!(receive(), "READY=1\n");
    assert!(
        pi.client().try_send("GET", "/", "").is_some(),
        "the node responds once it is ready"
    );
    // Watchdog messages are sent in every state: while searching for other nodes, as a member, and without a leader.
    let beats = (0..5).filter(|_| receive() == "WATCHDOG=1\n").count();
    assert!(beats >= 3, "{beats}");
}

/// Starts a bramble of four Pis, three of which run controllers.
fn four_with_three_controllers() -> Table {
    let mut table = Table::new(4, KEY);
    table.power_on();
    table.pis[0].first_visit();
    wait_for("four nodes, three of which vote", || {
        let nodes = table.pis[0].nodes();
        let voters = nodes.iter().filter(|node| node["votes"] == true).count();
        let up = nodes.iter().filter(|node| node["phase"] == "up").count();
        ((voters, up) == (3, 4)).then_some(())
    });
    table
}

/// Returns the index of the first Pi whose node has this value in `field`.
fn pi_with(table: &Table, field: &str, value: bool) -> usize {
    let nodes = table.pis[0].nodes();
    let node = nodes
        .iter()
        .find(|node| node[field] == value)
        .expect("a matching node");
    let has_address = |pi: &Pi| node["address"] == pi.node_port.to_string();
    table
        .pis
        .iter()
        .position(has_address)
        .expect("every node has a Pi")
}

#[test]
fn bramble_still_accepts_changes_and_calls_after_losing_its_leader() {
    let mut table = four_with_three_controllers();
    let deployment =
        json!({"service": "env", "image": "bramble/env:latest", "labels": {"com.openfaas.scale.min": "3"}});
    let response = table.pis[0].admin().post_json("/system/functions", &deployment);
    assert_eq!(response.status, 202, "{}", response.text());
    wait_for("three replicas", || {
        let function = table.pis[0].admin().get("/system/function/env").json();
        (function["availableReplicas"] == 3).then_some(())
    });
    let (leader, worker) = (
        pi_with(&table, "leader", true),
        pi_with(&table, "controller", false),
    );
    let hop_client = table.pis[worker].admin();
    let hop_client = hop_client
        .with("Keep-Alive", "300")
        .with("TE", "gzip")
        .with("Proxy-Connection", "keep-alive");
    assert_eq!(
        hop_client.get("/system/info").status,
        200,
        "requests with hop-by-hop headers reach the leader"
    );
    let page = table.pis[leader].admin_in_portal();
    table.pis[leader].unplug();
    let started = Instant::now();
    // This node has no copy of the replicated state, and has only been in contact with the dead leader.
    let other = &table.pis[worker];
    let (mut failed, mut refused) = (0, 0);
    wait_for("a change to be accepted again", || {
        let invoked = other.client().try_send("GET", "/function/env", "");
        failed += usize::from(invoked.is_none_or(|response| response.status != 200));
        let change = json!({"serviceName": "env", "replicas": 2}).to_string();
        let response = other
            .admin()
            .try_send("POST", "/system/scale-function/env", change)?;
        refused += usize::from(response.status != 202);
        (response.status == 202).then_some(())
    });
    println!(
        "changes are accepted again {:?} after the leader lost its power",
        started.elapsed()
    );
    // Each change request waits more than a second for a leader before it is rejected, so only about one per second can
    // fail.
    assert!(
        refused as u64 <= 3 + started.elapsed().as_secs(),
        "{refused} were refused instead of waiting for a new leader"
    );
    assert_eq!(failed, 0, "calls are unaffected");
    wait_for("another node to lead", || {
        let nodes = other.nodes();
        nodes
            .iter()
            .any(|node| node["leader"] == true && node["phase"] == "up")
            .then_some(())
    });
    let session = page.at(&other.portal()).get("/api/v1/session");
    assert_eq!(session.json()["user"], "admin", "people stay signed in");
    // The former leader rejoins with the same identity.
    table.pis[leader].power_on();
    let other = &table.pis[worker];
    wait_for("all four to be up again", || {
        let nodes = other.nodes();
        (nodes.iter().filter(|node| node["phase"] == "up").count() == 4).then_some(())
    });
}

#[test]
fn changes_survive_a_power_cut_that_damages_the_leaders_log() {
    let mut table = four_with_three_controllers();
    let deploy = |pi: &Pi, name: &str| {
        let deployment = json!({"service": name, "image": "bramble/env:latest"});
        let response = pi.admin().post_json("/system/functions", &deployment);
        assert_eq!(response.status, 202, "{}", response.text());
    };
    let page = table.pis[0].admin_in_portal();
    deploy(&table.pis[0], "kept");
    let leader = pi_with(&table, "leader", true);
    deploy(&table.pis[0], "acknowledged-last");
    // A change is acknowledged once two controllers have stored it. Wait for the third controller, so that a majority
    // still has the change after the leader loses the end of its log.
    wait_for("all three controllers to log the change", || {
        let logged = table.pis.iter().filter(|pi| pi.has_logged("acknowledged-last"));
        (logged.count() == 3).then_some(())
    });
    table.pis.iter_mut().for_each(Pi::unplug);
    table.pis[leader].lose_log_from("acknowledged-last");

    table.power_on();

    let functions = |pi: &Pi| -> Option<BTreeSet<String>> {
        let response = pi.admin().try_send("GET", "/system/functions", "")?;
        let functions = (response.status == 200).then(|| response.json())?;
        let names = functions
            .as_array()?
            .iter()
            .map(|function| function["name"].to_string());
        Some(names.collect())
    };
    wait_for("a leader", || functions(&table.pis[0]));
    deploy(&table.pis[0], "after");
    let all = ["kept", "acknowledged-last", "after"].map(|name| format!("\"{name}\""));
    wait_for("every Pi to know all three functions", || {
        let lists_all = |pi: &Pi| functions(pi).is_some_and(|listed| listed == BTreeSet::from(all.clone()));
        table.pis.iter().all(lists_all).then_some(())
    });
    wait_for("a function to respond again", || {
        let response = table.pis[1].client().try_send("GET", "/function/kept", "")?;
        (response.status == 200).then_some(())
    });
    wait_for("the same four nodes", || {
        (table.pis[2].nodes().len() == 4).then_some(())
    });
    let session = page.at(&table.pis[1].portal()).get("/api/v1/session");
    assert_eq!(session.json()["user"], "admin", "users stay signed in");
}

#[test]
fn invalid_settings_are_reported_but_do_not_prevent_startup() {
    let mut table = Table::new(
        1,
        "join-key = \"otter paper violet engine\"\nlight = 3\nthis is no setting\n",
    );
    table.power_on();
    let pi = &table.pis[0];
    pi.first_visit();
    let log = pi.log();
    for warning in [
        "line 3: unknown key `join-key`; did you mean `join_key`?",
        "line 4: light must be a list",
    ] {
        assert!(log.contains(warning), "{warning}: {log}");
    }
}
