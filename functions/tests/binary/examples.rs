//! Starts each function the way its container image does, sends the example request, and checks the response and the
//! function's options.
//!
//! To test binaries for other architectures, set the variables described in `support/programs.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::process::Stdio;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use sha2::{Digest, Sha256};
use text::hex;

use crate::programs::{HttpResponse, Programs};
use crate::servers;

/// Functions that re-execute their own binary, which only works if the kernel can run that binary. Under an emulator,
/// the test runs these functions as a single command, without their HTTP server.
const SELF_SPAWNING: [&str; 4] = ["jq", "primes", "resize", "grayscale"];

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Example {
    method: String,
    path: String,
    query: String,
    headers: BTreeMap<String, String>,
    body: Option<String>,
    body_base64: Option<String>,
    content_type: String,
    answer: Expected,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Expected {
    status: u16,
    content_type: String,
    body: Option<String>,
    body_sha256: Option<String>,
    contains: Option<String>,
}

impl Example {
    fn of(function: &serde_json::Value) -> Self {
        serde_json::from_value(function["example"].clone()).unwrap()
    }

    fn body(&self) -> Vec<u8> {
        match (&self.body, &self.body_base64) {
            (Some(text), None) => text.clone().into_bytes(),
            (None, Some(text)) => STANDARD.decode(text).unwrap(),
            other => panic!("expected exactly one of body and body_base64, got {other:?}"),
        }
    }

    /// Replaces gateway and Internet addresses with those of local test servers.
    fn with_local_servers(mut self) -> Self {
        for (remote, port) in [
            ("gateway:8080", servers::http()),
            ("example.com:443", servers::https()),
        ] {
            let local = format!("127.0.0.1:{port}");
            self.body = self.body.map(|body| body.replace(remote, &local));
        }
        self
    }

    /// Sets an option in the query string. If `value` is `None`, removes the option from the query string and the
    /// headers.
    fn with_option(mut self, name: &str, value: Option<&str>) -> Self {
        let others = form_urlencoded::parse(self.query.as_bytes()).filter(|(other, _)| other != name);
        let mut query = form_urlencoded::Serializer::new(String::new());
        self.query = query
            .extend_pairs(others)
            .extend_pairs(value.map(|value| (name, value)))
            .finish();
        if value.is_none() {
            self.headers
                .retain(|header, _| !header.eq_ignore_ascii_case(&format!("x-{name}")));
        }
        self
    }

    fn path_and_query(&self) -> String {
        match self.query.as_str() {
            "" => self.path.clone(),
            query => format!("{}?{query}", self.path),
        }
    }

    fn headers(&self) -> Vec<(&str, &str)> {
        let content_type =
            (!self.content_type.is_empty()).then_some(("Content-Type", self.content_type.as_str()));
        let headers = self
            .headers
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()));
        headers.chain(content_type).collect()
    }
}

/// Describes how a response differs from the expected one, or returns `None` if it matches.
fn mismatch(expected: &Expected, response: &HttpResponse) -> Option<String> {
    let actual = String::from_utf8_lossy(&response.body);
    if response.status != expected.status {
        return Some(format!("status {}: {actual}", response.status));
    }
    let content_type = response.headers.get("content-type").map_or("", String::as_str);
    if content_type != expected.content_type {
        return Some(format!("content type {content_type}"));
    }
    match (&expected.body, &expected.body_sha256, &expected.contains) {
        (Some(body), None, None) if *body == actual => None,
        (None, Some(sum), None) if *sum == hex(&Sha256::digest(&response.body)) => None,
        (None, None, Some(part)) if actual.contains(part) => None,
        _ => Some(format!(
            "body {actual:?}, sha256 {}",
            hex(&Sha256::digest(&response.body))
        )),
    }
}

