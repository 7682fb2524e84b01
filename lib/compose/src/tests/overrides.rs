//! Tests how override files are merged. `differential` compares the example with Docker Compose.

use api::apps::Override;

use super::*;

fn with_override(mut project: Project, compose: &str) -> Project {
    project.overrides.push(Override {
        name: "compose.override.yaml".to_owned(),
        compose: compose.to_owned(),
    });
    project
}

pub(super) fn example() -> Project {
    let base = project(
        include_str!("files/base.yaml"),
        &[("a.env", "A=1"), ("b.env", "B=2")],
    );
    with_override(base, include_str!("files/base.override.yaml"))
}

#[test]
fn override_file_is_merged_by_the_rule_for_each_key() {
    assert_eq!(read(None, &example()).check.name.as_deref(), Some("second"));
    let services = model(&example()).services;
    assert!(services.keys().eq(["copy", "db", "web", "worker"]));
    let (web, db) = (&services["web"], &services["db"]);
    let variables = Vec::from_iter(
        web.environment
            .iter()
            .map(|(name, value)| format!("{name}={value}")),
    );
    assert_eq!(variables, ["A=1", "AUTH=on", "B=2", "KEPT=1", "LISTED=1"]);
    assert_eq!(web.command.clone().unwrap(), ["serve", "--closed"]);
    assert_eq!(
        (web.user.as_deref(), &web.entrypoint, web.read_only),
        (Some("www"), &None, false)
    );
    assert!(web.ports.iter().map(|port| port.published).eq([8000, 8001, 8002]));
    assert!(web.tmpfs.keys().eq(["/cache", "/tmp"]) && web.mounts.len() == 3);
    assert!(db.is_internal && db.environment.keys().eq(["USER"]));
    assert!(matches!(&services["worker"].ports[..], [port] if port.address.is_some()));
    assert_eq!(services["copy"].user.as_deref(), Some("first"));
}

#[test]
fn findings_name_the_file_that_has_the_line() {
    for (text, line, part) in [
        ("services:\n  web:\n    pid: host", 3, "access to the Pi"),
        (
            "services:\n  web:\n    ports: ['127.0.0.1:81:80']",
            3,
            "!override",
        ),
        ("services:\n  web:\n    user: $UNSET", 3, "not set"),
        ("services:\n  web:\n    user: !secret a", 3, "!reset"),
        ("services:\n\tweb: {}", 2, "ordinary spaces"),
        ("just text", 1, "no services"),
    ] {
        let check = read(None, &with_override(project(&web("ports: ['81:80']"), &[]), text)).check;
        let found = check
            .findings
            .iter()
            .find(|finding| finding.reason.text.contains(part));
        let place = found.map(|finding| (finding.file.as_deref(), finding.line));
        assert_eq!(
            place,
            Some((Some("compose.override.yaml"), Some(line))),
            "{:?}",
            check.findings
        );
        assert!(!check.accepted, "{text}");
    }
}

#[test]
fn override_file_may_be_empty_or_have_several_documents() {
    for (text, user) in [
        ("", "a"),
        ("\u{feff}# Nothing yet\r\n", "a"),
        ("services: {web: {user: b}}\n---\nservices: {web: {user: c}}", "c"),
    ] {
        let model = model(&with_override(project(&web("user: a"), &[]), text));
        assert_eq!(model.services["web"].user.as_deref(), Some(user));
    }
}

#[test]
fn override_files_are_limited() {
    let many = (0..9).fold(project(&web(""), &[]), |project, _| with_override(project, ""));
    let large = with_override(project(&web(""), &[]), &"#".repeat(600_000));
    let mut outside = with_override(project(&web(""), &[]), "");
    "../other.yaml".clone_into(&mut outside.overrides[0].name);
    for project in [many, large, outside] {
        assert!(!read(None, &project).check.accepted);
    }
}

#[test]
fn project_is_incomplete_without_the_files_that_compose_file_lists() {
    let variables = "COMPOSE_FILE=compose.yaml:./compose.override.yaml\r\n";
    let mut listing = project(&web(""), &[(".env", variables)]);
    let check = read(None, &listing).check;
    assert!(!check.accepted && check.findings[0].reason.text.contains("compose.override.yaml"));
    assert!(read(None, &with_override(listing.clone(), "")).check.accepted);
    listing.variables.insert("COMPOSE_FILE".to_owned(), String::new());
    assert!(read(None, &listing).check.accepted);
}
