//! Describes the server behind a watchdog in `http` mode. OpenFaaS's watchdog reports that it is healthy whether or not
//! that server listens, so the node reads the replica's sockets instead. Nothing here does I/O.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

use api::{Message, functions::spec::Variables, message};

/// The ports of the watchdog and its metrics.
const WATCHDOG_PORTS: [u16; 2] = [8080, 8081];

/// The address of the name server that Docker runs inside each container.
const DOCKER_DNS: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 11));

/// The state of a listening socket in the kernel's tables.
const LISTEN: &str = "0A";

/// The most addresses that a message lists.
const MAX_LISTED: usize = 5;

/// The place to which a watchdog forwards calls, and the sockets that listen in its replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upstream {
    /// `None` for `localhost`, which may be either kind of address.
    ip: Option<IpAddr>,
    port: u16,
    /// Each socket's address, and the number of connections that it has yet to accept.
    sockets: Vec<(SocketAddr, u32)>,
}

impl Upstream {
    /// Reads a watchdog's variables. Returns `None` unless it forwards calls to a loopback address.
    pub fn of(variables: &Variables) -> Option<Self> {
        let get = |name: &str| variables.get(name).filter(|text| !text.is_empty());
        get("mode").filter(|mode| *mode == "http")?;
        let url: http::Uri = get("http_upstream_url").or(get("upstream_url"))?.parse().ok()?;
        let ip = match url.host()?.trim_matches(['[', ']']) {
            name if name.eq_ignore_ascii_case("localhost") => None,
            // Connecting to the unspecified address reaches loopback.
            "0.0.0.0" | "::" => None,
            text => Some(text.parse().ok().filter(IpAddr::is_loopback)?),
        };
        let default_port = if url.scheme_str() == Some("https") {
            443
        } else {
            80
        };
        Some(Self {
            ip,
            port: url.port_u16().unwrap_or(default_port),
            sockets: Vec::new(),
        })
    }

    /// Adds the listening sockets in the text of `/proc/net/tcp` or `/proc/net/tcp6`.
    pub fn add_sockets(&mut self, table: &str) {
        self.sockets.extend(table.lines().filter_map(parse_listener));
    }

    /// Whether a line of such a table is a connection. The kernel lists all listening sockets first.
    pub(super) fn is_connection(line: &str) -> bool {
        let state = line.split_whitespace().nth(3);
        state.is_some_and(|state| state != LISTEN && state != "st")
    }

    fn is_reached(&self, socket: SocketAddr) -> bool {
        let ip = socket.ip();
        let serves =
            |wanted: IpAddr| ip == wanted || ip.is_unspecified() && (ip.is_ipv6() || wanted.is_ipv4());
        let localhost = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
        socket.port() == self.port && self.ip.map_or_else(|| localhost.into_iter().any(serves), serves)
    }

    /// Returns the number of connections that the server has yet to accept.
    ///
    /// # Errors
    /// If the server does not listen, says where it was expected and where it does listen.
    pub fn backlog(&self) -> Result<u32, Message> {
        let reached = self.sockets.iter().filter(|(socket, _)| self.is_reached(*socket));
        let backlog = reached.map(|(_, backlog)| *backlog).reduce(u32::saturating_add);
        backlog.ok_or_else(|| self.not_listening())
    }

    fn not_listening(&self) -> Message {
        let sockets = self.sockets.iter().map(|(socket, _)| socket);
        let others: BTreeSet<_> = sockets
            .filter(|socket| !WATCHDOG_PORTS.contains(&socket.port()) && socket.ip() != DOCKER_DNS)
            .collect();
        let others: Vec<_> = others.iter().take(MAX_LISTED).map(ToString::to_string).collect();
        let host = self
            .ip
            .map_or_else(|| "localhost".to_owned(), |ip| ip.to_string());
        if others.is_empty() {
            message!(
                "replicas.upstream-silent",
                "the watchdog expects the server on port {port} of {host}, but the server is not listening on any port",
                port = self.port,
                host
            )
        } else {
            message!(
                "replicas.upstream-elsewhere",
                "the watchdog expects the server on port {port} of {host}, but it listens on {addresses}; change the server's address or upstream_url",
                port = self.port,
                host,
                addresses = others.join(", ")
            )
        }
    }
}

