//! Handles other nodes' self-test requests on the node-to-node port.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use api::{
    Memory, NodeId, NodeVitals, ToMessage,
    doctor::{CLOCK_READING_PATH, ClockReading, Order, Report},
    encoding::versioned::{Versioned, encode},
    message,
};
use bytes::Bytes;
use futures_util::future::join_all;
use gateway::{Body, message_response, text_response};
use hardware::doctor::{DockerTest, Facts, LightTest, PeerTest, report};
use http::{Request, Response, StatusCode};
use parking_lot::Mutex;
use tokio::sync::watch;
use transport::{BoxError, Client, Peer, read_value};

use super::{DoctorError, Subject, peers};
use crate::{
    AgentConfig, EngineConfig, Members, NodeLight,
    engine::{ago, docker::self_test},
};

/// The size limit for an [`Order`].
const MAX_ORDER_BYTES: usize = 1024;

/// The node's health readings, which become available when the agent starts.
pub(crate) type Vitals = Arc<OnceLock<watch::Receiver<NodeVitals>>>;

/// Runs this node's self-test on request, and keeps the latest results in memory. Clones share the results.
#[derive(Clone, Debug)]
pub struct Doctor {
    config: Arc<AgentConfig>,
    members: Members,
    client: Client,
    light: NodeLight,
    vitals: Vitals,
    settings_problems: Vec<String>,
    latest: Arc<Mutex<Option<Facts>>>,
}

impl Doctor {
    pub(crate) fn new(
        config: Arc<AgentConfig>,
        members: Members,
        client: Client,
        light: NodeLight,
        vitals: Vitals,
        settings_problems: Vec<String>,
    ) -> Self {
        Self {
            config,
            members,
            client,
            light,
            vitals,
            settings_problems,
            latest: Arc::default(),
        }
    }

    /// Handles a request from the node `from`. Any member may read the clock. Only controllers may send self-test
    /// orders, because the controllers check the user's permissions.
    pub async fn handle<B>(&self, from: NodeId, request: Request<B>) -> Response<Body>
    where
        B: http_body::Body<Data = Bytes>,
        B::Error: Into<BoxError>,
    {
        if request.uri().path() == CLOCK_READING_PATH {
            return encoded_response(&ClockReading {
                now: ago(Duration::ZERO),
            });
        }
        if !self.members.gateway().routes().controllers.contains(&from) {
            return text_response(StatusCode::FORBIDDEN, "only a controller may request a self-test");
        }
        let Some(order) = read_value::<Order, _>(request.into_body(), MAX_ORDER_BYTES).await else {
            return text_response(StatusCode::BAD_REQUEST, "invalid self-test request");
        };
        let report = match order {
            Order::Run => {
                // Run the self-test in a separate task, so that it finishes and cleans up even if the user disconnects.
                match tokio::spawn(self.clone().run()).await {
                    Ok(Ok(report)) => Some(report),
                    Ok(Err(error)) => return message_response(StatusCode::CONFLICT, &error.message()),
                    Err(_) => {
                        return text_response(StatusCode::INTERNAL_SERVER_ERROR, "the self-test crashed");
                    }
                }
            }
            Order::Latest => self.latest.lock().as_ref().map(report),
            Order::Light(response) => self.record_light(response.blinked),
        };
        match report {
            Some(report) => encoded_response(&report),
            None => message_response(
                StatusCode::GONE,
                &message!(
                    "doctor.no-report",
                    "this node has not completed a self-test since it started; run one first"
                ),
            ),
        }
    }

    async fn run(self) -> Result<Report, DoctorError> {
        let facts = self.subject().examine(self.measure_peers()).await?;
        Ok(report(self.latest.lock().insert(facts)))
    }

    fn record_light(&self, blinked: bool) -> Option<Report> {
        let mut latest = self.latest.lock();
        let facts = latest.as_mut()?;
        if let LightTest::Blinked { seen, .. } = &mut facts.light {
            *seen = Some(blinked);
        }
        self.light.blink_for_test(Duration::ZERO);
        Some(report(facts))
    }

    /// Returns whether Docker can start a container. Always true on a node that does not use Docker.
    pub(crate) async fn can_start_container(&self) -> bool {
        let config = &self.config;
        let EngineConfig::Docker { address: place } = &config.engine else {
            return true;
        };
        // Passing zero spare memory makes the self-test skip its memory limit check.
        let spare = Memory::from_bytes(0);
        let test = self_test::run(place.as_deref(), &config.builtin_dir, Some(config.node), spare);
        let result = Box::pin(test).await;
        let has_started = matches!(result, DockerTest::Ran { .. });
        if !has_started {
            tracing::warn!(?result, "failed to start a test container");
        }
        has_started
    }

    fn subject(&self) -> Subject {
        let config = &self.config;
        let (uses_docker, docker) = match &config.engine {
            EngineConfig::Docker { address: place } => (true, place.clone()),
            EngineConfig::Process { .. } | EngineConfig::Fake(_) => (false, None),
        };
        let imitated = config
            .virtual_board
            .as_ref()
            .filter(|_| !config.has_own_hardware());
        let sensors = self.vitals.get().map(|vitals| vitals.borrow().sensors.clone());
        Subject {
            id: Some(config.node),
            name: self.members.gateway().name(),
            version: config.version.clone(),
            root: config.root.clone(),
            state_dir: config.state_dir.clone(),
            builtin_dir: config.builtin_dir.clone(),
            uses_docker,
            docker,
            virtual_board: imitated.map(|imitated| imitated.board.clone()),
            light: Some(self.light.clone()),
            is_leader: self.members.leader() == Some(config.node),
            sensors: sensors.unwrap_or_default(),
            settings_problems: self.settings_problems.clone(),
        }
    }

    async fn measure_peers(&self) -> Vec<PeerTest> {
        let (routes, leader) = (self.members.gateway().routes(), self.members.leader());
        let others = routes.nodes.iter().filter(|(id, _)| **id != self.config.node);
        let measurements: Vec<_> = others
            .map(|(&id, &address)| {
                let name = routes.names.get(&id).cloned().unwrap_or_else(|| id.tail());
                peers::measure(&self.client, Peer { id, address }, name, leader == Some(id))
            })
            .collect();
        join_all(measurements).await
    }
}

fn encoded_response(value: &impl Versioned) -> Response<Body> {
    Response::new(Body::from(Bytes::from(encode(value))))
}
