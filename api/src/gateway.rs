//! Settings shared by all gateways: timeouts and access from outside.

use std::{
    collections::BTreeSet,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Message, ToMessage, access::namespaces::Network, message};

/// The label that makes a function available on [`GatewaySettings::public_port`].
pub const PUBLIC: &str = "bramble.public";

/// The maximum timeout: one day.
pub const MAX_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

/// Ports that a node uses itself.
const OWN_PORTS: [u16; 5] = [80, 443, 7443, 8080, 8082];

/// The first path segments of Bramble's own pages and APIs.
pub const OWN_PATHS: [&str; 14] = [
    "api",
    "async-function",
    "build",
    "docs",
    "function",
    "healthz",
    "join",
    "kv",
    "openapi.json",
    "publickey",
    "store",
    "system",
    "templates",
    "ui",
];

/// Gateway settings. All are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct GatewaySettings {
    /// How long an invocation waits for a ready replica, and then for the response to start, in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upstream_timeout_s: Option<u32>,
    /// Addresses or networks of reverse proxies whose `X-Forwarded-*` headers are trusted.
    #[serde(with = "as_text", skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(with = "BTreeSet<String>")]
    pub trusted_proxies: BTreeSet<Network>,
    /// An additional port on every node that serves only functions with the `bramble.public` label.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub public_port: Option<u16>,
    /// The path prefix under which a reverse proxy serves the bramble, such as `/bramble`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub base_path: Option<String>,
}

/// An invalid gateway setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub enum GatewaySettingsError {
    /// A trusted proxy is neither an address nor a network.
    Proxy(String),
    /// The upstream timeout is out of range.
    Timeout,
    /// The public port is 0 or reserved.
    Port,
    /// The base path is malformed or reserved.
    Path,
}

impl ToMessage for GatewaySettingsError {
    fn message(&self) -> Message {
        match self {
            Self::Proxy(text) => message!(
                "gateway.invalid-proxy",
                "invalid proxy `{text}`: use an address such as 192.168.1.20 or a network such as 10.0.0.0/24",
                text
            ),
            Self::Timeout => message!(
                "gateway.invalid-timeout",
                "upstream_timeout_s must be a number of seconds from 1 to 86400"
            ),
            Self::Port => message!(
                "gateway.invalid-public-port",
                "public_port cannot be 0 or a port that nodes already use (80, 443, 7443, 8080 or 8082)"
            ),
            Self::Path => message!(
                "gateway.invalid-base-path",
                "base_path must be a path such as /bramble: use letters, digits, `-`, `_` and `.`, omit the \
                 trailing slash, and avoid Bramble's own paths such as /function, /ui and /system"
            ),
        }
    }
}

impl GatewaySettings {
    /// Whether every setting has its default value.
    pub fn is_usual(&self) -> bool {
        *self == Self::default()
    }

    /// Validates the settings.
    ///
    /// # Errors
    /// Returns the first invalid setting.
    pub fn check(&self) -> Result<(), GatewaySettingsError> {
        let max = MAX_TIMEOUT.as_secs();
        if self
            .upstream_timeout_s
            .is_some_and(|limit| limit == 0 || u64::from(limit) > max)
        {
            return Err(GatewaySettingsError::Timeout);
        }
        if self
            .public_port
            .is_some_and(|port| port == 0 || OWN_PORTS.contains(&port))
        {
            return Err(GatewaySettingsError::Port);
        }
        match &self.base_path {
            Some(path) if !is_base_path(path) => Err(GatewaySettingsError::Path),
            _ => Ok(()),
        }
    }

    /// Returns the configured time that an invocation waits for a replica, and then for the response.
    pub fn upstream_timeout(&self) -> Option<Duration> {
        self.upstream_timeout_s
            .map(|limit| Duration::from_secs(limit.into()))
    }

    /// Whether `address` belongs to a trusted proxy.
    pub fn trusts(&self, address: IpAddr) -> bool {
        let address = Network::from(address.to_canonical());
        let mut networks = self.trusted_proxies.iter();
        networks.any(|network| network.contains(address))
    }

    /// Returns the address of the original client. If `client` is a trusted proxy, this is the last untrusted address
    /// in `X-Forwarded-For`.
    pub fn visitor(&self, client: IpAddr, forwarded_for: &str) -> IpAddr {
        let mut visitor = client;
        for address in forwarded_for.rsplit(',').map(str::trim) {
            let with_port = || Some(address.parse::<SocketAddr>().ok()?.ip());
            match address.parse().ok().or_else(with_port) {
                Some(previous) if self.trusts(visitor) => visitor = previous,
                _ => break,
            }
        }
        visitor
    }

    /// Strips the base path from `path`, so `/bramble/ui/` becomes `/ui/`. Returns `None` if `path` is not under the
    /// base path.
    pub fn strip_base_path<'a>(&self, path: &'a str) -> Option<&'a str> {
        let rest = path.strip_prefix(self.base_path.as_deref()?)?;
        match rest {
            "" => Some("/"),
            rest => rest.starts_with('/').then_some(rest),
        }
    }
}