/// Parses a line such as `0: 0100007F:1388 00000000:0000 0A 00000000:00000002 …`.
fn parse_listener(line: &str) -> Option<(SocketAddr, u32)> {
    let fields: Vec<_> = line.split_whitespace().take(5).collect();
    let [_, local, _, LISTEN, queues] = fields[..] else {
        return None;
    };
    let (ip, port) = local.split_once(':')?;
    let mut bytes = Vec::new();
    for start in (0..ip.len()).step_by(8) {
        bytes.extend(
            u32::from_str_radix(ip.get(start..start + 8)?, 16)
                .ok()?
                .to_ne_bytes(),
        );
    }
    let ip = match <[u8; 4]>::try_from(bytes) {
        Ok(v4) => IpAddr::from(v4),
        Err(bytes) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?).to_canonical(),
    };
    let backlog = u32::from_str_radix(queues.split_once(':')?.1, 16).ok()?;
    Some((SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?), backlog))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    fn upstream(url: &str) -> Option<Upstream> {
        Upstream::of(
            &[
                ("mode".into(), "http".into()),
                ("upstream_url".into(), url.into()),
            ]
            .into(),
        )
    }

    fn listening(url: &str, sockets: &[&str]) -> Result<u32, Message> {
        let sockets = sockets.iter().map(|text| (text.parse().unwrap(), 0)).collect();
        let upstream = upstream(url).unwrap();
        Upstream { sockets, ..upstream }.backlog()
    }

    #[test]
    fn only_a_loopback_upstream_in_http_mode_is_watched() {
        for url in ["http://example.com:5000", "http://10.0.0.1:5000", "", "not a URL"] {
            assert_eq!(upstream(url), None, "{url}");
        }
        let mut variables = Variables::from([
            ("upstream_url".into(), "http://127.0.0.1:5000".into()),
            ("http_upstream_url".into(), "http://localhost/api".into()),
        ]);
        assert_eq!(Upstream::of(&variables), None);
        variables.insert("mode".into(), "http".into());
        assert_eq!(Upstream::of(&variables).unwrap().port, 80);
    }

    #[test]
    fn server_counts_only_if_the_watchdog_can_reach_it() {
        for (url, socket, is_reached) in [
            ("http://127.0.0.1:5000", "0.0.0.0:5000", true),
            ("http://127.0.0.1:5000", "[::]:5000", true),
            ("http://127.0.0.1:5000", "[::1]:5000", false),
            ("http://127.0.0.1:5000", "172.18.0.2:5000", false),
            ("http://127.0.0.1:5000", "127.0.0.1:5001", false),
            ("http://localhost:5000", "[::1]:5000", true),
            ("http://[::1]:5000", "0.0.0.0:5000", false),
        ] {
            assert_eq!(listening(url, &[socket]).is_ok(), is_reached, "{url} {socket}");
        }
    }

    #[test]
    fn error_names_the_expected_port_and_the_servers_own() {
        let url = "http://127.0.0.1:5000";
        let usual = ["[::]:8080", "[::]:8081", "127.0.0.11:40000"];
        assert!(
            listening(url, &usual)
                .unwrap_err()
                .ends_with("not listening on any port")
        );
        let error = listening(url, &[usual[0], usual[2], "0.0.0.0:3000"]).unwrap_err();
        assert!(
            error.contains("port 5000 of 127.0.0.1, but it listens on 0.0.0.0:3000;"),
            "{error}"
        );
    }

    #[test]
    fn the_kernels_table_shows_a_listener_and_its_backlog() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let backlog = || {
            let mut upstream = upstream(&format!("http://{address}")).unwrap();
            upstream.add_sockets(&std::fs::read_to_string("/proc/net/tcp").unwrap());
            upstream.backlog().ok()
        };
        let _client = TcpStream::connect(address).unwrap();
        // Other tests' sockets can make one reading skip a line.
        assert!((0..100).any(|_| backlog() == Some(1)));
    }
}
