//! Functions that send requests to other servers.

use super::entry::{Function, icon};
use super::example::post;

pub(super) fn functions() -> Vec<Function> {
    vec![
        Function::server(
            "curl",
            [
                "curl",
                "Fetches a URL. Supports curl's options `-i`, `-I`, `-L`, `-k`, `-X`, `-H` and `-d`.",
            ],
            icon!("curl"),
            post("-i http://gateway:8080/healthz").expect_contains("HTTP/1.1 200 OK"),
        ),
        Function::server(
            "hey",
            [
                "Load generator",
                "Load-tests a URL and reports response times. `-n 200 -c 10` sends 200 requests, ten at a time.",
            ],
            icon!("hey"),
            post("-n 50 -c 5 http://gateway:8080/healthz").expect_contains("[200] 50 responses"),
        ),
        Function::server(
            "certinfo",
            [
                "Certificate check",
                "Shows a server's TLS certificate, when it expires and whether browsers would trust it.",
            ],
            icon!("certinfo"),
            post("example.com:443").expect_contains("Valid until:"),
        ),
        Function::server(
            "nslookup",
            [
                "DNS lookup",
                "Looks up a domain name. You can add a record type and a DNS server after the name.",
            ],
            icon!("nslookup"),
            post("localhost").expect_text(
                "localhost\n  A      127.0.0.1\n  AAAA   ::1\nanswered by /etc/hosts of this replica\n",
            ),
        ),
    ]
}
