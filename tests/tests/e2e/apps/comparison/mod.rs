//! Runs the same projects with Docker Compose and with Bramble on one Docker Engine, and compares the facts observed
//! inside their containers.
//!
//! Each folder here is a project. An optional `prepare.sh` creates the files, owners and modes that git cannot store.
//! Each project's `expected.txt` has two kinds of line:
//!
//! ```text
//! both STEP SERVICE FACT: VALUE      a fact that must be true with both tools, in the step `up`, `edit` or `start`
//! differs SERVICE FACT: REPORT       a fact that differs, and the text that `bramble app check` prints about it
//! ```
//!
//! In a `differs` line, the service can be `*`, and the fact can end with `*`. Use `may-differ` if the difference
//! depends on the computer or on timing. The `expected.txt` in this folder applies to all projects.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use serde_json::Value;
use tests::apps::Bramble;
use wait::Wait;

use super::{Operator, start_with_operator};

const PROJECTS_FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/e2e/apps/comparison");

const PROJECTS: [&str; 3] = ["mounts", "processes", "exits"];

/// The labels in which Docker Compose and Bramble record a container's project and service.
const COMPOSE_LABELS: [&str; 2] = ["com.docker.compose.project", "com.docker.compose.service"];
const BRAMBLE_LABELS: [&str; 2] = ["bramble.app", "bramble.service"];

/// The values observed in containers, keyed by `SERVICE FACT`.
type Facts = BTreeMap<String, String>;

fn read(path: &str) -> String {
    fs::read_to_string(Path::new(PROJECTS_FOLDER).join(path)).unwrap()
}

fn run(command: &mut Command) {
    let output = command.output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {error}");
}

/// Returns whether `pattern`, in the form `SERVICE FACT`, matches `key`.
fn covers(pattern: &str, key: &str) -> bool {
    let mut parts = pattern.splitn(2, ' ').zip(key.splitn(2, ' '));
    parts.all(|(pattern, part)| match pattern.strip_suffix('*') {
        Some(start) => part.starts_with(start),
        None => part == pattern,
    })
}

/// Returns the lines of one kind in `expected.txt`, split at the colon.
fn expected(project: &str, kind: &str) -> Vec<(String, String)> {
    let text = read(&format!("{project}/expected.txt")) + &read("expected.txt");
    let lines = text.lines().filter_map(|line| line.strip_prefix(kind));
    lines
        .map(|line| line.trim_start().split_once(": ").unwrap())
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}

struct Comparison {
    bramble: Bramble,
    operator: Operator,
}

impl Comparison {
    fn docker(&self, args: &[&str]) -> Result<String, String> {
        self.bramble.engine(0).docker(args)
    }

    /// Returns the project folder for `side` (Docker Compose or Bramble). Each side has its own copy, because Docker
    /// Compose's containers write to the folder.
    fn folder(&self, side: &str, project: &str) -> PathBuf {
        self.operator.home.path().join(side).join(project)
    }

    fn on_both_sides(&self, project: &str, script: &str) {
        for side in ["compose", "bramble"] {
            let folder = self.folder(side, project);
            fs::create_dir_all(&folder).unwrap();
            run(Command::new("sh")
                .args(["-ec", &format!("umask 022; {script}")])
                .env("SOURCE", Path::new(PROJECTS_FOLDER).join(project))
                .current_dir(folder));
        }
    }

    fn compose(&self, project: &str, args: &str) {
        run(
            Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/tool"))
                .arg("docker-compose")
                .args(args.split(' '))
                .env("DOCKER_HOST", self.bramble.engine(0).address())
                .env("DOCKER_CONFIG", self.operator.home.path())
                .current_dir(self.folder("compose", project)),
        );
    }

    fn build_images(&self) {
        for stage in ["numbered", "named", "root"] {
            let tag = format!("{stage}:test");
            self.docker(&[
                "build",
                "--network=none",
                "--target",
                stage,
                "--tag",
                &tag,
                PROJECTS_FOLDER,
            ])
            .unwrap();
        }
        self.bramble.wait("the leader to notice the images", || {
            self.operator.succeeds("image list").contains("root:test")
        });
    }

    /// Returns the containers of a project by service.
    fn containers(
        &self,
        project: &str,
        [project_label, service_label]: [&str; 2],
    ) -> Result<Vec<(String, Value)>, String> {
        let ids = self.docker(&[
            "ps",
            "-aq",
            "--filter",
            &format!("label={project_label}={project}"),
        ])?;
        let found = self.docker(&Vec::from_iter(["inspect"].into_iter().chain(ids.lines())))?;
        let found: Vec<Value> = serde_json::from_str(&found).unwrap();
        let service = |container: &Value| {
            container["Config"]["Labels"][service_label]
                .as_str()
                .unwrap()
                .to_owned()
        };
        Ok(found
            .into_iter()
            .map(|container| (service(&container), container))
            .collect())
    }

