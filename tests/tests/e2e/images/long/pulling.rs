//! Pulls that a network's filter or an image's wrong label gets in the way of.

mod school;

use std::time::Duration;

use serde_json::{Value, json};
use tests::hosts::Host;
use wait::Wait;

use crate::images::archive::{architecture, build_archive, foreign_program, image};
use school::{Access, FILE_STORE, School};

const TIMEOUT: Duration = Duration::from_secs(90);

const FUNCTION: &str = "/api/v1/functions/openfaas-fn/hello";
const APP: &str = "/api/v1/apps/shop";

impl School {
    /// Deploys or redeploys the function `hello`.
    fn deploy_function(&self, image: &str) {
        let function = json!({"service": "hello", "image": image});
        if self.bramble.send("POST", "/system/functions", &function).status != 202 {
            self.bramble.change("PUT", "/system/functions", &function);
        }
    }

    /// Deploys or redeploys the app `shop` on the first Pi.
    fn deploy_app(&self, image: &str) {
        self.bramble.change("PUT", APP, &self.app(image));
    }

    fn app(&self, image: &str) -> Value {
        let compose = format!("services:\n  web:\n    image: {image}\n    stop_signal: SIGKILL\n");
        json!({"compose": compose, "node": self.bramble.name(0)})
    }

    /// Waits until the response to a GET of `path` contains `expected`.
    #[track_caller]
    fn shows(&self, path: &str, expected: &str) {
        Wait::up_to(TIMEOUT).until(&format!("{path} to show {expected}"), || {
            let text = self.bramble.send("GET", path, &Value::Null).text();
            if text.contains(expected) {
                Ok(())
            } else {
                Err(text)
            }
        });
    }

    #[track_caller]
    fn has_ready_replicas(&self, count: usize) {
        Wait::up_to(TIMEOUT).until(&format!("{count} ready replicas"), || {
            let function = self.bramble.send("GET", FUNCTION, &Value::Null).json();
            let placements = function["placements"].as_array().into_iter().flatten();
            let ready = placements.filter(|placement| placement["phase"] == "ready");
            if ready.count() == count {
                Ok(())
            } else {
                Err(function["placements"].to_string())
            }
        });
    }
}

/// Returns a school whose filter blocks the files of the image `1`, and that image's archive.
fn filtered() -> Option<(School, Vec<u8>)> {
    let school = School::start(1)?;
    let archive = image(&School::name("1"), architecture(), "hello", 0);
    school.publish("1", &archive);
    school.allow(Access::OnlyTheRegistry);
    Some((school, archive))
}

fn advice(image: &str) -> String {
    format!("allow {FILE_STORE}, or upload the image with `bramble image push {image}`")
}

#[test]
fn blocked_layer_host_is_named_for_a_function_and_allowing_it_helps() {
    let Some((school, _)) = filtered() else { return };
    let image = School::name("1");
    school.deploy_function(&image);
    school.shows(FUNCTION, &advice(&image));

    school.allow(Access::Everything);
    school.deploy_function(&image);
    school.has_ready_replicas(1);
}

#[test]
fn blocked_layer_host_is_named_for_an_app_and_pushing_the_image_helps() {
    let Some((school, archive)) = filtered() else {
        return;
    };
    let image = School::name("1");
    school.deploy_app(&image);
    school.shows(APP, &advice(&image));

    let client = school.bramble.lan.hosts[0].client().with_timeout(TIMEOUT);
    assert_eq!(client.post("/api/v1/images", archive).status, 200);
    school.deploy_app(&image);
    school.bramble.wait_for_status("shop", "running");
}

#[test]
fn blocked_layer_host_is_named_by_a_look_up() {
    let Some((school, _)) = filtered() else { return };
    // Without a list, the look-up needs the image's configuration from the file store.
    let image = School::name("1-alone");
    let refusal = school.bramble.send("PUT", APP, &school.app(&image)).text();
    assert!(refusal.contains(&advice(&image)), "{refusal}");
    school.deploy_function(&image);
    school.shows(FUNCTION, &advice(&image));
}

#[test]
fn blocked_layer_host_is_named_by_a_build() {
    let Some((school, _)) = filtered() else { return };
    let base = School::name("1");
    let archive = build_archive(
        "built:1",
        &json!({}),
        &[("Dockerfile", &format!("FROM {base}\n"))],
    );
    let client = school.bramble.lan.hosts[0].client().with_timeout(TIMEOUT);
    let log = client.post("/build", archive).text();
    assert!(log.contains(&advice(&base)), "{log}");
}

/// Returns two Pis and an image that they can run, whose configuration names `architecture`.
fn with_label(architecture: &str) -> Option<(School, String)> {
    let (school, name) = (School::start(2)?, School::name("1"));
    school.publish("1", &image(&name, architecture, "hello", 0));
    Some((school, name))
}

#[test]
fn mislabelled_image_is_copied_and_found_again_offline() {
    let Some((mut school, image)) = with_label("s390x") else {
        return;
    };
    school.deploy_function(&image);
    school.has_ready_replicas(1);

    school.allow(Access::Nothing);
    let scale = json!({"serviceName": "hello", "replicas": 2});
    school
        .bramble
        .change("POST", "/system/scale-function/hello", &scale);
    school.has_ready_replicas(2);

    school.bramble.lan.hosts.iter_mut().for_each(Host::cut_power);
    school.bramble.lan.hosts.iter_mut().for_each(Host::restore_power);
    for (pi, host) in school.bramble.lan.hosts.iter().enumerate() {
        let running = || {
            school
                .bramble
                .engine(pi)
                .docker(&["ps", "--format", "{{.Names}}"])
        };
        school.bramble.wait("the replica to start again", || {
            running().unwrap().contains("hello")
        });
        let log = host.log();
        let downloads = ["pulling an image", "copied an image"].map(|line| log.matches(line).count());
        assert_eq!(downloads.iter().sum::<usize>(), 1, "{log}");
    }
}

/// Moves an app to a Pi that must copy its image.
fn app_moves_offline(architecture: &str) {
    let Some((school, image)) = with_label(architecture) else {
        return;
    };
    school.deploy_app(&image);
    school.bramble.wait_for_status("shop", "running");

    school.allow(Access::Nothing);
    school.bramble.begin_move("shop", 1);
    Wait::up_to(TIMEOUT).until("the app to run on the other Pi", || {
        match school.bramble.containers("shop")[..] {
            [(1, _)] => Ok(()),
            _ => Err(school.bramble.app("shop").to_string()),
        }
    });
}

#[test]
fn app_with_a_mislabelled_image_moves_offline() {
    app_moves_offline("s390x");
}

#[test]
fn app_with_a_multi_platform_image_moves_offline() {
    app_moves_offline(architecture());
}

#[test]
fn program_for_another_processor_is_explained_despite_its_label() {
    let Some(school) = School::start(1) else { return };
    let image = School::name("1");
    school.publish("1", &foreign_program(&image));
    school.deploy_function(&image);
    school.deploy_app(&image);
    for path in [FUNCTION, APP] {
        school.shows(path, "built for a different processor");
    }
}
