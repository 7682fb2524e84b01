//! Tests Docker with short-lived containers: one exits at once, one exceeds its memory limit, one times a function, and
//! one connects to the gateway.
//!
//! They use built-in images and contact no other machine, so the test works offline.

use std::{collections::HashMap, env, error::Error as StdError, path::Path, sync::Arc, time::Duration};

use api::{
    Memory, NodeId, ToMessage, access::namespaces::Egress, apps::LINK_PORT,
    functions::sandboxes::VACANT_MEMORY_LIMIT,
};
use bollard::{
    Docker,
    errors::Error,
    models::{ContainerCreateBody, HostConfig, HostConfigLogConfig},
    query_parameters::{
        CreateContainerOptionsBuilder, RemoveContainerOptionsBuilder, StartContainerOptions,
        WaitContainerOptions,
    },
};
use futures_util::StreamExt as _;
use hardware::doctor::{CallTimes, DockerTest, LimitTest, RedactedText, TEST_LIMIT};
use tokio::time::{Instant, timeout};

use super::{
    connect, create,
    host_firewall::is_listening,
    images::{BuiltinImages, arrivals::Arrivals, card::python_binds, inspect},
    kills::KILLED,
    labels,
    logs::{FoundStopped, LogReader},
    network,
    rules::GATEWAY_PORT,
};
use crate::{
    engine::{EngineError, OOM_SCORE, Progress},
    images::builtin::INTERNAL,
};

/// The built-in function whose image the self-test uses. Any would do, because every built-in image contains the
/// command-line tools.
const FUNCTION: &str = "env";

/// The time limit for testing Docker, which may include creating the built-in images on a slow card.
const TEST_TIMEOUT: Duration = Duration::from_secs(180);

/// The time limit for removing a container.
const REMOVE_TIMEOUT: Duration = Duration::from_secs(20);

/// The free memory required for the memory limit test, in case the kernel does not enforce the limit.
const MIN_FREE_MEMORY: Memory = Memory::from_mib(100);

/// The time limit for timing a function, which may include creating the Python image.
const CALLS_TIMEOUT: Duration = Duration::from_secs(150);

/// Tests the Docker Engine at `address`. `available` is the machine's free memory.
pub(crate) async fn run(
    address: Option<&str>,
    builtin_dir: &Path,
    node: Option<NodeId>,
    available: Memory,
) -> DockerTest {
    let docker = match connect(address).await {
        Ok(docker) => docker,
        Err(error) => return DockerTest::Unreachable(root_cause(&error)),
    };
    let tester = Tester::new(docker, node, FUNCTION, None);
    let result = timeout(TEST_TIMEOUT, tester.test(builtin_dir, available)).await;
    tester.remove().await;
    result.unwrap_or(DockerTest::TimedOut(TEST_TIMEOUT))
}

/// Whether this host has a Python. A node that runs only images and apps needs none.
pub(crate) fn has_python() -> bool {
    let path = env::var_os("PATH").unwrap_or_default();
    Path::new("/usr/bin/python3").exists()
        || env::split_paths(&path).any(|folder| folder.join("python3").exists())
}

/// Starts a Python function in a running container, as a sandbox does, and calls it.
pub(crate) async fn time_calls(
    address: Option<&str>,
    builtin_dir: &Path,
    node: Option<NodeId>,
) -> Result<CallTimes, RedactedText> {
    let docker = connect(address).await.map_err(|error| root_cause(&error))?;
    let tester = Tester::new(docker, node, "python", python_binds().await);
    let result = timeout(CALLS_TIMEOUT, tester.time_calls(builtin_dir)).await;
    tester.remove().await;
    result.map_err(|error| root_cause(&error))?
}

/// Returns whether a container on the node's network can connect to the gateway's ports. Returns `None` if the node is
/// not listening, or the container did not run.
pub(crate) async fn reaches_gateway(
    address: Option<&str>,
    builtin_dir: &Path,
    node: NodeId,
    is_automatic: bool,
) -> Option<bool> {
    let mut tester = Tester::new(connect(address).await.ok()?, Some(node), FUNCTION, None);
    if is_automatic {
        // This may coincide with a self-test. Without the node's label, the container is never listed with its replicas.
        (tester.name, tester.node) = (gateway_test_name(node), None);
    }
    tester.network = network::name(node, &Egress::ALL);
    let result = timeout(TEST_TIMEOUT, tester.reaches_gateway(builtin_dir)).await;
    tester.remove().await;
    result.ok()?
}

