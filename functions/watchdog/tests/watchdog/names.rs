//! Tests resolving the upstream's host name through DNS. The test runs in its own network namespace, where it acts as
//! the name server in `/etc/resolv.conf`.

use std::io::Write;
use std::net::{Ipv4Addr, UdpSocket};
use std::path::Path;
use std::process::Command;
use std::{env, fs, thread};

use simple_dns::rdata::{A, RData};
use simple_dns::{CLASS, Packet, QTYPE, ResourceRecord, TYPE};
use tempfile::TempDir;

use crate::support::{Upstream, Watchdog, respond};

/// The variable that is set when the test reruns itself inside the namespace.
const IN_NAMESPACE: &str = "BRAMBLE_TEST_INSIDE";

#[test]
fn an_upstream_is_found_by_its_name() {
    if env::var_os(IN_NAMESPACE).is_some() {
        return run_in_namespace();
    }
    let folder = TempDir::new().unwrap();
    let settings = folder.path().join("resolv.conf");
    fs::write(&settings, "nameserver 127.0.0.1\nsearch school.example\n").unwrap();
    // Rerun in new network and mount namespaces, where port 53 is free and `/etc/resolv.conf` can be replaced.
    let script = format!(
        "ip link set lo up && mount --bind {} /etc/resolv.conf && exec {} --exact names::an_upstream_is_found_by_its_name --nocapture",
        settings.display(),
        env::current_exe().unwrap().display()
    );
    let mut command = Command::new("unshare");
    command.args(["--net", "--mount", "--map-root-user", "--", "sh", "-c", &script]);
    let output = command.env(IN_NAMESPACE, "1").output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    if stderr.contains("unshare:") || !Path::new("/etc/resolv.conf").exists() {
        // Write to stderr directly, because `eprintln!` output is only shown for failing tests.
        let notice = format!(
            "\nnot run: the watchdog's names (a test gets no network of its own here: {})\n",
            stderr.trim()
        );
        _ = std::io::stderr().write_all(notice.as_bytes());
        return;
    }
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && stdout.contains("1 passed"),
        "{stderr}\n{stdout}"
    );
}

fn run_in_namespace() {
    let server = UdpSocket::bind("127.0.0.1:53").unwrap();
    thread::spawn(move || {
        let mut bytes = [0; 512];
        while let Ok((length, client)) = server.recv_from(&mut bytes) {
            let query = Packet::parse(&bytes[..length]).unwrap();
            let question = query.questions[0].clone();
            let mut response = query.clone().into_reply();
            if question.qname.to_string() == "db.school.example" && question.qtype == QTYPE::TYPE(TYPE::A) {
                let data = RData::A(A::from(Ipv4Addr::LOCALHOST));
                response
                    .answers
                    .push(ResourceRecord::new(question.qname, CLASS::IN, 60, data));
            }
            server
                .send_to(&response.build_bytes_vec().unwrap(), client)
                .unwrap();
        }
    });
    let upstream = Upstream::start(|received, stream| {
        let host = received.header("host").unwrap().to_owned();
        respond(stream, "200 OK", "", host.as_bytes());
    });
    let url = upstream.url.replace("127.0.0.1", "db");
    let watchdog = Watchdog::start(&[("mode", "http"), ("fprocess", "sleep 60"), ("upstream_url", &url)]);
    assert_eq!(watchdog.get("/").text(), "test");

    let url = url.replace("db", "nowhere");
    let watchdog =
        Watchdog::start_unready(&[("mode", "http"), ("fprocess", "sleep 60"), ("upstream_url", &url)]);
    let response = watchdog.get("/");
    assert_eq!(response.status, 500);
    assert!(
        response.text().contains("the name `nowhere` is unknown"),
        "{}",
        response.text()
    );
    wait::until("the reason to be logged", || {
        watchdog.log().contains("the name `nowhere` is unknown")
    });
}