    fn facts(&self, project: &str, labels: [&str; 2]) -> Result<Facts, String> {
        let (mut facts, probe) = (Facts::new(), read("probe.sh"));
        for (service, container) in self.containers(project, labels)? {
            let mut lines = String::new();
            for field in [
                "State/Status",
                "State/ExitCode",
                "State/Health/Status",
                "HostConfig/Memory",
                "HostConfig/MemoryReservation",
                "HostConfig/MemorySwap",
                "HostConfig/NanoCpus",
                "HostConfig/PidsLimit",
            ] {
                let value = container.pointer(&format!("/{field}")).unwrap_or(&Value::Null);
                lines += &format!("{field}: {value}\n");
            }
            if container["State"]["Status"] == "running" {
                lines += &self.docker(&["exec", container["Id"].as_str().unwrap(), "sh", "-c", &probe])?;
            }
            for line in lines.lines() {
                let (fact, value) = line.split_once(':').unwrap();
                facts.insert(format!("{service} {fact}"), value.trim().to_owned());
            }
        }
        Ok(facts)
    }

    /// Waits until Docker Compose and Bramble differ only as `expected.txt` allows, and returns the keys of the facts
    /// that differ.
    fn compare(&self, project: &str, step: &str) -> BTreeSet<String> {
        let required = expected(project, &format!("both {step}"));
        assert!(
            !required.is_empty(),
            "{project} needs a fact that shows when {step} is complete"
        );
        let allowed = [expected(project, "differs"), expected(project, "may-differ")].concat();
        let wait = Wait::up_to(wait::LIMIT).every(Duration::from_secs(2));
        wait.until(&format!("{project} to match after {step}"), || {
            let compose_facts = self.facts(project, COMPOSE_LABELS);
            let bramble_facts = self.facts(project, BRAMBLE_LABELS);
            let (compose_facts, bramble_facts) = compose_facts
                .and_then(|compose_facts| Ok((compose_facts, bramble_facts?)))
                .map_err(|error| vec![error])?;
            let keys = compose_facts.keys().chain(bramble_facts.keys());
            let different: BTreeSet<_> = keys
                .filter(|key| compose_facts.get(*key) != bramble_facts.get(*key))
                .cloned()
                .collect();
            let unreported = different
                .iter()
                .filter(|key| !allowed.iter().any(|(pattern, _)| covers(pattern, key)));
            let unmet = required.iter().filter(|(key, value)| {
                [&compose_facts, &bramble_facts]
                    .iter()
                    .any(|facts| facts.get(key) != Some(value))
            });
            let show =
                |facts: &Facts, key: &str| facts.get(key).cloned().unwrap_or_else(|| "nothing".to_owned());
            let problems: Vec<_> = unreported
                .chain(unmet.map(|(key, _)| key))
                .map(|key| {
                    format!(
                        "{key}: {} with Compose, {} with Bramble",
                        show(&compose_facts, key),
                        show(&bramble_facts, key)
                    )
                })
                .collect();
            if problems.is_empty() {
                Ok(different)
            } else {
                Err(problems)
            }
        })
    }

    fn take_step(&self, project: &str, step: &str) {
        match step {
            "up" => self.on_both_sides(project, r#"cp "$SOURCE/compose.yaml" .; if [ -e "$SOURCE/prepare.sh" ]; then . "$SOURCE/prepare.sh"; fi"#),
            // Overwrite the files in place, because a container would keep seeing the old content if a bind-mounted
            // file were replaced.
            "edit" => self.on_both_sides(
                project,
                r#"for file in $(grep -rl draft .); do text=$(sed s/draft/final/g "$file"); echo "$text" >"$file"; done"#,
            ),
            _ => {
                self.operator.succeeds(&format!("app stop {project}"));
                self.compose(project, "stop");
                self.bramble.wait_for_status(project, "stopped");
                super::post(&self.bramble, &format!("/api/v1/apps/{project}/start"));
                return self.compose(project, "start");
            }
        }
        self.operator
            .succeeds(&format!("app up --yes --no-wait bramble/{project}"));
        self.compose(project, "up --detach --pull never");
    }
}

mod long {
    use super::*;

    #[test]
    fn apps_behave_as_they_do_under_docker_compose() {
        let Some((bramble, operator)) = start_with_operator() else {
            return;
        };
        let comparison = Comparison { bramble, operator };
        comparison.build_images();
        let mut different = PROJECTS.map(|_| BTreeSet::new());
        for step in ["up", "edit", "start"] {
            for project in PROJECTS {
                comparison.take_step(project, step);
            }
            for (project, different) in PROJECTS.into_iter().zip(&mut different) {
                different.extend(comparison.compare(project, step));
            }
        }
        for (project, different) in PROJECTS.into_iter().zip(different) {
            let report = comparison
                .operator
                .succeeds(&format!("app check bramble/{project}"));
            for kind in ["differs", "may-differ"] {
                for (pattern, message) in expected(project, kind) {
                    let occurs = different.iter().any(|key| covers(&pattern, key));
                    assert!(
                        occurs || kind == "may-differ",
                        "{project}: {pattern} no longer differs"
                    );
                    assert!(
                        report.contains(&message),
                        "{project}: {pattern} is not reported:\n{report}"
                    );
                }
            }
        }
    }
}
