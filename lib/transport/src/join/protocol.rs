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
    host::{Decision, HostInfo},
    message::{Blob, FromHost, FromJoiner, Greeting, Request},
    proof::{Bytes32, Channel, Prover, commitment, hash, prove, verify_proof},
};
use crate::{
    Authority, AuthorityError,
    verify::{has_issued, node_of},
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
    pub previous_bramble: Option<BrambleId>,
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
    /// Whether the sender votes for this node as the founder of a new bramble. Applies only if this node is not in a
    /// bramble yet.
    pub vote: bool,
    /// The sender's announcement, with the likely address of its node-to-node port.
    pub sighting: Sighting,
    /// The sender's hardware and software details.
    pub facts: NodeFacts,
    /// The board's serial number.
    pub serial: Option<String>,
    /// The sender's previous bramble.
    pub previous_bramble: Option<BrambleId>,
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
            Err(AuthorityError::WrongKey {
                sender: self.node,
                key_owner: node,
            })
        }
    }
}

/// The host's next step.
#[derive(Debug)]
pub(super) enum HostStep {
    /// Send this message and wait for the next one.
    Send(Vec<u8>),
    /// Send this message and end the session.
    SendAndEnd(Vec<u8>),
    /// End the session without a message, because the joiner only needed to verify the host.
    End,
    /// Decide on this request, and send the decision.
    Decide(Box<JoinRequest>),
    /// Reject the joiner.
    Refuse(Refusal),
}

#[derive(Debug)]
enum HostState {
    Initial,
    Greeted {
        keyed: bool,
        hello: Bytes32,
        commitment: Bytes32,
        greeting: Bytes32,
    },
    Finished,
}

/// The host's side of one join session.
#[derive(Debug)]
pub(super) struct Host {
    info: HostInfo,
    channel: Channel,
    joiner: NodeId,
    from: SocketAddr,
    nonce: Bytes32,
    state: HostState,
}

impl Host {
    pub(super) fn new(
        info: HostInfo,
        channel: Channel,
        joiner: NodeId,
        from: SocketAddr,
        nonce: Bytes32,
    ) -> Self {
        Self {
            info,
            channel,
            joiner,
            from,
            nonce,
            state: HostState::Initial,
        }
    }

