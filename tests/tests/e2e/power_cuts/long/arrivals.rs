//! Cuts the power while images arrive, so that all unsynced writes are lost.

use std::{fs, io::Write as _, thread, time::Duration};

use serde_json::json;
use tests::{demo::Client, hosts::Drive};
use wait::Wait;

use super::site::{Site, TIMEOUT, deploy};
use crate::images::archive::two_layers;

/// Docker's records of layers and of images.
const LAYERS: &str = "docker/image/overlay2/layerdb/sha256";
const IMAGES: &str = "docker/image/overlay2/imagedb/content/sha256";

/// A layer of this size keeps Docker busy for long enough to cut the power.
const PADDING: usize = 64 << 20;

/// Starts `work`, and cuts the power as soon as Docker has added one of its `records`.
fn cut_during(site: &mut Site, records: &str, work: impl FnOnce(&Client) + Send) {
    let (folder, client) = (site.rack.pis[0].drive.root.join(records), site.client());
    let count = || fs::read_dir(&folder).unwrap().count();
    let before = count();
    thread::scope(|scope| {
        scope.spawn(|| work(&client));
        let wait = Wait::up_to(TIMEOUT).every(Duration::from_millis(1));
        wait.until("a new record", || count() > before);
        site.rack.power_cycle(0);
    });
}

#[test]
fn cut_keeps_a_synced_file_and_loses_an_unsynced_one() {
    for (commits_journal, expected) in [(false, None), (true, Some(String::new()))] {
        let mut drive = Drive::mount();
        let mut synced = fs::File::create(drive.root.join("synced")).unwrap();
        synced
            .write_all(b"kept")
            .and_then(|()| synced.sync_all())
            .unwrap();
        fs::write(drive.root.join("unsynced"), "lost").unwrap();
        if commits_journal {
            drive.commit_journal();
        }
        drive.cut_power(|| drop(synced));
        let read = |name| fs::read_to_string(drive.root.join(name)).ok();
        assert_eq!(read("synced").as_deref(), Some("kept"));
        assert_eq!(read("unsynced"), expected);
    }
}

#[test]
fn runtime_works_after_a_cut_while_its_image_is_created() {
    let Some(mut site) = Site::start(1) else { return };
    let source = json!({"runtime": "python", "files": {"handler.py": "print('hello')"}});
    let deployment = json!({"service": "hello", "source": source});
    cut_during(&mut site, IMAGES, |client| deploy(client, &deployment));
    site.responds("hello", "hello\n");
}

#[test]
fn acknowledged_image_survives_a_cut() {
    let Some(mut site) = Site::start(1) else { return };
    site.push(&two_layers("page:1", "whole", 1));
    site.rack.power_cycle(0);
    site.deploy_image("page", "page:1");
    site.responds("page", "whole");
}

#[test]
fn interrupted_push_can_be_repeated_and_spares_the_image_that_it_was_to_replace() {
    let Some(mut site) = Site::start(1) else { return };
    let mut previous = "first";
    site.push(&two_layers("page:latest", previous, 1));
    for (records, page) in [(LAYERS, "second"), (IMAGES, "third")] {
        let archive = two_layers("page:latest", page, PADDING);
        cut_during(&mut site, records, |client| {
            client.try_send("POST", "/api/v1/images", archive.clone());
        });
        // The node has checked its images once it runs a function.
        site.deploy_image(previous, "page:latest");
        site.responds(previous, previous);

        site.push(&archive);
        site.deploy_image(&format!("{page}-again"), "page:latest");
        site.responds(&format!("{page}-again"), page);
        previous = page;
    }
}
