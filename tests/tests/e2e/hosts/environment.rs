//! The settings that a card passes to its node through the system.

use std::os::unix::fs::symlink;

use serde_json::json;
use tests::hosts::Lan;

use super::{CARD, FOUNDING, SOON};

fn one_node(environment: &[(&'static str, String)]) -> Option<Lan> {
    let mut lan = Lan::lay()?;
    lan.add(1, CARD);
    lan.hosts[0].environment = environment.to_vec();
    lan.hosts[0].power_on_alone();
    lan.wait_for_one_bramble(FOUNDING);
    Some(lan)
}

#[test]
fn schedules_use_the_cards_time_zone() {
    // On a card, /etc/localtime links to a link in /run.
    let folder = tempfile::tempdir().unwrap();
    let [etc, run] = ["etc", "run"].map(|name| folder.path().join(name));
    symlink("/usr/share/zoneinfo/Asia/Tokyo", &run).unwrap();
    symlink(run, &etc).unwrap();
    let Some(lan) = one_node(&[("TZ", etc.display().to_string())]) else {
        return;
    };
    let client = lan.hosts[0].client().patient(SOON);
    let bell =
        json!({"service": "bell", "image": "bramble/env:latest", "annotations": {"schedule": "0 8 * * *"}});
    assert_eq!(client.post_json("/system/functions", &bell).status, 202);
    let next = &client.get("/api/v1/functions/openfaas-fn/bell").json()["trigger"]["next"];
    assert!(next.as_str().unwrap().ends_with("T23:00:00Z"), "{next}");
}