/// Returns the name of the container that tests the gateway after a firewall change.
pub(super) fn gateway_test_name(node: NodeId) -> String {
    format!("bramble-gateway-test-{node}")
}

/// A container that exits at once, to show that Docker can start one.
pub(super) struct Trial(Tester);

impl Trial {
    /// Trials with different numbers can exist together.
    pub(super) fn new(docker: Docker, node: NodeId, number: u32) -> Self {
        Self(Tester {
            name: format!("bramble-trial-{number}-{}", node.tail()),
            // Setting up the network can hang too.
            network: network::name(node, &Egress::ALL),
            ..Tester::new(docker, Some(node), FUNCTION, None)
        })
    }

    /// Creates its image, if that is missing.
    pub(super) async fn prepare(&self, builtin_dir: &Path) -> Result<(), EngineError> {
        self.0.ensure_image(builtin_dir).await
    }

    /// Returns whether it has run.
    pub(super) async fn run(&self) -> bool {
        self.0.exit_code(&["true"]).await.is_ok()
    }

    pub(super) async fn remove(&self) {
        self.0.remove().await;
    }
}

/// Returns the innermost cause. The outer errors name Docker's address, which may contain a password.
fn root_cause(mut error: &dyn StdError) -> RedactedText {
    while let Some(source) = error.source() {
        error = source;
    }
    RedactedText::new(&error.to_string())
}

struct Tester {
    docker: Docker,
    node: Option<NodeId>,
    /// The container's name. It is the same in every test, so that an interrupted test's container is replaced.
    name: String,
    /// The built-in function that provides the image.
    function: &'static str,
    image: String,
    network: String,
    /// The mounts, if the image is slim.
    binds: Option<Vec<String>>,
}

impl Tester {
    fn new(docker: Docker, node: Option<NodeId>, function: &'static str, binds: Option<Vec<String>>) -> Self {
        let prefix = if binds.is_some() { INTERNAL } else { "bramble/" };
        let owner = node.map_or_else(|| "local".to_owned(), |node| node.tail());
        Self {
            docker,
            node,
            name: format!("bramble-self-test-{owner}"),
            function,
            image: format!("{prefix}{function}:latest"),
            network: "none".to_owned(),
            binds,
        }
    }

    async fn last_output(&self) -> String {
        let logs = LogReader::new(&self.docker, FoundStopped::default());
        logs.last_output(&self.name, None).await
    }

    async fn time_calls(&self, builtin_dir: &Path) -> Result<CallTimes, RedactedText> {
        let ensured = self.ensure_image(builtin_dir).await;
        ensured.map_err(|error| RedactedText::new(&error.message()))?;
        let script = ["-c", include_str!("time_calls.py")];
        let result = self.run("python3", &script, VACANT_MEMORY_LIMIT).await;
        let output = self.last_output().await;
        let mut numbers = output.rsplit(' ').map(str::parse);
        match (result, numbers.next(), numbers.next()) {
            (Ok(0), Some(Ok(warm_call_us)), Some(Ok(cold_start_us))) => Ok(CallTimes {
                cold_start_us,
                warm_call_us,
            }),
            (Ok(_), ..) if !output.is_empty() => Err(RedactedText::new(&output)),
            (other, ..) => Err(unexpected(other)),
        }
    }

    async fn reaches_gateway(&self, builtin_dir: &Path) -> Option<bool> {
        let found = network::find_by_name(&self.docker, &self.network).await.ok()?;
        let gateway = network::bridge_address(found.first()?.ipam.as_ref()?)?;
        if !is_listening(gateway, GATEWAY_PORT) {
            return None;
        }
        self.ensure_image(builtin_dir).await.ok()?;
        let link_port = is_listening(gateway, LINK_PORT).then_some(LINK_PORT);
        for port in std::iter::once(GATEWAY_PORT).chain(link_port) {
            let url = format!("http://{gateway}:{port}/healthz");
            let command = ["echo", url.as_str(), "|", "/usr/bin/functions", "run", "curl"];
            self.exit_code(&command).await.ok()?;
            // Only a failure to connect counts, because the port for apps does not speak HTTP.
            let output = self.last_output().await;
            if output.contains(&format!("{gateway} port {port}")) {
                return Some(false);
            }
        }
        Some(true)
    }

