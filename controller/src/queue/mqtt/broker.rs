//! Parses the MQTT broker's address and connects to it.

use std::{io, mem::take, time::Duration};

use api::{Message, message};
use bytes::{Buf, Bytes, BytesMut};
use cluster::queue::topics::CERTIFICATE;
use http::Uri;
use outbound::connection::{self, Stream, Trust, connect};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::{Instant, timeout},
};

use super::packets::{ConnectionInfo, DISCONNECT, PING, Received, Version, acknowledgement};

/// How long a broker may take to accept a connection or a packet.
const TIMEOUT: Duration = Duration::from_secs(8);

/// How long to wait for the broker to close the connection after a DISCONNECT.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The longest time between two pings.
const PING_PERIOD: Duration = Duration::from_secs(20);

/// Returns the reason for closing the connection to a silent broker.
pub(super) fn no_response() -> Message {
    message!("queue.mqtt-no-response", "the broker has stopped responding")
}

/// A broker's address and connection settings.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Broker {
    host: String,
    port: u16,
    login: Option<(String, String)>,
    /// The certificates to trust, if the connection is encrypted.
    trust: Option<Trust>,
}

impl Broker {
    /// Parses `mqtts://user:password@host:8883`. Everything except the host is optional. An encrypted connection is
    /// verified against `certificate`, if there is one.
    pub(super) fn read(address: &str, certificate: Option<Vec<u8>>) -> Result<Self, Message> {
        let invalid = || {
            message!(
                "queue.mqtt-invalid-address",
                "the secret mqtt-broker is not a valid broker address; use mqtt://user:password@host:1883, or \
                 mqtts://user:password@host:8883 for an encrypted connection"
            )
        };
        let address = address.trim();
        let (rest, is_encrypted) = match address.strip_prefix("mqtts://") {
            Some(rest) => (rest, true),
            None => (address.strip_prefix("mqtt://").unwrap_or(address), false),
        };
        let (login, endpoint) = match rest.rsplit_once('@') {
            Some((login, endpoint)) => (Some(login), endpoint),
            None => (None, rest),
        };
        let endpoint: Uri = format!("mqtt://{endpoint}").parse().map_err(|_| invalid())?;
        let host = endpoint
            .host()
            .filter(|host| !host.is_empty())
            .ok_or_else(invalid)?;
        // `Uri` accepts a non-numeric port, and then reports no port.
        if endpoint.port().is_none() && endpoint.authority().is_some_and(|authority| authority != host) {
            return Err(invalid());
        }
        let login = login.map(|login| {
            let (user, password) = login.split_once(':').unwrap_or((login, ""));
            (user.to_owned(), password.to_owned())
        });
        Ok(Self {
            host: host.trim_matches(['[', ']']).to_owned(),
            port: endpoint
                .port_u16()
                .unwrap_or(if is_encrypted { 8883 } else { 1883 }),
            login,
            trust: is_encrypted.then(|| certificate.map_or(Trust::System, Trust::Only)),
        })
    }

    /// Returns the broker's address, without the user name and password.
    pub(super) fn address(&self) -> String {
        let scheme = if self.trust.is_some() { "mqtts" } else { "mqtt" };
        if self.host.contains(':') {
            format!("{scheme}://[{}]:{}", self.host, self.port)
        } else {
            format!("{scheme}://{}:{}", self.host, self.port)
        }
    }

    /// Connects as `client` with MQTT 5, or with 3.1.1 if the broker does not support 5. If `is_clean` is set, the
    /// broker discards the existing session.
    pub(super) async fn connect(
        &self,
        client: &str,
        is_clean: bool,
    ) -> Result<(Connection, ConnectionInfo), Message> {
        if let Some(accepted) = self.open(Version::Five, client, is_clean).await? {
            return Ok(accepted);
        }
        // In MQTT 3.1.1, a clean session ends with its connection. So connect once to discard the old session, and
        // again to start a persistent one.
        if is_clean && let Some((connection, _)) = self.open(Version::Three, client, true).await? {
            connection.close().await;
        }
        if let Some(accepted) = self.open(Version::Three, client, false).await? {
            return Ok(accepted);
        }
        Err(self.not_a_broker())
    }

    /// Connects as a `client` that only publishes, and therefore needs no earlier session.
    pub(super) async fn connect_without_session(&self, client: &str) -> Result<Connection, Message> {
        for version in [Version::Five, Version::Three] {
            if let Some((connection, _)) = self.open(version, client, true).await? {
                return Ok(connection);
            }
        }
        Err(self.not_a_broker())
    }

