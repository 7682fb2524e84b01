//! Both sides of the join protocol, without I/O: bytes in, bytes and decisions out. Randomness is passed in.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use api::{
    NodeFacts, NodeId,
    encoding::versioned::{decode, encode},
    nodes::join::{Announcement, BrambleId, Sighting, Standing},
};
use rustls_pki_types::CertificateDer;

use super::{
    Fingerprint, JoinError, JoinSecret, Refusal,
    attempt::Admitted,
    host::{Decision, HostSelf},
    message::{Blob, FromHost, FromJoiner, Greeting, Request},
    proof::{Bytes32, Channel, Prover, commitment, hash, holds, prove},
};
use crate::{
    Authority, AuthorityError,
    verify::{node_of, vouches_for},
};

/// A joiner's description of itself.
#[derive(Clone, Debug, PartialEq)]
pub struct Introduction {
    /// The joiner's announcement.
    pub announcement: Announcement,
    /// The joiner's node-to-node port.
    pub port: u16,
    /// The joiner's hardware and software details.
    pub facts: NodeFacts,
    /// The board's serial number, if it has one. It identifies a board whose card was reflashed.
    pub serial: Option<String>,
    /// The joiner's previous bramble, if that bramble no longer exists.
    pub formerly: Option<BrambleId>,
}

/// A request to join. The sender's id is verified, but its description of itself is not.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinRequest {
    /// The sender.
    pub node: NodeId,
    /// The sender's address.
    pub from: SocketAddr,
    /// Whether the sender proved that it holds the join key. If not, a user has to admit it.
    pub proved: bool,
    /// The fingerprint that a user compares with the one shown by the joining node.
    pub fingerprint: Fingerprint,
    /// Whether the sender votes for this node to found the bramble, if this node is a candidate.
    pub vote: bool,
    /// The sender's announcement, with the likely address of its node-to-node port.
    pub sighting: Sighting,
    /// The sender's hardware and software details.
    pub facts: NodeFacts,
    /// The board's serial number.
    pub serial: Option<String>,
    /// The sender's previous bramble.
    pub formerly: Option<BrambleId>,
    /// The certificate request (PKCS #10, DER), for [`Authority::issue`].
    pub certificate_request: Vec<u8>,
}

impl JoinRequest {
    /// Issues a certificate to the sender.
    ///
    /// # Errors
    /// [`AuthorityError`], in particular if the requested key is not the key that the sender connected with.
    pub fn certify(&self, authority: &Authority) -> Result<CertificateDer<'static>, AuthorityError> {
        let (node, certificate) = authority.issue(&self.certificate_request)?;
        if node == self.node {
            Ok(certificate)
        } else {
            Err(AuthorityError::AnotherKey {
                asked: self.node,
                named: node,
            })
        }
    }
}

/// The host's next step.
#[derive(Debug)]
pub(super) enum HostStep {
    /// Send this message and wait for the next one.
    Say(Vec<u8>),
    /// Send this message and end the session.
    SayAndEnd(Vec<u8>),
    /// End the session without a message, because the joiner only needed to verify the host.
    End,
    /// Decide on this request, and send the decision.
    Decide(Box<JoinRequest>),
    /// Reject the joiner.
    Refuse(Refusal),
}

#[derive(Debug)]
enum HostState {
    Fresh,
    KnownHost {
        keyed: bool,
        hello: Bytes32,
        commitment: Bytes32,
        greeting: Bytes32,
    },
    Heard,
}

/// The host's side of one join session.
#[derive(Debug)]
pub(super) struct Host {
    me: HostSelf,
    channel: Channel,
    joiner: NodeId,
    from: SocketAddr,
    nonce: Bytes32,
    state: HostState,
}

impl Host {
    pub(super) fn new(
        me: HostSelf,
        channel: Channel,
        joiner: NodeId,
        from: SocketAddr,
        nonce: Bytes32,
    ) -> Self {
        Self {
            me,
            channel,
            joiner,
            from,
            nonce,
            state: HostState::Fresh,
        }
    }

