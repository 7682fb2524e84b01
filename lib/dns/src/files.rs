//! Parses `/etc/hosts` and `/etc/resolv.conf`, following hosts(5) and resolver(5).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use simple_dns::Name;

/// The maximum number of name servers to use. The C library has the same limit.
const MAX_SERVERS: usize = 3;

/// The settings in `resolv.conf`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Settings {
    pub(super) servers: Vec<IpAddr>,
    search: Vec<String>,
    /// A name with at least this many dots is looked up unchanged first, before any search domain is appended.
    ndots: usize,
    /// The timeout for one query to one server.
    pub(super) timeout: Duration,
    /// The number of rounds in which all servers are queried.
    pub(super) attempts: usize,
}

impl Settings {
    /// Parses `resolv.conf`, using the C library's defaults for missing settings.
    pub(super) fn parse(text: &str) -> Self {
        let mut settings = Self {
            servers: Vec::new(),
            search: Vec::new(),
            ndots: 1,
            timeout: Duration::from_secs(5),
            attempts: 2,
        };
        for line in text.lines() {
            let mut words = line
                .split(['#', ';'])
                .next()
                .unwrap_or_default()
                .split_whitespace();
            match words.next() {
                Some("nameserver") => {
                    let server = words.next().and_then(parse_address);
                    settings.servers.extend(server);
                }
                Some("search" | "domain") => settings.search = words.map(str::to_owned).collect(),
                Some("options") => words.for_each(|option| settings.apply_option(option)),
                _ => {}
            }
        }
        settings.servers.truncate(MAX_SERVERS);
        if settings.servers.is_empty() {
            settings.servers.push(Ipv4Addr::LOCALHOST.into());
        }
        settings
    }

    fn apply_option(&mut self, option: &str) {
        let Some((name, value)) = option.split_once(':') else {
            return;
        };
        let Ok(value) = value.parse::<u8>() else { return };
        // These bounds match the C library.
        match name {
            "ndots" => self.ndots = usize::from(value.min(15)),
            "timeout" => self.timeout = Duration::from_secs(u64::from(value.clamp(1, 30))),
            "attempts" => self.attempts = usize::from(value.clamp(1, 5)),
            _ => {}
        }
    }

    /// Returns the fully qualified names to try for `name`, in order.
    pub(super) fn candidates(&self, name: &str) -> Vec<String> {
        if let Some(full) = name.strip_suffix('.') {
            return vec![full.to_owned()];
        }
        let domains = self.search.iter().map(|domain| domain.trim_matches('.'));
        let qualified = domains
            .filter(|domain| !domain.is_empty())
            .map(|domain| format!("{name}.{domain}"))
            // Skip invalid names, because even one would fail the whole look-up.
            .filter(|qualified| Name::new(qualified).is_ok());
        let mut candidates: Vec<String> = qualified.collect();
        let dots = name.matches('.').count();
        let index = if dots >= self.ndots { 0 } else { candidates.len() };
        candidates.insert(index, name.to_owned());
        candidates
    }
}

/// Parses an address, ignoring any `%interface` suffix.
fn parse_address(word: &str) -> Option<IpAddr> {
    word.split('%').next()?.parse().ok()
}

/// Returns the addresses for `name` in a hosts file, IPv4 first.
pub(super) fn find_in_hosts(text: &str, name: &str) -> Vec<IpAddr> {
    let name = name.trim_end_matches('.');
    // `localhost` always resolves to loopback, regardless of the file.
    if name.eq_ignore_ascii_case("localhost") {
        return vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
    }
    let mut found = Vec::new();
    for line in text.lines() {
        let mut words = line.split('#').next().unwrap_or_default().split_whitespace();
        let Some(address) = words.next().and_then(parse_address) else {
            continue;
        };
        if words.any(|word| word.eq_ignore_ascii_case(name)) && !found.contains(&address) {
            found.push(address);
        }
    }
    found.sort_by_key(IpAddr::is_ipv6);
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn search_domains_that_yield_no_valid_name_are_skipped() {
        let long = ["a".repeat(62).as_str(); 4].join(".");
        let text = format!("search {} {long} school.test", "a".repeat(64));
        assert_eq!(
            Settings::parse(&text).candidates("gateway"),
            ["gateway.school.test", "gateway"]
        );
    }

    #[test]
    fn hosts_lookup_ignores_case_and_returns_all_addresses() {
        let text = "127.0.0.1 localhost\n::1\tlocalhost ip6-localhost # as Debian has it\n\
            fd00::7 db\n10.0.0.7   db.example.org Db # the second one\n10.0.0.7 db\nnonsense db\n#10.0.0.8 db\n";

        assert_eq!(find_in_hosts(text, "DB"), [ip("10.0.0.7"), ip("fd00::7")]);
        for file in [text, ""] {
            assert_eq!(find_in_hosts(file, "localhost."), [ip("127.0.0.1"), ip("::1")]);
        }
        assert_eq!(find_in_hosts(text, "second"), Vec::<IpAddr>::new());
        assert_eq!(find_in_hosts(text, "10.0.0.7"), Vec::<IpAddr>::new());
    }

    #[test]
    fn resolv_conf_parsing_matches_the_c_library() {
        let text = "# Docker's\nsearch first.example\nnameserver 127.0.0.11\nnameserver fe80::1%eth0\n\
            nameserver nowhere\nnameserver 10.0.0.1 ; spare\nnameserver 10.0.0.2\n\
            search school.example lan\noptions ndots:2 timeout:1 attempts:9 rotate edns0\n";

        assert_eq!(
            Settings::parse(text),
            Settings {
                servers: vec![ip("127.0.0.11"), ip("fe80::1"), ip("10.0.0.1")],
                search: vec!["school.example".to_owned(), "lan".to_owned()],
                ndots: 2,
                timeout: Duration::from_secs(1),
                attempts: 5,
            }
        );
    }

    #[test]
    fn empty_resolv_conf_defaults_to_localhost() {
        let settings = Settings::parse("");

        assert_eq!(settings.servers, [ip("127.0.0.1")]);
        assert_eq!((settings.timeout, settings.attempts), (Duration::from_secs(5), 2));
        assert_eq!(settings.candidates("db"), ["db"]);
    }

    #[test]
    fn ndots_determines_the_search_order() {
        let settings = Settings::parse("search lan school.example.\noptions ndots:2");

        assert_eq!(settings.candidates("db"), ["db.lan", "db.school.example", "db"]);
        assert_eq!(
            settings.candidates("db.room.one"),
            ["db.room.one", "db.room.one.lan", "db.room.one.school.example"]
        );
        assert_eq!(settings.candidates("db."), ["db"]);
        assert_eq!(Settings::parse("search .").candidates("db"), ["db"]);
        let settings = Settings::parse("search home lan\noptions edns0 ndots:0");
        assert_eq!(settings.candidates("pi"), ["pi", "pi.home", "pi.lan"]);
    }
}
