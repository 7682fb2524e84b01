//! Sends one query to a name server over UDP, and retries over TCP if the response is truncated.

use std::hash::{BuildHasher, Hasher, RandomState};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, SimpleDnsError, TYPE};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};

/// The size of the receive buffer, which is well above the 512 bytes that RFC 1035 allows for a UDP response.
const MAX_DATAGRAM_BYTES: usize = 4096;

/// The data of a response's answer records. Empty if the name does not exist or has no records of the requested type.
pub(super) type Records = Vec<RData<'static>>;

/// Why a query failed.
#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    /// The server did not respond.
    #[error("the query timed out")]
    TimedOut,
    /// The server is unreachable.
    #[error("{0}")]
    Unreachable(#[from] io::Error),
    /// The server returned an error code.
    #[error("it returned an error ({0:?})")]
    Refused(RCODE),
    /// The response cannot be parsed.
    #[error("its response is invalid ({0})")]
    Malformed(#[from] SimpleDnsError),
    /// The response belongs to a different query.
    #[error("its response does not match the query")]
    Mismatched,
}

/// Queries `server` for the records of the fully qualified `name`.
pub(super) async fn send_query(server: SocketAddr, name: &str, kind: TYPE) -> Result<Records, QueryError> {
    // The query id comes from the standard library's random hash seed. Together with the random source port, that is
    // unpredictable enough to stop a remote attacker from forging a response.
    let random = RandomState::new().build_hasher().finish().to_ne_bytes();
    let id = u16::from_ne_bytes([random[0], random[1]]);
    let query = Query::new(id, name, kind)?;
    match query.over_udp(server).await? {
        Some(records) => Ok(records),
        None => query.over_tcp(server).await,
    }
}

/// The result of matching a UDP packet against a query.
pub(super) enum Datagram {
    Response(Records),
    /// The full response must be fetched over TCP.
    Truncated,
    /// The packet is stale or forged, so the real response may still arrive.
    Unrelated,
}

pub(super) struct Query<'a> {
    id: u16,
    question: Question<'a>,
    bytes: Vec<u8>,
}

impl<'a> Query<'a> {
    pub(super) fn new(id: u16, name: &'a str, kind: TYPE) -> Result<Self, QueryError> {
        let question = Question::new(Name::new(name)?, kind.into(), CLASS::IN.into(), false);
        let mut packet = Packet::new_query(id);
        packet.set_flags(PacketFlag::RECURSION_DESIRED);
        packet.questions.push(question.clone());
        let bytes = packet.build_bytes_vec()?;
        Ok(Self { id, question, bytes })
    }

    /// Sends the query over UDP. Returns `None` if the response was truncated.
    async fn over_udp(&self, server: SocketAddr) -> Result<Option<Records>, QueryError> {
        let unspecified = match server {
            SocketAddr::V4(_) => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
            SocketAddr::V6(_) => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        };
        let socket = UdpSocket::bind((unspecified, 0)).await?;
        // Connecting filters out packets from other senders.
        socket.connect(server).await?;
        socket.send(&self.bytes).await?;
        let mut bytes = vec![0; MAX_DATAGRAM_BYTES];
        loop {
            let length = socket.recv(&mut bytes).await?;
            match self.read_datagram(&bytes[..length])? {
                Datagram::Response(records) => return Ok(Some(records)),
                Datagram::Truncated => return Ok(None),
                Datagram::Unrelated => {}
            }
        }
    }

    pub(super) fn read_datagram(&self, bytes: &[u8]) -> Result<Datagram, QueryError> {
        Ok(match Packet::parse(bytes) {
            Ok(packet) if !self.matches_response(&packet) => Datagram::Unrelated,
            Ok(packet) if packet.has_flags(PacketFlag::TRUNCATION) => Datagram::Truncated,
            Ok(packet) => Datagram::Response(extract_records(&packet)?),
            Err(_) if is_truncated_response(bytes, self.id) => Datagram::Truncated,
            Err(_) => Datagram::Unrelated,
        })
    }

    async fn over_tcp(&self, server: SocketAddr) -> Result<Records, QueryError> {
        let mut stream = TcpStream::connect(server).await?;
        let length =
            u16::try_from(self.bytes.len()).expect("a question for one name has some 270 bytes at the most");
        let mut message = length.to_be_bytes().to_vec();
        message.extend_from_slice(&self.bytes);
        stream.write_all(&message).await?;
        let length = stream.read_u16().await?;
        let mut bytes = vec![0; usize::from(length)];
        stream.read_exact(&mut bytes).await?;
        self.read_message(&bytes)
    }

    /// Parses a response that was received over TCP.
    pub(super) fn read_message(&self, bytes: &[u8]) -> Result<Records, QueryError> {
        let packet = Packet::parse(bytes)?;
        if self.matches_response(&packet) {
            extract_records(&packet)
        } else {
            Err(QueryError::Mismatched)
        }
    }

    fn matches_response(&self, packet: &Packet<'_>) -> bool {
        packet.id() == self.id
            && packet.has_flags(PacketFlag::RESPONSE)
            // Some servers omit the question section from error responses.
            && (!packet.questions.is_empty() || packet.answers.is_empty())
            && packet.questions.iter().all(|question| {
                question.qtype == self.question.qtype
                    && question
                        .qname
                        .to_string()
                        .eq_ignore_ascii_case(&self.question.qname.to_string())
            })
    }
}

/// Returns whether `bytes` is a response to query `id` that was truncated in the middle of a record.
fn is_truncated_response(bytes: &[u8], id: u16) -> bool {
    matches!(bytes, [high, low, flags, ..] if [*high, *low] == id.to_be_bytes() && flags & 0x82 == 0x82)
}

fn extract_records(packet: &Packet<'_>) -> Result<Records, QueryError> {
    match packet.rcode() {
        // A recursive query follows aliases, so the response already includes the target's records.
        RCODE::NoError => {
            let answers = packet.answers.iter();
            Ok(answers.map(|record| record.rdata.clone().into_owned()).collect())
        }
        RCODE::NameError => Ok(Vec::new()),
        other => Err(QueryError::Refused(other)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_with_records_must_repeat_the_question() {
        let query = Query::new(7, "gateway", TYPE::A).unwrap();
        let record = b"\x07gateway\0\0\x01\0\x01\0\0\0\x3c\0\x04\x0a\0\0\x01";
        let read = |parts: &[&[u8]]| query.read_message(&parts.concat());
        let response = read(&[
            &[0, 7, 0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0],
            &query.bytes[12..],
            record,
        ]);
        assert_eq!(response.unwrap().len(), 1);
        let without_question = read(&[&[0, 7, 0x81, 0x80, 0, 0, 0, 1, 0, 0, 0, 0], record]);
        assert!(matches!(without_question, Err(QueryError::Mismatched)));
        let refusal = read(&[&[0, 7, 0x81, 0x85, 0, 0, 0, 0, 0, 0, 0, 0]]);
        assert!(matches!(refusal, Err(QueryError::Refused(RCODE::Refused))));
    }
}
