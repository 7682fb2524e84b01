//! Commands that admit, change and remove nodes, with their exact output.

use serde_json::Value;
use tests::{
    demo::wait_for,
    table::{KEY, PASSWORD, Pi, Table},
};

use crate::commands::operator::{CommandResult, Operator};

/// Waits until `pi` reports that this many nodes are up.
fn wait_until_up(pi: &Pi, count: usize) -> Vec<Value> {
    wait_for("the nodes to be up", || {
        let nodes = pi.nodes();
        (nodes.iter().filter(|node| node["phase"] == "up").count() == count).then_some(nodes)
    })
}

fn name(node: &Value) -> String {
    node["name"].as_str().unwrap().to_owned()
}

/// Returns the names of the leader and the other node in a two-node bramble.
fn leader_and_other(nodes: &[Value]) -> (String, String) {
    assert_eq!(nodes.len(), 2, "{nodes:#?}");
    let find_name = |is_leader: bool| name(nodes.iter().find(|node| node["leader"] == is_leader).unwrap());
    (find_name(true), find_name(false))
}

/// Waits until `host` lists `pi` as awaiting admission, and returns that entry. The entry is matched by fingerprint.
fn waiting_entry(host: &Pi, pi: &Pi) -> Value {
    wait_for("the Pi to request admission", || {
        let shown = pi.client().try_send("GET", "/ui/", "")?.text();
        let has_fingerprint = |node: &Value| shown.contains(node["fingerprint"].as_str().unwrap());
        host.waiting().into_iter().find(has_fingerprint)
    })
}

/// Splits `text` into lines and collapses the whitespace in each.
fn normalised_lines(text: &str) -> Vec<String> {
    let joined = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
    text.lines().map(joined).collect()
}

/// Asserts that the command fails with this exit code and message.
fn assert_fails(operator: &Operator, line: &str, code: i32, message: &str) {
    let result = operator.run(line);
    assert_eq!(
        (result.code, result.out.as_str()),
        (code, ""),
        "bramble {line}: {result:?}"
    );
    assert!(result.err.contains(message), "bramble {line}: {result:?}");
}

#[test]
fn nodes_command_admits_refuses_and_removes_nodes() {
    let mut table = Table::new(3, KEY);
    for pi in &table.pis[1..] {
        pi.edit_settings(|card| card.replace(KEY, ""));
    }
    table.pis[0].power_on();
    table.pis[0].first_visit();
    let operator = Operator::new();
    operator.log_in_at(&table.pis[0].portal(), PASSWORD);
    let CommandResult { code, out, err, .. } = operator.run("nodes waiting");
    assert_eq!(
        (code, out.as_str(), err.as_str()),
        (0, "", "No nodes are waiting.\n")
    );

    table.pis[1].power_on();
    table.pis[2].power_on();
    let host = &table.pis[0];
    let (wanted, unwanted) = (
        waiting_entry(host, &table.pis[1]),
        waiting_entry(host, &table.pis[2]),
    );
    let row = |node: &Value, note: &str| {
        let fingerprint = node["fingerprint"].as_str().unwrap();
        let row = format!(
            "{} {fingerprint} 127.0.0.1 1 GiB Raspberry Pi 4 Model B {note}",
            name(node)
        );
        row.trim_end().to_owned()
    };
    let mut shown = normalised_lines(&operator.succeeds("nodes waiting"));
    assert_eq!(shown.remove(0), "NAME FINGERPRINT ADDRESS MEMORY BOARD NOTE");
    shown.sort();
    let mut expected = [row(&wanted, ""), row(&unwanted, "")];
    expected.sort();
    assert_eq!(shown, expected);

    let early = ["login", "-g", &table.pis[2].portal(), "--password-stdin"];
    let CommandResult { code, err, .. } = operator.run_with_input(&early, PASSWORD);
    assert!(code == 1 && err.contains("is not ready yet: "), "{err}");
    assert!(!err.contains('<'), "the error contains HTML: {err}");

    let (wanted, unwanted) = (name(&wanted), name(&unwanted));
    let blinks = operator.succeeds(&format!("identify {wanted}"));
    assert_eq!(blinks, format!("The light on {wanted} will blink for 60 s.\n"));
    let identifies = |host: &Pi| -> Vec<Value> {
        let waiting = host.waiting().into_iter();
        waiting.filter(|node| node["identifies"] == true).collect()
    };
    assert_eq!(name(&identifies(host)[0]), wanted);
    operator.succeeds(&format!("identify {wanted} --stop"));
    assert_eq!(identifies(host), [] as [Value; 0]);
    assert_fails(
        &operator,
        "identify nobody",
        5,
        "node nobody not found in this bramble",
    );
    let refused = operator.succeeds(&format!("nodes refuse {unwanted}"));
    assert_eq!(refused, format!("Refused: {unwanted}.\n"));
    let again = format!("nodes admit {unwanted}");
    assert_fails(
        &operator,
        &again,
        5,
        &format!("no node named {unwanted} is waiting; run `bramble nodes waiting` to list waiting nodes"),
    );
    let admitted = operator.succeeds(&format!("nodes admit {wanted}"));
    assert_eq!(admitted, format!("Admitted: {wanted}.\n"));
    let (leader, other) = leader_and_other(&wait_until_up(host, 2));
    assert_eq!(other, wanted);
    assert_eq!(operator.run("nodes waiting").err, "No nodes are waiting.\n");

    assert_fails(
        &operator,
        &format!("nodes remove {leader}"),
        1,
        "this node is the leader",
    );
    assert_fails(
        &operator,
        "nodes remove nobody",
        5,
        "node nobody not found in this bramble",
    );
    let removed = operator.succeeds(&format!("nodes remove {wanted}"));
    assert_eq!(
        removed,
        format!(
            "Removed: {wanted}. Its replicas will stop, and it cannot rejoin until it is admitted again.\n"
        )
    );
    assert_eq!(operator.succeeds("nodes -q"), format!("{leader}\n"));
    let entry = wait_for("the node to request admission again", || {
        host.waiting().first().cloned()
    });
    let shown = normalised_lines(&operator.succeeds("nodes waiting"));
    assert_eq!(shown[1..], [row(&entry, "previously removed")]);
    operator.succeeds(&format!("nodes admit {wanted}"));
    assert_eq!(leader_and_other(&wait_until_up(host, 2)).1, wanted);
}

