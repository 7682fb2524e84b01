//! Encodes and decodes packets behind one interface for MQTT 5 and 3.1.1.

use api::message;
use bytes::{Bytes, BytesMut};
use rumqttc::{
    mqttbytes::{self, v4},
    v5::mqttbytes::{self as mqttbytes5, v5},
};

use super::message::Message;
use crate::queue::http::MAX_BODY_BYTES;

/// The keep-alive interval, within which the client must send at least one packet.
const KEEP_ALIVE_SECONDS: u16 = 60;

/// How long the broker keeps messages while no client is connected. In version 3.1.1, the broker decides this.
const SESSION_EXPIRY_SECONDS: u32 = 24 * 3600;

/// The number of unacknowledged messages that the broker may send.
pub(super) const MAX_IN_FLIGHT: u16 = 64;

/// The largest packet that the broker may send, including the topic and properties. MQTT 3.1.1 cannot announce a limit, so the
/// rest of a larger packet is skipped.
pub(super) const MAX_PACKET_BYTES: usize = MAX_BODY_BYTES + (128 << 10);

/// The packet type of a message.
const PUBLISH: u8 = 3;

/// The packet identifier of every request. It can be fixed because only one request is in flight at a time.
const REQUEST_ID: u16 = 1;

/// The packet that ends a connection but keeps the session. It is the same in MQTT 5 and 3.1.1.
pub(super) const DISCONNECT: [u8; 2] = [0xE0, 0];

/// The ping request packet. Like [`acknowledgement`], it is the same in MQTT 5 and 3.1.1.
pub(super) const PING: [u8; 2] = [0xC0, 0];

/// Encodes the PUBACK packet that acknowledges a message.
pub(super) fn acknowledgement(packet_id: u16) -> [u8; 4] {
    let [high, low] = packet_id.to_be_bytes();
    [0x40, 2, high, low]
}

/// A version of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Version {
    /// MQTT 5.
    Five,
    /// MQTT 3.1.1, for older brokers.
    Three,
}

/// A packet from the broker.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Received {
    /// The connection was accepted.
    Connected(ConnectionInfo),
    /// The connection was refused or closed for this reason.
    Refused(api::Message),
    /// The broker does not support this protocol version.
    UnsupportedVersion,
    /// The response to a request to subscribe or unsubscribe.
    SubscriptionAck { is_granted: bool },
    /// The response to a published message, with the reason if the broker rejected it.
    Published { rejection: Option<String> },
    /// A message on a subscribed topic.
    Message(Message),
    /// Any other packet, which only shows that the broker is alive.
    Other,
}

/// The properties of a connection that the broker has accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ConnectionInfo {
    /// Whether the broker still had this client's session.
    pub(super) is_resumed: bool,
    /// Whether the broker supports subscription identifiers.
    pub(super) has_identifiers: bool,
    /// The number of idle seconds after which the broker may disconnect the client.
    pub(super) keep_alive_s: u16,
}

impl Version {
    /// Encodes a request to connect as `client`, with a user and a password. With `is_clean`, the broker discards the
    /// client's session.
    pub(super) fn connect(
        self,
        client: &str,
        login: Option<&(String, String)>,
        is_clean: bool,
    ) -> Result<BytesMut, api::Message> {
        let mut bytes = BytesMut::new();
        let (keep_alive, client_id) = (KEEP_ALIVE_SECONDS, client.to_owned());
        match self {
            Self::Five => {
                let properties = v5::ConnectProperties {
                    session_expiry_interval: Some(SESSION_EXPIRY_SECONDS),
                    receive_maximum: Some(MAX_IN_FLIGHT),
                    max_packet_size: u32::try_from(MAX_PACKET_BYTES).ok(),
                    ..v5::ConnectProperties::new()
                };
                let connect = v5::Connect {
                    keep_alive,
                    client_id,
                    clean_start: is_clean,
                    properties: Some(properties),
                };
                let login = login.map(|(user, password)| v5::Login::new(user, password));
                let packet = v5::Packet::Connect(connect, None, login);
                packet.write(&mut bytes, None).map_err(describe_error)?;
            }
            Self::Three => {
                let connect = v4::Connect {
                    protocol: mqttbytes::Protocol::V4,
                    keep_alive,
                    client_id,
                    clean_session: is_clean,
                    last_will: None,
                    login: login.map(|(user, password)| v4::Login::new(user, password)),
                };
                connect.write(&mut bytes).map_err(describe_error)?;
            }
        }
        Ok(bytes)
    }