    /// Handles a message from the joiner.
    pub(super) fn heard(&mut self, message: &[u8]) -> HostStep {
        let Ok(said) = decode::<FromJoiner>(message) else {
            return HostStep::Refuse(Refusal::Damaged);
        };
        match (std::mem::replace(&mut self.state, HostState::Heard), said) {
            (HostState::Fresh, FromJoiner::Look) => {
                HostStep::SayAndEnd(encode(&FromHost::Here(self.me.announcement.clone())))
            }
            (HostState::Fresh, FromJoiner::Hello { keyed, commitment }) => {
                self.greet(keyed, commitment.0, hash(message))
            }
            (
                HostState::KnownHost {
                    keyed,
                    hello,
                    commitment,
                    greeting,
                },
                FromJoiner::Request { said, proof },
            ) if keyed == proof.is_some() => {
                self.asked([hello, greeting], &commitment, &said, proof.map(|proof| proof.0))
            }
            (HostState::KnownHost { hello, greeting, .. }, FromJoiner::Enough { proof }) => {
                let secret = self.me.secret.as_deref();
                let said = [hello, greeting];
                if secret.is_some_and(|it| holds(it, Prover::Joiner, &self.channel, &said, &proof.0)) {
                    HostStep::End
                } else {
                    HostStep::Refuse(Refusal::WrongKey)
                }
            }
            _ => HostStep::Refuse(Refusal::Damaged),
        }
    }

    fn greet(&mut self, keyed: bool, commitment: Bytes32, hello: Bytes32) -> HostStep {
        let greeting = Greeting {
            announcement: self.me.announcement.clone(),
            authority: self
                .me
                .authority
                .as_ref()
                .map(|authority| Blob(authority.to_vec())),
            nonce: Blob(self.nonce),
        };
        let said = String::from_utf8(encode(&greeting)).expect("JSON is text");
        let greeting = hash(said.as_bytes());
        let secret = self.me.secret.as_deref().filter(|_| keyed);
        let proof = secret.map(|secret| Blob(prove(secret, Prover::Host, &self.channel, &[hello, greeting])));
        self.state = HostState::KnownHost {
            keyed,
            hello,
            commitment,
            greeting,
        };
        HostStep::Say(encode(&FromHost::Greeting { said, proof }))
    }

    fn asked(
        &self,
        [hello, greeting]: [Bytes32; 2],
        promised: &Bytes32,
        said: &str,
        proof: Option<Bytes32>,
    ) -> HostStep {
        let proved = match (&self.me.secret, proof) {
            (Some(secret), Some(proof)) => {
                let said = [hello, greeting, hash(said.as_bytes())];
                if !holds(secret, Prover::Joiner, &self.channel, &said, &proof) {
                    return HostStep::Refuse(Refusal::WrongKey);
                }
                true
            }
            (None, Some(_)) => return HostStep::Refuse(Refusal::WrongKey),
            (_, None) => false,
        };
        let request = match decode::<Request>(said.as_bytes()) {
            Ok(request)
                if request.announcement.node == self.joiner && commitment(&request.nonce.0) == *promised =>
            {
                request
            }
            _ => return HostStep::Refuse(Refusal::Damaged),
        };
        HostStep::Decide(Box::new(JoinRequest {
            node: self.joiner,
            from: self.from,
            proved,
            fingerprint: Fingerprint::of(
                &self.channel,
                &authority_hash(self.me.authority.as_ref()),
                &request.nonce.0,
                &self.nonce,
            ),
            vote: request.vote,
            sighting: Sighting {
                announcement: request.announcement,
                addresses: vec![with_port(self.from, request.port)],
            },
            facts: request.facts,
            serial: request.serial,
            formerly: request.formerly,
            certificate_request: request.certificate_request.0,
        }))
    }

    /// Encodes a decision as a message.
    pub(super) fn say(decision: &Decision) -> Vec<u8> {
        encode(&match decision {
            Decision::Admitted(grant) => FromHost::Admitted {
                certificate: Blob(grant.certificate.to_vec()),
                name: grant.name.clone(),
                controllers: grant.controllers.clone(),
            },
            Decision::Waiting { .. } => FromHost::Waiting,
            Decision::NotYet => FromHost::NotYet,
            Decision::Elsewhere(controllers) => FromHost::Elsewhere {
                controllers: controllers.clone(),
            },
            Decision::Refused(refusal) => FromHost::Refused(*refusal),
        })
    }

