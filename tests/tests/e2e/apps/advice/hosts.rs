//! Faults in a host's Docker, card or network.

use std::fs;

use api::problems::ProblemKind;
use rustix::process::Signal;
use serde_json::{Value, json};
use tests::{
    advice::{Cleared, Owner, Pis as _, Row, subject},
    apps::Bramble,
    browser::Browser,
    hosts::{Host, Lan, Software},
    preload,
    table::KEY,
};

use super::leave_free;
use crate::apps::{
    FILES,
    long::{Mounted, recovery::sign_in, small_card},
    post, start,
};

/// Starts hosts without Docker, after calling `prepare` on the last one.
fn start_plain(row: Row, hosts: usize, prepare: impl FnOnce(&mut Host)) -> Option<Owner<Bramble>> {
    let mut lan = Lan::create()?;
    lan.add(hosts, &format!("engine = 'process'\n{KEY}"));
    prepare(&mut lan.hosts[hosts - 1]);
    lan.hosts[0].power_on_alone();
    lan.wait_for_one_bramble(wait::LIMIT);
    lan.hosts[1..].iter_mut().for_each(Host::power_on);
    lan.wait("all controllers", wait::LIMIT, |lan| {
        lan.hosts
            .iter()
            .all(|host| host.log().contains("started the controller"))
    });
    Some(Owner::new(row, Bramble { lan }))
}

pub(super) fn dead_docker(row: Row) -> Option<Cleared> {
    let mut owner = Owner::new(row, start(1)?);
    owner.pis.lan.hosts[0].docker.as_mut().unwrap().stop(Signal::KILL);
    let problem = owner.sees_problem();
    let path = format!("/api/v1/nodes/{}/power", subject(&problem));
    owner.request("POST", &path, &json!({"action": "reboot"}));
    // The node only exits. On a Pi, systemd then reboots.
    owner.wait("the node to exit", |owner| {
        owner
            .pis
            .exchange(0, "GET", "/healthz", &Value::Null)
            .is_none()
            .then_some(())
    });
    owner.pis.lan.hosts[0].unplug();
    owner.pis.lan.hosts[0].restore_power();
    Some(owner.sees_it_clear())
}

pub(super) fn damaged_image(row: Row) -> Option<Cleared> {
    let mut owner = Owner::new(row, start(1)?);
    owner.pis.push("tools");
    owner.pis.lan.hosts[0].run(&format!(
        "truncate --size=0 {}/docker/data/overlay2/*/diff/usr/bin/sleep",
        owner.pis.lan.hosts[0].folder().display()
    ));
    owner
        .unrelated
        .extend([ProblemKind::AppStopped, ProblemKind::AppCrashing]);
    owner.request("PUT", "/api/v1/apps/files", &json!({"compose": FILES}));
    let link = owner.sees_problem()["link"].as_str().unwrap().to_owned();
    let (browser, host) = (Browser::start(), &owner.pis.lan.hosts[0]);
    sign_in(&browser, host);
    browser.open(&format!("{}{link}", host.url()));
    browser.read("no other Pi has them: debian-tools:test");
    browser.select("Remove the damaged images");
    browser.select("Remove them for good?");
    browser.read("The damaged images were removed");
    owner.pis.push("tools");
    post(&owner.pis, "/api/v1/apps/files/start");
    owner.pis.wait_for_status("files", "running");
    Some(owner.sees_it_clear())
}

pub(super) fn full_card(row: Row) -> Option<Cleared> {
    let mut owner = start_plain(row, 2, |host| {
        small_card(host);
        // A virtual Pi reports hardware faults only if it has its own system files.
        fs::create_dir_all(host.root().join("proc")).unwrap();
        fs::write(
            host.root().join("proc/meminfo"),
            "MemTotal: 1048576 kB\nMemAvailable: 900000 kB\n",
        )
        .unwrap();
    })?;
    let card = Mounted::card_of(&owner.pis.lan.hosts[1]);
    leave_free(&owner.pis.lan.hosts[1], 60);
    let problem = owner.sees_problem();
    owner.replaces(subject(&problem), |bramble| {
        let host = &mut bramble.lan.hosts[1];
        host.unplug();
        host.run(&format!("umount --lazy {}/state", host.folder().display()));
        drop(card);
        host.power_on();
    });
    Some(owner.sees_it_clear())
}

pub(super) fn stalled_card(row: Row) -> Option<Cleared> {
    let library = preload::library("stalled_card");
    let marker = |host: &Host| host.folder().join("state/stalled");
    let mut owner = start_plain(row, 2, |host| {
        host.environment = vec![
            ("LD_PRELOAD", library.display().to_string()),
            ("STALL_FILE", marker(host).display().to_string()),
        ];
    })?;
    fs::write(marker(&owner.pis.lan.hosts[1]), "").unwrap();
    owner.request("POST", "/system/secrets", &json!({"name": "late", "value": "x"}));
    let problem = owner.sees_problem();
    // The controller also falls behind, which must not cause a second alert.
    owner.pis.pass(40);
    owner.replaces(subject(&problem), |bramble| {
        let host = &mut bramble.lan.hosts[1];
        host.unplug();
        fs::remove_dir_all(host.folder().join("state")).unwrap();
        host.power_on();
    });
    Some(owner.sees_it_clear())
}

pub(super) fn bramble_name_in_use(row: Row) -> Option<Cleared> {
    let mut owner = start_plain(row, 1, |_| {})?;
    // An unused bramble would choose another name automatically.
    owner.request("PUT", "/api/v1/name", &json!({"name": "Class 4b"}));
    owner.pis.lan.hosts[0].unplug();
    let _device = owner.pis.lan.resolver(Software::Avahi, "bramble");
    owner.pis.lan.hosts[0].power_on();
    owner.sees_problem();
    owner.request("PUT", "/api/v1/local-name", &json!({"name": "class-4b"}));
    Some(owner.sees_it_clear())
}