    /// Encodes a request to subscribe to `filter`. MQTT 3.1.1 ignores `id` and `retained`, because it has no
    /// subscription identifiers and always sends retained messages.
    pub(super) fn subscribe(
        self,
        filter: &str,
        id: Option<u32>,
        retained: bool,
    ) -> Result<BytesMut, api::Message> {
        let mut bytes = BytesMut::new();
        match self {
            Self::Five => {
                let filter = v5::Filter {
                    retain_forward_rule: if retained {
                        v5::RetainForwardRule::OnEverySubscribe
                    } else {
                        v5::RetainForwardRule::Never
                    },
                    ..v5::Filter::new(filter, mqttbytes5::QoS::AtLeastOnce)
                };
                let properties = id.map(|id| v5::SubscribeProperties {
                    id: Some(id as usize),
                    user_properties: Vec::new(),
                });
                let mut subscribe = v5::Subscribe::new(filter, properties);
                subscribe.pkid = REQUEST_ID;
                subscribe.write(&mut bytes).map_err(describe_error)?;
            }
            Self::Three => {
                let mut subscribe = v4::Subscribe::new(filter, mqttbytes::QoS::AtLeastOnce);
                subscribe.pkid = REQUEST_ID;
                subscribe.write(&mut bytes).map_err(describe_error)?;
            }
        }
        Ok(bytes)
    }

    /// Encodes a request to unsubscribe from `filter`.
    pub(super) fn unsubscribe(self, filter: String) -> Result<BytesMut, api::Message> {
        let mut bytes = BytesMut::new();
        match self {
            Self::Five => {
                let mut unsubscribe = v5::Unsubscribe::new(filter, None);
                unsubscribe.pkid = REQUEST_ID;
                unsubscribe.write(&mut bytes).map_err(describe_error)?;
            }
            Self::Three => {
                let mut unsubscribe = v4::Unsubscribe::new(filter);
                unsubscribe.pkid = REQUEST_ID;
                unsubscribe.write(&mut bytes).map_err(describe_error)?;
            }
        }
        Ok(bytes)
    }

    /// Encodes a message with QoS 1.
    pub(super) fn publish(self, topic: &str, payload: &Bytes) -> Result<BytesMut, api::Message> {
        let mut bytes = BytesMut::new();
        match self {
            Self::Five => {
                let mut publish =
                    v5::Publish::new(topic, mqttbytes5::QoS::AtLeastOnce, payload.clone(), None);
                publish.pkid = REQUEST_ID;
                publish.write(&mut bytes).map_err(describe_error)?;
            }
            Self::Three => {
                let mut publish =
                    v4::Publish::from_bytes(topic, mqttbytes::QoS::AtLeastOnce, payload.clone());
                publish.pkid = REQUEST_ID;
                publish.write(&mut bytes).map_err(describe_error)?;
            }
        }
        Ok(bytes)
    }

    /// Takes the next packet from `bytes`. Returns `None` if the packet is incomplete.
    pub(super) fn read(self, bytes: &mut BytesMut) -> Result<Option<Received>, api::Message> {
        if bytes.first().is_some_and(|first| first >> 4 == PUBLISH) {
            return Ok(Message::read(self, bytes)
                .map_err(describe_error)?
                .map(Received::Message));
        }
        let missing = match self {
            Self::Five => match v5::Packet::read(bytes, u32::try_from(MAX_PACKET_BYTES).ok()) {
                Ok(packet) => return Ok(Some(packet.into())),
                Err(mqttbytes5::Error::InsufficientBytes(missing)) => missing,
                Err(error) => return Err(describe_error(error)),
            },
            Self::Three => match v4::Packet::read(bytes, MAX_PACKET_BYTES) {
                Ok(packet) => return Ok(Some(packet.into())),
                Err(mqttbytes::Error::InsufficientBytes(missing)) => missing,
                Err(error) => return Err(describe_error(error)),
            },
        };
        bytes.reserve(missing);
        Ok(None)
    }
}

fn describe_error(error: impl std::fmt::Display) -> api::Message {
    message!("queue.mqtt-protocol-error", "MQTT protocol error: {error}", error)
}

fn wrong_login() -> Received {
    Received::Refused(message!(
        "queue.mqtt-wrong-login",
        "the broker rejected the user name or password"
    ))
}