    /// Encodes a request for a waiting joiner to identify itself for `duration`.
    pub(super) fn identify(long: Duration) -> Vec<u8> {
        // Rounded up, so that the last second is not lost.
        let begun = u64::from(long.subsec_nanos() > 0);
        let seconds = u32::try_from(long.as_secs().saturating_add(begun)).unwrap_or(u32::MAX);
        encode(&FromHost::Identify { seconds })
    }
}

/// Replaces the port of an address, preserving the scope of a link-local address.
fn with_port(mut from: SocketAddr, port: u16) -> SocketAddr {
    from.set_port(port);
    from
}

/// Hashes the authority's certificate. Returns zeros for a candidate, which has no authority and shows no fingerprint.
fn authority_hash(authority: Option<&CertificateDer<'_>>) -> Bytes32 {
    authority.map_or([0; 32], |authority| hash(authority))
}

/// The host's decoded response to a join request.
#[derive(Debug)]
pub(super) enum Heard {
    Admitted(Box<Admitted>),
    Waiting,
    Identify(Duration),
    NotYet,
    Elsewhere(Vec<(NodeId, SocketAddr)>),
    Refused(Refusal),
    Unknown,
}

/// A host whose greeting has been verified.
#[derive(Clone, Debug)]
pub(super) struct KnownHost {
    pub(super) announcement: Announcement,
    pub(super) authority: Option<CertificateDer<'static>>,
    pub(super) fingerprint: Fingerprint,
    /// Hash of the text covered by the proof.
    said: Bytes32,
    /// The join key in the form that the host holds.
    secret: Option<Arc<JoinSecret>>,
}

/// The joiner's side of one join session.
#[derive(Debug)]
pub(super) struct Joiner {
    id: NodeId,
    channel: Channel,
    /// The certificate that the host presented.
    host: CertificateDer<'static>,
    secret: Option<Arc<JoinSecret>>,
    nonce: Bytes32,
    hello: Vec<u8>,
}

impl Joiner {
    pub(super) fn new(
        id: NodeId,
        channel: Channel,
        host: CertificateDer<'static>,
        secret: Option<Arc<JoinSecret>>,
        nonce: Bytes32,
    ) -> Self {
        let hello = encode(&FromJoiner::Hello {
            keyed: secret.is_some(),
            commitment: Blob(commitment(&nonce)),
        });
        Self {
            id,
            channel,
            host,
            secret,
            nonce,
            hello,
        }
    }

    /// The joiner's first message.
    pub(super) fn hello(&self) -> &[u8] {
        &self.hello
    }

    /// Verifies the host's greeting. On an error, the caller must disconnect without sending anything else.
    pub(super) fn greeted(&self, message: &[u8]) -> Result<KnownHost, JoinError> {
        let (said, proof) = match decode::<FromHost>(message).map_err(JoinError::Damaged)? {
            FromHost::Greeting { said, proof } => (said, proof),
            FromHost::Refused(refusal) => return Err(JoinError::TurnedAway(refusal)),
            _ => return Err(JoinError::OutOfTurn),
        };
        let said_hash = hash(said.as_bytes());
        let secret = match &self.secret {
            Some(secret) => {
                let proof = proof.ok_or(JoinError::HoldsNoKey)?.0;
                let said = [hash(&self.hello), said_hash];
                let is_its =
                    |form: &&Arc<JoinSecret>| holds(form, Prover::Host, &self.channel, &said, &proof);
                Some(secret.forms().find(is_its).ok_or(JoinError::WrongKey)?)
            }
            None => None,
        };
        let greeting = decode::<Greeting>(said.as_bytes()).map_err(JoinError::Damaged)?;
        let authority = greeting
            .authority
            .map(|authority| CertificateDer::from(authority.0));
        self.check_host(&greeting.announcement, authority.as_ref())?;
        Ok(KnownHost {
            announcement: greeting.announcement,
            fingerprint: Fingerprint::of(
                &self.channel,
                &authority_hash(authority.as_ref()),
                &self.nonce,
                &greeting.nonce.0,
            ),
            authority,
            said: said_hash,
            secret: secret.cloned(),
        })
    }

