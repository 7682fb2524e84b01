//! Gives each test its own node on a real Docker daemon, and always cleans up afterwards.

use std::{
    collections::{BTreeMap, HashMap},
    io::Write,
    panic::AssertUnwindSafe,
    sync::Arc,
    time::Duration,
};

use agent::{
    engine::{
        Engine, EngineError, EngineFacts, ObservedReplica, Progress, State,
        docker::{self, DockerConfig, DockerEngine, labels},
    },
    images::{Sources, builtin},
    replicas::{plan::Step, probe},
};
use api::{
    Generation, NodeId, ReplicaId, ToMessage, functions::openfaas::FunctionDeployment,
    leader::sync::DesiredReplica,
};
use bollard::{
    Docker,
    models::ContainerInspectResponse,
    query_parameters::{
        InspectContainerOptions, InspectImageOptions, ListContainersOptionsBuilder,
        ListNetworksOptionsBuilder, RemoveContainerOptionsBuilder, RemoveImageOptions,
    },
};
pub(crate) use fixtures::programs::builtin_dir;
use futures_util::FutureExt;
use parking_lot::Mutex;

pub(crate) const R1: ReplicaId = ReplicaId(1);
pub(crate) const R2: ReplicaId = ReplicaId(2);

pub(crate) struct World {
    pub(crate) docker: Docker,
    pub(crate) engine: DockerEngine,
    pub(crate) config: DockerConfig,
    pub(crate) engine_facts: EngineFacts,
    pub(crate) progress_log: Arc<Mutex<Vec<String>>>,
    /// Further nodes that this test created.
    pub(crate) neighbours: Vec<NodeId>,
    /// Images that this test fetched.
    pub(crate) images: Vec<String>,
}

