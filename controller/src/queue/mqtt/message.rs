//! Parses MQTT PUBLISH packets, and converts a message's properties to request headers.
//!
//! `rumqttc` is not used here, because it misreads PUBLISH packets with three or more subscription identifiers, and
//! cannot skip oversized packets.

use bytes::{Buf, Bytes, BytesMut};
use http::{HeaderMap, HeaderName, HeaderValue, header::CONTENT_TYPE};

use super::packets::{MAX_PACKET_BYTES, Version};
use crate::queue::{http::MAX_BODY_BYTES, triggers::event_headers};

/// The maximum number of user properties that become headers. Functions reject requests with too many headers.
const MAX_PROPERTIES: usize = 64;

/// A message received from the broker.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Message {
    pub(super) topic: String,
    pub(super) payload: Bytes,
    /// The packet identifier to acknowledge; 0 with QoS 0.
    pub(super) packet_id: u16,
    /// Whether the broker may have sent this message before.
    pub(super) is_repeated: bool,
    pub(super) is_retained: bool,
    pub(super) subscriptions: Vec<u32>,
    /// The remaining bytes of an oversized packet, which have to be skipped.
    pub(super) excess: usize,
    content_type: Option<String>,
    /// The user properties.
    properties: Vec<(String, String)>,
}

impl Message {
    /// Takes a PUBLISH packet from `bytes`. Returns `None` if the packet is incomplete.
    pub(super) fn read(version: Version, bytes: &mut BytesMut) -> Result<Option<Self>, &'static str> {
        const MALFORMED: &str = "malformed PUBLISH";
        let mut rest = &bytes[1..];
        let Some(length) = variable_integer(&mut rest) else {
            return if bytes.len() < 5 { Ok(None) } else { Err(MALFORMED) };
        };
        let (flags, start) = (bytes[0], bytes.len() - rest.len());
        let read_length = MAX_PACKET_BYTES.min(length as usize);
        if rest.len() < read_length {
            bytes.reserve(start + read_length - bytes.len());
            return Ok(None);
        }
        bytes.advance(start);
        let message = Self::parse(version, flags, bytes.split_to(read_length).freeze()).ok_or(MALFORMED)?;
        let excess = length as usize - read_length;
        Ok(Some(Self { excess, ..message }))
    }

    fn parse(version: Version, flags: u8, mut bytes: Bytes) -> Option<Self> {
        let mut message = Self {
            topic: string(&mut bytes)?,
            is_repeated: flags & 0b1000 != 0,
            is_retained: flags & 1 != 0,
            ..Self::default()
        };
        if flags & 0b110 != 0 {
            message.packet_id = bytes.try_get_u16().ok()?;
        }
        if version == Version::Five {
            let length = variable_integer(&mut bytes)?;
            message.read_properties(take(&mut bytes, length as usize)?)?;
        }
        message.payload = bytes;
        Some(message)
    }

    fn read_properties(&mut self, mut bytes: Bytes) -> Option<()> {
        let bytes = &mut bytes;
        while let Ok(property) = bytes.try_get_u8() {
            match property {
                0x03 => self.content_type = Some(string(bytes)?),
                0x0B => self.subscriptions.push(variable_integer(bytes)?),
                0x26 => self.properties.push((string(bytes)?, string(bytes)?)),
                // Unused: payload format, expiry interval, response topic and correlation data.
                0x01 => _ = take(bytes, 1)?,
                0x02 => _ = take(bytes, 4)?,
                0x08 | 0x09 => _ = string(bytes)?,
                _ => return None,
            }
        }
        Some(())
    }

    /// Returns whether the payload is too large for the body of a queued call.
    pub(super) fn is_too_long(&self) -> bool {
        self.excess > 0 || self.payload.len() > MAX_BODY_BYTES
    }

    /// Returns the headers for the call. User properties get a prefix, so that a sender cannot forge other headers.
    pub(super) fn headers(&self) -> HeaderMap {
        let mut headers = event_headers("mqtt-connector", &self.topic);
        if let Some(kind) = &self.content_type
            && let Ok(kind) = HeaderValue::from_bytes(kind.as_bytes())
        {
            headers.insert(CONTENT_TYPE, kind);
        }
        for (name, value) in self.properties.iter().take(MAX_PROPERTIES) {
            if let (Ok(name), Ok(value)) = (
                HeaderName::try_from(format!("x-mqtt-{name}")),
                HeaderValue::from_bytes(value.as_bytes()),
            ) {
                headers.append(name, value);
            }
        }
        headers
    }
}