    fn not_a_broker(&self) -> Message {
        let (host, port) = (&self.host, self.port);
        match self.trust {
            Some(_) => message!(
                "queue.mqtt-not-a-broker",
                "the server at {host}, port {port} is not an MQTT broker",
                host,
                port
            ),
            None => message!(
                "queue.mqtt-not-a-plain-broker",
                "the server at {host}, port {port} is not an MQTT broker; if it requires encryption, use mqtts:// in \
                 the secret mqtt-broker",
                host,
                port
            ),
        }
    }

    /// Connects with one protocol version. Returns `None` if the broker does not seem to support it.
    async fn open(
        &self,
        version: Version,
        client: &str,
        is_clean: bool,
    ) -> Result<Option<(Connection, ConnectionInfo)>, Message> {
        let (host, port) = (&self.host, self.port);
        let stream = connect(host, port, self.trust.clone()).await;
        let mut connection = Connection {
            stream: stream.map_err(|error| {
                message!(
                    "queue.mqtt-connect-failed",
                    "cannot connect to {host}, port {port}: {reason}",
                    host,
                    port,
                    reason = describe_error(&error)
                )
            })?,
            version,
            unread: BytesMut::new(),
            excess: 0,
            ping_period: PING_PERIOD,
            last_ping: Instant::now(),
            has_received: false,
        };
        let request = version.connect(client, self.login.as_ref(), is_clean)?;
        let response = timeout(TIMEOUT, async {
            connection.send(&request).await?;
            connection.receive().await
        });
        match response.await {
            Ok(Ok(Received::Connected(connection_info))) => {
                connection.ping_period =
                    PING_PERIOD.min(Duration::from_secs(connection_info.keep_alive_s.into()) / 2);
                Ok(Some((connection, connection_info)))
            }
            Ok(Ok(Received::Refused(reason))) => Err(reason),
            // A broker without support for this protocol version responds in an older version, or disconnects.
            _ => Ok(None),
        }
    }
}

/// Explains why connecting failed, with a suggested fix.
fn describe_error(error: &io::Error) -> Message {
    let reason = connection::describe_error(error);
    if connection::refused_certificate(error).is_some() {
        return message!(
            "queue.mqtt-untrusted",
            "{reason}; if this is your broker, put its certificate in the secret {secret}",
            reason,
            secret = CERTIFICATE
        );
    }
    let is_tls = error.get_ref().is_some_and(|error| error.is::<rustls::Error>());
    let disconnects = [io::ErrorKind::UnexpectedEof, io::ErrorKind::ConnectionReset];
    if is_tls || disconnects.contains(&error.kind()) {
        return message!(
            "queue.mqtt-not-encrypted",
            "{reason}; if the broker does not use encryption, use mqtt:// in the secret mqtt-broker",
            reason
        );
    }
    reason
}

fn connection_lost(error: io::Error) -> Message {
    message!(
        "queue.mqtt-connection-lost",
        "the connection to the broker was lost: {error}",
        error
    )
}

/// A connection that the broker has accepted.
pub(super) struct Connection {
    stream: Box<dyn Stream>,
    version: Version,
    unread: BytesMut,
    /// The number of bytes of an oversized message that still have to be skipped.
    excess: usize,
    ping_period: Duration,
    last_ping: Instant,
    /// Whether anything has arrived since the last ping.
    has_received: bool,
}

impl Connection {
    /// Waits for the next packet. Cancelling the wait loses no data.
    pub(super) async fn receive(&mut self) -> Result<Received, Message> {
        loop {
            let skipped = self.excess.min(self.unread.len());
            self.unread.advance(skipped);
            self.excess -= skipped;
            if let Some(received) = self.version.read(&mut self.unread)? {
                if let Received::Message(message) = &received {
                    self.excess = message.excess;
                }
                return Ok(received);
            }
            self.unread.reserve(self.excess.min(64 << 10));
            match self.stream.read_buf(&mut self.unread).await {
                Ok(0) => return Err(message!("queue.mqtt-closed", "the broker closed the connection")),
                Ok(_) => self.has_received = true,
                Err(error) => return Err(connection_lost(error)),
            }
        }
    }

    /// Subscribes to `filter`.
    pub(super) async fn subscribe(
        &mut self,
        filter: &str,
        id: Option<u32>,
        retained: bool,
    ) -> Result<(), Message> {
        let request = self.version.subscribe(filter, id, retained)?;
        self.send(&request).await
    }

    /// Unsubscribes from `filter`.
    pub(super) async fn unsubscribe(&mut self, filter: String) -> Result<(), Message> {
        let request = self.version.unsubscribe(filter)?;
        self.send(&request).await
    }

