//! Tests the join protocol without I/O, including replayed, modified and out-of-order messages.

use std::sync::LazyLock;

use api::nodes::join::Role;
use fixtures::announcement;

use super::*;
use crate::{Identity, NodeKey, verify::public_key_of};

const KEY: &str = "correct horse battery";

static SECRET: LazyLock<Arc<JoinSecret>> = LazyLock::new(|| Arc::new(JoinSecret::stretch(KEY).unwrap()));
static OTHER_SECRET: LazyLock<Arc<JoinSecret>> =
    LazyLock::new(|| Arc::new(JoinSecret::stretch("another key altogether").unwrap()));

struct World {
    authority: Authority,
    host: Identity,
    joiner: NodeKey,
}

fn introduction(node: NodeId) -> Introduction {
    Introduction {
        announcement: announcement(node, Standing::Candidate { key: None }),
        port: 7443,
        facts: NodeFacts {
            name: "pi-4b-0001".to_owned(),
            ..fixtures::facts()
        },
        serial: None,
        previous_bramble: None,
    }
}

impl World {
    fn new() -> Self {
        let authority = Authority::create().unwrap();
        Self {
            host: Identity::issued_by(&authority).unwrap(),
            authority,
            joiner: NodeKey::generate().unwrap(),
        }
    }

    fn channel(&self, number: u8) -> Channel {
        Channel {
            exporter: [number; 32],
            host_key: hash(&public_key_of(self.host.certificate()).unwrap()),
            joiner_key: hash(&public_key_of(&self.joiner.self_signed().unwrap()).unwrap()),
        }
    }

    fn host(&self, channel: u8, secret: Option<&Arc<JoinSecret>>) -> Host {
        let info = HostInfo {
            announcement: announcement(
                self.host.id(),
                Standing::Member {
                    bramble: BrambleId::from_authority(self.authority.certificate()),
                    key: secret.map(|secret| secret.tag()),
                    role: Role::Controller,
                    modified_by_user: false,
                    young: None,
                },
            ),
            authority: Some(self.authority.certificate().clone()),
            secret: secret.cloned(),
        };
        let from = "192.168.1.7:50000".parse().unwrap();
        Host::new(info, self.channel(channel), self.joiner.id(), from, [channel; 32])
    }

    fn joiner(&self, channel: u8, secret: Option<&Arc<JoinSecret>>) -> Joiner {
        Joiner::new(
            self.joiner.id(),
            self.channel(channel),
            self.host.certificate().clone(),
            secret.cloned(),
            [channel ^ 0xff; 32],
        )
    }

    fn request(&self, joiner: &Joiner, verified: &VerifiedHost) -> Vec<u8> {
        let certificate_request = self.joiner.request().unwrap();
        joiner.request(
            verified,
            &introduction(self.joiner.id()),
            true,
            certificate_request,
        )
    }
}

fn expect_send(step: HostStep) -> Vec<u8> {
    match step {
        HostStep::Send(message) => message,
        other => panic!("{other:?}"),
    }
}

/// Runs a complete session, and returns the request that the host received and the joiner's fingerprint.
fn run_session(
    world: &World,
    host: Option<&Arc<JoinSecret>>,
    joiner: Option<&Arc<JoinSecret>>,
) -> Result<(JoinRequest, Fingerprint), JoinError> {
    let (mut host, joiner) = (world.host(1, host), world.joiner(1, joiner));
    let greeting = expect_send(host.handle(joiner.hello()));
    let verified = joiner.verify_greeting(&greeting)?;
    match host.handle(&world.request(&joiner, &verified)) {
        HostStep::Decide(request) => Ok((*request, verified.fingerprint)),
        other => panic!("{other:?}"),
    }
}

#[test]
fn nodes_with_the_same_join_key_authenticate_each_other() {
    let world = World::new();
    let (request, fingerprint) = run_session(&world, Some(&SECRET), Some(&SECRET)).unwrap();
    assert!(request.proved && request.vote);
    assert_eq!(
        (request.node, request.fingerprint),
        (world.joiner.id(), fingerprint)
    );
    assert_eq!(request.sighting.addresses, ["192.168.1.7:7443".parse().unwrap()]);
    assert!(request.certify(&world.authority).is_ok());
}

#[test]
fn host_accepts_an_equivalent_spelling_of_the_key() {
    let world = World::new();
    let key = Arc::new(JoinSecret::stretch("Mu\u{308}ller\u{a0}Straße fu\u{308}nf").unwrap());
    let equivalent = Arc::new(JoinSecret::stretch("Müller Straße fünf").unwrap());
    assert!(
        run_session(&world, Some(&key), Some(&equivalent))
            .unwrap()
            .0
            .proved
    );
}

