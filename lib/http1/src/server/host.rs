//! Validates the `Host` header of a request (RFC 9112, section 3.2).

use http::Version;

/// Checks the values of a request's `Host` headers.
///
/// # Errors
/// Returns the text for a 400 response if the header is missing, repeated or malformed.
pub fn check_host<'a>(
    version: Version,
    mut hosts: impl Iterator<Item = &'a [u8]>,
) -> Result<(), &'static str> {
    let is_allowed = |byte: &u8| {
        byte.is_ascii_alphanumeric()
            || matches!(
                byte,
                b'!' | b'$'..=b'.' | b':' | b';' | b'=' | b'[' | b']' | b'_' | b'~'
            )
    };
    match (hosts.next(), hosts.next()) {
        (Some(host), None) if host.iter().all(is_allowed) => Ok(()),
        (None, _) if version != Version::HTTP_11 => Ok(()),
        _ => Err(
            "the request needs exactly one Host header, with a host name or address and an optional port\n",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn http_1_1_request_needs_exactly_one_valid_host_header() {
        let is_valid =
            |version, hosts: &[&str]| check_host(version, hosts.iter().map(|host| host.as_bytes())).is_ok();
        for host in ["bramble.local", "my_pi-1:8080", "[fe80::1%25eth0]:80", ""] {
            assert!(is_valid(Version::HTTP_11, &[host]), "{host}");
        }
        for hosts in [&["a", "a"][..], &["a b"], &["a/b"], &["user@a"], &["a\"<"]] {
            assert!(
                !is_valid(Version::HTTP_11, hosts) && !is_valid(Version::HTTP_10, hosts),
                "{hosts:?}"
            );
        }
        assert!(!is_valid(Version::HTTP_11, &[]));
        assert!(is_valid(Version::HTTP_10, &[]));
    }
}
