//! Tests the functions that make network requests, against local test servers.

use crate::programs::Programs;
use crate::servers;

#[test]
fn curl_supports_header_redirect_and_data_options() {
    let curl = Programs::find().start_named("curl");
    let server = format!("http://127.0.0.1:{}", servers::http());
    let run = |command: String| curl.post("", command.as_bytes());

    assert_eq!(run(format!("{server}/healthz")).text(), "OK");
    let head = run(format!("-I {server}/healthz")).text();
    assert!(
        head.starts_with("HTTP/1.1 200 OK\n") && head.contains("x-bramble-node: pi-1\n"),
        "{head}"
    );
    assert!(
        run(format!("-i {server}/away"))
            .text()
            .starts_with("HTTP/1.1 302 Found")
    );
    assert_eq!(run(format!("curl -sL {server}/away")).text(), "OK");
    assert_eq!(run(format!("-L {server}/folder/up")).text(), "OK");
    assert_eq!(
        run(format!("-L {server}/folder/beside")).text(),
        "the page beside"
    );
    let echoed = run(format!("-X PUT -H 'X-Lesson: one' -d 'a=b c' {server}/echo")).text();
    assert!(
        echoed.starts_with("PUT /echo HTTP/1.1\r\n") && echoed.ends_with("\r\n\r\na=b c"),
        "{echoed}"
    );
    assert!(echoed.to_lowercase().contains("x-lesson: one\r\n"), "{echoed}");
}

#[test]
fn curl_drops_credentials_when_redirected_to_another_server() {
    let curl = Programs::find().start_named("curl");
    let (first, second) = (servers::http(), servers::http());
    for (port, secrets) in [(first, 2), (second, 0)] {
        let command = format!(
            "-L -H 'Authorization: s3cret' -H 'Cookie: s3cret' -H 'X-Lesson: one' \
             'http://127.0.0.1:{first}/to/{port}'"
        );
        let echoed = curl.post("", command.as_bytes()).text();
        assert!(echoed.contains(": one"), "{echoed}");
        assert_eq!(echoed.matches("s3cret").count(), secrets, "{echoed}");
    }
}

#[test]
fn curl_rejects_untrusted_certificates_by_default() {
    let curl = Programs::find().start_named("curl");
    let address = format!("https://localhost:{}/healthz", servers::https());
    let response = curl.post("", address.as_bytes());
    assert_eq!(response.status, 502);
    assert!(
        response
            .text()
            .contains("localhost cannot be reached: invalid peer certificate"),
        "{}",
        response.text()
    );
    assert_eq!(curl.post("", format!("-k {address}").as_bytes()).text(), "OK");
}

#[test]
fn curl_reports_errors() {
    let curl = Programs::find().start_named("curl");
    let server = format!("http://127.0.0.1:{}", servers::http());
    let big = curl.post("", format!("{server}/big").as_bytes());
    assert_eq!((big.status, big.text().contains("limit of 1 MiB")), (502, true));
    let unreachable = curl.post("", format!("http://127.0.0.1:{}/", wait::free_port()).as_bytes());
    assert!(
        unreachable.text().contains("cannot be reached"),
        "{}",
        unreachable.text()
    );
    assert_eq!(curl.post("", b"--proxy x http://a/").status, 400);
}

#[test]
fn certinfo_reports_an_untrusted_certificate() {
    let certinfo = Programs::find().start_named("certinfo");
    let response = certinfo.post("", format!("https://localhost:{}/", servers::https()).as_bytes());
    let text = response.text();
    for part in [
        "(TLS 1.3)",
        "Names:        localhost, 127.0.0.1\n",
        "Fingerprint:  SHA-256 ",
        "Trusted:      no: it is not signed by a certificate authority that browsers trust\n",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    let plain = certinfo.post("", format!("127.0.0.1:{}", servers::http()).as_bytes());
    assert_eq!(plain.status, 502);
}

#[test]
fn nslookup_queries_the_given_server() {
    let nslookup = Programs::find().start_named("nslookup");
    let server = format!("127.0.0.1:{}", servers::dns());
    let look_up = |query: &str| nslookup.post("", format!("{query} {server}").as_bytes());

    assert_eq!(
        look_up("school.test").text(),
        format!("school.test\n  A      10.0.0.7\n  AAAA   ::1\nanswered by {server}\n")
    );
    assert!(
        look_up("school.test MX")
            .text()
            .contains("  MX     10 mail.school.test\n")
    );
    assert!(
        look_up("school.test txt")
            .text()
            .contains("  TXT    v=spf1 -all\n")
    );
    assert!(look_up("long.test TXT").text().contains("the whole truth"));
    let unknown = look_up("nobody.test");
    assert_eq!(unknown.status, 404);
    assert!(
        unknown.text().starts_with("The name `nobody.test` is unknown"),
        "{}",
        unknown.text()
    );
}

#[test]
fn hey_load_tester_counts_responses_by_status_and_node() {
    let hey = Programs::find().start_named("hey");
    let server = format!("http://127.0.0.1:{}", servers::http());
    let report = hey
        .post("", format!("-n 300 -c 7 {server}/healthz").as_bytes())
        .text();
    for part in [
        "[200] 300 responses\n",
        "pi-1 300 responses\n",
        "99% in ",
        "Requests/sec: ",
    ] {
        assert!(report.contains(part), "{part}: {report}");
    }
    let report = hey
        .post("", format!("-z 1 -c 2 {server}/nothing").as_bytes())
        .text();
    assert!(report.contains("[404] "), "{report}");
    let unreachable = hey.post("", format!("http://127.0.0.1:{}/", wait::free_port()).as_bytes());
    assert_eq!(unreachable.status, 502);
}

#[test]
fn load_test_page_reports_the_status_and_node_of_a_call() {
    let programs = Programs::find();
    let mut page = programs.catalogue_entry("load-page");
    page["env"]["gateway_url"] = format!("http://127.0.0.1:{}/", servers::http()).into();
    let page = programs.start(&page);

    let found = page.get("/?call=echo");
    assert_eq!(
        (found.status, found.text().as_str()),
        (200, r#"{"status":200,"node":"pi-1"}"#)
    );
    assert_eq!(found.headers["access-control-allow-origin"], "*");
    let missing = page.get("/?call=nobody");
    assert_eq!(
        (missing.status, missing.text().as_str()),
        (200, r#"{"status":404,"node":"pi-1"}"#)
    );
}

#[test]
fn load_test_page_returns_502_if_the_gateway_is_down() {
    let programs = Programs::find();
    let mut page = programs.catalogue_entry("load-page");
    page["env"]["gateway_url"] = format!("http://127.0.0.1:{}", wait::free_port()).into();

    let response = programs.start(&page).get("/?call=echo");

    assert_eq!(response.status, 502, "{}", response.text());
    assert_eq!(response.headers["access-control-allow-origin"], "*");
}