fn refused(reason: impl std::fmt::Debug) -> Received {
    Received::Refused(message!(
        "queue.mqtt-closed-with-reason",
        "the broker closed the connection: {reason}",
        reason = format!("{reason:?}")
    ))
}

impl From<v5::Packet> for Received {
    fn from(packet: v5::Packet) -> Self {
        use v5::ConnectReturnCode as Code;
        match packet {
            v5::Packet::ConnAck(ack) => match ack.code {
                Code::Success => {
                    let properties = ack.properties.as_ref();
                    let identifiers = properties.and_then(|props| props.subscription_identifiers_available);
                    let keep_alive = properties.and_then(|props| props.server_keep_alive);
                    Self::Connected(ConnectionInfo {
                        is_resumed: ack.session_present,
                        has_identifiers: identifiers != Some(0),
                        keep_alive_s: keep_alive
                            .filter(|seconds| *seconds > 0)
                            .unwrap_or(KEEP_ALIVE_SECONDS),
                    })
                }
                Code::UnsupportedProtocolVersion => Self::UnsupportedVersion,
                Code::BadUserNamePassword | Code::NotAuthorized => wrong_login(),
                code => refused(code),
            },
            v5::Packet::SubAck(ack) => Self::SubscriptionAck {
                is_granted: matches!(ack.return_codes[..], [v5::SubscribeReasonCode::Success(_)]),
            },
            v5::Packet::UnsubAck(_) => Self::SubscriptionAck { is_granted: true },
            v5::Packet::PubAck(ack) => Self::Published {
                rejection: match ack.reason {
                    v5::PubAckReason::Success | v5::PubAckReason::NoMatchingSubscribers => None,
                    reason => Some(format!("{reason:?}")),
                },
            },
            v5::Packet::Disconnect(disconnect) => refused(disconnect.reason_code),
            _ => Self::Other,
        }
    }
}

impl From<v4::Packet> for Received {
    fn from(packet: v4::Packet) -> Self {
        use v4::ConnectReturnCode as Code;
        match packet {
            v4::Packet::ConnAck(ack) => match ack.code {
                Code::Success => Self::Connected(ConnectionInfo {
                    is_resumed: ack.session_present,
                    has_identifiers: false,
                    keep_alive_s: KEEP_ALIVE_SECONDS,
                }),
                Code::RefusedProtocolVersion => Self::UnsupportedVersion,
                Code::BadUserNamePassword | Code::NotAuthorized => wrong_login(),
                code => refused(code),
            },
            v4::Packet::SubAck(ack) => Self::SubscriptionAck {
                is_granted: matches!(ack.return_codes[..], [v4::SubscribeReasonCode::Success(_)]),
            },
            v4::Packet::PubAck(_) => Self::Published { rejection: None },
            v4::Packet::UnsubAck(_) => Self::SubscriptionAck { is_granted: true },
            _ => Self::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_subscription_is_recognised_in_mqtt_3_and_5() {
        for (version, packet, is_granted) in [
            (Version::Five, &[0x90, 4, 0, 1, 0, 1][..], true),
            (Version::Five, &[0x90, 4, 0, 1, 0, 0x87], false),
            (Version::Three, &[0x90, 3, 0, 1, 0], true),
            (Version::Three, &[0x90, 3, 0, 1, 0x80], false),
        ] {
            let received = version.read(&mut BytesMut::from(packet));
            assert_eq!(received, Ok(Some(Received::SubscriptionAck { is_granted })));
        }
    }

    #[test]
    fn publishing_succeeds_without_subscribers() {
        for (code, rejection) in [(0, None), (0x10, None), (0x87, Some("NotAuthorized".to_owned()))] {
            let received = Version::Five.read(&mut BytesMut::from(&[0x40, 3, 0, 1, code][..]));
            assert_eq!(received, Ok(Some(Received::Published { rejection })));
        }
    }

    #[test]
    fn connection_settings_from_the_broker_are_read() {
        let mut bytes = BytesMut::from(&[0x20, 8, 1, 0, 5, 0x29, 0, 0x13, 0, 10][..]);
        let connection_info = ConnectionInfo {
            is_resumed: true,
            has_identifiers: false,
            keep_alive_s: 10,
        };
        assert_eq!(
            Version::Five.read(&mut bytes),
            Ok(Some(Received::Connected(connection_info)))
        );
    }
}
