//! Fuzzes the DNS resolver. It must accept only responses to its own question, parse them identically over UDP and TCP,
//! and be able to send every query that `resolv.conf` produces. The input is used as a packet, as `resolv.conf` and as
//! the hosts file.

use ::dns::fuzz::{QUERY_ID, candidates, parse_response};

/// The question for `gateway.test`, type A.
const QUESTION: &[u8] = b"\x07gateway\x04test\0\0\x01";

pub(crate) fn run(input: &[u8]) {
    let (udp, tcp) = parse_response("gateway.test", input);
    if let Some(records) = &udp {
        assert_eq!(Some(records), tcp.as_ref(), "UDP and TCP");
    }
    if let Some(records) = tcp {
        assert_eq!(input[..2], QUERY_ID.to_be_bytes());
        assert!(input[2] & 0x80 != 0, "a query was accepted as a response");
        assert!(records.len() <= usize::from(u16::from_be_bytes([input[6], input[7]])));
        if !records.is_empty() {
            assert_ne!(input[4..6], [0, 0], "an answer without a question");
            // Unless the name is compressed, the question follows the header.
            let question = input[12..].iter().take(QUESTION.len());
            let question: Vec<_> = question.map(u8::to_ascii_lowercase).collect();
            assert!(
                question == QUESTION || question.iter().any(|byte| *byte >= 0xc0),
                "an answer to another question"
            );
        }
    }

    let tried = candidates("gateway", &String::from_utf8_lossy(input));
    assert!(tried.iter().any(|name| name == "gateway"), "{tried:?}");
}
