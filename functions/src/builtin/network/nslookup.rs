//! `nslookup`: shows the name servers' records for a name.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use dns::NamesError;
use simple_dns::TYPE;
use simple_dns::rdata::RData;

use super::resolve::{names, sentence};
use crate::builtin::call::{Answer, Call, Refusal, Reply};

const WANTED: &str =
    "a name, optionally followed by a record type (A, AAAA, CNAME, MX, NS, PTR, SOA, SRV, TXT) and a server";

pub(crate) async fn answer(call: Call) -> Reply {
    let mut words = call.line(WANTED)?.split_whitespace();
    let name = words.next().unwrap_or_default();
    let (mut kind, mut server) = (None, None);
    for word in words {
        if let Some(known) = kind_of(word) {
            kind = Some(known);
        } else {
            server = Some(server_of(word)?);
        }
    }
    let mut asked = name.to_owned();
    if let (Ok(address), None) = (name.parse(), kind) {
        kind = Some(TYPE::PTR);
        asked = reverse(address);
    }
    let found = names().records(&asked, kind, server).await.map_err(|why| {
        let status = match why {
            NamesError::Unknown(_) => 404,
            _ => 502,
        };
        let why = sentence(&why);
        let (first, rest) = why.split_at(why.chars().next().map_or(0, char::len_utf8));
        Refusal::with_status(status, format!("{}{rest}.", first.to_uppercase()))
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
    Ok(Answer::text(text + &format!("answered by {source}\n")))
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

fn kind_of(word: &str) -> Option<TYPE> {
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

fn server_of(word: &str) -> Result<SocketAddr, Refusal> {
    let with_port = word.parse();
    let alone = || {
        word.parse()
            .map(|address: IpAddr| SocketAddr::from((address, 53)))
    };
    with_port.or_else(|_| alone()).map_err(|_| {
        Refusal::new(format!(
            "`{word}` is neither a record type nor a server address. Send {WANTED}."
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
    fn addresses_are_reversed() {
        assert_eq!(reverse([192, 0, 2, 7].into()), "7.2.0.192.in-addr.arpa");
        assert!(reverse("2001:db8::1".parse().unwrap()).starts_with("1.0.0.0.0."));
        assert!(reverse("2001:db8::1".parse().unwrap()).ends_with("8.b.d.0.1.0.0.2.ip6.arpa"));
    }
}