#[test]
fn both_sides_compute_same_fingerprint_without_a_join_key() {
    let world = World::new();
    for host in [None, Some(&*SECRET)] {
        let (request, fingerprint) = run_session(&world, host, None).unwrap();
        assert!(!request.proved);
        assert_eq!(request.fingerprint, fingerprint);
    }
}

#[test]
fn joiner_rejects_host_with_wrong_or_missing_key() {
    let world = World::new();
    let error = run_session(&world, Some(&OTHER_SECRET), Some(&SECRET)).unwrap_err();
    assert!(matches!(error, JoinError::WrongKey) && error.is_untrusted_host());
    let error = run_session(&world, None, Some(&SECRET)).unwrap_err();
    assert!(matches!(error, JoinError::HostHasNoKey));
}

#[test]
fn hello_message_does_not_reveal_the_join_key_tag() {
    let world = World::new();
    let hello = String::from_utf8(world.joiner(1, Some(&SECRET)).hello().to_vec()).unwrap();
    assert!(!hello.contains(&SECRET.tag().to_string()), "{hello}");
}

#[test]
fn proof_replayed_on_another_connection_is_rejected() {
    let world = World::new();
    let (mut host, joiner) = (world.host(1, Some(&SECRET)), world.joiner(1, Some(&SECRET)));
    let greeting = expect_send(host.handle(joiner.hello()));
    let verified = joiner.verify_greeting(&greeting).unwrap();
    let request = world.request(&joiner, &verified);

    // Replay the joiner's messages to another host of the bramble, and to the original host with its original nonce.
    for mut host in [world.host(2, Some(&SECRET)), {
        let mut host = world.host(1, Some(&SECRET));
        host.channel.exporter = [2; 32];
        host
    }] {
        expect_send(host.handle(joiner.hello()));
        assert!(matches!(
            host.handle(&request),
            HostStep::Refuse(Refusal::WrongKey)
        ));
    }
    // Replay the host's greeting to the same joiner on a new connection.
    let reconnected = world.joiner(2, Some(&SECRET));
    assert!(matches!(
        reconnected.verify_greeting(&greeting),
        Err(JoinError::WrongKey)
    ));
}

#[test]
fn host_rejects_its_own_proof_echoed_by_the_joiner() {
    let world = World::new();
    let (mut host, joiner) = (world.host(1, Some(&SECRET)), world.joiner(1, Some(&SECRET)));
    let greeting = expect_send(host.handle(joiner.hello()));
    let Ok(FromHost::Greeting { said, proof }) = decode(&greeting) else {
        panic!("no greeting");
    };
    let reflected = encode(&FromJoiner::Request { said, proof });
    assert!(matches!(
        host.handle(&reflected),
        HostStep::Refuse(Refusal::WrongKey)
    ));
}

#[test]
fn closing_message_requires_proof_of_the_join_key() {
    let world = World::new();
    let (mut host, joiner) = (world.host(1, Some(&SECRET)), world.joiner(1, Some(&SECRET)));
    let verified = joiner
        .verify_greeting(&expect_send(host.handle(joiner.hello())))
        .unwrap();
    assert!(matches!(
        host.handle(&joiner.closing_message(&verified).unwrap()),
        HostStep::End
    ));

    let mut host = world.host(1, Some(&SECRET));
    expect_send(host.handle(joiner.hello()));
    let forged = encode(&FromJoiner::Enough { proof: Blob([0; 32]) });
    assert!(matches!(
        host.handle(&forged),
        HostStep::Refuse(Refusal::WrongKey)
    ));
}

#[test]
fn host_certified_by_another_bramble_is_rejected() {
    let (world, foreign) = (World::new(), World::new());
    for secret in [None, Some(&*SECRET)] {
        let mut host = world.host(1, secret);
        // A rogue host announces the real authority, but presents a certificate from a different authority.
        host.channel = foreign.channel(1);
        let joiner = Joiner {
            channel: foreign.channel(1),
            host: foreign.host.certificate().clone(),
            ..world.joiner(1, secret)
        };
        let greeting = expect_send(host.handle(joiner.hello()));
        assert!(matches!(
            joiner.verify_greeting(&greeting),
            Err(JoinError::InvalidCertificate)
        ));
    }
}

