//! Tests nodes that join over real sockets, and unauthorised attempts.

mod forger;
mod test_host;

use std::{
    net::SocketAddr,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use api::{NodeId, nodes::join::BrambleId};
use forger::{Forger, hear, say};
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use rustls_pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use test_host::{Door, KEY, OTHER_KEY, candidate, controller, introduction};
use tokio::{
    io::AsyncWriteExt as _,
    net::TcpStream,
    time::{Instant, sleep},
};
use transport::{
    Body, Client, Identity, NodeKey, Peer,
    join::{Answer, JoinAttempt, JoinError, JoinSecret, Refusal, look, prove, request_join},
};

async fn asks_to_join(
    key: &NodeKey,
    to: SocketAddr,
    meant: Option<NodeId>,
    secret: Option<&Arc<JoinSecret>>,
) -> Result<Answer, JoinError> {
    let introduction = introduction(key.id());
    request_join(JoinAttempt {
        key,
        to,
        meant,
        secret: secret.cloned(),
        introduction: &introduction,
        vote: true,
    })
    .await
}

/// Admits the node, and returns its identity.
async fn joins(key: NodeKey, door: &Door, secret: &Arc<JoinSecret>) -> Identity {
    match asks_to_join(&key, door.address, Some(door.id), Some(secret))
        .await
        .unwrap()
    {
        Answer::Admitted(admitted) => {
            assert_eq!(admitted.bramble, BrambleId::from_authority(&admitted.authority));
            Identity::new(key, admitted.certificate, admitted.authority).unwrap()
        }
        other => panic!("{other:?}"),
    }
}

async fn calls(identity: Arc<Identity>, door: &Door) -> Result<StatusCode, transport::ClientError> {
    let peer = Peer {
        id: door.id,
        address: door.address,
    };
    let request = Request::get("/").body(Body::empty()).unwrap();
    let answer = Client::new(identity).request(peer, request).await?;
    let status = answer.status();
    _ = answer.into_body().collect().await;
    Ok(status)
}

#[tokio::test]
async fn node_joins_with_the_key_and_makes_calls_on_the_same_port() {
    let door = controller(Some(&KEY)).await;
    let identity = joins(NodeKey::generate().unwrap(), &door, &KEY).await;
    assert!(door.office.last().proved);
    assert_eq!(calls(Arc::new(identity), &door).await.unwrap(), StatusCode::OK);
}

#[tokio::test]
async fn keyless_node_waits_for_approval_with_a_matching_fingerprint() {
    for secret in [None, Some(&*KEY)] {
        let door = controller(secret).await;
        let key = NodeKey::generate().unwrap();
        let Ok(Answer::Waiting(line)) = asks_to_join(&key, door.address, None, None).await else {
            panic!("not told to wait");
        };
        assert_eq!(line.fingerprint(), door.office.last().fingerprint);
        assert!(!door.office.last().proved);
        let decided = tokio::spawn(line.decided(|_| ()));
        sleep(Duration::from_millis(100)).await;
        door.office.pressed.store(true, Ordering::Relaxed);
        let Answer::Admitted(admitted) = decided.await.unwrap().unwrap() else {
            panic!("not admitted");
        };
        let identity = Identity::new(key, admitted.certificate, admitted.authority).unwrap();
        assert_eq!(calls(Arc::new(identity), &door).await.unwrap(), StatusCode::OK);
        assert_eq!(door.office.left.load(Ordering::Relaxed), 1);
    }
}

#[tokio::test]
async fn waiting_node_receives_identify_start_and_stop() {
    let door = controller(None).await;
    let key = NodeKey::generate().unwrap();
    let Ok(Answer::Waiting(line)) = asks_to_join(&key, door.address, None, None).await else {
        panic!("not told to wait");
    };
    let (tell, mut told) = tokio::sync::mpsc::unbounded_channel();
    let decided = tokio::spawn(line.decided(move |long| tell.send(long).unwrap()));
    let ask = |until| *door.office.identify_until.lock() = until;
    let began = Instant::now();
    ask(Some(began + Duration::from_secs(60)));
    let long = told.recv().await.unwrap();
    assert!(
        long + began.elapsed() > Duration::from_secs(50) && long <= Duration::from_secs(60),
        "{long:?}"
    );
    ask(None);
    assert_eq!(told.recv().await.unwrap(), Duration::ZERO);
    door.office.pressed.store(true, Ordering::Relaxed);
    assert!(matches!(decided.await.unwrap().unwrap(), Answer::Admitted(_)));
    assert!(told.recv().await.is_none(), "said once");
}

#[tokio::test]
async fn disconnected_node_is_removed_from_the_waiting_list() {
    let door = controller(None).await;
    let key = NodeKey::generate().unwrap();
    let Ok(Answer::Waiting(line)) = asks_to_join(&key, door.address, None, None).await else {
        panic!("not told to wait");
    };
    drop(line);
    wait::until_async("the node to leave the list", async || {
        door.office.left.load(Ordering::Relaxed) == 1
    })
    .await;
}

#[tokio::test]
async fn candidate_responds_to_a_join_request_with_not_yet() {
    let door = candidate(Some(&KEY)).await;
    let key = NodeKey::generate().unwrap();
    let answer = asks_to_join(&key, door.address, Some(door.id), Some(&KEY))
        .await
        .unwrap();
    assert!(matches!(answer, Answer::NotYet(announcement) if announcement.node == door.id));
    let request = door.office.last();
    assert!(request.proved && request.vote);
    assert_eq!(request.sighting.addresses, ["127.0.0.1:7443".parse().unwrap()]);
}

#[tokio::test]
async fn announcement_can_be_fetched_without_joining() {
    let door = controller(Some(&KEY)).await;
    let sighting = look(&NodeKey::generate().unwrap(), door.address).await.unwrap();
    assert_eq!(sighting.announcement, door.office.me.announcement);
    assert_eq!(sighting.addresses, [door.address]);
    assert!(door.office.asked.lock().is_empty());
}

#[tokio::test]
async fn host_can_be_verified_without_a_join_request() {
    let door = controller(Some(&KEY)).await;
    let key = NodeKey::generate().unwrap();
    let found = prove(&key, door.address, Some(door.id), Arc::clone(&KEY))
        .await
        .unwrap();
    assert_eq!(found.node, door.id);
    sleep(Duration::from_millis(100)).await;
    assert!(door.office.told().is_empty(), "{:?}", door.office.told());
    let error = prove(&key, door.address, None, Arc::clone(&OTHER_KEY))
        .await
        .unwrap_err();
    assert!(matches!(error, JoinError::WrongKey));
    assert!(door.office.asked.lock().is_empty());
}

#[tokio::test]
async fn join_with_the_wrong_key_fails_and_is_recorded() {
    let door = controller(Some(&KEY)).await;
    let key = NodeKey::generate().unwrap();
    let error = asks_to_join(&key, door.address, None, Some(&OTHER_KEY))
        .await
        .unwrap_err();
    assert!(matches!(error, JoinError::WrongKey), "{error}");
    assert!(error.to_string().contains("bramble.toml"), "{error}");
    door.office.is_told("it may have a different join key").await;
    assert!(door.office.asked.lock().is_empty());
}

#[tokio::test]
async fn removed_node_cannot_rejoin_with_the_join_key() {
    let door = controller(Some(&KEY)).await;
    let folder = tempfile::tempdir().unwrap();
    let identity = Arc::new(joins(NodeKey::generate().unwrap(), &door, &KEY).await);
    identity.save(folder.path()).unwrap();
    assert_eq!(calls(identity.clone(), &door).await.unwrap(), StatusCode::OK);

    door.office.removed.lock().push(identity.id());
    // The connection may close before or after the response.
    assert!(
        calls(identity.clone(), &door)
            .await
            .map_or(true, |status| status == StatusCode::FORBIDDEN)
    );
    let key = NodeKey::load(folder.path()).unwrap();
    let answer = asks_to_join(&key, door.address, None, Some(&KEY)).await.unwrap();
    assert!(matches!(answer, Answer::Refused(Refusal::Removed)));
    door.office
        .is_told("this node was removed from the bramble")
        .await;
}

#[tokio::test]
async fn controller_without_the_key_receives_no_join_request() {
    for rogue in [controller(None).await, controller(Some(&OTHER_KEY)).await] {
        let error = asks_to_join(&NodeKey::generate().unwrap(), rogue.address, None, Some(&KEY))
            .await
            .unwrap_err();
        assert!(
            matches!(error, JoinError::HoldsNoKey | JoinError::WrongKey),
            "{error}"
        );
        assert!(rogue.office.asked.lock().is_empty());
    }
}

#[tokio::test]
async fn unexpected_host_fails_the_tls_handshake() {
    let door = controller(Some(&KEY)).await;
    let meant = NodeKey::generate().unwrap().id();
    let error = asks_to_join(
        &NodeKey::generate().unwrap(),
        door.address,
        Some(meant),
        Some(&KEY),
    )
    .await
    .unwrap_err();
    assert!(matches!(error, JoinError::Tls(..)), "{error}");
}

#[tokio::test]
async fn member_of_another_bramble_cannot_make_calls() {
    let (door, foreign) = (controller(Some(&KEY)).await, controller(Some(&OTHER_KEY)).await);
    let member = Arc::new(joins(NodeKey::generate().unwrap(), &foreign, &OTHER_KEY).await);
    assert!(calls(member, &door).await.is_err());
}

// The remaining tests simulate attackers with their own protocol implementation.

const ZEROS: &str = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";

#[tokio::test]
async fn man_in_the_middle_cannot_relay_a_proof() {
    let door = controller(Some(&KEY)).await;
    let between = Forger::new().relay(door.address).await;
    let error = asks_to_join(&NodeKey::generate().unwrap(), between, None, Some(&KEY))
        .await
        .unwrap_err();
    assert!(matches!(error, JoinError::WrongKey), "{error}");
    assert!(door.office.asked.lock().is_empty(), "the node said nothing");
}

#[tokio::test]
async fn keyless_node_rejects_a_relays_certificate() {
    let door = controller(None).await;
    let between = Forger::new().relay(door.address).await;
    let error = asks_to_join(&NodeKey::generate().unwrap(), between, None, None)
        .await
        .unwrap_err();
    assert!(matches!(error, JoinError::NotOfItsBramble), "{error}");
}

/// An attacker can pose as the bramble to a keyless node and as a node to the real bramble, but the two fingerprints
/// then differ.
#[tokio::test]
async fn man_in_the_middle_causes_a_fingerprint_mismatch() {
    let (real, fake) = (controller(None).await, controller(None).await);
    let victim = NodeKey::generate().unwrap();
    let Ok(Answer::Waiting(shown)) = asks_to_join(&victim, fake.address, None, None).await else {
        panic!("not told to wait");
    };
    let attacker = NodeKey::generate().unwrap();
    let Ok(Answer::Waiting(_line)) = asks_to_join(&attacker, real.address, None, None).await else {
        panic!("not told to wait");
    };
    assert_ne!(shown.fingerprint(), real.office.last().fingerprint);
}

#[tokio::test]
async fn forged_proof_is_refused_and_recorded() {
    let door = controller(Some(&KEY)).await;
    let mut stream = Forger::new().dial(door.address).await.unwrap();
    say(
        &mut stream,
        &format!(r#"{{"v":1,"body":{{"hello":{{"keyed":true,"commitment":"{ZEROS}"}}}}}}"#),
    )
    .await;
    assert!(hear(&mut stream).await.unwrap().contains("greeting"));
    say(
        &mut stream,
        &format!(r#"{{"v":1,"body":{{"request":{{"said":"{{}}","proof":"{ZEROS}"}}}}}}"#),
    )
    .await;
    assert_eq!(
        hear(&mut stream).await.unwrap(),
        r#"{"v":1,"body":{"refused":"wrong_key"}}"#
    );
    door.office.is_told("the join key does not match").await;
    let forger = door.office.attempts.lock()[0].clone();
    assert!(forger.node.is_some() && forger.from.ip().is_loopback());
}

#[tokio::test]
async fn a_certificate_that_names_another_node_is_refused_by_tls() {
    let door = controller(Some(&KEY)).await;
    let mut forger = Forger::new();
    let key = rcgen::KeyPair::generate().unwrap();
    let params = rcgen::CertificateParams::new([format!("{}.bramble", forger.id)]).unwrap();
    forger.certificate = params.self_signed(&key).unwrap().der().clone();
    forger.key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(key.serialize_der()));
    let mut stream = forger.dial(door.address).await.unwrap();
    say(&mut stream, r#"{"v":1,"body":"look"}"#).await;
    assert_eq!(hear(&mut stream).await, None);
}

#[tokio::test]
async fn oversized_or_malformed_message_ends_the_session() {
    let door = controller(Some(&KEY)).await;
    let mut stream = Forger::new().dial(door.address).await.unwrap();
    _ = stream.write_u32(u32::MAX).await;
    assert_eq!(hear(&mut stream).await, None);

    let mut stream = Forger::new().dial(door.address).await.unwrap();
    say(&mut stream, &"[".repeat(1000)).await;
    assert_eq!(
        hear(&mut stream).await.unwrap(),
        r#"{"v":1,"body":{"refused":"damaged"}}"#
    );
    assert_eq!(hear(&mut stream).await, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn flood_does_not_block_members_or_later_joins() {
    let door = Arc::new(controller(Some(&KEY)).await);
    let member = Arc::new(joins(NodeKey::generate().unwrap(), &door, &KEY).await);
    // The attackers stall at different stages: after connecting, during the handshake, or after the greeting. All of
    // them keep reconnecting.
    let mut flood = tokio::task::JoinSet::new();
    let until = Instant::now() + Duration::from_secs(8);
    let to = door.address;
    flood.spawn(async move {
        let forger = Forger::new();
        while Instant::now() < until {
            forger.asks_to_join(to, 50).await;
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
                    say(
                        &mut stream,
                        &format!(r#"{{"v":1,"body":{{"hello":{{"keyed":true,"commitment":"{ZEROS}"}}}}}}"#),
                    )
                    .await;
                    _ = hear(&mut stream).await;
                }
            }
        });
    }
    sleep(Duration::from_millis(1500)).await;
    let mut slowest = Duration::ZERO;
    for _ in 0..20 {
        let began = Instant::now();
        assert_eq!(calls(member.clone(), &door).await.unwrap(), StatusCode::OK);
        slowest = slowest.max(began.elapsed());
    }
    println!("during the flood, the slowest of 20 new connections of a member took {slowest:?}");
    while flood.join_next().await.is_some() {}
    let key = NodeKey::generate().unwrap();
    wait::until_async("a node to be admitted after the flood", async || {
        matches!(
            asks_to_join(&key, door.address, None, Some(&KEY)).await,
            Ok(Answer::Admitted(_))
        )
    })
    .await;
}
