//! Tests joining a bramble over real sockets, including unauthorised attempts.

mod forger;
mod test_host;

use std::{
    net::SocketAddr,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use api::{NodeId, nodes::join::BrambleId};
use forger::{Forger, receive, send};
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use rustls_pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use test_host::{KEY, OTHER_KEY, TestHost, candidate, controller, introduction};
use tokio::{
    io::AsyncWriteExt as _,
    net::TcpStream,
    time::{Instant, sleep},
};
use transport::{
    Body, Client, Identity, NodeKey, Peer,
    join::{
        JoinAttempt, JoinError, JoinOutcome, JoinSecret, Refusal, fetch_announcement, request_join,
        verify_host,
    },
};

async fn try_join(
    key: &NodeKey,
    to: SocketAddr,
    expected_host: Option<NodeId>,
    secret: Option<&Arc<JoinSecret>>,
) -> Result<JoinOutcome, JoinError> {
    let introduction = introduction(key.id());
    request_join(JoinAttempt {
        key,
        to,
        expected_host,
        secret: secret.cloned(),
        introduction: &introduction,
        vote: true,
    })
    .await
}

/// Admits the node, and returns its identity.
async fn join_as_member(key: NodeKey, host: &TestHost, secret: &Arc<JoinSecret>) -> Identity {
    match try_join(&key, host.address, Some(host.id), Some(secret))
        .await
        .unwrap()
    {
        JoinOutcome::Admitted(admitted) => {
            assert_eq!(admitted.bramble, BrambleId::from_authority(&admitted.authority));
            Identity::new(key, admitted.certificate, admitted.authority).unwrap()
        }
        other => panic!("{other:?}"),
    }
}

async fn call(identity: Arc<Identity>, host: &TestHost) -> Result<StatusCode, transport::ClientError> {
    let peer = Peer {
        id: host.id,
        address: host.address,
    };
    let request = Request::get("/").body(Body::empty()).unwrap();
    let response = Client::new(identity).request(peer, request).await?;
    let status = response.status();
    _ = response.into_body().collect().await;
    Ok(status)
}

#[tokio::test]
async fn node_can_make_calls_after_joining_with_the_join_key() {
    let host = controller(Some(&KEY)).await;
    let identity = join_as_member(NodeKey::generate().unwrap(), &host, &KEY).await;
    assert!(host.admission.last_request().proved);
    assert_eq!(call(Arc::new(identity), &host).await.unwrap(), StatusCode::OK);
}

#[tokio::test]
async fn node_without_join_key_is_admitted_after_user_approval() {
    for secret in [None, Some(&*KEY)] {
        let host = controller(secret).await;
        let key = NodeKey::generate().unwrap();
        let Ok(JoinOutcome::Waiting(pending)) = try_join(&key, host.address, None, None).await else {
            panic!("expected the node to be waiting");
        };
        assert_eq!(pending.fingerprint(), host.admission.last_request().fingerprint);
        assert!(!host.admission.last_request().proved);
        let decided = tokio::spawn(pending.wait_for_decision(|_| ()));
        sleep(Duration::from_millis(100)).await;
        host.admission.approved.store(true, Ordering::Relaxed);
        let JoinOutcome::Admitted(admitted) = decided.await.unwrap().unwrap() else {
            panic!("not admitted");
        };
        let identity = Identity::new(key, admitted.certificate, admitted.authority).unwrap();
        assert_eq!(call(Arc::new(identity), &host).await.unwrap(), StatusCode::OK);
        assert_eq!(host.admission.ended_waits.load(Ordering::Relaxed), 1);
    }
}

#[tokio::test]
async fn waiting_node_is_told_to_start_and_stop_identifying_itself() {
    let host = controller(None).await;
    let key = NodeKey::generate().unwrap();
    let Ok(JoinOutcome::Waiting(pending)) = try_join(&key, host.address, None, None).await else {
        panic!("expected the node to be waiting");
    };
    let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
    let decided = tokio::spawn(pending.wait_for_decision(move |duration| sender.send(duration).unwrap()));
    let set_identify_until = |until| *host.admission.identify_until.lock() = until;
    let started = Instant::now();
    set_identify_until(Some(started + Duration::from_secs(60)));
    let duration = receiver.recv().await.unwrap();
    assert!(
        duration + started.elapsed() > Duration::from_secs(50) && duration <= Duration::from_secs(60),
        "{duration:?}"
    );
    set_identify_until(None);
    assert_eq!(receiver.recv().await.unwrap(), Duration::ZERO);
    host.admission.approved.store(true, Ordering::Relaxed);
    assert!(matches!(
        decided.await.unwrap().unwrap(),
        JoinOutcome::Admitted(_)
    ));
    assert!(receiver.recv().await.is_none(), "each change is sent only once");
}

#[tokio::test]
async fn disconnected_node_is_removed_from_the_waiting_list() {
    let host = controller(None).await;
    let key = NodeKey::generate().unwrap();
    let Ok(JoinOutcome::Waiting(pending)) = try_join(&key, host.address, None, None).await else {
        panic!("expected the node to be waiting");
    };
    drop(pending);
    wait::until_async("the node to leave the list", async || {
        host.admission.ended_waits.load(Ordering::Relaxed) == 1
    })
    .await;
}

#[tokio::test]
async fn host_not_yet_in_a_bramble_defers_join_requests() {
    let host = candidate(Some(&KEY)).await;
    let key = NodeKey::generate().unwrap();
    let response = try_join(&key, host.address, Some(host.id), Some(&KEY))
        .await
        .unwrap();
    assert!(matches!(response, JoinOutcome::NotYet(announcement) if announcement.node == host.id));
    let request = host.admission.last_request();
    assert!(request.proved && request.vote);
    assert_eq!(request.sighting.addresses, ["127.0.0.1:7443".parse().unwrap()]);
}

#[tokio::test]
async fn announcement_can_be_fetched_without_joining() {
    let host = controller(Some(&KEY)).await;
    let sighting = fetch_announcement(&NodeKey::generate().unwrap(), host.address)
        .await
        .unwrap();
    assert_eq!(sighting.announcement, host.admission.info.announcement);
    assert_eq!(sighting.addresses, [host.address]);
    assert!(host.admission.requests.lock().is_empty());
}

#[tokio::test]
async fn host_can_be_verified_without_a_join_request() {
    let host = controller(Some(&KEY)).await;
    let key = NodeKey::generate().unwrap();
    let found = verify_host(&key, host.address, Some(host.id), Arc::clone(&KEY))
        .await
        .unwrap();
    assert_eq!(found.node, host.id);
    sleep(Duration::from_millis(100)).await;
    assert!(
        host.admission.refusal_reasons().is_empty(),
        "{:?}",
        host.admission.refusal_reasons()
    );
    let error = verify_host(&key, host.address, None, Arc::clone(&OTHER_KEY))
        .await
        .unwrap_err();
    assert!(matches!(error, JoinError::WrongKey));
    assert!(host.admission.requests.lock().is_empty());
}

#[tokio::test]
async fn join_with_the_wrong_key_fails_and_is_recorded() {
    let host = controller(Some(&KEY)).await;
    let key = NodeKey::generate().unwrap();
    let error = try_join(&key, host.address, None, Some(&OTHER_KEY))
        .await
        .unwrap_err();
    assert!(matches!(error, JoinError::WrongKey), "{error}");
    assert!(error.to_string().contains("bramble.toml"), "{error}");
    host.admission
        .wait_for_refusal("it may have a different join key")
        .await;
    assert!(host.admission.requests.lock().is_empty());
}

#[tokio::test]
async fn removed_node_cannot_rejoin_with_the_join_key() {
    let host = controller(Some(&KEY)).await;
    let folder = tempfile::tempdir().unwrap();
    let identity = Arc::new(join_as_member(NodeKey::generate().unwrap(), &host, &KEY).await);
    identity.save(folder.path()).unwrap();
    assert_eq!(call(identity.clone(), &host).await.unwrap(), StatusCode::OK);

    host.admission.removed.lock().push(identity.id());
    // The connection may close before or after the response.
    assert!(
        call(identity.clone(), &host)
            .await
            .map_or(true, |status| status == StatusCode::FORBIDDEN)
    );
    let key = NodeKey::load(folder.path()).unwrap();
    let response = try_join(&key, host.address, None, Some(&KEY)).await.unwrap();
    assert!(matches!(response, JoinOutcome::Refused(Refusal::Removed)));
    host.admission
        .wait_for_refusal("this node was removed from the bramble")
        .await;
}

#[tokio::test]
async fn controller_without_the_key_receives_no_join_request() {
    for rogue in [controller(None).await, controller(Some(&OTHER_KEY)).await] {
        let error = try_join(&NodeKey::generate().unwrap(), rogue.address, None, Some(&KEY))
            .await
            .unwrap_err();
        assert!(
            matches!(error, JoinError::HostHasNoKey | JoinError::WrongKey),
            "{error}"
        );
        assert!(rogue.admission.requests.lock().is_empty());
    }
}

#[tokio::test]
async fn unexpected_host_fails_the_tls_handshake() {
    let host = controller(Some(&KEY)).await;
    let expected_host = NodeKey::generate().unwrap().id();
    let error = try_join(
        &NodeKey::generate().unwrap(),
        host.address,
        Some(expected_host),
        Some(&KEY),
    )
    .await
    .unwrap_err();
    assert!(matches!(error, JoinError::Tls(..)), "{error}");
}

#[tokio::test]
async fn member_of_another_bramble_cannot_make_calls() {
    let (host, foreign) = (controller(Some(&KEY)).await, controller(Some(&OTHER_KEY)).await);
    let member = Arc::new(join_as_member(NodeKey::generate().unwrap(), &foreign, &OTHER_KEY).await);
    assert!(call(member, &host).await.is_err());
}

// The remaining tests simulate attackers with their own protocol implementation.

const ZEROS: &str = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";

#[tokio::test]
async fn man_in_the_middle_cannot_relay_a_proof() {
    let host = controller(Some(&KEY)).await;
    let relay = Forger::new().relay(host.address).await;
    let error = try_join(&NodeKey::generate().unwrap(), relay, None, Some(&KEY))
        .await
        .unwrap_err();
    assert!(matches!(error, JoinError::WrongKey), "{error}");
    assert!(
        host.admission.requests.lock().is_empty(),
        "the node should send no request"
    );
}

#[tokio::test]
async fn node_without_join_key_rejects_man_in_the_middle_certificate() {
    let host = controller(None).await;
    let relay = Forger::new().relay(host.address).await;
    let error = try_join(&NodeKey::generate().unwrap(), relay, None, None)
        .await
        .unwrap_err();
    assert!(matches!(error, JoinError::InvalidCertificate), "{error}");
}

/// If a node has no join key, an attacker can pose as the bramble to that node, and as a joining node to the real
/// bramble. The node and the bramble then show different fingerprints.
#[tokio::test]
async fn man_in_the_middle_causes_a_fingerprint_mismatch() {
    let (real, fake) = (controller(None).await, controller(None).await);
    let victim = NodeKey::generate().unwrap();
    let Ok(JoinOutcome::Waiting(victim_join)) = try_join(&victim, fake.address, None, None).await else {
        panic!("expected the victim to be waiting");
    };
    let attacker = NodeKey::generate().unwrap();
    let Ok(JoinOutcome::Waiting(_attacker_join)) = try_join(&attacker, real.address, None, None).await else {
        panic!("expected the attacker to be waiting");
    };
    assert_ne!(
        victim_join.fingerprint(),
        real.admission.last_request().fingerprint
    );
}

#[tokio::test]
async fn forged_proof_is_refused_and_recorded() {
    let host = controller(Some(&KEY)).await;
    let mut stream = Forger::new().dial(host.address).await.unwrap();
    send(
        &mut stream,
        &format!(r#"{{"v":1,"body":{{"hello":{{"keyed":true,"commitment":"{ZEROS}"}}}}}}"#),
    )
    .await;
    assert!(receive(&mut stream).await.unwrap().contains("greeting"));
    send(
        &mut stream,
        &format!(r#"{{"v":1,"body":{{"request":{{"said":"{{}}","proof":"{ZEROS}"}}}}}}"#),
    )
    .await;
    assert_eq!(
        receive(&mut stream).await.unwrap(),
        r#"{"v":1,"body":{"refused":"wrong_key"}}"#
    );
    host.admission
        .wait_for_refusal("the join key does not match")
        .await;
    let attempt = host.admission.attempts.lock()[0].clone();
    assert!(attempt.node.is_some() && attempt.from.ip().is_loopback());
}

#[tokio::test]
async fn joiner_certificate_with_wrong_node_id_fails_the_handshake() {
    let host = controller(Some(&KEY)).await;
    let mut forger = Forger::new();
    let key = rcgen::KeyPair::generate().unwrap();
    let params = rcgen::CertificateParams::new([format!("{}.bramble", forger.id)]).unwrap();
    forger.certificate = params.self_signed(&key).unwrap().der().clone();
    forger.key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(key.serialize_der()));
    let mut stream = forger.dial(host.address).await.unwrap();
    send(&mut stream, r#"{"v":1,"body":"look"}"#).await;
    assert_eq!(receive(&mut stream).await, None);
}

#[tokio::test]
async fn oversized_or_malformed_message_ends_the_session() {
    let host = controller(Some(&KEY)).await;
    let mut stream = Forger::new().dial(host.address).await.unwrap();
    _ = stream.write_u32(u32::MAX).await;
    assert_eq!(receive(&mut stream).await, None);

    let mut stream = Forger::new().dial(host.address).await.unwrap();
    send(&mut stream, &"[".repeat(1000)).await;
    assert_eq!(
        receive(&mut stream).await.unwrap(),
        r#"{"v":1,"body":{"refused":"damaged"}}"#
    );
    assert_eq!(receive(&mut stream).await, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connection_flood_does_not_block_members_or_later_joins() {
    let host = Arc::new(controller(Some(&KEY)).await);
    let member = Arc::new(join_as_member(NodeKey::generate().unwrap(), &host, &KEY).await);
    // The attackers stall at different stages: after connecting, during the handshake, or after the greeting. All of
    // them keep reconnecting.
    let mut flood = tokio::task::JoinSet::new();
    let until = Instant::now() + Duration::from_secs(8);
    let to = host.address;
    flood.spawn(async move {
        let forger = Forger::new();
        while Instant::now() < until {
            forger.open_stalled_handshakes(to, 50).await;
        }
    });
    for _ in 0..40 {
        flood.spawn(async move {
            let mut idle = Vec::new();
            while Instant::now() < until {
                idle.extend(TcpStream::connect(to).await);
                sleep(Duration::from_millis(200)).await;
            }
        });
        flood.spawn(async move {
            let forger = Forger::new();
            while Instant::now() < until {
                if let Ok(mut stream) = forger.dial(to).await {
                    send(
                        &mut stream,
                        &format!(r#"{{"v":1,"body":{{"hello":{{"keyed":true,"commitment":"{ZEROS}"}}}}}}"#),
                    )
                    .await;
                    _ = receive(&mut stream).await;
                }
            }
        });
    }
    sleep(Duration::from_millis(1500)).await;
    let mut slowest = Duration::ZERO;
    for _ in 0..20 {
        let started = Instant::now();
        assert_eq!(call(member.clone(), &host).await.unwrap(), StatusCode::OK);
        slowest = slowest.max(started.elapsed());
    }
    println!("during the flood, the slowest of 20 new connections of a member took {slowest:?}");
    while flood.join_next().await.is_some() {}
    let key = NodeKey::generate().unwrap();
    wait::until_async("a node to be admitted after the flood", async || {
        matches!(
            try_join(&key, host.address, None, Some(&KEY)).await,
            Ok(JoinOutcome::Admitted(_))
        )
    })
    .await;
}
