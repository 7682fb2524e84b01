//! Fuzzes both sides of the join protocol, sending the input with and without a valid proof of the join key. A request
//! must count as authenticated only if it has a proof. A certificate may be issued only for the joining node's key. The
//! joining node may accept only the host it contacted and that host's certificate authority.
//!
//! Keys differ between runs, so the input uses the placeholders `$JOINER`, `$HOST` and `$BRAMBLE`. It also uses
//! `$AUTHORITY`, `$CERTIFICATE` and `$REQUEST`, which stand for Base64 values that the input's choice bytes can
//! corrupt.

use std::sync::{Arc, LazyLock};

use api::nodes::join::{BrambleId, Role, Standing};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use transport::{
    Authority, Identity, NodeKey,
    join::{
        HostInfo, JoinSecret,
        fuzz::{Parties, check_round_trips},
    },
};

use crate::input::split;

struct Fixture {
    authority: Authority,
    bramble: BrambleId,
    parties: Parties,
    /// The joiner's certificate request, and the certificate issued for it.
    request: Vec<u8>,
    certificate: Vec<u8>,
}

static FIXTURE: LazyLock<Fixture> = LazyLock::new(|| {
    let authority = Authority::create().unwrap();
    let (host, joiner) = (
        Identity::issued_by(&authority).unwrap(),
        NodeKey::generate().unwrap(),
    );
    let secret = JoinSecret::stretch("correct horse battery").unwrap();
    let bramble = BrambleId::from_authority(authority.certificate());
    let standing = Standing::Member {
        bramble,
        key: Some(secret.tag()),
        role: Role::Controller,
        modified_by_user: false,
        young: None,
    };
    let host_self = HostInfo {
        announcement: fixtures::announcement(host.id(), standing),
        authority: Some(authority.certificate().clone()),
        secret: Some(Arc::new(secret)),
    };
    let request = joiner.request().unwrap();
    Fixture {
        parties: Parties::new(host_self, host.certificate().clone(), joiner.id()),
        certificate: authority.issue(&request).unwrap().1.to_vec(),
        request,
        bramble,
        authority,
    }
});

pub(crate) fn run(input: &[u8]) {
    let (fixture, parties) = (&*FIXTURE, &FIXTURE.parties);
    let (content, mut choices) = split(input);
    let mut text = String::from_utf8_lossy(content)
        .replace("$JOINER", &parties.joiner().to_string())
        .replace("$HOST", &parties.host().to_string())
        .replace("$BRAMBLE", &fixture.bramble.to_string());
    for (name, der) in [
        ("$AUTHORITY", &fixture.authority.certificate()[..]),
        ("$CERTIFICATE", &fixture.certificate),
        ("$REQUEST", &fixture.request),
    ] {
        if text.contains(name) {
            let mut der = der.to_vec();
            choices.damage(&mut der);
            text = text.replace(name, &BASE64_STANDARD.encode(der));
        }
    }
    check_round_trips(text.as_bytes());

    // Send the input as an unauthenticated peer, both raw and with each line as a frame.
    let frame = |line: &str| [&u32::try_from(line.len()).unwrap().to_be_bytes(), line.as_bytes()].concat();
    let frames: Vec<_> = text.lines().map(frame).collect();
    for stream in [content, &frames.concat()] {
        assert!(parties.feed_host(stream).is_none_or(|request| !request.proved));
    }
    assert!(
        !parties.accepts_greeting(text.as_bytes()),
        "a greeting without a proof"
    );

    if let Some(request) = parties.proved_request(&text) {
        assert!(request.proved);
        assert_eq!(request.sighting.announcement.node, parties.joiner());
        if let Ok(certificate) = request.certify(&fixture.authority) {
            assert!(parties.is_for_joiner(&certificate));
        }
    }
    if let Some(announcement) = parties.proved_greeting(&text) {
        assert_eq!(announcement.node, parties.host());
    }
    if let Some(admitted) = parties.parse_admission(text.as_bytes()) {
        assert_eq!(admitted.bramble, fixture.bramble);
        assert!(parties.is_for_joiner(&admitted.certificate));
    }
}
