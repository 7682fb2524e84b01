//! Chooses the gateway URL from the flag, the stack file, the environment and the last login. Does no I/O.

use std::net::IpAddr;

use http::Uri;

/// The default URL of a gateway on this computer. This URL is ignored in a stack file, because tools write it there by
/// default.
pub(crate) const LOCAL: &str = "http://127.0.0.1:8080";

/// The default URL of a bramble on a home or school network.
pub(crate) const BY_NAME: &str = "http://bramble.local";

/// Normalises a URL for storage and comparison: lower case, with a scheme, without a trailing slash.
///
/// # Errors
/// A message if the URL is invalid.
pub(crate) fn normalize(text: &str) -> Result<String, String> {
    let text = text.trim().to_lowercase();
    let (scheme, rest) = text.split_once("://").unwrap_or(("http", &text));
    let rest = rest.trim_end_matches('/');
    if rest.is_empty() {
        return Err("the gateway address is empty: use an address such as http://bramble.local".to_owned());
    }
    if scheme != "http" && scheme != "https" {
        return Err(format!(
            "{text} is not a valid gateway address: it must start with http:// or https://"
        ));
    }
    let url = format!("{scheme}://{rest}");
    let valid = url.parse::<Uri>().is_ok_and(|uri| {
        let has_user = uri
            .authority()
            .is_some_and(|authority| authority.as_str().contains('@'));
        uri.host().is_some_and(|host| !host.is_empty()) && uri.query().is_none() && !has_user
    });
    if !valid {
        return Err(format!(
            "{text} is not a valid gateway address: use an address such as http://bramble.local or \
             192.168.1.20:8080"
        ));
    }
    Ok(url)
}

/// The sources of the gateway URL, in order of precedence.
#[derive(Clone, Debug, Default)]
pub(crate) struct GatewaySources {
    /// `--gateway`.
    pub(crate) flag: Option<String>,
    /// `provider.gateway` of a stack file.
    pub(crate) stack: Option<String>,
    /// `OPENFAAS_URL`.
    pub(crate) environment: Option<String>,
    /// The gateway of the last login.
    pub(crate) login: Option<String>,
}

/// Returns the chosen gateway, if any.
///
/// # Errors
/// A message if its URL is invalid.
pub(crate) fn choose(sources: &GatewaySources) -> Result<Option<String>, String> {
    let is_set = |text: &&String| !text.trim().is_empty();
    if let Some(flag) = sources.flag.as_ref() {
        return normalize(flag).map(Some);
    }
    if let Some(stack) = sources.stack.as_ref().filter(is_set) {
        let stack = normalize(stack)?;
        if stack != LOCAL {
            return Ok(Some(stack));
        }
    }
    let environment = sources.environment.as_ref().filter(is_set);
    environment
        .or(sources.login.as_ref())
        .map(|url| normalize(url))
        .transpose()
}

/// Whether a password sent to `url` would cross a public network unencrypted: plain HTTP to a host that is
/// neither local nor on a private network.
pub(crate) fn is_exposed(url: &str) -> bool {
    if url.starts_with("https:") {
        return false;
    }
    let Ok(uri) = url.parse::<Uri>() else { return true };
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    match host.parse::<IpAddr>() {
        Ok(IpAddr::V4(v4)) => !(v4.is_loopback() || v4.is_private() || v4.is_link_local()),
        Ok(IpAddr::V6(v6)) => !(v6.is_loopback() || v6.is_unique_local() || v6.is_unicast_link_local()),
        // A name without dots can only resolve on the local network.
        Err(_) => host.contains('.') && !host.ends_with(".local"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_normalised_and_invalid_ones_rejected() {
        let rows = [
            ("http://127.0.0.1:8080/", "http://127.0.0.1:8080"),
            ("HTTP://Bramble.Local", "http://bramble.local"),
            ("bramble.local", "http://bramble.local"),
            ("192.168.1.20:8080", "http://192.168.1.20:8080"),
            ("https://x.example/openfaas/", "https://x.example/openfaas"),
            ("[::1]:8080", "http://[::1]:8080"),
        ];
        for (text, expected) in rows {
            assert_eq!(normalize(text).as_deref(), Ok(expected), "{text}");
        }
        for text in [
            "",
            " ",
            "ftp://x",
            "http://",
            "a b",
            "http://admin:x@host",
            "http://h?x=1",
        ] {
            assert!(normalize(text).is_err(), "{text}");
        }
    }

    fn sources(flag: &str, stack: &str, environment: &str, login: &str) -> GatewaySources {
        let some = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        GatewaySources {
            flag: some(flag),
            stack: some(stack),
            environment: some(environment),
            login: some(login),
        }
    }

    #[test]
    fn gateway_url_comes_from_the_highest_priority_source() {
        let rows = [
            (sources("a", "b", "c", "d"), Some("http://a")),
            (sources("", "b", "c", "d"), Some("http://b")),
            (sources("", "", "c", "d"), Some("http://c")),
            (sources("", "", "", "d"), Some("http://d")),
            (sources("", "", "", ""), None),
            // The default address that tools write into stack files is ignored.
            (sources("", "http://127.0.0.1:8080", "c", ""), Some("http://c")),
            (sources("http://127.0.0.1:8080", "b", "c", ""), Some(LOCAL)),
        ];
        for (input, expected) in rows {
            assert_eq!(choose(&input).unwrap().as_deref(), expected, "{input:?}");
        }
    }

    #[test]
    fn only_plain_http_to_public_hosts_counts_as_insecure() {
        for url in [
            "http://127.0.0.1:8080",
            "http://bramble.local",
            "http://192.168.1.20",
            "http://pi:8080",
            "http://[::1]:1",
            "https://bramble.example",
        ] {
            assert!(!is_exposed(url), "{url}");
        }
        for url in ["http://bramble.example", "http://93.184.216.34:8080"] {
            assert!(is_exposed(url), "{url}");
        }
    }
}