#[test]
fn every_catalogue_example_returns_its_expected_response() {
    let programs = Programs::find();
    let mut failures = Vec::new();
    let mut checked = 0;
    for function in programs.list()["functions"].as_array().unwrap() {
        let name = function["name"].as_str().unwrap();
        if function["hidden"] == true {
            // Hidden functions are the language runtimes, which the `runtimes` module tests.
            continue;
        }
        let example = Example::of(function).with_local_servers();
        let response = if programs.is_emulated() && SELF_SPAWNING.contains(&name) {
            run_once(&programs, name, &example)
        } else if function["mode"] != "direct" && !programs.has_watchdog() {
            // Write to stderr directly, because `println!` output is only shown for failing tests.
            let reason = "because no fwatchdog was built beside functions";
            _ = std::io::stderr()
                .write_all(format!("\nnot run: the example of {name}, {reason}\n").as_bytes());
            continue;
        } else {
            let running = programs.start(function);
            running.request(
                &example.method,
                &example.path_and_query(),
                &example.headers(),
                &example.body(),
            )
        };
        checked += 1;
        failures.extend(mismatch(&example.answer, &response).map(|reason| format!("{name}: {reason}")));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(checked >= 20, "only {checked} examples");
}

#[derive(Debug, Deserialize)]
struct DeclaredOption {
    name: String,
    default: Option<String>,
    #[serde(default)]
    choices: Vec<String>,
    min: Option<f64>,
    max: Option<f64>,
    example: Option<String>,
}

#[test]
fn every_option_works_as_the_catalogue_declares() {
    let programs = Programs::find();
    let mut checked = 0;
    for function in programs.list()["functions"].as_array().unwrap() {
        let name = function["name"].as_str().unwrap();
        let cannot_start = programs.is_emulated() && SELF_SPAWNING.contains(&name)
            || function["mode"] != "direct" && !programs.has_watchdog();
        let Some(options) = function["options"].as_array().filter(|_| !cannot_start) else {
            continue;
        };
        let running = programs.start(function);
        let send = |example: Example| {
            running.request(
                &example.method,
                &example.path_and_query(),
                &example.headers(),
                &example.body(),
            )
        };
        for option in options {
            let option = DeclaredOption::deserialize(option).unwrap();
            let with = |value: Option<&str>| send(Example::of(function).with_option(&option.name, value));
            let context = format!("?{}= of {name}", option.name);
            if let Some(default) = &option.default {
                let response = with(Some(default));
                assert_eq!(
                    (response.status, response.body),
                    (200, with(None).body),
                    "the default {context}"
                );
            }
            // The error for an invalid value lists the valid ones.
            if let Some((min, max)) = option.min.zip(option.max) {
                let error = with(Some(&(max + 1.0).to_string())).text();
                assert!(
                    error.contains(&format!("from {min} to {max}.")),
                    "{context}: {error}"
                );
            } else if let Some(example) = &option.example {
                let response = with(Some(example));
                assert_eq!(response.status, 200, "{context}: {}", response.text());
                assert_ne!(
                    response.body,
                    send(Example::of(function)).body,
                    "{context} has no effect"
                );
            } else {
                let error = with(Some("unknown")).text();
                let (_, valid) = error.split_once("one of: ").expect(&context);
                let valid: BTreeSet<_> = valid.trim_end_matches(['.', '\n']).split(", ").collect();
                assert_eq!(
                    valid,
                    option.choices.iter().map(String::as_str).collect(),
                    "{context}"
                );
            }
            checked += 1;
        }
    }
    assert!(checked >= 20, "only {checked} options");
}

/// Calls a function as a watchdog would.
fn run_once(programs: &Programs, name: &str, example: &Example) -> HttpResponse {
    let mut command = programs.functions();
    command.args(["run", name]).env("Http_Query", &example.query);
    for (header, value) in &example.headers {
        command.env(format!("Http_{}", header.replace('-', "_")), value);
    }
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    child.stdin.take().unwrap().write_all(&example.body()).unwrap();
    let output = child.wait_with_output().unwrap();
    HttpResponse {
        status: if output.status.success() { 200 } else { 500 },
        headers: BTreeMap::from([("content-type".to_owned(), example.answer.content_type.clone())]),
        body: output.stdout,
    }
}

#[test]
fn every_function_has_valid_catalogue_metadata() {
    let programs = Programs::find();
    let list = programs.list();
    let functions = list["functions"].as_array().unwrap();
    assert!(functions.len() >= 30);
    let mut names = Vec::new();
    for function in functions {
        let text = |field: &str| {
            function[field]
                .as_str()
                .unwrap_or_else(|| panic!("{field} of {function}"))
        };
        let name = text("name");
        assert!(!names.contains(&name), "{name} is listed twice");
        names.push(name);
        assert!(
            text("sentence").ends_with('.') && text("sentence").len() <= 110,
            "{name}"
        );
        assert!(
            ["text", "pictures", "numbers", "network", "machine", "pages"].contains(&text("category")),
            "{name}"
        );
        assert!(text("memory").ends_with("Mi"), "{name}");
        let icon = text("icon");
        assert!(
            icon.len() <= 1536 && icon.starts_with("<svg ") && icon.trim_end().ends_with("</svg>"),
            "{name}"
        );
        for risky in ["script", "href", "url(", "style", "<image", "onload"] {
            assert!(!icon.contains(risky), "{name}: {risky}");
        }
    }
}
