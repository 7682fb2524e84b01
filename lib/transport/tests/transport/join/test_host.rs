//! Controllers and candidates for the join tests, with in-memory state.

use std::{
    convert::Infallible,
    net::SocketAddr,
    sync::{
        Arc, LazyLock,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
};

use api::{
    NodeFacts, NodeId,
    nodes::join::{BrambleId, Role, Standing},
};
use bytes::Bytes;
use fixtures::announcement;
use futures_util::future::BoxFuture;
use http::{Request, Response};
use http_body_util::Full;
use hyper::{body::Incoming, service::service_fn};
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use transport::{
    Authority, Hosts, Identity, NodeKey,
    join::{
        Admission, Attempt, Decision, Grant, HostInfo, Introduction, JoinHost, JoinRequest, JoinSecret,
        Refusal, serve_candidate,
    },
    serve_with,
};

pub(crate) static KEY: LazyLock<Arc<JoinSecret>> =
    LazyLock::new(|| Arc::new(JoinSecret::stretch("correct horse battery").unwrap()));
pub(crate) static OTHER_KEY: LazyLock<Arc<JoinSecret>> =
    LazyLock::new(|| Arc::new(JoinSecret::stretch("another key altogether").unwrap()));

pub(crate) fn introduction(node: NodeId) -> Introduction {
    Introduction {
        announcement: announcement(node, Standing::Candidate { key: None }),
        port: 7443,
        facts: NodeFacts {
            name: format!("pi-4b-{}", node.tail()),
            address: "0.0.0.0:7443".parse().unwrap(),
            ..fixtures::facts()
        },
        serial: None,
        previous_bramble: None,
    }
}

/// Makes admission decisions from in-memory fields instead of the replicated state.
pub(crate) struct FakeAdmission {
    pub(crate) info: HostInfo,
    pub(crate) authority: Option<Authority>,
    /// Whether the user has pressed Admit.
    pub(crate) approved: AtomicBool,
    /// When a waiting node should stop identifying itself.
    pub(crate) identify_until: Mutex<Option<tokio::time::Instant>>,
    pub(crate) removed: Mutex<Vec<NodeId>>,
    pub(crate) requests: Mutex<Vec<JoinRequest>>,
    pub(crate) attempts: Mutex<Vec<Attempt>>,
    pub(crate) ended_waits: AtomicUsize,
}

impl FakeAdmission {
    pub(crate) fn last_request(&self) -> JoinRequest {
        self.requests.lock().last().unwrap().clone()
    }

    pub(crate) fn refusal_reasons(&self) -> Vec<String> {
        self.attempts
            .lock()
            .iter()
            .map(|attempt| attempt.reason.to_string())
            .collect()
    }

    pub(crate) async fn wait_for_refusal(&self, expected: &str) {
        wait::until_async(&format!("a report with `{expected}`"), async || {
            let reasons = self.refusal_reasons();
            reasons
                .iter()
                .any(|reason| reason.contains(expected))
                .then_some(())
                .ok_or(reasons)
        })
        .await;
    }
}

impl Admission for FakeAdmission {
    fn host(&self) -> HostInfo {
        self.info.clone()
    }

    fn decide<'a>(&'a self, request: &'a JoinRequest) -> BoxFuture<'a, Decision> {
        self.requests.lock().push(request.clone());
        let decision = if self.removed.lock().contains(&request.node) {
            Decision::Refused(Refusal::Removed)
        } else if let Some(authority) = &self.authority {
            if request.proved || self.approved.load(Ordering::Relaxed) {
                Decision::Admitted(Grant {
                    certificate: request.certify(authority).unwrap(),
                    name: "bramble".to_owned(),
                    controllers: vec![(self.info.announcement.node, "192.168.1.20:7443".parse().unwrap())],
                })
            } else {
                Decision::Waiting {
                    identify_until: *self.identify_until.lock(),
                }
            }
        } else {
            Decision::NotYet
        };
        Box::pin(std::future::ready(decision))
    }

    fn on_refused(&self, attempt: &Attempt) {
        self.attempts.lock().push(attempt.clone());
    }

    fn on_wait_ended(&self, _node: NodeId) {
        self.ended_waits.fetch_add(1, Ordering::Relaxed);
    }
}

/// A node that receives join requests.
pub(crate) struct TestHost {
    pub(crate) admission: Arc<FakeAdmission>,
    pub(crate) id: NodeId,
    pub(crate) address: SocketAddr,
    pub(crate) shutdown: CancellationToken,
}

impl Drop for TestHost {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

pub(crate) fn fake_admission(
    node: NodeId,
    authority: Option<Authority>,
    secret: Option<&Arc<JoinSecret>>,
) -> Arc<FakeAdmission> {
    let key = secret.map(|secret| secret.tag());
    let standing = match &authority {
        Some(authority) => Standing::Member {
            bramble: BrambleId::from_authority(authority.certificate()),
            key,
            role: Role::Leader(1),
            modified_by_user: false,
            young: None,
        },
        None => Standing::Candidate { key },
    };
    Arc::new(FakeAdmission {
        info: HostInfo {
            announcement: announcement(node, standing),
            authority: authority
                .as_ref()
                .map(|authority| authority.certificate().clone()),
            secret: secret.cloned(),
        },
        authority,
        approved: AtomicBool::new(false),
        identify_until: Mutex::default(),
        removed: Mutex::default(),
        requests: Mutex::default(),
        attempts: Mutex::default(),
        ended_waits: AtomicUsize::new(0),
    })
}

pub(crate) async fn handle_request(_: Request<Incoming>) -> Result<Response<Full<Bytes>>, Infallible> {
    Ok(Response::new(Full::from("hello")))
}

/// Starts a controller that serves members and joiners on the same port.
pub(crate) async fn controller(secret: Option<&Arc<JoinSecret>>) -> TestHost {
    let authority = Authority::create().unwrap();
    let identity = Arc::new(Identity::issued_by(&authority).unwrap());
    let admission = fake_admission(identity.id(), Some(authority), secret);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let test_host = TestHost {
        id: identity.id(),
        address: listener.local_addr().unwrap(),
        shutdown: CancellationToken::new(),
        admission: Arc::clone(&admission),
    };
    let join = JoinHost::for_member(&identity, admission.clone()).unwrap();
    let admitted = move |node| !admission.removed.lock().contains(&node);
    tokio::spawn(serve_with(
        listener,
        identity,
        admitted,
        service_fn(handle_request),
        Hosts {
            join: Some(join),
            serial: None,
        },
        test_host.shutdown.clone(),
    ));
    test_host
}

pub(crate) async fn candidate(secret: Option<&Arc<JoinSecret>>) -> TestHost {
    let key = NodeKey::generate().unwrap();
    let admission = fake_admission(key.id(), None, secret);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let test_host = TestHost {
        id: key.id(),
        address: listener.local_addr().unwrap(),
        shutdown: CancellationToken::new(),
        admission: Arc::clone(&admission),
    };
    let host = JoinHost::for_candidate(&key, admission).unwrap();
    tokio::spawn(serve_candidate(listener, host, test_host.shutdown.clone()));
    test_host
}
