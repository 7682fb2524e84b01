//! Tests Docker by running two short-lived containers: one that exits at once, and one that exceeds its memory limit.
//!
//! They use a built-in image and have no network, so the test works offline.

use std::{collections::HashMap, error::Error as StdError, path::Path, sync::Arc, time::Duration};

use api::{Memory, NodeId, ToMessage};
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
use hardware::doctor::{DockerTest, LimitTest, RedactedText, TEST_LIMIT};
use tokio::time::{Instant, timeout};

use super::{
    connect,
    images::{BuiltinImages, inspect},
    labels,
};
use crate::engine::{EngineError, OOM_SCORE, Progress};

/// The built-in function whose image the self-test uses. Any would do, because every built-in image contains the
/// command-line tools.
const FUNCTION: &str = "env";

/// The time limit for the whole test, which may include creating the built-in images on a slow card.
const TEST_TIMEOUT: Duration = Duration::from_secs(180);

/// The time limit for removing a container.
const REMOVE_TIMEOUT: Duration = Duration::from_secs(20);

/// The free memory required for the memory limit test, in case the kernel does not enforce the limit.
const MIN_FREE_MEMORY: Memory = Memory::from_mib(100);

/// The exit code of a program that was killed with SIGKILL.
const KILLED: i64 = 137;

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
    let tester = Tester {
        docker,
        node,
        name: format!(
            "bramble-self-test-{}",
            node.map_or_else(|| "local".to_owned(), |node| node.tail())
        ),
        image: format!("bramble/{FUNCTION}:latest"),
    };
    let result = timeout(TEST_TIMEOUT, tester.test(builtin_dir, available)).await;
    tester.remove().await;
    result.unwrap_or(DockerTest::TimedOut(TEST_TIMEOUT))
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
    image: String,
}

impl Tester {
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
        let images = BuiltinImages::new(builtin_dir.to_owned());
        images
            .ensure(&self.docker, &self.image, FUNCTION, &progress)
            .await
    }

    /// Runs the built-in tools with these arguments in a new container.
    async fn exit_code(&self, arguments: &[&str]) -> Result<i64, Error> {
        self.remove().await;
        let limit = i64::try_from(TEST_LIMIT.bytes()).ok();
        let command = ["/usr/bin/functions"].iter().chain(arguments);
        let body = ContainerCreateBody {
            image: Some(self.image.clone()),
            cmd: Some(command.map(|&word| word.to_owned()).collect()),
            // With this label, the node removes the container at its next start if the test is interrupted.
            labels: self
                .node
                .map(|node| HashMap::from([(labels::NODE.to_owned(), node.to_string())])),
            host_config: Some(HostConfig {
                network_mode: Some("none".to_owned()),
                memory: limit,
                memory_swap: limit,
                oom_score_adj: Some(OOM_SCORE.into()),
                cap_drop: Some(vec!["ALL".to_owned()]),
                security_opt: Some(vec!["no-new-privileges".to_owned()]),
                readonly_rootfs: Some(true),
                log_config: Some(HostConfigLogConfig {
                    typ: Some("none".to_owned()),
                    config: None,
                }),
                ..HostConfig::default()
            }),
            ..ContainerCreateBody::default()
        };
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
