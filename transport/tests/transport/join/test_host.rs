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
        Admission, Attempt, Decision, Grant, HostSelf, Introduction, JoinHost, JoinRequest, JoinSecret,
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
        formerly: None,
    }
}

/// Makes admission decisions from in-memory fields instead of the replicated state.
pub(crate) struct Office {
    pub(crate) me: HostSelf,
    pub(crate) authority: Option<Authority>,
    /// Whether the user has pressed Admit.
    pub(crate) pressed: AtomicBool,
    /// When a waiting node should stop identifying itself.
    pub(crate) identify_until: Mutex<Option<tokio::time::Instant>>,
    pub(crate) removed: Mutex<Vec<NodeId>>,
    pub(crate) asked: Mutex<Vec<JoinRequest>>,
    pub(crate) attempts: Mutex<Vec<Attempt>>,
    pub(crate) left: AtomicUsize,
}

impl Office {
    pub(crate) fn last(&self) -> JoinRequest {
        self.asked.lock().last().unwrap().clone()
    }

    pub(crate) fn told(&self) -> Vec<String> {
        self.attempts
            .lock()
            .iter()
            .map(|attempt| attempt.why.to_string())
            .collect()
    }

    pub(crate) async fn is_told(&self, what: &str) {
        wait::until_async(&format!("a report with `{what}`"), async || {
            let told = self.told();
            told.iter()
                .any(|why| why.contains(what))
                .then_some(())
                .ok_or(told)
        })
        .await;
    }
}

impl Admission for Office {
    fn host(&self) -> HostSelf {
        self.me.clone()
    }

    fn decide<'a>(&'a self, request: &'a JoinRequest) -> BoxFuture<'a, Decision> {
        self.asked.lock().push(request.clone());
        let decision = if self.removed.lock().contains(&request.node) {
            Decision::Refused(Refusal::Removed)
        } else if let Some(authority) = &self.authority {
            if request.proved || self.pressed.load(Ordering::Relaxed) {
                Decision::Admitted(Grant {
                    certificate: request.certify(authority).unwrap(),
                    name: "bramble".to_owned(),
                    controllers: vec![(self.me.announcement.node, "192.168.1.20:7443".parse().unwrap())],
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

    fn refused(&self, attempt: &Attempt) {
        self.attempts.lock().push(attempt.clone());
    }

    fn waits_no_longer(&self, _node: NodeId) {
        self.left.fetch_add(1, Ordering::Relaxed);
    }
}

/// A node that receives join requests.
pub(crate) struct Door {
    pub(crate) office: Arc<Office>,
    pub(crate) id: NodeId,
    pub(crate) address: SocketAddr,
    pub(crate) shutdown: CancellationToken,
}

impl Drop for Door {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

pub(crate) fn office(
    node: NodeId,
    authority: Option<Authority>,
    secret: Option<&Arc<JoinSecret>>,
) -> Arc<Office> {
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
    Arc::new(Office {
        me: HostSelf {
            announcement: announcement(node, standing),
            authority: authority
                .as_ref()
                .map(|authority| authority.certificate().clone()),
            secret: secret.cloned(),
        },
        authority,
        pressed: AtomicBool::new(false),
        identify_until: Mutex::default(),
        removed: Mutex::default(),
        asked: Mutex::default(),
        attempts: Mutex::default(),
        left: AtomicUsize::new(0),
    })
}

pub(crate) async fn answer(_: Request<Incoming>) -> Result<Response<Full<Bytes>>, Infallible> {
    Ok(Response::new(Full::from("hello")))
}

/// Starts a controller that serves members and joiners on the same port.
pub(crate) async fn controller(secret: Option<&Arc<JoinSecret>>) -> Door {
    let authority = Authority::create().unwrap();
    let identity = Arc::new(Identity::issued_by(&authority).unwrap());
    let office = office(identity.id(), Some(authority), secret);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let door = Door {
        id: identity.id(),
        address: listener.local_addr().unwrap(),
        shutdown: CancellationToken::new(),
        office: Arc::clone(&office),
    };
    let join = JoinHost::of_member(&identity, office.clone()).unwrap();
    let admitted = move |node| !office.removed.lock().contains(&node);
    tokio::spawn(serve_with(
        listener,
        identity,
        admitted,
        service_fn(answer),
        Hosts {
            join: Some(join),
            serial: None,
        },
        door.shutdown.clone(),
    ));
    door
}

pub(crate) async fn candidate(secret: Option<&Arc<JoinSecret>>) -> Door {
    let key = NodeKey::generate().unwrap();
    let office = office(key.id(), None, secret);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let door = Door {
        id: key.id(),
        address: listener.local_addr().unwrap(),
        shutdown: CancellationToken::new(),
        office: Arc::clone(&office),
    };
    let host = JoinHost::of_candidate(&key, office).unwrap();
    tokio::spawn(serve_candidate(listener, host, door.shutdown.clone()));
    door
}
