//! Tests the Node.js APIs available to JavaScript functions, mostly by comparison with Node.js itself.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::process::Command;
use std::thread;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::json;
use tempfile::TempDir;

use super::{UserFunction, outcome, save};
use crate::programs::{Programs, Running};
use crate::servers;

/// Starts a runtime with the given environment variables. The runtime stops when the returned values are dropped.
fn start(runtime: &str, variables: &[(&str, &str)], files: &[(&str, &str)]) -> (Running, TempDir, Programs) {
    let folder = TempDir::new().unwrap();
    save(&folder, 1, files);
    let programs = Programs::find();
    let mut function = programs.catalogue_entry(runtime);
    let path = folder.path().to_str().unwrap();
    let common = [
        ("function_path", path),
        ("TMPDIR", path),
        ("bramble_metrics_port", "0"),
        ("exec_timeout", "5m"),
    ];
    for (name, value) in common.iter().chain(variables) {
        function["env"][name] = json!(value);
    }
    (programs.start(&function), folder, programs)
}

#[test]
fn snippets_give_the_same_results_as_on_node_js() {
    let server = format!("http://127.0.0.1:{}", servers::http());
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let silent = format!("http://{}", listener.local_addr().unwrap());
    let variables = [
        ("handler_template", "bramble"),
        ("TZ", "Europe/Berlin"),
        ("SERVER", &server),
        ("SILENT", &silent),
    ];
    let files = [
        ("handler.js", include_str!("driver.js")),
        ("snippets.txt", include_str!("snippets.txt")),
    ];
    let (running, folder, _programs) = start("javascript", &variables, &files);

    let results = folder.path().join("results.json");
    let script = "require('./handler.js')().then((all) => { fs.writeFileSync(process.argv[1], JSON.stringify(all)); process.exit(); })";
    let node = Command::new("node")
        .args(["-e", script])
        .arg(&results)
        .current_dir(folder.path().join("1"))
        .envs(variables)
        .env("TMPDIR", folder.path())
        .output()
        .expect("Node.js is missing: run scripts/test-needs");
    assert!(node.status.success(), "{}", String::from_utf8_lossy(&node.stderr));
    let expected: Vec<(String, String)> = serde_json::from_slice(&fs::read(results).unwrap()).unwrap();

    let response = running.get("");
    let actual: Vec<(String, String)> =
        serde_json::from_slice(&response.body).unwrap_or_else(|_| panic!("{}", response.text()));
    assert!(expected.len() > 80 && actual.len() == expected.len());
    let differences: Vec<_> = (expected.iter().zip(&actual))
        .filter(|((_, expected), (_, actual))| expected != actual || expected.starts_with("UNEXPECTED"))
        .map(|((snippet, expected), (_, actual))| {
            format!("{snippet}\nNode.js: {expected}\nBramble: {actual}\n")
        })
        .collect();
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

/// Debian 12's Node.js has older data for these locales, so the expected dates come from Node.js 20.
#[test]
fn locale_date_formats_match_node_js_20() {
    let handler = r#"
const date = new Date(2024, 6, 3, 11, 46, 40);
module.exports = () => ["it", "nl", "en-CA"].map((locale) => date.toLocaleString(locale).replace(/\s/g, " "));
"#;
    let function = UserFunction::start("javascript", "60s", &[("handler.js", handler)]);
    assert_eq!(
        function.running.get("").text(),
        r#"["03/07/2024, 11:46:40","3-7-2024, 11:46:40","2024-07-03, 11:46:40 a.m."]"#
    );
}

#[test]
fn handler_can_mix_es_modules_and_commonjs() {
    let handler = r#"
import data from "./data.json" with { type: "json" };
import { twice } from "./maths";
const { half } = require("./maths.js");
export default async () => [twice(data.n), half(data.n), import.meta.dirname === __dirname];
"#;
    let files = [
        ("handler.js", handler),
        ("data.json", r#"{"n": 4}"#),
        (
            "maths.js",
            "export const twice = (n) => n * 2, half = (n) => n / 2",
        ),
    ];
    let function = UserFunction::start("javascript", "60s", &files);
    assert_eq!(function.running.get("").text(), "[8,2,true]");

    let mixed = "import { sep } from 'path'\nmodule.exports = () => sep";
    function.save(2, &[("handler.js", mixed)]);
    assert_eq!(function.running.get("").text(), "/");
}

#[test]
fn errors_in_modules_name_the_line_and_the_cause() {
    let cases = [
        ("\nimport axios from 'axios'", "handler.js:2", "`axios`"),
        (
            "\n\nrequire('node:child_process')",
            "handler.js:3",
            "child_process`",
        ),
        (
            "import {\n  a,\n} from './b.js'\nimport './missing.js'",
            "handler.js:4",
            "missing.js",
        ),
        (
            "\nimport { c } from './b.js'",
            "handler.js:2",
            "no export named `c`",
        ),
        ("import {\n  a\n} from './b.js'\na()", "b.js:3", "broken"),
        ("\nimport a './b.js'", "handler.js:2", "'from'"),
        (
            "\nrequire('crypto').scryptSync()",
            "handler.js:2",
            "`crypto.scryptSync` is not available",
        ),
    ];
    let other = "export function\na() {\n  throw new Error('broken')\n}";
    let function = UserFunction::javascript("module.exports = () => 1");
    for (version, (text, line, cause)) in (2..).zip(cases) {
        let text = format!("{text}\nmodule.exports = () => 1");
        function.save(version, &[("handler.js", &text), ("b.js", other)]);
        let response = function.running.get("");
        let (status, location, body) = outcome(&response);
        assert!(
            (status, location) == (500, line) && body.contains(cause),
            "{text}: {location} {body}"
        );
    }
}

#[test]
fn openfaas_template_paths_resolve_to_the_function_folder() {
    let handler = r#"
const paths = ["./function/page.html", "function/page.html", `${process.cwd()}/function/page.html`, "/home/app/function/page.html"];
module.exports = () => paths.map((path) => require("fs").readFileSync(path, "utf8")).join("");
"#;
    let function = UserFunction::start(
        "javascript",
        "60s",
        &[("handler.js", handler), ("page.html", "p")],
    );
    assert_eq!(function.running.get("").text(), "pppp");
}

#[test]
fn tz_variable_selects_the_time_zone() {
    let javascript =
        "module.exports = () => [new Date(0).getHours(), new Date(0).toLocaleTimeString('de-DE')]";
    let shell = "date -d @0; date -d @0 -Iseconds; date -u -d @0 +%H";
    let cases = [
        (
            "Asia/Tokyo",
            r#"[9,"09:00:00"]"#,
            "Thu Jan  1 09:00:00 JST 1970\n1970-01-01T09:00:00+09:00\n00\n",
        ),
        (
            "CET-1",
            r#"[1,"01:00:00"]"#,
            "Thu Jan  1 01:00:00 CET 1970\n1970-01-01T01:00:00+01:00\n00\n",
        ),
        (
            "Mars/Base",
            r#"[0,"00:00:00"]"#,
            "Thu Jan  1 00:00:00 UTC 1970\n1970-01-01T00:00:00+00:00\n00\n",
        ),
    ];
    for (zone, expected_javascript, expected_shell) in cases {
        let function = start("javascript", &[("TZ", zone)], &[("handler.js", javascript)]);
        assert_eq!(function.0.get("").text(), expected_javascript);
        let function = start("shell", &[("TZ", zone)], &[("handler.sh", shell)]);
        assert_eq!(function.0.get("").text(), expected_shell);
    }
}

#[test]
fn runtimes_follow_the_time_zone_of_the_bramble_unless_tz_is_set() {
    let python = "import datetime\ndef handle(req): return f'{datetime.datetime.fromtimestamp(0):%H}'";
    let javascript = "module.exports = () => new Date(0).toLocaleTimeString('de-DE').slice(0, 2)";
    for (runtime, handler) in [
        ("python", ("handler.py", python)),
        ("javascript", ("handler.js", javascript)),
        ("shell", ("handler.sh", "date -d @0 +%H")),
    ] {
        let (follower, fixed) = (
            start(runtime, &[], &[handler]),
            start(runtime, &[("TZ", "UTC")], &[handler]),
        );
        for (zone, hour) in [("Asia/Tokyo", "09"), ("Europe/Berlin", "01"), ("Mars/Base", "00")] {
            for function in [&fixed, &follower] {
                fs::write(function.1.path().join("zone"), zone).unwrap();
            }
            assert_eq!(fixed.0.get("").text().trim(), "00", "{runtime}");
            wait::until(&format!("{runtime} to use {zone}"), || {
                follower.0.get("").text().trim() == hour
            });
        }
    }
}

#[test]
fn fetch_is_more_lenient_than_the_standard() {
    let function = UserFunction::javascript(&format!(
        "module.exports = async () => {{
          const response = await fetch('http://ada:p%40ss@127.0.0.1:{}/echo', {{ body: 'sent with GET' }});
          await response.text();
          return response.text();
        }}",
        servers::http()
    ));
    let request = function.running.get("").text();
    assert!(
        request.contains("Basic YWRhOnBAc3M=") && request.ends_with("sent with GET"),
        "{request}"
    );
}

