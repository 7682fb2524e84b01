//! Faults in one Pi's hardware, network or settings.

use api::nodes::sensors::{ADDRESS_IN_USE_FILE, WIFI_CLIENTS_FILE};
use serde_json::json;
use tests::advice::{Cleared, Row};

use super::{HEALTHY_MIB, restart, start, write};
use crate::env;

pub(super) const TEMPERATURE: &str = "sys/class/thermal/thermal_zone0/temp";

/// A fault that shows in one system file, and ends as soon as its cause is removed.
fn fixed_at_once(row: Row, file: &str, faulty: &str, healthy: &str) -> Cleared {
    let mut owner = start(row, 1);
    write(&owner.pis, 0, file, faulty);
    owner.sees_problem();
    write(&owner.pis, 0, file, healthy);
    owner.sees_it_clear()
}

/// A fault that shows in one system file, and whose fix includes a restart.
fn fixed_with_restart(row: Row, file: &str, faulty: &str, healthy: &str) -> Cleared {
    let mut owner = start(row, 1);
    write(&owner.pis, 0, file, faulty);
    let problem = owner.sees_problem();
    write(&owner.pis, 0, file, healthy);
    restart(&mut owner, &problem);
    owner.sees_it_clear()
}

pub(super) fn weak_power_supply(row: Row) -> Cleared {
    fixed_with_restart(
        row,
        "sys/devices/platform/soc/soc:firmware/get_throttled",
        "50005",
        "0",
    )
}

pub(super) fn lost_end_of_log(row: Row) -> Cleared {
    let mut owner = start(row, 1);
    let secret = serde_json::json!({"name": "forgotten", "value": "x"});
    owner.pis.change(0, "POST", "/system/secrets", &secret);
    owner.pis.advance(std::time::Duration::from_secs(2));
    owner.pis.unplug(0);
    owner.pis.lose_log_from(0, "forgotten");
    owner.pis.power_on(0);
    owner.pis.advance(std::time::Duration::from_secs(5));
    // The warning outlives a second power cut.
    owner.pis.unplug(0);
    owner.pis.power_on(0);
    let problem = owner.sees_problem();
    assert!(
        problem.to_string().contains("Changes made between 2"),
        "{problem}"
    );
    // It also outlives an orderly restart.
    restart(&mut owner, &problem);
    owner.pis.advance(std::time::Duration::from_mins(3));
    owner.sees_problem();
    owner.dismisses(&problem);
    restart(&mut owner, &problem);
    owner.sees_it_stay_away()
}

pub(super) fn overheating(row: Row) -> Cleared {
    fixed_at_once(row, TEMPERATURE, "101000", "50000")
}

pub(super) fn no_memory_limits(row: Row) -> Cleared {
    fixed_with_restart(row, "sys/fs/cgroup/cgroup.controllers", "cpu", "cpu memory")
}

pub(super) fn crowded_wifi(row: Row) -> Cleared {
    fixed_at_once(row, WIFI_CLIENTS_FILE, "8", "1")
}

pub(super) fn duplicate_address(row: Row) -> Cleared {
    fixed_with_restart(row, ADDRESS_IN_USE_FILE, "192.0.2.7", "")
}

pub(super) fn bad_cable(row: Row) -> Cleared {
    let mut owner = start(row, 1);
    for (file, text) in [("device", ""), ("operstate", "up"), ("speed", "10")] {
        write(&owner.pis, 0, &format!("sys/class/net/eth0/{file}"), text);
    }
    owner.sees_problem();
    write(&owner.pis, 0, "sys/class/net/eth0/speed", "1000");
    owner.sees_it_clear()
}

pub(super) fn low_memory(row: Row) -> Cleared {
    let mut owner = start(row, 1);
    owner.request("POST", "/system/functions", &env(1));
    let scale = |replicas: u32| json!({"serviceName": "env", "replicas": replicas});
    owner.request("POST", "/system/scale-function/env", &scale(2));
    owner.wait("two replicas", |owner| (owner.pis.replicas(0) == 2).then_some(()));
    owner.pis.set_available_memory(0, 40);
    owner.sees_problem();
    owner.request("POST", "/system/scale-function/env", &scale(1));
    owner.wait("fewer replicas", |owner| {
        (owner.pis.replicas(0) < 2).then_some(())
    });
    owner.pis.set_available_memory(0, HEALTHY_MIB);
    owner.sees_it_clear()
}

pub(super) fn greedy_function(row: Row) -> Cleared {
    let mut owner = start(row, 1);
    owner.pis.set_peak(0, 800);
    owner.request("POST", "/system/functions", &env(1));
    assert!(owner.sees_problem()["title"].to_string().contains("env"));
    let sleeper = json!({"service": "env", "image": "bramble/env:latest", "labels": {"com.openfaas.scale.zero": "true"}});
    owner.request("PUT", "/system/functions", &sleeper);
    owner.sees_it_clear()
}

pub(super) fn mistake_in_settings(row: Row) -> Cleared {
    const MISTAKE: &str = "light = 'disco'\n";
    let mut owner = start(row, 1);
    owner.pis.unplug(0);
    owner.pis.edit_settings(0, |card| format!("{MISTAKE}{card}"));
    owner.pis.power_on(0);
    let problem = owner.sees_problem();
    assert!(problem["text"].to_string().contains("disco"));
    owner.pis.edit_settings(0, |card| card.replace(MISTAKE, ""));
    restart(&mut owner, &problem);
    owner.sees_it_clear()
}

pub(super) fn host_firewall(row: Row) -> Cleared {
    let mut owner = start(row, 1);
    owner.request("POST", "/system/functions", &env(1));
    owner.pis.block_gateway(0, true);
    owner.sees_problem();
    owner.pis.block_gateway(0, false);
    owner.sees_it_clear()
}
