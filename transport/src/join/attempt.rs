//! Runs the joiner's side of the join protocol over a socket.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use api::{
    Message, NodeId, ToMessage,
    encoding::versioned::DecodeError,
    message,
    nodes::join::{Announcement, BrambleId, Sighting},
};
use rustls_pki_types::CertificateDer;
use tokio::{net::TcpStream, time::timeout};
use tokio_rustls::{TlsConnector, client::TlsStream};

use super::{
    Fingerprint, Introduction, JoinSecret, Refusal, frame,
    proof::Bytes32,
    protocol::{self, Heard, Joiner, KnownHost},
    tls,
};
use crate::{IdentityError, NodeKey, reach, verify::server_name};

/// The timeout for connecting to a host, including the TLS handshake. It allows for a host that is busy with a hundred
/// other joiners.
const CONNECT_LIMIT: Duration = Duration::from_secs(5);

/// The timeout for each message from the host.
const MESSAGE_LIMIT: Duration = Duration::from_secs(15);

/// A waiting connection is considered dead after this long, which equals three missed keep-alive messages.
const SILENCE_LIMIT: Duration = Duration::from_secs(30);

/// Why a join request failed.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.message())]
pub enum JoinError {
    /// This node's own key cannot be used.
    OwnKey(#[source] IdentityError),
    /// The system provides no random numbers.
    NoRandomness,
    /// The host cannot be reached.
    Unreachable(SocketAddr, #[source] io::Error),
    /// The host does not support TLS, is not the expected node, or rejected this node.
    Tls(SocketAddr, #[source] io::Error),
    /// The connection was lost.
    BrokeOff(SocketAddr, #[source] io::Error),
    /// The host did not respond in time.
    TimedOut(SocketAddr),
    /// The host sent a refusal instead of a greeting.
    TurnedAway(#[source] Refusal),
    /// The host does not hold a join key.
    HoldsNoKey,
    /// The host's proof of the join key is invalid. It has a different key, or there is a man in the middle.
    WrongKey,
    /// The host's certificate is not from the bramble that it announced, or the host issued a certificate for a
    /// different node.
    NotOfItsBramble,
    /// The host sent an unreadable message.
    Damaged(#[source] DecodeError),
    /// The host sent a message that is not valid at this point.
    OutOfTurn,
}

impl ToMessage for JoinError {
    fn message(&self) -> Message {
        match self {
            Self::OwnKey(_) => message!("joining.own-key", "failed to prepare this node's key for joining"),
            Self::NoRandomness => message!(
                "joining.no-randomness",
                "the system's random number generator is unavailable"
            ),
            Self::Unreachable(address, _) => {
                message!("joining.host-unreachable", "failed to reach {address}", address)
            }
            Self::Tls(address, _) => message!(
                "joining.handshake-failed",
                "the TLS handshake with {address} failed",
                address
            ),
            Self::BrokeOff(address, _) => message!(
                "joining.connection-lost",
                "the connection to {address} was lost",
                address
            ),
            Self::TimedOut(address) => message!(
                "joining.host-timed-out",
                "{address} took too long to respond",
                address
            ),
            Self::TurnedAway(_) => message!(
                "joining.connection-refused",
                "the other node refused the connection"
            ),
            Self::HoldsNoKey => message!(
                "joining.host-has-no-key",
                "the other node has no join key, and this node only joins a bramble with the same key"
            ),
            Self::WrongKey => message!(
                "joining.host-has-other-key",
                "the other node has a different join key: compare `join_key` in bramble.toml on both cards"
            ),
            Self::NotOfItsBramble => message!(
                "joining.host-not-member",
                "the other node does not belong to the bramble that it claims to be part of"
            ),
            Self::Damaged(_) => message!(
                "joining.invalid-message",
                "the other node sent an invalid message"
            ),
            Self::OutOfTurn => message!(
                "joining.protocol-violation",
                "the other node violated the join protocol"
            ),
        }
    }
}

impl JoinError {
    /// Returns whether the host failed verification, as opposed to being unreachable or busy.
    pub fn is_distrust(&self) -> bool {
        matches!(
            self,
            Self::WrongKey | Self::NotOfItsBramble | Self::Damaged(_) | Self::OutOfTurn
        )
    }
}

/// The parameters of a join request.
#[derive(Clone, Debug)]
pub struct JoinAttempt<'a> {
    /// This node's key.
    pub key: &'a NodeKey,
    /// The address of the host's node-to-node port.
    pub to: SocketAddr,
    /// The expected host, if known. The handshake fails with any other node.
    pub meant: Option<NodeId>,
    /// The join key. If set, nothing is revealed to a host that cannot prove that it has the same key.
    pub secret: Option<Arc<JoinSecret>>,
    /// This node's description of itself.
    pub introduction: &'a Introduction,
    /// Whether this node votes for the host to found the bramble, if the host is a candidate.
    pub vote: bool,
}

/// The host's response to a join request.
#[derive(Debug)]
pub enum Answer {
    /// This node was admitted.
    Admitted(Box<Admitted>),
    /// A user has to admit this node.
    Waiting(Box<WaitingLine>),
    /// The host has not joined a bramble either. Holds its announcement.
    NotYet(Announcement),
    /// The host is not a controller. Holds the controllers to try instead.
    Elsewhere(Vec<(NodeId, SocketAddr)>),
    /// The host refused the request.
    Refused(Refusal),
}

/// The data that an admitted node receives. Together with its key, this forms an [`Identity`](crate::Identity).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Admitted {
    /// The bramble's id.
    pub bramble: BrambleId,
    /// The bramble's name.
    pub name: String,
    /// The node's certificate, DER; checked against its key and the authority.
    pub certificate: CertificateDer<'static>,
    /// The certificate of the bramble's authority, DER.
    pub authority: CertificateDer<'static>,
    /// The nodes that run a controller, and their addresses.
    pub controllers: Vec<(NodeId, SocketAddr)>,
}

/// The open connection of a node that is waiting for a user to admit it. Dropping it removes the node from the
/// bramble's waiting list.
#[derive(Debug)]
pub struct WaitingLine {
    line: Line,
    greeted: KnownHost,
    bramble: BrambleId,
}

impl WaitingLine {
    /// The fingerprint that this node and the portal show.
    pub fn fingerprint(&self) -> Fingerprint {
        self.greeted.fingerprint
    }

    /// Returns the bramble that this node is waiting to join.
    pub fn bramble(&self) -> BrambleId {
        self.bramble
    }

    /// Waits for the decision, possibly for hours. Never returns [`JoinOutcome::Waiting`]. Calls `identify` with the
    /// remaining duration whenever a user asks this node to identify itself.
    ///
    /// # Errors
    /// [`JoinError::ConnectionLost`] or [`JoinError::TimedOut`] if the host is gone. The caller should retry with any
    /// host.
    pub async fn decided(mut self, mut identify: impl FnMut(Duration)) -> Result<Answer, JoinError> {
        loop {
            let message = self.line.hear(SILENCE_LIMIT).await?;
            match self.line.joiner.answered(&self.greeted, &message)? {
                Heard::Waiting | Heard::Unknown => {}
                Heard::Identify(long) => identify(long),
                heard => return self.line.answer(self.greeted, heard),
            }
        }
    }
}

/// Sends a join request and returns the host's response.
///
/// # Errors
/// [`JoinError`]; see [`JoinError::is_untrusted_host`].
pub async fn request_join(attempt: JoinAttempt<'_>) -> Result<Answer, JoinError> {
    let certificate_request = attempt.key.request().map_err(JoinError::OwnKey)?;
    let (mut line, greeted) = Line::greet(attempt.key, attempt.to, attempt.meant, attempt.secret).await?;
    let request = line
        .joiner
        .request(&greeted, attempt.introduction, attempt.vote, certificate_request);
    line.say(&request).await?;
    let message = line.hear(MESSAGE_LIMIT).await?;
    let heard = line.joiner.answered(&greeted, &message)?;
    line.answer(greeted, heard)
}

/// Verifies that the node at `to` holds the join key, and returns its announcement. Reveals no details of this node. A
/// bramble uses this to verify another bramble before merging into it.
///
/// # Errors
/// [`JoinError`]; see [`JoinError::is_untrusted_host`].
pub async fn prove(
    key: &NodeKey,
    to: SocketAddr,
    meant: Option<NodeId>,
    secret: Arc<JoinSecret>,
) -> Result<Announcement, JoinError> {
    let (mut line, greeted) = Line::greet(key, to, meant, Some(secret)).await?;
    if let Some(enough) = line.joiner.enough(&greeted) {
        line.say(&enough).await?;
    }
    Ok(greeted.announcement)
}

/// Fetches the announcement of the node at `to`, for networks that mDNS does not reach. Only the node's id is verified.
///
/// # Errors
/// [`JoinError`].
pub async fn look(key: &NodeKey, to: SocketAddr) -> Result<Sighting, JoinError> {
    let mut line = Line::open(key, to, None, None).await?;
    line.say(&protocol::look()).await?;
    let message = line.hear(MESSAGE_LIMIT).await?;
    Ok(Sighting {
        announcement: protocol::looked(&message, line.host)?,
        addresses: vec![to],
    })
}

/// An open connection in the join protocol.
#[derive(Debug)]
struct Line {
    stream: TlsStream<TcpStream>,
    to: SocketAddr,
    /// The node at the other end.
    host: NodeId,
    joiner: Joiner,
}

impl Line {
    async fn open(
        key: &NodeKey,
        to: SocketAddr,
        meant: Option<NodeId>,
        secret: Option<Arc<JoinSecret>>,
    ) -> Result<Self, JoinError> {
        let config = tls::joiner(key, meant).map_err(JoinError::OwnKey)?;
        let connect = async {
            let unreachable = |source| JoinError::Unreachable(to, source);
            let socket = reach::connect(to).await.map_err(unreachable)?;
            socket.set_nodelay(true).map_err(unreachable)?;
            // The verifier checks the node id and ignores this name.
            let name = server_name(meant.unwrap_or(key.id()));
            let stream = TlsConnector::from(config).connect(name, socket).await;
            stream.map_err(|source| JoinError::Tls(to, source))
        };
        let stream = timeout(CONNECT_LIMIT, connect)
            .await
            .map_err(|_| JoinError::TimedOut(to))??;
        let strange = |error: rustls::Error| JoinError::Tls(to, io::Error::other(error));
        let connection = stream.get_ref().1;
        let (host, certificate) = tls::other_end(connection).map_err(strange)?;
        let own = key.self_signed().map_err(JoinError::OwnKey)?;
        let channel = tls::channel(connection, &certificate, &own).map_err(strange)?;
        let joiner = Joiner::new(key.id(), channel, certificate, secret, nonce()?);
        Ok(Self {
            stream,
            to,
            host,
            joiner,
        })
    }

    async fn greet(
        key: &NodeKey,
        to: SocketAddr,
        meant: Option<NodeId>,
        secret: Option<Arc<JoinSecret>>,
    ) -> Result<(Self, KnownHost), JoinError> {
        let mut line = Self::open(key, to, meant, secret).await?;
        let hello = line.joiner.hello().to_vec();
        line.say(&hello).await?;
        let message = line.hear(MESSAGE_LIMIT).await?;
        let greeted = line.joiner.greeted(&message)?;
        Ok((line, greeted))
    }

    async fn say(&mut self, message: &[u8]) -> Result<(), JoinError> {
        let said = frame::write(&mut self.stream, message).await;
        said.map_err(|source| JoinError::BrokeOff(self.to, source))
    }

    async fn hear(&mut self, limit: Duration) -> Result<Vec<u8>, JoinError> {
        match timeout(limit, frame::read(&mut self.stream, frame::LONG)).await {
            Ok(heard) => heard.map_err(|source| JoinError::BrokeOff(self.to, source)),
            Err(_) => Err(JoinError::TimedOut(self.to)),
        }
    }

    fn answer(self, greeted: KnownHost, heard: Heard) -> Result<Answer, JoinError> {
        Ok(match heard {
            Heard::Admitted(admitted) => Answer::Admitted(admitted),
            Heard::Waiting => {
                let authority = greeted.authority.as_ref().ok_or(JoinError::OutOfTurn)?;
                Answer::Waiting(Box::new(WaitingLine {
                    bramble: BrambleId::from_authority(authority),
                    line: self,
                    greeted,
                }))
            }
            Heard::Identify(_) => return Err(JoinError::OutOfTurn),
            Heard::NotYet => Answer::NotYet(greeted.announcement),
            Heard::Elsewhere(controllers) => Answer::Elsewhere(controllers),
            Heard::Refused(refusal) => Answer::Refused(refusal),
            Heard::Unknown => Answer::Refused(Refusal::Unknown),
        })
    }
}

/// Returns a cryptographically random nonce.
pub(super) fn nonce() -> Result<Bytes32, JoinError> {
    let mut nonce = [0; 32];
    getrandom::fill(&mut nonce).map_err(|_| JoinError::NoRandomness)?;
    Ok(nonce)
}
