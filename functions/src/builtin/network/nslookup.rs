//! `nslookup`: shows the name servers' records for a name.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use dns::ResolveError;
use simple_dns::TYPE;
use simple_dns::rdata::RData;

use super::resolve::{describe_error, resolver};
use crate::builtin::call::{Call, CallError, CallResponse, Reply};

const USAGE: &str =
    "a name, optionally followed by a record type (A, AAAA, CNAME, MX, NS, PTR, SOA, SRV, TXT) and a server";

pub(crate) async fn handle(call: Call) -> Reply {
    let mut words = call.line(USAGE)?.split_whitespace();
    let name = words.next().unwrap_or_default();
    let (mut kind, mut server) = (None, None);
    for word in words {
        if let Some(known) = parse_record_type(word) {
            kind = Some(known);
        } else {
            server = Some(parse_server(word)?);
        }
    }
    let mut query = name.to_owned();
    if let (Ok(address), None) = (name.parse(), kind) {
        kind = Some(TYPE::PTR);
        query = reverse(address);
    }
    let found = resolver().records(&query, kind, server).await.map_err(|error| {
        let status = match error {
            ResolveError::Unknown(_) => 404,
            _ => 502,
        };
        let error = describe_error(&error);
        let (first, rest) = error.split_at(error.chars().next().map_or(0, char::len_utf8));
        CallError::with_status(status, format!("{}{rest}.", first.to_uppercase()))
    })?;
    let mut text = format!("{name}\n");
    for record in &found.records {
        let kind = format!("{:?}", record.type_code());
        text += &format!("  {kind:6} {}\n", value(record));
    }
    let source = found.server.map_or_else(
        || "/etc/hosts of this replica".to_owned(),
        |server| server.to_string(),
    );
    Ok(CallResponse::text(text + &format!("answered by {source}\n")))
}

/// Formats a record's data for display.
fn value(record: &RData<'_>) -> String {
    match record {
        RData::A(a) => Ipv4Addr::from(a.address).to_string(),
        RData::AAAA(aaaa) => Ipv6Addr::from(aaaa.address).to_string(),
        RData::CNAME(name) => name.0.to_string(),
        RData::NS(name) => name.0.to_string(),
        RData::PTR(name) => name.0.to_string(),
        RData::MX(mx) => format!("{} {}", mx.preference, mx.exchange),
        RData::SRV(srv) => format!("{} {} {} {}", srv.priority, srv.weight, srv.port, srv.target),
        RData::SOA(soa) => format!("{} {} {}", soa.mname, soa.rname, soa.serial),
        RData::TXT(txt) => {
            let parts = txt.iter_raw().map(|(key, value)| {
                let value = value.map(|value| format!("={}", String::from_utf8_lossy(value)));
                format!("{}{}", String::from_utf8_lossy(key), value.unwrap_or_default())
            });
            parts.collect::<Vec<_>>().join(" ")
        }
        _ => "(not shown here)".to_owned(),
    }
}

fn parse_record_type(word: &str) -> Option<TYPE> {
    Some(match word.to_ascii_uppercase().as_str() {
        "A" => TYPE::A,
        "AAAA" => TYPE::AAAA,
        "CNAME" => TYPE::CNAME,
        "MX" => TYPE::MX,
        "NS" => TYPE::NS,
        "PTR" => TYPE::PTR,
        "SOA" => TYPE::SOA,
        "SRV" => TYPE::SRV,
        "TXT" => TYPE::TXT,
        _ => return None,
    })
}

fn parse_server(word: &str) -> Result<SocketAddr, CallError> {
    let with_port = word.parse();
    let without_port = || {
        word.parse()
            .map(|address: IpAddr| SocketAddr::from((address, 53)))
    };
    with_port.or_else(|_| without_port()).map_err(|_| {
        CallError::new(format!(
            "`{word}` is neither a record type nor a server address. Send {USAGE}."
        ))
    })
}

/// Returns the name to query for a reverse lookup of `address`.
fn reverse(address: IpAddr) -> String {
    match address {
        IpAddr::V4(address) => {
            let [a, b, c, d] = address.octets();
            format!("{d}.{c}.{b}.{a}.in-addr.arpa")
        }
        IpAddr::V6(address) => {
            let mut name = String::new();
            for byte in address.octets().iter().rev() {
                name += &format!("{:x}.{:x}.", byte & 15, byte >> 4);
            }
            name + "ip6.arpa"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reverse_lookup_names_are_built_for_ipv4_and_ipv6() {
        assert_eq!(reverse([192, 0, 2, 7].into()), "7.2.0.192.in-addr.arpa");
        assert!(reverse("2001:db8::1".parse().unwrap()).starts_with("1.0.0.0.0."));
        assert!(reverse("2001:db8::1".parse().unwrap()).ends_with("8.b.d.0.1.0.0.2.ip6.arpa"));
    }
}
