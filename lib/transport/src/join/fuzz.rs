//! Exposes both sides of the join protocol to the `fuzz` crate.

use std::{fmt::Debug, net::Ipv4Addr};

use api::{
    NodeId,
    encoding::versioned::{Versioned, decode, encode},
    nodes::join::Announcement,
};
use futures_util::FutureExt as _;
use rustls_pki_types::CertificateDer;

use super::{
    Admitted, HostInfo, JoinRequest, frame,
    message::{Blob, FromHost, FromJoiner, Greeting, Request},
    proof::{Bytes32, Channel, Prover, hash, prove},
    protocol::{Host, HostResponse, HostStep, Joiner, VerifiedHost},
};
use crate::verify::node_of;

const CHANNEL: Channel = Channel {
    exporter: [1; 32],
    host_key: [2; 32],
    joiner_key: [3; 32],
};

/// The nonce that both sides use. It matches the request in the golden files.
const NONCE: Bytes32 = [6; 32];

/// Checks that every message type that decodes from `bytes` survives an encoding round trip.
pub fn check_round_trips(bytes: &[u8]) {
    fn check<T: Versioned + PartialEq + Debug>(bytes: &[u8]) {
        if let Ok(message) = decode::<T>(bytes) {
            assert_eq!(decode(&encode(&message)).ok(), Some(message));
        }
    }
    check::<FromJoiner>(bytes);
    check::<FromHost>(bytes);
    check::<Greeting>(bytes);
    check::<Request>(bytes);
}

/// A host and a joiner that share a join key. Each method starts a new session.
#[derive(Debug)]
pub struct Parties {
    host: HostInfo,
    joiner: Joiner,
    joiner_id: NodeId,
    /// The joiner's result from verifying a valid greeting, and the hash of that greeting.
    verified: (VerifiedHost, Bytes32),
}

fn start(host: &HostInfo, joiner: NodeId) -> Host {
    Host::new(
        host.clone(),
        CHANNEL,
        joiner,
        (Ipv4Addr::LOCALHOST, 1).into(),
        NONCE,
    )
}

impl Parties {
    /// Creates both parties. `certificate` is the host's certificate.
    pub fn new(host: HostInfo, certificate: CertificateDer<'static>, joiner_id: NodeId) -> Self {
        let joiner = Joiner::new(joiner_id, CHANNEL, certificate, host.secret.clone(), NONCE);
        let HostStep::Send(greeting) = start(&host, joiner_id).handle(joiner.hello()) else {
            panic!("the host does not answer")
        };
        let Ok(FromHost::Greeting { said, .. }) = decode(&greeting) else {
            panic!("the host does not greet")
        };
        let verified = joiner.verify_greeting(&greeting).expect("the greeting is valid");
        Self {
            host,
            joiner,
            joiner_id,
            verified: (verified, hash(said.as_bytes())),
        }
    }

    /// The host's id.
    pub fn host(&self) -> NodeId {
        self.host.announcement.node
    }

    /// The joiner's id.
    pub fn joiner(&self) -> NodeId {
        self.joiner_id
    }

    /// Whether `certificate` is for the joiner's key.
    pub fn is_for_joiner(&self, certificate: &CertificateDer<'_>) -> bool {
        node_of(certificate).is_ok_and(|node| node == self.joiner_id)
    }

    /// Feeds a stream of frames to the host, and returns the request that it accepts, if any.
    pub fn feed_host(&self, mut stream: &[u8]) -> Option<JoinRequest> {
        let mut host = start(&self.host, self.joiner_id);
        loop {
            let message = frame::read(&mut stream, frame::MAX_MESSAGE_BYTES)
                .now_or_never()?
                .ok()?;
            match host.handle(&message) {
                HostStep::Send(_) => {}
                HostStep::Decide(request) => return Some(*request),
                _ => return None,
            }
        }
    }

    /// Whether the joiner accepts `message` as a greeting.
    pub fn accepts_greeting(&self, message: &[u8]) -> bool {
        self.joiner.verify_greeting(message).is_ok()
    }

    /// Sends `payload` to the host as a request with a valid proof. Returns the request if it is accepted.
    pub fn proved_request(&self, payload: &str) -> Option<JoinRequest> {
        let mut host = start(&self.host, self.joiner_id);
        host.handle(self.joiner.hello());
        let transcript = [
            hash(self.joiner.hello()),
            self.verified.1,
            hash(payload.as_bytes()),
        ];
        let (payload, proof) = (payload.to_owned(), self.proof(Prover::Joiner, &transcript));
        match host.handle(&encode(&FromJoiner::Request { said: payload, proof })) {
            HostStep::Decide(request) => Some(*request),
            _ => None,
        }
    }

    /// Sends `payload` to the joiner as a greeting with a valid proof. Returns the announcement if it is accepted.
    pub fn proved_greeting(&self, payload: &str) -> Option<Announcement> {
        let transcript = [hash(self.joiner.hello()), hash(payload.as_bytes())];
        let (payload, proof) = (payload.to_owned(), self.proof(Prover::Host, &transcript));
        let verified = self
            .joiner
            .verify_greeting(&encode(&FromHost::Greeting { said: payload, proof }));
        verified.ok().map(|verified| verified.announcement)
    }

    /// Passes `message` to the joiner as the host's response. Returns the admission if it is valid.
    pub fn parse_admission(&self, message: &[u8]) -> Option<Admitted> {
        match self.joiner.parse_response(&self.verified.0, message) {
            Ok(HostResponse::Admitted(admitted)) => Some(*admitted),
            _ => None,
        }
    }

    fn proof(&self, prover: Prover, transcript: &[Bytes32]) -> Option<Blob<Bytes32>> {
        Some(Blob(prove(
            self.host.secret.as_ref()?,
            prover,
            &CHANNEL,
            transcript,
        )))
    }
}
