//! Tests of the crate's public interface.

mod access;
mod differential;
mod favourites;
mod hostile;
mod migrate;
mod mounts;
mod overrides;
mod pull_policy;
mod syntax;

use api::{
    apps::{File, Model, Project},
    v1::Verdict,
};

use crate::{read, store};

fn project(compose: &str, files: &[(&str, &str)]) -> Project {
    let file = |text: &str| File {
        content: text.into(),
        ..File::default()
    };
    let files = files
        .iter()
        .map(|(path, text)| ((*path).to_owned(), file(text)))
        .collect();
    Project {
        compose: compose.to_owned(),
        files,
        ..Project::default()
    }
}

/// Returns a file whose only service, `web`, has `setting` on line 4.
fn web(setting: &str) -> String {
    format!("services:\n  web:\n    image: nginx\n    {setting}\n")
}

fn model(project: &Project) -> Model {
    let reading = read(Some("shop"), project);
    reading
        .model
        .unwrap_or_else(|| panic!("{:#?}", reading.check.findings))
}

fn verdicts(project: &Project) -> Vec<(u32, Verdict)> {
    let findings = read(None, project).check.findings;
    findings
        .iter()
        .map(|finding| (finding.line.unwrap_or(0), finding.verdict))
        .collect()
}

#[test]
fn store_apps_require_only_a_password() {
    let entries = store::entries();
    assert_eq!(entries.len(), 6);
    for mut entry in entries {
        let check = read(None, &entry.project).check;
        assert!(
            !check.accepted && check.variables.iter().any(|variable| variable.is_password),
            "{}",
            entry.name
        );
        for variable in check.variables {
            assert!(
                !variable.is_password || variable.default.is_none(),
                "{}",
                variable.name
            );
            if variable.default.is_none() {
                entry
                    .project
                    .variables
                    .insert(variable.name, "p$ss 'word".to_owned());
            }
        }
        let services = model(&entry.project).services;
        assert!(
            services
                .values()
                .all(|service| service.healthcheck.is_some() && service.memory_reservation.is_some())
        );
        assert!(services.values().map(|service| &service.image).eq(&entry.images));
        assert_eq!(
            entry.name == "mosquitto",
            entry.images == [api::apps::MOSQUITTO_IMAGE]
        );
    }
}

#[test]
fn loopback_ports_are_listed_but_not_published() {
    let compose = web("ports: ['127.0.0.1:8000:80', '[::1]:81-82:81-82', '127.0.0.1:53:53/udp']");
    let reading = read(Some("shop"), &project(&compose, &[]));
    let listed = Vec::from_iter(reading.loopback_ports.iter().map(ToString::to_string));
    assert_eq!(listed, ["web:80", "web:81", "web:82"]);
    assert!(reading.model.unwrap().services["web"].ports.is_empty());
}