    /// Checks that the host's certificate matches the node and the bramble in its announcement.
    fn check_host(
        &self,
        says: &Announcement,
        authority: Option<&CertificateDer<'_>>,
    ) -> Result<(), JoinError> {
        let found = node_of(&self.host).map_err(|_| JoinError::NotOfItsBramble)?;
        let fits = match (says.standing, authority) {
            (Standing::Candidate { .. }, None) => true,
            (Standing::Member { bramble, .. }, Some(authority)) => {
                BrambleId::from_authority(authority) == bramble && vouches_for(authority, &self.host, found)
            }
            _ => false,
        };
        if fits && found == says.node {
            Ok(())
        } else {
            Err(JoinError::NotOfItsBramble)
        }
    }

    /// Encodes the join request for a verified host.
    pub(super) fn request(
        &self,
        greeted: &KnownHost,
        introduction: &Introduction,
        vote: bool,
        certificate_request: Vec<u8>,
    ) -> Vec<u8> {
        let request = Request {
            nonce: Blob(self.nonce),
            vote,
            announcement: introduction.announcement.clone(),
            port: introduction.port,
            facts: introduction.facts.clone(),
            serial: introduction.serial.clone(),
            formerly: introduction.formerly,
            certificate_request: Blob(certificate_request),
        };
        let said = String::from_utf8(encode(&request)).expect("JSON is text");
        let proof = greeted.secret.as_ref().map(|secret| {
            let all = [hash(&self.hello), greeted.said, hash(said.as_bytes())];
            Blob(prove(secret, Prover::Joiner, &self.channel, &all))
        });
        encode(&FromJoiner::Request { said, proof })
    }

    /// Encodes the message that ends a verification-only session. Returns `None` if the joiner has no join key.
    pub(super) fn enough(&self, greeted: &KnownHost) -> Option<Vec<u8>> {
        let secret = greeted.secret.as_deref()?;
        let said = [hash(&self.hello), greeted.said];
        let proof = Blob(prove(secret, Prover::Joiner, &self.channel, &said));
        Some(encode(&FromJoiner::Enough { proof }))
    }

    /// Decodes the host's response, and verifies any certificate in it.
    pub(super) fn answered(&self, greeted: &KnownHost, message: &[u8]) -> Result<Heard, JoinError> {
        Ok(match decode::<FromHost>(message).map_err(JoinError::Damaged)? {
            FromHost::Admitted {
                certificate,
                name,
                controllers,
            } => {
                let certificate = CertificateDer::from(certificate.0);
                let authority = greeted.authority.clone().ok_or(JoinError::OutOfTurn)?;
                if !vouches_for(&authority, &certificate, self.id) {
                    return Err(JoinError::NotOfItsBramble);
                }
                Heard::Admitted(Box::new(Admitted {
                    bramble: BrambleId::from_authority(&authority),
                    certificate,
                    authority,
                    name,
                    controllers,
                }))
            }
            FromHost::Waiting => Heard::Waiting,
            FromHost::Identify { seconds } => Heard::Identify(Duration::from_secs(seconds.into())),
            FromHost::NotYet => Heard::NotYet,
            FromHost::Elsewhere { controllers } => Heard::Elsewhere(controllers),
            FromHost::Refused(refusal) => Heard::Refused(refusal),
            FromHost::Unknown => Heard::Unknown,
            FromHost::Here(_) | FromHost::Greeting { .. } => return Err(JoinError::OutOfTurn),
        })
    }
}

/// Encodes a request for the host's announcement.
pub(super) fn look() -> Vec<u8> {
    encode(&FromJoiner::Look)
}

/// Decodes an announcement and checks that it describes `host_id`.
pub(super) fn looked(message: &[u8], found: NodeId) -> Result<Announcement, JoinError> {
    match decode::<FromHost>(message).map_err(JoinError::Damaged)? {
        FromHost::Here(announcement) if announcement.node == found => Ok(announcement),
        _ => Err(JoinError::OutOfTurn),
    }
}

#[cfg(test)]
mod tests;