    /// Publishes a message and waits for the acknowledgement. Returns the reason if the broker rejects it.
    pub(super) async fn publish(&mut self, topic: &str, payload: &Bytes) -> Result<Option<String>, Message> {
        let request = self.version.publish(topic, payload)?;
        self.send(&request).await?;
        loop {
            match self.receive().await? {
                Received::Published { rejection } => return Ok(rejection),
                Received::Refused(reason) => return Err(reason),
                _ => {}
            }
        }
    }

    /// Acknowledges a message, unless it has QoS 0.
    pub(super) async fn acknowledge(&mut self, packet_id: u16) -> Result<(), Message> {
        match packet_id {
            0 => Ok(()),
            _ => self.send(&acknowledgement(packet_id)).await,
        }
    }

    /// Sends a ping if one is due. Fails if `is_reading` is set and nothing has arrived since the previous ping.
    pub(super) async fn keep_alive(&mut self, is_reading: bool) -> Result<(), Message> {
        self.has_received |= !is_reading;
        if self.last_ping.elapsed() < self.ping_period {
            return Ok(());
        }
        if !take(&mut self.has_received) {
            return Err(no_response());
        }
        self.last_ping = Instant::now();
        self.send(&PING).await
    }

    /// Disconnects, and waits for the broker to close the connection, because closing a socket with unread data could
    /// discard the last acknowledgements.
    pub(super) async fn close(mut self) {
        let closed = async {
            _ = self.send(&DISCONNECT).await;
            while self.receive().await.is_ok() {}
        };
        _ = timeout(CLOSE_TIMEOUT, closed).await;
    }

    async fn send(&mut self, bytes: &[u8]) -> Result<(), Message> {
        let sent = async {
            self.stream.write_all(bytes).await?;
            self.stream.flush().await
        };
        let sent = timeout(TIMEOUT, sent).await.map_err(|_| no_response())?;
        sent.map_err(connection_lost)
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[test]
    fn broker_address_may_include_credentials_and_a_port() {
        let read = |text| Broker::read(text, None).map(|broker| (broker.host, broker.port, broker.login));
        let login = |user: &str, password: &str| Some((user.to_owned(), password.to_owned()));
        assert_eq!(
            read("mqtt://garden:p@ss:word@10.0.0.9:1884\n"),
            Ok(("10.0.0.9".to_owned(), 1884, login("garden", "p@ss:word")))
        );
        assert_eq!(read("broker.local"), Ok(("broker.local".to_owned(), 1883, None)));
        assert_eq!(read("mqtt://[fd00::1]"), Ok(("fd00::1".to_owned(), 1883, None)));
        assert_eq!(
            read("mqtts://garden:@broker"),
            Ok(("broker".to_owned(), 8883, login("garden", "")))
        );
        for wrong in [
            "",
            "mqtt://",
            "mqtts://",
            "mqtt://user@",
            "a b",
            "broker:188333",
            "ws://broker",
        ] {
            let error = read(wrong).unwrap_err();
            assert!(error.contains("mqtt://user:password@host:1883"), "{wrong}");
        }
    }

    /// A broker that responds to MQTT 5 clients with `refusal`, and then disconnects.
    async fn old_broker(refusal: &'static [u8]) -> Broker {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            let mut clients = Vec::new();
            loop {
                let (mut client, _) = listener.accept().await.unwrap();
                // Read the packet type, the packet length, the length-prefixed name `MQTT`, and the protocol version.
                let mut header = [0; 9];
                client.read_exact(&mut header).await.unwrap();
                let mut rest = vec![0; usize::from(header[1]) - 7];
                client.read_exact(&mut rest).await.unwrap();
                if header[8] == 4 {
                    client.write_all(&[0x20, 2, 0, 0]).await.unwrap();
                    clients.push(client);
                } else {
                    client.write_all(refusal).await.unwrap();
                }
            }
        });
        Broker::read(&address.to_string(), None).unwrap()
    }

    #[tokio::test]
    async fn client_falls_back_to_mqtt_3_if_the_broker_lacks_mqtt_5() {
        let refusals: [&'static [u8]; 3] = [&[0x20, 2, 0, 1], &[0x20, 3, 0, 0x84, 0], &[]];
        for refusal in refusals {
            let connection = old_broker(refusal).await.connect("bramble", false).await;
            let version = connection.map(|(connection, _)| connection.version);
            assert_eq!(version, Ok(Version::Three));
        }
    }

    #[tokio::test]
    async fn wrong_broker_password_is_reported() {
        let connection = old_broker(&[0x20, 3, 0, 0x87, 0])
            .await
            .connect("bramble", false)
            .await;
        let error = connection.map(|_| ()).unwrap_err();
        assert!(error.contains("password"), "{error}");
    }
}