#[test]
fn bramble_id_must_match_the_certificate_authority() {
    let world = World::new();
    let mut host = world.host(1, None);
    host.info.announcement.standing = Standing::Member {
        bramble: BrambleId::from_number(1),
        key: None,
        role: Role::Controller,
        modified_by_user: true,
        young: None,
    };
    let joiner = world.joiner(1, None);
    let greeting = expect_send(host.handle(joiner.hello()));
    assert!(matches!(
        joiner.verify_greeting(&greeting),
        Err(JoinError::InvalidCertificate)
    ));
}

#[test]
fn certificate_with_wrong_subject_or_issuer_is_rejected() {
    let (world, foreign) = (World::new(), World::new());
    let (mut host, joiner) = (world.host(1, None), world.joiner(1, None));
    let verified = joiner
        .verify_greeting(&expect_send(host.handle(joiner.hello())))
        .unwrap();
    let admitted = |certificate: &CertificateDer<'static>| {
        let grant = super::super::host::Grant {
            certificate: certificate.clone(),
            name: "bramble".to_owned(),
            controllers: Vec::new(),
        };
        joiner.parse_response(&verified, &Host::encode_decision(&Decision::Admitted(grant)))
    };
    let request = world.joiner.request().unwrap();
    assert!(admitted(&world.authority.issue(&request).unwrap().1).is_ok());
    for wrong in [
        world.host.certificate().clone(),
        foreign.authority.issue(&request).unwrap().1,
        CertificateDer::from(vec![1, 2, 3]),
    ] {
        assert!(matches!(admitted(&wrong), Err(JoinError::InvalidCertificate)));
    }
}

#[test]
fn certificate_request_must_match_the_connection_key() {
    let world = World::new();
    let (mut request, _) = run_session(&world, Some(&SECRET), Some(&SECRET)).unwrap();
    request.certificate_request = NodeKey::generate().unwrap().request().unwrap();
    assert!(matches!(
        request.certify(&world.authority),
        Err(AuthorityError::WrongKey { .. })
    ));
}

#[test]
fn request_with_another_nodes_id_is_rejected() {
    let world = World::new();
    let (mut host, joiner) = (world.host(1, None), world.joiner(1, None));
    let verified = joiner
        .verify_greeting(&expect_send(host.handle(joiner.hello())))
        .unwrap();
    let forged = introduction(NodeId::from_number(1));
    let request = joiner.request(&verified, &forged, false, Vec::new());
    assert!(matches!(
        host.handle(&request),
        HostStep::Refuse(Refusal::Damaged)
    ));
}

#[test]
fn nonce_must_match_its_commitment() {
    let world = World::new();
    let (mut host, mut joiner) = (world.host(1, None), world.joiner(1, None));
    let verified = joiner
        .verify_greeting(&expect_send(host.handle(joiner.hello())))
        .unwrap();
    joiner.nonce = [9; 32];
    assert!(matches!(
        host.handle(&world.request(&joiner, &verified)),
        HostStep::Refuse(Refusal::Damaged)
    ));
}

#[test]
fn tampering_with_any_byte_is_detected_when_using_a_join_key() {
    let world = World::new();
    let (mut host, joiner) = (world.host(1, Some(&SECRET)), world.joiner(1, Some(&SECRET)));
    let greeting = expect_send(host.handle(joiner.hello()));
    for index in 0..greeting.len() {
        let mut tampered = greeting.clone();
        tampered[index] ^= 1;
        assert!(
            joiner.verify_greeting(&tampered).is_err(),
            "byte {index} of the greeting"
        );
    }
    let verified = joiner.verify_greeting(&greeting).unwrap();
    let request = world.request(&joiner, &verified);
    for index in 0..request.len() {
        let mut host = world.host(1, Some(&SECRET));
        expect_send(host.handle(joiner.hello()));
        let mut tampered = request.clone();
        tampered[index] ^= 1;
        assert!(
            matches!(host.handle(&tampered), HostStep::Refuse(_)),
            "byte {index} of the request"
        );
    }
}

#[test]
fn unexpected_message_ends_the_session() {
    let world = World::new();
    let mut host = world.host(1, None);
    let request = encode(&FromJoiner::Request {
        said: String::new(),
        proof: None,
    });
    assert!(matches!(
        host.handle(&request),
        HostStep::Refuse(Refusal::Damaged)
    ));
    assert!(
        matches!(
            host.handle(&announcement_request()),
            HostStep::Refuse(Refusal::Damaged)
        ),
        "later messages are refused too"
    );
    assert!(matches!(
        world.host(1, None).handle(b"GET / HTTP/1.1"),
        HostStep::Refuse(Refusal::Damaged)
    ));
}
