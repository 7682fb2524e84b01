//! Damages images, and checks that a Pi replaces them or says why it cannot.

use std::fs;

use serde_json::{Value, json};

use super::site::{Site, deploy};
use crate::images::archive::two_layers;

/// Changes the card of a Pi that is off, and starts it again.
fn while_off(site: &mut Site, pi: usize, change: impl FnOnce(&Site)) {
    site.rack.pis[pi].drive.flush();
    site.rack.cut_power(pi);
    change(site);
    site.rack.power_on(pi);
    site.rack.wait_until_up();
}

fn empty(site: &Site, pi: usize, file: &str) {
    assert!(site.rack.pis[pi].empty_in_images(file) > 0);
}

fn wait_for_problem(site: &Site, text: &str) {
    site.rack.wait(text, || {
        site.rack
            .send("GET", "/api/v1/problems", &Value::Null)
            .text()
            .contains(text)
    });
}

fn wait_for_event(site: &Site, text: &str) {
    site.rack.wait(text, || site.activity().contains(text));
}

#[test]
fn runtime_that_fails_to_start_is_created_again_until_the_limit() {
    let Some(mut site) = Site::start(1) else { return };
    let source = json!({"runtime": "shell", "files": {"handler.sh": "echo hello"}});
    deploy(&site.client(), &json!({"service": "hello", "source": source}));
    site.responds("hello", "hello\n");
    while_off(&mut site, 0, |site| empty(site, 0, "fwatchdog"));
    site.responds("hello", "hello\n");
    wait_for_event(&site, "was damaged");

    for is_repaired in [true, false] {
        empty(&site, 0, "fwatchdog");
        let engine = site.rack.engine(0);
        for id in engine.docker(&["ps", "-q"]).unwrap().lines() {
            _ = engine.docker(&["rm", "-f", id]);
        }
        if is_repaired {
            site.responds("hello", "hello\n");
        } else {
            // The function may be asleep.
            site.client().try_send("GET", "/function/hello", "");
        }
    }
    wait_for_problem(&site, "no longer replaced automatically");
}

#[test]
fn image_that_starts_with_an_empty_file_is_found_after_an_update_and_copied_again() {
    let Some(mut site) = Site::start(2) else { return };
    let holder = site.push(&two_layers("page:1", "whole", 1));
    for (pi, name) in [(holder, "first"), (1 - holder, "second")] {
        deploy(&site.client(), &site.on_pi(pi, name, "page:1"));
        site.responds(name, "whole");
    }
    while_off(&mut site, holder, |site| {
        empty(site, holder, "says");
        // Without this record, the Pi checks all its images.
        _ = fs::remove_file(site.rack.pis[holder].drive.root.join("bramble/image-checks.json"));
    });
    wait_for_event(&site, "The image page:1 was damaged");
    site.responds("first", "whole");
}

#[test]
fn last_copy_waits_for_an_admin_and_never_starts() {
    let Some(mut site) = Site::start(1) else { return };
    // These share their first layer.
    let [used, idle] =
        [("page:1", 1), ("idle:1", 2)].map(|(name, padding)| two_layers(name, "whole", padding));
    site.push(&used);
    site.push(&idle);
    site.deploy_image("page", "page:1");
    site.responds("page", "whole");
    while_off(&mut site, 0, |site| empty(site, 0, "fwatchdog"));
    for image in ["page:1", "idle:1"] {
        site.rack.wait(image, || {
            let problems = site.rack.send("GET", "/api/v1/problems", &Value::Null).text();
            problems.contains("no other Pi has them") && problems.contains(image)
        });
    }

    while_off(&mut site, 0, |_| {});
    wait_for_problem(&site, "no other Pi has them");
    let refusal = site
        .client()
        .post("/api/v1/images", two_layers("new:1", "whole", 3));
    assert!(
        refusal.text().contains("bramble image remove --damaged"),
        "{}",
        refusal.text()
    );
    let images = site.rack.engine(0).docker(&["images"]).unwrap();
    assert!(images.contains("page") && images.contains("idle"), "{images}");
    assert_eq!(site.rack.engine(0).docker(&["ps", "-q"]).unwrap(), "");

    site.rack.change("DELETE", "/api/v1/images/damaged", &Value::Null);
    site.push(&used);
    site.responds("page", "whole");
}

#[test]
fn another_programs_image_is_named_but_not_removed() {
    let Some(mut site) = Site::start(1) else { return };
    let foreign = site.rack.lan.hosts[0].folder().join("foreign.tar");
    fs::write(&foreign, two_layers("theirs:1", "whole", 2)).unwrap();
    site.rack
        .engine(0)
        .docker(&["load", "-i", foreign.to_str().unwrap()])
        .unwrap();
    site.push(&two_layers("page:1", "whole", 1));
    while_off(&mut site, 0, |site| empty(site, 0, "fwatchdog"));
    site.deploy_image("page", "page:1");
    wait_for_problem(&site, "no other Pi has them");
    site.rack.change("DELETE", "/api/v1/images/damaged", &Value::Null);
    wait_for_problem(&site, "uses them: theirs:1");
    let refusal = site
        .rack
        .send("DELETE", "/api/v1/images/damaged", &Value::Null)
        .text();
    assert!(refusal.contains("belong to another program"), "{refusal}");

    site.rack.engine(0).docker(&["image", "rm", "theirs:1"]).unwrap();
    site.push(&two_layers("page:1", "whole", 1));
    site.responds("page", "whole");
}
