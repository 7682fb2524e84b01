//! Tests the process engine, which runs built-in functions as child processes without Docker.

mod exits;

use std::{
    ffi::OsString,
    net::{Ipv4Addr, SocketAddr},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use agent::{
    engine::{
        CallerIdentity, Engine, LogSelection, Progress, State,
        process::{ProcessConfig, ProcessEngine},
    },
    replicas::{plan::Step, probe},
};
use api::{
    Generation, Memory, Message, ReplicaId, ToMessage,
    functions::{openfaas::FunctionDeployment, spec::Probe},
    leader::sync::DesiredReplica,
};
use fixtures::programs::{builtin_dir, target_dir};
use futures_util::StreamExt;
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use crate::source_code;

const R1: ReplicaId = ReplicaId(1);

/// Returns the path of the example program, which cargo builds along with the tests.
fn example() -> PathBuf {
    let example = target_dir().join("examples/process_engine");
    assert!(
        example.exists(),
        "{} is missing: run `cargo build -p agent --examples`",
        example.display()
    );
    example
}

/// An engine with a temporary directory.
struct World {
    engine: ProcessEngine,
    directory: TempDir,
    limitations: Vec<String>,
}

impl World {
    async fn new() -> Self {
        Self::with(vec![example().into(), "sandbox".into()]).await
    }

    async fn with(confine_command: Vec<OsString>) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let sources = directory.path().join("sources");
        source_code::write(&sources, "test.openfaas-fn");
        let engine = ProcessEngine::new(ProcessConfig {
            builtin_dir: builtin_dir(),
            secrets_dir: std::env::temp_dir().join("bramble-test-secrets"),
            sources_dir: sources,
            packages_dir: std::env::temp_dir().join("bramble-test-packages"),
            mock_pins: true,
            gateway: Ipv4Addr::new(127, 88, 0, 7).into(),
            run_dir: directory.path().join("run"),
            confine_command,
        });
        let engine_facts = engine
            .open()
            .await
            .unwrap_or_else(|error| panic!("{}", error.message()));
        Self {
            engine,
            directory,
            limitations: engine_facts.limitations.into_iter().map(String::from).collect(),
        }
    }

    async fn try_start(&self, replica: ReplicaId, image: &str, extra: &str) -> Result<(), Message> {
        let text = format!(r#"{{"service":"test","image":"{image}"{extra}}}"#);
        let deployment: FunctionDeployment = serde_json::from_str(&text).unwrap();
        let desired = DesiredReplica {
            source: Some(1),
            ..fixtures::desired(&deployment)
        };
        self.run(Step::Start {
            replica,
            desired: Box::new(desired),
            generation: Generation::default(),
            allows_init: true,
        })
        .await
    }

    async fn run(&self, step: Step) -> Result<(), Message> {
        let progress: Progress = Arc::new(|_| {});
        self.engine
            .run(&step, &progress)
            .await
            .map_err(|error| error.message())
    }

    /// Starts a replica and waits until it responds.
    async fn start(&self, replica: ReplicaId, image: &str, extra: &str) -> SocketAddr {
        self.try_start(replica, image, extra).await.unwrap();
        wait::until_async("the replica to be ready", async || {
            let State::Running { address } = self.state(replica).await else {
                panic!("{:?}", self.state(replica).await)
            };
            is_ready(address).await.map(|()| address)
        })
        .await
    }

    /// Asserts that a Python function and a shell function both work.
    async fn assert_runs_source_code(&self) {
        let python = self.start(ReplicaId(8), "bramble/python", "").await;
        assert_eq!(invoke(python, b"").await, (200, source_code::python_response()));
        let shell = self.start(ReplicaId(9), "bramble/shell", "").await;
        assert_eq!(invoke(shell, b"a\nb\n").await, (200, b"a\nb\n".to_vec()));
    }

    /// Returns whether each replica has its own root directory, isolated from the host's files.
    fn isolates(&self) -> bool {
        !self.limitations[0].contains("see this machine's files")
    }

    async fn state(&self, replica: ReplicaId) -> State {
        self.engine.list().await.unwrap()[&replica].state.clone()
    }
}

async fn is_ready(address: SocketAddr) -> Result<(), Message> {
    let response = probe::send_probe(address, &Probe::default()).await;
    probe::evaluate(response, &Probe::default(), async { false }).await
}

async fn invoke(address: SocketAddr, body: &[u8]) -> (u16, Vec<u8>) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let head = format!(
        "POST / HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    let (mut reader, mut writer) = stream.split();
    let mut response = Vec::new();
    let send = async {
        writer.write_all(head.as_bytes()).await.unwrap();
        writer.write_all(body).await.unwrap();
    };
    let (read, ()) = tokio::join!(reader.read_to_end(&mut response), send);
    read.unwrap();
    let head_end = response
        .windows(4)
        .position(|window| window == b"\r\n\r\n")
        .expect("the response should have headers")
        + 4;
    let status = String::from_utf8_lossy(&response[9..12]).parse().unwrap();
    (status, response[head_end..].to_vec())
}

#[tokio::test]
async fn a_built_in_function_runs_with_a_clean_environment() {
    let world = World::new().await;
    let address = world
        .start(R1, "bramble/env:latest", r#","envVars":{"colour":"red"}"#)
        .await;
    let (status, response) = invoke(address, b"").await;
    let response = String::from_utf8(response).unwrap();
    assert_eq!(status, 200);
    assert!(response.lines().any(|line| line == "colour=red"), "{response}");
    assert!(
        response.lines().any(|line| line == "OPENFAAS_NAME=test"),
        "{response}"
    );
    assert!(
        !response.contains("CARGO") && !response.contains("bramble_exit_with_stdin"),
        "{response}"
    );
}

#[tokio::test]
async fn key_value_store_token_identifies_a_running_replica() {
    let world = World::new().await;
    let mut tokens = Vec::new();
    for number in 1..=2 {
        let address = world.start(ReplicaId(number), "bramble/env:latest", "").await;
        let (_, response) = invoke(address, b"").await;
        let response = String::from_utf8(response).unwrap();
        let url = response
            .lines()
            .find_map(|line| line.strip_prefix("kv_url="))
            .unwrap();
        let token = url.strip_prefix("http://127.88.0.7:8080/kv/~").unwrap();
        tokens.push(token.to_owned());
    }
    assert_ne!(tokens[0], tokens[1]);
    let function = |token: &str| world.engine.caller(CallerIdentity::Token(token));
    assert_eq!(function(&tokens[0]), "test".parse().ok());
    assert_eq!(function(""), None);
    let here = Ipv4Addr::LOCALHOST.into();
    assert_eq!(
        world.engine.caller(CallerIdentity::Address(here)),
        None,
        "all replicas share this address"
    );
    let stop = Step::Stop {
        replica: R1,
        grace: Duration::ZERO,
    };
    world.run(stop).await.unwrap();
    assert_eq!(function(&tokens[0]), None);
    assert!(function(&tokens[1]).is_some());
}

#[tokio::test]
async fn built_in_shell_handles_large_bodies_and_pipelines() {
    let world = World::new().await;
    let address = world.start(R1, "bramble/sh", r#","envProcess":"cat""#).await;
    let body: Vec<u8> = (0..5_000_000_u32)
        .map(|n| n.wrapping_mul(2_654_435_761).to_be_bytes()[0])
        .collect();
    let (status, response) = invoke(address, &body).await;
    assert!(
        status == 200 && response == body,
        "{status}, {} bytes of {}",
        response.len(),
        body.len()
    );

    let address = world
        .start(
            ReplicaId(2),
            "bramble/sh",
            r#","envProcess":"cat | rev | tr a-z A-Z""#,
        )
        .await;
    assert_eq!(invoke(address, b"hello\n").await, (200, b"OLLEH\n".to_vec()));
    let address = world.start(ReplicaId(3), "bramble/echo", "").await;
    assert_eq!(invoke(address, b"hello").await, (200, b"hello".to_vec()));
}

#[tokio::test]
async fn replica_cpu_usage_includes_its_child_processes() {
    let world = World::new().await;
    let address = world
        .start(R1, "bramble/sh", r#","envProcess":"cat | rev""#)
        .await;
    let runs = [(R1, world.engine.list().await.unwrap()[&R1].run.clone())].into();
    let measure = || world.engine.measure(&runs)[&R1];
    let first = measure();
    assert!(first.memory > Memory::ZERO, "{first:?}");
    wait::until_async("the calls to use CPU time", async || {
        assert_eq!(invoke(address, &vec![b'x'; 1 << 20]).await.0, 200);
        measure().cpu_time >= first.cpu_time + Duration::from_millis(50)
    })
    .await;
}

#[tokio::test]
async fn function_can_open_dev_stdout_and_dev_stderr() {
    let world = World::new().await;
    // Covers both direct streams and streams that the watchdog relays.
    for (number, relayed) in [(1, "true"), (2, "false")] {
        let extra =
            format!(r#","envProcess":"tee /dev/stderr /dev/stdout","envVars":{{"prefix_logs":"{relayed}"}}"#);
        let address = world.start(ReplicaId(number), "bramble/sh", &extra).await;
        let (status, response) = invoke(address, b"by name\n").await;
        assert_eq!(
            (status, String::from_utf8_lossy(&response).as_ref()),
            (200, "by name\nby name\n")
        );
        wait::until_async("the log line", async || {
            let lines = world
                .engine
                .logs(ReplicaId(number), LogSelection::default())
                .await;
            let lines: Vec<_> = lines.unwrap().collect().await;
            lines
                .iter()
                .any(|line| line.text.ends_with("by name"))
                .then_some(())
                .ok_or(lines)
        })
        .await;
    }
}

#[tokio::test]
async fn replicas_are_isolated_from_the_host_if_the_kernel_allows_it() {
    let world = World::new().await;
    let isolated = world.isolates();
    println!("{}", world.limitations[0]);
    let marker = world.directory.path().join("secret");
    std::fs::write(&marker, "of the node").unwrap();
    let fprocess = format!(r#","envProcess":"cat {}""#, marker.display());
    let address = world.start(R1, "bramble/sh", &fprocess).await;
    let (status, _) = invoke(address, b"").await;
    assert_eq!(status == 500, isolated);
    if isolated {
        let address = world.start(ReplicaId(2), "bramble/nodeinfo", "").await;
        let (_, response) = invoke(address, b"").await;
        assert!(String::from_utf8_lossy(&response).contains("Hostname: test-r2"));
    }
    // Each replica has its own /tmp.
    let write = world
        .start(ReplicaId(3), "bramble/sh", r#","envProcess":"tee mine""#)
        .await;
    assert_eq!(invoke(write, b"x").await.0, 200);
    assert!(world.directory.path().join("run/r3/mine").exists());
}

#[tokio::test]
async fn source_code_is_read_only_for_a_replica() {
    let world = World::new().await;
    let isolated = world.isolates();
    let source_dir = if isolated {
        PathBuf::from("/home/app/function")
    } else {
        world.directory.path().join("sources/test.openfaas-fn@1")
    };
    let process = |command: &str, file: &str| {
        let file = source_dir.join(file);
        format!(r#","envProcess":"{command} {}""#, file.display())
    };
    let reader = world.start(R1, "bramble/sh", &process("cat", "current")).await;
    assert_eq!(invoke(reader, b"").await, (200, b"1".to_vec()));
    if isolated {
        let writer = process("tee", "2");
        let writer = world.start(ReplicaId(2), "bramble/sh", &writer).await;
        assert_eq!(invoke(writer, b"").await.0, 500);
    }
}

#[tokio::test]
async fn source_functions_get_the_python_standard_library_and_a_real_shell() {
    let world = World::new().await;
    world.assert_runs_source_code().await;
    // Other functions still get the built-in shell.
    let pipeline = r#","envProcess":"sh -c 'cat | rev'""#;
    let address = world.start(ReplicaId(7), "bramble/sh", pipeline).await;
    assert_eq!(invoke(address, b"hello").await, (200, b"olleh".to_vec()));
}

#[tokio::test]
async fn preinstalled_python_libraries_fit_in_the_default_memory_limit() {
    let world = World::new().await;
    let sources = world.directory.path().join("sources");
    source_code::write_with(&sources, "test.openfaas-fn", source_code::KIT);
    let address = world.start(R1, "bramble/python", source_code::KIT_SETTINGS).await;
    for _ in 0..2 {
        let (_, body) = invoke(address, b"").await;
        assert_eq!(
            body,
            source_code::KIT_RESPONSE,
            "{}",
            String::from_utf8_lossy(&body)
        );
    }
}

#[tokio::test]
async fn replicas_run_with_a_warning_if_the_kernel_forbids_namespaces() {
    let script =
        r#"case " $* " in *" --root "*) echo "not allowed here" >&2; exit 1;; esac; exec "$0" sandbox "$@""#;
    let world = World::with(vec![
        "/bin/sh".into(),
        "-c".into(),
        script.into(),
        example().into(),
    ])
    .await;
    let warning = &world.limitations[0];
    assert!(
        warning.contains("see this machine's files") && warning.contains("not allowed here"),
        "{warning}"
    );
    let address = world
        .start(R1, "bramble/sh", r#","envProcess":"cat | rev""#)
        .await;
    assert_eq!(invoke(address, b"hello").await, (200, b"olleh".to_vec()));
    assert!(world.directory.path().join("run/r1/.lock").exists());
    let address = world.start(ReplicaId(2), "bramble/echo", "").await;
    assert_eq!(invoke(address, b"hello").await, (200, b"hello".to_vec()));
    world.assert_runs_source_code().await;
}

#[tokio::test]
async fn non_built_in_images_are_rejected_with_a_hint_to_install_docker() {
    let world = World::new().await;
    let reason = world
        .try_start(R1, "ghcr.io/openfaas/figlet:latest", "")
        .await
        .unwrap_err();
    assert!(
        reason.contains("needs Docker")
            && reason.contains("install Docker")
            && reason.contains("bramble/env"),
        "{reason}"
    );
    assert!(world.engine.list().await.unwrap().is_empty());
}

#[tokio::test]
async fn the_memory_limit_is_enforced() {
    let world = World::new().await;
    let limited = r#","envProcess":"tac /dev/zero","limits":{"memory":"32Mi"}"#;
    let address = world.start(R1, "bramble/sh", limited).await;
    let (status, response) = invoke(address, b"").await;
    assert_eq!(status, 500, "{}", String::from_utf8_lossy(&response));
    assert!(matches!(world.state(R1).await, State::Running { .. }));
}

#[tokio::test]
async fn a_frozen_replica_responds_again_after_thawing() {
    let world = World::new().await;
    let address = world.start(R1, "bramble/echo", "").await;
    world.run(Step::Freeze { replica: R1 }).await.unwrap();
    assert_eq!(world.state(R1).await, State::Frozen { address });
    let quick = Probe {
        timeout_ms: 200,
        ..Probe::default()
    };
    assert!(matches!(
        probe::send_probe(address, &quick).await,
        probe::ProbeOutcome::NoResponse(_)
    ));
    world.run(Step::Thaw { replica: R1 }).await.unwrap();
    assert_eq!(is_ready(address).await, Ok(()));
    world.run(Step::Freeze { replica: R1 }).await.unwrap();
    world
        .run(Step::Stop {
            replica: R1,
            grace: Duration::from_secs(5),
        })
        .await
        .unwrap();
    assert!(world.engine.list().await.unwrap().is_empty());
}

#[tokio::test]
async fn replica_stopped_while_idle_can_be_restarted() {
    let world = World::new().await;
    world.start(R1, "bramble/env", "").await;
    world.run(Step::Freeze { replica: R1 }).await.unwrap();
    world.run(Step::Unload { replica: R1 }).await.unwrap();
    assert_eq!(world.state(R1).await, State::Unloaded);
    let address = world.start(R1, "bramble/env", "").await;
    assert_eq!(invoke(address, b"").await.0, 200);
}
