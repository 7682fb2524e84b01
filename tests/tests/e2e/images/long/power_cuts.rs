//! Cuts the power while images arrive, so that all unsynced writes are lost.

use std::{fs, io::Write as _, thread, time::Duration};

use serde_json::{Value, json};
use tests::{
    demo::Client,
    hosts::{Drive, Rack},
};
use wait::Wait;

use crate::images::{archive::two_layers, lock_docker};

const TIMEOUT: Duration = Duration::from_secs(120);

/// Docker's records of layers and of images.
const LAYERS: &str = "docker/image/overlay2/layerdb/sha256";
const IMAGES: &str = "docker/image/overlay2/imagedb/content/sha256";

/// A layer of this size keeps Docker busy for long enough to cut the power.
const PADDING: usize = 64 << 20;

/// A bramble of one Pi.
struct Alone {
    rack: Rack,
    _lock: fs::File,
}

impl Alone {
    fn start() -> Option<Self> {
        let _lock = lock_docker()?;
        Rack::start(1).map(|rack| Self { rack, _lock })
    }

    fn cut_power(&mut self) {
        self.rack.power_cycle(0);
    }

    /// Starts `work`, and cuts the power as soon as Docker has added one of its `records`.
    fn cut_during(&mut self, records: &str, work: impl FnOnce(&Client) + Send) {
        let (folder, client) = (self.rack.pis[0].drive.root.join(records), self.client());
        let count = || fs::read_dir(&folder).unwrap().count();
        let before = count();
        thread::scope(|scope| {
            scope.spawn(|| work(&client));
            let wait = Wait::up_to(TIMEOUT).every(Duration::from_millis(1));
            wait.until("a new record", || count() > before);
            self.cut_power();
        });
    }

    fn client(&self) -> Client {
        self.rack.lan.hosts[0].client()
    }

    fn push(&self, archive: &[u8]) {
        let response = self
            .client()
            .with_timeout(TIMEOUT)
            .post("/api/v1/images", archive.to_vec());
        assert!(response.status.is_success(), "{}", response.text());
    }

    fn deploy_image(&self, name: &str, image: &str) {
        deploy(&self.client(), &json!({"service": name, "image": image}));
    }

    /// Asserts that the function's first successful response is `expected`.
    #[track_caller]
    fn responds(&self, name: &str, expected: &str) {
        let client = self.client();
        let response = Wait::up_to(TIMEOUT).until_or_explain(
            "a response",
            || {
                let response = client.try_send("GET", &format!("/function/{name}"), "");
                response.filter(|response| response.status == 200)
            },
            || {
                client
                    .get(&format!("/api/v1/functions/openfaas-fn/{name}"))
                    .text()
            },
        );
        assert_eq!(response.text(), expected);
    }
}

fn deploy(client: &Client, deployment: &Value) {
    Wait::up_to(TIMEOUT).until("the deployment to be accepted", || {
        let response = client.try_send("POST", "/system/functions", deployment.to_string());
        response.filter(|response| matches!(response.status.as_u16(), 202 | 409))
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
    let Some(mut alone) = Alone::start() else { return };
    let source = json!({"runtime": "python", "files": {"handler.py": "print('hello')"}});
    let deployment = json!({"service": "hello", "source": source});
    alone.cut_during(IMAGES, |client| deploy(client, &deployment));
    alone.responds("hello", "hello\n");
}

#[test]
fn acknowledged_image_survives_a_cut() {
    let Some(mut alone) = Alone::start() else { return };
    alone.push(&two_layers("page:1", "whole", 1));
    alone.cut_power();
    alone.deploy_image("page", "page:1");
    alone.responds("page", "whole");
}

#[test]
fn interrupted_push_can_be_repeated_and_spares_the_image_that_it_was_to_replace() {
    let Some(mut alone) = Alone::start() else { return };
    let mut previous = "first";
    alone.push(&two_layers("page:latest", previous, 1));
    for (records, page) in [(LAYERS, "second"), (IMAGES, "third")] {
        let archive = two_layers("page:latest", page, PADDING);
        alone.cut_during(records, |client| {
            client.try_send("POST", "/api/v1/images", archive.clone());
        });
        // The node has checked its images once it runs a function.
        alone.deploy_image(previous, "page:latest");
        alone.responds(previous, previous);

        alone.push(&archive);
        alone.deploy_image(&format!("{page}-again"), "page:latest");
        alone.responds(&format!("{page}-again"), page);
        previous = page;
    }
}
