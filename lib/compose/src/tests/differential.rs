//! Compares our parser with `docker compose config`.

use std::{fs, process::Command};

use serde_json::{Value, json};

use super::*;

pub(super) const COMPOSE: &str = include_str!("files/compose.yaml");

pub(super) const FILES: [(&str, &str); 3] = [
    (
        ".env",
        "# A comment\r\nexport PLAIN = one two # three\r\nEMPTY=\r\n",
    ),
    (
        "db.env",
        "OVERRIDDEN=no\nSINGLE='$a \\n #b'\nDOUBLE=\"${PLAIN}\\n\\\"\\$c\nd\"\nHASH=a#b\nEARLIER=${HASH}!\n",
    ),
    ("init/password", "example"),
];

/// Returns Compose's canonical form of `project`.
fn canonical(project: &Project) -> Value {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("init")).unwrap();
    fs::write(folder.path().join("compose.yaml"), &project.compose).unwrap();
    for file in &project.overrides {
        fs::write(folder.path().join(&file.name), &file.compose).unwrap();
    }
    for (path, file) in &project.files {
        fs::write(folder.path().join(path), &file.content).unwrap();
    }
    let output = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/tool"))
        .args(["docker-compose", "--project-name", "shop"])
        .current_dir(folder.path())
        .args(["config", "--format", "json", "--no-path-resolution"])
        .envs(&project.variables)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let text = String::from_utf8(output.stdout).unwrap();
    serde_json::from_str(&text.replace(folder.path().to_str().unwrap(), ".")).unwrap()
}

/// Asserts that `project` and its `docker compose config` output parse to the same model. That output has all short
/// syntax, variables and inheritance already expanded.
fn assert_same(project: &Project) -> Value {
    let canonical = canonical(project);
    let expanded = Project {
        compose: canonical.to_string(),
        overrides: Vec::new(),
        ..project.clone()
    };
    let [actual, expected] = [project, &expanded].map(model);
    assert!(actual.services.keys().eq(expected.services.keys()));
    for (name, service) in &actual.services {
        assert_eq!(service, &expected.services[name], "{name}");
    }
    assert_eq!(actual.volumes, expected.volumes);
    canonical
}

#[test]
#[ignore = "needs docker-compose, which scripts/tool installs"]
fn parser_agrees_with_docker_compose() {
    let project = project(COMPOSE, &FILES);
    let (expected, actual) = (assert_same(&project), model(&project));
    for (name, service) in &actual.services {
        let text = expected["services"][name].to_string().replace("$$", "$");
        let expected: Value = serde_json::from_str(&text).unwrap();
        assert_eq!(expected["command"], json!(service.command), "{name}");
        assert_eq!(
            expected.get("environment").unwrap_or(&json!({})),
            &json!(service.environment),
            "{name}"
        );
    }
    assert_same(&overrides::example());
    for mut entry in store::entries() {
        let required = read(None, &entry.project)
            .check
            .variables
            .into_iter()
            .filter(|variable| variable.default.is_none());
        entry.project.variables = required
            .map(|variable| (variable.name, "example".to_owned()))
            .collect();
        assert_same(&entry.project);
    }
}
