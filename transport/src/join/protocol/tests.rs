//! Tests the join protocol without I/O, including replayed, modified and out-of-order messages.

use std::sync::LazyLock;

use api::nodes::join::Role;
use fixtures::announcement;

use super::*;
use crate::{Identity, NodeKey, verify::public_key_of};

const KEY: &str = "correct horse battery";

static SECRET: LazyLock<Arc<JoinSecret>> = LazyLock::new(|| Arc::new(JoinSecret::stretch(KEY).unwrap()));
static OTHER: LazyLock<Arc<JoinSecret>> =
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
        formerly: None,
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
        let me = HostSelf {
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
        Host::new(me, self.channel(channel), self.joiner.id(), from, [channel; 32])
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

    fn request(&self, joiner: &Joiner, greeted: &KnownHost) -> Vec<u8> {
        let certificate_request = self.joiner.request().unwrap();
        joiner.request(
            greeted,
            &introduction(self.joiner.id()),
            true,
            certificate_request,
        )
    }
}

fn say(turn: HostStep) -> Vec<u8> {
    match turn {
        HostStep::Say(message) => message,
        other => panic!("{other:?}"),
    }
}

/// Runs a complete session, and returns the request that the host received and the joiner's fingerprint.
fn talk(
    world: &World,
    host: Option<&Arc<JoinSecret>>,
    joiner: Option<&Arc<JoinSecret>>,
) -> Result<(JoinRequest, Fingerprint), JoinError> {
    let (mut host, joiner) = (world.host(1, host), world.joiner(1, joiner));
    let greeting = say(host.heard(joiner.hello()));
    let greeted = joiner.greeted(&greeting)?;
    match host.heard(&world.request(&joiner, &greeted)) {
        HostStep::Decide(request) => Ok((*request, greeted.fingerprint)),
        other => panic!("{other:?}"),
    }
}

#[test]
fn nodes_with_the_same_join_key_authenticate_each_other() {
    let world = World::new();
    let (request, fingerprint) = talk(&world, Some(&SECRET), Some(&SECRET)).unwrap();
    assert!(request.proved && request.vote);
    assert_eq!(
        (request.node, request.fingerprint),
        (world.joiner.id(), fingerprint)
    );
    assert_eq!(request.sighting.addresses, ["192.168.1.7:7443".parse().unwrap()]);
    assert!(request.certify(&world.authority).is_ok());
}

#[test]
fn joiner_falls_back_to_the_verbatim_key_for_older_hosts() {
    let world = World::new();
    let key = "Mu\u{308}ller\u{a0}Straße fu\u{308}nf";
    let earlier = Arc::new(JoinSecret::exactly(key).unwrap());
    let now = Arc::new(JoinSecret::stretch(key).unwrap());
    let (request, _) = talk(&world, Some(&earlier), Some(&now)).unwrap();
    assert!(request.proved);

    let mut standing = Standing::Candidate {
        key: Some(earlier.tag()),
    };
    assert_ne!(earlier.tag(), now.tag());
    now.recognise(&mut standing);
    assert_eq!(standing, Standing::Candidate { key: Some(now.tag()) });
    // A current host accepts an equivalent spelling of the key.
    let otherwise = Arc::new(JoinSecret::stretch("Müller Straße fünf").unwrap());
    assert!(talk(&world, Some(&now), Some(&otherwise)).unwrap().0.proved);
}

#[test]
fn keyless_join_is_unauthenticated_and_fingerprints_match() {
    let world = World::new();
    for host in [None, Some(&*SECRET)] {
        let (request, fingerprint) = talk(&world, host, None).unwrap();
        assert!(!request.proved);
        assert_eq!(request.fingerprint, fingerprint);
    }
}

#[test]
fn joiner_rejects_host_with_wrong_or_missing_key() {
    let world = World::new();
    let error = talk(&world, Some(&OTHER), Some(&SECRET)).unwrap_err();
    assert!(matches!(error, JoinError::WrongKey) && error.is_distrust());
    let error = talk(&world, None, Some(&SECRET)).unwrap_err();
    assert!(matches!(error, JoinError::HoldsNoKey));
}

#[test]
fn hello_does_not_reveal_the_key_tag() {
    let world = World::new();
    let hello = String::from_utf8(world.joiner(1, Some(&SECRET)).hello().to_vec()).unwrap();
    assert!(!hello.contains(&SECRET.tag().to_string()), "{hello}");
}

#[test]
fn proof_replayed_on_another_channel_is_rejected() {
    let world = World::new();
    let (mut host, joiner) = (world.host(1, Some(&SECRET)), world.joiner(1, Some(&SECRET)));
    let greeting = say(host.heard(joiner.hello()));
    let greeted = joiner.greeted(&greeting).unwrap();
    let request = world.request(&joiner, &greeted);

    // Replays the joiner's part to another host of the bramble, and to the same one with the same nonce.
    for mut host in [world.host(2, Some(&SECRET)), {
        let mut host = world.host(1, Some(&SECRET));
        host.channel.exporter = [2; 32];
        host
    }] {
        say(host.heard(joiner.hello()));
        assert!(matches!(
            host.heard(&request),
            HostStep::Refuse(Refusal::WrongKey)
        ));
    }
    // Replays the host's part to the same joiner.
    let again = world.joiner(2, Some(&SECRET));
    assert!(matches!(again.greeted(&greeting), Err(JoinError::WrongKey)));
}

