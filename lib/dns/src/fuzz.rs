//! Opens the readers of answers and files to the `fuzz` crate.

use simple_dns::TYPE;

use crate::{
    files::{Settings, in_hosts},
    question::{Datagram, Query, Records},
};

/// The id of the query that [`answer`] expects an answer to.
pub const QUERY_ID: u16 = 0x1234;

/// The records that `packet` yields as the answer to a query for the IPv4 addresses of `name`: over UDP, and over TCP.
pub fn answer(name: &str, packet: &[u8]) -> (Option<Records>, Option<Records>) {
    let query = Query::new(QUERY_ID, name, TYPE::A).expect("the name is valid");
    let udp = match query.read_datagram(packet) {
        Ok(Datagram::Answer(records)) => Some(records),
        _ => None,
    };
    (udp, query.read_message(packet).ok())
}

/// Reads `text` as `hosts` and as `resolv.conf`, and returns the names that a look-up of `name` tries. Panics if one of them cannot
/// be sent, or if there is no server to ask.
pub fn candidates(name: &str, text: &str) -> Vec<String> {
    in_hosts(text, name);
    let settings = Settings::parse(text);
    assert!(!settings.servers.is_empty() && settings.attempts > 0);
    let candidates = settings.candidates(name);
    for candidate in &candidates {
        assert!(Query::new(QUERY_ID, candidate, TYPE::A).is_ok(), "{candidate:?}");
    }
    candidates
}
