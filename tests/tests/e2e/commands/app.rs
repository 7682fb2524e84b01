//! Tests `bramble app check`, which works without a running cluster.

use std::{fs, os::unix::fs::symlink};

use super::operator::Operator;

const COMPOSE: &str = "services:
  db:
    image: postgres
    env_file: ${SETTINGS}
    environment:
      POSTGRES_PASSWORD: ${SHOP_PASSWORD}
    labels: [a=b]
";

#[test]
fn app_check_reports_missing_variables_and_files_with_line_numbers() {
    let operator = Operator::new();
    let fails = |line: &str| {
        let output = operator
            .command(&line.split(' ').collect::<Vec<_>>())
            .output()
            .unwrap();
        assert_eq!(output.status.code(), Some(1), "{line}");
        String::from_utf8(output.stdout).unwrap()
    };
    operator.write_file("compose.yaml", COMPOSE);
    operator.write_file(".env", "SETTINGS=db.env\r\n");
    let report = fails("app check");
    for expected in [
        "compose.yaml:4: missing: services.db.env_file",
        "compose.yaml:6: missing: services.db.environment.POSTGRES_PASSWORD: the variable SHOP_PASSWORD",
        "compose.yaml:7: ignored: services.db.labels",
    ] {
        assert!(report.contains(expected), "{report}");
    }

    operator.write_file("db.env", "POSTGRES_USER=shop\n");
    operator.write_file("passwords.env", "SHOP_PASSWORD='hunter2$'\n");
    for option in ["--env SHOP_PASSWORD=hunter2", "--env-file passwords.env"] {
        let report = operator.succeeds(&format!("app check compose.yaml {option}"));
        assert!(
            report.contains("accepts") && !report.contains("hunter2"),
            "{report}"
        );
    }
    let mut inherited = operator.command(&["app", "check"]);
    assert!(
        inherited
            .env("SHOP_PASSWORD", "x")
            .output()
            .unwrap()
            .status
            .success()
    );

    operator.write_file("compose.yaml", &format!("{COMPOSE}    pid: host\n"));
    assert!(fails("app check").contains("compose.yaml:8: refused: services.db.pid"));

    operator.write_file("compose.yaml", "services: {db: {image: postgres}}");
    operator.write_file("docker-compose.override.yml", "services:\n  db:\n    pid: host\n");
    operator.write_file("safe.yaml", "services: {db: {pid: !reset null}}");
    assert!(fails("app check").contains("docker-compose.override.yml:3: refused: services.db.pid"));
    let report = fails("app check compose.yaml");
    assert!(
        report.contains("Merging") && report.contains("docker-compose.override.yml:3: refused"),
        "{report}"
    );
    operator.succeeds("app check compose.yaml --env COMPOSE_FILE=compose.yaml");
    operator.succeeds("app check compose.yaml docker-compose.override.yml safe.yaml");
    operator.write_file(".env", "COMPOSE_FILE=compose.yaml:safe.yaml\n");
    for command in ["app check", "app check compose.yaml"] {
        assert!(operator.succeeds(command).contains("safe.yaml"), "{command}");
    }
    operator.succeeds("app check compose.yaml --env COMPOSE_FILE=compose.yaml");
    operator.succeeds("app check --store grafana -e GRAFANA_PASSWORD=a -e BRAMBLE_LOGIN=b");
}

#[test]
fn app_check_rejects_symlinks_that_leave_the_project_folder() {
    let operator = Operator::new();
    let root = tempfile::tempdir().unwrap();
    let folder = root.path().join("shop");
    fs::create_dir(&folder).unwrap();
    fs::write(root.path().join("private.env"), "A=1\n").unwrap();
    fs::write(folder.join("own.env"), "A=1\n").unwrap();
    symlink("..", folder.join("out")).unwrap();
    symlink("own.env", folder.join("in")).unwrap();
    for (setting, is_refused) in [
        ("env_file: out/private.env", true),
        ("volumes: ['./out:/data:ro']", true),
        ("build: out", true),
        ("env_file: in", false),
    ] {
        let compose = format!("services:\n  web:\n    image: nginx\n    {setting}\n");
        fs::write(folder.join("compose.yaml"), compose).unwrap();
        let output = operator
            .command(&["app", "check", folder.to_str().unwrap()])
            .output()
            .unwrap();
        let report = String::from_utf8(output.stdout).unwrap();
        assert_eq!(output.status.success(), !is_refused, "{report}");
        assert_eq!(
            report.contains(":4: refused") && report.contains("a link"),
            is_refused,
            "{report}"
        );
    }
}