#[test]
fn reflected_proof_is_rejected() {
    let world = World::new();
    let (mut host, joiner) = (world.host(1, Some(&SECRET)), world.joiner(1, Some(&SECRET)));
    let greeting = say(host.heard(joiner.hello()));
    let Ok(FromHost::Greeting { said, proof }) = decode(&greeting) else {
        panic!("no greeting");
    };
    let reflected = encode(&FromJoiner::Request { said, proof });
    assert!(matches!(
        host.heard(&reflected),
        HostStep::Refuse(Refusal::WrongKey)
    ));
}

#[test]
fn closing_message_requires_a_valid_proof() {
    let world = World::new();
    let (mut host, joiner) = (world.host(1, Some(&SECRET)), world.joiner(1, Some(&SECRET)));
    let greeted = joiner.greeted(&say(host.heard(joiner.hello()))).unwrap();
    assert!(matches!(
        host.heard(&joiner.enough(&greeted).unwrap()),
        HostStep::End
    ));

    let mut host = world.host(1, Some(&SECRET));
    say(host.heard(joiner.hello()));
    let made_up = encode(&FromJoiner::Enough { proof: Blob([0; 32]) });
    assert!(matches!(
        host.heard(&made_up),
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
        let greeting = say(host.heard(joiner.hello()));
        assert!(matches!(
            joiner.greeted(&greeting),
            Err(JoinError::NotOfItsBramble)
        ));
    }
}

#[test]
fn bramble_id_must_match_the_authority() {
    let world = World::new();
    let mut host = world.host(1, None);
    host.me.announcement.standing = Standing::Member {
        bramble: BrambleId::from_number(1),
        key: None,
        role: Role::Controller,
        modified_by_user: true,
        young: None,
    };
    let joiner = world.joiner(1, None);
    let greeting = say(host.heard(joiner.hello()));
    assert!(matches!(
        joiner.greeted(&greeting),
        Err(JoinError::NotOfItsBramble)
    ));
}

#[test]
fn certificate_with_wrong_subject_or_issuer_is_rejected() {
    let (world, foreign) = (World::new(), World::new());
    let (mut host, joiner) = (world.host(1, None), world.joiner(1, None));
    let greeted = joiner.greeted(&say(host.heard(joiner.hello()))).unwrap();
    let admitted = |certificate: &CertificateDer<'static>| {
        let grant = super::super::host::Grant {
            certificate: certificate.clone(),
            name: "bramble".to_owned(),
            controllers: Vec::new(),
        };
        joiner.answered(&greeted, &Host::say(&Decision::Admitted(grant)))
    };
    let request = world.joiner.request().unwrap();
    assert!(admitted(&world.authority.issue(&request).unwrap().1).is_ok());
    for wrong in [
        world.host.certificate().clone(),
        foreign.authority.issue(&request).unwrap().1,
        CertificateDer::from(vec![1, 2, 3]),
    ] {
        assert!(matches!(admitted(&wrong), Err(JoinError::NotOfItsBramble)));
    }
}

#[test]
fn certificate_request_must_match_the_connection_key() {
    let world = World::new();
    let (mut request, _) = talk(&world, Some(&SECRET), Some(&SECRET)).unwrap();
    request.certificate_request = NodeKey::generate().unwrap().request().unwrap();
    assert!(matches!(
        request.certify(&world.authority),
        Err(AuthorityError::AnotherKey { .. })
    ));
}

#[test]
fn request_with_another_nodes_id_is_rejected() {
    let world = World::new();
    let (mut host, joiner) = (world.host(1, None), world.joiner(1, None));
    let greeted = joiner.greeted(&say(host.heard(joiner.hello()))).unwrap();
    let lie = introduction(NodeId::from_number(1));
    let request = joiner.request(&greeted, &lie, false, Vec::new());
    assert!(matches!(host.heard(&request), HostStep::Refuse(Refusal::Damaged)));
}

#[test]
fn nonce_must_match_its_commitment() {
    let world = World::new();
    let (mut host, mut joiner) = (world.host(1, None), world.joiner(1, None));
    let greeted = joiner.greeted(&say(host.heard(joiner.hello()))).unwrap();
    joiner.nonce = [9; 32];
    assert!(matches!(
        host.heard(&world.request(&joiner, &greeted)),
        HostStep::Refuse(Refusal::Damaged)
    ));
}

#[test]
fn tampering_with_any_byte_fails_a_keyed_session() {
    let world = World::new();
    let (mut host, joiner) = (world.host(1, Some(&SECRET)), world.joiner(1, Some(&SECRET)));
    let greeting = say(host.heard(joiner.hello()));
    for at in 0..greeting.len() {
        let mut bent = greeting.clone();
        bent[at] ^= 1;
        assert!(joiner.greeted(&bent).is_err(), "byte {at} of the greeting");
    }
    let greeted = joiner.greeted(&greeting).unwrap();
    let request = world.request(&joiner, &greeted);
    for at in 0..request.len() {
        let mut host = world.host(1, Some(&SECRET));
        say(host.heard(joiner.hello()));
        let mut bent = request.clone();
        bent[at] ^= 1;
        assert!(
            matches!(host.heard(&bent), HostStep::Refuse(_)),
            "byte {at} of the request"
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
    assert!(matches!(host.heard(&request), HostStep::Refuse(Refusal::Damaged)));
    assert!(
        matches!(host.heard(&look()), HostStep::Refuse(Refusal::Damaged)),
        "and stays so"
    );
    assert!(matches!(
        world.host(1, None).heard(b"GET / HTTP/1.1"),
        HostStep::Refuse(Refusal::Damaged)
    ));
}