    async fn test(&self, builtin_dir: &Path, available: Memory) -> DockerTest {
        let info = match self.docker.info().await {
            Ok(info) => info,
            Err(error) => return DockerTest::Unreachable(root_cause(&error)),
        };
        let version = info.server_version.unwrap_or_default();
        if let Err(error) = self.ensure_image(builtin_dir).await {
            let error = RedactedText::new(&error.message());
            return DockerTest::Failed { version, error };
        }
        let started = Instant::now();
        // Run a trivial program under the same memory limit first, to show that the limit kills only programs that
        // exceed it.
        match self.exit_code(&["true"]).await {
            Ok(0) => {}
            other => {
                let error = unexpected(other);
                return DockerTest::Failed { version, error };
            }
        }
        let took = started.elapsed();
        let limit = if info.memory_limit == Some(false) {
            LimitTest::Ignored
        } else if available < MIN_FREE_MEMORY {
            LimitTest::Skipped
        } else {
            // The input is one long line, so `tail` has to hold all of it in memory and exceeds the limit.
            let bytes = (2 * TEST_LIMIT.bytes()).to_string();
            match self
                .exit_code(&["head", "-c", &bytes, "/dev/zero", "|", "tail", "-n", "1"])
                .await
            {
                Ok(KILLED) => LimitTest::Enforced,
                Ok(0) => LimitTest::Ignored,
                other => LimitTest::Failed(unexpected(other)),
            }
        };
        DockerTest::Ran { version, took, limit }
    }

    /// Creates the image only if it is missing. An existing image is never replaced, because it may belong to a running
    /// node of another version.
    async fn ensure_image(&self, builtin_dir: &Path) -> Result<(), EngineError> {
        if inspect(&self.docker, &self.image).await?.is_some() {
            return Ok(());
        }
        let progress: Progress = Arc::new(|_| ());
        let images = BuiltinImages::new(builtin_dir.to_owned(), Arrivals::default());
        images
            .ensure(&self.docker, &self.image, self.function, &progress)
            .await
    }

    /// Runs the built-in tools with these arguments in a new container.
    async fn exit_code(&self, arguments: &[&str]) -> Result<i64, Error> {
        self.run("/usr/bin/functions", arguments, TEST_LIMIT).await
    }

    /// Runs `program` in a new container, and returns its exit code.
    async fn run(&self, program: &str, arguments: &[&str], limit: Memory) -> Result<i64, Error> {
        self.remove().await;
        let limit = i64::try_from(limit.bytes()).ok();
        let command = [&[program], arguments].concat();
        let body = ContainerCreateBody {
            image: Some(self.image.clone()),
            cmd: Some(command.into_iter().map(str::to_owned).collect()),
            // With this label, the node removes the container at its next start if the test is interrupted.
            labels: self
                .node
                .map(|node| HashMap::from([(labels::NODE.to_owned(), node.to_string())])),
            host_config: Some(HostConfig {
                binds: self.binds.clone(),
                network_mode: Some(self.network.clone()),
                memory: limit,
                memory_swap: limit,
                oom_score_adj: Some(OOM_SCORE.into()),
                cap_drop: Some(vec!["ALL".to_owned()]),
                security_opt: Some(vec!["no-new-privileges".to_owned()]),
                readonly_rootfs: Some(true),
                tmpfs: Some([("/tmp".to_owned(), "mode=1777".to_owned())].into()),
                log_config: Some(HostConfigLogConfig {
                    typ: Some("json-file".to_owned()),
                    config: None,
                }),
                ..HostConfig::default()
            }),
            ..ContainerCreateBody::default()
        };
        let body = create::unlabelled(body, create::uses_selinux(&self.docker.info().await?));
        let options = CreateContainerOptionsBuilder::default().name(&self.name).build();
        let id = self.docker.create_container(Some(options), body).await?.id;
        self.docker
            .start_container(&id, None::<StartContainerOptions>)
            .await?;
        match self
            .docker
            .wait_container(&id, None::<WaitContainerOptions>)
            .next()
            .await
        {
            Some(Ok(exit)) => Ok(exit.status_code),
            Some(Err(Error::DockerContainerWaitError { code, .. })) => Ok(code),
            Some(Err(error)) => Err(error),
            None => Err(std::io::Error::other("Docker did not report an exit code").into()),
        }
    }

    /// Removes the container if it exists. If that fails, creating the next one reports the problem.
    async fn remove(&self) {
        let options = RemoveContainerOptionsBuilder::default().force(true).build();
        _ = timeout(
            REMOVE_TIMEOUT,
            self.docker.remove_container(&self.name, Some(options)),
        )
        .await;
    }
}

fn unexpected(result: Result<i64, Error>) -> RedactedText {
    match result {
        Ok(code) => RedactedText::new(&format!("exit code {code}")),
        Err(error) => root_cause(&error),
    }
}
