//! Follows the advice for every kind of problem that in-process nodes can show. See `tests::advice`.

mod cards;
mod controllers;
mod coverage;
mod machine;
mod upkeep;

use std::fs;

use serde_json::{Value, json};
use tests::{
    advice::{Owner, Row, subject},
    in_process::Nodes,
    table::KEY,
};

tests::advice_table! {
    // Scenario                       Kind                  Alerts, and the advice that is followed
    machine::weak_power_supply,       Power,                1, "Then restart this Pi";
    machine::overheating,             Heat,                 1, "Add a heat sink or a fan";
    machine::low_memory,              Memory,               1, "Scale down its functions";
    machine::no_memory_limits,        MemoryLimitsOff,      1, "Add `cgroup_enable=memory`";
    machine::greedy_function,         MemoryOverused,       1, "Let it sleep";
    machine::bad_cable,               NetworkSlow,          1, "Try another cable";
    machine::crowded_wifi,            AccessPointFull,      1, "use a Wi-Fi router";
    machine::duplicate_address,       AddressInUse,         1, "Give each Pi its own address";
    machine::mistake_in_settings,     SettingsMistake,      1, "Correct `bramble.toml` on its card, then restart";
    machine::host_firewall,           GatewayBlocked,       1, "allow TCP ports 8080 and 8079";
    cards::dead_card,                 NodeLost,             1, "Replace this Pi";
    cards::read_only_card,            CardReadOnly,         1, "Replace this Pi";
    cards::worn_card,                 CardWorn,             1, "Replace this Pi";
    cards::read_only_system,          RootReadOnly,         1, "Download a backup before you restart";
    machine::lost_end_of_log,         ChangesLost,          1, "Then mute this problem";
    cards::file_system_errors,        CardErrors,           1, "Restart this Pi";
    controllers::dead_leader_of_two,  NoLeader,             1, "recover the bramble";
    controllers::unwritable_leader,   NoLeader,             1, "Leave them switched on";
    controllers::damaged_only_voter,  ControllerLost,       1, "Recover the bramble on another Pi";
    controllers::damaged_follower,    ControllerDamaged,    0, "If this happens again";
    controllers::lagging_follower,    ControllerBehind,     1, "Check its network connection and SD card";
    controllers::unwritable_log,      ControllerStopped,    1, "if the card has failed, replace it";
    controllers::too_old_follower,    NodeTooOld,           1, "under Settings > Updates";
    upkeep::failing_schedule,         ScheduleFailing,      1, "The next successful run clears this problem";
    upkeep::broken_update,            FunctionUpdateFailed, 1, "deploy a corrected version or the previous one";
    upkeep::misplaced_access_rule,    AccessRuleIgnored,    1, "Correct or remove the key";
    upkeep::damaged_file,             FileDamaged,          1, "Upload the file again";
    upkeep::unset_clock,              ClockNotSet,          1, "Set the clocks";
    upkeep::unformatted_stick,        BackupFailed,         1, "unplug the stick and plug it in again";
    upkeep::expiring_certificate,     CertificateExpiring,  1, "Upload a renewed certificate";
    upkeep::wrong_receiver,           NotificationsFailing, 0, "Check the network and the address";
    upkeep::unavailable_monitor,      HeartbeatFailing,     0, "The bramble keeps trying";
}

/// These alerts are due only after 10 and 70 minutes.
mod long {
    use super::{controllers, upkeep};

    tests::advice_table! {
        controllers::only_two_pis,    NoSpareController,    1, "Add a third Pi";
        upkeep::missing_stick,        BackupOverdue,        1, "Plug a USB stick into any Pi";
    }
}

const HEALTHY_MIB: u32 = 900;

/// Starts `count` Pis with simulated sensors. The first one founds the bramble.
fn start(row: Row, count: usize) -> Owner<Nodes> {
    start_some(row, Nodes::new(count, KEY), count)
}

/// Like [`start`], but leaves any further `nodes` switched off.
fn start_some(row: Row, mut nodes: Nodes, count: usize) -> Owner<Nodes> {
    (0..count).for_each(|node| nodes.set_available_memory(node, HEALTHY_MIB));
    nodes.power_on(0);
    nodes.first_visit(0);
    (1..count).for_each(|node| nodes.power_on(node));
    let role = if count < 3 { "controller" } else { "votes" };
    nodes.wait("all controllers", |nodes| {
        (nodes.up(0).iter().filter(|node| node[role] == true).count() == count).then_some(())
    });
    Owner::new(row, nodes)
}

/// Writes one of a node's simulated system files.
fn write(nodes: &Nodes, node: usize, file: &str, text: &str) {
    let file = nodes.machine(node).join(file);
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, text).unwrap();
}

/// Restarts the only Pi, as the portal does.
fn restart(owner: &mut Owner<Nodes>, problem: &Value) {
    let starts = |nodes: &Nodes| nodes.log(0).matches("started the controller").count();
    let before = starts(&owner.pis);
    let path = format!("/api/v1/nodes/{}/power", subject(problem));
    owner.request("POST", &path, &json!({"action": "reboot"}));
    owner.wait("the restart", |owner| (starts(&owner.pis) > before).then_some(()));
}

/// Starts a Pi with a new, healthy card.
fn change_card(nodes: &mut Nodes, node: usize) {
    nodes.flash(node);
    fs::remove_dir_all(nodes.machine(node)).unwrap();
    nodes.set_available_memory(node, HEALTHY_MIB);
    nodes.power_on(node);
}