/// Runs `test` with a separate node, and cleans up afterwards even if the test fails.
pub(crate) fn with_docker(test: impl AsyncFnOnce(&mut World)) {
    if std::env::var("BRAMBLE_TEST_WITHOUT_DOCKER").is_ok_and(|value| value == "1") {
        // `println!` would not work, because its output is shown only for failing tests.
        _ = std::io::stderr()
            .write_all(b"\nnot run: the agent's tests on real Docker (BRAMBLE_TEST_WITHOUT_DOCKER=1)\n");
        return;
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(async {
        let mut world = World::new().await;
        let result = AssertUnwindSafe(test(&mut world)).catch_unwind().await;
        world.clean_up().await;
        if let Err(panic) = result {
            std::panic::resume_unwind(panic);
        }
    });
}

pub(crate) fn desired(name: &str, image: &str, extra: &str) -> DesiredReplica {
    let text = format!(r#"{{"service":"{name}","image":"{image}"{extra}}}"#);
    let deployment: FunctionDeployment = serde_json::from_str(&text).unwrap();
    fixtures::desired(&deployment)
}

pub(crate) fn start(replica: ReplicaId, desired: DesiredReplica) -> Step {
    Step::Start {
        replica,
        desired: Box::new(desired),
        generation: Generation { epoch: 1, number: 5 },
        allows_init: true,
    }
}

pub(crate) fn stop(replica: ReplicaId) -> Step {
    Step::Stop {
        replica,
        grace: Duration::from_secs(10),
    }
}

impl World {
    async fn new() -> Self {
        let config = DockerConfig {
            address: None,
            node: NodeId::from_number(u128::from_be_bytes(random())),
            bramble: "test".to_owned(),
            builtin_dir: builtin_dir(),
            secrets_dir: std::env::temp_dir().join("bramble-test-secrets"),
            sources_dir: std::env::temp_dir().join("bramble-test-sources"),
            packages_dir: std::env::temp_dir().join("bramble-test-packages"),
            app_logs_dir: std::env::temp_dir().join("bramble-test-app-logs"),
            sandboxes_dir: std::env::temp_dir().join("bramble-test-sandboxes"),
            is_virtual: false,
            root: "/".into(),
            image_store: docker::DockerImageStore::new(None),
            sources: Sources::none(),
        };
        let engine = DockerEngine::new(config.clone());
        let engine_facts = engine.open().await.unwrap_or_else(|error| {
            panic!(
                "no Docker: {}. Start it, name its socket in DOCKER_HOST, or set BRAMBLE_TEST_WITHOUT_DOCKER=1",
                error.message()
            )
        });
        let docker = docker::connect(None).await.unwrap();
        Self {
            docker,
            engine,
            config,
            engine_facts,
            progress_log: Arc::default(),
            neighbours: Vec::new(),
            images: Vec::new(),
        }
    }

    /// Simulates an agent restart by creating a new engine without any state.
    pub(crate) async fn restart_agent(&mut self) {
        self.engine = DockerEngine::new(self.config.clone());
        self.engine.open().await.unwrap();
    }

    pub(crate) async fn try_run(&self, step: Step) -> Result<(), EngineError> {
        let log = self.progress_log.clone();
        let progress: Progress = Arc::new(move |text| log.lock().push(text.into()));
        self.engine.run(&step, &progress).await
    }

    pub(crate) async fn run(&self, step: Step) {
        self.try_run(step)
            .await
            .unwrap_or_else(|error| panic!("{}", error.message()));
    }

    pub(crate) async fn run_expecting_error(&self, step: Step) -> String {
        self.try_run(step).await.unwrap_err().message().into()
    }

    pub(crate) async fn list(&self) -> BTreeMap<ReplicaId, ObservedReplica> {
        self.engine.list().await.unwrap()
    }

    pub(crate) async fn state(&self, replica: ReplicaId) -> State {
        self.list().await[&replica].state.clone()
    }

    /// Waits until Docker lists the replica in this state. Docker's container list can lag slightly behind.
    pub(crate) async fn wait_for_state(&self, replica: ReplicaId, state: &State) {
        wait::until_async(&format!("{state:?}"), async || {
            self.state(replica).await == *state
        })
        .await;
    }

    /// Returns the replica's address once it responds.
    pub(crate) async fn ready(&self, replica: ReplicaId) -> std::net::SocketAddr {
        wait::until_async("the replica to be ready", async || {
            let state = self.state(replica).await;
            let State::Running { address } = state else {
                panic!("{state:?}")
            };
            let probe = api::functions::spec::Probe::default();
            let response = probe::send_probe(address, &probe).await;
            probe::evaluate(response, &probe, async { false })
                .await
                .map(|()| address)
        })
        .await
    }

    /// Waits for the replica to exit, and returns the details of its exit.
    pub(crate) async fn wait_for_exit(&self, replica: ReplicaId) -> agent::engine::ExitInfo {
        wait::until_async("the replica to exit", async || match self.state(replica).await {
            State::Exited(ending) => Ok(ending),
            state => Err(format!("{state:?}")),
        })
        .await
    }

    pub(crate) async fn inspect(&self, replica: ReplicaId) -> ContainerInspectResponse {
        let id = self.list().await[&replica].run.clone();
        self.docker
            .inspect_container(&id, None::<InspectContainerOptions>)
            .await
            .unwrap()
    }

    /// Returns the ids of all of a node's containers.
    pub(crate) async fn containers_of(&self, node: NodeId) -> Vec<String> {
        let filters = HashMap::from([("label".to_owned(), vec![format!("{}={node}", labels::NODE)])]);
        let options = ListContainersOptionsBuilder::default()
            .all(true)
            .filters(&filters)
            .build();
        let found = self.docker.list_containers(Some(options)).await.unwrap();
        found.into_iter().filter_map(|c| c.id).collect()
    }

    async fn remove_all(&self, node: NodeId) {
        for id in self.containers_of(node).await {
            let options = RemoveContainerOptionsBuilder::default().force(true).build();
            _ = self.docker.remove_container(&id, Some(options)).await;
        }
        let filters = HashMap::from([("label".to_owned(), vec![format!("{}={node}", labels::NODE)])]);
        let options = ListNetworksOptionsBuilder::default().filters(&filters).build();
        for network in self.docker.list_networks(Some(options)).await.unwrap_or_default() {
            _ = self.docker.remove_network(&network.id.unwrap_or_default()).await;
        }
        // Every node has a firewall chain.
        _ = docker::remove_leftovers(self.config.address.as_deref(), node).await;
    }

    async fn clean_up(&self) {
        for node in self.neighbours.iter().chain([&self.config.node]) {
            self.remove_all(*node).await;
        }
        for image in &self.images {
            _ = self
                .docker
                .remove_image(image, None::<RemoveImageOptions>, None)
                .await;
        }
    }

    /// Returns the hash label of the built-in `env` image.
    pub(crate) async fn builtin_label(&self) -> Option<String> {
        let image = self
            .docker
            .inspect_image("bramble/env:latest", None::<InspectImageOptions>)
            .await
            .ok()?;
        image.config?.labels?.remove(builtin::LABEL)
    }
}

/// Returns bytes that are random enough for a test's node id.
fn random() -> [u8; 16] {
    use std::hash::{BuildHasher, RandomState};
    let mut bytes = [0; 16];
    for (n, half) in bytes.chunks_mut(8).enumerate() {
        half.copy_from_slice(&RandomState::new().hash_one(n).to_be_bytes());
    }
    bytes
}
