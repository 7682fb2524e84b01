//! The demo on the computers that people have, as `scripts/as-host` imitates them.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    process::{Command, Stdio},
};

use serde_json::json;
use tempfile::TempDir;
use tests::{
    apps::test_images,
    classroom::{change, python},
    demo::{Client, Demo, program_on, wait_for},
    reserved::Reserved,
};

use crate::{commands::operator::Operator, hosts::docker::has_docker, relay::Relay};

/// One row of the table.
struct Host {
    name: &'static str,
    /// The engine that the demo must choose, and a part of its reason.
    engine: &'static str,
    reason: &'static str,
    /// A part of the warning that the portal must show, if the virtual Pis cannot enforce network rules.
    warning: Option<&'static str>,
    /// Whether secrets are at their usual path, which needs a container or a namespace.
    isolates: bool,
}

const ROOT: Host = Host {
    name: "root",
    engine: "docker",
    reason: "running on this computer",
    warning: None,
    isolates: true,
};

const DOCKER_GROUP: Host = Host {
    name: "docker-group",
    warning: Some("Run the demo with sudo"),
    ..ROOT
};

const fn without_docker(name: &'static str, reason: &'static str) -> Host {
    Host {
        name,
        engine: "process",
        reason,
        warning: Some("restrictions need Docker"),
        isolates: true,
    }
}

/// Returns a folder that every user may write to.
pub(super) fn public_folder() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    fs::set_permissions(&folder, fs::Permissions::from_mode(0o777)).unwrap();
    folder
}

impl Host {
    fn check(&self) {
        if has_docker() {
            self.tour_passes();
            self.functions_run();
        }
    }

    fn tour_passes(&self) {
        let mut command = program_on(self.name);
        let arguments = [
            "demo",
            "--tour",
            "--nodes",
            "2",
            "--cpu",
            "off",
            "--listen",
            "127.0.0.1:0",
        ];
        let output = command.args(arguments).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(
            output.status.success(),
            "{text}{}",
            String::from_utf8_lossy(&output.stderr)
        );
        let engine = text
            .lines()
            .find_map(|line| line.strip_prefix("Engine: "))
            .unwrap();
        assert!(
            engine.starts_with(self.engine) && engine.contains(self.reason),
            "{engine}"
        );
        assert_eq!(
            text.contains("Warning: Network rules"),
            self.warning.is_some(),
            "{text}"
        );
        assert!(text.contains("end of the tour"), "{text}");
        assert!(
            !text.contains("Deploy your own"),
            "the portal is about to stop: {text}"
        );
    }

    fn functions_run(&self) {
        let folder = public_folder();
        let builder = Demo::builder().command(program_on(self.name));
        let demo = builder.engine("auto").nodes(1).data(folder.path()).start();
        let admin = demo.client();
        let call = |function: &str| admin.get(&format!("/function/{function}")).text();

        let (_, pupils) = demo.open_lesson(1);
        change(
            &admin,
            "POST",
            "/system/functions",
            &python("hello", &pupils[0], "print('hello')"),
        );
        assert_eq!(call(&format!("hello.{}", pupils[0])), "hello\n");

        change(
            &admin,
            "POST",
            "/system/secrets",
            &json!({"name": "word", "value": "otter"}),
        );
        let deploy_door = |method, path: &str| {
            let mut door = python("door", "openfaas-fn", &format!("print(open({path}).read())"));
            door["secrets"] = json!(["word"]);
            door["annotations"] = json!({"bramble.auth": "required"});
            change(&admin, method, "/system/functions", &door);
        };
        deploy_door("POST", "'/var/openfaas/secrets/word'");
        if !self.isolates {
            let advice = call("door");
            assert!(advice.contains("os.environ['secret_mount_path']"), "{advice}");
            deploy_door("PUT", "__import__('os').environ['secret_mount_path'] + '/word'");
            demo.wait("the corrected code", || call("door") == "otter\n");
        }
        assert_eq!(call("door"), "otter\n");
        assert_eq!(Client::new(&demo.portal).get("/function/door").status, 401);

        if self.engine == "docker" {
            app_runs(&demo);
        }

        let warnings = || demo.nodes()[0]["warnings"].to_string();
        match self.warning {
            Some(warning) => demo.wait("the warning", || warnings().contains(warning)),
            None => assert!(!warnings().contains("whole network"), "{}", warnings()),
        }
        assert_eq!(demo.end(), Some(0));
    }
}

/// Uploads an image, and runs it as an app with a volume.
fn app_runs(demo: &Demo) {
    let operator = Operator::new();
    operator.log_in(demo);
    operator.succeeds(&format!(
        "image push {}",
        test_images().join("tools.tar").display()
    ));
    let compose = "services:
  keeper:
    image: debian-tools:test
    command: [sleep, infinity]
    stop_signal: SIGKILL
    volumes: [data:/data]
volumes:
  data:
";
    operator.write_file("compose.yaml", compose);
    operator.succeeds("app up --name files");
    operator.succeeds("app exec files touch /data/note");
    assert!(operator.succeeds("app files files:data").contains("note"));
}

#[test]
fn demo_uses_processes_for_root_in_a_container() {
    without_docker("container", "not responding").check();
}

/// Makes Docker's description of itself name SELinux, as Fedora's does.
fn report_selinux(response: &mut [u8]) {
    let (real, claimed) = (b"name=seccomp", b"name=selinux");
    if let Some(start) = response.windows(real.len()).position(|bytes| bytes == real) {
        response[start..][..claimed.len()].copy_from_slice(claimed);
    }
}