#[test]
fn fetch_sends_a_header_that_is_not_ascii() {
    let function = UserFunction::javascript(&format!(
        "module.exports = () => fetch('http://127.0.0.1:{}/echo', {{ headers: {{ 'x-name': 'Zoë' }} }}).then((r) => r.text())",
        servers::http()
    ));
    let request = function.running.get("").text();
    assert!(request.contains("x-name: Zoë"), "{request}");
}

#[test]
fn fetch_decompresses_a_response_up_to_its_size_limit() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(&vec![b'x'; 1 << 20]).unwrap();
        let mebibyte = encoder.finish().unwrap();
        for count in [1, 17] {
            let (mut stream, _) = listener.accept().unwrap();
            let body = mebibyte.repeat(count);
            let head = format!(
                "HTTP/1.1 200 OK\r\ncontent-encoding: gzip\r\ncontent-length: {}\r\n\r\n",
                body.len()
            );
            _ = stream.read(&mut [0; 4096]).unwrap();
            stream.write_all(&[head.as_bytes(), &body].concat()).unwrap();
            _ = stream.read_to_end(&mut Vec::new());
        }
    });
    let function = UserFunction::javascript(&format!(
        "module.exports = () => fetch('{address}').then((r) => r.text()).then((text) => text.length, (error) => error.message)"
    ));
    assert_eq!(function.running.get("").text(), "1048576");
    assert!(function.running.get("").text().contains("limit of 16 MiB"));
}
