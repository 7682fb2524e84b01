//! The HTTP proxy through which a node reaches the Internet, and the hosts that bypass it.

use std::{fmt, net::IpAddr, str::FromStr};

use crate::{
    access::namespaces::{LOCAL_NETWORKS, Network},
    text::{hex, unhex},
};

/// The environment variable that holds a node's [`Proxy`].
pub const PROXY_VARIABLE: &str = "BRAMBLE_PROXY";

/// The environment variable that holds a node's [`Exception`]s, separated by commas.
pub const EXCEPTIONS_VARIABLE: &str = "BRAMBLE_PROXY_EXCEPTIONS";

/// An HTTP proxy. `Display` and `Debug` omit its credentials.
#[derive(Clone, PartialEq, Eq)]
pub struct Proxy {
    /// A host name or an IP address, without brackets.
    pub host: String,
    /// The TCP port.
    pub port: u16,
    /// The user name and password.
    credentials: Option<(Vec<u8>, Vec<u8>)>,
}

impl Proxy {
    /// Returns `user:password` for Basic authentication, if the proxy requires it.
    pub fn credentials(&self) -> Option<Vec<u8>> {
        let (user, password) = self.credentials.as_ref()?;
        Some([user.as_slice(), password].join(&b':'))
    }

    /// Returns the URL including the credentials. It needs no escaping in JSON, TOML or an environment file.
    pub fn secret_url(&self) -> String {
        let Some((user, password)) = &self.credentials else {
            return self.to_string();
        };
        let (user, password) = (encode(user), encode(password));
        format!("http://{user}:{password}@{}", authority(&self.host, self.port))
    }
}

impl fmt::Display for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "http://{}", authority(&self.host, self.port))
    }
}

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Proxy {
    /// A message with the cause and the fix. It never quotes the input, which may contain a password.
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const INVALID: &str =
            "the address is invalid: use a host and port, such as http://proxy.example.org:3128";
        let text = text.trim();
        let rest = match text.split_once("://") {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => rest,
            Some(_) => return Err("the address must start with http://, which also carries HTTPS requests"),
            None => text,
        };
        let (credentials, host_port) = match rest.rsplit_once('@') {
            Some((credentials, host_port)) => {
                let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
                (Some((decode(user), decode(password))), host_port)
            }
            None => (None, rest),
        };
        let host_port = host_port.trim_end_matches('/');
        if host_port.contains('/') {
            return Err(
                "the address must not have a path, and PAC files are not supported: use the proxy's host and port",
            );
        }
        let (host, port) = host_port.rsplit_once(':').ok_or(INVALID)?;
        let port = port.parse().ok().filter(|port| *port != 0).ok_or(INVALID)?;
        let host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
            Some(address) if address.parse::<IpAddr>().is_ok() => address,
            None if is_host_name(host) => host,
            _ => return Err(INVALID),
        };
        Ok(Self {
            host: host.to_ascii_lowercase(),
            port,
            credentials,
        })
    }
}

/// Returns `host:port`, with an IPv6 address in brackets.
pub fn authority(host: &str, port: u16) -> String {
    if host.contains(':') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

/// Whether `text` has the form of a host name or an IPv4 address.
pub fn is_host_name(text: &str) -> bool {
    let is_label = |label: &str| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
        (1..=63).contains(&label.len()) && label.bytes().all(is_allowed)
    };
    // Text with only digits and dots must be a valid IP address. Otherwise it is a typo, not a host name.
    let is_numeric = text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    text.len() <= 253 && text.split('.').all(is_label) && (!is_numeric || text.parse::<IpAddr>().is_ok())
}

fn encode(bytes: &[u8]) -> String {
    let encoded = bytes.iter().map(|byte| {
        if byte.is_ascii_alphanumeric() {
            char::from(*byte).to_string()
        } else {
            format!("%{}", hex(&[*byte]))
        }
    });
    encoded.collect()
}

/// Decodes `%40` and similar escapes. A percent sign that does not start an escape is kept.
fn decode(text: &str) -> Vec<u8> {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let escape = part
            .split_at_checked(2)
            .and_then(|(digits, rest)| Some((unhex(digits)?, rest)));
        let (byte, rest) = escape.unwrap_or((vec![b'%'], part));
        bytes.extend(byte.into_iter().chain(rest.bytes()));
    }
    bytes
}