#[test]
fn real_node_refuses_restricted_functions_if_it_cannot_use_the_firewall() {
    if !has_docker() {
        return;
    }
    let (folder, http, node_port) = (public_folder(), Reserved::new(), Reserved::new());
    let settings = folder.path().join("bramble.toml");
    fs::write(&settings, "engine = \"docker\"\n").unwrap();
    let node = || {
        let mut command = program_on(DOCKER_GROUP.name);
        command.args(["node", "--state"]).arg(folder.path().join("state"));
        command.arg("--settings").arg(&settings);
        command
    };
    // The node stops when this test drops its standard input.
    let mut running = node()
        .args([
            "--no-multicast",
            "--brisk",
            "--until-stdin-ends",
            "--light",
            "none",
        ])
        .args([
            "--http",
            &http.address.to_string(),
            "--node-port",
            &node_port.address.to_string(),
        ])
        .env("BRAMBLE_ADMIN_PASSWORD", "correct horse")
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    let admin = Client::new(&format!("http://{}", http.address)).signed_in("admin", "correct horse");
    let closed = json!({"service": "closed", "image": "bramble/env:latest", "annotations": {"bramble.egress": "none"}});
    wait_for("the node to accept a function", || {
        let response = admin.try_send("POST", "/system/functions", closed.to_string());
        response.filter(|response| response.status == 202)
    });
    let function = wait_for("the refusal", || {
        let function = admin.get("/api/v1/functions/openfaas-fn/closed").json();
        let is_refused = function
            .to_string()
            .contains("cannot restrict the function's network access");
        is_refused.then_some(function.clone()).ok_or(function)
    });
    assert!(!function.to_string().contains(r#""phase":"ready""#), "{function}");
    running.wait().unwrap();
    assert!(node().arg("--clear").status().unwrap().success());
}

mod long {
    use super::*;

    #[test]
    fn demo_enforces_every_rule_for_root() {
        ROOT.check();
    }

    #[test]
    fn demo_uses_processes_for_a_user_who_may_not_use_docker() {
        without_docker("no-docker", "may not open").check();
    }

    #[test]
    fn demo_uses_processes_beside_rootless_docker() {
        without_docker("rootless", "rootless Docker").check();
    }

    #[test]
    fn demo_uses_processes_beside_docker_desktop() {
        without_docker("docker-desktop", "Docker Desktop").check();
    }

    #[test]
    fn demo_keeps_docker_on_fedora() {
        Host {
            name: "fedora",
            ..DOCKER_GROUP
        }
        .check();
    }

    #[test]
    fn demo_uses_processes_on_ubuntu() {
        Host {
            isolates: false,
            ..without_docker("ubuntu", "not responding")
        }
        .check();
    }

    #[test]
    fn tests_ask_for_no_package_that_apt_lacks_and_for_no_second_docker() {
        let scripts = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts");
        let needs = |host: &str| {
            let mut command = Command::new(format!("{scripts}/as-host"));
            let output = command
                .arg(host)
                .arg(format!("{scripts}/test-needs"))
                .output()
                .unwrap();
            String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
        };
        assert_eq!(
            needs("ubuntu"),
            "These packages are missing, and apt cannot install them here: chromium-headless-shell chromium-driver\n"
        );
        let on_wsl = needs("docker-desktop");
        assert!(!on_wsl.contains("missing"), "{on_wsl}");
    }

    #[test]
    fn demo_uses_processes_beside_podman() {
        without_docker("podman", "Podman is not supported").check();
    }

    #[test]
    fn demo_says_where_secrets_are_if_namespaces_are_forbidden() {
        let host = without_docker("strict-container", "not responding");
        Host {
            isolates: false,
            ..host
        }
        .check();
    }

    #[test]
    fn demo_keeps_docker_for_a_member_of_the_docker_group() {
        DOCKER_GROUP.check();
    }

    /// With a label, SELinux would deny containers their mounts. This kernel has no SELinux, so the test checks the setting.
    #[test]
    fn containers_get_no_label_from_a_docker_with_selinux() {
        if !has_docker() {
            return;
        }
        let relay = Relay::editing_responses(report_selinux);
        let demo = Demo::builder()
            .nodes(1)
            .env("DOCKER_HOST", relay.address())
            .start();
        demo.deploy(json!({"service": "env", "image": "bramble/env:latest"}));
        demo.deploy(python("hello", "openfaas-fn", "print('hello')"));
        assert_eq!(demo.client().get("/function/hello").text(), "hello\n");
        app_runs(&demo);

        let docker = |arguments: &[&str]| {
            String::from_utf8(Command::new("docker").args(arguments).output().unwrap().stdout).unwrap()
        };
        let node = demo.nodes()[0]["id"].as_str().unwrap().to_owned();
        let with_label = |label| docker(&["ps", "--quiet", "--filter", &format!("label={label}={node}")]);
        let ids = ["bramble.node", "bramble.app-node"].map(with_label).concat();
        let format = [
            "inspect",
            "--format",
            "{{.Config.Image}} {{.HostConfig.SecurityOpt}}",
        ];
        let containers = docker(&[&format[..], &Vec::from_iter(ids.lines())].concat());
        assert!(
            containers.lines().count() >= 3,
            "an image, source code and an app: {containers}"
        );
        assert!(
            containers.lines().all(|line| line.contains("label=disable")),
            "{containers}"
        );
    }
}