    /// Handles a message from the joiner.
    pub(super) fn handle(&mut self, message: &[u8]) -> HostStep {
        let Ok(content) = decode::<FromJoiner>(message) else {
            return HostStep::Refuse(Refusal::Damaged);
        };
        match (std::mem::replace(&mut self.state, HostState::Finished), content) {
            (HostState::Initial, FromJoiner::Look) => {
                HostStep::SendAndEnd(encode(&FromHost::Here(self.info.announcement.clone())))
            }
            (HostState::Initial, FromJoiner::Hello { keyed, commitment }) => {
                self.greet(keyed, commitment.0, hash(message))
            }
            (
                HostState::Greeted {
                    keyed,
                    hello,
                    commitment,
                    greeting,
                },
                FromJoiner::Request { said: content, proof },
            ) if keyed == proof.is_some() => self.handle_request(
                [hello, greeting],
                &commitment,
                &content,
                proof.map(|proof| proof.0),
            ),
            (HostState::Greeted { hello, greeting, .. }, FromJoiner::Enough { proof }) => {
                let secret = self.info.secret.as_deref();
                let content = [hello, greeting];
                if secret.is_some_and(|secret| {
                    verify_proof(secret, Prover::Joiner, &self.channel, &content, &proof.0)
                }) {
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
            announcement: self.info.announcement.clone(),
            authority: self
                .info
                .authority
                .as_ref()
                .map(|authority| Blob(authority.to_vec())),
            nonce: Blob(self.nonce),
        };
        let payload = String::from_utf8(encode(&greeting)).expect("JSON is text");
        let greeting = hash(payload.as_bytes());
        let secret = self.info.secret.as_deref().filter(|_| keyed);
        let proof = secret.map(|secret| Blob(prove(secret, Prover::Host, &self.channel, &[hello, greeting])));
        self.state = HostState::Greeted {
            keyed,
            hello,
            commitment,
            greeting,
        };
        HostStep::Send(encode(&FromHost::Greeting { said: payload, proof }))
    }

    fn handle_request(
        &self,
        [hello, greeting]: [Bytes32; 2],
        expected_commitment: &Bytes32,
        payload: &str,
        proof: Option<Bytes32>,
    ) -> HostStep {
        let proved = match (&self.info.secret, proof) {
            (Some(secret), Some(proof)) => {
                let payload = [hello, greeting, hash(payload.as_bytes())];
                if !verify_proof(secret, Prover::Joiner, &self.channel, &payload, &proof) {
                    return HostStep::Refuse(Refusal::WrongKey);
                }
                true
            }
            (None, Some(_)) => return HostStep::Refuse(Refusal::WrongKey),
            (_, None) => false,
        };
        let request = match decode::<Request>(payload.as_bytes()) {
            Ok(request)
                if request.announcement.node == self.joiner
                    && commitment(&request.nonce.0) == *expected_commitment =>
            {
                request
            }
            _ => return HostStep::Refuse(Refusal::Damaged),
        };
        HostStep::Decide(Box::new(JoinRequest {
            node: self.joiner,
            from: self.from,
            proved,
            fingerprint: Fingerprint::compute(
                &self.channel,
                &authority_hash(self.info.authority.as_ref()),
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
            previous_bramble: request.formerly,
            certificate_request: request.certificate_request.0,
        }))
    }

    /// Encodes a decision as a message.
    pub(super) fn encode_decision(decision: &Decision) -> Vec<u8> {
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

    /// Encodes the message that asks a waiting joiner to identify itself for `duration`.
    pub(super) fn encode_identify(duration: Duration) -> Vec<u8> {
        // Rounded up, so that the last second is not lost.
        let partial_second = u64::from(duration.subsec_nanos() > 0);
        let seconds = u32::try_from(duration.as_secs().saturating_add(partial_second)).unwrap_or(u32::MAX);
        encode(&FromHost::Identify { seconds })
    }
}

/// Replaces the port of an address, preserving the scope of a link-local address.
fn with_port(mut from: SocketAddr, port: u16) -> SocketAddr {
    from.set_port(port);
    from
}

/// Hashes the authority's certificate. Returns zeros if the host is not in a bramble yet, because such a host has no
/// authority and shows no fingerprint.
fn authority_hash(authority: Option<&CertificateDer<'_>>) -> Bytes32 {
    authority.map_or([0; 32], |authority| hash(authority))
}

/// The host's decoded response to a join request.
#[derive(Debug)]
pub(super) enum HostResponse {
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
pub(super) struct VerifiedHost {
    pub(super) announcement: Announcement,
    pub(super) authority: Option<CertificateDer<'static>>,
    pub(super) fingerprint: Fingerprint,
    /// The hash of the greeting text that the host's proof covers.
    greeting_hash: Bytes32,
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
    pub(super) fn verify_greeting(&self, message: &[u8]) -> Result<VerifiedHost, JoinError> {
        let (payload, proof) = match decode::<FromHost>(message).map_err(JoinError::InvalidMessage)? {
            FromHost::Greeting { said: payload, proof } => (payload, proof),
            FromHost::Refused(refusal) => return Err(JoinError::Refused(refusal)),
            _ => return Err(JoinError::UnexpectedMessage),
        };
        let greeting_hash = hash(payload.as_bytes());
        if let Some(secret) = &self.secret {
            let proof = proof.ok_or(JoinError::HostHasNoKey)?.0;
            let payload = [hash(&self.hello), greeting_hash];
            if !verify_proof(secret, Prover::Host, &self.channel, &payload, &proof) {
                return Err(JoinError::WrongKey);
            }
        }
        let greeting = decode::<Greeting>(payload.as_bytes()).map_err(JoinError::InvalidMessage)?;
        let authority = greeting
            .authority
            .map(|authority| CertificateDer::from(authority.0));
        self.check_host(&greeting.announcement, authority.as_ref())?;
        Ok(VerifiedHost {
            announcement: greeting.announcement,
            fingerprint: Fingerprint::compute(
                &self.channel,
                &authority_hash(authority.as_ref()),
                &self.nonce,
                &greeting.nonce.0,
            ),
            authority,
            greeting_hash,
        })
    }

    /// Checks that the host's certificate matches the node and the bramble in its announcement.
    fn check_host(
        &self,
        announcement: &Announcement,
        authority: Option<&CertificateDer<'_>>,
    ) -> Result<(), JoinError> {
        let host_id = node_of(&self.host).map_err(|_| JoinError::InvalidCertificate)?;
        let bramble_matches = match (announcement.standing, authority) {
            (Standing::Candidate { .. }, None) => true,
            (Standing::Member { bramble, .. }, Some(authority)) => {
                BrambleId::from_authority(authority) == bramble && has_issued(authority, &self.host, host_id)
            }
            _ => false,
        };
        if bramble_matches && host_id == announcement.node {
            Ok(())
        } else {
            Err(JoinError::InvalidCertificate)
        }
    }

    /// Encodes the join request for a verified host.
    pub(super) fn request(
        &self,
        host: &VerifiedHost,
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
            formerly: introduction.previous_bramble,
            certificate_request: Blob(certificate_request),
        };
        let payload = String::from_utf8(encode(&request)).expect("JSON is text");
        let proof = self.secret.as_ref().map(|secret| {
            let transcript = [hash(&self.hello), host.greeting_hash, hash(payload.as_bytes())];
            Blob(prove(secret, Prover::Joiner, &self.channel, &transcript))
        });
        encode(&FromJoiner::Request { said: payload, proof })
    }

    /// Encodes the message that ends a verification-only session. Returns `None` if the joiner has no join key.
    pub(super) fn closing_message(&self, host: &VerifiedHost) -> Option<Vec<u8>> {
        let secret = self.secret.as_deref()?;
        let transcript = [hash(&self.hello), host.greeting_hash];
        let proof = Blob(prove(secret, Prover::Joiner, &self.channel, &transcript));
        Some(encode(&FromJoiner::Enough { proof }))
    }

    /// Decodes the host's response, and verifies any certificate in it.
    pub(super) fn parse_response(
        &self,
        host: &VerifiedHost,
        message: &[u8],
    ) -> Result<HostResponse, JoinError> {
        Ok(
            match decode::<FromHost>(message).map_err(JoinError::InvalidMessage)? {
                FromHost::Admitted {
                    certificate,
                    name,
                    controllers,
                } => {
                    let certificate = CertificateDer::from(certificate.0);
                    let authority = host.authority.clone().ok_or(JoinError::UnexpectedMessage)?;
                    if !has_issued(&authority, &certificate, self.id) {
                        return Err(JoinError::InvalidCertificate);
                    }
                    HostResponse::Admitted(Box::new(Admitted {
                        bramble: BrambleId::from_authority(&authority),
                        certificate,
                        authority,
                        name,
                        controllers,
                    }))
                }
                FromHost::Waiting => HostResponse::Waiting,
                FromHost::Identify { seconds } => HostResponse::Identify(Duration::from_secs(seconds.into())),
                FromHost::NotYet => HostResponse::NotYet,
                FromHost::Elsewhere { controllers } => HostResponse::Elsewhere(controllers),
                FromHost::Refused(refusal) => HostResponse::Refused(refusal),
                FromHost::Unknown => HostResponse::Unknown,
                FromHost::Here(_) | FromHost::Greeting { .. } => return Err(JoinError::UnexpectedMessage),
            },
        )
    }
}

/// Encodes a request for the host's announcement.
pub(super) fn announcement_request() -> Vec<u8> {
    encode(&FromJoiner::Look)
}

/// Decodes an announcement and checks that it describes `host_id`.
pub(super) fn parse_announcement(message: &[u8], host_id: NodeId) -> Result<Announcement, JoinError> {
    match decode::<FromHost>(message).map_err(JoinError::InvalidMessage)? {
        FromHost::Here(announcement) if announcement.node == host_id => Ok(announcement),
        _ => Err(JoinError::UnexpectedMessage),
    }
}

#[cfg(test)]
mod tests;
