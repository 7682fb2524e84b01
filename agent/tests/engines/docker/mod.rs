//! Tests the Docker engine against a real Docker daemon.
//!
//! The tests use `DOCKER_HOST` or the standard socket. They fail if Docker does not respond, unless
//! `BRAMBLE_TEST_WITHOUT_DOCKER=1` is set.

mod card;
mod images;
mod leftovers;
mod log_shares;
mod networks;
mod output;
mod registry;
mod root;
mod shared_layers;
mod sleeping;
mod world;

use std::time::{Duration, Instant};

use agent::engine::{CallerIdentity, Engine, docker::labels};
use api::{Memory, NodeId, ReplicaId, ToMessage};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use world::{R1, R2, desired, start, stop, with_docker};

use crate::source_code;

/// Sends `body` to a function, and returns the response's status and body.
pub(crate) async fn invoke(address: std::net::SocketAddr, body: &[u8]) -> (u16, Vec<u8>) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let head = format!(
        "POST / HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(body).await.unwrap();
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await.unwrap();
    let head_end = response
        .windows(4)
        .position(|window| window == b"\r\n\r\n")
        .expect("the response should have headers")
        + 4;
    let head = String::from_utf8(response[..head_end].to_vec()).unwrap();
    (head[9..12].parse().unwrap(), response[head_end..].to_vec())
}

/// Starts a call, and returns once the replica is handling it. The returned task yields the HTTP status.
pub(crate) async fn begin_call(address: std::net::SocketAddr) -> tokio::task::JoinHandle<u16> {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let head = "POST / HTTP/1.1\r\nHost: x\r\nConnection: close\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut interim = [0; 25];
    stream.read_exact(&mut interim).await.unwrap();
    assert_eq!(&interim, b"HTTP/1.1 100 Continue\r\n\r\n");
    stream.write_all(b"x").await.unwrap();
    tokio::spawn(async move {
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        response[9..12].parse().unwrap()
    })
}

