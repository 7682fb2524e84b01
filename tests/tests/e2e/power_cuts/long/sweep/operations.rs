//! The operations during which the sweep cuts the power.

use std::{process::Command, time::Duration};

use bytes::Bytes;
use fixtures::update::UpdateFile;
use serde_json::{Value, json};
use tests::{demo::Client, process::output};

use super::{
    super::{
        registry,
        site::{deploy, shell_image},
    },
    Sweep,
};
use crate::images::archive::{build_archive, two_layers};

pub(super) const APP: &str = "ledger";

const PASSPHRASE: &str = "otter-paper-violet-engine";

/// An operation's name, the number of Pis that it needs, and its steps.
type Operation = (&'static str, usize, fn(&mut Sweep));

/// The first deploys the app that others need.
pub(super) const OPERATIONS: [Operation; 11] = [
    ("first app", 1, deploy_app),
    ("push", 1, push),
    ("pull", 1, pull),
    ("build", 1, build),
    ("image copy", 2, copy),
    ("app deployment", 1, redeploy_app),
    ("app update", 1, update_app),
    ("app move", 2, move_app),
    ("standby copy", 2, make_standby_copy),
    ("restore", 1, restore),
    ("program update", 1, update_program),
];

/// A request that can be sent again.
struct Request(&'static str, String, Bytes);

impl Request {
    fn json(method: &'static str, path: &str, body: &Value) -> Self {
        Self(method, path.to_owned(), body.to_string().into())
    }

    fn send(&self, client: &Client) -> Result<Value, String> {
        let client = client.clone().with("x-bramble-passphrase", PASSPHRASE);
        let response = client
            .try_send(self.0, &self.1, self.2.clone())
            .ok_or("no response")?;
        let body = serde_json::from_slice(&response.body).unwrap_or(Value::Null);
        if response.status.is_success() && body["status"] != "failed" {
            Ok(body)
        } else {
            Err(response.text())
        }
    }
}

impl Sweep {
    /// Sends a request, and cuts within `millis`. Returns whether it was acknowledged.
    fn cut_during(&mut self, request: &Request, millis: u64) -> bool {
        let mut victims = self.pis();
        if victims.len() > 1 && self.random.bool() {
            victims.remove(self.random.usize(..victims.len()));
        }
        let outcome = self.cut(&victims, Duration::from_millis(millis), |client| {
            request.send(&client)
        });
        println!(
            "  {:.150}",
            outcome
                .as_ref()
                .map_or_else(Clone::clone, |_| "acknowledged".to_owned())
        );
        self.site.rack.wait_until_up();
        outcome.is_ok()
    }

    /// Like [`Self::cut_during`], but repeats the request if it was not acknowledged.
    fn insist(&mut self, request: &Request, millis: u64) {
        if !self.cut_during(request, millis) {
            self.repeat(|client| request.send(client));
        }
    }

    fn page(&mut self) -> String {
        String::from_iter((0..200_000).map(|_| self.random.alphanumeric()))
    }

    /// Returns a page, and an image with new layers that serves it.
    fn image(&mut self, name: &str) -> (String, Vec<u8>) {
        let page = self.page();
        let archive = two_layers(name, &page, self.random.usize(1..8_000_000));
        (page, archive)
    }

    /// Expects `page` from a new function, in place of the previous one of its kind.
    fn expect(&mut self, kind: &str, deployment: &Value, page: String) {
        deploy(&self.site.client(), deployment);
        for (old, _) in self.responses.extract_if(.., |name, _| name.starts_with(kind)) {
            self.site
                .rack
                .change("DELETE", "/system/functions", &json!({"functionName": old}));
        }
        self.responses
            .insert(deployment["service"].as_str().unwrap().to_owned(), page);
    }

    /// Deploys a function during a cut. If that was acknowledged, the function must exist.
    fn cut_deployment(&mut self, kind: &str, deployment: &Value, page: String) {
        if self.cut_during(&Request::json("POST", "/system/functions", deployment), 1200) {
            self.site.responds(deployment["service"].as_str().unwrap(), &page);
        }
        self.expect(kind, deployment, page);
    }

    /// Pushes a new version of the app's image, and returns the request that deploys it.
    fn new_app_version(&self) -> Request {
        let image = format!("ledger:{}", self.cuts);
        let archive = shell_image(&image, &self.cuts.to_string());
        let push = Request("POST", "/api/v1/images".to_owned(), archive.into());
        self.repeat(|client| push.send(client));
        let service = json!({
            "image": image,
            "command": ["sleep", "infinity"],
            "stop_signal": "SIGKILL",
            "volumes": ["data:/data"],
        });
        let compose = json!({"services": {"keeper": service}, "volumes": {"data": null}});
        Request::json(
            "PUT",
            &format!("/api/v1/apps/{APP}"),
            &json!({"compose": compose.to_string()}),
        )
    }

    /// Lets the app write and sync a file.
    fn write(&mut self, file: &str, bytes: usize) {
        let script = format!("cd /data; head -c {bytes} /dev/urandom >{file}; sync {file} .; md5sum *");
        self.files = self.exec(APP, &script);
    }

    fn write_entry(&mut self) {
        self.write(&format!("entry-{}", self.cuts), 50_000);
    }

    fn remove_app(&self, name: &str) {
        self.site.rack.change(
            "DELETE",
            &format!("/api/v1/apps/{name}?volumes=true"),
            &Value::Null,
        );
    }

    /// Returns the Pi that the app is not on.
    fn other_pi(&self) -> usize {
        1 - self.site.rack.wait_for_status(APP, "running")
    }
}

fn push(sweep: &mut Sweep) {
    let name = format!("pushed-{}", sweep.cuts);
    let (page, archive) = sweep.image(&format!("{name}:1"));
    sweep.insist(
        &Request("POST", "/api/v1/images".to_owned(), archive.into()),
        1200,
    );
    sweep.expect(
        "pushed",
        &json!({"service": name, "image": format!("{name}:1")}),
        page,
    );
}

fn pull(sweep: &mut Sweep) {
    let name = format!("pulled-{}", sweep.cuts);
    let (page, archive) = sweep.image("unused:1");
    sweep.registries.add(&name, &archive);
    let image = format!("{}/{name}:latest", registry::ADDRESS);
    sweep.cut_deployment("pulled", &json!({"service": name, "image": image}), page);
}

fn build(sweep: &mut Sweep) {
    let (name, page) = (format!("built-{}", sweep.cuts), sweep.page());
    let dockerfile =
        "FROM bramble/sh\nUSER 0\nCOPY page /page\nENV fprocess=\"cat /page\"\nCMD [\"fwatchdog\"]\n";
    let image = format!("{name}:1");
    let archive = build_archive(&image, &json!({}), &[("Dockerfile", dockerfile), ("page", &page)]);
    sweep.insist(&Request("POST", "/build".to_owned(), archive.into()), 1200);
    sweep.expect("built", &json!({"service": name, "image": image}), page);
}

fn copy(sweep: &mut Sweep) {
    let name = format!("copied-{}", sweep.cuts);
    let image = format!("{name}:1");
    let (page, archive) = sweep.image(&image);
    let holder = sweep.site.push(&archive);
    sweep.cut_deployment("copied", &sweep.site.on_pi(1 - holder, &name, &image), page);
}

fn deploy_app(sweep: &mut Sweep) {
    sweep.insist(&sweep.new_app_version(), 2500);
    sweep.write("large", 20_000_000);
}

fn redeploy_app(sweep: &mut Sweep) {
    sweep.remove_app(APP);
    sweep
        .site
        .rack
        .wait("the app to go", || sweep.site.rack.containers(APP).is_empty());
    deploy_app(sweep);
}

fn update_app(sweep: &mut Sweep) {
    let (request, version) = (sweep.new_app_version(), sweep.cuts.to_string());
    sweep.write_entry();
    sweep.insist(&request, 2000);
    sweep
        .site
        .rack
        .wait("the new version", || sweep.exec(APP, "echo $VERSION") == version);
}

fn move_app(sweep: &mut Sweep) {
    sweep.write_entry();
    let place = json!({"node": sweep.site.rack.name(sweep.other_pi())});
    // A move is abandoned if a Pi goes offline, so the app may end up on either.
    sweep.cut_during(
        &Request::json("POST", &format!("/api/v1/apps/{APP}/move"), &place),
        2000,
    );
}

fn make_standby_copy(sweep: &mut Sweep) {
    sweep.write_entry();
    let (pi, path) = (sweep.other_pi(), format!("/api/v1/apps/{APP}/standby"));
    let standby = json!({"node": sweep.site.rack.name(pi), "every_minutes": 60});
    let before = sweep.site.rack.copies(APP);
    sweep.insist(&Request::json("PUT", &path, &standby), 2500);
    let rack = &sweep.site.rack;
    // A copy that has failed is tried again only after ten minutes.
    let is_made = rack.wait("the standby copy to end", || {
        let app = rack.app(APP);
        let is_made = app["standby"]["age_seconds"].is_u64();
        (is_made || app["transfer_error"].is_object()).then_some(is_made)
    });
    if is_made {
        let mut copies = rack.copies(APP).into_iter().filter(|copy| !before.contains(copy));
        let (_, copy) = copies.find(|(host, _)| *host == pi).unwrap();
        let mut checksums = Command::new("sh");
        checksums
            .args(["-ec", "md5sum *"])
            .current_dir(copy.join("volumes/data"));
        assert_eq!(output(&mut checksums).trim(), sweep.files);
    }
    rack.change("DELETE", &path, &Value::Null);
}

fn restore(sweep: &mut Sweep) {
    sweep.write_entry();
    let backup = sweep
        .site
        .client()
        .post_json("/api/v1/backup", &json!({"passphrase": PASSPHRASE}));
    assert_eq!(backup.status, 200, "{}", backup.text());
    sweep.remove_app(APP);
    sweep.insist(
        &Request(
            "POST",
            "/api/v1/restore/selection?confirmed=true&select=all".to_owned(),
            backup.body,
        ),
        3000,
    );
}

fn update_program(sweep: &mut Sweep) {
    let program = sweep.site.rack.lan.hosts[0].program.display().to_string();
    let file = UpdateFile::new("99.0.0", &format!("#!/bin/sh\nexec '{program}' \"$@\"\n")).pack();
    let request = Request("POST", "/api/v1/updates".to_owned(), file.into());
    let is_acknowledged = sweep.cut_during(&request, 3000);
    let rack = &sweep.site.rack;
    if !is_acknowledged {
        // The update may have begun anyway, and is then refused.
        _ = request.send(&sweep.site.client());
    }
    rack.wait("the update to end", || {
        let status = rack.send("GET", "/api/v1/updates", &Value::Null).json();
        let nodes = status["nodes"].as_array().cloned().unwrap_or_default();
        let is_done = !nodes.is_empty() && nodes.iter().all(|node| node["version"] == "99.0.0");
        is_done.then_some(()).ok_or(status.to_string())
    });
}