#[test]
fn admitting_all_nodes_needs_confirmation() {
    let mut table = Table::new(3, KEY);
    for pi in &table.pis[1..] {
        pi.edit_settings(|card| card.replace(KEY, ""));
    }
    table.pis[0].power_on();
    table.pis[0].first_visit();
    let operator = Operator::new();
    operator.log_in_at(&table.pis[0].portal(), PASSWORD);
    assert_eq!(
        operator.run("nodes admit --all").err,
        "No new nodes are waiting.\n"
    );
    assert_fails(&operator, "nodes admit desk --all", 2, "cannot be used with");

    table.pis[1].power_on();
    table.pis[2].power_on();
    let host = &table.pis[0];
    let names = [1, 2].map(|pi| name(&waiting_entry(host, &table.pis[pi])));
    let CommandResult { code, out, err, .. } = operator.run("nodes admit --all");
    assert!(code == 1 && err.contains("--yes"), "{err}");
    assert!(names.iter().all(|name| out.contains(name)), "{out}");
    assert!(host.waiting().iter().all(|node| node["identifies"] == false));
    assert_eq!(host.nodes().len(), 1);

    let out = operator.succeeds("nodes admit --all --yes");
    assert_eq!(out.matches("Admitted: ").count(), 2, "{out}");
    wait_until_up(host, 3);
}

#[test]
fn nodes_command_changes_node_settings() {
    let mut table = Table::new(2, KEY);
    table.pis[0].power_on();
    table.pis[0].first_visit();
    table.pis[1].power_on();
    let host = &table.pis[0];
    let (leader, other) = leader_and_other(&wait_until_up(host, 2));
    let operator = Operator::new();
    operator.log_in_at(&host.portal(), PASSWORD);
    // Returns the node's state and role from the output of `bramble nodes`.
    let shown = |node: &str| {
        let rows = normalised_lines(&operator.succeeds("nodes"));
        let row = rows
            .iter()
            .find(|row| row.starts_with(&format!("{node} ")))
            .unwrap();
        let (columns, _) = row.split_once(" 0 ").unwrap();
        columns[node.len() + 1..].to_owned()
    };

    let renamed = operator.succeeds(&format!("nodes rename {other} window"));
    assert_eq!(renamed, format!("{other} is now called window.\n"));
    assert_fails(
        &operator,
        &format!("nodes rename window {leader}"),
        1,
        &format!("another Pi is already named {leader}"),
    );
    assert_fails(
        &operator,
        "nodes rename window Window",
        1,
        "lowercase letters, digits and hyphens",
    );
    assert_fails(
        &operator,
        "nodes rename window bramble",
        1,
        "this name is reserved",
    );
    assert_fails(
        &operator,
        &format!("nodes rename {other} door"),
        5,
        &format!("node {other} not found in this bramble"),
    );
    assert_eq!(shown("window"), "up");

    let rows = [
        (
            "cordon window",
            "window is cordoned and accepts no new replicas. Existing replicas keep running.",
            "cordoned",
        ),
        ("uncordon window", "window accepts new replicas again.", "up"),
        (
            "controller window never",
            "window will not be a controller. If it is one now, another node will take over.",
            "up never",
        ),
        (
            "controller window as-fits",
            "The bramble will decide whether window is a controller.",
            "up",
        ),
    ];
    for (line, message, state) in rows {
        assert_eq!(
            operator.succeeds(&format!("nodes {line}")),
            format!("{message}\n")
        );
        assert_eq!(shown("window"), state, "after {line}");
    }
    assert_fails(
        &operator,
        "nodes controller window sometimes",
        2,
        "always, never, as-fits",
    );
    assert_fails(
        &operator,
        "nodes cordon nobody",
        5,
        "node nobody not found in this bramble",
    );

    let notice = format!(
        "Keep {leader} switched on. Without it, functions keep running, but no changes can be made.\n"
    );
    let shown_all = operator.succeeds("nodes");
    assert!(shown_all.contains(&notice), "{shown_all}");

    let auto_message = "The number of controllers depends on the number of nodes.\n";
    assert_eq!(
        operator.succeeds("nodes controllers"),
        format!("{auto_message}Current controllers: {leader}.\n")
    );
    assert_eq!(
        operator.succeeds("nodes controllers 1"),
        "The bramble is set to use 1 controller.\n"
    );
    assert_eq!(
        operator.succeeds("nodes controllers"),
        format!("The bramble is set to use 1 controller.\nCurrent controllers: {leader}.\n")
    );
    assert_fails(&operator, "nodes controllers 2", 2, "1, 3, 5 or auto");
    assert_eq!(operator.succeeds("nodes controllers auto"), auto_message);

    // A node whose controller setting is `always` replaces the current controller, and then becomes the leader.
    assert_eq!(
        operator.succeeds("nodes controller window always"),
        "window will become a controller as soon as possible.\n"
    );
    operator.succeeds(&format!("nodes controller {leader} never"));
    wait_for("the pinned node to become leader", || {
        (shown("window") == "up leader, always").then_some(())
    });
    wait_for("the former leader to stop its controller", || {
        (shown(&leader) == "up never").then_some(())
    });
}

