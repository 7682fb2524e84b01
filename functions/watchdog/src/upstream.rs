//! Parses `upstream_url`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use hyper::Uri;
use hyper::header::HeaderValue;

/// The address of the function's server in http mode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Upstream {
    pub(crate) host: Host,
    pub(crate) port: u16,
    /// The `Host` value for requests that have none.
    pub(crate) authority: HeaderValue,
    /// The prefix for every request path. It may be empty, and never ends in a slash.
    pub(crate) base_path: String,
}

/// The host of an upstream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Host {
    /// IP addresses, tried in order. `localhost` has two.
    Addresses(Vec<IpAddr>),
    /// A host name, which is resolved when connecting because its address may change.
    Name(String),
}

impl Upstream {
    /// Parses `http://HOST[:PORT][/base]`.
    pub(crate) fn parse(url: &str) -> Option<Self> {
        let uri: Uri = url.parse().ok()?;
        if uri.scheme_str() != Some("http") || uri.query().is_some() {
            return None;
        }
        let authority = uri.authority()?;
        let host = authority.host().trim_matches(['[', ']']);
        let host = if host.eq_ignore_ascii_case("localhost") {
            Host::Addresses(vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()])
        } else if let Ok(address) = host.parse() {
            Host::Addresses(vec![address])
        } else if is_host_name(host) {
            Host::Name(host.to_owned())
        } else {
            return None;
        };
        Some(Self {
            host,
            port: authority.port_u16().unwrap_or(80),
            authority: HeaderValue::from_str(authority.as_str()).ok()?,
            base_path: uri.path().trim_end_matches('/').to_owned(),
        })
    }
}

/// Whether this is a valid host name.
fn is_host_name(host: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    host.len() <= 253 && host.strip_suffix('.').unwrap_or(host).split('.').all(is_label)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn upstream_host_can_be_an_ip_address_or_a_host_name() {
        for (url, host, port) in [
            (
                "http://10.0.0.7",
                Host::Addresses(vec!["10.0.0.7".parse().unwrap()]),
                80,
            ),
            (
                "http://[fd00::7]:81/",
                Host::Addresses(vec!["fd00::7".parse().unwrap()]),
                81,
            ),
            (
                "http://my_db.room-1.:82",
                Host::Name("my_db.room-1.".to_owned()),
                82,
            ),
        ] {
            let upstream = Upstream::parse(url).unwrap();
            assert_eq!((upstream.host, upstream.port), (host, port), "{url}");
        }
    }

    #[test]
    fn trailing_slash_is_removed_from_the_base_path() {
        for (url, base_path) in [("http://db", ""), ("http://db/", ""), ("http://db/a/b/", "/a/b")] {
            assert_eq!(Upstream::parse(url).unwrap().base_path, base_path);
        }
    }

    #[test]
    fn invalid_upstream_urls_are_rejected() {
        for url in [
            "",
            "db:3000",
            "https://db",
            "http://a..b",
            "http://db/?x",
            "http://d\u{f6}",
        ] {
            assert_eq!(Upstream::parse(url), None, "{url}");
        }
    }
}
