//! Exposes the response and file parsers to the `fuzz` crate.

use simple_dns::TYPE;

use crate::{
    files::{Settings, find_in_hosts},
    question::{Datagram, Query, Records},
};

/// The query id that [`parse_response`] expects.
pub const QUERY_ID: u16 = 0x1234;

/// Parses `packet` as the response to an A query for `name`. Returns the results of the UDP and TCP parsers.
pub fn parse_response(name: &str, packet: &[u8]) -> (Option<Records>, Option<Records>) {
    let query = Query::new(QUERY_ID, name, TYPE::A).expect("the name is valid");
    let udp = match query.read_datagram(packet) {
        Ok(Datagram::Response(records)) => Some(records),
        _ => None,
    };
    (udp, query.read_message(packet).ok())
}

/// Parses `text` as both `hosts` and `resolv.conf`, and returns the names that a look-up of `name` tries. Panics if any
/// name is invalid, or if there is no server to query.
pub fn candidates(name: &str, text: &str) -> Vec<String> {
    find_in_hosts(text, name);
    let settings = Settings::parse(text);
    assert!(!settings.servers.is_empty() && settings.attempts > 0);
    let candidates = settings.candidates(name);
    for candidate in &candidates {
        assert!(Query::new(QUERY_ID, candidate, TYPE::A).is_ok(), "{candidate:?}");
    }
    candidates
}