/// Reads a variable-length integer of up to four bytes with seven bits each, least significant first.
fn variable_integer(bytes: &mut impl Buf) -> Option<u32> {
    let mut value = 0;
    for shift in [0, 7, 14, 21] {
        let byte = bytes.try_get_u8().ok()?;
        value |= u32::from(byte & 0x7F) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

fn take(bytes: &mut Bytes, length: usize) -> Option<Bytes> {
    (length <= bytes.len()).then(|| bytes.split_to(length))
}

fn string(bytes: &mut Bytes) -> Option<String> {
    let length = bytes.try_get_u16().ok()?;
    Some(String::from_utf8_lossy(&take(bytes, length.into())?).into_owned())
}

#[cfg(test)]
mod tests {
    use rumqttc::{
        mqttbytes::{self, v4},
        v5::mqttbytes::{QoS, v5},
    };

    use super::*;

    fn packet(properties: v5::PublishProperties) -> BytesMut {
        let mut publish = v5::Publish::new("garden/3", QoS::AtLeastOnce, "12", Some(properties));
        (publish.pkid, publish.retain) = (7, true);
        let mut bytes = BytesMut::new();
        publish.write(&mut bytes).unwrap();
        bytes
    }

    fn packet_with_properties() -> BytesMut {
        packet(v5::PublishProperties {
            payload_format_indicator: Some(1),
            message_expiry_interval: Some(60),
            response_topic: Some("answer".to_owned()),
            correlation_data: Some(Bytes::from_static(&[0xFF])),
            content_type: Some("text/plain".to_owned()),
            user_properties: vec![("unit".to_owned(), "%".to_owned())],
            ..v5::PublishProperties::default()
        })
    }

    #[test]
    fn message_is_parsed_only_when_the_whole_packet_has_arrived() {
        let plain = || Message {
            topic: "garden/3".to_owned(),
            payload: Bytes::from_static(b"12"),
            packet_id: 7,
            is_retained: true,
            ..Message::default()
        };
        let with_properties = Message {
            content_type: Some("text/plain".to_owned()),
            properties: vec![("unit".to_owned(), "%".to_owned())],
            ..plain()
        };
        let mut old = v4::Publish::new("garden/3", mqttbytes::QoS::AtLeastOnce, "12");
        (old.pkid, old.retain) = (7, true);
        let mut old_packet = BytesMut::new();
        old.write(&mut old_packet).unwrap();
        for (version, packet, message) in [
            (Version::Five, packet_with_properties(), with_properties),
            (Version::Three, old_packet, plain()),
        ] {
            let mut bytes = BytesMut::from(&packet[..1]);
            for byte in &packet[1..] {
                assert_eq!(Message::read(version, &mut bytes), Ok(None));
                bytes.extend_from_slice(&[*byte]);
            }
            assert_eq!(Message::read(version, &mut bytes), Ok(Some(message)));
            assert!(bytes.is_empty());
        }
    }

    #[test]
    fn many_subscription_identifiers_do_not_corrupt_the_payload() {
        let mut bytes = packet(v5::PublishProperties {
            subscription_identifiers: vec![(1 << 28) - 1, 300, 1, 2, 3],
            ..v5::PublishProperties::default()
        });
        let message = Message::read(Version::Five, &mut bytes).unwrap().unwrap();
        assert_eq!(message.subscriptions, [(1 << 28) - 1, 300, 1, 2, 3]);
        assert_eq!(message.payload, "12");
    }

    #[test]
    fn damaged_packets_do_not_cause_a_panic() {
        let packet = packet_with_properties();
        for index in 0..packet.len() {
            for value in 0..=u8::MAX {
                let mut damaged = packet.clone();
                damaged[index] = value;
                _ = Message::read(Version::Five, &mut damaged);
            }
        }
    }

    #[test]
    fn mqtt_properties_become_request_headers() {
        let property = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let message = Message {
            topic: "garten/grün".to_owned(),
            content_type: Some("application/json".to_owned()),
            properties: vec![
                property("Unit", "%"),
                property("X-Callback-Url", "http://elsewhere"),
                property("no name", "1"),
                property("lines", "a\nb"),
            ],
            ..Message::default()
        };
        let headers = message.headers();
        let written: Vec<_> = headers
            .iter()
            .map(|(name, value)| format!("{name}: {}", String::from_utf8_lossy(value.as_bytes())))
            .collect();
        assert_eq!(
            written,
            [
                "x-connector: mqtt-connector",
                "x-topic: garten/grün",
                "content-type: application/json",
                "x-mqtt-unit: %",
                "x-mqtt-x-callback-url: http://elsewhere",
            ]
        );
    }
}
