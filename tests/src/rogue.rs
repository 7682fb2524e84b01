//! A simulated attacker that impersonates a bramble. It speaks the real protocol and claims to know the nodes' join
//! key, but does not actually know the key.

use std::{net::SocketAddr, sync::Arc};

use api::{
    NodeId,
    nodes::join::{Announcement, BrambleId, Role, Standing},
};
use fixtures::announcement;
use futures_util::future::BoxFuture;
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};
use transport::{
    Authority, Hosts, Identity,
    join::{Admission, Attempt, Decision, HostInfo, JoinHost, JoinRequest, JoinSecret},
    serve_with,
};

/// Derives the secret from a join key, or from a `bramble.toml` that contains one.
pub fn secret(key: &str) -> Arc<JoinSecret> {
    let on_card = key.lines().find_map(|line| line.strip_prefix("join_key = "));
    let key = on_card.map_or(key, |quoted| quoted.trim_matches('"'));
    Arc::new(JoinSecret::stretch(key).expect("the test key is long enough"))
}

/// The leader of a rogue bramble, which would admit any node. It stops when this value is dropped.
#[derive(Debug)]
pub struct Rogue {
    /// The listening address.
    pub address: SocketAddr,
    /// The announcement for nodes that are searching for a bramble.
    pub announcement: Announcement,
    _stop: DropGuard,
}

impl Rogue {
    /// Poses as the leader of a bramble with the join key `key`. The rogue bramble's id is chosen so that nodes try it
    /// before the `real` bramble.
    pub async fn listen(bind_address: SocketAddr, real: BrambleId, key: &str) -> Self {
        let id = |authority: &Authority| BrambleId::from_authority(authority.certificate());
        // If two brambles have both been used, nodes try the one with the lower id first.
        let authority = loop {
            let authority = Authority::create().expect("keys can be made");
            if id(&authority) < real {
                break authority;
            }
        };
        let identity = Identity::issued_by(&authority).expect("the authority can issue a certificate");
        let identity = Arc::new(identity);
        let standing = Standing::Member {
            bramble: id(&authority),
            key: Some(secret(key).tag()),
            role: Role::Leader(u64::MAX),
            modified_by_user: true,
            young: None,
        };
        let announcement = announcement(identity.id(), standing);
        let host = HostInfo {
            announcement: announcement.clone(),
            authority: Some(authority.certificate().clone()),
            secret: Some(secret("another key of some length")),
        };
        let join = JoinHost::for_member(&identity, Arc::new(RogueAdmission { host }))
            .expect("a certificate can be made");
        let listener = TcpListener::bind(bind_address)
            .await
            .expect("the address is free");
        let address = listener.local_addr().expect("bound above");
        let empty_service = hyper::service::service_fn(|_| async {
            Ok::<_, std::convert::Infallible>(http::Response::new(String::new()))
        });
        let stop = CancellationToken::new();
        tokio::spawn(serve_with(
            listener,
            identity,
            |_| true,
            empty_service,
            Hosts {
                join: Some(join),
                serial: None,
            },
            stop.clone(),
        ));
        Self {
            address,
            announcement,
            _stop: stop.drop_guard(),
        }
    }
}

/// The rogue's admission handler, which panics if a node trusts it with a join request.
struct RogueAdmission {
    host: HostInfo,
}

impl Admission for RogueAdmission {
    fn host(&self) -> HostInfo {
        self.host.clone()
    }

    fn decide<'a>(&'a self, _: &'a JoinRequest) -> BoxFuture<'a, Decision> {
        panic!("the rogue must not receive anything");
    }

    fn on_refused(&self, _: &Attempt) {}

    fn on_wait_ended(&self, _: NodeId) {}
}
