//! A bramble on cards, and the requests that these tests share.

use std::{fs, time::Duration};

use serde_json::{Value, json};
use tests::{demo::Client, rack::Rack};
use wait::Wait;

use crate::images::{archive::with_programs, lock_docker};

pub(super) const TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct Site {
    pub(super) rack: Rack,
    _lock: fs::File,
}

impl Site {
    /// Returns `count` Pis that are off.
    pub(super) fn new(count: usize) -> Option<Self> {
        let _lock = lock_docker()?;
        Rack::new(count).map(|rack| Self { rack, _lock })
    }

    pub(super) fn start(count: usize) -> Option<Self> {
        let mut site = Self::new(count)?;
        site.rack.start_all();
        Some(site)
    }

    pub(super) fn client(&self) -> Client {
        self.rack.lan.hosts[0].client().with_timeout(TIMEOUT)
    }

    /// Pushes an image, and returns the Pi that has received it.
    pub(super) fn push(&self, archive: &[u8]) -> usize {
        let response = self.client().post("/api/v1/images", archive.to_vec());
        assert!(response.status.is_success(), "{}", response.text());
        let mut pis = 0..self.rack.pis.len();
        pis.find(|pi| response.json()["node"] == self.rack.name(*pi))
            .unwrap()
    }

    pub(super) fn deploy_image(&self, name: &str, image: &str) {
        deploy(&self.client(), &json!({"service": name, "image": image}));
    }

    /// Returns the deployment of a function that runs on one Pi.
    pub(super) fn on_pi(&self, pi: usize, name: &str, image: &str) -> Value {
        let constraint = format!("node={}", self.rack.name(pi));
        json!({"service": name, "image": image, "constraints": [constraint]})
    }

    /// Asserts that the function's first successful response is `expected`.
    #[track_caller]
    pub(super) fn responds(&self, name: &str, expected: &str) {
        let client = self.client().with_timeout(Duration::from_secs(15));
        let response = Wait::up_to(TIMEOUT).until_or_explain(
            &format!("a response from {name}"),
            || match client.try_send("GET", &format!("/function/{name}"), "") {
                Some(response) if response.status == 200 => Ok(response),
                response => Err(format!(
                    "{:.300}",
                    response.map(|response| response.text()).unwrap_or_default()
                )),
            },
            || {
                client
                    .get(&format!("/api/v1/functions/openfaas-fn/{name}"))
                    .text()
            },
        );
        let text = response.text();
        assert!(text == expected, "{name} sent {} bytes: {text:.100}", text.len());
    }

    pub(super) fn activity(&self) -> String {
        self.rack
            .send("GET", "/api/v1/activity?limit=200", &Value::Null)
            .text()
    }
}

pub(super) fn deploy(client: &Client, deployment: &Value) {
    Wait::up_to(TIMEOUT).until("the deployment to be accepted", || {
        let response = client.try_send("POST", "/system/functions", deployment.to_string());
        response.filter(|response| matches!(response.status.as_u16(), 202 | 409))
    });
}

/// Returns an image with a shell and a few tools, and with `version` in the variable `VERSION`.
pub(super) fn shell_image(name: &str, version: &str) -> Vec<u8> {
    let programs = ["sh", "cat", "sleep", "sync", "head", "md5sum"].map(|name| format!("/usr/bin/{name}"));
    let settings = json!({"Env": ["PATH=/usr/bin", format!("VERSION={version}")]});
    with_programs(name, &programs.each_ref().map(String::as_str), &settings)
}