/// A set of hosts that bypass the proxy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exception {
    /// A domain and all its subdomains.
    Domain(String),
    /// The IP addresses in this network. Host names never match, because they are not resolved.
    Network(Network),
}

impl Exception {
    /// Returns the exceptions that always apply: this machine, `.local` names and private addresses.
    pub fn built_in() -> impl Iterator<Item = Self> {
        let domains = ["localhost", "local"].map(|name| Self::Domain(name.to_owned()));
        domains.into_iter().chain(LOCAL_NETWORKS.map(Self::Network))
    }

    /// Whether the exception applies to `host`, which is a name or an address without brackets.
    pub fn covers(&self, host: &str) -> bool {
        match self {
            Self::Domain(domain) => {
                let host = host.trim_end_matches('.').to_ascii_lowercase();
                let before = host.strip_suffix(domain.as_str());
                before.is_some_and(|before| before.is_empty() || before.ends_with('.'))
            }
            Self::Network(network) => host
                .parse::<IpAddr>()
                .is_ok_and(|address| network.contains(address.to_canonical().into())),
        }
    }
}

impl fmt::Display for Exception {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Domain(domain) => f.write_str(domain),
            Self::Network(network) => fmt::Display::fmt(network, f),
        }
    }
}

impl FromStr for Exception {
    /// A message with the cause and the fix.
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim();
        if let Ok(network) = text.parse() {
            return Ok(Self::Network(network));
        }
        let domain = text.strip_prefix("*.").or(text.strip_prefix('.')).unwrap_or(text);
        if is_host_name(domain) {
            Ok(Self::Domain(domain.to_ascii_lowercase()))
        } else {
            Err(
                "each entry must be a domain such as example.org, an address, or a network such as 203.0.113.0/24",
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proxy_credentials_survive_encoding_and_are_never_printed() {
        for (text, shown, credentials) in [
            ("Proxy.example.org:3128", "http://proxy.example.org:3128", None),
            ("HTTP://[fd00::1]:8080/", "http://[fd00::1]:8080", None),
            (
                "http://anna:p%40ss@10.0.0.1:80",
                "http://10.0.0.1:80",
                Some("anna:p@ss"),
            ),
            (
                "http://A\\b:\"@/ 100%ü:$@p:1",
                "http://p:1",
                Some("A\\b:\"@/ 100%ü:$"),
            ),
        ] {
            let proxy: Proxy = text.parse().unwrap();
            assert_eq!(format!("{proxy} {proxy:?}"), format!("{shown} {shown}"));
            assert_eq!(proxy.credentials().as_deref(), credentials.map(str::as_bytes));
            assert!(!proxy.secret_url().contains(['"', '\\', ' ', '$']));
            assert_eq!(proxy.secret_url().parse(), Ok(proxy));
        }
    }

    #[test]
    fn error_for_an_invalid_proxy_url_suggests_a_fix() {
        for (text, fix) in [
            ("socks5://proxy:1080", "must start with http://"),
            ("https://proxy:3128", "must start with http://"),
            ("http://wpad/proxy.pac", "PAC files"),
            ("http://proxy", "host and port"),
            ("http://proxy:0", "host and port"),
            ("http://10.0.0.300:80", "host and port"),
            ("http://a\nb:80", "host and port"),
        ] {
            assert!(text.parse::<Proxy>().unwrap_err().contains(fix), "{text}");
        }
    }

    #[test]
    fn local_hosts_and_exceptions_bypass_the_proxy() {
        let listed = ["*.School.example", "203.0.113.0/24"].map(|text| text.parse().unwrap());
        let exceptions: Vec<Exception> = Exception::built_in().chain(listed).collect();
        let is_direct = |host| exceptions.iter().any(|exception| exception.covers(host));
        for host in [
            "localhost",
            "Class-4b.local.",
            "10.203.0.2",
            "169.254.3.4",
            "::1",
            "school.example",
            "a.school.example",
            "203.0.113.9",
        ] {
            assert!(is_direct(host), "{host}");
        }
        for host in [
            "example.org",
            "highschool.example",
            "nonlocal",
            "198.51.100.1",
            "2001:db8::1",
        ] {
            assert!(!is_direct(host), "{host}");
        }
    }
}
