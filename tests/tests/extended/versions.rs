//! Two versions of the program in one bramble, as while it is updated: the one that was released before, and this one. Real
//! processes, with the process engine.
//!
//! `make test-all` builds the released one and runs this: `scripts/test-all versions`.

use std::{collections::BTreeSet, path::PathBuf};

use serde_json::{Value, json};
use tests::{
    demo::{program, wait_for},
    table::{KEY, Pi, Table},
};

/// The program that was released before.
fn released() -> PathBuf {
    let program = std::env::var_os("BRAMBLE_RELEASED");
    program.expect("`scripts/test-all versions` names it").into()
}

/// The Pi that leads, once all run a controller that votes, and say the same.
fn leader(table: &Table) -> usize {
    let leader_of = |pi: &Pi| {
        let nodes = pi.nodes();
        // The released version does not tell who votes.
        let well = nodes
            .iter()
            .filter(|it| it["controller"] == true && it["votes"] != false && it["phase"] == "up");
        let leader = nodes.iter().find(|node| node["leader"] == true)?;
        let address = leader["address"].as_str()?.parse().ok()?;
        let place = table.pis.iter().position(|pi| pi.node_port == address)?;
        (well.count() == table.pis.len()).then_some(place)
    };
    wait_for("one leader that all follow", || {
        let leaders: Option<BTreeSet<usize>> = table.pis.iter().map(leader_of).collect();
        leaders.filter(|leaders| leaders.len() == 1)?.pop_first()
    })
}

/// Waits until a function has a ready replica on every Pi, and answers at each.
fn serves_everywhere(table: &Table, name: &str) {
    wait_for(&format!("{name} to be ready on every Pi"), || {
        let path = format!("/api/v1/functions/openfaas-fn/{name}");
        let answer = table.pis[0].admin().try_send("GET", &path, "")?;
        let function: Value = (answer.status == 200).then(|| answer.json())?;
        let placements = function["placements"].as_array()?;
        let ready = placements
            .iter()
            .filter(|placement| placement["phase"] == "ready");
        let nodes: BTreeSet<&str> = ready.filter_map(|placement| placement["node"].as_str()).collect();
        (nodes.len() == table.pis.len()).then_some(())
    });
    for pi in &table.pis {
        wait_for(&format!("{name} to answer"), || {
            let answer = pi.client().try_send("GET", &format!("/function/{name}"), "")?;
            (answer.status == 200).then_some(())
        });
    }
}

/// Every Pi takes a change, and all carry it out.
fn takes_changes(table: &Table, round: &str) {
    for (place, pi) in table.pis.iter().enumerate() {
        let name = format!("{round}-{place}");
        let function = json!({
            "service": name,
            "image": "bramble/env:latest",
            "labels": {"com.openfaas.scale.min": table.pis.len().to_string()},
        });
        let answer = pi.admin().post_json("/system/functions", &function);
        assert_eq!(answer.status, 202, "{}", answer.text());
        serves_everywhere(table, &name);
    }
}

/// `founder` founds a bramble and leads it, the other version joins it and takes over; then all are updated.
fn live_together(founder: PathBuf, other: PathBuf) {
    let mut table = Table::set(3, KEY);
    for (place, pi) in table.pis.iter_mut().enumerate() {
        pi.program = if place == 0 {
            founder.clone()
        } else {
            other.clone()
        };
    }
    table.pis[0].power_on();
    table.pis[0].first_visit();
    table.pis[1..].iter_mut().for_each(Pi::power_on);
    assert_eq!(leader(&table), 0);
    wait_for("all to get a vote", || {
        let log = table.pis[0].log();
        let steps = log.lines().filter(|line| line.contains("SetVoters"));
        let mut voters = steps.map(|step| step.matches("NodeId").count());
        voters.any(|voters| voters == table.pis.len()).then_some(())
    });
    takes_changes(&table, "first");

    table.pis[0].end();
    wait_for("another to lead", || {
        let nodes = table.pis[1].nodes();
        let leader = nodes.iter().find(|node| node["leader"] == true)?;
        (leader["address"] != table.pis[0].node_port.to_string()).then_some(())
    });
    table.pis[0].power_on();
    assert_ne!(leader(&table), 0);
    takes_changes(&table, "second");

    for place in 0..table.pis.len() {
        if table.pis[place].program != program() {
            table.pis[place].end();
            table.pis[place].program = program();
            table.pis[place].power_on();
            leader(&table);
        }
    }
    takes_changes(&table, "third");
    for name in [
        "first-0", "first-1", "first-2", "second-0", "second-1", "second-2",
    ] {
        serves_everywhere(&table, name);
    }
    for pi in &table.pis {
        let log = pi.log();
        let complaint = log
            .lines()
            .find(|line| line.contains("update this node") || line.contains("is damaged"));
        assert_eq!(complaint, None);
    }
}

#[test]
fn this_version_joins_a_released_one_and_takes_over() {
    live_together(released(), program());
}

#[test]
fn a_released_version_joins_this_one_and_takes_over() {
    live_together(program(), released());
}