/// Parses a list of proxy addresses and networks.
///
/// # Errors
/// [`GatewaySettingsError::Proxy`] for the first invalid entry.
pub fn proxies<'a>(
    texts: impl IntoIterator<Item = &'a str>,
) -> Result<BTreeSet<Network>, GatewaySettingsError> {
    let proxies = texts.into_iter().map(str::trim).map(|text| {
        let network = text.parse::<Network>();
        network.map_err(|_| GatewaySettingsError::Proxy(text.chars().take(64).collect()))
    });
    proxies.collect()
}

/// Serialises networks as strings.
mod as_text {
    use std::collections::BTreeSet;

    use serde::{Deserialize, Deserializer, Serializer, de::Error as _};

    use super::{Network, proxies};

    pub(super) fn serialize<S: Serializer>(
        networks: &BTreeSet<Network>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(networks.iter().map(Network::to_string))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<BTreeSet<Network>, D::Error> {
        let texts = Vec::<String>::deserialize(deserializer)?;
        proxies(texts.iter().map(String::as_str)).map_err(D::Error::custom)
    }
}

fn is_base_path(path: &str) -> bool {
    let allowed = |b: u8| b.is_ascii_alphanumeric() || b"-_.".contains(&b);
    let is_part = |part: &str| !part.is_empty() && !part.starts_with('.') && part.bytes().all(allowed);
    let Some(rest) = path.strip_prefix('/') else {
        return false;
    };
    let first = rest.split('/').next().unwrap_or_default();
    path.len() <= 100 && rest.split('/').all(is_part) && !OWN_PATHS.contains(&first)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(json: &str) -> GatewaySettings {
        serde_json::from_str(json).unwrap()
    }

    #[test]
    fn invalid_gateway_settings_are_rejected() {
        use GatewaySettingsError::{Path, Port, Timeout};
        assert_eq!(settings("{}").check(), Ok(()));
        let good = r#"{"upstream_timeout_s":600,"public_port":8090,"base_path":"/a/b-1","trusted_proxies":["10.0.0.0/8"]}"#;
        assert_eq!(settings(good).check(), Ok(()));
        for (json, error) in [
            (r#"{"upstream_timeout_s":0}"#, Timeout),
            (r#"{"upstream_timeout_s":86401}"#, Timeout),
            (r#"{"public_port":0}"#, Port),
            (r#"{"public_port":8080}"#, Port),
            (r#"{"base_path":""}"#, Path),
            (r#"{"base_path":"/"}"#, Path),
            (r#"{"base_path":"bramble"}"#, Path),
            (r#"{"base_path":"/bramble/"}"#, Path),
            (r#"{"base_path":"//evil.example"}"#, Path),
            (r#"{"base_path":"/a/../b"}"#, Path),
            (r#"{"base_path":"/a\"b"}"#, Path),
            (r#"{"base_path":"/function/x"}"#, Path),
        ] {
            assert_eq!(settings(json).check(), Err(error), "{json}");
        }
        assert!(serde_json::from_str::<GatewaySettings>(r#"{"trusted_proxies":["caddy"]}"#).is_err());
    }

    #[test]
    fn trusted_proxies_match_by_address_or_network() {
        let settings = settings(r#"{"trusted_proxies":["192.168.1.9","10.1.0.0/16","fd00::/8"]}"#);
        for trusted in ["192.168.1.9", "::ffff:192.168.1.9", "10.1.255.1", "fd12::1"] {
            assert!(settings.trusts(trusted.parse().unwrap()), "{trusted}");
        }
        for other in ["192.168.1.8", "10.2.0.1", "fe80::1", "127.0.0.1"] {
            assert!(!settings.trusts(other.parse().unwrap()), "{other}");
        }
    }

    #[test]
    fn only_trusted_proxies_can_set_the_forwarded_for_header() {
        let settings = settings(r#"{"trusted_proxies":["10.0.0.1","10.0.0.2"]}"#);
        let visitor = |client: &str, forwarded_for: &str| {
            settings
                .visitor(client.parse().unwrap(), forwarded_for)
                .to_string()
        };
        assert_eq!(visitor("10.0.0.1", "203.0.113.7"), "203.0.113.7");
        assert_eq!(visitor("10.0.0.1", "203.0.113.7:4711"), "203.0.113.7");
        assert_eq!(visitor("10.0.0.1", "203.0.113.7, 10.0.0.2"), "203.0.113.7");
        assert_eq!(
            visitor("10.0.0.1", "1.1.1.1, 203.0.113.7"),
            "203.0.113.7",
            "addresses supplied by the client are ignored"
        );
        assert_eq!(visitor("10.0.0.1", "nonsense"), "10.0.0.1");
        assert_eq!(visitor("192.168.1.5", "203.0.113.7"), "192.168.1.5");
    }

    #[test]
    fn base_path_is_stripped_only_at_a_segment_boundary() {
        let settings = settings(r#"{"base_path":"/bramble"}"#);
        assert_eq!(settings.strip_base_path("/bramble/ui/?a=b"), Some("/ui/?a=b"));
        assert_eq!(settings.strip_base_path("/bramble"), Some("/"));
        for other in ["/brambles", "/ui/", "/x/bramble/ui/"] {
            assert_eq!(settings.strip_base_path(other), None, "{other}");
        }
        assert_eq!(GatewaySettings::default().strip_base_path("/ui/"), None);
    }
}