#[test]
fn reflashed_pi_is_recognised_and_can_replace_its_old_node() {
    let mut table = Table::new(2, KEY);
    table.pis[0].power_on();
    table.pis[0].first_visit();
    table.pis[1].power_on();
    let (leader, old) = leader_and_other(&wait_until_up(&table.pis[0], 2));
    let operator = Operator::new();
    operator.log_in_at(&table.pis[0].portal(), PASSWORD);
    assert_fails(
        &operator,
        &format!("nodes replace {leader}"),
        1,
        "there is nothing to replace",
    );

    // The new card has the join key, so the Pi joins automatically.
    table.pis[1].flash();
    // Wait until the old node is down. Otherwise three nodes seem to be up, and the dead one can become a controller.
    wait_until_up(&table.pis[0], 1);
    table.pis[1].power_on();
    let offered = wait_for("the offer", || {
        let nodes = table.pis[0].nodes();
        nodes.iter().find(|node| node["replaces"] == old).map(name)
    });
    let offer = format!(
        "{offered} appears to be {old} with a new card. Run `bramble nodes replace {offered}` to make it take over as {old}.\n"
    );
    assert!(operator.succeeds("nodes").ends_with(&offer));
    assert_eq!(
        operator.succeeds(&format!("nodes replace {offered}")),
        format!("{offered} has taken over the name and settings of the node it replaces.\n")
    );
    assert_eq!(
        leader_and_other(&wait_until_up(&table.pis[0], 2)),
        (leader.clone(), old.clone())
    );

    // Without the join key, the Pi waits for admission.
    table.pis[1].flash();
    table.pis[1].edit_settings(|card| card.replace(KEY, ""));
    table.pis[1].power_on();
    let candidate = wait_for("the board to be recognised", || {
        let waiting = table.pis[0].waiting();
        waiting.iter().find(|node| node["replaces"] == old).map(name)
    });
    let shown = normalised_lines(&operator.succeeds("nodes waiting"));
    assert!(
        shown[1].ends_with(&format!("appears to be {old} with a new card")),
        "{shown:?}"
    );
    assert_eq!(
        operator.succeeds(&format!("nodes admit {candidate} --replace")),
        format!("Admitted: {candidate} takes over as {old}.\n")
    );
    assert_eq!(
        leader_and_other(&wait_until_up(&table.pis[0], 2)),
        (leader, old.clone())
    );

    // The guided command stops when it needs the new card, and continues from there.
    table.pis[1].flash();
    let status = format!("replace {old} --status");
    wait_for("the node to be marked as down", || {
        operator.succeeds(&status).contains("is offline").then_some(())
    });
    let started = operator.run(&format!("replace {old} --yes"));
    assert!(
        started.code == 1 && started.out.contains("Flash a new card"),
        "{started:?}"
    );
    table.pis[1].power_on();
    let advice = wait_for("the new card to be offered", || {
        let shown = operator.succeeds(&status);
        let (command, _) = shown
            .split_once("  bramble ")?
            .1
            .split_once("    # the same board")?;
        Some(command.to_owned())
    });
    let finished = operator.succeeds(&advice);
    assert!(
        finished.contains(&format!("{old} has been replaced.")),
        "{finished}"
    );
    assert_fails(
        &operator,
        &format!("replace {old} --cancel"),
        5,
        "is not being replaced",
    );
}