fn sh(fprocess: &str, extra: &str) -> api::leader::sync::DesiredReplica {
    desired(
        "sh",
        "bramble/sh:latest",
        &format!(r#","envProcess":"{fprocess}"{extra}"#),
    )
}

#[test]
fn a_built_in_function_runs_in_a_confined_and_labelled_container() {
    with_docker(async |world| {
        let limits = r#","limits":{"memory":"64Mi","cpu":"500m"},"envVars":{"colour":"red"}"#;
        world
            .run(start(R1, desired("env", "bramble/env:latest", limits)))
            .await;
        let address = world.ready(R1).await;
        let (status, response) = invoke(address, b"").await;
        let response = String::from_utf8(response).unwrap();
        assert_eq!(status, 200);
        for line in [
            "colour=red",
            "OPENFAAS_NAME=env",
            "OPENFAAS_NAMESPACE=openfaas-fn",
            "Http_Method=POST",
        ] {
            assert!(
                response.lines().any(|l| l == line),
                "{line} is missing from {response}"
            );
        }

        let found = world.inspect(R1).await;
        let host = found.host_config.unwrap();
        assert_eq!((host.memory, host.memory_swap), (Some(64 << 20), Some(64 << 20)));
        assert_eq!((host.nano_cpus, host.pids_limit), (Some(500_000_000), Some(512)));
        assert_eq!(host.cap_drop.unwrap(), ["ALL"]);
        assert_eq!(host.security_opt.unwrap(), ["no-new-privileges"]);
        let config = found.config.unwrap();
        assert_eq!(config.user.as_deref(), Some("12000"));
        let labels = config.labels.unwrap();
        assert_eq!(labels[labels::NODE], world.config.node.to_string());
        assert_eq!(labels[labels::REPLICA], "r1");
        assert_eq!(labels[labels::FUNCTION], "env.openfaas-fn");
        assert_eq!(
            (
                labels[labels::VERSION].as_str(),
                labels[labels::GENERATION].as_str()
            ),
            ("1", "1.5")
        );
        assert_eq!(
            found.name.unwrap(),
            format!("/bramble-env-r1-{}", world.config.node.tail())
        );
        let gateway = world.engine_facts.gateway.unwrap();
        assert!(
            host.extra_hosts
                .unwrap()
                .contains(&format!("gateway.openfaas:{gateway}"))
        );
    });
}

#[test]
fn container_ip_identifies_its_function_until_the_replica_stops() {
    with_docker(async |world| {
        for (replica, name) in [(R1, "one"), (R2, "two")] {
            world
                .run(start(replica, desired(name, "bramble/env:latest", "")))
                .await;
        }
        let addresses = [world.ready(R1).await.ip(), world.ready(R2).await.ip()];
        world.list().await;
        let function = |address| world.engine.caller(CallerIdentity::Address(address));
        assert_eq!(function(addresses[0]), "one".parse().ok());
        assert_eq!(function(addresses[1]), "two".parse().ok());
        assert_eq!(function(world.engine_facts.gateway.unwrap()), None);
        world.run(stop(R1)).await;
        world.list().await;
        assert_eq!(world.engine.caller(CallerIdentity::Address(addresses[0])), None);
    });
}

#[test]
fn request_bodies_pass_through_shell_pipelines_without_corruption() {
    with_docker(async |world| {
        world.run(start(R1, sh("cat | rev | tr a-z A-Z", ""))).await;
        let address = world.ready(R1).await;
        assert_eq!(invoke(address, b"hello\n").await, (200, b"OLLEH\n".to_vec()));

        world.run(start(R2, sh("cat", ""))).await;
        let address = world.ready(R2).await;
        let body: Vec<u8> = (0..5_000_000_u32)
            .map(|n| (n.wrapping_mul(2_654_435_761) >> 24) as u8)
            .collect();
        let (status, response) = invoke(address, &body).await;
        assert_eq!(status, 200);
        assert!(
            response == body,
            "{} bytes came back of {}",
            response.len(),
            body.len()
        );
    });
}

#[test]
fn starting_a_running_replica_changes_nothing() {
    with_docker(async |world| {
        let env = desired("env", "bramble/env:latest", "");
        world.run(start(R1, env.clone())).await;
        let first = world.list().await;
        world.run(start(R1, env)).await;
        assert_eq!(world.list().await, first);
    });
}

#[test]
fn a_restarted_agent_finds_its_containers_again() {
    with_docker(async |world| {
        world
            .run(start(R1, desired("env", "bramble/env:latest", "")))
            .await;
        let before = world.list().await;
        world.restart_agent().await;
        assert_eq!(world.list().await, before);
        let seen = &before[&R1];
        assert_eq!(
            (seen.function.to_string().as_str(), seen.version),
            ("env.openfaas-fn", 1)
        );
        assert_eq!(seen.grace, Duration::from_secs(60));
    });
}

#[test]
fn listing_and_cleanup_affect_only_containers_of_this_node() {
    with_docker(async |world| {
        world
            .run(start(R1, desired("env", "bramble/env:latest", "")))
            .await;
        // The same dockerd serves another node, as it does in the demo.
        let mut other = world.config.clone();
        other.node = NodeId::from_number(u128::from_str_radix(&other.node.to_string(), 16).unwrap() ^ 0xffff);
        world.neighbours.push(other.node);
        let neighbour = agent::engine::docker::DockerEngine::new(other);
        neighbour.open().await.unwrap();
        assert!(neighbour.list().await.unwrap().is_empty());

        // This node moves to another bramble. Its old replicas are removed, but the neighbour's remain.
        let progress: agent::engine::Progress = std::sync::Arc::new(|_| {});
        neighbour
            .run(&start(R2, desired("env", "bramble/env:latest", "")), &progress)
            .await
            .unwrap();
        world.config.bramble = "another".to_owned();
        world.restart_agent().await;
        assert!(world.list().await.is_empty());
        assert!(world.containers_of(world.config.node).await.is_empty());
        assert_eq!(neighbour.list().await.unwrap().len(), 1);
    });
}

#[test]
fn exited_replica_is_reported_with_its_last_output() {
    with_docker(async |world| {
        // The watchdog refuses to start without a valid mode, and logs the reason.
        let broken = desired(
            "env",
            "bramble/env:latest",
            r#","envVars":{"mode":"carrier-pigeon"}"#,
        );
        world.run(start(R1, broken)).await;
        let ending = world.wait_for_exit(R1).await;
        assert!(ending.code != 0 && !ending.out_of_memory);
        assert!(
            ending.last_output.contains("carrier-pigeon"),
            "{}",
            ending.last_output
        );
        // The next start removes the exited container.
        world
            .run(start(R1, desired("env", "bramble/env:latest", "")))
            .await;
        world.ready(R1).await;
        assert_eq!(world.containers_of(world.config.node).await.len(), 1);
    });
}

#[test]
fn an_oom_kill_is_distinguished_from_a_crash() {
    with_docker(async |world| {
        // `tac` buffers its entire input, and /dev/zero is endless.
        let mut greedy = sh(
            "cat",
            r#","envVars":{"mode":"http","upstream_url":"http://127.0.0.1:3000"},"limits":{"memory":"16Mi"}"#,
        );
        greedy.spec.process = Some("tac /dev/zero".to_owned());
        world.run(start(R1, greedy)).await;
        let ending = world.wait_for_exit(R1).await;
        assert!(ending.out_of_memory, "{ending:?}");
        assert_ne!(ending.exhausted, agent::engine::Exhausted::Node);
        assert_eq!(ending.memory_limit, Some(Memory::from_mib(16)));
    });
}

#[test]
fn a_stopping_replica_finishes_its_calls() {
    with_docker(async |world| {
        let slow = desired("slow", "bramble/sleep:latest", "");
        world.run(start(R1, slow)).await;
        let address = world.ready(R1).await;
        let invocation = begin_call(address).await;
        let grace = Duration::from_secs(100);
        let stop_step = agent::replicas::plan::Step::Stop { replica: R1, grace };
        let started = Instant::now();
        world.run(stop_step).await;
        assert_eq!(invocation.await.unwrap(), 200);
        assert!(
            started.elapsed() < grace,
            "the replica did not exit within its grace period"
        );
        assert!(world.list().await.is_empty());
        // Stopping an absent replica is not an error.
        world.run(stop(R1)).await;
    });
}

#[test]
fn an_unavailable_image_is_reported_with_the_reason() {
    with_docker(async |world| {
        let reason = world
            .run_expecting_error(start(R1, desired("x", "bramble/nonsense:latest", "")))
            .await;
        assert!(
            reason.contains("unknown built-in function") && reason.contains("bramble/env"),
            "{reason}"
        );
        // A registry that cannot be reached.
        let reason = world
            .run_expecting_error(start(R1, desired("x", "127.0.0.1:9/nothing/here:1", "")))
            .await;
        assert!(reason.contains("its registry is unreachable"), "{reason}");
        assert!(
            world
                .progress_log
                .lock()
                .contains(&"pulling the image".to_owned())
        );
        assert!(world.list().await.is_empty());
    });
}

#[test]
fn an_image_is_pulled_once_and_then_reused() {
    with_docker(async |world| {
        let registry = registry::start().await;
        let image = format!("{registry}/team/env:1");
        world.images.push(image.clone());
        world.run(start(R1, desired("env", &image, ""))).await;
        world.ready(R1).await;
        assert_eq!(world.progress_log.lock()[0], "pulling the image");
        world.progress_log.lock().clear();
        world.run(start(R2, desired("env", &image, ""))).await;
        assert!(
            !world
                .progress_log
                .lock()
                .iter()
                .any(|line| line.contains("pulling"))
        );

        let reason = world
            .run_expecting_error(start(
                ReplicaId(3),
                desired("env2", &format!("{registry}/team/none:1"), ""),
            ))
            .await;
        assert!(reason.contains("does not exist or is private"), "{reason}");
        let reason = world
            .run_expecting_error(start(
                ReplicaId(3),
                desired("env2", &format!("{registry}/team/foreign:1"), ""),
            ))
            .await;
        assert!(
            reason.contains("not built for this kind of Pi (linux/"),
            "{reason}"
        );
    });
}

#[test]
fn built_in_images_are_created_once() {
    with_docker(async |world| {
        world
            .run(start(R1, desired("env", "bramble/env:latest", "")))
            .await;
        let label = world.builtin_label().await.unwrap();
        let hash = agent::images::builtin::Builtins::load(&world::builtin_dir())
            .unwrap()
            .hash;
        assert_eq!(label, hash);
        world.progress_log.lock().clear();
        world.restart_agent().await;
        world
            .run(start(R2, desired("shasum", "bramble/shasum", "")))
            .await;
        assert!(!world.progress_log.lock().iter().any(|w| w.contains("creating")));
        let held = world.engine.images().await.unwrap();
        let env = held
            .iter()
            .find(|image| image.names.contains("bramble/env:latest"))
            .unwrap();
        assert_eq!(Some(&env.platform), world.engine_facts.platforms.first());
        assert!(env.brought.is_none() && env.size_bytes > 0);
        assert!(env.digests.is_empty(), "no registry has it: {env:?}");
    });
}

#[test]
fn source_functions_get_the_python_standard_library_and_a_real_shell() {
    with_docker(async |world| {
        let sources = tempfile::tempdir().unwrap();
        source_code::write(sources.path(), "dice.openfaas-fn");
        world.config.sources_dir = sources.path().to_owned();
        world.restart_agent().await;
        let mut dice = desired("dice", "bramble/python:latest", "");
        dice.source = Some(1);
        world.run(start(R1, dice)).await;
        let address = world.ready(R1).await;
        assert_eq!(invoke(address, b"").await, (200, source_code::python_response()));
        let mut dice = desired("dice", "bramble/shell:latest", "");
        dice.source = Some(1);
        world.run(start(R2, dice)).await;
        let address = world.ready(R2).await;
        assert_eq!(invoke(address, b"a\nb\n").await, (200, b"a\nb\n".to_vec()));
    });
}

#[test]
fn python_function_can_import_the_preinstalled_libraries() {
    with_docker(async |world| {
        let sources = tempfile::tempdir().unwrap();
        source_code::write_with(sources.path(), "kit.openfaas-fn", source_code::KIT);
        world.config.sources_dir = sources.path().to_owned();
        world.config.is_virtual = true;
        world.restart_agent().await;
        let mut kit = desired("kit", "bramble/python:latest", source_code::KIT_SETTINGS);
        kit.source = Some(1);
        world.run(start(R1, kit)).await;
        let address = world.ready(R1).await;
        for _ in 0..2 {
            let (_, body) = invoke(address, b"").await;
            assert_eq!(
                body,
                source_code::KIT_RESPONSE,
                "{}",
                String::from_utf8_lossy(&body)
            );
        }
        let binds = world.inspect(R1).await.host_config.unwrap().binds.unwrap();
        assert!(
            binds.iter().any(|bind| bind.contains("dist-packages")),
            "{binds:?}"
        );
        assert!(binds.iter().all(|bind| bind.ends_with(":ro")), "{binds:?}");
    });
}

#[test]
fn tmp_is_writable_and_executable_with_a_read_only_root() {
    with_docker(async |world| {
        let extra = r#","readOnlyRootFilesystem":true"#;
        world.run(start(R1, sh("tee /tmp/there", extra))).await;
        let address = world.ready(R1).await;
        assert_eq!(invoke(address, b"x").await.0, 200);
        world.run(start(R2, sh("tee /home/app/there", extra))).await;
        let address = world.ready(R2).await;
        let (status, response) = invoke(address, b"x").await;
        assert_eq!(status, 500, "{}", String::from_utf8_lossy(&response));
        world
            .run(start(ReplicaId(3), sh("cat /proc/mounts", extra)))
            .await;
        let address = world.ready(ReplicaId(3)).await;
        let mounts = String::from_utf8(invoke(address, b"").await.1).unwrap();
        let tmp = mounts
            .lines()
            .find(|line| line.starts_with("tmpfs /tmp "))
            .unwrap();
        assert!(!tmp.contains("noexec"), "{tmp}");
    });
}

#[test]
fn docker_events_wake_the_agent() {
    with_docker(async |world| {
        // Without an event, the agent is not woken.
        tokio::time::timeout(Duration::from_millis(200), world.engine.changed())
            .await
            .unwrap_err();
        world
            .run(start(R1, desired("env", "bramble/env:latest", "")))
            .await;
        tokio::time::timeout(wait::LIMIT, world.engine.changed())
            .await
            .unwrap();
    });
}

#[test]
fn engine_detects_the_watchdog_lock_file() {
    with_docker(async |world| {
        world
            .run(start(R1, desired("env", "bramble/env:latest", "")))
            .await;
        world.ready(R1).await;
        assert!(world.engine.has_lock_file(R1).await);
        assert!(!world.engine.has_lock_file(R2).await);
    });
}

#[test]
fn unreachable_docker_is_reported_with_its_address() {
    let config = agent::engine::docker::DockerConfig {
        sandboxes_dir: std::env::temp_dir().join("bramble-test-sandboxes"),
        address: Some("unix:///nonexistent/docker.sock".to_owned()),
        node: NodeId::from_number(1),
        bramble: "test".to_owned(),
        builtin_dir: "/nonexistent".into(),
        secrets_dir: std::env::temp_dir().join("bramble-test-secrets"),
        sources_dir: std::env::temp_dir().join("bramble-test-sources"),
        packages_dir: std::env::temp_dir().join("bramble-test-packages"),
        app_logs_dir: std::env::temp_dir().join("bramble-test-app-logs"),
        is_virtual: false,
        root: "/".into(),
        image_store: agent::engine::docker::DockerImageStore::new(Some(
            "/nonexistent/docker.sock".to_owned(),
        )),
        sources: agent::images::Sources::none(),
    };
    let engine = agent::engine::docker::DockerEngine::new(config);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let error = runtime.block_on(engine.open()).unwrap_err().message();
    assert!(
        error.contains("Docker is not responding at /nonexistent/docker.sock"),
        "{error}"
    );
}

/// Creates a root directory with a fake GPIO device that reads as zeros. If the test has permission to create device
/// nodes, the device belongs to an otherwise unused group.
fn root_with_fake_gpio() -> tempfile::TempDir {
    use rustix::fs::{CWD, FileType, Mode, chown, makedev, mknodat};

    let root = tempfile::tempdir().unwrap();
    let chip = root.path().join("dev/gpiochip0");
    std::fs::create_dir(root.path().join("dev")).unwrap();
    let created = mknodat(
        CWD,
        &chip,
        FileType::CharacterDevice,
        Mode::from_raw_mode(0o660),
        makedev(1, 5),
    );
    match created {
        Ok(()) => {
            chown(&chip, None, Some(rustix::fs::Gid::from_raw(54_321))).unwrap();
            std::fs::set_permissions(&chip, std::os::unix::fs::PermissionsExt::from_mode(0o660)).unwrap();
        }
        Err(_) => std::os::unix::fs::symlink("/dev/zero", &chip).unwrap(),
    }
    root
}

#[test]
fn replica_can_use_an_allowed_device_without_root() {
    with_docker(async |world| {
        let root = root_with_fake_gpio();
        world.config.root = root.path().to_owned();
        world.restart_agent().await;
        let mut reader = sh(
            "head -c 3 /dev/gpiochip0",
            r#","annotations":{"bramble.devices":"gpio"}"#,
        );
        let reason = world.run_expecting_error(start(R1, reader.clone())).await;
        assert!(reason.contains("which is not allowed on this node"), "{reason}");
        assert!(world.list().await.is_empty());

        reader.devices = "gpio".parse().unwrap();
        world.run(start(R1, reader)).await;
        let address = world.ready(R1).await;
        assert_eq!(invoke(address, b"").await, (200, vec![0; 3]));
        let host = world.inspect(R1).await.host_config.unwrap();
        assert_eq!(host.cap_drop.unwrap(), ["ALL"]);
        assert_eq!(host.devices.unwrap()[0].cgroup_permissions.as_deref(), Some("rw"));

        // A replica that requests no devices gets none, even if they are allowed.
        let mut other = sh("head -c 3 /dev/gpiochip0", "");
        other.devices = "gpio".parse().unwrap();
        world.run(start(R2, other)).await;
        let address = world.ready(R2).await;
        assert_eq!(invoke(address, b"").await.0, 500);
    });
}
