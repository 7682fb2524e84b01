//! Damages Docker's databases, and runs the card's repair script as its unit would.

use std::{fs, os::unix::fs::FileExt as _, path::PathBuf, process::Command};

use rustix::process::Signal;
use serde_json::json;

use super::site::{Site, shell_image};
use crate::images::archive::two_layers;

const APP: &str = "services:
  keeper:
    image: tools:1
    command: [sleep, infinity]
    stop_signal: SIGKILL
    volumes: [data:/data]
    restart: unless-stopped
volumes:
  data:
";

fn data(site: &Site) -> PathBuf {
    site.rack.pis[0].drive.root.join("docker")
}

/// Runs the script after a failure with this `log`, and returns whether it has set anything aside.
fn repair(site: &Site, log: &str) -> bool {
    let host = &site.rack.lan.hosts[0];
    host.repair_docker(&host.root().join("run/bramble-docker"), log)
}

#[test]
fn docker_starts_again_after_its_records_were_damaged_but_not_for_ever() {
    let Some(mut site) = Site::new(1) else { return };
    fs::create_dir_all(site.rack.lan.hosts[0].root()).unwrap();
    site.rack.start_all();
    site.push(&shell_image("tools:1", ""));
    site.push(&two_layers("page:1", "whole", 1));
    site.deploy_image("page", "page:1");
    site.rack
        .change("PUT", "/api/v1/apps/files", &json!({"compose": APP}));
    site.rack.wait_for_status("files", "running");
    site.rack.exec("files", "echo kept >/data/note");
    for log in [
        "failed to start daemon: write metadata.db: no space left on device; invalid database",
        "failed to start daemon: error while opening volume store metadata database: timeout",
        "unable to configure the Docker daemon with file daemon.json: invalid character 'x'",
        "failed to start daemon: Couldn't create reference store repository: invalid character 'x'",
    ] {
        assert!(!repair(&site, log), "{log}");
    }

    // The first two pages of such a database say where its data is.
    for (database, start) in [
        ("volumes/metadata.db", 8192),
        ("network/files/local-kv.db", 8192),
        ("volumes/metadata.db", 0),
    ] {
        site.responds("page", "whole");
        let old = site.rack.containers("files").remove(0).1;
        let pid = site
            .rack
            .engine(0)
            .docker(&["inspect", "-f", "{{.State.Pid}}", &old])
            .unwrap();
        let file = fs::File::options()
            .write(true)
            .open(data(&site).join(database))
            .unwrap();
        let docker = site.rack.bramble.lan.hosts[0].docker.as_mut().unwrap();
        docker.stop(Signal::KILL);
        let zeros = vec![0; usize::try_from(file.metadata().unwrap().len() - start).unwrap()];
        file.write_all_at(&zeros, start).unwrap();
        let log = docker.fail_to_start();
        assert!(repair(&site, &log), "{log}");
        site.rack.wait("the old container to end", || {
            !fs::exists(format!("/proc/{pid}/cwd")).unwrap()
        });

        site.rack.bramble.lan.hosts[0]
            .docker
            .as_mut()
            .unwrap()
            .start_again();
        site.rack
            .wait("a new container", || !site.rack.containers("files").is_empty());
        assert_eq!(site.rack.exec("files", "cat /data/note"), "kept");
    }
    site.responds("page", "whole");
    site.rack.wait("the report", || {
        site.activity().contains("its records were damaged")
    });
    assert!(!repair(&site, "failed to start daemon: invalid database"));
}

#[test]
fn docker_starts_again_after_a_cut_while_it_deleted_a_network() {
    let Some(mut site) = Site::new(1) else { return };
    fs::create_dir_all(site.rack.lan.hosts[0].root()).unwrap();
    site.rack.start_all();
    site.push(&shell_image("tools:1", ""));
    site.rack
        .change("PUT", "/api/v1/apps/files", &json!({"compose": APP}));
    site.rack.wait_for_status("files", "running");
    site.rack.exec("files", "echo kept >/data/note");

    // Docker stores a network without its addresses just before it deletes it. Renaming the field has the same effect.
    let database = data(&site).join("network/files/local-kv.db");
    let docker = site.rack.bramble.lan.hosts[0].docker.as_mut().unwrap();
    docker.stop(Signal::KILL);
    let mut sed = Command::new("sed");
    sed.args(["-i", "s/ipamV4Info/ipamV4Gone/g"]).arg(database);
    assert!(sed.status().unwrap().success());
    let log = docker.fail_to_start();
    assert!(log.contains("reservePools"), "{log}");
    assert!(repair(&site, &log), "{log}");

    let docker = site.rack.bramble.lan.hosts[0].docker.as_mut().unwrap();
    docker.start_again();
    site.rack
        .wait("a new container", || !site.rack.containers("files").is_empty());
    assert_eq!(site.rack.exec("files", "cat /data/note"), "kept");
}

#[test]
fn docker_needs_no_repair_after_a_cut_that_follows_an_app_s_start() {
    let Some(mut site) = Site::start(1) else { return };
    site.push(&shell_image("tools:1", ""));
    site.rack
        .change("PUT", "/api/v1/apps/files", &json!({"compose": APP}));
    site.rack.wait_for_status("files", "running");
    // The first start syncs the card for other reasons too.
    for (action, status) in [("stop", "stopped"), ("start", "running")] {
        site.rack
            .change("POST", &format!("/api/v1/apps/files/{action}"), &json!({}));
        site.rack.wait_for_status("files", status);
    }
    site.rack.cut_power(0);
    site.rack.power_on(0);
    assert_eq!(
        site.rack.bramble.lan.hosts[0].docker.as_mut().unwrap().failure(),
        None
    );
    site.rack.wait_for_status("files", "running");
}
