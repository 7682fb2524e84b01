//! A scripted leader for an agent to sync with.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use api::{
    FunctionSpec, Generation, NodeId, ReplicaId,
    encoding::versioned,
    functions::openfaas::FunctionDeployment,
    leader::sync::{DesiredReplica, MAX_WAIT, Orders, Phase, Routes, SYNC_PATH, SyncAnswer, SyncRequest},
    nodes::light::Light,
};
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::{body::Incoming, service::service_fn};
use parking_lot::Mutex;
use tokio::{net::TcpListener, sync::watch, time::timeout};
use tokio_util::sync::{CancellationToken, DropGuard};
use transport::{Authority, Identity, PeerId, PeerStatus};
use wait::Wait;

/// Polls often enough to see brief phases.
const WAIT: Wait = Wait::up_to(wait::LIMIT).every(Duration::from_millis(5));

/// A scripted controller that follows the protocol and records its requests.
#[derive(Clone)]
pub(super) struct Leader {
    pub(super) id: NodeId,
    pub(super) address: SocketAddr,
    pub(super) answer: watch::Sender<SyncAnswer>,
    pub(super) heard: Arc<Mutex<Vec<(Instant, SyncRequest)>>>,
    /// The status that this controller assigns to every node.
    pub(super) status: Arc<Mutex<PeerStatus>>,
    _stop: Arc<DropGuard>,
}

impl Leader {
    pub(super) async fn start(authority: &Authority) -> Self {
        let identity = Arc::new(Identity::issued_by(authority).unwrap());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stop = CancellationToken::new();
        let leader = Self {
            id: identity.id(),
            address: listener.local_addr().unwrap(),
            answer: watch::Sender::new(SyncAnswer::NotAdmitted),
            heard: Arc::default(),
            status: Arc::new(Mutex::new(PeerStatus::Member)),
            _stop: Arc::new(stop.clone().drop_guard()),
        };
        let (answer, heard) = (leader.answer.clone(), leader.heard.clone());
        let service = service_fn(move |request: Request<Incoming>| {
            let (mut answer, heard) = (answer.subscribe(), heard.clone());
            async move {
                assert_eq!(request.uri().path(), SYNC_PATH);
                let peer = *request.extensions().get::<PeerId>().unwrap();
                let body = request.into_body().collect().await.unwrap().to_bytes();
                let request: SyncRequest = versioned::decode(&body).unwrap();
                assert_ne!(peer.0, NodeId::default());
                heard.lock().push((Instant::now(), request.clone()));
                // Holds the request open until something changes for this node.
                let is_news = |answer: &SyncAnswer| match answer {
                    SyncAnswer::Orders(orders) => request.generation != Some(orders.generation),
                    _ => true,
                };
                _ = timeout(MAX_WAIT, answer.wait_for(is_news)).await;
                let mut answer = answer.borrow().clone();
                if let SyncAnswer::Orders(orders) = &mut answer {
                    orders
                        .desired
                        .take_if(|_| request.generation == Some(orders.generation));
                    let known = request.routes;
                    orders.routes.take_if(|routes| known == Some(routes.revision));
                }
                Ok::<_, Infallible>(Response::new(Full::new(Bytes::from(versioned::encode(&answer)))))
            }
        });
        let status = leader.status.clone();
        let admitted = move |_| *status.lock();
        tokio::spawn(transport::serve(listener, identity, admitted, service, stop));
        leader
    }

    pub(super) fn treats_nodes_as(&self, status: PeerStatus) {
        *self.status.lock() = status;
    }

    /// Makes this controller respond that it is not the leader, and that no leader is known.
    pub(super) fn steps_down(&self) {
        self.answer.send_replace(SyncAnswer::NotLeader { leader: None });
    }

    /// Orders these replicas from now on.
    pub(super) fn order(&self, number: u64, replicas: &[ReplicaId]) {
        let generation = Generation { epoch: 1, number };
        let written = FunctionDeployment {
            service: "env".to_owned(),
            image: "bramble/env:latest".to_owned(),
            ..FunctionDeployment::default()
        };
        let desired = DesiredReplica {
            version: 1,
            spec: FunctionSpec::check(&written, "").unwrap(),
            image: None,
            secrets: Default::default(),
            devices: Default::default(),
            source: None,
            egress: None,
        };
        self.answer.send_replace(SyncAnswer::Orders(Orders {
            urgent: Default::default(),
            pools: Vec::new(),
            generation,
            desired: Some(
                replicas
                    .iter()
                    .map(|replica| (*replica, desired.clone()))
                    .collect(),
            ),
            routes: Some(Routes {
                revision: generation,
                nodes: [(self.id, self.address)].into(),
                controllers: [self.id].into(),
                leader: Some(self.id),
                ..Routes::default()
            }),
            route_changes: None,
            job_callers: [].into(),
            job_limit_s: None,
            app_memory: None,
            accepts_brief: false,
            brief: false,
            light: Light::default(),
            holdings: None,
            holders: BTreeMap::new(),
            first_visit_code: None,
            modified_by_user: false,
            dissolved: None,
            power: None,
            name: None,
            update: None,
            totals: Default::default(),
        }));
    }

    pub(super) fn last(&self) -> Option<SyncRequest> {
        self.heard.lock().last().map(|(_, request)| request.clone())
    }

    /// Waits until the latest request matches `predicate`, and returns it.
    pub(super) async fn hears(&self, what: &str, is_it: impl Fn(&SyncRequest) -> bool) -> SyncRequest {
        let check = async || match self.last() {
            Some(request) if is_it(&request) => Ok(request),
            last => Err(Box::new(last)),
        };
        WAIT.until_async(&format!("a request in which {what}"), check)
            .await
    }

    /// Waits until any request after the first `skip` matches `predicate`. Use this for data that later requests may
    /// omit.
    pub(super) async fn hears_after(&self, known: usize, what: &str, is_it: impl Fn(&SyncRequest) -> bool) {
        let is_heard = async || {
            let heard = self.heard.lock();
            heard[known..].iter().any(|(_, request)| is_it(request))
        };
        WAIT.until_async(&format!("a request in which {what}"), is_heard)
            .await;
    }

    pub(super) async fn hears_phase(&self, replica: ReplicaId, phase: Phase) -> SyncRequest {
        let is_it = |request: &SyncRequest| {
            request
                .replicas
                .as_ref()
                .is_some_and(|all| all.get(&replica).is_some_and(|one| one.phase == phase))
        };
        self.hears(&format!("{replica} is {phase}"), is_it).await
    }
}
